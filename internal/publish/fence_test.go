package publish

import (
	"context"
	"errors"
	"fmt"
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

// If two nodes of one installation lead, the later one wins. The earlier one stops unless it can confirm that it
// leads.
func TestFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
		o := defaultOptions(w, f)
		deposed := errors.New("not the leader")
		var over atomic.Bool
		o.Confirm = func(_ context.Context, term uint64) error {
			if over.Load() || term != 4 {
				return deposed
			}
			return nil
		}
		a := run(t, o, 4)
		time.Sleep(time.Second)
		over.Store(true)
		b := run(t, defaultOptions(w, f), 4)
		time.Sleep(time.Second)
		w.Down("192.0.2.2")
		time.Sleep(3 * time.Second)
		<-a.done
		if !errors.Is(a.err, provider.ErrFenced) || !errors.Is(a.err, deposed) {
			t.Errorf("A ended with %v", a.err)
		}
		if s := b.Status(); len(s.Zones[0].Reasons) > 0 || !strings.Contains(s.Zones[0].Fence, "epoch=5 ") {
			t.Errorf("B stands at %+v", s)
		}
		if s := a.Status(); s.Leading {
			t.Error("A says that it leads")
		}
		// What A sent is worth nothing, even where the records are as they were then.
		f.set(func() {
			for _, old := range f.capture[:len(f.capture)-1] {
				if err := f.apply(old); !errors.Is(err, provider.ErrChanged) {
					t.Errorf("replay of %v: %v", old.Changes, err)
				}
			}
		})
	})
}

// P20. After a process was stopped for some time, it writes nothing until it has confirmed once that it still leads.
func TestP20_LeadershipAfterAStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		w := publishtest.NewSource(t, publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")).Up("192.0.2.1", "192.0.2.2")
		o := defaultOptions(w, f)
		deposed := errors.New("not the leader")
		var lapses, asked atomic.Uint64
		var over atomic.Bool
		o.CountLongStops = lapses.Load
		o.Confirm = func(context.Context, uint64) error {
			asked.Add(1)
			if over.Load() {
				return deposed
			}
			return nil
		}
		p := run(t, o, 4)
		changes := func(what string, change func(...string) *publishtest.Source, addr string, times uint64) {
			t.Helper()
			before := asked.Load()
			n := f.written()
			change(addr)
			time.Sleep(10 * time.Second)
			if f.written() == n {
				t.Errorf("%s: nothing was written: %v", what, p.Status().Zones[0].Reasons)
			}
			if got := asked.Load() - before; got != times {
				t.Errorf("%s: leadership was confirmed %d times, want %d", what, got, times)
			}
		}
		time.Sleep(time.Second)
		changes("nothing happened", w.Down, "192.0.2.2", 0)
		lapses.Add(3)
		changes("after a stop", w.Up, "192.0.2.2", 1)
		changes("and no more", w.Down, "192.0.2.2", 0)
		lapses.Add(1)
		over.Store(true)
		n := f.written()
		w.Up("192.0.2.2")
		select {
		case <-p.done:
		case <-time.After(time.Minute):
			t.Fatal("it goes on")
		}
		if f.written() != n || !errors.Is(p.err, provider.ErrFenced) || !errors.Is(p.err, deposed) {
			t.Errorf("who was deposed meanwhile wrote %d times and ended with %v", f.written()-n, p.err)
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
