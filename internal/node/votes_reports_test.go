package node

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/agent"
	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/sockets"
)

func TestRefusalOf(t *testing.T) {
	for _, c := range []struct {
		err    error
		status int
		word   string
	}{
		{cluster.ErrNotLeader, 421, ""},
		{cluster.ErrNoLeader, 503, ""},
		{fmt.Errorf("report of edge: %w", reportwire.ErrTable), 409, agent.RefusedOtherTargets},
		{cluster.ErrReplay, 409, agent.RefusedOldReport},
		{cluster.ErrDuplicateSender, 409, agent.RefusedDuplicateName},
		{cluster.ErrTooManyReports, 429, ""},
		{cluster.ErrUnknownVantage, 403, ""},
		{cluster.ErrWrongVantage, 403, ""},
		{reportwire.ErrReport, 400, ""},
		{fmt.Errorf("leader: %w", &agent.Refusal{Status: 409, Code: agent.RefusedDuplicateName, Text: "x"}), 409, agent.RefusedDuplicateName},
		{&agent.Refusal{Status: 421, Text: "x"}, 421, ""},
	} {
		if r := reportRefusal(c.err); r.Status != c.status || r.Code != c.word || r.Text == "" {
			t.Errorf("%v is %+v", c.err, r)
		}
	}
}

// An accepted agent can report only for agents. Under the name of a node its reports are refused.
func TestAgentWithTheNameOfANode(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		a := nodetest.StartFirstNode(c)
		packed := inside(a).own.Load().raft.Table().Pack(&rota.Report{Vantage: "n0", Incarnation: 1, Seq: 1})
		for name, want := range map[string]bool{"n0": false, "nobody": false, "far": true} {
			b := slices.Clone(packed)
			if name == "far" {
				b = inside(a).own.Load().raft.Table().Pack(&rota.Report{Vantage: "far", Incarnation: 1, Seq: 1})
			}
			r := httptest.NewRequest("POST", agent.ReportPath, strings.NewReader(string(b)))
			r.Header.Set("Content-Type", agent.ReportType)
			r = r.WithContext(link.WithPeer(r.Context(), link.Identity{Role: link.Agent, ID: name, Name: name}))
			rw := httptest.NewRecorder()
			inside(a).own.Load().net.ServeHTTP(rw, r)
			if ok := rw.Code == 204; ok != want {
				t.Errorf("%s: %d %s", name, rw.Code, rw.Body)
			}
		}
		if _, err := inside(a).own.Load().members.Change(t.Context(), api.ClusterChange{Op: api.OpAdd, Address: "127.0.0.1:1", Node: "x"}); err == nil {
			t.Error("who does not answer was added")
		}
		err := inside(a).own.Load().raft.Membership.AddNonvoter(t.Context(), cluster.Member{ID: "x", Name: "far", Address: "127.0.0.1:1"})
		if err == nil || len(inside(a).own.Load().raft.Members()) != 1 {
			t.Errorf("a node with an agent's name: %v, %v", err, inside(a).own.Load().raft.Members())
		}
	})
}

// Agents that wait for changes are woken by a change of the state, not by reports of others.
func TestAgentsSleepWhileOthersReport(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		a := nodetest.StartFirstNode(c)
		for seq := uint64(1); ; seq++ {
			st, told := a.State(), inside(a).own.Load().reporting.agentsChanged.Wait()
			heard := inside(a).own.Load().raft.ReportsChanged()
			r := &rota.Report{Vantage: "far", Incarnation: 1, Seq: seq}
			if err := inside(a).own.Load().reporting.inbox.Receive("far", "", 0, reportwire.TableOfSet(st.TargetSet(), nil).Pack(r)); err != nil {
				t.Fatal(err)
			}
			<-heard
			news := inside(a).decisionsChanged.Wait()
			inside(a).selfCheck.Changed.Fire() // followState runs again
			<-news
			select {
			case <-told:
				if a.State() == st && seq > 10 {
					t.Fatal("a report woke them")
				}
				continue // for an earlier change
			default:
			}
			if _, err := inside(a).own.Load().raft.Append(t.Context(), state.Event{Kind: state.EventTick}); err != nil {
				t.Fatal(err)
			}
			<-told
			return
		}
	})
}

const ownAgents = "vantage: {agents: {accept: [web1]}}\nservices:\n" +
	"  www.example.test: {check: {type: agent, max_age: 1h}, endpoints: [{address: 192.0.2.1, agent: web1}, {address: 192.0.2.2, agent: web2}, {address: 192.0.2.3, agent: web2}]}\n" +
	"  api.example.test: {check: {type: agent, max_age: 1h}, endpoints: [{address: 192.0.2.3, agent: web2}]}\n"

// askAPI sends a request to the API of a node over its socket.
func askAPI(m *nodetest.Node, method, path string, body any) (int, string) {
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
			code, text := askAPI(m, http.MethodPost, "/api/v1/opinions", x)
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
		if _, out := askAPI(c.AwaitLeader(), http.MethodGet, "/api/v1/explain?name=www.example.test", nil); !strings.Contains(out, "an update") || !strings.Contains(out, rota.OwnAgent) {
			t.Errorf("explain does not say who said it:\n%s", out)
		}
		// Nodes forward self-reports, and agents cannot send them.
		l := c.AwaitLeader()
		agent := nodetest.IssueCertificate(t, l, link.Agent, "web1", "web1")
		if code, text := nodetest.RawCall(t, agent, l, http.MethodPost, membership.SelfReportPath, http.Header{"Content-Type": {"application/json"}}, []byte(`{}`)); code != http.StatusForbidden {
			t.Errorf("an agent speaks as a node: %d %s", code, text)
		}
		index := l.State().Index()
		if err := inside(l).own.Load().raft.Transfer(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		c.AwaitLeaderThat("another leads", func(leader *nodetest.Node) bool { return leader != l })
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
