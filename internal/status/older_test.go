package status_test

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// problemsAtFollower returns the problems of a follower whose leader cannot remove a dead address. sent changes each
// trouble on its way.
func problemsAtFollower(t *testing.T, sent func(*rota.Trouble)) string {
	x := statustest.Newest(t)
	x.InBind(status.PublishedZone{State: "failing", Error: "denied"})
	x.FailAll(time.Minute, "192.0.2.20")
	troubles := x.Sources.View().LeaderTroubles()
	for i := range troubles {
		troubles[i].Node = "fra"
		sent(&troubles[i])
	}
	x.Sources.Publishers = nil
	x.ChangeStatus(func(c *status.ClusterStatus) { c.Leader, c.Leading, c.Troubles = "fra", false, troubles })
	return x.List()
}

func TestFollowerNeedsNoTextOfTheLeader(t *testing.T) {
	got := problemsAtFollower(t, func(t *rota.Trouble) { t.Cause, t.Advice = "in other words", "" })
	statustest.Mentions(t, got, "failing bind example.org", "It cannot write: denied.", "but also 192.0.2.20",
		"; on fra, next: `rota get publishers`.", "!in other words")
}

// An older leader sends no facts, and an older follower ignores them. Both need the released words.
func TestTextsOfTheLeaderSayTheSameAsItsFacts(t *testing.T) {
	want := problemsAtFollower(t, func(*rota.Trouble) {})
	if got := problemsAtFollower(t, func(t *rota.Trouble) { t.Facts = rota.TroubleFacts{} }); got != want {
		t.Errorf("without facts:\n%s\nwith facts:\n%s", got, want)
	}
}
