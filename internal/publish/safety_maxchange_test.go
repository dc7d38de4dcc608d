package publish

import (
	"context"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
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

// A record that should have been added again and is not there still counts as removed.
func TestBudgetInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		addrs := []string{"192.0.2.1", "192.0.2.2", "192.0.2.3"}
		w := publishtest.NewSource(t, fleet(10, writtenLimit, addrs...)...).Up(addrs...)
		f := newFake(t)
		run(t, defaultOptions(w, f), 1)
		time.Sleep(time.Minute)
		w.Down(addrs[0])
		time.Sleep(10 * time.Second)
		f.set(func() { f.faults = []fault{failed} })
		w.Up(addrs[0])
		time.Sleep(50 * time.Millisecond)
		w.Down(addrs[0], addrs[1])
		time.Sleep(time.Minute)
		if n := strings.Count(f.dump(), "192.0.2."); n < 21 {
			t.Errorf("%d records are left, want at least 21 of 30", n)
		}
	})
}

// max_change belongs to the zone: a new leader continues with the same numbers, a plan shows them, and they end with
// time.
func TestBudgetSurvivesLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		addrs := []string{"192.0.2.1", "192.0.2.2", "192.0.2.3"}
		w := publishtest.NewSource(t, fleet(10, writtenLimit, addrs...)...).Up(addrs...)
		f := newFake(t)
		o := defaultOptions(w, f)
		var past []PastWrite
		o.Record = func(_ context.Context, p state.Published) error {
			past = append(past, PastWrite{time.Now(), p})
			return nil
		}
		o.Recent = func(rota.Name) []PastWrite { return slices.Clone(past) }
		records := func() int { return strings.Count(f.dump(), "192.0.2.") }
		a := run(t, o, 1)
		time.Sleep(time.Minute)
		w.Down(addrs[0])
		time.Sleep(time.Minute)
		if n := records(); n != 21 {
			t.Fatalf("%d records, want 21 of 30", n)
		}
		s := a.Status().Zones[0]
		if len(s.Held) != 1 || s.Reasons[0].Code != provider.CodeHeld || s.Drift != 1 {
			t.Errorf("status %+v", s)
		}
		for leading := range 2 {
			p, err := a.Plan(t.Context())
			if err != nil || len(p.Zones[0].Changes) != 0 || len(p.Zones[0].Held) != 1 || p.Zones[0].Held[0].Why != s.Held[0].Why {
				t.Errorf("plan %+v, %v, want what the status says: %+v", p, err, s.Held)
			}
			if leading == 0 {
				a.stop()
			}
		}
		run(t, o, 2)
		time.Sleep(time.Minute)
		if n := records(); n != 21 {
			t.Errorf("a new leader leaves %d records", n)
		}
		w.Order(state.Instruction{Verb: state.VerbApply, Names: []rota.Name{s.Held[0].Change.Key().Name}})
		time.Sleep(2 * time.Second)
		if n := records(); n != 20 {
			t.Errorf("after apply there are %d records", n)
		}
		w.Down(addrs[1])
		time.Sleep(time.Minute)
		if n := records(); n != 19 {
			t.Errorf("with nothing left to spend there are %d records, want only those of the released name to go", n)
		}
		time.Sleep(10 * time.Minute)
		if n := records(); n != 14 {
			t.Errorf("ten minutes later there are %d records, want 30 %% less than 19 and rounded up", n)
		}
		w.Up(addrs[0])
		time.Sleep(time.Minute)
		if n := records(); n != 21 {
			t.Errorf("what came back is not spent: %d records, want 30 - 9", n)
		}
	})
}

