package state_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// fleet is a state in which hosts register.
type fleet struct {
	t testing.TB
	*state.State
	now time.Time
}

func hosts(change ...func(*rota.Spec)) rota.Spec {
	s := rota.Spec{Registers: []rota.RegisterTemplate{{
		Name: "vm", HostName: "{id}-{service}-{env}", ServiceName: "{service}.sky.test", HostRecord: "{host}.sky.test",
		Reverse: []rota.Reverse{{Zone: "37.13.in-addr.arpa.", Publish: []string{rota.Embedded}}, {Publish: []string{"bind"}}},
		Service: rota.Service{TTL: 7200, Publish: []string{"bind"}, Safety: rota.DefaultSafety()}, HostPublish: []string{"bind"}, HostZone: "sky.test.",
		Endpoint: rota.Endpoint{Weight: 1, Labels: map[string]string{"from": "vm"}},
	}}}
	for _, f := range change {
		f(&s)
	}
	return s
}

func newFleet(t testing.TB, s rota.Spec) *fleet {
	f := &fleet{t: t, State: &state.State{}, now: statetest.Epoch}
	f.must(state.Event{Kind: state.EventSpec, Spec: &s})
	return f
}

func (f *fleet) do(e state.Event) error {
	f.now = f.now.Add(time.Second)
	e.Index, e.At = f.Index()+1, f.now
	next, err := f.Apply(e)
	f.State = next
	return err
}

func (f *fleet) must(e state.Event) {
	f.t.Helper()
	if err := f.do(e); err != nil {
		f.t.Fatal(err)
	}
}

func reg(host string, addrs ...string) state.Event {
	r := rota.Registration{Template: "vm", Host: host}
	for _, a := range addrs {
		r.Addresses = append(r.Addresses, netip.MustParseAddr(a))
	}
	return state.Event{Kind: state.EventRegister, Actor: host, Registrations: []rota.Registration{r}}
}

func dereg(host string) state.Event {
	return state.Event{Kind: state.EventDeregister, Registrations: []rota.Registration{{Template: "vm", Host: host}}}
}

// wants checks what a publisher gets, as text.
func (f *fleet) wants(publisher string, want ...string) {
	f.t.Helper()
	var got []string
	for w := range f.Wants(publisher) {
		text := w.Set.Key().String() + " " + strings.Join(w.Set.Data, " ")
		if w.Drop != nil {
			text = w.Set.Key().String() + " drop " + strings.Join(w.Drop, " ")
		}
		got = append(got, strings.TrimSpace(text))
	}
	slices.Sort(got)
	slices.Sort(want)
	if diff := cmp.Diff(want, got); diff != "" {
		f.t.Fatalf("%s is told (-want +got):\n%s", publisher, diff)
	}
}

