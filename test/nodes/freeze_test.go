package nodes

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
)

// wantFrozenPeer checks the level of the problem that a node has about a frozen node. An empty level means no problem.
func wantFrozenPeer(m, frozen *nodetest.Node, level problem.Level, text string) {
	t := m.Cluster.T
	t.Helper()
	var got problem.Problem
	for _, p := range m.Problems() {
		if p.Kind == "frozen" && p.Node == frozen.Name {
			got = p
		}
	}
	if got.Level != level || !strings.Contains(got.Text, text) {
		t.Errorf("%s has the level %q and the text %q, want %q and %q", m.Name, got.Level, got.Text, level, text)
	}
	var freeze status.FreezeView
	m.Cluster.Must(m.Request("GET freeze", nil, &freeze))
	if slices.Contains(freeze.Others, frozen.Name) != (level != "") {
		t.Errorf("%s lists the frozen nodes %v", m.Name, freeze.Others)
	}
}

func serviceAt(m *nodetest.Node, name string) status.ServiceView {
	var detail status.ServiceDetail
	m.Cluster.Must(m.Request("GET services/"+name+".lb.test", nil, &detail))
	return detail.Service
}

func TestFrozenFollowerIsAProblemOnEveryNode(t *testing.T) {
	nodetest.InModes(t, "three", nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster, _ *nodetest.Node) {
		const untilKnown = 15 * time.Second
		frozen := c.AwaitFollower()
		c.Must(frozen.Request("POST freeze", api.FreezeRequest{Reason: "a test", Here: true}, nil))
		time.Sleep(2 * untilKnown)
		for _, m := range frozen.Others() {
			wantFrozenPeer(m, frozen, problem.LevelWarning, "keeps its answers")
			m.WantNagios("^0 of 2 services OK; WARNING .*The node " + frozen.Name + " is frozen")
			if s := serviceAt(m, "www"); s.Label() != "up" {
				t.Errorf("%s calls a healthy name %q", m.Name, s.Label())
			}
		}

		c.SetStatus(rota.Down, nodetest.MainSite)
		time.Sleep(nodetest.MaxOutage + untilKnown)
		frozen.WantAnswer("www", nodetest.MainSite, 0)
		for _, m := range frozen.Others() {
			m.WantAnswer("www", nodetest.StandbySite, 0)
			wantFrozenPeer(m, frozen, problem.LevelOutage, "www.lb.test get 192.0.2.1, which fails its checks")
			m.WantNagios("CRITICAL .*The node " + frozen.Name + " is frozen, .* 192.0.2.1, which fails")
			if s := serviceAt(m, "www"); s.Label() != "outage" || s.Level != problem.LevelOutage {
				t.Errorf("%s says %q with the level %s", m.Name, s.Label(), s.Level)
			}
		}
		if told := fmt.Sprint(c.TakeTold()); !strings.Contains(told, "is frozen with a dead address") {
			t.Errorf("nobody was told of the dead address: %s", told)
		}

		c.Must(node.RemoveFreeze(frozen.Dir))
		time.Sleep(untilKnown)
		for _, m := range frozen.Others() {
			wantFrozenPeer(m, frozen, "", "")
			if s := serviceAt(m, "www"); s.Label() != "failed over" || s.Level != problem.LevelWarning {
				t.Errorf("after the thaw, %s says %q with the level %s", m.Name, s.Label(), s.Level)
			}
		}
	})
}
