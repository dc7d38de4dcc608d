package api

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
	"github.com/rota-dns/rota/internal/util/text"
)

const proxySecret = "proxy-0123456789abcdef"

func proxyOptions(t *testing.T) Options {
	o := options(t, statustest.Night(t))
	o.Proxy = &auth.Proxy{
		Secret: text.NewSecret(proxySecret, ""), UserHeader: "Remote-User", GroupsHeader: "remote-groups",
		Roles: map[string]auth.Role{"root": auth.RoleAdmin, "sre": auth.RoleOperator, "all staff": auth.RoleViewer},
	}
	return o
}

// as returns the headers of the proxy for a person. Further headers replace those of the same name.
func as(user, groups string, more ...string) []string {
	return append([]string{auth.ProxyHeader, proxySecret, "Remote-User", user, "Remote-Groups", groups}, more...)
}

func TestProxyIdentifiesPeople(t *testing.T) {
	o := proxyOptions(t)
	o.LocalRole = auth.RoleAnonymous // the default, which must not apply to the proxy's visitors
	s := server(t, o)
	const bearer = "Bearer " + operatorToken
	for name, c := range map[string]struct {
		headers []string
		who     string
		refusal string // of a read
	}{
		"one group":      {as("u@example.org", "sre"), "u@example.org operator", ""},
		"strongest role": {as("u", "x,, sre ,all staff"), "u operator", ""},
		"UTF-8":          {as("Büro 1", "all staff"), "Büro 1 viewer", ""},
		"like a token":   {as("token:ops", "all staff"), "token:ops viewer", ""},
		"other groups":   {as("u", "SRE,sre2,*"), "u none", "as u, but none of your groups (SRE, sre2, *) has a role"},
		"no groups":      {as("u", ""), "u none", "no groups in the header remote-groups"},
		"no user":        {as("", "sre"), "anonymous none", "no user name in the header Remote-User"},
		"placeholder":    {as("{http.reverse_proxy.header.Remote-User}", "sre"), "anonymous none", "no user name"},
		"long name":      {as(strings.Repeat("u", 129), "sre"), "anonymous none", "at most 128 bytes"},
		"not UTF-8":      {as("B\xfcro", "sre"), "anonymous none", "printable UTF-8"},

		"no secret":       {as("u", "root")[2:], "anonymous anonymous", ""},
		"empty secret":    {as("u", "root", auth.ProxyHeader, ""), " none", "differs from api.proxy.secret"},
		"token as secret": {as("u", "root", auth.ProxyHeader, adminToken), " none", "differs from api.proxy.secret"},
		"secret as token": {[]string{"Authorization", "Bearer " + proxySecret}, " none", "not known here"},

		"token":                  {as("u", "root", "Authorization", bearer), "ops operator", ""},
		"token and wrong secret": {as("u", "root", "Authorization", bearer, auth.ProxyHeader, "x"), "ops operator", ""},
		"wrong token":            {as("u", "root", "Authorization", "Bearer "+wrongToken), " none", "not known here"},
		"the proxy's JWT":        {as("u", "sre", "Authorization", "Bearer eyJhIjoxfQ.e30.c2ln"), "u operator", ""},
		"the proxy's ticket":     {as("u", "sre", "Authorization", "Negotiate YWJj"), "u operator", ""},

		"link of another site":  {as("u", "sre", "Sec-Fetch-Site", "cross-site", "Sec-Fetch-Dest", "document"), "u operator", ""},
		"image of another site": {as("u", "sre", "Sec-Fetch-Site", "cross-site", "Sec-Fetch-Dest", "image"), "anonymous none", "another site"},
		"frame of a subdomain":  {as("u", "sre", "Sec-Fetch-Site", "same-site", "Sec-Fetch-Dest", "iframe"), "anonymous none", "another site"},
	} {
		who := decode[WhoAmI](t, call(s, browser("GET", "/api/v1/whoami", "", c.headers...)))
		if got := who.Name + " " + who.Role; got != c.who {
			t.Errorf("%s: the caller is %q, want %q", name, got, c.who)
		}
		w := call(s, browser("GET", "/api/v1/services", "", c.headers...))
		if allowed := w.Code == http.StatusOK; allowed != (c.refusal == "") || !strings.Contains(w.Body.String(), c.refusal) {
			t.Errorf("%s: %d %s, want the refusal %q", name, w.Code, w.Body, c.refusal)
		}
	}
	for _, header := range []string{"Remote-User", "Remote-Groups"} {
		r := browser("GET", "/api/v1/services", "", as("u", "sre")...)
		r.Header.Add(header, "root")
		if w := call(s, r); !strings.Contains(w.Body.String(), "more than once") {
			t.Errorf("%s twice: %d %s", header, w.Code, w.Body)
		}
	}
}

