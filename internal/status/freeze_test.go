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

func TestFreezeShowsWhatTheChecksSeeNow(t *testing.T) {
	both := []string{first, second}
	withOneReplica := func(s *rota.Service) { withBackup(s); withReplica(s) }
	sorry := func(s *rota.Service) { withBackup(s); withSorry(s) }
	for _, c := range []struct {
		name                   string
		layout                 func(*rota.Service)
		before, fail, repaired []string
		want, text             string
	}{
		{"all is well", withBackup, nil, nil, nil, "up up 2/2 warning", "No outage is known"},
		{"the main server dies", withBackup, nil, both[:1], nil, "down down 1/2 outage", "froze all answers"},
		{"the standby dies", withBackup, nil, both[1:], nil, "degraded up 1/2 warning", "No outage is known"},
		{"one of two dies", twoActive, nil, both[:1], nil, "degraded outage 1/2 outage", "froze all answers"},
		{"both die", withBackup, nil, both, nil, "down down 0/2 outage", "is down"},
		{"a replica is down as expected", withOneReplica, both[1:], nil, nil, "up up 1/2 warning", "No outage is known"},
		{"both stay dead", withBackup, both, nil, nil, "down down 0/2 outage", "no endpoint is up"},
		{"both are repaired", withBackup, both, nil, both, "up up 2/2 warning", "No outage is known"},
		{"the main server is repaired", withBackup, both, nil, both[:1], "degraded up 1/2 warning", "has recovered"},
		{"the standby is repaired", withBackup, both, nil, both[1:], "down down 1/2 outage", "froze all answers"},
		{"clients stay on the standby", withBackup, both[:1], nil, both[:1], "degraded failed over 2/2 warning", "failed over to the standby"},
		{"clients stay on one of two", twoActive, both[:1], nil, both[:1], "degraded degraded 2/2 warning", "is up again, but"},
		{"an unused standby is repaired", withBackup, both[1:], nil, both[1:], "up up 2/2 warning", "!is up again"},
		{"the fallback stays", sorry, both, nil, both, "down down 2/2 outage", "a freeze keeps the answer"},
		{"it stays beside a dead standby", sorry, both, nil, both[:1], "down down 1/2 outage", "a freeze keeps the answer"},
	} {
		t.Run(c.name, func(t *testing.T) {
			x := withLayout(t, func(s *rota.Service) { c.layout(s); s.Publish = []string{rota.Embedded} })
			for i := range c.before { // the main server fails last, so that a panic keeps it
				x.FailAll(time.Minute, c.before[len(c.before)-1-i])
			}
			x.Must(t, state.Event{At: statustest.Start.Add(2 * time.Minute), Kind: state.EventFreeze, Actor: "mira"})
			for _, address := range c.fail {
				x.FailAll(3*time.Minute, address)
			}
			for _, address := range c.repaired {
				x.Recover(3*time.Minute, address)
			}
			s := viewOfAPI(x)
			if got := fmt.Sprintf("%s %s %d/%d %s", s.Status, s.Label(), s.Up, s.Endpoints, s.Level); got != c.want {
				t.Errorf("got %q, want %q:\n%s", got, c.want, x.List())
			}
			v := x.Sources.View()
			if got := v.Outcome(v.State.Service(statustest.API + ".")).Status; got != s.Status {
				t.Errorf("the history records %q", got)
			}
			said := fmt.Sprint(v.Digest(), x.List(), s.Notes, v.Briefing(nil, nil))
			for _, f := range v.Findings() {
				said += fmt.Sprint(f.Title(), f.Failure())
			}
			statustest.Mentions(t, said, c.text, "!draining")
			if s.Up > 0 {
				statustest.Mentions(t, said, "!o endpoint is up", "!in panic")
			}
			harms := slices.ContainsFunc(slices.Concat(v.FaultsByCause(nil)...), func(f *status.Fault) bool { return f.Harm() != "" })
			if harms && s.Level != problem.LevelOutage {
				t.Error("an incident finds harm")
			}
		})
	}
}

func TestWithheldNameHasNoAddress(t *testing.T) {
	for kind, want := range map[rota.TroubleKind]string{
		rota.TroubleStrictCatchingUp: "up [] planned",
		rota.TroubleStrictUnknown:    "down [] nothing",
		rota.TroubleLogFile:          "up [" + first + "] planned",
	} {
		x := withLayout(t, func(s *rota.Service) { withStrict(s); s.Publish = []string{rota.Embedded} })
		x.ChangeStatus(func(c *status.ClusterStatus) {
			concerns := &rota.Concerned{Services: []rota.Name{statustest.API + "."}}
			c.SetTroubles([]rota.Trouble{{Kind: kind, Cause: "a test", Concerns: concerns}}, nil)
		})
		s := viewOfAPI(x)
		if got := fmt.Sprintf("%s %v %s", s.Status, s.Clients, s.Served.Gets); got != want {
			t.Errorf("%s: got %q, want %q", kind, got, want)
		}
	}
}

func TestAnotherNodeIsFrozen(t *testing.T) {
	x := withLayout(t, func(s *rota.Service) { withBackup(s); s.Publish = []string{rota.Embedded} })
	report := func(services, dead string) {
		frozen := rota.Trouble{Kind: rota.TroubleFrozen, Node: "fra", Subject: services, Facts: rota.TroubleFacts{Reason: dead}}
		x.ChangeStatus(func(c *status.ClusterStatus) { c.SetTroubles(nil, []rota.Trouble{frozen}) })
	}
	report("", "")
	statustest.Mentions(t, x.Sources.View().Briefing(nil, nil).Failover, "does not change the frozen answers of fra")
	x.FailAll(time.Minute, first)
	report(statustest.API, "its clients get "+first)
	statustest.Mentions(t, viewOfAPI(x).Notes, "the service failed over to the standby")
}
