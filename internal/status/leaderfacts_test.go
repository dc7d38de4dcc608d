package status_test

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestOwnViewNeverHasTheCopy(t *testing.T) {
	x := statustest.NewCluster(t)
	x.Sources.Cluster = func() (c status.ClusterStatus) {
		c.Node, c.Leader = "ams", "fra"
		return c
	}
	x.Sources.Leader = func(*state.State) *status.LeaderFacts { return &status.LeaderFacts{Leader: "fra"} }
	if shown := x.Sources.View(); !shown.HasAllReports || shown.Leads {
		t.Errorf("the view with the copy has all reports: %v, and leads: %v", shown.HasAllReports, shown.Leads)
	}
	if own := x.Sources.OwnView(); own.HasCopy() || own.HasAllReports || own.LeaderFacts() != nil {
		t.Error("the own view has the leader's facts")
	}
}
