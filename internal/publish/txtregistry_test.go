package publish

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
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

func (f *fake) put(name string, t rota.Type, data ...string) {
	f.set(func() {
		f.zone[rota.Key{Name: rota.Name(name), Type: t}] = rota.RRset{Name: rota.Name(name), Type: t, TTL: 30, Data: data}
	})
}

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

// One installation hands a zone over to another while records change. Never do both write, no name loses its
// addresses, and no record exists twice.
func TestHandOver(t *testing.T) {
	for _, named := range []bool{false, true} { // by an offer, or by naming who holds it
		t.Run(fmt.Sprint("named ", named), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pool := []string{"192.0.2.1", "192.0.2.2", "192.0.2.3"}
				f := newFake(t)
				wa := publishtest.NewSource(t, publishtest.Service("www.example.test", pool...), publishtest.Service("app.example.test", pool...)).Up(pool...)
				wb := publishtest.NewSource(t, publishtest.Service("www.example.test", pool...), publishtest.Service("app.example.test", pool...)).Up(pool...)
				f.allowed = func(c rota.Change) error {
					if len(c.New.Data) == 0 {
						return fmt.Errorf("%v is emptied", c)
					}
					return nil
				}
				oa, ob := registered(wa, f), registered(wb, f)
				ob.Owner = func() string { return "other" }
				a := run(t, oa, 1)
				time.Sleep(time.Second)
				b := run(t, ob, 1)
				time.Sleep(time.Minute)
				if c := reasonCode(b.Publisher); c != provider.CodeConflict {
					t.Fatalf("the second installation says %q", c)
				}
				up := true
				load := func(d time.Duration) {
					for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(700 * time.Millisecond) {
						if up = !up; up {
							wa.Up(pool[0])
							wb.Up(pool[0])
						} else {
							wa.Down(pool[0])
							wb.Down(pool[0])
						}
					}
				}
				load(10 * time.Second)
				if named {
					wb.Order(state.Instruction{Verb: state.VerbImport, Publisher: publishtest.Publisher, Zone: "example.test.", From: "somebody"})
					load(10 * time.Second)
					if c := reasonCode(b.Publisher); c != provider.CodeConflict {
						t.Errorf("who names another takes over: %q", c)
					}
				} else {
					wa.Order(state.Instruction{Verb: state.VerbRelease, Publisher: publishtest.Publisher, Zone: "example.test.", To: "other"})
					load(10 * time.Second)
					if c := reasonCode(a.Publisher); c != provider.CodeReleased {
						t.Errorf("who released says %q", c)
					}
					writes := f.written()
					load(time.Minute)
					if f.written() != writes {
						t.Error("somebody writes to a zone that is only offered")
					}
					if r := b.Status().Zones[0].Reasons[0]; !strings.Contains(r.Error(), "offers the zone to this installation") {
						t.Errorf("the other one says %v", r)
					}
					// Restarts and new leaders keep silent.
					a.stop()
					a = run(t, oa, 2)
					load(time.Minute)
					if f.written() != writes {
						t.Error("a new leader writes to a released zone")
					}
				}
				wb.Order(state.Instruction{Verb: state.VerbImport, Publisher: publishtest.Publisher, Zone: "example.test.", From: "test"})
				load(20 * time.Second)
				if f := b.Status().Zones[0]; !strings.HasPrefix(f.Fence, "owner=other ") || len(f.Reasons) > 0 {
					t.Errorf("after the import: %+v", f)
				}
				if c := reasonCode(a.Publisher); named && c != provider.CodeConflict || !named && c != provider.CodeReleased {
					t.Errorf("the first installation says %q", c)
				}
				f.set(func() {
					owner := ""
					for _, b := range f.writes {
						fence, err := provider.ParseFence(b.Fence.New)
						if err != nil || owner == "other" && fence.Owner != "other" {
							t.Errorf("%v wrote after the hand-over: %v", fence, err)
						}
						owner = fence.Owner
					}
					for k, s := range f.zone {
						if k.Type == rota.TypeTXT && (len(s.Data) != 1 || !strings.Contains(s.Data[0], "owner=other")) {
							t.Errorf("%v", s)
						}
					}
				})
				wb.Down(pool[1])
				time.Sleep(3 * time.Second)
				if slices.Contains(f.data("www.example.test.", rota.TypeA), pool[1]) {
					t.Error("the new owner does not keep the zone")
				}
			})
		})
	}
}