// TestBudgetOracle changes a zone by random verdicts, edits and time, and counts the removals itself. At each write,
// automation must not have removed more than its share of the records, and all endpoints that are up must be
// published. The default limit has no share for these removals: it must hold none back at a name that has a working endpoint.
func TestBudgetOracle(t *testing.T) {
	const services, each = 5, 4
	addr := func(i, j int) string { return fmt.Sprintf("192.0.2.%d", i*16+j+1) }
	property.Check(t, func(rt *rapid.T) {
		isWritten := rapid.IntRange(0, 2).Draw(rt, "written") > 0
		share := rota.DefaultMaxChange().Share
		if isWritten {
			share = rapid.SampledFrom([]float64{0.1, 0.3, 0.5}).Draw(rt, "share")
		}
		steps := rapid.SliceOfN(rapid.Custom(func(rt *rapid.T) [3]int {
			return [3]int{rapid.IntRange(0, 4).Draw(rt, "what"), rapid.IntRange(0, services*each-1).Draw(rt, "which"), rapid.IntRange(0, 200).Draw(rt, "s")}
		}), 1, 40).Draw(rt, "steps")
		synctest.Test(t, func(t *testing.T) {
			var all []rota.Service
			var pool []string
			for i := range services {
				var addrs []string
				for j := range each {
					addrs = append(addrs, addr(i, j))
				}
				pool = append(pool, addrs...)
				v := publishtest.Service(fmt.Sprintf("s%d.example.test", i), addrs...)
				v.Safety.MaxChange = rota.MaxChange{Share: share, Per: 10 * time.Minute, MinRecords: 10}
				v.Safety.MaxChangeSet = isWritten
				all = append(all, v)
			}
			f := newFake(t)
			w := publishtest.NewSource(t, all...).Up(pool...)
			down := map[string]bool{}
			left := map[string]time.Time{}
			f.allowed = func(c rota.Change) error {
				for _, x := range c.Removed() {
					left[x] = time.Now()
				}
				for _, x := range c.Added() {
					delete(left, x)
				}
				held := map[string]bool{}
				for k, set := range f.zone {
					for _, x := range set.Data {
						held[x] = k.Type == rota.TypeA
					}
				}
				out := 0
				for x, at := range left {
					if time.Since(at) < 10*time.Minute {
						out++
						held[x] = true
					}
				}
				base := 0
				for _, address := range held {
					if address {
						base++
					}
				}
				if isWritten && len(c.Removed()) > 0 && base >= 10 && out > max(1, int(math.Floor(share*float64(base)+1e-9))) {
					return fmt.Errorf("%d of at most %d records are out after %v", out, base, c)
				}
				alive := 0
				for _, x := range c.New.Data {
					if !down[x] {
						alive++
					}
				}
				if i := slices.IndexFunc(pool, func(a string) bool {
					return !down[a] && strings.HasPrefix(string(c.Key().Name), fmt.Sprintf("s%d.", slices.Index(pool, a)/each)) && !slices.Contains(c.New.Data, a)
				}); i >= 0 {
					return fmt.Errorf("%v leaves out %s, which is up", c, pool[i])
				}
				if len(c.New.Data) == 0 {
					return fmt.Errorf("%v is empty", c)
				}
				return nil
			}
			isUpAt := func(name rota.Name) bool {
				isUp := func(e rota.Endpoint) bool { return !down[e.Address.String()] }
				return slices.ContainsFunc(w.State().Service(name).Endpoints, isUp)
			}
			p := run(t, defaultOptions(w, f), 1)
			time.Sleep(time.Minute)
			for _, s := range steps {
				a := pool[s[1]]
				switch s[0] {
				case 0, 1, 2:
					f.set(func() { down[a] = true })
					w.Down(a)
				case 3:
					w.Up(a)
					synctest.Wait()
					f.set(func() { delete(down, a) })
				}
				time.Sleep(time.Duration(s[2]) * time.Second)
				synctest.Wait()
				for _, h := range p.Status().Zones[0].Held {
					if !isWritten && isUpAt(h.Change.Key().Name) {
						t.Errorf("the default limit holds back %v", h.Change)
					}
				}
			}
			time.Sleep(3 * time.Hour)
			synctest.Wait()
			for i := range services {
				var up []string
				for j := range each {
					if !down[addr(i, j)] {
						up = append(up, addr(i, j))
					}
				}
				slices.Sort(up)
				if got := f.data(fmt.Sprintf("s%d.example.test.", i), rota.TypeA); len(up) > 0 && !slices.Equal(got, up) || len(got) == 0 {
					t.Errorf("s%d is %v in the end, the stored records say %v", i, got, up)
				}
			}
			if s := p.Status().Zones[0]; len(s.Held) > 0 {
				t.Errorf("still held: %v", s.Held)
			}
		})
		if t.Failed() {
			rt.Fatalf("share %v, written: %v, steps %v", share, isWritten, steps)
		}
	})
}

