package state_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// plan puts windows in force, as an edited configuration does.
func (h *overrideTest) plan(windows ...rota.Window) error {
	spec := h.state.Spec()
	spec.Maintenance = windows
	return h.apply(state.Event{Kind: state.EventSpec, Spec: &spec})
}

// lead does what the leader does until nothing is left to order, and returns what it ordered.
func (h *overrideTest) lead(t *testing.T) string {
	t.Helper()
	var did []string
	for range 5 {
		p := h.state.PlannedMaintenance(h.now)
		for _, n := range p.Held {
			did = append(did, "held "+n.Short())
		}
		if len(p.Set)+len(p.Lift) == 0 {
			return strings.Join(did, ", ")
		}
		if len(p.Set) > 0 {
			for _, o := range p.Set {
				did = append(did, fmt.Sprintf("%s %s for %v", o.Action, o.Endpoint.Address, o.Expires.Sub(h.now).Round(time.Minute)))
			}
			if err := h.apply(state.Event{Kind: state.EventOverride, Author: rota.PlannedAuthor, Guarded: true, Overrides: p.Set}); err != nil {
				t.Fatal(err)
			}
		}
		if len(p.Lift) > 0 {
			for _, id := range p.Lift {
				did = append(did, "end "+id.Address.String())
			}
			if err := h.apply(state.Event{Kind: state.EventLift, Author: rota.PlannedAuthor, Planned: true, Lift: p.Lift}); err != nil {
				t.Fatal(err)
			}
		}
	}
	t.Fatalf("the leader orders again and again: %s", strings.Join(did, ", "))
	return ""
}

