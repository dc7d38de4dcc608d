package publish

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

const shop = "shop.example.test."

// readingNewNames returns a publisher that reads new names until the test ends.
func readingNewNames(t *testing.T, o Options) *Publisher {
	p := New(o)
	go p.ReadNewNames(t.Context())
	return p
}

// causesAfter lets a source ask for names, and returns why they still wait some time later.
func causesAfter(p *Publisher, wait time.Duration, source string, names ...NewName) (out []WaitCause) {
	p.JudgeNewNames(source, names, func() {})
	time.Sleep(wait)
	synctest.Wait()
	for _, w := range p.JudgeNewNames(source, names, func() {}) {
		out = append(out, w.Cause)
	}
	return out
}

func wantCauses(t *testing.T, when string, got []WaitCause, want ...WaitCause) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: names wait with %v, want %v", when, got, want)
	}
}

// scriptedReads is a DNS whose reads a test can delay or change.
type scriptedReads struct {
	*fake
	edit func(ctx context.Context, zone rota.Name, r *provider.Reading)
}

func (b scriptedReads) Read(ctx context.Context, zone rota.Name, keys []rota.Key) (provider.Reading, error) {
	for _, k := range keys { // as the contract of Read says
		keys = append(keys, rota.Key{Name: k.Name, Type: rota.TypeCNAME})
	}
	r, err := b.fake.Read(ctx, zone, keys)
	if b.edit != nil {
		b.edit(ctx, zone, &r)
	}
	return r, err
}

func TestNewNameDestroysNoRecord(t *testing.T) {
	type records = map[rota.Type][]string
	own, foreign := records{rota.TypeA: {"192.0.2.1"}}, records{rota.TypeA: {"192.0.2.50"}}
	discover := func(w *publishtest.Source, d rota.Discovered) {
		d.Source = "earlier"
		w.Apply(state.Event{Kind: state.EventDiscover, Discovered: &d})
	}
	exists := func(w *publishtest.Source) {
		discover(w, rota.Discovered{Services: []rota.Service{publishtest.Service(shop, "192.0.2.50")}})
	}
	imports := func(names ...rota.Name) func(*publishtest.Source) {
		return func(w *publishtest.Source) { w.Order(state.Instruction{Verb: state.VerbImport, Names: names}) }
	}
	proxy := func(isOn bool) func(*Options) {
		return func(o *Options) { o.ProxiesNew = func(nameIsProxied bool) bool { return isOn || nameIsProxied } }
	}
	registry := func(o *Options) { o.Registry = &Registry{} }
	for name, c := range map[string]struct {
		records records
		before  func(*publishtest.Source)
		options func(*Options)
		proxied bool
		blocked *provider.Reason
		want    WaitCause
	}{
		"a free name":                {},
		"only a TXT record":          {records: records{rota.TypeTXT: {`"x"`}}},
		"an endpoint":                {records: own},
		"the fallback":               {records: records{rota.TypeCNAME: {"sorry.test."}}},
		"a CNAME to its host":        {records: records{rota.TypeCNAME: {"lb.test."}}},
		"an address of its host":     {records: records{rota.TypeA: {"192.0.2.9"}}},
		"another address":            {records: foreign, want: WaitForeign},
		"a pool with an endpoint":    {records: records{rota.TypeA: {"192.0.2.1", "192.0.2.50"}}, want: WaitForeign},
		"another IP version":         {records: records{rota.TypeAAAA: {"2001:db8::1"}}, want: WaitForeign},
		"another CNAME":              {records: records{rota.TypeCNAME: {"pages.test."}}, want: WaitForeign},
		"a service":                  {records: foreign, before: exists},
		"its import":                 {records: foreign, before: imports(shop)},
		"an import of another name":  {records: foreign, before: imports("mail.example.test."), want: WaitForeign},
		"an import of only the zone": {records: foreign, before: imports(), want: WaitForeign},
		"the registry protects it":   {records: foreign, options: registry},
		"a failed query":             {blocked: &provider.Reason{Code: provider.CodeServfail, Transient: true}, want: WaitUnreadable},
		"routing records":            {blocked: &provider.Reason{Code: provider.CodeUnsupported}},
		"a leftover": {records: foreign, before: func(w *publishtest.Source) {
			exists(w)
			discover(w, rota.Discovered{Gone: []rota.Name{shop}})
		}},

		"the proxy is missing":         {proxied: true, options: proxy(false), want: WaitProxy},
		"an import adds no proxy":      {proxied: true, options: proxy(false), before: imports(shop), want: WaitProxy},
		"the registry adds no proxy":   {proxied: true, options: func(o *Options) { proxy(false)(o); registry(o) }, want: WaitProxy},
		"a CNAME that has to go":       {proxied: true, options: proxy(false), records: records{rota.TypeCNAME: {"lb.test."}}, want: WaitProxy},
		"a CNAME that rota writes":     {proxied: true, options: proxy(false), records: records{rota.TypeCNAME: {"sorry.test."}}},
		"an address that may go":       {proxied: true, options: proxy(false), records: foreign, want: WaitProxy},
		"an imported address may go":   {proxied: true, options: proxy(false), records: foreign, before: imports(shop), want: WaitProxy},
		"the proxy is on":              {proxied: true, options: proxy(true)},
		"the name has a record":        {proxied: true, options: proxy(false), records: own},
		"the proxied name exists":      {proxied: true, options: proxy(false), before: exists},
		"the provider has no proxy":    {proxied: true},
		"the name asks for no proxy":   {options: proxy(false)},
		"the proxy protects no record": {proxied: true, options: proxy(true), records: foreign, want: WaitForeign},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, w := newFake(t), publishtest.NewSource(t)
				for typ, data := range c.records {
					f.put(shop, typ, data...)
				}
				if c.before != nil {
					c.before(w)
				}
				o := defaultOptions(w, scriptedReads{f, func(_ context.Context, _ rota.Name, r *provider.Reading) {
					r.Blocked = map[rota.Name]*provider.Reason{shop: c.blocked}
				}})
				o.LookUp = func(context.Context, rota.Name) []string { return []string{"192.0.2.9"} }
				if c.options != nil {
					c.options(&o)
				}
				v := publishtest.Service(shop, "192.0.2.1", "192.0.2.2")
				v.Zone, v.Safety.Fallback, v.ByName = "", "sorry.test.", []rota.Endpoint{{Name: "lb.test."}}
				n := NewNameOf(&v)
				n.Proxied = c.proxied
				p := readingNewNames(t, o)
				var want []WaitCause
				if c.want != "" {
					want = append(want, c.want)
				}
				wantCauses(t, "of a source", causesAfter(p, 0, "k8s", n), want...)
				var ofHost []WaitCause
				for _, wait := range p.JudgeHost(t.Context(), "host", []NewName{n}) {
					ofHost = append(ofHost, wait.Cause)
				}
				wantCauses(t, "of a host", ofHost, want...)
			})
		})
	}
}

