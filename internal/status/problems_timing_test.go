package status_test

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestWaitIsANoteUntilItIsOverdue(t *testing.T) {
	removal := rota.Change{Old: statustest.Addresses(statustest.API, "192.0.2.20", "192.0.2.21"), New: statustest.Addresses(statustest.API, "192.0.2.20")}
	for _, c := range []struct {
		name, kind string
		limit      time.Duration
		begin      func(x *statustest.Cluster, at time.Time)
	}{
		{"the return from deciding alone", "node", 3 * time.Minute, func(x *statustest.Cluster, at time.Time) {
			x.ChangeStatus(func(s *status.ClusterStatus) { s.AloneSince, s.StalledUntil = statustest.Start, at })
		}},
		{"a change that waits for new probes", "held", 3 * time.Minute, func(x *statustest.Cluster, at time.Time) {
			x.InBind(status.PublishedZone{
				State: "held", Held: []rota.HeldChange{{Change: removal, Since: at}}, Settling: map[rota.Key]bool{removal.Key(): true},
			})
		}},
		{"records that stay until a new endpoint is up", "held", time.Minute, func(x *statustest.Cluster, at time.Time) {
			x.InBind(status.PublishedZone{
				State: "held", Held: []rota.HeldChange{{Change: removal, Since: at}}, Unproven: map[rota.Key]bool{removal.Key(): true},
			})
		}},
		{"replacements that boot", "held", time.Minute, func(x *statustest.Cluster, at time.Time) {
			after := at.Sub(statustest.Start)
			x.Edit(after, func(api *rota.Service, _ *rota.Spec) {
				api.Endpoints = statustest.Service(statustest.API, "192.0.2.99").Endpoints
			})
			x.FailAll(after, "192.0.2.99")
		}},
	} {
		for age, want := range map[time.Duration]problem.Level{c.limit - time.Second: problem.LevelNote, c.limit: problem.LevelWarning} {
			x := statustest.Newest(t)
			c.begin(x, ago(age))
			f, isNote := findingOf(x, c.kind), want == problem.LevelNote
			if f.Level != want || f.OnlyContinues != isNote || f.Patience() != 0 {
				t.Errorf("%s after %v: level %s, muted %v, patience %v", c.name, age, f.Level, f.OnlyContinues, f.Patience())
			}
			if incidents := x.Sources.View().FaultsByCause(nil); (len(incidents) == 0) != isNote {
				t.Errorf("%s after %v: %d incidents", c.name, age, len(incidents))
			}
		}
	}
}

// A change that a safety limit holds needs a person, also if another change of the zone only waits for probes.
func TestLimitIsNoWait(t *testing.T) {
	x := statustest.Newest(t)
	waits := rota.Change{Old: statustest.Addresses("a.example.org", "192.0.2.1"), New: statustest.Addresses("a.example.org")}
	limited := rota.Change{Old: statustest.Addresses("b.example.org", "192.0.2.1"), New: statustest.Addresses("b.example.org")}
	x.InBind(status.PublishedZone{
		State: "held", Held: []rota.HeldChange{{Change: waits, Since: ago(0)}, {Change: limited, Since: ago(0)}},
		Settling: map[rota.Key]bool{waits.Key(): true},
	})
	if f := findingOf(x, "held"); f.Level != problem.LevelWarning || f.OnlyContinues {
		t.Errorf("level %s, muted %v", f.Level, f.OnlyContinues)
	}
}

func TestPatienceOfANodeWithoutLeader(t *testing.T) {
	edit := func(change func(*rota.Service)) func(*statustest.Cluster) {
		return func(x *statustest.Cluster) {
			x.Edit(0, func(api *rota.Service, all *rota.Spec) { publishInBind(all); change(api) })
		}
	}
	for _, c := range []struct {
		name string
		want time.Duration
		do   func(*statustest.Cluster)
	}{
		{"it protects every name", 3 * time.Minute, func(*statustest.Cluster) {}},
		{"it has just found a leader", 3 * time.Minute, func(x *statustest.Cluster) {
			x.ChangeStatus(func(s *status.ClusterStatus) {
				s.Leader, s.Decides, s.Voters, s.StaleSince = "fra", true, 2, ago(time.Minute)
			})
		}},
		{"a name waits for a person", 3 * time.Minute, edit(func(s *rota.Service) { s.Policy.WithoutLeader = rota.WithoutLeaderKeep })},
		{"a name is in another DNS", 0, edit(func(s *rota.Service) { s.Publish = []string{"cf"} })},
		{"it cannot write", 3 * time.Minute, func(x *statustest.Cluster) {
			x.Publisher("bind", status.PublishedZone{Zone: "example.org.", State: "failing", Error: "timed out"})
		}},
		{"its disk is full", 0, func(x *statustest.Cluster) { x.ChangeStatus(func(s *status.ClusterStatus) { s.Leader = "ams" }) }},
	} {
		x := statustest.Newest(t)
		edit(func(*rota.Service) {})(x)
		x.ChangeStatus(func(s *status.ClusterStatus) {
			s.Leader, s.Leading, s.Decides, s.AloneSince, s.AloneFor = "", false, false, ago(time.Minute), []string{"bind"}
		})
		c.do(x)
		protectsAll := c.name == "it protects every name" || c.name == "it has just found a leader"
		if f := findingOf(x, "undecided"); f.ProtectsAll != protectsAll {
			t.Errorf("%s: protects all: %v", c.name, f.ProtectsAll)
		}
		if got := findingOf(x, "undecided").Patience(); got != c.want {
			t.Errorf("%s: the patience is %v, want %v", c.name, got, c.want)
		}
	}
}
