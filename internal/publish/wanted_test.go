package publish

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// The records of a single zone are kept once, unless the DNS needs other TTLs.
func TestWantsOfOneZoneAreKeptOnce(t *testing.T) {
	w := publishtest.NewSource(t, publishtest.Service("a.example.test", "192.0.2.1"), publishtest.Service("b.example.test", "192.0.2.1")).Up("192.0.2.1")
	wants := slices.Collect(w.State().Wants(publishtest.Publisher))
	p := New(fastOptions(w, newFake(t)))
	for i := range wants {
		wants[i].Zone = "example.test."
	}
	ttl := wants[0].Set.TTL
	for _, tt := range []struct {
		minTTL uint32
		once   bool
	}{{0, true}, {ttl, true}, {ttl + 1, false}} {
		got := p.assignZones(w.State(), wants, tt.minTTL).zones["example.test."].wants
		if sameSlice(got, wants) != tt.once || len(got) != len(wants) || got[0].Set.TTL != max(ttl, tt.minTTL) || wants[0].Set.TTL != ttl {
			t.Errorf("at least %d seconds: %v, want %v", tt.minTTL, got, wants)
		}
	}
	wants[1].Zone = "b.example.test."
	if got := p.assignZones(w.State(), wants, 0).zones; len(got) != 2 || len(got["example.test."].wants)+len(got["b.example.test."].wants) != len(wants) {
		t.Errorf("two zones: %v", got)
	}
}

// After each kind of change a publisher wants what the whole state says. If nothing of it has changed, it is the same slice, so that nothing is compared.
func TestWantsFollowState(t *testing.T) {
	other := publishtest.Service("d.example.test", "192.0.2.4")
	other.Publish = []string{"another"}
	w := publishtest.NewSource(t, publishtest.Service("a.example.test", "192.0.2.1", "192.0.2.2"), publishtest.Service("b.example.test", "192.0.2.2", "192.0.2.3"), publishtest.Service("c.example.test", "192.0.2.3"), other)
	host := rota.RegisterTemplate{
		Name: "vm", HostName: "{id}-{service}", ServiceName: "{service}.example.test", HostRecord: "{host}.example.test", HostZone: "example.test.",
		HostPublish: []string{publishtest.Publisher}, Service: rota.Service{TTL: 60, Publish: []string{publishtest.Publisher}, Safety: rota.DefaultSafety()}, Endpoint: rota.Endpoint{Weight: 1},
	}
	register := func(name, address string) {
		w.Apply(state.Event{Kind: state.EventRegister, Registrations: []rota.Registration{{Template: "vm", Host: name, Addresses: []netip.Addr{netip.MustParseAddr(address)}}}})
	}
	var wanted wantedInState
	for _, step := range []struct {
		what string
		do   func()
		same bool
	}{
		{"nothing is decided yet", func() {}, true},
		{"all up", func() { w.Up("192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4") }, false},
		{"no new state", func() {}, true},
		{"one endpoint of two services down", func() { w.Down("192.0.2.2") }, false},
		{"an endpoint of another publisher down", func() { w.Down("192.0.2.4") }, true},
		{"another publisher's service gets this one, and one leaves", func() {
			w.ChangeSpec(func(s *rota.Spec) {
				s.Services[3].Publish, s.Services[0].Publish = s.Services[0].Publish, s.Services[3].Publish
			})
		}, false},
		{"a service is removed", func() { w.ChangeSpec(func(s *rota.Spec) { s.Services = slices.Delete(s.Services, 2, 3) }) }, false},
		{"a template", func() { w.ChangeSpec(func(s *rota.Spec) { s.Registers = []rota.RegisterTemplate{host} }) }, true},
		{"a host registers", func() { register("x1-web", "192.0.2.77") }, false},
		{"a host registers as a service that exists", func() { register("x2-b", "192.0.2.78") }, false},
		{"up again", func() { w.Up("192.0.2.2") }, false},
		{"a host gets another address", func() { register("x1-web", "192.0.2.79") }, false},
	} {
		before := wanted.wants
		step.do()
		got, want := wanted.update(w.State(), publishtest.Publisher), slices.Collect(w.State().Wants(publishtest.Publisher))
		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("%s: %s", step.what, d)
		}
		if step.same != sameSlice(before, got) {
			t.Errorf("%s: the same slice: %v", step.what, !step.same)
		}
	}
}
