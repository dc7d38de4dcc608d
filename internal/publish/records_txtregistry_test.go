package publish

import (
	"fmt"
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

func TestRegistryKey(t *testing.T) {
	for _, c := range []struct {
		zone, name rota.Name
		typ        rota.Type
		want       rota.Name // "": none
	}{
		{"example.org.", "www.example.org.", rota.TypeA, "_rota.a-www.example.org."},
		{"example.org.", "www.example.org.", rota.TypeAAAA, "_rota.aaaa-www.example.org."},
		{"example.org.", "www.example.org.", rota.TypeCNAME, "_rota.cname-www.example.org."},
		{"example.org.", "*.example.org.", rota.TypeA, "_rota.a-*.example.org."},
		{"example.org.", "a-b.c.example.org.", rota.TypeA, "_rota.a-a-b.c.example.org."},
		{"example.org.", "example.org.", rota.TypeA, "_rota.a-_apex.example.org."},
		{"example.org.", rota.Name(strings.Repeat("x", 62) + ".example.org."), rota.TypeA, ""},
	} {
		g := registry{on: true, prefix: DefaultPrefix, zone: c.zone}
		k := rota.Key{Name: c.name, Type: c.typ}
		got, err := g.key(k)
		if (err != nil) != (c.want == "") || err == nil && got != (rota.Key{Name: c.want, Type: rota.TypeTXT}) {
			t.Errorf("%v: %v, %v, want %v", k, got, err, c.want)
		}
		if err == nil && (!got.Name.In(c.zone) || g.subject(got) != c.name) {
			t.Errorf("%v speaks of %v, want %v", got, g.subject(got), c.name)
		}
		if g.subject(k) != c.name || g.subject(provider.FenceKey(c.zone)) != "_rota."+c.zone {
			t.Errorf("%v is taken for a registry record", k)
		}
	}
}

func TestOwnershipRecordOfAWildcard(t *testing.T) {
	const wildcard = "*.apps.example.test."
	for refusesStar, mark := range map[bool]string{
		false: "_rota.a-*.apps.example.test.",
		true:  "_rota.a-_wildcard.apps.example.test.",
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t)
			f.caps.RefusesStarInLabel = refusesStar
			w := publishtest.NewSource(t, publishtest.Service(wildcard, "192.0.2.1", "192.0.2.2"))
			w.Up("192.0.2.1", "192.0.2.2")
			o := registered(w, f)
			run(t, o, 1)
			time.Sleep(time.Minute)
			w.Down("192.0.2.1")
			time.Sleep(time.Minute)
			if len(f.data(mark, rota.TypeTXT)) != 1 || !slices.Equal(f.data(wildcard, rota.TypeA), []string{"192.0.2.2"}) {
				t.Errorf("want the record %s and a failover, but the zone has\n%s", mark, f.dump())
			}
			if got := o.registry("example.test.").subject(rota.Key{Name: rota.Name(mark), Type: rota.TypeTXT}); got != wildcard {
				t.Errorf("%s belongs to %s, want %s", mark, got, wildcard)
			}
		})
	}
}

func TestOwnershipRecordWithAStar(t *testing.T) {
	const wildcard, starred = "*.apps.example.test.", "_rota.a-*.apps.example.test."
	const replaced = "_rota.a-_wildcard.apps.example.test."
	const self, other = "self", "other"
	for name, c := range map[string]struct {
		owners  map[string]string // by the name of the registry record
		blocker string            // the record that the reason names; empty: the wildcard fails over
	}{
		"rota's record":                 {owners: map[string]string{starred: self}},
		"another owner's record":        {owners: map[string]string{starred: other}, blocker: starred},
		"no record":                     {blocker: replaced},
		"another owner has taken over":  {owners: map[string]string{starred: self, replaced: other}, blocker: replaced},
		"rota has taken over the owner": {owners: map[string]string{starred: other, replaced: self}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake(t)
				f.caps.RefusesStarInLabel = true
				f.put(wildcard, rota.TypeA, "192.0.2.1", "192.0.2.2")
				w := publishtest.NewSource(t, publishtest.Service(wildcard, "192.0.2.1", "192.0.2.2"))
				o := registered(w, f)
				for record, owner := range c.owners {
					if owner == self {
						owner = o.Owner()
					}
					f.put(record, rota.TypeTXT, labels{labelOwner: owner}.text())
				}
				w.Up("192.0.2.2").Down("192.0.2.1")
				run(t, o, 1)
				time.Sleep(time.Minute)

				failedOver := slices.Equal(f.data(wildcard, rota.TypeA), []string{"192.0.2.2"})
				if failedOver != (c.blocker == "") {
					t.Errorf("failed over: %v; the zone has\n%s", failedOver, f.dump())
				}
				plan, _ := New(o).Plan(t.Context())
				if reasons := fmt.Sprint(plan.Zones[0].Reasons); !strings.Contains(reasons, strings.TrimSuffix(c.blocker, ".")) {
					t.Errorf("the reasons do not name %s: %s", c.blocker, reasons)
				}
			})
		})
	}
}