// The events say how the person has signed in, and the state has the name alone.
func TestOrdersThroughTheProxy(t *testing.T) {
	x := statustest.NewCluster(t)
	x.Edit(0, func(*rota.Service, *rota.Spec) {})
	o := optionsOf(x)
	o.Proxy = proxyOptions(t).Proxy
	var actor string
	appendEvent := o.Append
	o.Append = func(ctx context.Context, e state.Event) (state.Event, error) {
		actor = e.Actor
		return appendEvent(ctx, e)
	}
	s := server(t, o)
	for _, c := range []struct {
		path, body string
		author     func(*state.State) string
	}{
		{
			"shift", `"service":"api.example.org","to":["192.0.2.22"],"percent":5`,
			func(st *state.State) string { return st.Shift("api.example.org.").Author },
		},
		{"instructions", `"verb":"apply"`, func(st *state.State) string { return st.Publishing().Instructed()[0].Actor }},
		{"freeze", `"here":false`, func(st *state.State) string { return st.Frozen().Actor }},
	} {
		headers := as("u", "root", "Content-Type", "application/json")
		w := call(s, browser("POST", "/api/v1/"+c.path, `{"reason":"test",`+c.body+`}`, headers...))
		if w.Code/100 != 2 {
			t.Fatalf("%s: %d %s", c.path, w.Code, w.Body)
		}
		if author := c.author(o.Source.State()); actor != "proxy:u" || author != "u" {
			t.Errorf("%s: the event has the actor %q, and the state has the author %q", c.path, actor, author)
		}
	}
}

func TestProxyRoleWithoutAMatchingGroup(t *testing.T) {
	for want, change := range map[string]func(*Options){
		"viewer":    func(o *Options) { o.Proxy.Roles["*"] = auth.RoleViewer },
		"anonymous": func(o *Options) { o.AnonymousRead = true },
		"admin":     func(o *Options) { o.Proxy.GroupsHeader = "Remote-User" },
		"none":      func(o *Options) { o.Proxy = nil },
	} {
		o := proxyOptions(t)
		change(&o)
		w := call(server(t, o), browser("GET", "/api/v1/whoami", "", as("root", "")...))
		if got := decode[WhoAmI](t, w).Role; got != want {
			t.Errorf("the role is %s, want %s", got, want)
		}
	}
}

func TestSessionWorksBehindABrokenProxy(t *testing.T) {
	s := withPages(t, proxyOptions(t))
	v := signIn(t, s, operatorToken)
	for _, headers := range [][]string{as("u", ""), as("", ""), as("u", "sre", auth.ProxyHeader, "old")} {
		w := call(s, v.sends(browser("POST", "/cluster", "a=b", headers...)))
		if !strings.Contains(w.Body.String(), "Name:ops Role:operator") {
			t.Errorf("%q: %d %s", headers, w.Code, w.Body)
		}
	}
}

