package publish

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const (
	appName       rota.Name = "app.example.test."
	ip1, ip2, ip3           = "192.0.2.1", "192.0.2.2", "192.0.2.3"
	ipOfX, ipOfY            = "198.51.100.1", "198.51.100.2"
)

// shortened writes 192.0.2.1 as .1 and its SRV target as t1, and leaves out the name of the service and the TTL.
var shortened = strings.NewReplacer("192.0.2", "", "192-0-2-", "t", "_sip._tcp.app.example.test 30 ", "", ".app.example.test", "", "app.example.test 30 ", "", " 30 ", " ")

func withDerived(v *rota.Service) {
	v.Records = &rota.DerivedRecords{HTTPS: &rota.HTTPSRecord{Hints: true}, SRV: []rota.SRVRecord{{Name: "_sip._tcp", Port: 5060}}}
}

func withAliases(v *rota.Service) {
	checks := []rota.Use{{Check: &testCheck}}
	v.ByName = []rota.Endpoint{
		{Name: "x.test.", Alias: true, Weight: 1, Priority: 1, Site: "a", Checks: checks}, {Name: "y.test.", Alias: true, Weight: 1, Priority: 2, Site: "b", Checks: checks},
	}
}

func noRemovals(v *rota.Service) { v.Safety.MaxChange.Share = 0 }

func (w *testState) aliasesUp() {
	w.apply(state.Event{Kind: state.EventResolve, Resolved: []rota.ResolvedName{
		{Name: "x.test.", Addresses: []netip.Addr{netip.MustParseAddr(ipOfX)}}, {Name: "y.test.", Addresses: []netip.Addr{netip.MustParseAddr(ipOfY)}},
	}})
	w.up(ipOfX, ipOfY)
}

// edit changes all services.
func (w *testState) edit(change func(*rota.Service)) {
	w.changeSpec(func(s *rota.Spec) {
		for i := range s.Services {
			change(&s.Services[i])
		}
	})
}

func (w *testState) editing(change func(*rota.Service)) func() { return func() { w.edit(change) } }

// twoSites has a service with ip1 at the default site and ip2 at another.
func twoSites(t *testing.T) *testState {
	v := service(string(appName), ip1, ip2)
	v.Policy.Place, v.Endpoints[0].Site, v.Endpoints[1].Site = rota.PlaceNearest, "a", "b"
	w := newestState(t, v)
	w.changeSpec(func(s *rota.Spec) {
		s.Sites = []rota.Site{{Name: "a", Areas: []rota.Area{rota.AreaDefault, "NA"}}, {Name: "b", Areas: []rota.Area{"north-america", "US-CA", "DE-BY"}}}
	})
	return w.up(ip1, ip2)
}

// plannedZone is a zone that gets each plan at once.
type plannedZone struct {
	*testState
	wanted      wantedInState
	recent      removals
	sets        index
	unconfirmed []netip.Addr
}

func newPlannedZone(w *testState) *plannedZone {
	return &plannedZone{testState: w, recent: removals{}, sets: index{}}
}

func (z *plannedZone) write() ZonePlan {
	st := z.State()
	d := desire{
		state: st, place: st.Catalog().SiteMap().OfPublisher(testPublisher), wants: z.wanted.update(st, testPublisher), unconfirmed: map[rota.Name][]netip.Addr{},
		instructions: instructionsOf(st.Publishing().Instructions(testPublisher, "example.test."), time.Now()),
	}
	for _, w := range d.wants {
		d.unconfirmed[w.Service] = z.unconfirmed
	}
	z.recent.forget(z.sets, time.Now())
	p := d.decide("example.test.", Reading{Sets: slices.Collect(maps.Values(z.sets))}, z.recent, time.Now())
	for _, c := range p.Changes {
		z.sets[c.Key()] = c.New
		z.recent.note(c, time.Now())
	}
	z.apply(state.Event{Kind: state.EventPublished, Published: &state.Published{Publisher: testPublisher, Changes: p.Changes}})
	return p
}

// becomes writes one plan and compares the zone.
func (z *plannedZone) becomes(want string) {
	z.t.Helper()
	p := z.write()
	var sets []string
	for _, s := range z.sets {
		if len(s.Data) > 0 {
			sets = append(sets, shortened.Replace(s.String()))
		}
	}
	slices.Sort(sets)
	if got := strings.Join(sets, "; "); got != want {
		z.t.Fatalf("the zone has\n%s, want\n%s\n%v", got, want, p.Reasons)
	}
}

