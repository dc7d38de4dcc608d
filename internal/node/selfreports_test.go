package node

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/util/sockets"
)

const ownAgents = "vantage: {agents: {accept: [web1]}}\nservices:\n" +
	"  www.example.test: {check: {type: agent, max_age: 1h}, endpoints: [{address: 192.0.2.1, agent: web1}, {address: 192.0.2.2, agent: web2}, {address: 192.0.2.3, agent: web2}]}\n" +
	"  api.example.test: {check: {type: agent, max_age: 1h}, endpoints: [{address: 192.0.2.3, agent: web2}]}\n"

// askOwnAgent sends a request to the API of a member over its socket.
func askOwnAgent(m *nodetest.Node, method, path string, body any) (int, string) {
	m.Cluster.T.Helper()
	b, err := json.Marshal(body)
	if err != nil {
		m.Cluster.T.Fatal(err)
	}
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return sockets.Dial(ctx, m.Cluster.Network(), "unix", inside(m).Socket())
	}}
	defer transport.CloseIdleConnections()
	r, err := http.NewRequestWithContext(m.Cluster.T.Context(), method, "http://rota"+path, bytes.NewReader(b))
	if err != nil {
		m.Cluster.T.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	resp, err := (&http.Client{Transport: transport}).Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text)
}

// A self-report counts at once, whichever node gets it. The next leader does not have it until it is repeated, and
// changes nothing meanwhile.
func TestSelfReports(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Begin(3, func(int) string { return ownAgents })
		say := func(m *nodetest.Node, x api.SayRequest) api.SayReply {
			t.Helper()
			code, text := askOwnAgent(m, http.MethodPost, "/api/v1/opinions", x)
			var out api.SayReply
			if err := json.Unmarshal([]byte(text), &out); code != http.StatusOK || err != nil || len(out.Said) != 1 {
				t.Fatalf("%+v: %d %s", x, code, text)
			}
			return out
		}
		address := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}) }
		verdicts := func() string {
			var out []string
			for _, x := range c.Nodes[0].State().Targets() {
				if c.Nodes[0].IsRunning() {
					out = append(out, c.Nodes[0].State().Verdict(x.ID).Status.String())
				}
			}
			return strings.Join(out, " ")
		}
		for i, m := range c.Nodes {
			said := say(m, api.SayRequest{Service: "www.example.test", Address: address(i + 1), Status: "up", Weight: 40}).Said[0]
			if said.Status != rota.Up || said.Before != rota.Unknown || said.Within != time.Hour {
				t.Errorf("n%d says %+v", i, said)
			}
			if also := slices.Equal(said.Also, []string{"api.example.test/192.0.2.3"}); also != (i == 2) {
				t.Errorf("n%d says for whom else it counts: %q", i, said.Also)
			}
		}
		c.Await("all are up", func() bool { return verdicts() == "up up up" })
		say(c.AwaitFollower(), api.SayRequest{Service: "www.example.test", Address: address(2), Status: "drain", Reason: "an update"})
		c.Await("one drains", func() bool { return verdicts() == "up draining up" })
		if _, out := askOwnAgent(c.AwaitLeader(), http.MethodGet, "/api/v1/explain?name=www.example.test", nil); !strings.Contains(out, "an update") || !strings.Contains(out, rota.OwnAgent) {
			t.Errorf("explain does not say who said it:\n%s", out)
		}
		// Nodes forward self-reports, and agents cannot send them.
		l := c.AwaitLeader()
		agent := issueCertificate(t, l, link.Agent, "web1", "web1")
		if code, text := rawCall(t, agent, l, http.MethodPost, membership.SelfReportPath, http.Header{"Content-Type": {"application/json"}}, []byte(`{}`)); code != http.StatusForbidden {
			t.Errorf("an agent speaks as a node: %d %s", code, text)
		}
		index := l.State().Index()
		if err := inside(l).own.Load().raft.Transfer(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		c.Await("another leads", func() bool { return c.AwaitLeader() != l })
		next := c.AwaitLeader()
		c.Await("it has not heard anything", func() bool {
			for _, v := range leader.NewBallot(next.State(), inside(next).own.Load().raft.Reports(), inside(next).mode.Now()).Votes(next.State().Targets()[0].ID) {
				if v.Status != rota.Unknown || v.Vantage != rota.OwnAgent {
					return false
				}
			}
			return true
		})
		for _, r := range inside(next).mode.Records(index, 0) {
			if len(r.Event.Verdicts) > 0 {
				t.Errorf("silence after the change of leader changed %+v", r.Event.Verdicts)
			}
		}
		say(c.AwaitFollower(), api.SayRequest{Service: "www.example.test", Address: address(2), Status: "up"})
		c.Await("it is said again", func() bool { return verdicts() == "up up up" })
	})
}