// The former owner's record with the star stays for ever, but rota removes its own record during a fallback.
func TestImportedWildcardReturnsFromItsFallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const wildcard = "*.apps.example.test."
		f := newFake(t)
		f.caps.RefusesStarInLabel = true
		f.put(wildcard, rota.TypeA, "192.0.2.9")
		f.put("_rota.a-"+wildcard, rota.TypeTXT, labels{labelOwner: "other"}.text())
		w := publishtest.NewSource(t, publishtest.WithFallback(publishtest.Service(wildcard, "192.0.2.1")))
		expect := func(when string, addresses ...string) {
			t.Helper()
			time.Sleep(time.Hour)
			if !slices.Equal(f.data(wildcard, rota.TypeA), addresses) {
				t.Fatalf("%s, the zone has\n%s", when, f.dump())
			}
		}
		w.Up("192.0.2.1")
		run(t, registered(w, f), 1)
		expect("before the import", "192.0.2.9")
		w.Order(state.Instruction{Verb: state.VerbImport, From: "other"})
		expect("after the import", "192.0.2.1")
		w.Down("192.0.2.1")
		expect("during the fallback")
		w.Up("192.0.2.1")
		expect("after the return", "192.0.2.1")
	})
}

func TestLabels(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{`"heritage=external-dns,external-dns/owner=me,external-dns/resource=ingress/default/x"`, "me"},
		{`"heritage=external-dns,external-dns/owner=me,external-dns/version=2,external-dns/resource="`, "me"},
		{`"heritage=external-dns," "external-dns/owner=me"`, "me"},
		{`heritage=external-dns,external-dns/owner=me`, "me"},
		{`"heritage=external-dns"`, ""},
		{`"external-dns/owner=me,heritage=external-dns"`, "not a registry"},
		{`"heritage=other,external-dns/owner=me"`, "not a registry"},
		{`"v=spf1 -all"`, "not a registry"},
		{`"heritage=external-dns,nonsense"`, "not a registry"},
		{`"3vbc0dsjF+/encrypted=="`, "not a registry"},
		{`"heritage=external-dns,external-dns/owner=a\"b\\c,x=1"`, `a"b\c`},
	} {
		text, want := c.text, c.want
		l, ok := labelsOf(rota.RRset{Data: []string{text}})
		got := l[labelOwner]
		if !ok {
			got = "not a registry"
		}
		if got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
		if back, ok2 := labelsOf(rota.RRset{Data: []string{l.text()}}); ok && (!ok2 || fmt.Sprint(back) != fmt.Sprint(l)) {
			t.Errorf("%s comes back as %v", text, back)
		}
	}
	if _, ok := labelsOf(rota.RRset{Data: []string{`"heritage=external-dns"`, `"heritage=external-dns"`}}); ok {
		t.Error("two records are one registry")
	}
}

func FuzzLabels(f *testing.F) {
	f.Add(`"heritage=external-dns,external-dns/owner=me,external-dns/resource=rota/www.example.org"`)
	f.Add(`"heritage=external-dns," "a=\065\"\\"`)
	f.Fuzz(func(t *testing.T, data string) {
		l, ok := labelsOf(rota.RRset{Data: []string{data}})
		if !ok {
			return
		}
		if back, ok := labelsOf(rota.RRset{Data: []string{l.text()}}); !ok || fmt.Sprint(back) != fmt.Sprint(l) {
			t.Errorf("%q reads as %v and comes back as %v", data, l, back)
		}
	})
}

const ourText = `"heritage=external-dns,external-dns/owner=test,external-dns/resource=rota/www.example.test"`