func TestRecordsOfAFamilyWithoutEndpoints(t *testing.T) {
	const own4, own6, other4, other6 = "192.0.2.1", "2001:db8::1", "192.0.2.50", "2001:db8::50"
	for name, c := range map[string]struct {
		endpoints, records []string
		change             func(*rota.Service)
		ofOtherCluster     []string
		former             string // the endpoint of a removed service with the name
		lacksProxy         bool
		inUse              string // the records that the advice lists; empty: the name does not wait
	}{
		"AAAA beside an endpoint":    {endpoints: []string{own4}, records: []string{own4, other6}},
		"A beside an endpoint":       {endpoints: []string{own6}, records: []string{other4, own6}},
		"AAAA beside a leftover":     {endpoints: []string{own4}, records: []string{other4, other6}, former: other4},
		"only AAAA":                  {endpoints: []string{own4}, records: []string{other6}, inUse: other6},
		"a pool":                     {endpoints: []string{own4}, records: []string{own4, other4, other6}, inUse: other4},
		"endpoints of both families": {endpoints: []string{own4, own6}, records: []string{own4, other6}, inUse: other6},
		"another cluster has IPv6":   {endpoints: []string{own4}, records: []string{own4, other6}, ofOtherCluster: []string{own6}, inUse: other6},
		"the proxy would be missing": {endpoints: []string{own4}, records: []string{own4, other6}, lacksProxy: true, inUse: other6},
		"a fallback": {
			endpoints: []string{own4}, records: []string{own4, other6}, inUse: other6,
			change: func(v *rota.Service) { *v = publishtest.WithFallback(*v) },
		},
		"a host name as target": {
			endpoints: []string{own4}, records: []string{own4, other6}, inUse: other6,
			change: func(v *rota.Service) { v.ByName = []rota.Endpoint{{Name: "lb.test."}} },
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, w := newFake(t), publishtest.NewSource(t)
				for _, data := range c.records {
					typ := rota.AddressType(netip.MustParseAddr(data))
					f.put(shop, typ, append(f.data(shop, typ), data)...)
				}
				if c.former != "" {
					services := []rota.Service{publishtest.Service(shop, c.former)}
					for _, d := range []rota.Discovered{{Source: "old", Services: services}, {Source: "old", Gone: []rota.Name{shop}}} {
						w.Apply(state.Event{Kind: state.EventDiscover, Discovered: &d})
					}
				}
				o := defaultOptions(w, f)
				o.ProxiesNew = func(nameIsProxied bool) bool { return nameIsProxied }
				p := readingNewNames(t, o)
				causesAfter(p, time.Second, "other", NewName{Name: shop, Data: c.ofOtherCluster})

				v := publishtest.Service(shop, c.endpoints...)
				if c.change != nil {
					c.change(&v)
				}
				n := NewNameOf(&v)
				n.Proxied = c.lacksProxy
				causesAfter(p, time.Second, "k8s", n)
				waits := p.JudgeNewNames("k8s", []NewName{n}, func() {})
				switch {
				case c.inUse == "" && len(waits) > 0:
					t.Errorf("the name waits: %v", waits)
				case c.inUse != "" && (len(waits) != 1 || !strings.Contains(waits[0].Text, "("+c.inUse+")")):
					t.Errorf("the waits are %v, want one for the record %s", waits, c.inUse)
				}
			})
		})
	}
}