func TestRegistrations(t *testing.T) {
	f := newFleet(t, hosts())
	f.must(reg("a-web-sfo", "13.37.0.1", "2001:db8::1"))
	const pointer6 = "1.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.8.b.d.0.1.0.0.2.ip6.arpa PTR"
	a := []string{"a-web-sfo.sky.test A 13.37.0.1", "a-web-sfo.sky.test AAAA 2001:db8::1", pointer6 + " a-web-sfo.sky.test."}
	f.wants("bind", append(a, "web.sky.test A 13.37.0.1", "web.sky.test AAAA 2001:db8::1")...)
	f.wants(rota.Embedded, "1.0.37.13.in-addr.arpa PTR a-web-sfo.sky.test.")
	f.must(reg("b-web-sfo", "13.37.0.2"))
	f.wants("bind", append(a, "web.sky.test A 13.37.0.1 13.37.0.2", "web.sky.test AAAA 2001:db8::1", "b-web-sfo.sky.test A 13.37.0.2")...)
	// With a new address, the old records are leftovers until a publisher reports that they are gone.
	f.must(reg("a-web-sfo", "10.0.0.1"))
	f.wants("bind", "a-web-sfo.sky.test A 10.0.0.1", "a-web-sfo.sky.test AAAA drop 2001:db8::1", "1.0.0.10.in-addr.arpa PTR a-web-sfo.sky.test.",
		pointer6+" drop a-web-sfo.sky.test.", "web.sky.test A 10.0.0.1 13.37.0.2", "web.sky.test AAAA drop 2001:db8::1", "b-web-sfo.sky.test A 13.37.0.2")
	gone := rota.RRset{Name: rota.ReverseName(netip.MustParseAddr("2001:db8::1")), Type: rota.TypePTR}
	had := gone
	had.Data = []string{"a-web-sfo.sky.test."}
	f.must(state.Event{Kind: state.EventPublished, Published: &state.Published{Publisher: "bind", Changes: []rota.Change{
		{Old: had, New: gone}, {Old: rota.RRset{Name: "a-web-sfo.sky.test.", Type: rota.TypeAAAA, Data: []string{"2001:db8::1"}}, New: rota.RRset{Name: "a-web-sfo.sky.test.", Type: rota.TypeAAAA}},
	}}})
	f.wants("bind", "a-web-sfo.sky.test A 10.0.0.1", "1.0.0.10.in-addr.arpa PTR a-web-sfo.sky.test.",
		"web.sky.test A 10.0.0.1 13.37.0.2", "web.sky.test AAAA drop 2001:db8::1", "b-web-sfo.sky.test A 13.37.0.2")
	// The service ends with its last host.
	f.must(dereg("a-web-sfo"))
	f.must(dereg("b-web-sfo"))
	f.wants("bind", "a-web-sfo.sky.test A drop 10.0.0.1", "1.0.0.10.in-addr.arpa PTR drop a-web-sfo.sky.test.",
		"web.sky.test A drop 13.37.0.2", "b-web-sfo.sky.test A drop 13.37.0.2")
	if len(f.ServiceList().Services()) > 0 || len(f.Hosts().Registrations()) > 0 {
		t.Errorf("left: %v %v", f.ServiceList().Services(), f.Hosts().Registrations())
	}
	// If the host returns, its records are no leftovers any more.
	f.must(reg("b-web-sfo", "13.37.0.2"))
	f.wants("bind", "a-web-sfo.sky.test A drop 10.0.0.1", "1.0.0.10.in-addr.arpa PTR drop a-web-sfo.sky.test.",
		"web.sky.test A 13.37.0.2", "b-web-sfo.sky.test A 13.37.0.2")
	// After a week, leftovers are forgotten, because they may never have existed.
	f.now = f.now.Add(rota.LeftoverLife)
	f.must(state.Event{Kind: state.EventTick})
	f.wants("bind", "web.sky.test A 13.37.0.2", "b-web-sfo.sky.test A 13.37.0.2")
	if x, ok := explain.Answer(f.State, "b-web-sfo.sky.test.", rota.TypeA); !ok || !strings.Contains(x.Summary, "registered by b-web-sfo since") || x.Answer[0] != "13.37.0.2" {
		t.Errorf("explained as %+v", x)
	}
	if got, err := f.Matcher().Match("label:host=b-web-sfo"); err != nil || len(got) != 1 {
		t.Errorf("its endpoint by its label: %v %v", got, err)
	}
}

// Checks of a template use the name of the service that it makes.
func TestChecksOfRegisteredHosts(t *testing.T) {
	f := newFleet(t, hosts(func(s *rota.Spec) {
		e := &s.Registers[0].Endpoint
		for _, host := range []string{"{service}.sky.test", "other.test", ""} {
			e.Checks = append(e.Checks, rota.Use{Check: &rota.Check{Kind: rota.KindHTTPS, Port: 443, Host: host, ServerName: host, Timing: rota.DefaultTiming()}})
		}
	}))
	f.must(reg("a-web-sfo", "13.37.0.1"))
	f.must(reg("b-db-sfo", "13.37.0.2"))
	for name, want := range map[rota.Name]string{"web.sky.test.": "web.sky.test", "db.sky.test.": "db.sky.test"} {
		for i, host := range []string{want, "other.test", ""} {
			if c := f.Service(name).Endpoints[0].Checks[i].Check; c.Host != host || c.ServerName != host {
				t.Errorf("%s, check %d asks for %q and %q, want %q", name, i, c.Host, c.ServerName, host)
			}
		}
	}
}

