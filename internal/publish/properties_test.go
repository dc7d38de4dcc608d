package publish

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// TestOracle runs a publisher with random events, faults and edits. A simple model, which does not use selections or
// plans, computes which records may and must exist.
func TestOracle(t *testing.T) {
	pool := []string{"192.0.2.1", "192.0.2.2", "192.0.2.3", "2001:db8::1", "2001:db8::2"}
	property.Check(t, func(rt *rapid.T) {
		steps := rapid.SliceOfN(rapid.Custom(func(rt *rapid.T) [3]int {
			return [3]int{rapid.IntRange(0, 7).Draw(rt, "what"), rapid.IntRange(0, 9).Draw(rt, "which"), rapid.IntRange(0, 5000).Draw(rt, "ms")}
		}), 1, 25).Draw(rt, "steps")
		isDefault := rapid.Bool().Draw(rt, "default of on_all_down") // The default lets dead IPv6 addresses leave.
		synctest.Test(t, func(t *testing.T) {
			other := rota.RRset{Name: "other.example.test.", Type: rota.TypeA, TTL: 9, Data: []string{"198.51.100.1"}}
			beside := rota.RRset{Name: "www.example.test.", Type: rota.TypeTXT, TTL: 9, Data: []string{`"mine"`}}
			f := newFake(t, other, beside)
			f.allowed = func(c rota.Change) error {
				if c.Key().Name != "www.example.test." || c.Key().Type != rota.TypeA && c.Key().Type != rota.TypeAAAA {
					return fmt.Errorf("a foreign RRset is changed: %v", c)
				}
				mayBeEmpty := isDefault && c.Key().Type == rota.TypeAAAA
				if len(c.New.Data) == 0 && !mayBeEmpty {
					return fmt.Errorf("an RRset is emptied: %v", c)
				}
				for _, d := range c.New.Data {
					if !slices.Contains(pool, d) {
						return fmt.Errorf("an address that is not configured: %v", c)
					}
				}
				return nil
			}
			www := publishtest.Service("www.example.test", pool...)
			if !isDefault {
				www.Safety.OnAllDown = rota.OnAllDownWrittenKeep
			}
			w := publishtest.NewSource(t, www).Up(pool...)
			p := run(t, defaultOptions(w, f), 1)
			time.Sleep(2 * time.Second)
			stored := map[string]bool{}
			for _, a := range pool {
				stored[a] = true
			}
			for _, s := range steps {
				a := pool[s[1]%len(pool)]
				switch s[0] {
				case 0, 1:
					w.Down(a)
					stored[a] = false
				case 2, 3:
					w.Up(a)
					stored[a] = true
				case 4:
					f.set(func() { f.faults = append(f.faults, fault(s[1]%7)) })
				case 5:
					f.set(func() { f.dark = s[1]%2 == 0 })
				case 6:
					f.release()
				case 7:
					f.set(func() {
						f.zone[rota.Key{Name: "www.example.test.", Type: rota.TypeA}] = rota.RRset{
							Name: "www.example.test.", Type: rota.TypeA, TTL: 77, Data: []string{"203.0.113.1"},
						}
					})
				}
				time.Sleep(time.Duration(s[2]) * time.Millisecond)
			}
			f.set(func() { f.dark, f.faults = false, nil })
			time.Sleep(3 * time.Minute)
			w.Apply(state.Event{Kind: state.EventTick}) // as a leader does, so that a panic can end
			f.release()
			time.Sleep(2 * time.Minute)
			synctest.Wait()
			for t4, family := range map[rota.Type][]string{rota.TypeA: pool[:3], rota.TypeAAAA: pool[3:]} {
				var up []string
				for _, a := range family {
					if stored[a] {
						up = append(up, a)
					}
				}
				got := f.data("www.example.test.", t4)
				isWrong := len(up) > 0 && !slices.Equal(got, up)
				mayBeEmpty := isDefault && t4 == rota.TypeAAAA
				if isWrong || len(got) == 0 && !mayBeEmpty {
					t.Errorf("%v is %v, the stored records say %v", t4, got, up)
				}
			}
			f.set(func() {
				if !f.zone[other.Key()].Equal(other) || !f.zone[beside.Key()].Equal(beside) {
					t.Error("foreign records changed")
				}
			})
			if s := p.Status().Zones[0]; len(s.Reasons) > 0 || s.Drift != 0 {
				t.Errorf("status %+v", s)
			}
		})
		if t.Failed() {
			rt.Fatalf("steps %v", steps)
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

// A zone follows random states. The guard never has to refuse a plan, a name loses its last record only if that is configured, and what is written
// is what State.Records has, from which rota's own name server answers.
func TestPlansOfRandomStates(t *testing.T) {
	testhelp.NoRace(t)
	t.Run("plain", func(t *testing.T) { checkRandomPlans(t, randomstate.Walk, provider.Capabilities{}) })
	t.Run("steered", func(t *testing.T) { checkRandomPlans(t, randomstate.WalkSteered, provider.Capabilities{}) })
	t.Run("routed", func(t *testing.T) {
		checkRandomPlans(t, randomstate.WalkSteered, provider.Capabilities{Routes: true, RouteLimits: routeLimits})
	})
}

func checkRandomPlans(t *testing.T, walk func(*rapid.T, func(*state.State)), caps provider.Capabilities) {
	property.Check(t, func(t *rapid.T) {
		zone := index{}
		walk(t, func(st *state.State) {
			if rapid.IntRange(0, 3).Draw(t, "the publisher misses this state") == 3 {
				return
			}
			d := desire{state: st, caps: caps, wants: adaptWants(caps, st, slices.Collect(st.Wants(randomstate.Publisher))), unconfirmed: map[rota.Name][]netip.Addr{}}
			d.place = st.Catalog().SiteMap().OfPublisher(randomstate.Publisher)
			if rapid.IntRange(0, 3).Draw(t, "a new leader") == 3 {
				for _, v := range st.ServiceList().Services() {
					for _, e := range v.Endpoints {
						if rapid.Bool().Draw(t, "unconfirmed") {
							d.unconfirmed[v.Name] = append(d.unconfirmed[v.Name], e.Address)
						}
					}
				}
			}
			var have provider.Reading
			for _, k := range d.keysToRead() {
				for _, k := range []rota.Key{k, {Name: k.Name, Type: rota.TypeCNAME}} { // as Reading promises
					if len(zone[k].Data) > 0 {
						have.Sets = append(have.Sets, zone[k])
					}
				}
			}
			p := d.decide("example.org.", have, removals{}, st.At())
			for _, r := range p.Reasons {
				if r.Code == provider.CodeGuard {
					t.Fatalf("%s: %s", r.Name, r.Text)
				}
			}
			answered := map[rota.Name]bool{}
			for _, c := range p.Changes {
				answered[c.Key().Name] = zone.answers(c.Key().Name)
			}
			for _, c := range p.Changes {
				zone[c.Key()] = c.New
				checkVariants(t, c.New)
			}
			for _, v := range st.ServiceList().Services() {
				endpoints := slices.ContainsFunc(v.Endpoints, func(e rota.Endpoint) bool { return e.Address.Zone() == "" })
				if answered[v.Name] && !zone.answers(v.Name) && endpoints && v.Safety.OnAllDown != rota.OnAllDownNone {
					t.Fatalf("%v was emptied by %v", v.Name, p.Changes)
				}
				if v.Records != nil && len(zone[rota.Key{Name: v.Name, Type: rota.TypeCNAME}].Data) > 0 && len(zone[rota.Key{Name: v.Name, Type: rota.TypeHTTPS}].Data) > 0 {
					t.Fatalf("%v has HTTPS beside a CNAME after %v", v.Name, p.Changes)
				}
				if !caps.Routes && !slices.ContainsFunc(p.Reasons, func(r *provider.Reason) bool { return r.Name == v.Name || r.Name == "" }) {
					checkHasRecords(t, zone, st.RecordsFor(v.Name, d.place), v.Policy)
				}
			}
		})
	})
}

// checkHasRecords checks that a zone has those RRsets that other name servers have to get.
func checkHasRecords(t *rapid.T, zone index, records selection.Records, policy rota.Policy) {
	for _, set := range records {
		if set.Basis != selection.BasisProven || set.Former != nil {
			continue
		}
		got, want := zone[set.Key].Data, set.OfSide(selection.SideRest).Data() // a partial shift needs weights
		if set.Type == rota.TypeCNAME {
			policy.Answers = 1
		}
		if len(got) < min(len(want), policy.MaxInAnswer()) || slices.ContainsFunc(got, func(d string) bool { return !slices.Contains(want, d) }) {
			t.Fatalf("%v has %v, want %v", set.Key, got, want)
		}
	}
}

// routeLimits are those of a DNS whose only regions are in the US.
var routeLimits = &provider.RouteLimits{
	HasArea: func(a rota.Area) bool {
		return a.ContinentCode() != "" || !strings.Contains(string(a), "-") || strings.HasPrefix(string(a), "US-")
	},
	Variants: 100, Records: 200, SRVRecords: func(int) int { return 200 },
}

// checkVariants checks that all clients get records, and none gets several CNAMEs.
func checkVariants(t *rapid.T, s rota.RRset) {
	severalCNAMEs := func(data []string) bool { return len(data) > 1 && s.Type == rota.TypeCNAME }
	wrong := func(v rota.Variant) bool { return len(v.Data) == 0 || severalCNAMEs(v.Data) }
	if slices.ContainsFunc(s.Variants, wrong) || s.Variants == nil && severalCNAMEs(s.Data) || s.Variants != nil && !s.Equal(s.WithVariants(s.Variants)) ||
		hasAreas(s) && !slices.ContainsFunc(s.Variants, func(v rota.Variant) bool { return v.Area == rota.AreaDefault }) {
		t.Fatalf("%v has the variants %v", s, s.Variants)
	}
}