func TestPublisherGetsItsPlace(t *testing.T) {
	z := newPlannedZone(twoSites(t))
	z.becomes("A .1")
	z.changeSpec(func(s *rota.Spec) {
		s.Sites = slices.Clone(s.Sites)
		s.Sites[1].Publishers = []string{testPublisher}
	})
	z.becomes("A .2")
	z.down(ip2)
	z.becomes("A .1")
	z.up(ip2)
	if p := z.write(); len(p.Changes) != 1 || !strings.Contains(p.Changes[0].Why, "while a nearer one serves") {
		t.Errorf("%#v", p.Changes)
	}
}

func TestAliasesAtPublishers(t *testing.T) {
	z := newPlannedZone(newestState(t, service(string(appName), ip1)).up(ip1))
	z.edit(withAliases)
	z.aliasesUp()
	z.becomes("A .1")
	z.down(ip1)
	z.becomes("CNAME x.test.")
	z.down(ipOfX)
	for _, a := range []string{ipOfX, ipOfY} { // a new leader has only an old verdict
		z.unconfirmed = []netip.Addr{netip.MustParseAddr(a)}
		z.becomes("CNAME x.test.")
	}
	z.unconfirmed = nil
	z.becomes("CNAME y.test.")
	z.up(ip1)
	z.becomes("A .1")

	// After an edit the old records stay until the new endpoint is up.
	z.edit(func(v *rota.Service) { v.ByName = nil })
	for i, step := range []struct{ before, after string }{{"A .1", "CNAME x.test."}, {"CNAME x.test.", "CNAME y.test."}} {
		z.edit(func(v *rota.Service) { withAliases(v); v.Endpoints, v.ByName = nil, v.ByName[i:i+1] })
		z.becomes(step.before)
		z.aliasesUp()
		z.becomes(step.after)
	}
	z.edit(func(v *rota.Service) { *v = service(string(appName), ip2) })
	z.becomes("CNAME y.test.")
	z.down(ip2)
	z.becomes("CNAME y.test.")
	z.up(ip2)
	z.becomes("A .2")
}

func TestMoveToAnAliasIsNotHeld(t *testing.T) {
	for _, byEdit := range []bool{false, true} {
		z := newPlannedZone(newestState(t, fleet(20, nil, ip1, ip2)...).up(ip1, ip2))
		z.edit(withAliases)
		z.aliasesUp()
		z.write()
		if byEdit {
			z.edit(func(v *rota.Service) { v.Endpoints = nil })
		} else {
			z.down(ip1, ip2)
		}
		if p := z.write(); gone(p.Changes) != 40 {
			t.Errorf("by an edit: %v: %v", byEdit, p.Reasons)
		}
	}
}

func TestDerivedRecordsFollowAddresses(t *testing.T) {
	z := newPlannedZone(newestState(t, service(string(appName), ip1, ip2, ip3)))
	z.edit(withDerived)
	z.becomes("")
	z.up(ip1, ip2, ip3)
	z.becomes("A .1 .2 .3; HTTPS 1 . ipv4hint=.1,.2,.3; SRV 0 1 5060 t1. 0 1 5060 t2. 0 1 5060 t3.; t1 A .1; t2 A .2; t3 A .3")

	// One of three records may go. Then two may: the derived records have not counted.
	z.edit(func(v *rota.Service) {
		v.Endpoints, v.Safety.MaxChange = v.Endpoints[2:], rota.MaxChange{Share: 0.4, Per: time.Hour}
	})
	z.becomes("A .2 .3; HTTPS 1 . ipv4hint=.2,.3; SRV 0 1 5060 t2. 0 1 5060 t3.; t2 A .2; t3 A .3")
	z.edit(func(v *rota.Service) { v.Safety.MaxChange.Share = 0.7 })
	const last = "A .3; HTTPS 1 . ipv4hint=.3; SRV 0 1 5060 t3.; t3 A .3"
	z.becomes(last)

	z.edit(func(v *rota.Service) { *v = withFallback(service(string(appName), ip1)); withDerived(v) })
	z.becomes(last)
	z.down(ip1)
	z.becomes(last)
	z.up(ip1)
	const first = "A .1; HTTPS 1 . ipv4hint=.1; SRV 0 1 5060 t1.; t1 A .1"
	z.becomes(first)
	z.down(ip1)
	z.becomes("CNAME sorry.example.net.; SRV 0 0 5060 sorry.example.net.; t1 A .1")
	z.up(ip1)
	z.becomes(first)

	z.edit(func(v *rota.Service) { v.Records = nil })
	z.becomes("A .1")
	byHand := rota.RRset{Name: appName, Type: rota.TypeHTTPS, TTL: 30, Data: []string{"1 ."}}
	z.sets[byHand.Key()] = byHand
	z.becomes("A .1; HTTPS 1 .")
}

