package api

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// TestAccess calls all routes with all roles, so a new route must be added here.
func TestAccess(t *testing.T) {
	o := options(t, statustest.Night(t))
	want := map[string]auth.Access{
		"GET /api/v1/services": auth.AccessRead, "GET /api/v1/services/{name}": auth.AccessRead, "GET /api/v1/endpoints": auth.AccessRead,
		"GET /api/v1/checks": auth.AccessRead, "GET /api/v1/vantages": auth.AccessRead, "GET /api/v1/zones": auth.AccessRead,
		"GET /api/v1/publishers": auth.AccessRead, "GET /api/v1/changes": auth.AccessRead, "GET /api/v1/overrides": auth.AccessRead,
		"GET /api/v1/answers": auth.AccessRead,
		"GET /api/v1/cluster": auth.AccessRead, "GET /api/v1/nameserver": auth.AccessRead, "GET /api/v1/explain": auth.AccessRead, "GET /api/v1/history": auth.AccessRead, "GET /api/v1/replay": auth.AccessKnown,
		"GET /api/v1/incidents": auth.AccessRead, "GET /api/v1/availability": auth.AccessRead,
		"GET /api/v1/events": auth.AccessRead, "GET /metrics": auth.AccessMetrics,
		"GET /api/v1/problems": auth.AccessRead, "GET /api/v1/overview": auth.AccessRead, "GET /api/v1/proof": auth.AccessRead, "GET /api/v1/propagation": auth.AccessKnown,
		"GET /api/v1/digest": auth.AccessRead, "GET /api/v1/freeze": auth.AccessRead, "GET /api/v1/instructions": auth.AccessRead,
		"GET /api/v1/maintenance": auth.AccessRead, "POST /api/v1/failback": auth.AccessOperator,
		"POST /api/v1/shift": auth.AccessOperator, "DELETE /api/v1/shift": auth.AccessOperator,
		"GET /api/v1/dnssec": auth.AccessKnown, "POST /api/v1/dnssec/roll": auth.AccessAdmin, "POST /api/v1/dnssec/start": auth.AccessAdmin, "POST /api/v1/dnssec/confirm": auth.AccessAdmin,
		"GET /api/v1/records": auth.AccessKnown, "GET /api/v1/drift": auth.AccessKnown,
		"POST /api/v1/instructions": auth.AccessOperator, "POST /api/v1/freeze": auth.AccessOperator, "DELETE /api/v1/freeze": auth.AccessOperator,
		"POST /api/v1/opinions": auth.AccessAgent, "GET /api/v1/whoami": auth.AccessPublic, "POST /api/v1/logins": auth.AccessOperator, "POST /api/v1/probes": auth.AccessOperator,
		"POST /api/v1/notify/test": auth.AccessOperator, "POST /api/v1/what-if": auth.AccessKnown,
		"GET /api/v1/plan": auth.AccessKnown, "GET /api/v1/traces": auth.AccessKnown, "GET /api/v1/config": auth.AccessKnown,
		"POST /api/v1/overrides": auth.AccessOperator, "DELETE /api/v1/overrides": auth.AccessOperator, "POST /api/v1/reload": auth.AccessAdmin,
		"POST /api/v1/cluster/members": auth.AccessAdmin, "DELETE /api/v1/cluster/members/{node}": auth.AccessAdmin,
		"POST /api/v1/cluster/members/{node}/promote": auth.AccessAdmin, "POST /api/v1/cluster/members/{node}/demote": auth.AccessAdmin,
		"POST /api/v1/cluster/transfer": auth.AccessAdmin, "POST /api/v1/cluster/leave": auth.AccessAdmin,
		"POST /api/v1/cluster/tokens": auth.AccessAdmin, "GET /api/v1/cluster/tokens": auth.AccessAdmin, "DELETE /api/v1/cluster/tokens/{id}": auth.AccessAdmin,
		"POST /api/v1/cluster/authority": auth.AccessAdmin, "GET /api/v1/cluster/authority": auth.AccessAdmin,
		"GET /api/v1/cluster/verify": auth.AccessAdmin, "GET /api/v1/cluster/snapshot": auth.AccessAdmin, "POST /api/v1/cluster/snapshot": auth.AccessAdmin,
		"GET /api/v1/registrations": auth.AccessRead, "POST /api/v1/registrations": auth.AccessAgent, "DELETE /api/v1/registrations": auth.AccessAgent,
		"GET /api/v1/removed-services": auth.AccessRead,
		"GET /api/v1/readiness":        auth.AccessRead,
		"GET /openapi.json":            auth.AccessPublic, "GET /livez": auth.AccessPublic, "GET /readyz": auth.AccessPublic, "GET /startupz": auth.AccessPublic,
		"GET /health": auth.AccessPublic, "GET /healthz": auth.AccessPublic, "GET /-/healthy": auth.AccessPublic, "GET /-/ready": auth.AccessPublic,
	}
	want["GET "+ProgressPath] = auth.AccessKnown
	want["GET "+DrainsPath] = auth.AccessKnown
	want["POST /api/v1/failover"], want["DELETE /api/v1/failover"], want["GET /api/v1/config/services"] = auth.AccessOperator, auth.AccessOperator, auth.AccessKnown
	for _, path := range []string{"/api/v1/config/services/{name}", "/api/v1/config/services/{name}/endpoints/{endpoint}"} {
		want["GET "+path], want["PUT "+path], want["DELETE "+path] = auth.AccessKnown, auth.AccessOperator, auth.AccessOperator
	}
	if diff := cmp.Diff(want, server(t, o).access); diff != "" {
		t.Fatal(diff)
	}
	for _, anonymous := range []bool{false, true} {
		o.AnonymousRead = anonymous
		s := server(t, o)
		for _, who := range []struct {
			secret string
			least  auth.Access // the weakest access that works
		}{{"", auth.AccessPublic}, {viewerToken, auth.AccessKnown}, {operatorToken, auth.AccessOperator}, {adminToken, auth.AccessAdmin}} {
			if who.secret == "" && anonymous {
				who.least = auth.AccessRead
			}
			for pattern, access := range want {
				method, path, _ := strings.Cut(pattern, " ")
				path = strings.Replace(path, "{name}", "www.example.org", 1)
				if strings.HasSuffix(path, "explain") {
					path += "?name=www.example.org"
				}
				r := httptest.NewRequest(method, path, nil)
				if who.secret != "" {
					r.Header.Set("Authorization", "Bearer "+who.secret)
				}
				if access == auth.AccessAgent {
					access = auth.AccessOperator // not an agent
				}
				code := call(s, r).Code
				if refused := code == 401 || code == 403; refused != (access > who.least) {
					t.Errorf("anonymous %v, token %q: %s gives %d, want refused %v", anonymous, who.secret, pattern, code, access > who.least)
				}
			}
		}
	}
	s := server(t, o)
	for _, h := range []string{"Bearer wrong-0123456789abcdef", "Digest YTpi", "Bearer", "Bearer " + adminToken + "x"} {
		r := httptest.NewRequest("GET", "/api/v1/services", nil)
		r.Header.Set("Authorization", h)
		if w := call(s, r); w.Code != 401 || w.Header().Get("WWW-Authenticate") == "" {
			t.Errorf("%s: %d", h, w.Code)
		}
	}
	delete(s.access, "GET /api/v1/services")
	if w := get(s, "/api/v1/services"); w.Code != 403 {
		t.Errorf("a route without a rule lets an admin in: %d", w.Code)
	}
	if got := fmt.Sprintf("%+v", o.Tokens); strings.Contains(got, "0123456789abcdef") {
		t.Error("a token can be printed")
	}
	if _, err := auth.NewToken("x", auth.RoleAdmin, "short"); err == nil {
		t.Error("a short token is taken")
	}
}