// An interrupted take-over continues by itself, or with its instruction.
func TestHandOverIsCutOff(t *testing.T) {
	const zone = "example.test."
	for _, x := range []struct {
		name     string
		offer    string
		formerly []string
		from     string
		heals    bool
	}{
		{"offered", "b", nil, "", true},
		{"renamed", "", []string{"a"}, "", true},
		{"named", "", nil, "a", true},
		{"nobody asked", "", nil, "", false},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				old := provider.Fence{Owner: "a", Epoch: 3, By: "00", Offer: x.offer}
				both := old.RRset(zone)
				both.Data = append(both.Data, old.Take("b", 1).RRset(zone).Data...)
				slices.Sort(both.Data)
				f := newFake(t, both)
				w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1")).Up("192.0.2.1")
				if x.from != "" {
					w.Order(state.Instruction{Verb: state.VerbImport, From: x.from})
				}
				o := defaultOptions(w, f)
				o.Owner, o.FormerOwners = named("b"), func() []string { return x.formerly }
				p := run(t, o, 1)
				time.Sleep(time.Minute)
				got := f.data("_rota.example.test.", rota.TypeTXT)
				if healed := len(got) == 1 && strings.Contains(got[0], "owner=b ") && len(f.dump()) > 2; healed != x.heals {
					t.Errorf("%v, zone %v", got, f.dump())
				}
				if c := reasonCode(p.Publisher); x.heals == (c == provider.CodeConflict) {
					t.Errorf("it says %q", c)
				}
			})
		})
	}
}

// If two installations each get an import for the same zone, each takes it once. The later instruction wins.
func TestHandOverThereAndBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		wa := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1")).Up("192.0.2.1")
		wb := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.2")).Up("192.0.2.2")
		oa, ob := defaultOptions(wa, f), defaultOptions(wb, f)
		oa.Owner, ob.Owner = named("a"), named("b")
		run(t, oa, 1)
		time.Sleep(time.Minute)
		b := run(t, ob, 1)
		wb.Order(state.Instruction{Verb: state.VerbImport, From: "a"})
		time.Sleep(time.Minute)
		if got := f.data("www.example.test.", rota.TypeA); !slices.Equal(got, []string{"192.0.2.2"}) {
			t.Fatalf("after the import www is %v", got)
		}
		wa.Order(state.Instruction{Verb: state.VerbImport, From: "b"})
		time.Sleep(10 * time.Second)
		for range 8 {
			if got := f.data("www.example.test.", rota.TypeA); !slices.Equal(got, []string{"192.0.2.1"}) {
				t.Fatalf("after it was taken back www is %v", got)
			}
			time.Sleep(time.Minute)
		}
		if c := reasonCode(b.Publisher); c != provider.CodeConflict {
			t.Errorf("who lost the zone says %q", c)
		}
	})
}

// watched is a fake that checks the zone between two writes.
type watched struct {
	*fake
	look func(b provider.Batch)
}

func (w watched) Write(ctx context.Context, b provider.Batch) (int, error) {
	n, err := w.fake.Write(ctx, b)
	w.set(func() { w.look(b) })
	return n, err
}

// After random instructions, changes of the leader and faults of the DNS, no name loses its records, each RRset of
// rota has its registry record unless the zone is being released, and released zones are not written. At the end all
// records are right.
func TestOracleOfInstructions(t *testing.T) {
	property.Check(t, func(rt *rapid.T) {
		steps := rapid.SliceOfN(rapid.Custom(func(rt *rapid.T) [3]int {
			return [3]int{rapid.IntRange(0, 9).Draw(rt, "what"), rapid.IntRange(0, 9).Draw(rt, "which"), rapid.IntRange(0, 5000).Draw(rt, "ms")}
		}), 1, 25).Draw(rt, "steps")
		playInstructions(t, steps)
		if t.Failed() {
			rt.Fatalf("steps %v", steps)
		}
	})
}

