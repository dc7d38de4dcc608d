package node

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestWhoMayUsePathsOfNodes(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, cl *nodetest.Cluster) {
		beginThree(cl)
		time.Sleep(settleTime)
		leader := cl.AwaitLeader()
		agent, stranger := issueCertificate(t, leader, link.Agent, "berlin", "berlin"), issueCertificate(t, leader, link.Node, "stranger", "stranger")
		unknown := issueCertificate(t, leader, link.Agent, "paris", "paris")
		before := inside(leader).mode.Status()
		for _, c := range []struct {
			files        link.Files
			method, path string
			body         string
			want         int
			text         string
		}{
			{agent, "POST", appendPath, "{}", 403, "only nodes"},
			{agent, "POST", commandPath, `{"op":"remove","id":"n1"}`, 403, "only nodes"},
			{agent, "POST", joinPath, `{"id":"berlin","name":"berlin","address":"127.0.0.1:1"}`, 403, "only nodes"},
			{agent, "GET", membership.StatePath + "?after=0", "", 403, "only nodes"},
			{stranger, "GET", membership.StatePath + "?after=0", "", 403, "not a member of the cluster"},
			{agent, "POST", membership.StallPath, `{"stuck": true}`, 403, "only nodes"},
			{agent, "GET", nodePath, "", 403, "only nodes"},
			{agent, "GET", membership.DNSReachPath, "", 403, "only nodes"},
			{agent, "POST", membership.DNSReachPath, "", 405, ""},
			{agent, "GET", "/v1/targets", "", 200, "targets"},
			{stranger, "POST", appendPath, `{"kind":"lift"}`, 403, "not a member of the cluster"},
			{stranger, "POST", commandPath, `{"op":"remove","id":"n1"}`, 403, "not a member of the cluster"},
			{stranger, "GET", membership.DNSReachPath, "", 403, "not a member of the cluster"},
			{stranger, "POST", "/v1/report", "x", 403, "not a member of the cluster"},
			{stranger, "POST", joinPath, `{"id":"n9","name":"n9","address":"127.0.0.1:1"}`, 422, "may not add another"},
			{stranger, "POST", joinPath, `{"id":"stranger"}`, 422, "has no id, name or address"},
			{stranger, "POST", joinPath, strings.Repeat(" ", membership.MaxRequest) + "{}", 413, "more than"},
			{stranger, "POST", joinPath, `{"id":"stranger","sudo":true}`, 400, "cannot read the request"},
			{stranger, "POST", joinPath, `{} {}`, 400, "cannot read the request"},
			{stranger, "GET", nodePath, "", 200, "digest"},
			{unknown, "GET", "/v1/targets", "", 0, "vantage.agents.accept"},
		} {
			code, text := rawCall(t, c.files, leader, c.method, c.path, nil, []byte(c.body))
			if code != c.want || !strings.Contains(text, c.text) {
				t.Errorf("%s %s %.80s: %d %s, want %d %s", c.method, c.path, c.body, code, text, c.want, c.text)
			}
		}
		// A node that is not yet a member cannot send reports of agents.
		code, text := rawCall(t, stranger, leader, "POST", "/v1/report", http.Header{"Rota-Vantage": {"berlin"}}, []byte("x"))
		if code != 403 || !strings.Contains(text, "not a member of the cluster") {
			t.Error(code, text)
		}
		if after := inside(leader).mode.Status(); after.Applied != before.Applied {
			t.Errorf("index %d after %d", after.Applied, before.Applied)
		}
	})
}

func TestForwardedEvents(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		beginThree(c)
		time.Sleep(settleTime)
		m, leader := c.AwaitFollower(), c.AwaitLeader()
		e, err := inside(m).own.Load().raft.Append(t.Context(), drainOf(1))
		if err != nil || e.Index == 0 {
			t.Fatal(e.Index, err)
		}
		c.Await("the override is there", func() bool { return m.State().Override(e.Overrides[0].Endpoint) != nil })
		// If an answer was lost, the same event comes again, here also after another event.
		to, _ := inside(m).own.Load().raft.Leader()
		twice := drainOf(2)
		twice.ID = "once"
		first, err := inside(m).own.Load().net.Options().Forward(t.Context(), to, twice)
		if err != nil {
			t.Fatal(err)
		}
		last := leader.State().Index()
		still := func() bool { return leader.State().Index() == last }
		again, err := inside(m).own.Load().net.Options().Forward(t.Context(), to, twice)
		if err != nil || again.Index != first.Index || !still() {
			t.Errorf("counted twice: %d, then %d, %v", first.Index, again.Index, err)
		}
		for _, k := range []state.EventKind{state.EventVerdicts, state.EventTick, state.EventLead, state.EventPublished, state.EventVantages, "nonsense"} {
			if _, err := inside(m).own.Load().net.Options().Forward(t.Context(), to, state.Event{Kind: k, At: time.Now()}); err == nil || errors.Is(err, cluster.ErrNoAnswer) {
				t.Errorf("%s: %v", k, err)
			}
		}
		if !still() {
			t.Errorf("what was refused is event %d", leader.State().Index())
		}
		// A request with unknown keys is refused before anything is ordered.
		err = inside(m).own.Load().net.Call(t.Context(), to.ID, http.MethodPost, appendPath, map[string]any{"kind": "lift", "at": time.Now(), "unless": "monday"}, nil)
		if err == nil || !strings.Contains(err.Error(), "upgrade this node") {
			t.Error(err)
		}
		if _, err := inside(leader).own.Load().net.Options().Forward(t.Context(), cluster.Member{ID: inside(m).mode.Status().NodeID}, drainOf(1)); !errors.Is(err, cluster.ErrNotLeader) {
			t.Errorf("a follower orders: %v", err)
		}
		if _, err := inside(m).own.Load().net.Options().Forward(t.Context(), cluster.Member{ID: "127.0.0.1:1"}, drainOf(1)); !errors.Is(err, cluster.ErrNoAnswer) {
			t.Errorf("nobody answers: %v", err)
		}
	})
}

func TestLargeEventIsForwarded(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		beginThree(c)
		m := c.AwaitFollower()
		var spec rota.Spec
		base := m.State().Spec()
		spec.Quorum, spec.Vantages = base.Quorum, base.Vantages
		for i := range 3 { // 3 MiB: large enough to be compressed
			v := base.Services[0]
			v.Name = rota.MustParseName(fmt.Sprintf("s%02d.example.test", i))
			v.Labels = map[string]string{"note": strings.Repeat("y", 1<<20)}
			spec.Services = append(spec.Services, v)
		}
		if _, err := inside(m).own.Load().raft.Append(t.Context(), state.Event{Kind: state.EventSpec, Spec: &spec}); err != nil {
			t.Fatal(err)
		}
		c.AwaitAll("all have the services", func(m *nodetest.Node) bool { return len(m.State().ServiceList().Services()) == 3 })
	})
}
