package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

const agentToken = "agent-0123456789abcdef"

// hosts returns a server with which hosts may register. The agent's token is for web1.
func hosts(t *testing.T) (*statustest.Log, *Server, *time.Time, func(method, path, body, token string) *httptest.ResponseRecorder) {
	t.Helper()
	f := statustest.Night(t)
	spec := f.State().Spec()
	template := rota.RegisterTemplate{
		Name: "hosts", HostName: "{host}", ServiceName: "all.example.org", HostRecord: "{host}.example.org", ExpireAfter: time.Hour,
		HostPublish: []string{"cf"}, Service: rota.Service{TTL: 30, Safety: rota.DefaultSafety(), Publish: []string{"cf"}},
	}
	spec.Registers = []rota.RegisterTemplate{template}
	f.Must(t, state.Event{At: statustest.Start.Add(3 * time.Second), Kind: state.EventSpec, Spec: &spec})
	o := options(t, f)
	now := statustest.Start.Add(time.Minute)
	o.Now = func() time.Time { return now }
	k, err := auth.NewToken("web1", auth.RoleAgent, agentToken)
	if err != nil {
		t.Fatal(err)
	}
	o.Tokens = append(o.Tokens, k)
	s := server(t, o)
	return f, s, &now, func(method, path, body, token string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(method, path, strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		if token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		return call(s, r)
	}
}

// A token of the role agent can register the host that it is named after, and do nothing else.
func TestAgentsSpeakForThemselves(t *testing.T) {
	f, s, _, ask := hosts(t)
	register := func(host string) string {
		return fmt.Sprintf(`{"host": %q, "addresses": ["192.0.2.77"]}`, host)
	}
	const path = "/api/v1/registrations"
	for _, c := range []struct {
		method, path, body, token string
		code                      int
	}{
		{"POST", path, register("web1"), "", 401},
		{"POST", path, register("web1"), viewerToken, 403},
		{"POST", path, register("web2"), agentToken, 403},
		{"POST", path, register("web1.web2"), agentToken, 200},
		{"POST", path, register("WEB1.example.org"), agentToken, 200},
		{"POST", path, register("web2"), operatorToken, 200},
		{"DELETE", path + "?host=web2", "", agentToken, 403},
		{"DELETE", path + "?host=web2&dry_run=true", "", agentToken, 403},
		{"DELETE", path + "?host=web1&dry_run=true", "", agentToken, 200},
		{"POST", path, `{"host": "web1", "addresses": ["192.0.2.78"], "dry_run": true}`, agentToken, 200},
		{"POST", path, `{"host": "web1", "addresses": ["127.0.0.1"]}`, agentToken, 422},
		{"POST", path, `{"host": "web1", "addresses": ["::ffff:192.0.2.1"]}`, agentToken, 422},
		{"POST", path, `{"host": "web1", "addresses": ["fe80::1%eth0"]}`, agentToken, 422},
		{"POST", path, `{"host": "web1", "addresses": []}`, agentToken, 422},
		{"POST", path, `{"host": "web1", "addresses": ["192.0.2.1"], "template": "other"}`, agentToken, 422},
	} {
		if w := ask(c.method, c.path, c.body, c.token); w.Code != c.code {
			t.Errorf("%s %s %s by %.5s: %d %s, want %d", c.method, c.path, c.body, c.token, w.Code, w.Body, c.code)
		}
	}
	if r, ok := f.State().Hosts().Registration("hosts", "web1"); !ok || fmt.Sprint(r.Addresses) != "[192.0.2.77]" || r.Actor != "token:web1" {
		t.Errorf("registered: %+v", r)
	}
	for pattern, access := range s.access {
		method, path, _ := strings.Cut(pattern, " ")
		if access == auth.AccessPublic || access == auth.AccessAgent {
			continue
		}
		if w := ask(method, strings.NewReplacer("{name}", "www.example.org", "{node}", "a", "{id}", "a").Replace(path), "", agentToken); w.Code != http.StatusForbidden {
			t.Errorf("an agent's token gets %d from %s", w.Code, pattern)
		}
	}
	if who := registrantOf(auth.Caller{Role: auth.RoleAgent, Actor: "token:"}); who.Host == "" {
		t.Error("a token without a name may speak of every host")
	}
}

// A host that registers itself cannot use an address of another host or service, unless its request comes from that
// address.
func TestAddressesOfOthers(t *testing.T) {
	f, s, _, _ := hosts(t)
	spec := f.State().Spec()
	www := spec.Services[0].Name.Short()
	taken := spec.Services[0].Endpoints[0].Address.String()
	say := func(token, from, host string, addresses ...string) (int, string) {
		body, err := json.Marshal(map[string]any{"host": host, "addresses": addresses})
		if err != nil {
			t.Fatal(err)
		}
		r := httptest.NewRequest("POST", "/api/v1/registrations", bytes.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Authorization", "Bearer "+token)
		from, proxied := strings.CutSuffix(from, " by a proxy")
		r.RemoteAddr = net.JoinHostPort(from, "40000")
		if proxied {
			r.Header.Set("X-Forwarded-For", "198.51.100.9")
		}
		w := call(s, r)
		return w.Code, w.Body.String()
	}
	const elsewhere = "198.51.100.250"
	for _, c := range []struct {
		token, from, host string
		addresses         []string
		code              int
		says              string
	}{
		{operatorToken, elsewhere, "db1", []string{"203.0.113.7"}, 200, ""},
		{agentToken, elsewhere, "web1", []string{"203.0.113.9", "203.0.113.7"}, 403, "203.0.113.7 is an address of host db1, and this request does not come from there: " +
			"if db1 is gone, take it out with `rota deregister --name db1`; if both have the address, an operator registers it once with `rota register --name web1 --address 203.0.113.9 --address 203.0.113.7`"},
		{agentToken, elsewhere, "web1", []string{taken}, 403, taken + " is an endpoint of " + www + ", and"},
		{agentToken, taken + " by a proxy", "web1", []string{taken}, 403, ""},
		{agentToken, taken, "web1", []string{taken}, 200, ""},
		{agentToken, elsewhere, "web1", []string{taken, "203.0.113.9"}, 200, ""}, // its own address
		{operatorToken, elsewhere, "web1", []string{"203.0.113.7"}, 200, "203.0.113.7 is an address of host db1, too"},
		{agentToken, elsewhere, "web1", []string{"203.0.113.7", "203.0.113.8"}, 200, ""},
	} {
		if code, text := say(c.token, c.from, c.host, c.addresses...); code != c.code || !strings.Contains(text, c.says) {
			t.Errorf("%s with %v from %s: %d %s, want %d %s", c.host, c.addresses, c.from, code, text, c.code, c.says)
		}
	}
}

// If a register block lists the hosts that may register themselves, all others are refused. Operators may register any
// host.
func TestHostsThatMayRegister(t *testing.T) {
	f, _, _, ask := hosts(t)
	for _, c := range []struct {
		agents []string
		token  string
		code   int
	}{{[]string{"db1"}, agentToken, 403}, {[]string{"db1"}, operatorToken, 200}, {[]string{}, agentToken, 403}, {[]string{"web1"}, agentToken, 200}, {nil, agentToken, 200}} {
		spec := f.State().Spec()
		spec.Registers = slices.Clone(spec.Registers)
		spec.Registers[0].Agents = c.agents
		f.Must(t, state.Event{At: f.State().At(), Kind: state.EventSpec, Spec: &spec})
		w := ask("POST", "/api/v1/registrations", `{"host": "web1", "addresses": ["203.0.113.1"]}`, c.token)
		if w.Code != c.code || c.code != 200 && !strings.Contains(w.Body.String(), "web1 may not register itself") {
			t.Errorf("%v, %.5s: %d %s, want %d", c.agents, c.token, w.Code, w.Body, c.code)
		}
	}
}

// A host that changes its registration too often has to wait. Other hosts and renewals do not.
func TestHostsArePaced(t *testing.T) {
	f, _, now, ask := hosts(t)
	say := func(i int, token string) *httptest.ResponseRecorder {
		return ask("POST", "/api/v1/registrations", fmt.Sprintf(`{"host": "web1", "addresses": ["192.0.2.%d"]}`, 100+i%100), token)
	}
	for i := range hostBurst {
		if w := say(i, agentToken); w.Code != 200 {
			t.Fatalf("change %d: %d %s", i, w.Code, w.Body)
		}
	}
	before := f.State().Index()
	for i := range 5 {
		if w := say(50+i, agentToken); w.Code != 429 || w.Header().Get("Retry-After") == "" {
			t.Fatalf("too many changes: %d %s %v", w.Code, w.Body, w.Header())
		}
	}
	if w := ask("DELETE", "/api/v1/registrations?host=web1", "", agentToken); w.Code != 429 {
		t.Errorf("deregistered: %d", w.Code)
	}
	if w := say(hostBurst-1, agentToken); w.Code != 200 || f.State().Index() != before {
		t.Errorf("nothing new: %d %s", w.Code, w.Body)
	}
	if w := say(1, operatorToken); w.Code != 200 {
		t.Errorf("an operator: %d %s", w.Code, w.Body)
	}
	*now = now.Add(hostEvery)
	if a, b := say(2, agentToken).Code, say(3, agentToken).Code; a != 200 || b != 429 {
		t.Errorf("after a while: %d, %d", a, b)
	}
	*now = now.Add(-time.Hour)
	if w := say(4, agentToken); w.Code != 200 {
		t.Errorf("after the clock went back: %d %s", w.Code, w.Body)
	}
}
