package api

import (
	"context"
	"net"
	"net/http"
	"testing"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// Who may read without a token on port 8080 of an own address, with `anonymous` set to none, local and read.
func TestReach(t *testing.T) {
	o := options(t, statustest.Night(t))
	var servers [3]*Server
	for i, a := range []auth.Admission{{}, {LocalRole: auth.RoleAnonymous}, {AnonymousRead: true}} {
		o.Tokens, o.LocalRole, o.AnonymousRead = tokens(t), a.LocalRole, a.AnonymousRead
		servers[i] = server(t, o)
	}
	local, remote, rebound := [3]int{401, 200, 200}, [3]int{401, 401, 200}, [3]int{401, 421, 421}
	for _, c := range []struct {
		own, host, proto string
		headers          []string
		want             [3]int
	}{
		{"127.0.0.1", "127.0.0.1:8080", "HTTP/1.1", nil, local},
		{"127.0.0.1", "LOCALHOST.", "HTTP/1.0", nil, local},
		{"::1", "[::1]:9000", "HTTP/1.1", []string{"Connection", "close"}, local},
		{"192.0.2.1", "localhost:8080", "HTTP/1.1", nil, remote},
		// As released: what a proxy adds changes nothing. The first is nginx with only proxy_pass.
		{"127.0.0.1", "127.0.0.1:8080", "HTTP/1.0", []string{"Connection", "close"}, local},
		{"127.0.0.1", "localhost", "HTTP/1.1", []string{"X-Forwarded-For", "192.0.2.1", "Via", "1.1 Caddy"}, local},
		{"127.0.0.1", "127.0.0.1:8080", "HTTP/1.1", []string{"Authorization", "Basic YTpi"}, remote},
		{"127.0.0.1", "rota.example.org", "HTTP/1.1", nil, remote},
		{"127.0.0.1", "evil.example:8080", "HTTP/1.1", nil, rebound},
		{"127.0.0.1", "localhost.evil.example:8080", "HTTP/1.1", []string{"X-Forwarded-For", "192.0.2.1"}, rebound},
	} {
		for i, s := range servers {
			r := from("192.0.2.9", browser("GET", "/api/v1/services", "", c.headers...))
			r = r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP(c.own), Port: 8080}))
			r.Host, r.Proto = c.host, c.proto
			if got := call(s, r).Code; got != c.want[i] {
				t.Errorf("%+v: server %d answers %d", c, i, got)
			}
			r.Header.Set("Authorization", "Bearer "+viewerToken)
			if got := call(s, r).Code; got != 200 {
				t.Errorf("%+v: server %d answers %d to a token", c, i, got)
			}
		}
	}
}