func TestDerivedRecordsOfARemovedService(t *testing.T) {
	for _, returns := range []bool{false, true} {
		z := newPlannedZone(newestState(t, service(string(appName), ip1)).up(ip1))
		z.edit(withDerived)
		z.write()
		z.changeSpec(func(s *rota.Spec) { s.Services = nil })
		srv := z.sets[rota.Key{Name: "_sip._tcp." + appName, Type: rota.TypeSRV}]
		srv.Data = append(srv.Data, "9 9 9 other.test.")
		z.sets[srv.Key()] = srv
		z.becomes("A .1; HTTPS 1 . ipv4hint=.1; SRV 0 1 5060 t1. 9 9 9 other.test.; t1 A .1")
		if returns {
			z.changeSpec(func(s *rota.Spec) { s.Services = []rota.Service{service(string(appName), ip1)} })
			z.becomes("A .1; SRV 9 9 9 other.test.")
		} else {
			z.apply(state.Event{Kind: state.EventInstruct, Actor: "ann", Reason: "test", Instruction: &state.Instruction{Verb: state.VerbRemove, Publisher: testPublisher, Names: []rota.Name{appName}}})
			z.becomes("SRV 9 9 9 other.test.")
		}
		if p := z.State().Publishing(); len(p.Leftovers())+len(p.Unmanaged()) > 0 {
			t.Errorf("the state still has %v and %v", p.Leftovers(), p.Unmanaged())
		}
	}
}

func TestNoSRVWithoutNames(t *testing.T) {
	for _, name := range []string{"*.example.test", strings.Repeat("a.", 117) + "example.test"} {
		w := newestState(t, service(name, ip1)).up(ip1)
		w.edit(withDerived)
		if got := wanted(w); len(got) != 2 {
			t.Errorf("%v, want only A and HTTPS", got)
		}
	}
}

// withoutHTTPS refuses each write that has the type. Without a code it ignores these records.
type withoutHTTPS struct {
	*fake
	code Code
}

func (f withoutHTTPS) Write(ctx context.Context, b Batch) (int, error) {
	n := len(b.Changes)
	if b.Changes, _ = partition(b.Changes, func(c rota.Change) bool { return c.Key().Type == rota.TypeHTTPS }); len(b.Changes) < n && f.code != "" {
		return n, &Reason{Code: f.code, InDoubt: f.code == CodeServfail, Text: "no"}
	}
	_, err := f.fake.Write(ctx, b)
	return n, err
}

func TestRefusedTypeDoesNotStopFailover(t *testing.T) {
	for _, c := range []struct {
		refusal, reason Code
		types           []rota.Type
	}{
		{CodeRefused, CodeRefused, nil},
		{CodeDenied, CodeDenied, nil},
		{CodeServfail, CodeServfail, nil},
		{"", CodeNotApplied, nil},
		{CodeRefused, "", []rota.Type{rota.TypeA, rota.TypeSRV, rota.TypeTXT}},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, w := newFake(t), newestState(t, fleet(2*searchLimit, nil, ip1, ip2)...).up(ip1, ip2)
			f.caps.Types = c.types
			w.edit(withDerived)
			o := defaultOptions(w, withoutHTTPS{f, c.refusal})
			o.Registry = &Registry{}
			p := run(t, o, 1)
			time.Sleep(5 * time.Second)
			w.down(ip2)
			time.Sleep(2 * time.Second)
			for _, v := range w.spec.Services {
				if a, srv := f.data(string(v.Name), rota.TypeA), f.data("_sip._tcp."+string(v.Name), rota.TypeSRV); len(a) != 1 || len(srv) != 1 {
					t.Fatalf("%v: %s has %v and %v", c, v.Name, a, srv)
				}
			}
			if got := reasonCode(p.Publisher); got != c.reason {
				t.Errorf("%v: the reason is %q", c, got)
			}
		})
	}
}

