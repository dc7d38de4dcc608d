package api

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestLoginByCode(t *testing.T) {
	const codeLife, maxCodes = 5 * time.Minute, 100
	o := options(t, statustest.Night(t))
	now := o.Now()
	o.Now, o.Listen = func() time.Time { return now }, "127.0.0.1:0"
	s := withPages(t, o)
	if err := s.Listen(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.listeners[0].Close() })
	code := func() string {
		t.Helper()
		u, err := url.Parse(string(decode[LoginReply](t, post(s, "/api/v1/logins", `{"author":"alice"}`)).URL))
		if err != nil || u.Scheme != "http" || u.Host != s.Addr().String() || u.Path != "/login" {
			t.Fatalf("%v: %v", u, err)
		}
		return u.Query().Get("code")
	}
	var tab string
	use := func(s *Server, code string) (cookie string, err error) {
		w := httptest.NewRecorder()
		tab, err = s.Auth.SignInByCode(w, httptest.NewRequest("GET", "/login", nil), code)
		return w.Header().Get("Set-Cookie"), err
	}
	one := code()
	cookie, err := use(s, one)
	if err != nil {
		t.Fatal(err)
	}
	page := browser("GET", "/cluster?tab="+tab, "", "Cookie", strings.Split(cookie, ";")[0])
	if _, err := use(s, one); err == nil {
		t.Error("it works twice")
	}
	if w := call(s, page); !strings.Contains(w.Body.String(), "Name:alice Role:admin Session:admin") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if w := call(withPages(t, o), page); w.Code != 303 {
		t.Errorf("another process accepts it: %d %s", w.Code, w.Body)
	}
	for name, cookie := range map[string]string{"of a code": cookie, "of a token": signIn(t, s, operatorToken).cookie.String()} {
		r := httptest.NewRequest("POST", "/api/v1/logins", strings.NewReader("{}"))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Cookie", strings.Split(cookie, ";")[0])
		if w := call(s, r); w.Code != 401 {
			t.Errorf("a session %s renews itself for ever: %d %s", name, w.Code, w.Body)
		}
	}
	late := code()
	now = now.Add(codeLife)
	for name, c := range map[string]string{"used": one, "late": late, "wrong": strings.Repeat("A", len(one)), "none": ""} {
		if got, err := use(s, c); err == nil || got != "" {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
	for range maxCodes {
		code()
	}
	if w := post(s, "/api/v1/logins", "{}"); w.Code != 429 {
		t.Errorf("without limit: %d", w.Code)
	}
	now = now.Add(codeLife)
	code()
}

// Who gets a code with a token has a session of the token, which ends with it.
func TestLoginByCodeOfToken(t *testing.T) {
	o := options(t, statustest.Night(t))
	o.Listen = "127.0.0.1:0"
	s := server(t, o)
	if err := s.Listen(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.listeners[0].Close() })
	code := func() string {
		r := httptest.NewRequest("POST", "/api/v1/logins", strings.NewReader(`{"author":"alice"}`))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Authorization", "Bearer "+operatorToken)
		_, code, _ := strings.Cut(string(decode[LoginReply](t, call(s, r)).URL), "code=")
		return code
	}
	w := httptest.NewRecorder()
	if _, err := s.Auth.SignInByCode(w, httptest.NewRequest("GET", "/login", nil), code()); err != nil {
		t.Fatal(err)
	}
	whoAmI := func() WhoAmI {
		r := httptest.NewRequest("GET", "/api/v1/whoami", nil)
		r.AddCookie(w.Result().Cookies()[0])
		return decode[WhoAmI](t, call(s, r))
	}
	if got, want := whoAmI(), (WhoAmI{Name: "ops", Role: "operator", Read: true, Operate: true, Version: "v1.2.3"}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	late := code()
	if err := s.Admit(auth.Admission{Tokens: tokens(t)[:1]}); err != nil {
		t.Fatal(err)
	}
	if got, want := whoAmI(), (WhoAmI{Name: "anonymous", Role: "none", Version: "v1.2.3"}); !reflect.DeepEqual(got, want) {
		t.Errorf("without the token: %+v, want %+v", got, want)
	}
	if _, err := s.Auth.SignInByCode(httptest.NewRecorder(), httptest.NewRequest("GET", "/login", nil), late); err == nil {
		t.Error("a code outlives its token")
	}
}

func TestLoginNeedsAnAddress(t *testing.T) {
	if w := post(server(t, options(t, statustest.Night(t))), "/api/v1/logins", "{}"); w.Code != 404 || !strings.Contains(w.Body.String(), "set it in the configuration") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// The limits of sessions.
const sessionLife, maxSessions = 12 * time.Hour, 1000

// visitor is a browser that has signed in.
type visitor struct {
	cookie *http.Cookie
	tab    string
}

func signIn(t *testing.T, s *Server, secret string) visitor {
	t.Helper()
	return signInBy(t, s, secret, browser("POST", "/login", ""))
}

func signInBy(t *testing.T, s *Server, secret string, r *http.Request) visitor {
	t.Helper()
	w := httptest.NewRecorder()
	tab, err := s.Auth.SignIn(w, r, secret)
	if err != nil {
		t.Fatal(err)
	}
	return visitor{w.Result().Cookies()[0], tab}
}

// sends adds the secrets of the visitor to a request.
func (v visitor) sends(r *http.Request) *http.Request {
	if v.cookie != nil {
		r.AddCookie(v.cookie)
	}
	if v.tab != "" {
		query := r.URL.Query()
		query.Set(auth.TabParameter, v.tab)
		r.URL.RawQuery = query.Encode()
	}
	return r
}

// from sets the peer of a request.
func from(address string, r *http.Request) *http.Request {
	r.RemoteAddr = address + ":40000"
	return r
}

func TestCookie(t *testing.T) {
	s := server(t, options(t, statustest.Night(t)))
	for _, c := range []struct {
		url     string
		headers []string
		secure  bool
	}{
		{"http://127.0.0.1/login", nil, false},
		{"https://127.0.0.1/login", nil, true},
		{"http://127.0.0.1/login", []string{"X-Forwarded-Proto", "https"}, true},
		{"http://127.0.0.1/login", []string{"Origin", "https://example.org"}, true},
		{"https://127.0.0.1/login", []string{"Origin", "http://example.org"}, false},
	} {
		got := signInBy(t, s, operatorToken, browser("POST", c.url, "", c.headers...)).cookie
		if got.Secure != c.secure || !got.HttpOnly || got.SameSite != http.SameSiteStrictMode || got.Path != "" || got.MaxAge != 43200 {
			t.Errorf("%s %v: %s", c.url, c.headers, got)
		}
	}
}

func TestSession(t *testing.T) {
	o := options(t, statustest.Night(t))
	now := o.Now()
	o.Now = func() time.Time { return now }
	s, other := withPages(t, o), withPages(t, o)
	s.Handle("POST /logout", auth.AccessPublic, s.Auth.SignOut)
	valid := func(s *Server, v visitor) bool {
		w := call(s, v.sends(browser("POST", "/cluster", "a=b")))
		if got := w.Header().Get("Set-Cookie"); got != "" {
			t.Errorf("a page sets the cookie %s", got)
		}
		return w.Code == 200 && strings.Contains(w.Body.String(), "Name:ops Role:operator Session:operator")
	}
	v, there := signIn(t, s, operatorToken), signIn(t, other, operatorToken)
	if !valid(s, v) || !valid(other, there) {
		t.Fatal("signing in does not work")
	}
	if v.cookie.Name == there.cookie.Name {
		t.Error("two nodes on one host replace each other's cookie")
	}
	if valid(other, v) || valid(other, visitor{&http.Cookie{Name: there.cookie.Name, Value: v.cookie.Value}, v.tab}) {
		t.Error("it is valid on another node with the same tokens")
	}
	if valid(s, visitor{tab: v.tab}) || valid(s, visitor{v.cookie, signIn(t, s, operatorToken).tab}) {
		t.Error("it is valid without its cookie, or with the address of another session")
	}
	if w := call(s, v.sends(browser("GET", "/cluster", "", "Authorization", "Basic YTpi"))); w.Code != 200 {
		t.Errorf("behind a proxy that asks for a password: %d", w.Code)
	}
	if w := call(s, v.sends(browser("GET", "/api/v1/services", "", "Authorization", "Bearer wrong-0123456789abcdef"))); w.Code != 401 {
		t.Errorf("a wrong token counts less than the cookie: %d", w.Code)
	}

	again := signInBy(t, s, operatorToken, visitor{cookie: v.cookie}.sends(browser("POST", "/login", "")))
	if valid(s, v) || !valid(s, visitor{again.cookie, v.tab}) {
		t.Error("after signing in again the old cookie is valid, or the open pages are not")
	}
	if root := signInBy(t, s, adminToken, again.sends(browser("POST", "/login", ""))); root.tab == again.tab {
		t.Error("who has planted a cookie knows the secret of the next session")
	}

	v = signIn(t, s, operatorToken)
	if w := call(s, v.sends(browser("POST", "/logout", ""))); w.Result().Cookies()[0].MaxAge >= 0 || valid(s, v) {
		t.Errorf("signing out leaves the cookie, or a copy of it is valid: %v", w.Header())
	}
	v = signIn(t, s, operatorToken)
	if now = now.Add(sessionLife); valid(s, v) {
		t.Error("it is valid after its end")
	}
	v = signIn(t, s, operatorToken)
	for name, token := range map[string]struct {
		role   auth.Role
		secret string
	}{"changed": {auth.RoleOperator, "other-0123456789abcdef"}, "given the role agent": {auth.RoleAgent, operatorToken}} {
		a := auth.Admission{Tokens: tokens(t)}
		a.Tokens[1], _ = auth.NewToken("ops", token.role, token.secret)
		if err := s.Admit(a); err != nil {
			t.Fatal(err)
		}
		if w := call(s, v.sends(browser("GET", "/cluster", ""))); w.Code != 303 {
			t.Errorf("after its token was %s: %d", name, w.Code)
		}
	}
	if _, err := s.Auth.SignIn(httptest.NewRecorder(), browser("POST", "/login", ""), "agent-0123456789abcdef"); err == nil {
		t.Error("an unknown token signs in")
	}
	agent, _ := auth.NewToken("web1", auth.RoleAgent, "agent-0123456789abcdef")
	if err := s.Admit(auth.Admission{Tokens: []auth.Token{agent}}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Auth.SignIn(httptest.NewRecorder(), browser("POST", "/login", ""), "agent-0123456789abcdef"); err == nil || !strings.Contains(err.Error(), "role agent") {
		t.Errorf("the token of an agent: %v", err)
	}
}

// A program on another port of the host gets the cookie of an administrator from the browser.
func TestCookieAlone(t *testing.T) {
	s := withPages(t, options(t, statustest.Night(t)))
	s.Handle("GET /page", auth.AccessRead, func(w http.ResponseWriter, r *http.Request) {
		_, _ = w.Write([]byte(CallerOf(r.Context()).Tab + " " + s.Auth.FormToken(r.Context())))
	})
	v := signIn(t, s, adminToken)
	copied := visitor{cookie: v.cookie}
	for pattern, access := range s.access {
		method, path, _ := strings.Cut(pattern, " ")
		if access <= auth.AccessRead {
			continue
		}
		if w := call(s, copied.sends(httptest.NewRequest(method, path, nil))); w.Code != 401 {
			t.Errorf("%s: %d", pattern, w.Code)
		}
		if w := call(s, v.sends(httptest.NewRequest(method, path, nil))); w.Code != 401 && !s.pages[pattern] {
			t.Errorf("%s, with the address of a page: %d", pattern, w.Code)
		}
	}
	read := func(v visitor, r *http.Request) (page string, ok bool) {
		w := call(s, v.sends(r))
		return w.Body.String(), w.Code == 200
	}
	own, _ := read(v, browser("GET", "/page", ""))
	tab, form, _ := strings.Cut(own, " ")
	if page, ok := read(copied, browser("GET", "/page", "")); !ok || tab != v.tab || strings.Contains(page, tab) || strings.Contains(page, form) {
		t.Errorf("with the cookie alone the page has %q, with both secrets %q", page, own)
	}
	for name, r := range map[string]*http.Request{
		"another address":               from("127.0.0.1", browser("GET", "/page", "")),
		"one that claims to be a proxy": from("127.0.0.1", browser("GET", "/page", "", "X-Forwarded-For", "192.0.2.1")),
	} {
		if _, ok := read(copied, r); ok {
			t.Errorf("it reads from %s", name)
		}
	}
	if _, ok := read(v, from("198.51.100.1", browser("GET", "/page", ""))); !ok {
		t.Error("an open page ends when the browser gets another address")
	}
}

// Who signs in again and again takes no more memory, and ends only sessions of the same token.
func TestSessionsAreLimited(t *testing.T) {
	o := options(t, statustest.Night(t))
	now := o.Now()
	o.Now = func() time.Time { return now }
	s := server(t, o)
	ops, first := signIn(t, s, operatorToken), signIn(t, s, viewerToken)
	now = now.Add(time.Second)
	second := signIn(t, s, viewerToken)
	for range maxSessions - 1 {
		now = now.Add(time.Second)
		signIn(t, s, viewerToken)
	}
	status := func(v visitor) int {
		return call(s, visitor{cookie: v.cookie}.sends(browser("GET", "/api/v1/services", ""))).Code
	}
	if status(ops) != 200 || status(first) != 401 || status(second) != 200 {
		t.Errorf("the session of another token: %d, the oldest: %d, the next: %d", status(ops), status(first), status(second))
	}
}

// An event stream ends when its session is over or its token is changed.
func TestStreamEndsWithItsSession(t *testing.T) {
	for name, end := range map[string]func(*Server, visitor){
		"over":          func(*Server, visitor) { time.Sleep(sessionLife) },
		"token changed": func(s *Server, _ visitor) { _ = s.Admit(auth.Admission{}) },
		"signed out":    func(s *Server, v visitor) { call(s, v.sends(browser("POST", "/logout", ""))) },
	} {
		synctest.Test(t, func(t *testing.T) {
			o := options(t, statustest.Night(t))
			o.Now = time.Now
			s := server(t, o)
			v := signIn(t, s, viewerToken)
			s.Handle("POST /logout", auth.AccessPublic, s.Auth.SignOut)
			s.Handle("GET /stream", auth.AccessKnown, func(_ http.ResponseWriter, r *http.Request) {
				ctx, done := s.Auth.WhileAdmitted(r)
				defer done()
				<-ctx.Done()
			})
			began := time.Now()
			ended := make(chan time.Duration, 1)
			go func() {
				call(s, v.sends(browser("GET", "/stream", "")))
				ended <- time.Since(began)
			}()
			synctest.Wait()
			if len(ended) > 0 {
				t.Fatal("it ended early")
			}
			end(s, v)
			synctest.Wait()
			if len(ended) == 0 {
				t.Fatalf("%s: it goes on", name)
			}
		})
	}
}

// Whoever opens the page of rota demo is an operator.
func TestLocalRole(t *testing.T) {
	o := options(t, statustest.Night(t))
	o.LocalRole = auth.RoleOperator
	s := withPages(t, o)
	if w := call(s, from("127.0.0.1", browser("POST", "/cluster", "a=b"))); w.Code != 200 || !strings.Contains(w.Body.String(), "Name:anonymous Role:operator Session:none") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if w := call(s, from("127.0.0.1", httptest.NewRequest("POST", "/api/v1/reload", nil))); w.Code != 403 {
		t.Errorf("an admin's request: %d %s", w.Code, w.Body)
	}
	o.LocalRole = auth.RoleAgent
	if _, err := New(o); err == nil {
		t.Error("everybody may be an agent")
	}
}
