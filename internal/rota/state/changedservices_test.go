package state_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// All services with another definition or another selection are listed, and no other ones.
func TestChangedServices(t *testing.T) {
	spec := func(change func(v []rota.Service)) state.Event {
		services := []rota.Service{}
		for i := range 4 {
			services = append(services, rota.Service{Name: rota.Name(fmt.Sprintf("s%d.example.org.", i)), TTL: 30, Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{
				{Address: pool[0], Weight: 1, Checks: []rota.Use{{Check: new(asking(fmt.Sprintf("/%d", i)))}}},
				{Address: pool[1], Weight: 1, Checks: []rota.Use{{Check: new(asking(fmt.Sprintf("/%d", i)))}}},
			}})
		}
		change(services)
		return state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: services[:3]}}
	}
	verdict := func(a int, path string, s rota.Status) state.Event {
		return state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: rota.NewTarget(pool[a], asking(path)).ID, Status: s}}}
	}
	s := &state.State{}
	for _, c := range []struct {
		what string
		e    state.Event
		want []rota.Name
	}{
		{"first configuration", spec(func([]rota.Service) {}), []rota.Name{"s0.example.org.", "s1.example.org.", "s2.example.org."}},
		{"the same configuration", spec(func([]rota.Service) {}), nil},
		{"a label", spec(func(v []rota.Service) { v[1].Labels = map[string]string{"a": "b"} }), []rota.Name{"s1.example.org."}},
		{"up", verdict(0, "/0", rota.Up), []rota.Name{"s0.example.org."}},
		{"a tick", state.Event{Kind: state.EventTick}, nil},
		{"another TTL", spec(func(v []rota.Service) { v[1].Labels = map[string]string{"a": "b"}; v[2].TTL = 60 }), []rota.Name{"s2.example.org."}},
		{"one removed, one new", spec(func(v []rota.Service) { v[1].Labels = map[string]string{"a": "b"}; v[2] = v[3] }), []rota.Name{"s2.example.org.", "s3.example.org."}},
	} {
		c.e.Index, c.e.At = s.Index()+1, statetest.Epoch
		next, err := s.Apply(c.e)
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.Sorted(state.ChangedServices(s, next)); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.what, got, c.want)
		}
		s = next
	}
}

// shownStatus returns all that is shown of the status of a service and its endpoints.
func shownStatus(s *state.State, n rota.Name, now time.Time) string {
	v := s.Service(n)
	if v == nil {
		return "no such service"
	}
	health, overridden := s.CountEndpoints(v, now)
	required, endpoints := s.RequiredTargets(n), []string(nil)
	for i, e := range v.Endpoints {
		status, checked := required.WorstStatus(i, func(id rota.TargetID) (rota.Status, bool) { return s.Verdict(id).Status, true })
		endpoints = append(endpoints, fmt.Sprint(e.Address, " ", status, checked))
	}
	slices.Sort(endpoints)
	return fmt.Sprint(selection.ServiceStatus(s.Selection(n), health, overridden), health, overridden, endpoints)
}

// After random events, every service with another status is in the list, and a state has no changes to itself.
func TestAffectedServicesAreComplete(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		s, now := &state.State{}, statetest.Epoch
		for range rapid.IntRange(1, 40).Draw(t, "events") {
			now = now.Add(rapid.SampledFrom([]time.Duration{0, time.Second, 5 * time.Minute}).Draw(t, "later"))
			e := randomstate.Event(t, s, false)
			e.Index, e.At = s.Index()+1, now
			for i := range e.Overrides {
				e.Overrides[i].Set, e.Overrides[i].Expires = now, now.Add(time.Minute)
			}
			next, _ := s.Apply(e)
			changed := state.AffectedServices(s, next)
			for _, n := range names(s, next) {
				if a, b := shownStatus(s, n, now), shownStatus(next, n, now); a != b && !slices.Contains(changed, n) {
					t.Fatalf("%s changed %s from %s to %s, but the list is %v", e.Kind, n, a, b, changed)
				}
			}
			if again := state.AffectedServices(next, next); len(again) > 0 {
				t.Fatalf("%v differ from themselves", again)
			}
			s = next
		}
	})
}

// A service may get a check that another one has already. Then neither a verdict nor its answer changes, but the status of its endpoint does.
func TestServiceWithAnotherCheckIsChanged(t *testing.T) {
	spec := func(path string) state.Event {
		var services []rota.Service
		for name, path := range map[string]string{"one": path, "two": "/a", "three": "/b"} {
			services = append(services, rota.Service{Name: rota.Name(name + ".example.org."), Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{
				{Address: pool[0], Weight: 1, Checks: []rota.Use{{Check: new(asking(path))}}},
			}})
		}
		return state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: services}}
	}
	s := &state.State{}
	apply := func(e state.Event) {
		t.Helper()
		e.Index, e.At = s.Index()+1, statetest.Epoch
		var err error
		if s, err = s.Apply(e); err != nil {
			t.Fatal(err)
		}
	}
	apply(spec("/a"))
	apply(state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: rota.NewTarget(pool[0], asking("/a")).ID, Status: rota.Up}}})
	before := s
	apply(spec("/b"))
	if got := state.AffectedServices(before, s); !slices.Equal(got, []rota.Name{"one.example.org."}) {
		t.Errorf("got %v", got)
	}
}

// A check that was on trial counts after a thaw if an endpoint passed it during the freeze. This changes the status of endpoints of a disabled service, too, although
// its answer stays.
func TestServiceWhoseTrialEndedIsChanged(t *testing.T) {
	spec := func(path string) *rota.Spec {
		v := rota.Service{Name: "one.example.org.", Safety: rota.DefaultSafety(), Disabled: path == "/b"}
		for _, a := range pool[:2] {
			v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: a, Weight: 1, Checks: []rota.Use{{Check: new(asking(path))}}})
		}
		return &rota.Spec{Services: []rota.Service{v}}
	}
	verdict := func(i int, path string, s rota.Status) state.Event {
		return state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: rota.NewTarget(pool[i], asking(path)).ID, Status: s}}}
	}
	s := &state.State{}
	var before *state.State
	for _, e := range []state.Event{
		{Kind: state.EventSpec, Spec: spec("/a")},
		verdict(0, "/a", rota.Up), verdict(1, "/a", rota.Up),
		{Kind: state.EventSpec, Spec: spec("/b")},
		verdict(1, "/b", rota.Down),
		{Kind: state.EventFreeze, Actor: "ann"},
		verdict(0, "/b", rota.Up),
		{Kind: state.EventThaw, Actor: "ann"},
	} {
		before = s
		e.Index, e.At = s.Index()+1, statetest.Epoch
		var err error
		if s, err = s.Apply(e); err != nil {
			t.Fatal(err)
		}
	}
	if len(before.Health().Trials("one.example.org.")) == 0 || len(s.Health().Trials("one.example.org.")) > 0 {
		t.Fatal("the thaw ended no trial")
	}
	if got := state.AffectedServices(before, s); !slices.Equal(got, []rota.Name{"one.example.org."}) {
		t.Errorf("got %v", got)
	}
}