func registered(w *publishtest.Source, b provider.Backend) Options {
	o := defaultOptions(w, b)
	o.Registry = &Registry{}
	return o
}

// Each RRset has a record with its owner, which is written and removed with it. RRsets without one are not changed.
func TestRegistry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.put("mail.example.test.", rota.TypeA, "198.51.100.1")
		f.put("app.example.test.", rota.TypeA, "198.51.100.2")
		f.put("_rota.a-app.example.test.", rota.TypeTXT, `"heritage=external-dns,external-dns/owner=k8s,external-dns/resource=ingress/x,external-dns/team=blue"`)
		www := publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2", "2001:db8::1")
		www.Safety.OnAllDown, www.Safety.Fallback = rota.OnAllDownFallback, "sorry.example.test."
		w := publishtest.NewSource(t, www, publishtest.Service("mail.example.test", "192.0.2.1"), publishtest.Service("app.example.test", "192.0.2.1"))
		w.Up("192.0.2.1", "192.0.2.2", "2001:db8::1")
		p := run(t, registered(w, f), 1)
		time.Sleep(time.Minute)
		want := func(when string, ours ...string) {
			t.Helper()
			var got []string
			f.set(func() {
				for k, s := range f.zone {
					if strings.HasSuffix(string(k.Name), "www.example.test.") {
						got = append(got, k.Name.Short()+" "+k.Type.String()+" "+strings.Join(s.Data, " "))
					}
				}
			})
			slices.Sort(got)
			slices.Sort(ours)
			if !slices.Equal(got, ours) {
				t.Errorf("%s: there is\n%s\nwant\n%s", when, strings.Join(got, "\n"), strings.Join(ours, "\n"))
			}
		}
		txt := func(typ string) string { return "_rota." + typ + "-www.example.test TXT " + ourText }
		want("first", "www.example.test A 192.0.2.1 192.0.2.2", "www.example.test AAAA 2001:db8::1", txt("a"), txt("aaaa"))
		f.set(func() {
			if len(f.writes) != 1 {
				t.Errorf("%d writes, want all in one", len(f.writes))
			}
			var order []string
			for _, c := range f.writes[0].Changes {
				order = append(order, c.Key().String())
			}
			if got := strings.Join(order, ", "); got != "_rota.a-www.example.test TXT, _rota.aaaa-www.example.test TXT, www.example.test A, www.example.test AAAA" {
				t.Errorf("written in the order %s", got)
			}
		})
		if got := f.data("mail.example.test.", rota.TypeA); !slices.Equal(got, []string{"198.51.100.1"}) {
			t.Errorf("mail is %v", got)
		}
		if r := fmt.Sprint(p.Status().Zones[0].Reasons); strings.Count(r, "is not touched") != 2 || !strings.Contains(r, `belongs to "k8s"`) || !strings.Contains(r, "no registry record says that it is rota's (_rota.a-mail.example.test TXT)") {
			t.Errorf("reasons %s", r)
		}

		// Somebody edits our record: labels that are not rota's stay.
		f.put("_rota.a-www.example.test.", rota.TypeTXT, `"heritage=external-dns,external-dns/owner=test,external-dns/resource=service/y,external-dns/team=red"`)
		time.Sleep(time.Minute + time.Second)
		if got := f.data("_rota.a-www.example.test.", rota.TypeTXT)[0]; got != `"heritage=external-dns,external-dns/owner=test,external-dns/resource=rota/www.example.test,external-dns/team=red"` {
			t.Errorf("the edited record is now %s", got)
		}
		f.put("_rota.a-www.example.test.", rota.TypeTXT, ourText)

		w.Down("192.0.2.1", "192.0.2.2", "2001:db8::1")
		time.Sleep(2 * time.Second)
		want("fallback", "www.example.test CNAME sorry.example.test.", txt("cname"))
		f.set(func() {
			last := f.writes[len(f.writes)-1].Changes
			if first := last[0].Key().String(); first != "_rota.cname-www.example.test TXT" || !strings.HasPrefix(last[len(last)-1].Key().String(), "_rota.a") {
				t.Errorf("written in the order %v", last)
			}
		})
		w.Up("192.0.2.1", "192.0.2.2", "2001:db8::1")
		time.Sleep(time.Minute)

		// A person gives rota what nobody owns, then what the other one has.
		w.Order(state.Instruction{Verb: state.VerbImport, Publisher: publishtest.Publisher, Zone: "example.test."})
		time.Sleep(2 * time.Second)
		if got := f.data("mail.example.test.", rota.TypeA); !slices.Equal(got, []string{"192.0.2.1"}) {
			t.Errorf("after the import mail is %v", got)
		}
		if got := f.data("app.example.test.", rota.TypeA); !slices.Equal(got, []string{"198.51.100.2"}) {
			t.Errorf("an import that does not name the owner took app: %v", got)
		}
		w.Order(state.Instruction{Verb: state.VerbImport, Publisher: publishtest.Publisher, Zone: "example.test.", From: "k8s", Names: []rota.Name{"app.example.test."}})
		time.Sleep(2 * time.Second)
		if got := f.data("_rota.a-app.example.test.", rota.TypeTXT); len(got) != 1 || !strings.Contains(got[0], "owner=test,external-dns/resource=rota/app.example.test,external-dns/team=blue") {
			t.Errorf("after the import the registry says %v", got)
		}
		if s := p.Status().Zones[0]; len(s.Reasons) > 0 {
			t.Errorf("reasons %v", s.Reasons)
		}

		// Released: the addresses stay, what says that they are ours goes.
		w.Order(state.Instruction{Verb: state.VerbRelease, Publisher: publishtest.Publisher, Zone: "example.test."})
		time.Sleep(time.Minute)
		want("released", "www.example.test A 192.0.2.1 192.0.2.2", "www.example.test AAAA 2001:db8::1")
		f.set(func() {
			for k := range f.zone {
				if k.Type == rota.TypeTXT {
					t.Errorf("%v is still there", k)
				}
			}
		})
		if c := reasonCode(p.Publisher); c != provider.CodeReleased {
			t.Errorf("it says %q", c)
		}
	})
}

