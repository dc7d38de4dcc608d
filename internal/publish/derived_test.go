package publish

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// plannedZone is a zone that gets each plan at once.
type plannedZone struct {
	*publishtest.Source
	wanted      wantedInState
	recent      removals
	sets        index
	unconfirmed []netip.Addr
}

func newPlannedZone(w *publishtest.Source) *plannedZone {
	return &plannedZone{Source: w, recent: removals{}, sets: index{}}
}

func (z *plannedZone) write() ZonePlan {
	st := z.State()
	d := desire{
		state: st, place: st.Catalog().SiteMap().OfPublisher(publishtest.Publisher), wants: z.wanted.update(st, publishtest.Publisher), unconfirmed: map[rota.Name][]netip.Addr{},
		instructions: instructionsOf(st.Publishing().Instructions(publishtest.Publisher, "example.test."), time.Now()),
	}
	for _, w := range d.wants {
		d.unconfirmed[w.Service] = z.unconfirmed
	}
	z.recent.forget(z.sets, time.Now())
	p := d.decide("example.test.", provider.Reading{Sets: slices.Collect(maps.Values(z.sets))}, z.recent, time.Now())
	for _, c := range p.Changes {
		z.sets[c.Key()] = c.New
		z.recent.note(c, time.Now())
	}
	z.Apply(state.Event{Kind: state.EventPublished, Published: &state.Published{Publisher: publishtest.Publisher, Changes: p.Changes}})
	return p
}