func TestBrowserAttacks(t *testing.T) {
	o := options(t, statustest.Night(t))
	o.AnonymousRead = true
	s := server(t, o)
	local := func(r *http.Request) *http.Request {
		return r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 8080}))
	}
	const body = `{"match":"www.example.org/192.0.2.10","action":"drain","reason":"x"}`
	for _, c := range []struct {
		key, value string
		code       int
	}{
		{"Sec-Fetch-Site", "cross-site", 403},
		{"Sec-Fetch-Site", "same-site", 403},
		{"Origin", "https://evil.example", 403},
		{"Origin", "null", 403},
		{"Content-Type", "application/x-www-form-urlencoded", 415},
		{"Content-Type", "text/plain", 415},
		{"Content-Encoding", "gzip", 415},
		{"X-HTTP-Method-Override", "DELETE", 200},
	} {
		r := local(httptest.NewRequest("POST", "http://127.0.0.1:8080/api/v1/overrides", strings.NewReader(body)))
		r.Header.Set("Authorization", "Bearer "+operatorToken)
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set(c.key, c.value)
		if w := call(s, r); w.Code != c.code {
			t.Errorf("%s: %s: %d %s, want %d", c.key, c.value, w.Code, w.Body, c.code)
		}
	}
	w := get(s, "/api/v1/services")
	if w.Header().Get("X-Content-Type-Options") != "nosniff" || !strings.HasPrefix(w.Header().Get("Content-Security-Policy"), "default-src 'none'") {
		t.Errorf("headers %v", w.Header())
	}
}