// A host joins a configured service, which keeps its endpoints and publishers.
func TestRegisterToConfigured(t *testing.T) {
	web := rota.Service{Name: "web.sky.test.", TTL: 30, Publish: []string{"knot"}, Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{{Address: netip.MustParseAddr("192.0.2.1"), Weight: 1}}}
	f := newFleet(t, hosts(func(s *rota.Spec) {
		s.Services = []rota.Service{web}
		s.Registers[0].Endpoint.Checks = []rota.Use{{Check: &rota.Check{Name: "web", Kind: rota.KindHTTPS, Port: 443, Host: "{service}.sky.test", Timing: rota.DefaultTiming()}, Observe: true}}
	}))
	f.must(reg("a-web-sfo", "10.0.0.1"))
	if ts := f.Targets(); len(ts) != 1 || ts[0].Check.Host != "web.sky.test" {
		t.Errorf("it is checked by %+v", ts)
	}
	f.must(reg("b-web-sfo", "192.0.2.1"))
	f.wants("knot", "web.sky.test A 10.0.0.1 192.0.2.1")
	if n := len(f.Spec().Services[0].Endpoints); n != 1 {
		t.Errorf("the configuration has %d endpoints now", n)
	}
	f.must(dereg("b-web-sfo"))
	f.must(dereg("a-web-sfo"))
	f.wants("knot", "web.sky.test A 192.0.2.1")
}

func TestRegistrationsRefused(t *testing.T) {
	many := reg("a-web-sfo")
	for i := range rota.MaxAddresses + 1 {
		many.Registrations[0].Addresses = append(many.Registrations[0].Addresses, netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}))
	}
	other := reg("a-web-sfo", "10.0.0.1")
	other.Registrations[0].Template = "other"
	for _, c := range []struct {
		spec rota.Spec
		e    state.Event
		want string
	}{
		{hosts(), reg("web", "10.0.0.1"), "does not match the pattern"},
		{hosts(), reg("A-web-sfo", "10.0.0.1"), "in lower case"},
		{hosts(), reg("a-web-sfo.example", "10.0.0.1"), "in lower case"},
		{hosts(), reg("", "10.0.0.1"), "not a host name"},
		{hosts(), reg("a-web-sfo"), "0 addresses"},
		{hosts(), many, "17 addresses"},
		{hosts(), other, `no register block "other"`},
		{hosts(), reg("a-web-sfo", "127.0.0.1"), "cannot be reached from other machines"},
		{hosts(), reg("a-web-sfo", "fe80::1%eth0"), "cannot be published"},
		{hosts(), state.Event{Kind: state.EventRegister}, "names no host"},
		{hosts(), dereg("a-web-sfo"), "no host a-web-sfo is registered"},
		{hosts(func(s *rota.Spec) { s.Registers[0].Networks = []netip.Prefix{netip.MustParsePrefix("13.37.0.0/16")} }), reg("a-web-sfo", "10.0.0.1"), "in none of the networks"},
		{hosts(func(s *rota.Spec) { s.Registers[0].HostRecord = "host.sky.test" }), reg("b-web-sfo", "10.0.0.2"), "host.sky.test is the record of host a-www-sfo"},
		{hosts(func(s *rota.Spec) { s.Registers[0].HostRecord = "{id}.sky.test" }), reg("www-web-sfo", "10.0.0.2"), "www.sky.test is the service of other hosts"},
		{hosts(func(s *rota.Spec) {
			s.Registers[0].HostRecord = "{id}.sky.test"
			s.Services = []rota.Service{{Name: "mail.sky.test.", Safety: rota.DefaultSafety()}}
		}), reg("mail-web-sfo", "10.0.0.2"), "mail.sky.test is a service"},
	} {
		f := newFleet(t, c.spec)
		_ = f.do(reg("a-www-sfo", "13.37.0.1"))
		before := f.Hosts().Registrations()
		if err := f.do(c.e); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v; want an error with %q", err, c.want)
		}
		if diff := cmp.Diff(before, f.Hosts().Registrations(), cmp.Comparer(func(a, b netip.Addr) bool { return a == b })); diff != "" {
			t.Errorf("%s: the refused event left:\n%s", c.want, diff)
		}
	}
	// No host can register or deregister during a freeze.
	f := newFleet(t, hosts())
	f.must(reg("a-web-sfo", "10.0.0.1"))
	f.must(state.Event{Kind: state.EventFreeze, Actor: "bob", Reason: "audit"})
	for _, e := range []state.Event{reg("b-web-sfo", "10.0.0.2"), dereg("a-web-sfo")} {
		if err := f.do(e); !errors.Is(err, state.ErrFrozen) {
			t.Errorf("in a freeze: %v", err)
		}
	}
}

