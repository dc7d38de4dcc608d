package state_test

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/reportwire"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// A state takes over what an event did not change. So it must have the same indexes as one that is made from its snapshot.
func TestIndexesAreAsFromScratch(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		s, now := &state.State{}, statetest.Epoch
		s, _ = s.Apply(state.Event{Index: 1, At: now, Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
		for range rapid.IntRange(1, 40).Draw(t, "events") {
			now = now.Add(rapid.SampledFrom([]time.Duration{0, time.Second, 5 * time.Minute}).Draw(t, "later"))
			e := randomstate.Event(t, s, false)
			e.Index, e.At = s.Index()+1, now
			for i := range e.Overrides {
				e.Overrides[i].Set, e.Overrides[i].Expires = now, now.Add(time.Minute)
			}
			s, _ = s.Apply(e)
			compareIndexes(t, s, restored(t, s))
		}
	})
}

func compareIndexes(t *rapid.T, got, want *state.State) {
	if !slices.EqualFunc(got.ServiceList().Services(), want.ServiceList().Services(), func(a, b rota.Service) bool { return state.EqualServices(&a, &b) }) {
		t.Fatalf("services %+v, want %+v", got.ServiceList().Services(), want.ServiceList().Services())
	}
	if got.ServiceList().Len() != len(want.ServiceList().Services()) {
		t.Fatalf("%d services, want %d", got.ServiceList().Len(), len(want.ServiceList().Services()))
	}
	// An override that has expired counts until the next tick.
	expired := slices.ContainsFunc(got.Overrides(), func(o rota.Override) bool { return !got.IsActive(&o, got.At()) })
	if !slices.EqualFunc(got.Targets(), want.Targets(), func(a, b rota.Target) bool {
		return a.ID == b.ID && a.Address == b.Address && (a.Lazy == b.Lazy || expired) && state.EqualChecks(a.Check, b.Check)
	}) {
		for i, a := range got.Targets() {
			if i < len(want.Targets()) && a.Lazy != want.Targets()[i].Lazy {
				t.Fatalf("target %s is lazy: %v", a.ID, a.Lazy)
			}
		}
		t.Fatalf("targets %+v, want %+v", got.Targets(), want.Targets())
	}
	if a, b := reportwire.TableOfSet(got.TargetSet(), nil).Fingerprint(), reportwire.TableOfSet(want.TargetSet(), nil).Fingerprint(); a != b {
		t.Fatalf("table %v of %v, want %v", a, reportwire.TableOfSet(got.TargetSet(), nil).Targets(), b)
	}
	if !slices.Equal(got.Catalog().HostNames(), want.Catalog().HostNames()) || !slices.Equal(got.Catalog().Sources(), want.Catalog().Sources()) {
		t.Fatalf("host names %v, sources %v; want %v, %v", got.Catalog().HostNames(), got.Catalog().Sources(), want.Catalog().HostNames(), want.Catalog().Sources())
	}
	for _, x := range want.Targets() {
		if a, b := got.Catalog().ServicesWith(x.ID), want.Catalog().ServicesWith(x.ID); !slices.Equal(a, b) {
			t.Fatalf("%s is a target of %v, want %v", x.ID, a, b)
		}
	}
	for _, v := range want.ServiceList().Services() {
		a, b := got.Catalog(), want.Catalog()
		if !slices.EqualFunc(a.RequiredOf(v.Name), b.RequiredOf(v.Name), slices.Equal[[]rota.TargetID]) || !slices.Equal(a.CheckKeys(v.Name), b.CheckKeys(v.Name)) {
			t.Fatalf("%s asks %v by %v, want %v by %v", v.Name, a.RequiredOf(v.Name), a.CheckKeys(v.Name), b.RequiredOf(v.Name), b.CheckKeys(v.Name))
		}
		if a, b := got.Catalog().NamesOf(v.Name), want.Catalog().NamesOf(v.Name); !slices.Equal(a, b) {
			t.Fatalf("%s has the names %v, want %v", v.Name, a, b)
		}
	}
}

