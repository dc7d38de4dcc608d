package publish

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/provider"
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

func TestPublisherGetsItsPlace(t *testing.T) {
	z := newPlannedZone(publishtest.TwoSites(t))
	z.becomes("A .1")
	z.ChangeSpec(func(s *rota.Spec) {
		s.Sites = slices.Clone(s.Sites)
		s.Sites[1].Publishers = []string{publishtest.Publisher}
	})
	z.becomes("A .2")
	z.Down(publishtest.IP2)
	z.becomes("A .1")
	z.Up(publishtest.IP2)
	if p := z.write(); len(p.Changes) != 1 || !strings.Contains(p.Changes[0].Why, "while a nearer site serves") {
		t.Errorf("%#v", p.Changes)
	}
}

func TestAliasesAtPublishers(t *testing.T) {
	z := newPlannedZone(publishtest.NewestState(t, publishtest.Service(string(publishtest.AppName), publishtest.IP1)).Up(publishtest.IP1))
	z.Edit(publishtest.WithAliases)
	z.AliasesUp()
	z.becomes("A .1")
	z.Down(publishtest.IP1)
	z.becomes("CNAME x.test.")
	z.Down(publishtest.IPOfX)
	for _, a := range []string{publishtest.IPOfX, publishtest.IPOfY} { // a new leader has only an old verdict
		z.unconfirmed = []netip.Addr{netip.MustParseAddr(a)}
		z.becomes("CNAME x.test.")
	}
	z.unconfirmed = nil
	z.becomes("CNAME y.test.")
	z.Up(publishtest.IP1)
	z.becomes("A .1")

	// After an edit the old records stay until the new endpoint is up.
	z.Edit(func(v *rota.Service) { v.ByName = nil })
	for i, step := range []struct{ before, after string }{{"A .1", "CNAME x.test."}, {"CNAME x.test.", "CNAME y.test."}} {
		z.Edit(func(v *rota.Service) { publishtest.WithAliases(v); v.Endpoints, v.ByName = nil, v.ByName[i:i+1] })
		z.becomes(step.before)
		z.AliasesUp()
		z.becomes(step.after)
	}
	z.Edit(func(v *rota.Service) { *v = publishtest.Service(string(publishtest.AppName), publishtest.IP2) })
	z.becomes("CNAME y.test.")
	z.Down(publishtest.IP2)
	z.becomes("CNAME y.test.")
	z.Up(publishtest.IP2)
	z.becomes("A .2")
}

// An edit replaces the alias that answers, and the new alias is the standby of the other address family. The publisher has missed the failover to the
// old alias, so it keeps its records until a configured endpoint is up.
func TestReplacedAliasIsNotPublished(t *testing.T) {
	z := newPlannedZone(publishtest.NewestState(t, publishtest.Service(string(publishtest.AppName), publishtest.IP1)).Up(publishtest.IP1))
	z.Edit(publishtest.WithAliases)
	z.Edit(func(v *rota.Service) { v.ByName = v.ByName[:1] })
	z.AliasesUp()
	z.becomes("A .1")
	z.Down(publishtest.IP1)
	z.Edit(func(v *rota.Service) {
		*v = publishtest.Service(string(publishtest.AppName), publishtest.IP2, "2001:db8::1")
		v.Endpoints[0].Priority = 3
		publishtest.WithAliases(v)
		v.ByName = v.ByName[1:]
	})
	if set := z.State().RecordsFor(publishtest.AppName, rota.DefaultPlace).Of(rota.TypeCNAME); !slices.Equal(set.Data(), []string{"x.test."}) {
		t.Fatalf("rota's own name server answers %v, want the replaced alias", set.Data())
	}
	for _, r := range z.write().Reasons {
		if r.Code != provider.CodeHeld {
			t.Errorf("the plan has the fault %q", r.Text)
		}
	}
	z.becomes("A .1")
	z.AliasesUp()
	z.Up(publishtest.IP2, "2001:db8::1")
	z.becomes("A .2; AAAA 2001:db8::1")
}