func TestProxyLoginIsOfNoUseToOtherSites(t *testing.T) {
	node := func() *Server {
		s := server(t, proxyOptions(t))
		s.Handle("GET /form", auth.AccessPublic, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.WriteString(w, "form="+s.Auth.FormToken(r.Context()))
		})
		s.Handle("POST /form", auth.AccessOperator, func(w http.ResponseWriter, r *http.Request) {
			if s.Auth.CheckForm(r) != nil {
				w.WriteHeader(http.StatusForbidden)
			}
		})
		return s
	}
	formOf := func(s *Server, headers []string) string {
		return call(s, browser("GET", "/form", "", headers...)).Body.String()
	}
	s := node()
	own := formOf(s, as("u", "root"))
	json := []string{"Content-Type", "application/json"}
	origin := []string{"Origin", "http://other.example"}
	for name, c := range map[string]struct {
		request, body string
		headers       []string
		want          int
	}{
		"own form":                 {"POST /form", own, nil, 200},
		"form of another node":     {"POST /form", formOf(node(), as("u", "root")), nil, 200},
		"the proxy changes Host":   {"POST /form", own, origin, 200},
		"form of a viewer":         {"POST /form", formOf(s, as("v", "all staff")), nil, 403},
		"form of a stranger":       {"POST /form", formOf(s, nil), nil, 403},
		"form of a subdomain":      {"POST /form", own, []string{"Sec-Fetch-Site", "same-site"}, 403},
		"API":                      {"POST /api/v1/reload", "", json, 200},
		"API from another origin":  {"POST /api/v1/reload", "", slices.Concat(json, origin), 403},
		"DELETE of another origin": {"DELETE /api/v1/freeze", "", origin, 403},
		"empty POST":               {"POST /api/v1/reload", "", nil, 415},
		"empty form to the API":    {"POST /api/v1/reload", "", []string{"Content-Type", "text/plain"}, 415},
		"preflight":                {"OPTIONS /api/v1/reload", "", origin, 405},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		if w := call(s, browser(method, path, c.body, as("u", "root", c.headers...)...)); w.Code != c.want {
			t.Errorf("%s: %d %s, want %d", name, w.Code, w.Body, c.want)
		}
	}
}

// A session would keep its role after the proxy has locked the person out.
func TestProxyLoginGivesNoLoginCode(t *testing.T) {
	s := server(t, proxyOptions(t))
	c, _ := s.Auth.Check(browser("GET", "/", "", as("u", "root")...), auth.Route{Access: auth.AccessAdmin})
	if _, _, err := s.Auth.NewLoginCode(c, ""); err == nil || !c.ByProxy() {
		t.Errorf("%s gets a code: %v", c.Actor, err)
	}
}

func TestReloadEndsStreamsOfPeopleWhoLostRights(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Options)
		ends   bool
	}{
		"same":          {func(*Options) {}, false},
		"stronger role": {func(o *Options) { o.Proxy.Roles["sre"] = auth.RoleAdmin }, false},
		"weaker role":   {func(o *Options) { o.Proxy.Roles["sre"] = auth.RoleViewer }, true},
		"new secret":    {func(o *Options) { o.Proxy.Secret = text.NewSecret(proxySecret+"2", "") }, true},
		"other header":  {func(o *Options) { o.Proxy.GroupsHeader = "X-Groups" }, true},
		"no proxy":      {func(o *Options) { o.Proxy = nil }, true},
	} {
		s, next := server(t, proxyOptions(t)), proxyOptions(t)
		c.change(&next)
		r := browser("GET", "/api/v1/events", "", as("u", "sre")...)
		caller, _ := s.Auth.Check(r, auth.Route{Access: auth.AccessRead})
		stream, done := s.Auth.WhileAdmitted(r.WithContext(auth.WithCaller(t.Context(), caller)))
		if err := s.Admit(next.Admission); err != nil {
			t.Fatal(err)
		}
		if why := context.Cause(stream); (why != nil) != c.ends {
			t.Errorf("%s: the stream has ended with %v", name, why)
		}
		done()
	}
}

func TestGuessesAtTheProxySecretAreDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		o := proxyOptions(t)
		o.Log = slog.New(slog.NewTextHandler(&log, nil))
		s, begun := server(t, o), time.Now()
		for range 11 {
			call(s, browser("GET", "/api/v1/whoami", "", as("u", "sre", auth.ProxyHeader, proxySecret+"x")...))
		}
		if waited := time.Since(begun); waited != 2*time.Second {
			t.Errorf("11 guesses took %v", waited)
		}
		if got := log.String(); !strings.Contains(got, "wrong proxy secret") || strings.Contains(got, proxySecret) {
			t.Errorf("the log is:\n%s", got)
		}
	})
}