// becomes writes one plan and compares the zone.
func (z *plannedZone) becomes(want string) {
	z.T.Helper()
	p := z.write()
	var sets []string
	for _, s := range z.sets {
		if len(s.Data) > 0 {
			sets = append(sets, publishtest.Shortened.Replace(s.String()))
		}
	}
	slices.Sort(sets)
	if got := strings.Join(sets, "; "); got != want {
		z.T.Fatalf("the zone has\n%s, want\n%s\n%v", got, want, p.Reasons)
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

func TestMoveToAnAliasIsNotHeld(t *testing.T) {
	for _, byEdit := range []bool{false, true} {
		z := newPlannedZone(publishtest.NewestState(t, fleet(20, nil, publishtest.IP1, publishtest.IP2)...).Up(publishtest.IP1, publishtest.IP2))
		z.Edit(publishtest.WithAliases)
		z.AliasesUp()
		z.write()
		if byEdit {
			z.Edit(func(v *rota.Service) { v.Endpoints = nil })
		} else {
			z.Down(publishtest.IP1, publishtest.IP2)
		}
		if p := z.write(); gone(p.Changes) != 40 {
			t.Errorf("by an edit: %v: %v", byEdit, p.Reasons)
		}
	}
}

func TestDerivedRecordsFollowAddresses(t *testing.T) {
	z := newPlannedZone(publishtest.NewestState(t, publishtest.Service(string(publishtest.AppName), publishtest.IP1, publishtest.IP2, publishtest.IP3)))
	z.Edit(publishtest.WithDerived)
	z.becomes("")
	z.Up(publishtest.IP1, publishtest.IP2, publishtest.IP3)
	z.becomes("A .1 .2 .3; HTTPS 1 . ipv4hint=.1,.2,.3; SRV 0 1 5060 t1. 0 1 5060 t2. 0 1 5060 t3.; t1 A .1; t2 A .2; t3 A .3")

	// One of three records may go. Then two may: the derived records have not counted.
	z.Edit(func(v *rota.Service) {
		v.Endpoints, v.Safety.MaxChange = v.Endpoints[2:], rota.MaxChange{Share: 0.4, Per: time.Hour}
	})
	z.becomes("A .2 .3; HTTPS 1 . ipv4hint=.2,.3; SRV 0 1 5060 t2. 0 1 5060 t3.; t2 A .2; t3 A .3")
	z.Edit(func(v *rota.Service) { v.Safety.MaxChange.Share = 0.7 })
	const last = "A .3; HTTPS 1 . ipv4hint=.3; SRV 0 1 5060 t3.; t3 A .3"
	z.becomes(last)

	z.Edit(func(v *rota.Service) {
		*v = publishtest.WithFallback(publishtest.Service(string(publishtest.AppName), publishtest.IP1))
		publishtest.WithDerived(v)
	})
	z.becomes(last)
	z.Down(publishtest.IP1)
	z.becomes(last)
	z.Up(publishtest.IP1)
	const first = "A .1; HTTPS 1 . ipv4hint=.1; SRV 0 1 5060 t1.; t1 A .1"
	z.becomes(first)
	z.Down(publishtest.IP1)
	z.becomes("CNAME sorry.example.net.; SRV 0 0 5060 sorry.example.net.; t1 A .1")
	z.Up(publishtest.IP1)
	z.becomes(first)

	z.Edit(func(v *rota.Service) { v.Records = nil })
	z.becomes("A .1")
	byHand := rota.RRset{Name: publishtest.AppName, Type: rota.TypeHTTPS, TTL: 30, Data: []string{"1 ."}}
	z.sets[byHand.Key()] = byHand
	z.becomes("A .1; HTTPS 1 .")
}

func TestDerivedRecordsOfARemovedService(t *testing.T) {
	for _, returns := range []bool{false, true} {
		z := newPlannedZone(publishtest.NewestState(t, publishtest.Service(string(publishtest.AppName), publishtest.IP1)).Up(publishtest.IP1))
		z.Edit(publishtest.WithDerived)
		z.write()
		z.ChangeSpec(func(s *rota.Spec) { s.Services = nil })
		srv := z.sets[rota.Key{Name: "_sip._tcp." + publishtest.AppName, Type: rota.TypeSRV}]
		srv.Data = append(srv.Data, "9 9 9 other.test.")
		z.sets[srv.Key()] = srv
		z.becomes("A .1; HTTPS 1 . ipv4hint=.1; SRV 0 1 5060 t1. 9 9 9 other.test.; t1 A .1")
		if returns {
			z.ChangeSpec(func(s *rota.Spec) {
				s.Services = []rota.Service{publishtest.Service(string(publishtest.AppName), publishtest.IP1)}
			})
			z.becomes("A .1; SRV 9 9 9 other.test.")
		} else {
			z.Apply(state.Event{Kind: state.EventInstruct, Actor: "ann", Reason: "test", Instruction: &state.Instruction{Verb: state.VerbRemove, Publisher: publishtest.Publisher, Names: []rota.Name{publishtest.AppName}}})
			z.becomes("SRV 9 9 9 other.test.")
		}
		if p := z.State().Publishing(); len(p.Leftovers())+len(p.Unmanaged()) > 0 {
			t.Errorf("the state still has %v and %v", p.Leftovers(), p.Unmanaged())
		}
	}
}

func TestNoSRVWithoutNames(t *testing.T) {
	for _, name := range []string{"*.example.test", strings.Repeat("a.", 117) + "example.test"} {
		w := publishtest.NewestState(t, publishtest.Service(name, publishtest.IP1)).Up(publishtest.IP1)
		w.Edit(publishtest.WithDerived)
		if got := publishtest.Wanted(w); len(got) != 2 {
			t.Errorf("%v, want only A and HTTPS", got)
		}
	}
}

// withoutHTTPS refuses each write that has the type. Without a code it ignores these records.
type withoutHTTPS struct {
	*fake
	code provider.Code
}

func (f withoutHTTPS) Write(ctx context.Context, b provider.Batch) (int, error) {
	n := len(b.Changes)
	if b.Changes, _ = partition(b.Changes, func(c rota.Change) bool { return c.Key().Type == rota.TypeHTTPS }); len(b.Changes) < n && f.code != "" {
		return n, &provider.Reason{Code: f.code, InDoubt: f.code == provider.CodeServfail, Text: "no"}
	}
	_, err := f.fake.Write(ctx, b)
	return n, err
}

func TestRefusedTypeDoesNotStopFailover(t *testing.T) {
	for _, c := range []struct {
		refusal, reason provider.Code
		types           []rota.Type
	}{
		{provider.CodeRefused, provider.CodeRefused, nil},
		{provider.CodeDenied, provider.CodeDenied, nil},
		{provider.CodeServfail, provider.CodeServfail, nil},
		{"", provider.CodeNotApplied, nil},
		{provider.CodeRefused, "", []rota.Type{rota.TypeA, rota.TypeSRV, rota.TypeTXT}},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, w := newFake(t), publishtest.NewestState(t, fleet(2*searchLimit, nil, publishtest.IP1, publishtest.IP2)...).Up(publishtest.IP1, publishtest.IP2)
			f.caps.Types = c.types
			w.Edit(publishtest.WithDerived)
			o := defaultOptions(w, withoutHTTPS{f, c.refusal})
			o.Registry = &Registry{}
			p := run(t, o, 1)
			time.Sleep(5 * time.Second)
			w.Down(publishtest.IP2)
			time.Sleep(2 * time.Second)
			for _, v := range w.Spec.Services {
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

// stopsAtType applies the changes of a write one by one, until it refuses one of a type.
type stopsAtType struct {
	*fake
	refused rota.Type
}

func (f stopsAtType) Write(ctx context.Context, b provider.Batch) (int, error) {
	n, i := len(b.Changes), slices.IndexFunc(b.Changes, func(c rota.Change) bool { return c.Key().Type == f.refused })
	if i < 0 {
		return f.fake.Write(ctx, b)
	}
	b.Changes = b.Changes[:i]
	if _, err := f.fake.Write(ctx, b); err != nil {
		return n, err
	}
	return n, &provider.Reason{Code: provider.CodeUnsupported, InDoubt: true, Text: "no"}
}

func TestRefusedTypeWithoutTransactions(t *testing.T) {
	for _, refused := range []rota.Type{rota.TypeHTTPS, rota.TypeSRV} {
		synctest.Test(t, func(t *testing.T) {
			f, w := newFake(t), publishtest.NewestState(t, fleet(80, nil, publishtest.IP1, publishtest.IP2)...).Up(publishtest.IP1, publishtest.IP2)
			f.caps.Atomic, f.caps.Batch, f.caps.Fence = false, 25, provider.FenceCompare
			w.Edit(publishtest.WithDerived)
			p := run(t, defaultOptions(w, stopsAtType{f, refused}), 1)
			time.Sleep(20 * time.Second)
			w.Down(publishtest.IP2)
			time.Sleep(2 * time.Second)
			for _, v := range w.Spec.Services {
				if a, code := f.data(string(v.Name), rota.TypeA), reasonCode(p.Publisher); len(a) != 1 || code != provider.CodeUnsupported {
					t.Fatalf("without %s: %s has %v, and the reason is %q", refused, v.Name, a, code)
				}
			}
		})
	}
}

// losesDefault is a DNS whose second write loses the variant for all other clients.
type losesDefault struct{ *fake }

func (f losesDefault) Write(ctx context.Context, b provider.Batch) (int, error) {
	if f.written() == 1 {
		c := b.Changes[0]
		others, _ := partition(c.New.Variants, func(v rota.Variant) bool { return v.Area == rota.AreaDefault })
		b.Changes = []rota.Change{{Old: c.Old, New: c.New.WithVariants(others)}}
	}
	return f.fake.Write(ctx, b)
}

func TestLostVariantIsRepairedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, w := newFake(t), publishtest.TwoSites(t)
		f.caps.Routes, f.caps.RouteLimits = true, routeLimits
		p := run(t, defaultOptions(w, losesDefault{f}), 1)
		time.Sleep(5 * time.Second)
		w.Down(publishtest.IP2)
		time.Sleep(time.Second)
		if z := p.Status().Zones[0]; len(z.Records[0].Variants) != 4 || z.Damage == nil {
			t.Errorf("%v, damage: %v", z.Records[0].Variants, z.Damage)
		}
	})
}