// zoneOfHosts has a service with the hosts h1.test, h2.test and so on. Each has both families, and is up.
func zoneOfHosts(t *testing.T, hosts int, change func(*rota.Service)) *plannedZone {
	v := publishtest.Service(string(publishtest.AppName), publishtest.IP1)
	for i := range hosts {
		v.ByName = append(v.ByName, rota.Endpoint{Name: rota.Name(fmt.Sprintf("h%d.test.", i+1)), Weight: 1, Checks: v.Endpoints[0].Checks})
	}
	v.Endpoints = nil
	change(&v)
	z := newPlannedZone(publishtest.NewestState(t))
	z.ChangeSpec(func(s *rota.Spec) { s.Services = []rota.Service{v} })
	for i, e := range v.ByName {
		z.resolve(e.Name, i+1)
	}
	return z
}

func (z *plannedZone) resolve(host rota.Name, numbers ...int) {
	found := rota.ResolvedName{Name: host}
	for _, n := range numbers {
		found.Addresses = append(found.Addresses, netip.MustParseAddr(fmt.Sprint("192.0.2.", n)), netip.MustParseAddr(fmt.Sprint("2001:db8::", n)))
	}
	z.Apply(state.Event{Kind: state.EventResolve, Resolved: []rota.ResolvedName{found}})
	for _, a := range found.Addresses {
		z.Up(a.String())
	}
}

func (z *plannedZone) data(n rota.Name, t rota.Type) string {
	return strings.Join(z.sets[rota.Key{Name: n, Type: t}].Data, ", ")
}

func TestBestHostsInBothFamilies(t *testing.T) {
	z := zoneOfHosts(t, 9, func(v *rota.Service) { v.Policy.Answers = 2 })
	for range 4 {
		z.write()
		four, six := z.data(publishtest.AppName, rota.TypeA), z.data(publishtest.AppName, rota.TypeAAAA)
		if strings.ReplaceAll(four, "192.0.2.", "2001:db8::") != six || strings.Count(six, ",") != 1 {
			t.Fatalf("A %s, AAAA %s", four, six)
		}
		z.Down(strings.Split(four, ",")[0])
	}
}

func TestSRVOfADomainNamesHosts(t *testing.T) {
	z := zoneOfHosts(t, 3, func(v *rota.Service) {
		v.Records = &rota.DerivedRecords{SRV: []rota.SRVRecord{{Name: "_ldap._tcp", Domain: "example.test.", Port: 389, ToHosts: true}}}
	})
	has := func(when, want string) {
		t.Helper()
		z.write()
		if got := strings.ReplaceAll(z.data("_ldap._tcp.example.test.", rota.TypeSRV), "0 1 389 ", ""); got != want {
			t.Errorf("%s: %s, want %s", when, got, want)
		}
	}
	if has("all are up", "h1.test., h2.test., h3.test."); len(z.sets) != 3 {
		t.Errorf("want only A, AAAA and SRV: %v", z.sets)
	}
	z.Down(publishtest.IP1)
	z.unconfirmed = []netip.Addr{netip.MustParseAddr(publishtest.IP1)}
	has("the verdict is only remembered", "h1.test., h2.test., h3.test.")
	z.unconfirmed = nil
	has("one is down", "h2.test., h3.test.")
	z.ChangeSpec(func(s *rota.Spec) {
		s.Services = slices.Repeat(s.Services, 2)
		s.Services[0].Records, s.Services[1].Name = nil, "other.example.test."
	})
	has("another service has the name", "h2.test., h3.test.")
	z.Edit(func(v *rota.Service) { v.Records = nil })
	has("none has it", "")
}

func TestNewAddressesOfAnAliasAreNotHeld(t *testing.T) {
	z := zoneOfHosts(t, 1, func(v *rota.Service) { v.ByName[0].Flattened = true })
	z.resolve("h1.test.", 1, 2, 3, 4, 5, 6, 7, 8)
	z.write()
	z.resolve("h1.test.", 9)
	z.becomes("A .9; AAAA 2001:db8::9")
}
