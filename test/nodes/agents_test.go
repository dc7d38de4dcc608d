package nodes

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/link"
	nodeagent "github.com/rota-dns/rota/internal/node/agent"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/reportwire"
)

// A join token for an agent works only for the agent that it names, and the list of tokens shows the name.
func TestTokenIsForOneAgent(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		a := nodetest.StartFirstNode(c)
		a.WantRefusal("POST cluster/tokens", `{"role": "agent", "name": "stranger"}`, "409 Conflict")
		made := a.NewToken(api.TokenRequest{Role: "agent", Name: "far", Author: "me"})
		var tokens api.List[api.TokenView]
		err := a.Request("GET cluster/tokens", nil, &tokens)
		list := tokens.Items
		if err != nil || len(list) != 1 || fmt.Sprint(list[0].ID, list[0].Name, list[0].Note) != fmt.Sprint(made.ID, "far", "me") {
			t.Errorf("%+v, %v", list, err)
		}
		token, err := link.ParseToken(made.Token)
		if err != nil {
			t.Fatal(err)
		}
		refused := &link.JoinError{}
		if _, err := link.Join(t.Context(), link.JoinOptions{Network: c.Network(), Token: token, Name: "near"}); !errors.As(err, &refused) || refused.Reason != link.JoinNotAdmitted {
			t.Errorf("another agent: %v", err)
		}
		if _, err := link.Join(t.Context(), link.JoinOptions{Network: c.Network(), Token: token, Name: "far"}); err != nil {
			t.Error(err)
		}
	})
}

// An agent can register only the host that its certificate names.
func TestAgentRegisters(t *testing.T) {
	c := nodetest.StartInRealTime(t, 1, func(int) string {
		return `vantage: {agents: {accept: [cyberdyne-web-sfo, tyrell-web-sfo, plain]}}
services: {www.example.test: {endpoints: [192.0.2.1]}}
discover:
  - {type: register, host_name: "{id}-{service}-{env}", service_name: "{service}.example.test", also: {host_record: "{host}.example.test"}, expire_after: 1h}
`
	})
	m := c.Nodes[0]
	token := func(name string) string {
		return m.NewToken(api.TokenRequest{Role: "agent", Name: name, Author: "test"}).Token
	}
	log, _, stop := nodetest.StartAgent(t, nodeagent.Options{
		Join: token("cyberdyne-web-sfo"), Name: "cyberdyne-web-sfo", DataDir: t.TempDir(), Register: true, Host: direct.RegisterOptions{Addresses: []string{"13.37.0.1"}},
	})
	c.Await("the agent's host is registered: "+log.String(), func() bool {
		r, ok := m.State().Hosts().Registration("register", "cyberdyne-web-sfo")
		return ok && r.Actor == "agent:cyberdyne-web-sfo" && r.Service == "web.example.test." && !r.Expires.IsZero()
	})
	if got := m.State().Service("web.example.test."); got == nil || got.Endpoints[0].Address != netip.MustParseAddr("13.37.0.1") {
		t.Errorf("its service: %+v", got)
	}
	_ = stop()
	if _, ok := m.State().Hosts().Registration("register", "cyberdyne-web-sfo"); !ok {
		t.Error("an agent that stops takes its host out")
	}
	// Another agent cannot register that host.
	files := nodetest.IssueCertificate(t, m, link.Agent, "plain", "plain")
	code, text := nodetest.RawCall(t, files, m, http.MethodPost, membership.RegisterPath, http.Header{"Content-Type": {"application/json"}},
		[]byte(`{"host": "cyberdyne-web-sfo", "addresses": ["192.0.2.66"]}`))
	if code == http.StatusOK || !bytes.Contains([]byte(text), []byte("may speak of host plain only")) {
		t.Errorf("another agent: %d %s", code, text)
	}
	// No other host can take its address.
	tyrell := nodetest.IssueCertificate(t, m, link.Agent, "tyrell-web-sfo", "tyrell-web-sfo")
	for address, want := range map[string]int{"13.37.0.1": http.StatusUnprocessableEntity, "13.37.0.2": http.StatusOK} {
		code, text := nodetest.RawCall(t, tyrell, m, http.MethodPost, membership.RegisterPath, http.Header{"Content-Type": {"application/json"}},
			fmt.Appendf(nil, `{"host": "tyrell-web-sfo", "addresses": [%q]}`, address))
		if code != want || code != http.StatusOK && !strings.Contains(text, "13.37.0.1 is an address of host cyberdyne-web-sfo") {
			t.Errorf("another agent with %s: %d %s", address, code, text)
		}
	}
	node := nodetest.IssueCertificate(t, m, link.Node, "other", "other")
	if code, text := nodetest.RawCall(t, node, m, http.MethodPost, membership.RegisterPath, nil, []byte(`{"host": "a-b-c", "addresses": ["192.0.2.66"]}`)); code == http.StatusOK {
		t.Errorf("a node registers a host: %d %s", code, text)
	}
}

func TestAgentReportsItsSite(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.BeginThree(c)
		leader := c.AwaitLeader()
		creds := nodetest.IssueCertificate(t, leader, link.Agent, "berlin", "berlin")
		r := rota.Report{Vantage: "berlin", Incarnation: 7}
		for i, m := range c.Nodes { // where it reports to does not matter
			r.Seq = uint64(i + 1)
			code, text := nodetest.RawCall(t, creds, m, http.MethodPost, "/v1/report", http.Header{
				"Content-Type": {"application/octet-stream"}, "Rota-Site": {fmt.Sprint("site", i)},
			}, reportwire.TableOfSet(m.State().TargetSet(), nil).Pack(&r))
			if code != http.StatusNoContent {
				t.Fatal(code, text)
			}
			c.Await("its site counts", func() bool { return strings.HasPrefix(nodetest.VantagesIn(m), fmt.Sprintf("berlin@site%d! ", i)) })
		}
		if spec := leader.State().Spec(); spec.Vantages[4].Site != "south" || spec.Vantages[4].OwnSite || !spec.Vantages[0].OwnSite {
			t.Errorf("%+v", spec.Vantages)
		}
		nodetest.WriteAndReload(c.AwaitFollower(), withEndpoints(3))
		for _, after := range []string{"an edit", "a change of the leader"} {
			expectEndpoints(c, 3)
			if got := nodetest.VantagesIn(c.AwaitLeader()); got != "berlin@site2! n0@s0 n1@s1 n2@s2 rome@south!" {
				t.Errorf("after %s: %s", after, got)
			}
			transferTo(c, c.AwaitFollower())
		}
	})
}
