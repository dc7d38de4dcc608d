package api

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"os/user"
	"strings"

	"github.com/rota-dns/rota/internal/api/auth"
)

// Caller is the sender of a request, as pages show it.
type Caller struct {
	Name    string    // of the token or the user; anonymous if there is neither
	Role    auth.Role // in this request
	Session auth.Role // with which the browser has signed in; RoleNone: it has not
	Tab     string    // for TabParameter in the links of the page; empty: the request did not have it, so that it may only read

	ByProxy   bool   // the proxy has signed the person in, so rota cannot sign them out
	WhyNoRole string // why a request through the proxy has got no role, in sentences
}

// CallerOf returns the caller of the request that a handler works on.
func CallerOf(ctx context.Context) Caller {
	c := auth.CallerOf(ctx)
	return Caller{Name: c.Author(""), Role: c.Role, Session: c.SessionRole, Tab: c.Tab(), ByProxy: c.ByProxy(), WhyNoRole: c.WhyNoRole()}
}

// Handle adds a web page, or a form that it sends, to the server. Call it after New and before Run. Requests pass the same checks as those of the API.
// The handler sets its own Content-Security-Policy. If metrics.prometheus.path uses the same path, the metrics keep it. Like http.ServeMux, Handle
// panics if another page or the API has the pattern.
func (s *Server) Handle(pattern string, access auth.Access, h http.HandlerFunc) {
	if s.o.Registry != nil && conflict("GET "+s.o.MetricsPath, pattern) {
		s.log.Warn("a web page is not available, because metrics.prometheus.path uses its path", "page", pattern)
		return
	}
	s.pages[pattern] = true
	s.plain(pattern, access, func(w http.ResponseWriter, r *http.Request) {
		encodeNamesInURL(r)
		h(w, r)
	})
}

// conflict reports whether a ServeMux refuses to have both patterns. It can only be asked by trying.
func conflict(a, b string) (refused bool) {
	mux := http.NewServeMux()
	mux.Handle(a, http.NotFoundHandler())
	defer func() { refused = recover() != nil }()
	mux.Handle(b, http.NotFoundHandler())
	return false
}

// followsForeignLink reports whether a browser asks for a page because of a link on another site, such as in a chat. Then it does not send the cookie of the
// session, as SameSite=Strict wants it, and somebody who has signed in would look signed out.
func followsForeignLink(r *http.Request) bool {
	return r.Method == http.MethodGet && r.Header.Get("Sec-Fetch-Site") == "cross-site" && r.Header.Get("Sec-Fetch-Mode") == "navigate" &&
		r.Header.Get("Sec-Fetch-Dest") == "document"
}

// loadAgain lets the browser load the same page again. This time the request comes from this site, and has the cookie.
func loadAgain(w http.ResponseWriter) {
	w.Header().Set("Refresh", "0")
	say(w, http.StatusOK, "Loading the page…")
}

// RefusedFormParameter tells the page for signing in that the browser has sent a form without the right to do so.
const RefusedFormParameter = "refused"

// refusePage answers a request for a page that was refused: a browser that has no right to see a page, or to send its form, is sent to the page for
// signing in, and from there to the page with the form.
func refusePage(w http.ResponseWriter, r *http.Request, bad *auth.Refusal, roleIsTooLow bool) {
	// A form of another site is forbidden too, and signing in does not help it.
	lacksRight := bad.Status == http.StatusForbidden && (r.Method == http.MethodGet || roleIsTooLow)
	signIn := bad.Status == http.StatusUnauthorized || bad.Status == http.StatusMisdirectedRequest || lacksRight
	if signIn && strings.Contains(r.Header.Get("Accept"), "text/html") {
		query := url.Values{"next": {LocalPath(PagePath(r))}}
		if r.Method == http.MethodPost {
			query.Set(RefusedFormParameter, "1")
		}
		w.Header().Set("Location", Root(r)+"login?"+query.Encode())
		w.WriteHeader(http.StatusSeeOther)
		return
	}
	say(w, bad.Status, bad.Detail)
}

// Root returns the relative address of the first page, as seen from the page of a request: ./ or ../ and so on. All links and redirects begin with it,
// so that a proxy may have the pages below a path.
func Root(r *http.Request) string {
	return cmp.Or(strings.Repeat("../", max(strings.Count(r.URL.EscapedPath(), "/")-1, 0)), "./")
}

// PagePath returns the path and query of a request, without TabParameter.
func PagePath(r *http.Request) string {
	u, query := *r.URL, r.URL.Query()
	query.Del(auth.TabParameter)
	u.RawQuery = query.Encode()
	return u.RequestURI()
}

// LocalPath returns the path of a page of this server, or / if next is anything else, such as the address of another site. Browsers take a backslash
// for a slash and ignore tabs and line breaks, so a path with them could also lead to another site.
func LocalPath(next string) string {
	if !strings.HasPrefix(next, "/") || strings.HasPrefix(next, "//") || strings.ContainsFunc(next, func(r rune) bool { return r == '\\' || r < ' ' }) {
		return "/"
	}
	if _, err := url.Parse(next); err != nil {
		return "/"
	}
	return next
}

// CallerName returns the name of the person or program whose request has this context, or "" if there is none. For a caller on the unix socket it
// is the name of its user, as far as this machine knows it.
func CallerName(ctx context.Context) string {
	name := auth.CallerOf(ctx).Author("")
	if uid, ok := strings.CutPrefix(name, "unix:"); ok {
		if u, err := user.LookupId(uid); err == nil {
			return u.Username
		}
	}
	return name
}
