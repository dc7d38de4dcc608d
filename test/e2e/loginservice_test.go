//go:build linux

package e2e

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"
)

// loginService mocks an OpenID Connect provider, and the endpoint at which Caddy asks Authelia. It asks for no password.
// Its codes and its cookie are the user's name.
type loginService struct {
	url    string
	key    *rsa.PrivateKey
	groups map[string][]string // by user
}

func startLoginService(t *testing.T, on *machine, groups map[string][]string) *loginService {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	s := &loginService{url: "http://" + on.addr + ":9091", key: key, groups: groups}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /login", s.showForm)
	mux.HandleFunc("POST /login", s.logIn)
	mux.HandleFunc("POST /token", s.issueToken)
	mux.HandleFunc("GET /keys", s.listKeys)
	mux.HandleFunc("GET /api/authz/forward-auth", s.forwardAuth)
	var listener net.Listener
	if on.within(func() { listener, err = net.Listen("tcp4", ":9091") }); err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: mux, ReadHeaderTimeout: patience}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { server.Close() })
	return s
}

func (*loginService) showForm(w http.ResponseWriter, _ *http.Request) {
	fmt.Fprint(w, `<!DOCTYPE HTML><form method="post"><label>Company login<input name="user"></label></form>`)
}

func (*loginService) logIn(w http.ResponseWriter, r *http.Request) {
	user := r.FormValue("user")
	if callback := r.FormValue("redirect_uri"); callback != "" {
		query := url.Values{"code": {user}, "state": {r.FormValue("state")}}
		http.Redirect(w, r, callback+"?"+query.Encode(), http.StatusSeeOther)
		return
	}
	http.SetCookie(w, &http.Cookie{Name: "session", Value: user, SameSite: http.SameSiteLaxMode})
	http.Redirect(w, r, r.FormValue("rd"), http.StatusSeeOther)
}

func (s *loginService) issueToken(w http.ResponseWriter, r *http.Request) {
	user := r.FormValue("code")
	claims, _ := json.Marshal(map[string]any{
		"iss": s.url, "aud": "rota", "sub": "1234", "exp": time.Now().Add(time.Hour).Unix(),
		"email": user, "groups": s.groups[user],
	})
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(`{"alg":"RS256"}`)) + "." + encode(claims)
	hash := sha256.Sum256([]byte(signed))
	signature, err := rsa.SignPKCS1v15(nil, s.key, crypto.SHA256, hash[:])
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"access_token": "unused", "expires_in": 3600, "id_token": "%s.%s"}`, signed, encode(signature))
}

func (s *loginService) listKeys(w http.ResponseWriter, _ *http.Request) {
	fmt.Fprintf(w, `{"keys": [{"kty": "RSA", "e": "AQAB", "n": %q}]}`, base64.RawURLEncoding.EncodeToString(s.key.N.Bytes()))
}

func (s *loginService) forwardAuth(w http.ResponseWriter, r *http.Request) {
	session, err := r.Cookie("session")
	if err != nil {
		back := r.Header.Get("X-Forwarded-Proto") + "://" + r.Header.Get("X-Forwarded-Host") + r.Header.Get("X-Forwarded-Uri")
		http.Redirect(w, r, s.url+"/login?rd="+url.QueryEscape(back), http.StatusFound)
		return
	}
	w.Header().Set("Remote-User", session.Value)
	w.Header().Set("Remote-Groups", strings.Join(s.groups[session.Value], ","))
}
