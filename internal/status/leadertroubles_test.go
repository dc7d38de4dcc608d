package status_test

import (
	"slices"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// A zone that needs no change does not fail, but its alert must stay open while the DNS refuses updates.
func TestRefusedUpdatesProlongAFailingZone(t *testing.T) {
	x := statustest.Newest(t)
	x.Publisher("bind", status.PublishedZone{Zone: "example.org.", State: "failing", Error: "denied"})
	failing := findingOf(x, "failing").About

	x.Publisher("bind", status.PublishedZone{Zone: "example.net."}, status.PublishedZone{Zone: "example.org."})
	refused := rota.Trouble{Kind: rota.TroubleCannotWrite, Subject: "bind", Cause: "denied"}
	refused.Concerns = &rota.Concerned{Publisher: "bind", Zones: []rota.Name{"example.org."}}
	x.ChangeStatus(func(c *status.ClusterStatus) { c.Troubles = []rota.Trouble{refused} })
	if got := findingOf(x, "node").Prolongs; got == nil || got.Kind != "failing" || !slices.Equal(got.About, failing) {
		t.Errorf("the trouble prolongs %+v, want the failing zone %q", got, failing)
	}

	refused.Node = "fra"
	x.ChangeStatus(func(c *status.ClusterStatus) { c.Troubles = []rota.Trouble{refused} })
	if got := findingOf(x, "node").Prolongs; got != nil {
		t.Errorf("the wrong key of another node prolongs %+v", got)
	}
}

// Alerts are identified by About. If a follower used other words, the alerts that it has sent alone would seem to be over.
func TestFollowerNamesFailingZonesLikeTheLeader(t *testing.T) {
	x := statustest.Newest(t)
	x.Publisher("bind",
		status.PublishedZone{Zone: "example.net.", State: "failing", Error: "denied"},
		status.PublishedZone{Zone: "example.org.", State: "failing", Error: "denied"})
	atLeader := findingOf(x, "failing").About

	troubles := x.Sources.View().LeaderTroubles()
	troubles[0].Node = "fra"
	x.Publisher("bind", status.PublishedZone{Zone: "example.net."}, status.PublishedZone{Zone: "example.org."})
	x.ChangeStatus(func(c *status.ClusterStatus) { c.Leader, c.Leading, c.Troubles = "fra", false, troubles })

	if got := findingOf(x, "failing"); got.Node != "fra" || len(atLeader) != 2 || !slices.Equal(got.About, atLeader) {
		t.Errorf("the problem of node %q is about %q, and that of the leader about %q", got.Node, got.About, atLeader)
	}
}