func TestSecondFamilyDestroysNoRecord(t *testing.T) {
	const own4, own6, other4, other6 = "192.0.2.1", "2001:db8::1", "192.0.2.50", "2001:db8::50"
	discover := func(w *publishtest.Source, addresses ...string) {
		d := rota.Discovered{Source: "k8s", Services: []rota.Service{publishtest.Service(shop, addresses...)}}
		w.Apply(state.Event{Kind: state.EventDiscover, Discovered: &d})
	}
	for name, c := range map[string]struct {
		a, aaaa []string
		before  func(*publishtest.Source)
		waits   bool
	}{
		"no record":                       {},
		"its own address":                 {aaaa: []string{own6}},
		"a record made by hand":           {aaaa: []string{other6}, waits: true},
		"such a record beside its own":    {aaaa: []string{own6, other6}, waits: true},
		"a former address of the other":   {a: []string{other4}},
		"the family has another endpoint": {aaaa: []string{other6}, before: func(w *publishtest.Source) { discover(w, own4, "2001:db8::2") }},
		"the family has had an endpoint": {aaaa: []string{other6}, before: func(w *publishtest.Source) {
			discover(w, own4, other6)
			discover(w, own4)
		}},
		"an import": {aaaa: []string{other6}, before: func(w *publishtest.Source) {
			w.Order(state.Instruction{Verb: state.VerbImport, Names: []rota.Name{shop}})
		}},
		"a configured name": {aaaa: []string{other6}, before: func(w *publishtest.Source) {
			w.ChangeSpec(func(s *rota.Spec) { s.Services = append(s.Services, publishtest.Service(shop, own4)) })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, w := newFake(t), publishtest.NewSource(t)
				f.put(shop, rota.TypeA, append(c.a, own4)...)
				if c.aaaa != nil {
					f.put(shop, rota.TypeAAAA, c.aaaa...)
				}
				discover(w, own4)
				if c.before != nil {
					c.before(w)
				}
				n := NewName{Name: shop, Data: []string{own4, own6}, Family: rota.TypeAAAA}
				p := readingNewNames(t, defaultOptions(w, f))
				var want []WaitCause
				if c.waits {
					want = append(want, WaitForeign)
				}
				wantCauses(t, "at first", causesAfter(p, 0, "k8s", n), want...)

				f.set(func() { clear(f.zone) })
				wantCauses(t, "after the records were deleted", causesAfter(p, 5*time.Minute, "k8s", n))
			})
		})
	}
}

func TestMissingZoneHoldsBackNoNameOfOwnServer(t *testing.T) {
	const elsewhere = "www.nozone.test."
	for name, c := range map[string]struct {
		name          string
		isOnOwnServer bool
		isDown        bool
		want          []WaitCause
	}{
		"no zone":                      {name: elsewhere, isOnOwnServer: true},
		"no zone, and no other server": {name: elsewhere, want: []WaitCause{WaitUnreadable}},
		"the DNS is down":              {name: shop, isOnOwnServer: true, isDown: true, want: []WaitCause{WaitUnreadable}},
		"the zone has the name":        {name: shop, isOnOwnServer: true, want: []WaitCause{WaitForeign}},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t)
			f.put(shop, rota.TypeA, "192.0.2.50")
			f.set(func() { f.dark = c.isDown })
			p := readingNewNames(t, defaultOptions(publishtest.NewSource(t), f))
			v := publishtest.Service(c.name, "192.0.2.1")
			v.Zone = ""
			if c.isOnOwnServer {
				v.Publish = append(v.Publish, rota.Embedded)
			}
			wantCauses(t, name, causesAfter(p, time.Second, "k8s", NewNameOf(&v)), c.want...)
		})
	}
}

