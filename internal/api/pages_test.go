package api

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// withPages returns a server with a page for viewers and a form for operators. Both answer with the caller.
func withPages(t *testing.T, o Options) *Server {
	t.Helper()
	s := server(t, o)
	who := func(w http.ResponseWriter, r *http.Request) { _, _ = fmt.Fprintf(w, "%+v", CallerOf(r.Context())) }
	s.Handle("GET /cluster", auth.AccessKnown, who)
	s.Handle("POST /cluster", auth.AccessOperator, who)
	return s
}

func browser(method, path, body string, headers ...string) *http.Request {
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r.Header.Set("Accept", "text/html,application/xhtml+xml,*/*;q=0.8")
	if body != "" {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	return r
}

func TestPagesPassTheSameChecks(t *testing.T) {
	s := withPages(t, options(t, statustest.Night(t)))
	for name, c := range map[string]struct {
		r    *http.Request
		code int
		want string // in the body or in Location
	}{
		"unix":               {asUnix(browser("GET", "/cluster", "")), 200, "{Name:unix:1000 Role:admin"},
		"without a right":    {browser("GET", "/cluster?a=1", ""), 303, "./login?next=%2Fcluster%3Fa%3D1"},
		"no browser":         {browser("GET", "/cluster", "", "Accept", "*/*"), 401, "this needs a token"},
		"form":               {asUnix(browser("POST", "/cluster", "a=b")), 200, "unix:1000"},
		"form without right": {browser("POST", "/cluster", "a=b"), 303, "./login?next=%2Fcluster&refused=1"},
		"another site":       {asUnix(browser("POST", "/cluster", "a=b", "Origin", "http://evil.example")), 403, "another site"},
		"another site says":  {asUnix(browser("POST", "/cluster", "a=b", "Sec-Fetch-Site", "cross-site")), 403, "another site"},
		"JSON":               {asUnix(browser("POST", "/cluster", "{}", "Content-Type", "application/json")), 415, "x-www-form-urlencoded"},
		"form to the API":    {asUnix(browser("POST", "/api/v1/overrides", "a=b")), 415, "application/json"},
		"Host":               {func() *http.Request { r := browser("GET", "/cluster", ""); r.Host = "rota.example.org"; return r }(), 303, "./login?next"},
	} {
		w := call(s, c.r)
		if got := w.Header().Get("Location") + w.Body.String(); w.Code != c.code || !strings.Contains(got, c.want) {
			t.Errorf("%s: %d %s, want %d %s", name, w.Code, got, c.code, c.want)
		}
		if strings.HasPrefix(c.r.URL.Path, "/cluster") && w.Header().Get("Referrer-Policy") != "same-origin" {
			t.Errorf("%s: browsers would send the forms of this page with Origin: null", name)
		}
	}
}

// Browsers send no cookie when they follow a link on another site, so they load the page again.
func TestLinkOnAnotherSite(t *testing.T) {
	s := withPages(t, options(t, statustest.Night(t)))
	follow := func(path, site, destination string) string {
		r := browser("GET", path, "", "Sec-Fetch-Site", site, "Sec-Fetch-Mode", "navigate", "Sec-Fetch-Dest", destination)
		return call(s, r).Header().Get("Refresh")
	}
	if got := follow("/cluster", "cross-site", "document"); got != "0" {
		t.Errorf("the page is not loaded again: %q", got)
	}
	if again, frame, api := follow("/cluster", "same-origin", "document"), follow("/cluster", "cross-site", "iframe"), follow("/api/v1/services", "cross-site", "document"); again+frame+api != "" {
		t.Errorf("loaded again: by itself %q, in a frame %q, the API %q", again, frame, api)
	}
}

// The metrics may have any path, also that of a page.
func TestMetricsKeepTheirPath(t *testing.T) {
	o := options(t, statustest.Night(t))
	o.Registry, o.MetricsPath = prometheus.NewRegistry(), "/cluster"
	s := withPages(t, o)
	if w := get(s, "/cluster"); w.Code != 200 || strings.Contains(w.Body.String(), "Name:") {
		t.Errorf("the page has replaced the metrics: %d %s", w.Code, w.Body)
	}
	if w := call(s, asUnix(browser("POST", "/cluster", "a=b"))); w.Code != 200 {
		t.Errorf("the form: %d %s", w.Code, w.Body)
	}
}

func TestLocalPath(t *testing.T) {
	for next, want := range map[string]string{
		"/": "/", "/service/www.example.org?a=b#c": "/service/www.example.org?a=b#c",
		"": "/", "cluster": "/", "//evil.example": "/", "https://evil.example": "/", `/\evil.example`: "/", "/\t/evil.example": "/", "/%zz": "/", "javascript:alert(1)": "/",
	} {
		if got := LocalPath(next); got != want {
			t.Errorf("LocalPath(%q) = %q, want %q", next, got, want)
		}
	}
}

func TestRoot(t *testing.T) {
	for path, want := range map[string]string{"/": "./", "/cluster?q=a/b": "./", "/services/a": "../", "/services/a%2Fb": "../", "/a/b/c": "../../"} {
		if got := Root(httptest.NewRequest("GET", path, nil)); got != want {
			t.Errorf("%s: %s, want %s", path, got, want)
		}
	}
}

func TestForms(t *testing.T) {
	o := options(t, statustest.Night(t))
	o.LocalRole = auth.RoleOperator
	s, other := server(t, o), server(t, o)
	for _, x := range []*Server{s, other} {
		x.Handle("GET /form", auth.AccessRead, func(w http.ResponseWriter, r *http.Request) { _, _ = w.Write([]byte(x.Auth.FormToken(r.Context()))) })
		x.Handle("POST /form", auth.AccessOperator, func(w http.ResponseWriter, r *http.Request) {
			if err := x.Auth.CheckForm(r); err != nil {
				say(w, http.StatusForbidden, err.Error())
			}
		})
	}
	ops, root, nobody := signIn(t, s, operatorToken), signIn(t, s, adminToken), visitor{}
	token := func(x *Server, who visitor) string {
		return call(x, who.sends(from("127.0.0.1", browser("GET", "/form", "")))).Body.String()
	}
	for name, c := range map[string]struct {
		who     visitor
		token   string
		headers []string
		valid   bool
	}{
		"own":              {ops, token(s, ops), nil, true},
		"nobody's":         {nobody, token(s, nobody), nil, true},
		"none":             {ops, "", nil, false},
		"none, of nobody":  {nobody, "", nil, false},
		"of somebody else": {ops, token(s, root), nil, false},
		"of nobody":        {ops, token(s, nobody), nil, false},
		"its address":      {ops, ops.tab, nil, false},
		// If it were the same, everybody could try tokens against it without asking rota.
		"of a node with the same tokens": {nobody, token(other, nobody), nil, false},
		"own, and a proxy changes Host":  {ops, token(s, ops), []string{"Origin", "http://rota.example.org"}, true},
		"own, for another site":          {ops, token(s, ops), []string{"Sec-Fetch-Site", "same-site"}, false},
		"nobody's, for another site":     {nobody, token(s, nobody), []string{"Origin", "http://evil.example"}, false},
	} {
		w := call(s, c.who.sends(from("127.0.0.1", browser("POST", "/form", url.Values{"form": {c.token}}.Encode(), c.headers...))))
		if valid := w.Code == 200; valid != c.valid {
			t.Errorf("%s: %d %s", name, w.Code, w.Body)
		}
	}
	if w := call(s, ops.sends(browser("POST", "/form?form="+token(s, ops), "a=b"))); w.Code != 403 {
		t.Errorf("a token in the address counts: %d", w.Code)
	}
}

// A reload knows who asked for it.
func TestCallerName(t *testing.T) {
	o := options(t, statustest.Night(t))
	name := ""
	o.Reload = func(ctx context.Context, _ bool) error {
		name = CallerName(ctx)
		return nil
	}
	r := httptest.NewRequest(http.MethodPost, "/api/v1/reload", nil)
	r.Header.Set("Authorization", "Bearer "+adminToken)
	if w := call(server(t, o), r); w.Code != 200 || name != "root" {
		t.Errorf("%d %s, by %q", w.Code, w.Body, name)
	}
	if got := CallerName(t.Context()); got != "" {
		t.Errorf("without a request: %q", got)
	}
}