func TestHostileRequests(t *testing.T) {
	f := statustest.Night(t)
	s := server(t, options(t, f))
	before := f.State().Index()
	for name, body := range map[string]string{
		"deep":         strings.Repeat("[", 100_000),
		"large":        `{"reason":"` + strings.Repeat("a", 2<<20) + `"}`,
		"utf-8":        "{\"match\":\"www.example.org/192.0.2.10\",\"action\":\"drain\",\"reason\":\"\xff\xfe\"}",
		"twice":        `{"match":"one.example.org","match":"www.example.org/192.0.2.10","action":"drain","reason":"x"}`,
		"two values":   `{"match":"www.example.org/192.0.2.10","action":"drain","reason":"x"} {}`,
		"unknown key":  `{"match":"www.example.org/192.0.2.10","action":"drain","reason":"x","root":true}`,
		"NaN":          `{"match":NaN}`,
		"null":         `null`,
		"empty":        ``,
		"wrong type":   `{"match":["www.example.org"],"action":1,"reason":{}}`,
		"long pattern": `{"match":"` + strings.Repeat("*", 5000) + `","action":"drain","reason":"x"}`,
	} {
		if w := post(s, "/api/v1/overrides", body); w.Code < 400 || w.Code >= 500 || w.Header().Get("Content-Type") != "application/problem+json" {
			t.Errorf("%s: %d %.200s", name, w.Code, w.Body)
		}
	}
	for path, code := range map[string]int{
		"/api/v1/nothing": 404, "/": 404, "/api/v1/services/..%2f..%2fetc": 422, "/api/v1/services/%00": 404,
		"/api/v1/services?bogus=1": 422, "/api/v1/changes?limit=-1": 422, "/api/v1/changes?after=x": 422,
		"/api/v1/explain?name=www.example.org&type=MX": 422, "/api/v1/explain?name=www.example.org&client=x": 422,
		"/api/v1/services?match=" + strings.Repeat("a", 5000): 414, "/api/v1/services?label=x": 422,
	} {
		if w := get(s, path); w.Code != code {
			t.Errorf("%.60s: %d %.200s, want %d", path, w.Code, w.Body, code)
		}
	}
	w := call(s, asUnix(httptest.NewRequest(http.MethodPut, "/api/v1/overrides", nil)))
	if w.Code != 405 || !strings.Contains(w.Header().Get("Allow"), "DELETE") {
		t.Errorf("PUT: %d %v", w.Code, w.Header())
	}
	if after := f.State().Index(); after != before {
		t.Errorf("hostile requests appended %d events", after-before)
	}
}

func TestPanicEndsOneRequest(t *testing.T) {
	o := options(t, statustest.Night(t))
	o.Cluster = func() status.ClusterStatus { panic("boom") }
	s := server(t, o)
	if w := get(s, "/api/v1/cluster"); w.Code != 500 || strings.Contains(w.Body.String(), "boom") || s.Panics() != 1 {
		t.Errorf("%d %s, %d panics", w.Code, w.Body, s.Panics())
	}
	if w := get(s, "/livez"); w.Code != 200 {
		t.Error("the server is gone")
	}
}