// What a limit holds goes as soon as the limit lets it: the time alone is enough, and so is a person's word.
func TestHeldGoesInTime(t *testing.T) {
	addrs := []string{"192.0.2.1", "192.0.2.2", "192.0.2.3"}
	for name, x := range map[string]struct {
		then func(*publishtest.Source)
		wait time.Duration
	}{
		"time": {func(*publishtest.Source) {}, 10*time.Minute - 32*time.Second},
		"a drain": {func(w *publishtest.Source) {
			w.Say(rota.EndpointID{Service: "s09.example.test.", Address: netip.MustParseAddr(addrs[0])}, rota.ActionDrain)
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCounted(t)
				w := publishtest.NewSource(t, fleet(10, writtenLimit, addrs...)...).Up(addrs...)
				o := defaultOptions(w, c)
				o.ReadEvery = time.Hour
				o.FixedReadEvery = true // otherwise the nine removed records cause reads
				run(t, o, 1)
				time.Sleep(time.Minute)
				w.Down(addrs[0])
				time.Sleep(30 * time.Second)
				if n := strings.Count(c.dump(), addrs[0]); n != 1 {
					t.Fatalf("%d records are held, want 1", n)
				}
				c.count("example.test.")
				x.then(w)
				time.Sleep(x.wait)
				if n := c.count("example.test."); x.wait > 0 && n != [2]int{} {
					t.Errorf("%v reads and writes while it was held", n)
				}
				time.Sleep(3 * time.Second)
				if n := strings.Count(c.dump(), addrs[0]); n != 0 {
					t.Errorf("%d records are still held", n)
				}
			})
		})
	}
}

// A restart does not fill the budget again: whoever is looked at first, and however long it takes to find the zone of each name.
func TestBudgetAfterRestart(t *testing.T) {
	for _, first := range []int{0, 3} { // whose record is held, and whose left
		for _, zone := range []rota.Name{"example.test.", ""} { // configured, and to be found
			t.Run(fmt.Sprintf("service %d is looked at first, zone %q", first, zone), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var services []rota.Service
					var all []string
					for i := range 4 {
						var addrs []string
						for j := range 3 {
							addrs = append(addrs, fmt.Sprintf("192.0.2.%d", 10*i+j+10))
						}
						v := fleet(i+1, writtenLimit, addrs...)[i]
						v.Zone = zone
						services, all = append(services, v), append(all, addrs...)
					}
					w := publishtest.NewSource(t, services...).Up(all...)
					f := newFake(t)
					o := defaultOptions(w, f)
					var past []PastWrite
					o.Record = func(_ context.Context, p state.Published) error {
						past = append(past, PastWrite{time.Now(), p})
						return nil
					}
					o.Recent = func(rota.Name) []PastWrite { return slices.Clone(past) }
					p := run(t, o, 1)
					time.Sleep(time.Minute)
					for i := range 4 {
						w.Down(all[3*(3-i)])
						time.Sleep(10 * time.Second)
					}
					p.stop()
					before := f.dump()
					if n := strings.Count(before, "192.0.2."); n != 9 || !strings.Contains(before, all[0]) {
						t.Fatalf("%d records are left, want 9 of 12, and %s among them: %s", n, all[0], before)
					}
					var looked atomic.Bool
					o.UnconfirmedEndpoints = func(n rota.Name) (out []netip.Addr) {
						if !looked.Load() && n != services[first].Name {
							for _, a := range all {
								out = append(out, netip.MustParseAddr(a))
							}
						}
						return out
					}
					o.Backend = slowFinder{f}
					w.Reported(1)
					run(t, o, 2)
					for range 2 {
						time.Sleep(2 * time.Minute)
						if now := f.dump(); now != before {
							t.Errorf("after the restart the DNS says\n%s\nbefore it\n%s", now, before)
						}
						looked.Store(true)
					}
				})
			})
		}
	}
}

// slowFinder takes its time to find the zone of a name.
type slowFinder struct{ *fake }

func (s slowFinder) Zone(ctx context.Context, n rota.Name) (rota.Name, error) {
	time.Sleep(15 * time.Second)
	return s.fake.Zone(ctx, n)
}
