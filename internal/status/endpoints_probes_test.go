package status_test

import (
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestEndpointSaysWhetherThisNodeProbesIt(t *testing.T) {
	for name, c := range map[string]struct {
		hasProbe, onlyAgents bool
		outcome              rota.Status
		probed               bool
	}{
		"a failed probe":           {hasProbe: true, outcome: rota.Down, probed: true},
		"a probe without a result": {hasProbe: true, outcome: rota.Unknown, probed: true},
		"no probe yet":             {probed: true},
		"only agents probe":        {onlyAgents: true},
	} {
		x := statustest.NewCluster(t)
		x.Edit(time.Minute, func(_ *rota.Service, all *rota.Spec) {
			all.Vantages = slices.Clone(all.Vantages)
			for i := range all.Vantages {
				all.Vantages[i].Agent = c.onlyAgents
			}
		})
		x.Sources.Probes = func(rota.TargetID) (p status.TargetProbes, ok bool) {
			p.Streak.Last.Status = c.outcome
			return p, c.hasProbe
		}
		service := &x.Spec().Services[0]
		e := x.Sources.View().Endpoints(service, func(*rota.Endpoint) bool { return true })[0]
		if e.Probed != c.probed {
			t.Errorf("%s: probed is %v", name, e.Probed)
		}
	}
}