func TestPlannedMaintenance(t *testing.T) {
	begin := statetest.Epoch.Add(time.Hour)
	window := func(address string, life time.Duration) rota.Window {
		return rota.Window{Match: []string{address}, From: begin, For: life, Action: rota.ActionDrain, Reason: "rack move"}
	}
	for name, steps := range map[string][]struct {
		after time.Duration // since the beginning of the window
		do    func(h *overrideTest) error
		want  string // what the leader orders
		on    string // overrides of the first host afterwards
	}{
		"it begins and ends by itself": {
			{-time.Minute, func(h *overrideTest) error { return h.plan(window("192.0.2.1", 2*time.Hour)) }, "", ""},
			{0, nil, "drain 192.0.2.1 for 2h0m0s", "planned-maintenance drain"},
			{time.Hour, nil, "", "planned-maintenance drain"},
			{2 * time.Hour, nil, "", ""},
		},
		"it began while no node ran": {
			{90 * time.Minute, func(h *overrideTest) error { return h.plan(window("192.0.2.1", 2*time.Hour)) }, "drain 192.0.2.1 for 30m0s", "planned-maintenance drain"},
		},
		"it was over before a node ran": {
			{3 * time.Hour, func(h *overrideTest) error { return h.plan(window("192.0.2.1", 2*time.Hour)) }, "", ""},
		},
		"it is edited while it runs": {
			{0, func(h *overrideTest) error { return h.plan(window("192.0.2.1", 2*time.Hour)) }, "drain 192.0.2.1 for 2h0m0s", "planned-maintenance drain"},
			{time.Hour, func(h *overrideTest) error { return h.plan(window("192.0.2.1", 4*time.Hour)) }, "drain 192.0.2.1 for 3h0m0s", "planned-maintenance drain"},
			{2 * time.Hour, func(h *overrideTest) error { return h.plan(window("192.0.2.2", 4*time.Hour)) }, "drain 192.0.2.2 for 2h0m0s, end 192.0.2.1", ""},
			{3 * time.Hour, func(h *overrideTest) error { return h.plan() }, "end 192.0.2.2", ""},
			{3 * time.Hour, func(h *overrideTest) error { return h.plan(window("192.0.2.1", 4*time.Hour)) }, "drain 192.0.2.1 for 1h0m0s", "planned-maintenance drain"},
		},
		"a person ends it early, and it is extended": {
			{0, func(h *overrideTest) error { return h.plan(window("192.0.2.1", 2*time.Hour)) }, "drain 192.0.2.1 for 2h0m0s", "planned-maintenance drain"},
			{time.Hour, func(h *overrideTest) error { return h.ready(rota.PlannedAuthor, 0) }, "", ""},
			{90 * time.Minute, func(h *overrideTest) error { return h.plan(window("192.0.2.1", 4*time.Hour)) }, "", ""},
			{3 * time.Hour, nil, "", ""},
		},
		"a person ends all overrides": {
			{0, func(h *overrideTest) error { return h.plan(window("192.0.2.1", 2*time.Hour)) }, "drain 192.0.2.1 for 2h0m0s", "planned-maintenance drain"},
			{time.Hour, func(h *overrideTest) error { return h.ready("", 0) }, "", ""},
		},
		"a person has an override, too": {
			{0, func(h *overrideTest) error {
				return errors.Join(h.plan(window("192.0.2.1", time.Hour)), h.override("ann", rota.ActionMaintenance, 0, 5*time.Hour))
			}, "drain 192.0.2.1 for 1h0m0s", "ann maintenance, planned-maintenance drain"},
			{10 * time.Minute, func(h *overrideTest) error { return h.plan() }, "end 192.0.2.1", "ann maintenance"},
		},
		"a person ends only the own override": {
			{0, func(h *overrideTest) error {
				return errors.Join(h.plan(window("192.0.2.1", time.Hour)), h.override("ann", rota.ActionDrain, 0, 5*time.Hour))
			}, "drain 192.0.2.1 for 1h0m0s", "ann drain, planned-maintenance drain"},
			{10 * time.Minute, func(h *overrideTest) error { return h.ready("ann", 0) }, "", "planned-maintenance drain"},
		},
		"it would take out the last endpoint, until another returns": {
			{0, func(h *overrideTest) error {
				return errors.Join(h.plan(window("192.0.2.1", 2*time.Hour)), h.override("ann", rota.ActionMaintenance, 1, time.Hour), h.override("ann", rota.ActionMaintenance, 2, 5*time.Hour))
			}, "held www.example.org", ""},
			{70 * time.Minute, nil, "drain 192.0.2.1 for 50m0s", "planned-maintenance drain"},
		},
		"every week": {
			{0, func(h *overrideTest) error {
				w := window("192.0.2.1", time.Hour)
				w.Every = 7 * 24 * time.Hour
				return h.plan(w)
			}, "drain 192.0.2.1 for 1h0m0s", "planned-maintenance drain"},
			{30 * time.Minute, func(h *overrideTest) error { return h.ready(rota.PlannedAuthor, 0) }, "", ""},
			{2 * time.Hour, nil, "", ""},
			{7 * 24 * time.Hour, nil, "drain 192.0.2.1 for 1h0m0s", "planned-maintenance drain"},
		},
		"during a freeze": {
			{0, func(h *overrideTest) error {
				return errors.Join(h.plan(window("192.0.2.1", 2*time.Hour)), h.apply(state.Event{Kind: state.EventFreeze, Actor: "ann"}))
			}, "", ""},
			{time.Hour, func(h *overrideTest) error { return h.apply(state.Event{Kind: state.EventThaw, Actor: "ann"}) }, "drain 192.0.2.1 for 1h0m0s", "planned-maintenance drain"},
		},
		"two windows of one endpoint": {
			{0, func(h *overrideTest) error {
				long := window("www.example.org/192.0.2.1", 3*time.Hour)
				long.Action = rota.ActionMaintenance
				return h.plan(window("192.0.2.1", 2*time.Hour), long)
			}, "maintenance 192.0.2.1 for 3h0m0s", "planned-maintenance maintenance"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newRollout(t, 3)
			if err := h.apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}}); err != nil {
				t.Fatal(err)
			}
			for i, s := range steps {
				h.now = begin.Add(s.after)
				if s.do != nil {
					if err := s.do(h); err != nil {
						t.Fatalf("step %d: %v", i+1, err)
					}
				} else if err := h.apply(state.Event{Kind: state.EventTick}); err != nil {
					t.Fatal(err)
				}
				// Another leader continues with the stored state.
				restored, err := state.Restore(h.state.Snapshot())
				if err != nil {
					t.Fatal(err)
				}
				h.state = restored
				if got := h.lead(t); got != s.want {
					t.Errorf("step %d: the leader orders %q, want %q", i+1, got, s.want)
				}
				if got := h.overridesOn(0); got != s.on {
					t.Errorf("step %d: the host is under %q, want %q", i+1, got, s.on)
				}
			}
		})
	}
}

// Patterns mean the same as in commands: a Service of Kubernetes may be named without its source.
func TestPlannedMaintenanceOfDiscoveredService(t *testing.T) {
	f := newSource(t)
	for want, match := range map[string][]string{"[web.default.kubernetes/10.0.0.1 web.lb.test/10.0.0.1]": {"web.default", "10.0.0.1"}, "[]": {"web.default", "site:ams"}} {
		if got := fmt.Sprint(f.Matcher().Absences(&rota.Window{Match: match})); got != want {
			t.Errorf("%v takes out %s, want %s", match, got, want)
		}
	}
}

func TestWindowCheck(t *testing.T) {
	good := rota.Window{Match: []string{"site:ams", "label:tier=web"}, From: statetest.Epoch, For: time.Hour, Action: rota.ActionDrain}
	if err := state.CheckWindow(&good); err != nil {
		t.Error(err)
	}
	for want, change := range map[string]func(*rota.Window){
		"matches nothing":      func(w *rota.Window) { w.Match = nil },
		"label:KEY=VALUE":      func(w *rota.Window) { w.Match = []string{"label:tier"} },
		"at most 366 days":     func(w *rota.Window) { w.For = rota.MaxOverride + 1 },
		"would never end":      func(w *rota.Window) { w.Every = time.Hour },
		"drain or maintenance": func(w *rota.Window) { w.Action = rota.ActionForceUp },
	} {
		w := good
		change(&w)
		if err := state.CheckWindow(&w); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", w, err, want)
		}
	}
}
