package page

import (
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
)

// frame is what all pages have in common.
type frame struct {
	place
	Title    string // in the browser's tab, after which comes the program's name
	Icon     string // of the browser's tab
	Path     string // of this page, with its query
	Section  string // path of the link at the top that leads here
	Name     string // of the node; empty for callers who may not read
	Node     string
	Version  string
	Now      time.Time // in the reader's time zone
	Caller   api.Caller
	Operates bool   // the caller may change something
	Form     string // has to come back with each form
	Seen     string // what the stream of changes said when the page was made
	Static   bool   // it is costly to make, so no script loads it again
	IsLogin  bool   // it has the form for signing in, and so needs no link to it
	Embed    bool   // shown inside another page: without navigation and forms
}

func (s *Site) frame(r *http.Request, section string) *frame {
	f := &frame{
		place: placeOf(r), Section: section, Path: api.PagePath(r), Version: s.version, Now: s.now().In(zoneOf(r)), Caller: api.CallerOf(r.Context()),
		Embed: r.FormValue("embed") == "1", Icon: "up",
	}
	if auth.AccessRead.Allows(f.Caller.Role) {
		f.Name, f.Node, f.Seen = s.node, s.node, s.changed.get(r)
	}
	if !f.Embed {
		f.Operates, f.Form = auth.AccessOperator.Allows(f.Caller.Role), s.api.Auth.FormToken(r.Context())
	}
	return f
}

// updates tells the script how the page gets newer.
func (f *frame) updates() string {
	switch {
	case f.IsLogin: // it shows no state
		return "never"
	case f.Static:
		return "by hand"
	}
	return "live"
}

type pageLink struct {
	Path, Text string
	Here       bool
}

func (f *frame) links() []pageLink {
	links := []pageLink{
		{Path: "/", Text: "Services"},
		{Path: "/hosts", Text: "Hosts"},
		{Path: "/cluster", Text: "Cluster"},
		{Path: "/events", Text: "Events"},
	}
	for i := range links {
		links[i].Here = links[i].Path == f.Section
	}
	return links
}

// shownBy names the node, for callers who may know it.
func (f *frame) shownBy() string {
	if f.Node == "" {
		return ""
	}
	return ", shown by " + f.Node
}

// signIn returns the address of the form for signing in, which leads back here.
func (f *frame) signIn() string { return f.file("/login?next=" + url.QueryEscape(f.Path)) }

func (f *frame) signedIn() bool { return f.Caller.Session != auth.RoleNone || f.Caller.ByProxy }

// onlyReads reports whether the session could change something if the address of the page had its secret.
func (f *frame) onlyReads() bool { return auth.AccessOperator.Allows(f.Caller.Session) && f.Tab == "" }

// notice is the result of an action.
type notice struct {
	Bad  bool
	Text string

	// IsSnapshot says that the text describes the situation at one moment, so the script removes it when the situation
	// changes. A refusal stays true.
	IsSnapshot bool
}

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