// derivedOnWire: addresses, hints, SRV and the CNAME of an alias change under one serial.
func derivedOnWire(t *testing.T, x *testServer) {
	w := newestState(t, service(string(appName), ip1, ip2)).up(ip1, ip2)
	w.edit(withDerived)
	w.edit(withAliases)
	w.aliasesUp()
	o := fastOptions(w, x.backend())
	o.Registry = &Registry{}
	run(t, o, 1)
	for i, step := range []struct {
		do   func()
		want string
	}{
		{func() {}, `[.1 .2] [1 . ipv4hint=".1,.2"] [1 1 5060 t1. 1 1 5060 t2.] [.2]`},
		{func() { w.down(ip2) }, `[.1] [1 . ipv4hint=".1"] [1 1 5060 t1.] [.2]`},
		{func() { w.down(ip1) }, `[x.test.]`},
		{func() { w.down(ipOfX) }, `[y.test.]`},
		{func() { w.up(ip2) }, `[.2] [1 . ipv4hint=".2"] [1 1 5060 t2.] [.2]`},
		{w.editing(func(v *rota.Service) { v.Records = nil }), `[.2] [] [] []`},
	} {
		serial, name := x.server.Serial("example.test."), string(appName)
		step.do()
		testhelp.Until(t, "the change is written", func() bool { return len(w.recorded()) > i })
		got := fmt.Sprint(x.server.Lookup(name, dns.TypeCNAME))
		if got == "[]" {
			got = fmt.Sprint(x.server.Lookup(name, dns.TypeA), x.server.Lookup(name, dns.TypeHTTPS), x.server.Lookup("_sip._tcp."+name, dns.TypeSRV),
				x.server.Lookup("192-0-2-2."+name, dns.TypeA))
		}
		if now := x.server.Serial("example.test."); shortened.Replace(got) != step.want || i > 0 && now != serial+1 {
			t.Fatalf("serial %d after %d has %s, want %s", now, serial, shortened.Replace(got), step.want)
		}
	}
}

// stopsAtType applies the changes of a write one by one, until it refuses one of a type.
type stopsAtType struct {
	*fake
	refused rota.Type
}

func (f stopsAtType) Write(ctx context.Context, b Batch) (int, error) {
	n, i := len(b.Changes), slices.IndexFunc(b.Changes, func(c rota.Change) bool { return c.Key().Type == f.refused })
	if i < 0 {
		return f.fake.Write(ctx, b)
	}
	b.Changes = b.Changes[:i]
	if _, err := f.fake.Write(ctx, b); err != nil {
		return n, err
	}
	return n, &Reason{Code: CodeUnsupported, InDoubt: true, Text: "no"}
}

func TestRefusedTypeWithoutTransactions(t *testing.T) {
	for _, refused := range []rota.Type{rota.TypeHTTPS, rota.TypeSRV} {
		synctest.Test(t, func(t *testing.T) {
			f, w := newFake(t), newestState(t, fleet(80, nil, ip1, ip2)...).up(ip1, ip2)
			f.caps.Atomic, f.caps.Batch, f.caps.Fence = false, 25, FenceCompare
			w.edit(withDerived)
			p := run(t, defaultOptions(w, stopsAtType{f, refused}), 1)
			time.Sleep(20 * time.Second)
			w.down(ip2)
			time.Sleep(2 * time.Second)
			for _, v := range w.spec.Services {
				if a, code := f.data(string(v.Name), rota.TypeA), reasonCode(p.Publisher); len(a) != 1 || code != CodeUnsupported {
					t.Fatalf("without %s: %s has %v, and the reason is %q", refused, v.Name, a, code)
				}
			}
		})
	}
}

// losesDefault is a DNS whose second write loses the variant for all other clients.
type losesDefault struct{ *fake }

func (f losesDefault) Write(ctx context.Context, b Batch) (int, error) {
	if f.written() == 1 {
		c := b.Changes[0]
		others, _ := partition(c.New.Variants, func(v rota.Variant) bool { return v.Area == rota.AreaDefault })
		b.Changes = []rota.Change{{Old: c.Old, New: c.New.WithVariants(others)}}
	}
	return f.fake.Write(ctx, b)
}

func TestLostVariantIsRepairedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, w := newFake(t), twoSites(t)
		f.caps.Routes, f.caps.RouteLimits = true, routeLimits
		p := run(t, defaultOptions(w, losesDefault{f}), 1)
		time.Sleep(5 * time.Second)
		w.down(ip2)
		time.Sleep(time.Second)
		if z := p.Status().Zones[0]; len(z.Records[0].Variants) != 4 || z.Damage == nil {
			t.Errorf("%v, damage: %v", z.Records[0].Variants, z.Damage)
		}
	})
}