func TestLeases(t *testing.T) {
	lease := func(s *rota.Spec) { s.Registers[0].ExpireAfter = time.Hour }
	f := newFleet(t, hosts(lease))
	f.must(reg("a-web-sfo", "10.0.0.1"))
	f.must(reg("b-web-sfo", "10.0.0.2"))
	a := reg("a-web-sfo", "10.0.0.1").Registrations[0]
	if f.Hosts().NeedsEvent(a, f.now.Add(19*time.Minute)) || !f.Hosts().NeedsEvent(a, f.now.Add(21*time.Minute)) || !f.Hosts().NeedsEvent(reg("a-web-sfo", "10.0.0.3").Registrations[0], f.now) {
		t.Error("a renewal is news at another time than after a third of the lease, or another address is none")
	}
	f.now = f.now.Add(30 * time.Minute)
	f.must(reg("a-web-sfo", "10.0.0.1"))
	x, _ := f.Hosts().Registration("vm", "a-web-sfo")
	if want := f.now.Add(time.Hour); !x.Expires.Equal(want) || x.At.Equal(x.Renewed) {
		t.Errorf("renewed until %v, want %v; since %v", x.Expires, want, x.At)
	}
	b, _ := f.Hosts().Registration("vm", "b-web-sfo")
	if !f.Deadline().Equal(b.Expires) {
		t.Errorf("the next tick is due at %v, want %v", f.Deadline(), b.Expires)
	}
	f.now = b.Expires
	f.must(state.Event{Kind: state.EventTick})
	f.wants("bind", "a-web-sfo.sky.test A 10.0.0.1", "b-web-sfo.sky.test A drop 10.0.0.2", "web.sky.test A 10.0.0.1",
		"1.0.0.10.in-addr.arpa PTR a-web-sfo.sky.test.", "2.0.0.10.in-addr.arpa PTR drop b-web-sfo.sky.test.")
	// The last host of a service stays after its lease, and needs no tick.
	f.now = f.now.Add(24 * time.Hour)
	f.must(state.Event{Kind: state.EventTick})
	if _, ok := f.Hosts().Registration("vm", "a-web-sfo"); !ok || !f.Deadline().IsZero() {
		t.Errorf("the last host of the service is gone, or is waited for at %v", f.Deadline())
	}
	// It is removed when another host registers.
	f.must(reg("c-web-sfo", "10.0.0.3"))
	if _, ok := f.Hosts().Registration("vm", "a-web-sfo"); ok {
		t.Error("a host whose lease ended yesterday is there beside a new one")
	}
	// Without a leader, hosts cannot renew their leases, so these start again.
	f.must(reg("d-web-sfo", "10.0.0.4"))
	f.now = f.now.Add(2 * time.Hour)
	f.must(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "n", Term: 1}})
	f.must(state.Event{Kind: state.EventTick})
	if got := f.Hosts().Registrations(); len(got) != 2 || !got[0].Expires.After(f.now) {
		t.Errorf("after two hours without a leader there are %+v", got)
	}
	// The same after a freeze.
	f.must(state.Event{Kind: state.EventFreeze})
	f.now = f.now.Add(2 * time.Hour)
	f.must(state.Event{Kind: state.EventTick})
	f.must(state.Event{Kind: state.EventThaw})
	if got := f.Hosts().Registrations(); len(got) != 2 || !got[0].Expires.After(f.now) {
		t.Errorf("after a freeze of two hours there are %+v", got)
	}
}