// If the DNS refuses a registry record, its RRset is not written, because it would have no owner.
func TestRegistryRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.poison = "_rota.a-s3.example.test."
		f.caps.Batch = 3
		var services []rota.Service
		for i := range 9 {
			services = append(services, publishtest.Service(fmt.Sprintf("s%d.example.test", i), "192.0.2.1"))
		}
		p := run(t, registered(publishtest.NewSource(t, services...).Up("192.0.2.1"), f), 1)
		time.Sleep(time.Minute)
		f.set(func() {
			if len(f.zone) != 8*2+1 {
				t.Errorf("%d RRsets, want eight with their records and the fence", len(f.zone))
			}
		})
		if r := p.Status().Zones[0].Reasons; len(r) != 1 || r[0].Name != "s3.example.test." {
			t.Errorf("reasons %v", r)
		}
	})
}

// A CNAME replaces the records of a name only if all of them belong to rota.
func TestTakeoverNeedsAll(t *testing.T) {
	v := publishtest.Service("www.example.test", "192.0.2.1", "2001:db8::1")
	v.Safety.OnAllDown, v.Safety.Fallback = rota.OnAllDownFallback, "sorry.example.test."
	w := publishtest.NewSource(t, v).Up("192.0.2.1", "2001:db8::1").Down("192.0.2.1", "2001:db8::1")
	d := desire{
		state: w.State(), wants: slices.Collect(w.State().Wants(publishtest.Publisher)),
		registry: registry{on: true, prefix: DefaultPrefix, zone: "example.test.", owner: "test", ttl: 60},
	}
	have := provider.Reading{Sets: []rota.RRset{
		{Name: "www.example.test.", Type: rota.TypeA, TTL: 30, Data: []string{"192.0.2.1"}},
		{Name: "www.example.test.", Type: rota.TypeAAAA, TTL: 30, Data: []string{"2001:db8::1"}},
	}}
	for _, owned := range []string{"a", "aaaa"} {
		ours := rota.RRset{Name: rota.Name("_rota." + owned + "-www.example.test."), Type: rota.TypeTXT, TTL: 60, Data: []string{
			labels{labelOwner: "test", labelResource: "rota/www.example.test"}.text(),
		}}
		have.Sets = append(have.Sets, ours)
		p := d.decide("example.test.", have, removals{}, time.Now())
		last := owned == "aaaa" // then all are
		if takes := len(p.Changes) > 0; takes != last || last == (len(p.Reasons) > 0) || !last && p.Reasons[0].Code != provider.CodeNotOwned {
			t.Errorf("with the record of %s: %v, %v", owned, p.Changes, p.Reasons)
		}
	}
}
