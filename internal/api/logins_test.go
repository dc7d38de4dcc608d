package api

import (
	"net/http/httptest"
	"net/url"
	"reflect"
	"strings"
	"testing"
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