// The numbers of hosts and of leftovers are limited.
func TestRegistrationsAreBounded(t *testing.T) {
	testhelp.Long(t)
	f := newFleet(t, hosts())
	in, out := state.Event{Kind: state.EventRegister}, state.Event{Kind: state.EventDeregister}
	for i := range rota.MaxRegistered {
		r := reg(fmt.Sprintf("h%05d-web-sfo", i), netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}).String()).Registrations[0]
		in.Registrations = append(in.Registrations, r)
		out.Registrations = append(out.Registrations, rota.Registration{Template: r.Template, Host: r.Host})
	}
	f.must(in)
	if err := f.do(reg("one-more-sfo", "10.0.0.1")); err == nil || !strings.Contains(err.Error(), "which is the limit") {
		t.Errorf("one host more: %v", err)
	}
	f.must(in) // renewed
	f.must(out)
	if n := len(f.Publishing().Leftovers()); n != rota.MaxLeftovers {
		t.Errorf("%d leftovers, want %d", n, rota.MaxLeftovers)
	}
}

// If all leases have ended, the API was probably not reachable or the clock was changed. Then the first host that registers again removes no
// others.
func TestSilenceOfAll(t *testing.T) {
	f := newFleet(t, hosts(func(s *rota.Spec) { s.Registers[0].ExpireAfter = time.Hour }))
	f.must(reg("a-web-sfo", "10.0.0.1"))
	f.must(reg("b-web-sfo", "10.0.0.2"))
	f.must(reg("c-web-sfo", "10.0.0.3"))
	f.now = f.now.Add(2 * time.Hour)
	f.must(state.Event{Kind: state.EventTick})
	f.must(reg("a-web-sfo", "10.0.0.1"))
	if n := len(f.Hosts().Registrations()); n != 3 {
		t.Fatalf("%d hosts are left after the first renewal", n)
	}
	f.now = f.now.Add(30 * time.Minute)
	f.must(reg("b-web-sfo", "10.0.0.2"))
	f.now = f.now.Add(31 * time.Minute)
	f.must(state.Event{Kind: state.EventTick})
	if got := f.Hosts().Registrations(); len(got) != 1 || got[0].Host != "b-web-sfo" {
		t.Errorf("who is silent while others are heard is still there: %+v", got)
	}
}

// Removing a template removes no records from the DNS. If it is added again, the records are the same.
func TestTemplateGoesAndComes(t *testing.T) {
	f := newFleet(t, hosts())
	f.must(reg("a-web-sfo", "10.0.0.1"))
	with, without := hosts(), hosts(func(s *rota.Spec) { s.Registers = nil })
	f.must(state.Event{Kind: state.EventSpec, Spec: &without})
	f.wants("bind")
	if r := f.Hosts().Registrations(); len(r) != 1 || !strings.Contains(r[0].Problem, `no register block "vm"`) {
		t.Errorf("registered: %+v", r)
	}
	f.must(state.Event{Kind: state.EventSpec, Spec: &with})
	f.wants("bind", "a-web-sfo.sky.test A 10.0.0.1", "web.sky.test A 10.0.0.1", "1.0.0.10.in-addr.arpa PTR a-web-sfo.sky.test.")
	// If a service is configured with the name of a host's record, the service gets it.
	taken := hosts(func(s *rota.Spec) {
		s.Services = []rota.Service{{Name: "a-web-sfo.sky.test.", TTL: 30, Publish: []string{"bind"}, Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{{Address: netip.MustParseAddr("192.0.2.9"), Weight: 1}}}}
	})
	f.must(state.Event{Kind: state.EventSpec, Spec: &taken})
	f.wants("bind", "a-web-sfo.sky.test A 192.0.2.9")
}