// A write that takes the zone can arrive after the zone was released. The fence is then back, and rota removes it again.
func TestLateFenceInAReleasedZone(t *testing.T) {
	playInstructions(t, [][3]int{
		{8, 0, 4000},      // release
		{4, int(late), 0}, // the next write is delayed
		{9, 0, 5000},      // import
		{8, 0, 5000},      // release
		{5, 0, 1},         // the delayed write arrives
		{6, 0, 5000},      // another leader
	})
}

// playInstructions checks the rules of TestOracleOfInstructions. A step is an action, its argument, and a pause in ms.
func playInstructions(t *testing.T, steps [][3]int) {
	pool := []string{"192.0.2.1", "192.0.2.2", "192.0.2.3"}
	names := []rota.Name{"app.example.test.", "www.example.test."}
	synctest.Test(t, func(t *testing.T) {
		var services []rota.Service
		for _, n := range names {
			v := publishtest.Service(n.Short(), pool...)
			v.Safety.OnAllDown, v.Safety.Fallback = rota.OnAllDownFallback, "sorry.example.test."
			v.Safety.MaxChange = rota.MaxChange{Share: 0.5, Per: 20 * time.Second, MinRecords: 1}
			services = append(services, v)
		}
		w := publishtest.NewSource(t, services...).Up(pool...)
		var asked, given bool // the zone is to be given up, and is
		struck := false       // records of the registry may be gone for that
		f := newFake(t)
		hasFence := func() bool { return len(f.zone[provider.FenceKey("example.test.")].Data) > 0 }
		back := watched{f, func(b provider.Batch) {
			if given {
				t.Errorf("a write to a zone that was given up: %v", b)
			}
			removesFence := len(b.Fence.New.Data) == 0
			given = asked && removesFence && !hasFence()
			bare := false
			for _, n := range names {
				answers := 0
				for _, at := range []rota.Type{rota.TypeA, rota.TypeCNAME} {
					s := f.zone[rota.Key{Name: n, Type: at}]
					answers += min(len(s.Data), 1)
					key, err := registry{prefix: DefaultPrefix, zone: b.Zone}.key(rota.Key{Name: n, Type: at})
					if err != nil || len(s.Data) > 0 && len(f.zone[key].Data) == 0 {
						bare = true
					}
				}
				if answers != 1 && len(f.writes) > 1 {
					t.Errorf("%s has %d kinds of answers after %v", n, answers, b.Changes)
				}
			}
			if bare && !struck {
				t.Errorf("an RRset has no record that says whose it is: %v", b.Changes)
			}
			struck = struck && (asked || bare)
		}}
		var past []PastWrite
		o := registered(w, back)
		o.Record = func(_ context.Context, p state.Published) error {
			past = append(past, PastWrite{time.Now(), p})
			return nil
		}
		o.Recent = func(rota.Name) []PastWrite { return slices.Clone(past) }
		p := run(t, o, 1)
		time.Sleep(2 * time.Second)
		term := uint64(1)
		for _, s := range steps {
			switch a := pool[s[1]%len(pool)]; s[0] {
			case 0, 1:
				w.Down(a)
			case 2:
				w.Up(a)
			case 3:
				w.Down(pool...)
			case 4:
				f.set(func() { f.faults = append(f.faults, fault(s[1]%7)) })
			case 5:
				synctest.Wait()
				f.release()
				f.set(func() { given = given && !hasFence() }) // a late fence must be removed again
			case 6:
				p.stop()
				term++
				p = run(t, o, term)
			case 7:
				w.Order(state.Instruction{Verb: state.VerbRefresh, Names: names[s[1]%2:][:1]})
			case 8:
				synctest.Wait() // the publisher may still be following an import of the same instant
				f.set(func() { asked, struck = true, true })
				w.Order(state.Instruction{Verb: state.VerbRelease})
			case 9:
				f.set(func() { asked, given = false, false })
				w.Order(state.Instruction{Verb: state.VerbImport})
			}
			time.Sleep(time.Duration(s[2]) * time.Millisecond)
		}
		f.set(func() { f.faults, asked, given = nil, false, false })
		w.Order(state.Instruction{Verb: state.VerbImport})
		w.Up(pool...)
		time.Sleep(5 * time.Minute)
		f.release()
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		for _, n := range names {
			if got := f.data(string(n), rota.TypeA); !slices.Equal(got, pool) {
				t.Errorf("%s is %v", n, got)
			}
		}
		if s := p.Status().Zones[0]; len(s.Reasons) > 0 || s.Drift != 0 || len(f.zone) != 5 {
			t.Errorf("%d RRsets, reasons %v, drift %d", len(f.zone), s.Reasons, s.Drift)
		}
	})
}

