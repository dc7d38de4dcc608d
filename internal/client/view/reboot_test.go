package view

import (
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestTerminalDoesNotRepeatTroubles(t *testing.T) {
	c := &status.ClusterStatus{}
	c.Trouble, c.Others, c.Advice = []string{"the clock is wrong"}, []string{"web1 does not answer"}, []string{"use three nodes"}
	g := Glance{Digest: &status.Digest{}, Verbose: true, node: Overview{Terminal: true, Cluster: c}}
	var b strings.Builder
	g.Write(&b, Hints{}, t0)
	statustest.Mentions(t, b.String(), "!TROUBLE", "ADVICE: use three nodes")
}

func TestOverviewDuringAReboot(t *testing.T) {
	alone := problem.Problem{Kind: "undecided", Subject: "web2", Alone: true, Level: problem.LevelWarning}
	protects := alone
	protects.ProtectsAll = true
	held := problem.Problem{Kind: "held", Subject: "bind", Publisher: "bind", Zone: "example.org", Level: problem.LevelWarning}
	waits := held
	waits.Level = problem.LevelNote
	for name, c := range map[string]struct {
		problem problem.Problem
		blocked string
		want    []string
	}{
		"every name is protected": {protects, "", []string{"!nothing new", "!web1 does not answer", "TROUBLE: the clock"}},
		"some names are not":      {alone, "", []string{"TROUBLE: nothing new", "TROUBLE: web1 does not answer"}},
		"the return waits":        {waits, "", []string{"example.org waiting", "!HELD", "!held"}},
		"the wait is overdue":     {held, "", []string{"example.org HELD", "!(wanted)"}},
		"a follower reads no DNS": {held, "standby", []string{"192.0.2.1 (wanted)"}},
	} {
		o := Overview{Problems: api.List[problem.Problem]{Items: []problem.Problem{c.problem}}, Cluster: &status.ClusterStatus{}}
		o.Cluster.Trouble = []string{rota.NothingDecided + ": there is no leader", "the clock is wrong"}
		o.Cluster.TroubleKinds = []rota.TroubleKind{rota.TroubleUndecided, rota.TroubleClock}
		o.Cluster.Others = []string{"web1 does not answer"}
		o.Services.Items = []status.ServiceView{{Service: "www.example.org", Status: "up", Answer: []string{"192.0.2.1"}, Blocked: status.ZoneState(c.blocked)}}
		o.Publishers.Items = []status.PublisherStatus{{Publisher: "bind", Zones: []status.PublishedZone{{Zone: "example.org.", State: "held"}}}}
		var b strings.Builder
		o.Write(&b, Hints{}, t0)
		t.Run(name, func(t *testing.T) { statustest.Mentions(t, b.String(), c.want...) })
	}
}
