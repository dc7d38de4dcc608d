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

func TestEndpointSaysWhetherRegularProbesConfirmARestart(t *testing.T) {
	for name, c := range map[string]struct {
		kind         rota.Kind
		interval     time.Duration
		outcome      rota.Status
		isRedirected bool
		want         bool
	}{
		"an ordinary check":     {rota.KindHTTP, 10 * time.Second, rota.Up, false, true},
		"a failed probe":        {rota.KindHTTP, 30 * time.Second, rota.Down, false, true},
		"no result":             {rota.KindHTTP, 10 * time.Second, rota.Unknown, false, false},
		"a long interval":       {rota.KindHTTP, time.Minute, rota.Up, false, false},
		"a redirect on port 80": {rota.KindHTTP, 10 * time.Second, rota.Up, true, false},
		"a redirect over https": {rota.KindHTTPS, 10 * time.Second, rota.Up, true, true},
	} {
		x := statustest.NewCluster(t)
		check := rota.Check{Name: "web", Kind: c.kind, Port: 80, Timing: rota.DefaultTiming()}
		check.Interval = c.interval
		added := statustest.Service("new.example.org", "192.0.2.77")
		added.Endpoints[0].Checks = []rota.Use{{Check: &check}}
		x.Edit(time.Minute, func(_ *rota.Service, all *rota.Spec) { all.Services = append(all.Services, added) })
		x.Sources.Probes = func(rota.TargetID) (p status.TargetProbes, ok bool) {
			p.Streak.Last.Status, p.IsRedirected = c.outcome, c.isRedirected
			return p, true
		}
		service := x.State().Service(added.Name)
		if e := x.Sources.View().Endpoints(service, func(*rota.Endpoint) bool { return true })[0]; e.Confirms != c.want {
			t.Errorf("%s: got %v", name, e.Confirms)
		}
	}
}