// Who may read without a token on port 8080 of an own address, with `anonymous` set to none, local and read.
func TestReach(t *testing.T) {
	o := options(t, statustest.Night(t))
	var servers [3]*Server
	for i, a := range []auth.Admission{{}, {LocalRole: auth.RoleAnonymous}, {AnonymousRead: true}} {
		o.Tokens, o.LocalRole, o.AnonymousRead = tokens(t), a.LocalRole, a.AnonymousRead
		servers[i] = server(t, o)
	}
	machine, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	local, remote, rebound := [3]int{401, 200, 200}, [3]int{401, 401, 200}, [3]int{401, 421, 421}
	for _, c := range []struct {
		own, host, proto string
		headers          []string
		want             [3]int
	}{
		{"127.0.0.1", "127.0.0.1:8080", "HTTP/1.1", nil, local},
		{"127.0.0.1", "LOCALHOST.", "HTTP/1.1", nil, local},
		{"127.0.0.1", "localhost:9000", "HTTP/2.0", nil, local}, // ssh -L
		{"127.0.0.1", "127.0.0.1:9000", "HTTP/1.1", nil, local},
		{"127.0.0.1", "0.0.0.0:8080", "HTTP/1.1", nil, local},
		{"127.0.0.1", machine + ":8080", "HTTP/1.1", nil, local},
		{"::1", "[::1]:9000", "HTTP/1.1", []string{"Connection", "close"}, local},
		{"192.0.2.1", "localhost:8080", "HTTP/1.1", nil, remote},
		{"127.0.0.1", "127.0.0.1:8080", "HTTP/1.0", []string{"Connection", "close"}, remote}, // nginx with only proxy_pass
		{"127.0.0.1", "192.0.2.80", "HTTP/1.1", nil, remote},                                 // HAProxy with its defaults
		{"127.0.0.1", "[2001:db8::80]:8443", "HTTP/1.1", nil, remote},
		{"127.0.0.1", "192.0.2.80", "HTTP/1.0", []string{"X-Forwarded-For", "192.0.2.1"}, remote},
		{"127.0.0.1", "127.0.0.1:8080", "HTTP/1.1", []string{"X-Forwarded-For", "127.0.0.1"}, remote},
		{"127.0.0.1", "127.0.0.1:8080", "HTTP/1.1", []string{"X-Forwarded-For", ""}, remote},
		{"127.0.0.1", "localhost", "HTTP/1.1", []string{"Via", "1.1 Caddy"}, remote},
		{"::1", "[::1]:8080", "HTTP/1.1", []string{"Forwarded", "for=192.0.2.1"}, remote},
		{"127.0.0.1", "127.0.0.1:8080", "HTTP/1.1", []string{"Authorization", "Basic YTpi"}, remote},
		{"127.0.0.1", "rota.example.org", "HTTP/1.1", nil, remote},
		{"127.0.0.1", "evil.example:8080", "HTTP/1.1", nil, rebound},
		{"127.0.0.1", "localhost.evil.example:8080", "HTTP/1.1", []string{"X-Forwarded-For", "192.0.2.1"}, rebound},
	} {
		for i, s := range servers {
			r := from("192.0.2.9", browser("GET", "/api/v1/services", "", c.headers...))
			r = r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP(c.own), Port: 8080}))
			r.Host, r.Proto = c.host, c.proto
			r.ProtoMajor, r.ProtoMinor, _ = http.ParseHTTPVersion(c.proto)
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

// All answers of a node with an outdated state say so. Health probes do not check it.
func TestStateSince(t *testing.T) {
	o := options(t, statustest.Night(t))
	since := time.Time{}
	o.Cluster = func() status.ClusterStatus {
		return status.ClusterStatus{NodeStatus: rota.NodeStatus{Node: "ams", Leader: "fra", StaleSince: since}}
	}
	s := server(t, o)
	if got := get(s, "/api/v1/services").Header().Get("Rota-State-Since"); got != "" {
		t.Errorf("current, and says %s", got)
	}
	since = statustest.Start
	for _, p := range []string{"services", "cluster", "events", "config"} {
		if got := get(s, "/api/v1/"+p).Header().Get("Rota-State-Since"); got != "Sat, 21 Nov 2026 02:14:00 GMT" {
			t.Errorf("%s says %q", p, got)
		}
	}
	o.Cluster = func() status.ClusterStatus { panic("asked") }
	if w := get(server(t, o), "/livez"); w.Code != 200 {
		t.Errorf("livez: %d", w.Code)
	}
}

const wrongToken = "wrong-0123456789abcdef"

// The limits as auth/guesses.go has them.
const (
	guessBurst, guessClients   = 10, 10
	guessEvery, guessDelay     = 6 * time.Second, 2 * time.Second
	guessLines, guessLineEvery = 20, 3 * time.Second
)

