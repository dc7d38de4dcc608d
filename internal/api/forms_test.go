package api

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/status/statustest"
)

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