// After a loss of the state, the zone has the fence of the old installation, and no service.
func TestPlanNamesTheOwnerOfAZoneWithoutServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		old := defaultOptions(publishtest.NewSource(t, publishtest.Service(shop, "192.0.2.50")).Up("192.0.2.50"), f)
		old.Owner = named("old")
		running := run(t, old, 1)
		time.Sleep(time.Minute)
		running.stop()

		w := publishtest.NewSource(t)
		p := readingNewNames(t, defaultOptions(w, f))
		wantPlan := func(when string, want ...string) {
			t.Helper()
			plan, err := p.Plan(t.Context())
			var got []string
			for _, z := range plan.Zones {
				got = append(got, z.Owner)
				for _, r := range z.Reasons {
					got = append(got, string(r.Code))
				}
			}
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%s: the plan has the owners and reasons %q, want %q; error: %v", when, got, want, err)
			}
		}
		causesAfter(p, time.Second, "k8s", NewName{Name: "free.example.test."}, NewName{Name: "www.nozone.test."})
		wantPlan("no name is in use")
		causesAfter(p, time.Second, "k8s", NewName{Name: shop, Data: []string{"192.0.2.1"}})
		wantPlan("a name is in use", "old", "conflict")
		w.Order(state.Instruction{Verb: state.VerbImport, Names: []rota.Name{shop}})
		wantPlan("only the name is imported", "old", "conflict")
		w.Order(state.Instruction{Verb: state.VerbImport, Names: []rota.Name{shop}, From: "old"})
		wantPlan("the zone is imported too", "old")

		causesAfter(p, state.DefaultInstruction+time.Minute, "k8s")
		wantPlan("the imports have expired")
		p.JudgeHost(t.Context(), "host", []NewName{{Name: shop}})
		wantPlan("a host was refused", "old", "conflict")
	})
}

func TestNewNameWaitsUntilItIsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.put(shop, rota.TypeA, "192.0.2.50")
		f.set(func() { f.dark = true })
		p := readingNewNames(t, defaultOptions(publishtest.NewSource(t), f))
		n := NewName{Name: shop, Data: []string{"192.0.2.1"}}
		var told atomic.Bool
		if waits := p.JudgeNewNames("k8s", []NewName{n}, func() { told.Store(true) }); len(waits) != 1 || waits[0].Cause != WaitUnread {
			t.Errorf("before the first read: %v", waits)
		}
		if synctest.Wait(); !told.Load() {
			t.Error("the source is not told of the read")
		}
		wantCauses(t, "the DNS is down", causesAfter(p, time.Hour, "k8s", n), WaitUnreadable)
		f.set(func() { f.dark = false })
		wantCauses(t, "the DNS is back", causesAfter(p, DefaultMaxBackoff, "k8s", n), WaitForeign)
		f.set(func() { f.dark = true })
		wantCauses(t, "the DNS is down again", causesAfter(p, 2*time.Minute, "k8s", n), WaitForeign)
		f.set(func() { f.dark = false; clear(f.zone) })
		wantCauses(t, "the record is gone", causesAfter(p, time.Minute, "k8s", n))

		causesAfter(p, 0, "k8s")
		f.set(func() { f.reads = 0 })
		time.Sleep(time.Hour)
		f.set(func() {
			if f.reads > 0 {
				t.Errorf("%d reads although no name waits", f.reads)
			}
		})
	})
}

// After the state was lost, the DNS has the addresses of all clusters that share a name.
func TestNewNameOfSeveralClusters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.put(shop, rota.TypeA, "192.0.2.1", "192.0.2.2")
		p := readingNewNames(t, defaultOptions(publishtest.NewSource(t), f))
		wantCauses(t, "one cluster", causesAfter(p, time.Second, "ams", NewName{Name: shop, Data: []string{"192.0.2.1"}}), WaitForeign)
		wantCauses(t, "both clusters", causesAfter(p, time.Second, "fra", NewName{Name: shop, Data: []string{"192.0.2.2"}}))
	})
}