// Each installation may take a released zone, and an import takes it back.
func TestRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
		p := run(t, defaultOptions(w, f), 1)
		time.Sleep(time.Minute)
		w.Order(state.Instruction{Verb: state.VerbRelease, Publisher: publishtest.Publisher, Zone: "example.test."})
		time.Sleep(time.Second)
		f.set(func() { f.tries = nil })
		w.Down("192.0.2.1")
		w.ChangeSpec(func(s *rota.Spec) { s.Services = nil })
		time.Sleep(time.Hour)
		f.set(func() {
			if len(f.tries) > 0 || len(f.zone) != 1 {
				t.Errorf("%d writes to a released zone, which holds %v", len(f.tries), f.zone)
			}
		})
		if plan, err := p.Plan(t.Context()); err != nil || len(plan.Zones) != 1 || plan.Zones[0].Reasons[0].Code != provider.CodeReleased || len(plan.Zones[0].Changes) > 0 {
			t.Errorf("plan %+v, %v", plan, err)
		}
		w.ChangeSpec(func(s *rota.Spec) {
			s.Services = []rota.Service{publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")}
		})
		w.Up("192.0.2.1", "192.0.2.2").Down("192.0.2.1")
		w.Order(state.Instruction{Verb: state.VerbImport, Publisher: publishtest.Publisher, Zone: "example.test."})
		time.Sleep(2 * time.Second)
		if got := f.data("www.example.test.", rota.TypeA); !slices.Equal(got, []string{"192.0.2.2"}) {
			t.Errorf("after the import it has %v", got)
		}
	})
}

// A refresh adds the new records first, and removes old ones when the new ones are visible. A new leader may repeat
// it, which does no harm.
func TestRefresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2"), publishtest.Service("app.example.test", "192.0.2.1")).Up("192.0.2.1", "192.0.2.2")
		p := run(t, registered(w, f), 1)
		time.Sleep(time.Minute)
		f.put("www.example.test.", rota.TypeA, "203.0.113.1")
		f.put("app.example.test.", rota.TypeA, "203.0.113.1")
		f.set(func() { f.writes = nil })
		w.Order(state.Instruction{Verb: state.VerbRefresh, Names: []rota.Name{"www.example.test."}})
		time.Sleep(time.Second)
		f.set(func() {
			var got []string
			for _, b := range f.writes {
				got = append(got, fmt.Sprint(b.Changes))
			}
			want := []string{
				"[www.example.test A +192.0.2.1 +192.0.2.2]",
				"[app.example.test A -203.0.113.1 +192.0.2.1 www.example.test A -203.0.113.1]",
			}
			if !slices.Equal(got, want) {
				t.Errorf("writes %q, want %q", got, want)
			}
		})
		w.Down("192.0.2.1")
		time.Sleep(2 * time.Second)
		if n := f.written(); n != 3 {
			t.Errorf("%d writes, want the order to count once", n)
		}
		p.stop()
		run(t, registered(w, f), 2)
		time.Sleep(time.Minute)
		if n := f.written(); n != 3 {
			t.Errorf("%d writes, want none by a new leader", n)
		}
	})
}

// After rota apply the zone is read at once, even during a long pause.
func TestApplyLooksAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1")).Up("192.0.2.1")
		f.dark = true
		run(t, defaultOptions(w, f), 1)
		time.Sleep(10 * time.Minute)
		f.set(func() { f.dark, f.reads = false, 0 })
		w.Order(state.Instruction{Verb: state.VerbApply})
		time.Sleep(time.Millisecond)
		synctest.Wait()
		if got := f.data("www.example.test.", rota.TypeA); len(got) != 1 {
			t.Errorf("it has %v after %d reads", got, f.reads)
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
