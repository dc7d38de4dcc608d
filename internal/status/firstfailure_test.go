package status_test

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestOnlyASingleNodeCountsFromItsOwnProbe(t *testing.T) {
	decided := statustest.Start.Add(time.Minute)
	for name, c := range map[string]struct {
		change   func(*status.ClusterStatus)
		takesOwn bool
	}{
		"a single node":             {func(s *status.ClusterStatus) { s.Members = s.Members[:1] }, true},
		"a node that decides alone": {func(s *status.ClusterStatus) { s.AloneSince = statustest.Start }, true},
		"the leader":                {func(*status.ClusterStatus) {}, false},
		"a standby under a Lease":   {func(s *status.ClusterStatus) { s.Leader, s.Leading, s.Members = "fra", false, nil }, false},
	} {
		x := withLayout(t, withBackup)
		x.ChangeStatus(c.change)
		own := decided.Add(-40 * time.Second)
		x.Sources.FirstFailure = func(rota.TargetID) time.Time { return own }
		began := x.Sources.View().FailureBegan(statustest.Verdict(first, rota.Down, statustest.Refused), decided)
		if began.Equal(own) != c.takesOwn {
			t.Errorf("%s: the failure began at %s, and the own probe failed at %s", name, began, own)
		}
	}
}