// After an import, the node that has refused a host may never see that host again.
func TestRefusalEndsWhenItsHostIsRegistered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, w := newFake(t), publishtest.NewSource(t)
		w.ChangeSpec(func(s *rota.Spec) {
			publishers := []string{publishtest.Publisher}
			s.Registers = []rota.RegisterTemplate{{
				Name: "vm", HostName: "{id}-{service}", ServiceName: "{service}.example.test",
				HostRecord: "{host}.example.test", HostZone: "example.test.", HostPublish: publishers,
				Service: rota.Service{TTL: 60, Publish: publishers, Safety: rota.DefaultSafety()},
			}}
		})
		p := readingNewNames(t, defaultOptions(w, f))
		for _, host := range []string{"a-web", "b-web"} {
			name := host + ".example.test."
			f.put(name, rota.TypeA, "192.0.2.50")
			p.JudgeHost(t.Context(), host, []NewName{{Name: rota.Name(name)}})
		}
		host := rota.Registration{Template: "vm", Host: "a-web", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}}
		w.Apply(state.Event{Kind: state.EventRegister, Registrations: []rota.Registration{host}})
		if _, waits := p.WaitingNames(); len(waits) != 1 || waits[0].Name != "b-web.example.test." {
			t.Errorf("these names wait: %v; want only that of b-web", waits)
		}
	})
}

func TestSlowZoneDelaysNoOtherNewName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang := func(ctx context.Context, zone rota.Name, _ *provider.Reading) {
			if !provider.UrgencyOf(ctx).IsRoutine() {
				t.Error("the read may use up the requests that are reserved for failovers")
			}
			if zone == "slow.test." {
				<-ctx.Done()
			}
		}
		p := readingNewNames(t, defaultOptions(publishtest.NewSource(t), scriptedReads{newFake(t), hang}))
		names := []NewName{{Name: "www.slow.test.", Zone: "slow.test."}, {Name: "www.nozone.test."}, {Name: shop}}
		wantCauses(t, "together", causesAfter(p, 0, "k8s", names...), WaitUnread, WaitUnreadable)
		names = append(names, NewName{Name: "later.example.test."})
		wantCauses(t, "later", causesAfter(p, time.Second, "k8s", names...), WaitUnread, WaitUnreadable)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if waits := p.JudgeHost(ctx, "host", names[:1]); len(waits) != 1 {
			t.Errorf("a host gets a name that was not read: %v", waits)
		}
		if waits := p.JudgeHost(t.Context(), "host", names[1:2]); len(waits) != 0 {
			t.Errorf("a host is refused although the DNS has no zone for its name: %v", waits)
		}
	})
}

func TestNewNamesShareTheirReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		p := readingNewNames(t, defaultOptions(publishtest.NewSource(t), f))
		wantReads := func(when string, most int) {
			f.set(func() {
				if f.reads > most {
					t.Errorf("%s: %d reads, want at most %d", when, f.reads, most)
				}
				f.reads = 0
			})
		}
		var names []NewName
		for i := range 1000 {
			name := fmt.Sprintf("n%d.example.test.", i)
			f.put(name, rota.TypeA, "192.0.2.50")
			if names = append(names, NewName{Name: rota.Name(name)}); len(names)%10 == 0 {
				p.JudgeNewNames("k8s", names, func() {})
				time.Sleep(100 * time.Millisecond)
			}
		}
		if got := causesAfter(p, time.Second, "k8s", names...); len(got) != len(names) || slices.Contains(got, WaitUnread) {
			t.Errorf("names wait with %v", slices.Compact(got))
		}
		wantReads("while 1,000 names arrive in 10 seconds", 12)
		time.Sleep(10 * time.Minute)
		wantReads("while they wait for 10 minutes", 10)
	})
}

// An import does not remove a CNAME, so the advice for a CNAME is another.
func TestAdviceForForeignRecordsWorks(t *testing.T) {
	for _, c := range []struct {
		typ               rota.Type
		data, want, wrong string
	}{
		{rota.TypeA, "192.0.2.50", "rota import", "CNAME"},
		{rota.TypeCNAME, "pages.test.", "Replace the CNAME", "import"},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t)
			f.put(shop, c.typ, c.data)
			p := readingNewNames(t, defaultOptions(publishtest.NewSource(t), scriptedReads{fake: f}))
			names := []NewName{{Name: shop, Data: []string{"192.0.2.1"}}}
			waits := p.JudgeHost(t.Context(), "host", names)
			if len(waits) != 1 || !strings.Contains(waits[0].Text, c.want) || strings.Contains(waits[0].Text, c.wrong) {
				t.Errorf("%s: %v, want the advice %q", c.data, waits, c.want)
			}
			f.set(func() { clear(f.zone) })
			f.put(shop, rota.TypeA, "192.0.2.1")
			if waits := p.JudgeHost(t.Context(), "host", names); len(waits) > 0 {
				t.Errorf("%s was replaced: %v", c.data, waits)
			}
		})
	}
}
