package status_test

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// The leader cannot remove a dead address.
func TestFollowerNeedsNoTextOfTheLeader(t *testing.T) {
	x := statustest.Newest(t)
	x.InBind(status.PublishedZone{State: "failing", Error: "denied"})
	x.FailAll(time.Minute, "192.0.2.20")
	troubles := x.Sources.View().LeaderTroubles()
	for i := range troubles {
		troubles[i].Node = "fra"
		troubles[i].Cause, troubles[i].Advice = "in other words", ""
	}
	x.Sources.Publishers = nil
	x.ChangeStatus(func(c *status.ClusterStatus) { c.Leader, c.Leading, c.Troubles = "fra", false, troubles })
	statustest.Mentions(t, x.List(), "failing bind example.org", "It cannot write: denied.", "but also 192.0.2.20",
		"; on fra, next: `rota get publishers`.", "!in other words")
}