func TestRegistrationsSurvive(t *testing.T) {
	f := newFleet(t, hosts(func(s *rota.Spec) { s.Registers[0].ExpireAfter = time.Hour }))
	f.must(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "n", Term: 1}})
	f.must(reg("a-web-sfo", "10.0.0.1"))
	f.must(reg("b-web-sfo", "10.0.0.2"))
	f.must(dereg("b-web-sfo"))
	raw, err := json.Marshal(f.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	var snap state.Snapshot
	if err := json.Unmarshal(raw, &snap); err != nil {
		t.Fatal(err)
	}
	again, err := state.Restore(snap)
	if err != nil {
		t.Fatal(err)
	}
	if fmt.Sprint(again.Hosts().Claims(), again.Hosts().Registrations(), again.Publishing().Leftovers()) != fmt.Sprint(f.Hosts().Claims(), f.Hosts().Registrations(), f.Publishing().Leftovers()) || !again.Deadline().Equal(f.Deadline()) {
		t.Errorf("restored: %v %v %v", again.Hosts().Claims(), again.Hosts().Registrations(), again.Publishing().Leftovers())
	}
	// An older backup has a host that the state does not have.
	spec := f.Spec()
	backup := state.Event{Kind: state.EventRestore, Spec: &spec, Registrations: f.Snapshot().Registrations}
	g := newFleet(t, hosts(func(s *rota.Spec) { s.Registers[0].ExpireAfter = time.Hour }))
	g.must(reg("c-web-sfo", "10.0.0.3"))
	g.now = g.now.Add(30 * time.Hour)
	g.must(backup)
	g.wants("bind", "a-web-sfo.sky.test A 10.0.0.1", "c-web-sfo.sky.test A 10.0.0.3", "web.sky.test A 10.0.0.1 10.0.0.3",
		"1.0.0.10.in-addr.arpa PTR a-web-sfo.sky.test.", "3.0.0.10.in-addr.arpa PTR c-web-sfo.sky.test.")
}

func TestInvalidTemplates(t *testing.T) {
	for want, change := range map[string]func(*rota.RegisterTemplate){
		"want a unique name":     func(r *rota.RegisterTemplate) { r.Name = "" },
		"no placeholder":         func(r *rota.RegisterTemplate) { r.HostName = "web" },
		"does not find":          func(r *rota.RegisterTemplate) { r.HostName = "{id}" },
		"empty label":            func(r *rota.RegisterTemplate) { r.ServiceName = "{service}..test" },
		"would have no records":  func(r *rota.RegisterTemplate) { r.ServiceName, r.HostRecord, r.Reverse = "", "", nil },
		"want a host_record":     func(r *rota.RegisterTemplate) { r.HostRecord = "" },
		"not under in-addr.arpa": func(r *rota.RegisterTemplate) { r.Reverse = []rota.Reverse{{Zone: "example.org."}} },
		"want 1m0s to":           func(r *rota.RegisterTemplate) { r.ExpireAfter = time.Second },
		"fail_open_below":        func(r *rota.RegisterTemplate) { r.Service.Safety.FailOpenBelow = 2 },
		"has the name of a service or the address of an end": func(r *rota.RegisterTemplate) { r.Endpoint.Address = netip.MustParseAddr("192.0.2.1") },
	} {
		s := hosts()
		change(&s.Registers[0])
		if err := state.ValidateSpec(s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v; want an error with %q", err, want)
		}
	}
	twice := hosts()
	twice.Registers = append(twice.Registers, twice.Registers[0])
	if state.ValidateSpec(twice) == nil {
		t.Error("two blocks of one name")
	}
}