// tryToken sends a token to a route that everybody may use, and returns whether it was accepted and how long that took.
func tryToken(s *Server, secret, peer, forwarded string) (ok bool, took time.Duration) {
	began := time.Now()
	w := call(s, from(peer, browser("GET", "/api/v1/whoami", "", "Authorization", "Bearer "+secret, "X-Forwarded-For", forwarded)))
	return strings.Contains(w.Body.String(), `"role":"viewer"`), time.Since(began)
}

func TestWrongTokensAreSlowedDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		o := options(t, statustest.Night(t))
		o.Now, o.Log = time.Now, slog.New(slog.NewTextHandler(&log, nil))
		s := server(t, o)
		try := func(secret, peer, forwarded string, want time.Duration) {
			t.Helper()
			if ok, took := tryToken(s, secret, peer, forwarded); ok != (secret == viewerToken) || took != want {
				t.Errorf("%s from %s for %q: accepted %v after %v, want %v", secret, peer, forwarded, ok, took, want)
			}
		}
		signIn := func(secret string) (bool, time.Duration) {
			began := time.Now()
			_, err := s.Auth.SignIn(httptest.NewRecorder(), from("[2001:db8::2]", browser("POST", "/login", "")), secret)
			return err == nil, time.Since(began)
		}
		for range guessBurst / 2 { // the API and the form count together, and so do the addresses of a /64
			try(viewerToken, "[2001:db8::1]", "", 0)
			try(wrongToken, "[2001:db8::1]", "", 0)
			signIn(wrongToken)
		}
		try(viewerToken, "[2001:db8:0:1::1]", "", 0)
		try(wrongToken, "[2001:db8::1]", "", guessDelay)
		if ok, took := signIn(viewerToken); !ok || took != guessDelay {
			t.Errorf("the right token of the same address: accepted %v after %v", ok, took)
		}
		time.Sleep(guessEvery)
		try(viewerToken, "[2001:db8::1]", "", 0)

		for range 3 * guessBurst * guessClients { // one client of a proxy slows no other down
			tryToken(s, wrongToken, "127.0.0.1", "203.0.113.9, 192.0.2.1")
		}
		try(viewerToken, "127.0.0.1", "192.0.2.2", 0)
		for i := range guessBurst * guessClients { // it does not help to claim ever new clients
			try(wrongToken, "198.51.100.1", fmt.Sprint("192.0.2.", i), 0)
		}
		try(wrongToken, "198.51.100.1", "192.0.2.200", guessDelay)
		time.Sleep(guessLineEvery)
		try(wrongToken, "198.51.100.2", "fe80::1%text", 0)

		for _, want := range []string{"from=2001:db8::1\n", "from=2001:db8::2\n", "from=192.0.2.1 via=127.0.0.1\n", "from=fe80::1 via=198.51.100.2 not_logged="} {
			if !strings.Contains(log.String(), `level=WARN msg="wrong token" `+want) {
				t.Errorf("the log has no line with %q", want)
			}
		}
		if strings.Contains(log.String(), wrongToken) {
			t.Error("the log has the token")
		}
	})
}

// Many senders do not fill the log, and one does not keep the others out of it.
func TestLogOfWrongTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		o := options(t, statustest.Night(t))
		o.Now, o.Log = time.Now, slog.New(slog.NewTextHandler(&log, nil))
		s := server(t, o)
		for range 100 {
			tryToken(s, wrongToken, "198.51.100.1", "")
		}
		log.Reset()
		for i := range 200 {
			tryToken(s, wrongToken, fmt.Sprint("192.0.2.", i), "")
		}
		if n := strings.Count(log.String(), "wrong token"); n < guessBurst || n > guessLines {
			t.Errorf("%d lines:\n%s", n, &log)
		}
	})
}

// Many requests at once do not make more guesses.
func TestGuessesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options(t, statustest.Night(t))
		o.Now = time.Now
		s := server(t, o)
		for range guessBurst {
			tryToken(s, wrongToken, "192.0.2.1", "")
		}
		maxDelayed := maxConns.PerClient / 2
		var checked atomic.Int64
		var wg sync.WaitGroup
		for range 3 * maxDelayed {
			wg.Go(func() {
				if ok, _ := tryToken(s, viewerToken, "192.0.2.1", ""); ok {
					checked.Add(1)
				}
			})
		}
		wg.Wait()
		if got := int(checked.Load()); got != maxDelayed {
			t.Errorf("%d tokens were checked, want %d", got, maxDelayed)
		}
	})
}
