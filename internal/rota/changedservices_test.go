package rota

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// shownStatus returns all that is shown of the status of a service and its endpoints.
func shownStatus(s *State, n Name, now time.Time) string {
	v := s.Service(n)
	if v == nil {
		return "no such service"
	}
	health, overridden := s.CountEndpoints(v, now)
	required, endpoints := s.RequiredTargets(n), []string(nil)
	for i, e := range v.Endpoints {
		status, checked := required.WorstStatus(i, func(id TargetID) (Status, bool) { return s.Verdict(id).Status, true })
		endpoints = append(endpoints, fmt.Sprint(e.Address, " ", status, checked))
	}
	slices.Sort(endpoints)
	return fmt.Sprint(ServiceStatus(s.Selection(n), health, overridden), health, overridden, endpoints)
}

// After random events, every service with another status is in the list, and a state has no changes to itself.
func TestAffectedServicesAreComplete(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, now := &State{}, epoch
		for range rapid.IntRange(1, 40).Draw(t, "events") {
			now = now.Add(rapid.SampledFrom([]time.Duration{0, time.Second, 5 * time.Minute}).Draw(t, "later"))
			e := drawEvent(t, s, false)
			e.Index, e.At = s.Index()+1, now
			for i := range e.Overrides {
				e.Overrides[i].Set, e.Overrides[i].Expires = now, now.Add(time.Minute)
			}
			next, _ := s.Apply(e)
			changed := AffectedServices(s, next)
			for _, n := range names(s, next) {
				if a, b := shownStatus(s, n, now), shownStatus(next, n, now); a != b && !slices.Contains(changed, n) {
					t.Fatalf("%s changed %s from %s to %s, but the list is %v", e.Kind, n, a, b, changed)
				}
			}
			if again := AffectedServices(next, next); len(again) > 0 {
				t.Fatalf("%v differ from themselves", again)
			}
			s = next
		}
	})
}

// A service may get a check that another one has already. Then neither a verdict nor its answer changes, but the status of its endpoint does.
func TestServiceWithAnotherCheckIsChanged(t *testing.T) {
	spec := func(path string) Event {
		var services []Service
		for name, path := range map[string]string{"one": path, "two": "/a", "three": "/b"} {
			services = append(services, Service{Name: Name(name + ".example.org."), Safety: DefaultSafety(), Endpoints: []Endpoint{
				{Address: pool[0], Weight: 1, Checks: []Use{{Check: new(asking(path))}}},
			}})
		}
		return Event{Kind: EventSpec, Spec: &Spec{Services: services}}
	}
	s := &State{}
	apply := func(e Event) {
		t.Helper()
		e.Index, e.At = s.Index()+1, epoch
		var err error
		if s, err = s.Apply(e); err != nil {
			t.Fatal(err)
		}
	}
	apply(spec("/a"))
	apply(Event{Kind: EventVerdicts, Verdicts: []Verdict{{Target: NewTarget(pool[0], asking("/a")).ID, Status: Up}}})
	before := s
	apply(spec("/b"))
	if got := AffectedServices(before, s); !slices.Equal(got, []Name{"one.example.org."}) {
		t.Errorf("got %v", got)
	}
}

// The worst of several checks counts, as for verdicts.
func TestWorstStatusIsThatOfTheDecidingVerdict(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := &State{}
		for i := range 20 {
			e := drawEvent(t, s, false)
			e.Index, e.At = s.Index()+1, epoch.Add(time.Duration(i)*time.Minute)
			s, _ = s.Apply(e)
		}
		for _, v := range s.ServiceList().Services() {
			required := s.RequiredTargets(v.Name)
			for i := range v.Endpoints {
				verdict, trial, checked := s.DecidingVerdict(v.Name, &v.Endpoints[i])
				want := verdict.Status
				if trial {
					want = Unknown
				}
				got, ok := required.WorstStatus(i, func(id TargetID) (Status, bool) { return s.Verdict(id).Status, true })
				if ok != checked || got != want {
					t.Fatalf("%s/%v is %v, the verdict %v", v.Name, v.Endpoints[i].Address, got, want)
				}
			}
		}
	})
}

// A check that was on trial counts after a thaw if an endpoint passed it during the freeze. This changes the status of endpoints of a disabled service, too, although
// its answer stays.
func TestServiceWhoseTrialEndedIsChanged(t *testing.T) {
	spec := func(path string) *Spec {
		v := Service{Name: "one.example.org.", Safety: DefaultSafety(), Disabled: path == "/b"}
		for _, a := range pool[:2] {
			v.Endpoints = append(v.Endpoints, Endpoint{Address: a, Weight: 1, Checks: []Use{{Check: new(asking(path))}}})
		}
		return &Spec{Services: []Service{v}}
	}
	verdict := func(i int, path string, s Status) Event {
		return Event{Kind: EventVerdicts, Verdicts: []Verdict{{Target: NewTarget(pool[i], asking(path)).ID, Status: s}}}
	}
	s := &State{}
	var before *State
	for _, e := range []Event{
		{Kind: EventSpec, Spec: spec("/a")},
		verdict(0, "/a", Up), verdict(1, "/a", Up),
		{Kind: EventSpec, Spec: spec("/b")},
		verdict(1, "/b", Down),
		{Kind: EventFreeze, Actor: "ann"},
		verdict(0, "/b", Up),
		{Kind: EventThaw, Actor: "ann"},
	} {
		before = s
		e.Index, e.At = s.Index()+1, epoch
		var err error
		if s, err = s.Apply(e); err != nil {
			t.Fatal(err)
		}
	}
	if len(before.Health().Trials("one.example.org.")) == 0 || len(s.Health().Trials("one.example.org.")) > 0 {
		t.Fatal("the thaw ended no trial")
	}
	if got := AffectedServices(before, s); !slices.Equal(got, []Name{"one.example.org."}) {
		t.Errorf("got %v", got)
	}
}