// A new configuration decides only the services again that it changes. The answers are those of deciding all.
func TestUnchangedServicesNeedNoDecision(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		s, now := &state.State{}, statetest.Epoch
		lead := &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}
		s, _ = s.Apply(state.Event{Index: 1, At: now, Kind: state.EventLead, Lead: lead})
		for range rapid.IntRange(1, 40).Draw(t, "events") {
			now = now.Add(rapid.SampledFrom([]time.Duration{0, time.Second, 20 * time.Second, 5 * time.Minute}).Draw(t, "later"))
			e := randomstate.Event(t, s, false)
			e.Index, e.At = s.Index()+1, now
			for i := range e.Overrides {
				e.Overrides[i].Set, e.Overrides[i].Expires = now, now.Add(time.Minute)
			}
			next, _ := s.Apply(e)
			want := s.ApplyDecidingAll(e)
			for _, n := range names(next, want) {
				if a, b := recordedAnswer(next, n), recordedAnswer(want, n); a != b {
					t.Fatalf("after %s, %s answers %s, want %s", e.Kind, n, a, b)
				}
			}
			s = next
		}
	})
}

// A second service with the name of one that stays as it was is refused, too. Otherwise no node could read the snapshot of this state.
func TestServiceTwice(t *testing.T) {
	v := rota.Service{Name: "www.example.org.", TTL: 30, Safety: rota.DefaultSafety()}
	s, err := new(state.State).Apply(state.Event{Index: 1, At: statetest.Epoch, Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v}}})
	if err != nil {
		t.Fatal(err)
	}
	other := v
	other.TTL = 60
	for _, second := range []rota.Service{v, other} {
		if _, err := s.Apply(state.Event{Index: 2, At: statetest.Epoch, Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v, second}}}); err == nil {
			t.Errorf("a second service with the TTL %d was accepted", second.TTL)
		}
	}
}

func numberedAddress(i int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})
}

// An edit of a large service, and its explanation, allocate about the same for each endpoint as those of a small one.
func TestLargeServiceCostsLinearly(t *testing.T) {
	allocations := func(n int) float64 {
		v := rota.Service{Name: "www.example.org.", TTL: 30, Publish: []string{"bind"}, Safety: rota.DefaultSafety()}
		for i := range n {
			v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: numberedAddress(i + 1), Weight: 1, Checks: []rota.Use{{Check: &statetest.Check}}})
		}
		s, err := new(state.State).Apply(state.Event{Index: 1, At: statetest.Epoch, Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v}}})
		if err != nil {
			t.Fatal(err)
		}
		v.Endpoints = v.Endpoints[1:]
		return testing.AllocsPerRun(1, func() {
			next, err := s.Apply(state.Event{Index: 2, At: statetest.Epoch, Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v}}})
			if x, _ := explain.Answer(next, v.Name, rota.TypeA); err != nil || len(x.Endpoints) != n-1 || len(explain.Transitions(s, next)) != 1 {
				t.Fatalf("%d of %d endpoints are left: %v", len(x.Endpoints), n, err)
			}
		}) / float64(n)
	}
	if few, many := allocations(100), allocations(1000); many > 2*few {
		t.Errorf("%.0f allocations for each of 1,000 endpoints, %.0f for each of 100", many, few)
	}
}

// Services that are otherwise alike share their settings in memory, and an edit has only the services that differ.
func TestAcceptedRisksTellServicesApart(t *testing.T) {
	spec := state.SpecWith(writtenFile(t, true, 30))
	s := afterEvents(t, new(state.State), state.Event{Kind: state.EventSpec, Spec: new(*spec)})
	other := spec.Services[0]
	other.Name, other.AcceptRisks = "other.example.org.", []rota.FailoverCondition{rota.ConditionTTL}
	spec.Services = []rota.Service{spec.Services[0], other}
	spec.Services[0].AcceptRisks = []rota.FailoverCondition{rota.ConditionNode}
	s = afterEvents(t, s, state.Event{Kind: state.EventSpec, Spec: spec})
	for _, v := range spec.Services {
		if got := s.Service(v.Name).AcceptRisks; !slices.Equal(got, v.AcceptRisks) {
			t.Errorf("%s accepts %v, want %v", v.Name, got, v.AcceptRisks)
		}
	}
}
