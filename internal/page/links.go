package page

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/a-h/templ"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
)

// place is where a page is, which decides how it names other pages.
type place struct {
	Root string // see api.Root
	Tab  string // see api.Caller
}

func placeOf(r *http.Request) place { return place{api.Root(r), api.CallerOf(r.Context()).Tab} }

// file returns the address of something that is the same for all callers. path begins with a slash, and may have a query and a fragment.
func (p place) file(path string) string { return p.Root + strings.TrimPrefix(path, "/") }

// link returns the address of a page, as file does, with the secret that gives the session its role there.
func (p place) link(path string) templ.SafeURL {
	u, err := url.Parse(path)
	if err != nil || p.Tab == "" {
		return templ.SafeURL(p.file(path))
	}
	query := u.Query()
	query.Set(auth.TabParameter, p.Tab)
	u.RawQuery = query.Encode()
	return templ.SafeURL(p.file(u.String()))
}

// redirect sends the browser to a page. http.Redirect would make the address absolute.
func (p place) redirect(w http.ResponseWriter, path string) {
	w.Header().Set("Location", string(p.link(path)))
	w.WriteHeader(http.StatusSeeOther)
}
