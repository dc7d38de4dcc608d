package status_test

import (
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestBrokenRouteIsAFailover(t *testing.T) {
	const main = "192.0.2.20"
	for _, c := range []struct {
		name, paths       string
		endpoint          int
		drainedByPerson   bool
		problem, failover bool
	}{
		{name: "the route is rejected", paths: "none", problem: true, failover: true},
		{name: "the route of the standby is rejected", paths: "none", endpoint: 1, problem: true},
		{name: "an annotation drains it", paths: "root"},
		{name: "a person has drained it too", paths: "none", drainedByPerson: true},
	} {
		x := statustest.Newest(t)
		x.Edit(time.Minute, func(api *rota.Service, _ *rota.Spec) {
			api.Endpoints = api.Endpoints[:2]
			api.Endpoints[0].Priority, api.Endpoints[1].Priority = 1, 2
			e := &api.Endpoints[c.endpoint]
			e.Conditions.Draining, e.Labels = true, map[string]string{"paths": c.paths}
		})
		if c.drainedByPerson {
			x.Override(time.Minute, "mira", "move", rota.ActionDrain, statustest.API, main)
		}
		if !c.problem {
			if len(x.Sources.View().Findings()) > 0 {
				t.Errorf("%s: %s", c.name, x.List())
			}
			continue
		}
		f := findingOf(x, "degraded")
		statustest.Mentions(t, f.Complete().Text, "No working route", "kubectl get events")
		if f.FailedOver != c.failover || f.Patience() != time.Minute || f.OnlyContinues {
			t.Errorf("%s: failover %v, patience %v, muted %v", c.name, f.FailedOver, f.Patience(), f.OnlyContinues)
		}
		if c.failover && f.Title() != "api.example.org failed over to the standby" {
			t.Errorf("%s: the title is %q", c.name, f.Title())
		}
		if n := len(x.Sources.View().FaultsByCause(nil)); n != 1 {
			t.Errorf("%s: %d incidents", c.name, n)
		}
	}
}

func TestAddressWithoutRouteForRoot(t *testing.T) {
	const main = "192.0.2.20"
	for _, c := range []struct {
		name     string
		endpoint int
		drained  bool
		want     problem.Level
	}{
		{name: "clients get it", want: problem.LevelWarning},
		{name: "it is the standby", endpoint: 1, want: problem.LevelNote},
		{name: "a person has drained it", drained: true, want: problem.LevelNote},
	} {
		x := statustest.Newest(t)
		x.Edit(time.Minute, func(api *rota.Service, _ *rota.Spec) {
			api.Endpoints = api.Endpoints[:2]
			api.Endpoints[0].Priority, api.Endpoints[1].Priority = 1, 2
			api.Endpoints[c.endpoint].Labels = map[string]string{"paths": "some", "doubt": "root"}
		})
		if c.drained {
			x.Override(time.Minute, "mira", "move", rota.ActionDrain, statustest.API, main)
		}
		f := findingOf(x, "unrouted")
		statustest.Mentions(t, f.Complete().Text, "No route serves /", "HTTP check of a path that this cluster must serve", "not for an outage page")
		if f.Level != c.want || f.OnlyContinues != (c.want == problem.LevelNote) || f.Patience() != 3*time.Minute {
			t.Errorf("%s: level %s, muted %v, patience %v", c.name, f.Level, f.OnlyContinues, f.Patience())
		}
	}
	if !slices.Contains(status.KindsOn([]string{"failover_not_ready"}), "unrouted") {
		t.Error("default receivers are not told")
	}
}

func TestUnreadyEndpointPointsToTheEvents(t *testing.T) {
	x := statustest.Newest(t)
	x.Edit(time.Minute, func(api *rota.Service, _ *rota.Spec) { api.Endpoints[0].Conditions.Unready = true })
	statustest.Mentions(t, findingOf(x, "degraded").Complete().Advice, "kubectl get events")
}
