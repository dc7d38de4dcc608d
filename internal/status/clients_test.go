package status_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// The value, the problem's level, the failover for receivers and the harm in incidents must agree.
func TestWhatClientsGet(t *testing.T) {
	type step = func(*statustest.Cluster)
	fail := func(minute time.Duration, addresses ...string) step {
		return func(x *statustest.Cluster) { x.FailAll(minute*time.Minute, addresses...) }
	}
	recovers := func(x *statustest.Cluster) { x.Recover(9*time.Minute, first) }
	drain := func(x *statustest.Cluster) {
		x.Override(time.Minute, "mira", "deploy", rota.ActionDrain, statustest.API, first)
	}
	for _, c := range []struct {
		name   string
		layout func(*rota.Service)
		steps  []step
		gets   problem.Gets
		cause  []string
		kind   string // of the worst finding about the service
	}{
		{"all is well", withBackup, nil, problem.GetsPlanned, nil, ""},
		{"a drain", withBackup, []step{drain}, problem.GetsPlanned, nil, ""},
		{"a drained server stops", withBackup, []step{drain, fail(2, first)}, problem.GetsPlanned, nil, ""},
		{"the standby dies", withBackup, []step{fail(2, second)}, problem.GetsPlanned, nil, "degraded"},
		{"the spare dies", withSpare, []step{fail(2, second)}, problem.GetsPlanned, nil, "degraded"},
		{"one of two dies", twoActive, []step{fail(2, first)}, problem.GetsFewer, []string{first}, "degraded"},
		{"the main server dies", withBackup, []step{fail(2, first)}, problem.GetsStandby, []string{first}, "degraded"},
		{"the spare takes over", withSpare, []step{fail(2, first)}, problem.GetsStandby, []string{first}, "degraded"},
		{"the hold keeps the spare", withSpare, []step{fail(8, first), recovers}, problem.GetsStandby, []string{first}, "degraded"},
		{"the last resort works", withBackup, []step{drain, fail(2, second)}, problem.GetsStandby, []string{second}, "degraded"},
		{"the last resort is dead", withBackup, []step{drain, fail(2, first), fail(3, second)}, problem.GetsNothing, []string{second}, "down"},
		{"the fallback", withSorry, []step{fail(2, first, second)}, problem.GetsNothing, []string{first, second}, "down"},
		{"a replica", withReplica, []step{fail(0, second)}, problem.GetsPlanned, nil, ""},
		{"the primary dies", withReplica, []step{fail(0, second), fail(5, first)}, problem.GetsNothing, []string{first}, "down"},
		{"the DNS keeps the dead main server", withBackup, []step{stall, fail(2, first)}, problem.GetsNothing, []string{first}, "dead"},
		{"the DNS keeps one of two", twoActive, []step{stall, fail(2, first)}, problem.GetsSomeDead, []string{first}, "dead"},
		{"the failover was never written", withBackup, []step{stall, fail(8, first), recovers}, problem.GetsPlanned, nil, ""},
		{"nor the move to a standby that dies", withStrict, []step{stall, fail(2, first), recovers, fail(9, second)}, problem.GetsPlanned, nil, "degraded"},
	} {
		t.Run(c.name, func(t *testing.T) {
			x := withLayout(t, c.layout)
			for _, do := range c.steps {
				do(x)
			}
			if s := viewOfAPI(x).Served; s.Gets != c.gets || !slices.Equal(s.Cause, c.cause) || !s.Read {
				t.Errorf("got %+v, want %s because of %v", s, c.gets, c.cause)
			}
			v := x.Sources.View()
			var worst status.Finding
			if i := slices.IndexFunc(v.Findings(), func(f status.Finding) bool { return f.Gets != "" }); i >= 0 {
				worst = v.Findings()[i]
			}
			isOutage, isFailover := worst.Level == problem.LevelOutage, worst.FailedOver
			if string(worst.Kind) != c.kind || isOutage != c.gets.IsOutage() || isFailover != (c.gets == problem.GetsStandby) {
				t.Errorf("kind %q, outage %v, failover %v:\n%s", worst.Kind, isOutage, isFailover, x.List())
			}
			harms := slices.ContainsFunc(slices.Concat(v.FaultsByCause(nil)...), func(f *status.Fault) bool { return f.Harm() != "" })
			if harms != c.gets.IsOutage() {
				t.Errorf("an incident finds harm: %v", harms)
			}
		})
	}
}

func TestLastResortSaysDoNotStopIt(t *testing.T) {
	x := withLayout(t, withBackup)
	x.Override(time.Minute, "mira", "deploy", rota.ActionDrain, statustest.API, first)
	x.FailAll(2*time.Minute, second)
	v := x.Sources.View()
	statustest.Mentions(t, v.Findings()[0].Title(), "Do not stop 192.0.2.20: api.example.org is served only by a drained server")
	for _, said := range []any{x.List(), viewOfAPI(x).Notes, v.Summary(nil).Incidents} {
		statustest.Mentions(t, said, "clients get 192.0.2.20, which is drained but works: do not stop it", "!No endpoint is up")
	}
}

func TestReplicaHasNotFailed(t *testing.T) {
	x := withLayout(t, withReplica)
	x.FailAll(0, second)
	x.FailAll(5*time.Minute, first)
	var got []string
	for _, f := range slices.Concat(x.Sources.View().FaultsByCause(nil)...) {
		got = append(got, fmt.Sprint(f.Endpoint.Address, " ", f.Since.Sub(statustest.Start)))
	}
	if want := []string{first + " 5m0s"}; !slices.Equal(got, want) {
		t.Errorf("got the faults %v, want %v", got, want)
	}
}

func TestEachFamilyIsJudged(t *testing.T) {
	const v6 = "2001:db8::1"
	x := withLayout(t, func(s *rota.Service) { s.Endpoints = statustest.Service(statustest.API, first, v6).Endpoints })
	x.Must(t, state.Event{At: statustest.Start, Kind: state.EventVerdicts, Verdicts: []rota.Verdict{statustest.Verdict(v6, rota.Up, "")}})
	x.FailAll(time.Minute, v6)
	if s := viewOfAPI(x).Served; s.Gets != problem.GetsNothing || s.Family != "IPv6" {
		t.Errorf("got %+v", s)
	}
}

func TestEachPlaceIsJudged(t *testing.T) {
	x := statustest.WithSites(t, nil)
	x.FailAll(time.Minute, statustest.AtLon)
	if s := viewOfAPI(x).Served; s.Gets != problem.GetsStandby || s.Place != "the clients of site lon" {
		t.Errorf("got %+v", s)
	}
}

func TestUnreadAnswerIsMarked(t *testing.T) {
	x := withLayout(t, withBackup)
	x.Sources.Publishers = nil
	x.FailAll(time.Minute, first)
	if s := viewOfAPI(x).Served; s.Gets != problem.GetsStandby || s.Read {
		t.Errorf("got %+v", s)
	}
}