func BenchmarkRegister(b *testing.B) {
	s := hosts()
	for i := range 1000 {
		v := rota.Service{Name: rota.MustParseName(fmt.Sprintf("s%d.example.org", i)), TTL: 30, Publish: []string{"bind"}, Safety: rota.DefaultSafety()}
		for j := range 10 {
			v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(j)}), Weight: 1, Checks: []rota.Use{{Check: &statetest.Check}}})
		}
		s.Services = append(s.Services, v)
	}
	f := newFleet(b, s)
	host := func(i int) state.Event {
		return reg(fmt.Sprintf("h%d-web%d-sfo", i, i%100), fmt.Sprintf("10.%d.%d.%d", i>>16&255, i>>8&255, i&255))
	}
	var all state.Event
	for i := range 5000 {
		all.Registrations = append(all.Registrations, host(i).Registrations...)
	}
	all.Kind = state.EventRegister
	f.must(all)
	for i := 0; b.Loop(); i++ {
		f.must(host(5000 + i%1000))
	}
}

func TestMayRegister(t *testing.T) {
	for host, want := range map[string][3]bool{"a-web": {true, true, false}, "b-web": {true, false, false}, "b-db": {true, true, false}} {
		for i, agents := range [][]string{nil, {"a-web", "{id}-db"}, {}} {
			if got := (&rota.RegisterTemplate{Agents: agents}).MayRegister(host); got != want[i] {
				t.Errorf("%v admits %s: %v", agents, host, got)
			}
		}
	}
}

func TestTaken(t *testing.T) {
	at := func(name rota.Name, addr string) rota.Service {
		return rota.Service{Name: name, TTL: 30, Publish: []string{"bind"}, Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{{Address: netip.MustParseAddr(addr), Weight: 1}}}
	}
	f := newFleet(t, hosts(func(s *rota.Spec) {
		s.Registers[0].ExpireAfter = time.Hour
		other := s.Registers[0]
		other.Name, other.HostRecord, other.Reverse, other.ExpireAfter = "other", "{host}.other.test", nil, 0
		s.Registers = append(s.Registers, other)
		s.Services = []rota.Service{at("mail.example.test.", "13.37.0.25"), at("web.sky.test.", "13.37.0.80")}
	}))
	f.must(reg("a-web-sfo", "13.37.0.1"))
	b := reg("b-db-sfo", "13.37.0.2", "2001:db8::2")
	b.Registrations[0].Template = "other"
	f.must(b)
	taken := func(now time.Time, host string, addrs ...string) string {
		return fmt.Sprint(f.Taken(reg(host, addrs...).Registrations[0], now))
	}
	for _, c := range []struct {
		host  string
		addrs []string
		want  string
	}{
		{"c-web-sfo", []string{"13.37.0.3"}, "[]"},
		{"c-web-sfo", []string{"13.37.0.3", "13.37.0.1"}, "[13.37.0.1 is an address of host a-web-sfo]"},
		{"c-web-sfo", []string{"2001:db8::2", "13.37.0.2"}, "[13.37.0.2 is an address of host b-db-sfo 2001:db8::2 is an address of host b-db-sfo]"},
		{"c-web-sfo", []string{"13.37.0.25"}, "[13.37.0.25 is an endpoint of mail.example.test]"},
		{"c-web-sfo", []string{"13.37.0.80"}, "[]"}, // of the service that it joins
		{"c-db-sfo", []string{"13.37.0.80"}, "[13.37.0.80 is an endpoint of web.sky.test]"},
		{"a-web-sfo", []string{"13.37.0.1"}, "[]"},
		{"b-db-sfo", []string{"13.37.0.2"}, "[]"}, // by another block
	} {
		if got := taken(f.now, c.host, c.addrs...); got != c.want {
			t.Errorf("%s with %v: %s, want %s", c.host, c.addrs, got, c.want)
		}
	}
	if got := taken(f.now.Add(time.Hour), "c-web-sfo", "13.37.0.1", "13.37.0.2"); got != "[13.37.0.2 is an address of host b-db-sfo]" {
		t.Errorf("after the lease of a-web-sfo: %s", got)
	}
	f.must(dereg("a-web-sfo"))
	if got := taken(f.now, "c-web-sfo", "13.37.0.1"); got != "[]" {
		t.Errorf("after a-web-sfo left: %s", got)
	}
}
