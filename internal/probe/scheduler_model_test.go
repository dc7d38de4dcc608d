package probe

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// fakeEngine is an engine whose probes end when the test decides.
type fakeEngine struct {
	posted    []func()
	flying    []*entry
	jobs      map[*entry]job
	cancelled map[*entry]bool
	ended     []finishedProbe
	begun     func(rota.TargetID)
}

func (g *fakeEngine) post(f func()) { g.posted = append(g.posted, f) }

func (g *fakeEngine) start(e *entry, j job) bool {
	g.flying, g.jobs[e] = append(g.flying, e), j
	e.cancel = func() { g.cancelled[e] = true }
	g.begun(j.id)
	return true
}

func (g *fakeEngine) wait(int64) {}

func (g *fakeEngine) handleEvents() []finishedProbe {
	for len(g.posted) > 0 {
		f := g.posted[0]
		g.posted = g.posted[1:]
		f()
	}
	fs := g.ended
	g.ended = nil
	return fs
}

func (g *fakeEngine) close() {}

func (g *fakeEngine) watchConn(*keptConn) error { return nil }

// Random events in any order: targets are added, removed, added again during a probe, and become lazy; probes end in
// every way, watched connections end, the process pauses, and all targets fail. Each wanted target must be probed in
// time, by one probe at once, and no other target. The test has its own model of what is due.
func TestScheduleProbesEveryTarget(t *testing.T) {
	testhelp.Long(t)
	for seed := range uint64(40) {
		synctest.Test(t, func(t *testing.T) { probeEveryTarget(t, seed) })
	}
}

func probeEveryTarget(t *testing.T, seed uint64) {
	const all = 40
	r := rand.New(rand.NewPCG(seed, 7))
	p := New(Options{Log: slog.New(slog.DiscardHandler), Concurrency: 1 + r.IntN(all), History: 1 + r.IntN(50)})
	s := newScheduler(p, nil)
	g := &fakeEngine{jobs: map[*entry]job{}, cancelled: map[*entry]bool{}}
	s.engine, s.watcher = g, g
	pool := targets(all)
	timing := rota.Timing{
		Interval: 10 * time.Second, FastInterval: time.Second, SlowInterval: time.Minute, Timeout: time.Second, Rise: 2, Fall: 3, OK: 2,
	}
	for i := range pool {
		c := *pool[i].Check
		c.Timing, c.Watch = timing, i%2 == 0
		pool[i] = rota.NewTarget(pool[i].Address, c)
	}
	began := time.Now()
	now := func() time.Duration { return time.Since(began) }
	wanted := map[rota.TargetID]bool{} // whether it is lazy
	flying := map[rota.TargetID]int{}
	by := map[rota.TargetID]time.Duration{} // latest start, if a probe may start
	fail := func(format string, args ...any) {
		t.Fatalf("seed %d, after %v: %s", seed, now(), fmt.Sprintf(format, args...))
	}
	withoutEntry, byEdits := 0, seed%2 == 1
	const slack = 1.1
	due := func(id rota.TargetID, after time.Duration) {
		by[id] = now() + time.Duration(float64(after)*slack)
	}
	g.begun = func(id rota.TargetID) {
		if _, ok := wanted[id]; !ok {
			fail("%s is probed, and nobody wants it", id)
		}
		if flying[id]++; flying[id] > 1 {
			fail("%s is probed twice at once", id)
		}
		delete(by, id)
	}
	set := func(choose func(i int) (in, lazy bool)) {
		var ts []rota.Target
		next := map[rota.TargetID]bool{}
		for i, target := range pool {
			in, lazy := choose(i)
			if !in {
				continue
			}
			target.Lazy = lazy
			ts = append(ts, target)
			next[target.ID] = lazy
			was, known := wanted[target.ID]
			switch {
			case flying[target.ID] > 0: // end of its probe
			case !known:
				due(target.ID, timing.Interval)
			case was && !lazy:
				by[target.ID] = min(by[target.ID], now()+time.Duration(float64(timing.Interval)*slack))
			}
		}
		var edit state.TargetEdit
		for _, id := range slices.Sorted(maps.Keys(wanted)) {
			if _, ok := next[id]; !ok {
				delete(by, id)
				edit.Gone = append(edit.Gone, id)
			}
		}
		for _, target := range ts {
			if lazy, known := wanted[target.ID]; !known || lazy != target.Lazy {
				edit.Set = append(edit.Set, target)
			}
		}
		slices.SortFunc(edit.Set, func(a, b rota.Target) int { return cmp.Compare(a.ID, b.ID) })
		if wanted = next; byEdits {
			p.Edit(edit)
		} else {
			p.Set(ts)
		}
		s.engine.post(s.applyTargets)
	}
	end := func(e *entry) {
		id := g.jobs[e].id
		f := []finding{
			up("fine"), up("fine"), up("fine"), down(rota.ClassRefused, "refused"), down(rota.ClassRefused, "refused"),
			unknown(rota.ClassResource, "no memory"), draining("said"),
		}[r.IntN(7)]
		f.sure = f.sure || f.status == rota.Down && r.IntN(4) == 0
		if g.cancelled[e] {
			f = unknown(rota.ClassCancelled, "cancelled")
		}
		delete(g.jobs, e)
		delete(g.cancelled, e)
		e.cancel = nil
		flying[id]--
		if _, ok := wanted[id]; ok {
			due(id, timing.SlowInterval) // latest time: it may be lazy, or down for long
		}
		g.ended = append(g.ended, finishedProbe{e, &Trace{
			Target: id, Kind: rota.KindTCP, Started: time.Now().Add(-time.Millisecond),
			Observation: rota.Observation{Status: f.status, Class: f.class, Reason: f.reason, Sure: f.sure, At: time.Now()},
		}})
	}
	turn := func() {
		s.step(context.Background())
		s.handleFinished(g.handleEvents())
		rest := s.pacer
		for i := range s.list.len() {
			rest.addRate(s.list.plan(i), s.list.lazy(i), -1)
		}
		if max(rest.steadyRate, -rest.steadyRate) > 1e-6 {
			fail("the pacer's rate is wrong by %v", rest.steadyRate)
		}
	}
	set(func(int) (bool, bool) { return r.IntN(2) == 0, r.IntN(4) == 0 })
	g.posted = nil
	s.applyTargets()
	for range 1500 {
		switch r.IntN(14) {
		case 0:
			set(func(int) (bool, bool) { return r.IntN(3) > 0, r.IntN(4) == 0 })
		case 1: // all are removed and added again, whether the scheduler saw that or not
			keep, till := wanted, maps.Clone(by)
			set(func(int) (bool, bool) { return false, false })
			seen := r.IntN(2) == 0
			if seen {
				turn()
			}
			set(func(i int) (bool, bool) { lazy, in := keep[pool[i].ID]; return in, lazy })
			if !seen { // then nothing has changed
				by = till
			}
		case 2:
			for _, e := range s.list.entries {
				if e.state != nil && e.state.onDisconnect != nil && r.IntN(3) == 0 {
					e.state.onDisconnect()
				}
			}
		case 3: // a pause
			d := time.Duration(r.IntN(30)) * time.Second
			meant := s.now()
			time.Sleep(d)
			s.detectPause(meant)
			if d >= pauseThreshold {
				for id := range by { // probes that became due meanwhile are spread again
					if _, ok := s.list.find(id); ok {
						by[id] = max(by[id], now()+time.Duration(float64(timing.SlowInterval)*slack))
					}
				}
			}
		case 4, 5, 6:
			time.Sleep(time.Duration(r.Int64N(int64(2 * time.Second))))
		default:
			for range r.IntN(all) {
				if n := len(g.flying); n > 0 {
					i := r.IntN(n)
					e := g.flying[i]
					g.flying = append(g.flying[:i], g.flying[i+1:]...)
					end(e)
				}
			}
		}
		turn()
		for s.inFlight < p.concurrency && s.queue.first() <= s.now() {
			turn()
		}
		// Update the model.
		inFlight, hurrying := 0, 0
		for _, n := range flying {
			inFlight += n
		}
		if s.inFlight != inFlight {
			fail("%d in flight by the schedule, %d are", s.inFlight, inFlight)
		}
		if s.list.len() != len(wanted) {
			fail("%d targets, want %d", s.list.len(), len(wanted))
		}
		for _, e := range s.shown() {
			if e.fast {
				hurrying++
			}
			if e.inFlight != (flying[e.id()] > 0) {
				fail("%s: in flight is %v, and %d are", e.id(), e.inFlight, flying[e.id()])
			}
			if at, ok := by[e.id()]; !e.inFlight && (!ok || now() > at && s.inFlight < p.concurrency) {
				fail("%s should have been probed by %v; it is due at %v", e.id(), at, time.Duration(s.dueAt(e)))
			}
		}
		if s.pacer.fastTargets != hurrying {
			fail("%d hurry by the pace, %d do", s.pacer.fastTargets, hurrying)
		}
		if n := len(s.removedInFlight); n > inFlight {
			fail("%d leave, and %d are in flight", n, inFlight)
		}
		withoutEntry += s.list.len() - len(s.list.entries)
	}
	if withoutEntry == 0 {
		fail("every target always had an entry")
	}
	if got := p.Stats().InFlight; got != s.inFlight {
		fail("the counts say that %d are in flight, %d are", got, s.inFlight)
	}
	for len(g.flying) > 0 { // probes of removed targets end
		e := g.flying[0]
		g.flying = g.flying[1:]
		end(e)
	}
	s.handleFinished(g.handleEvents())
	if len(s.removedInFlight) != 0 {
		fail("%d leave for ever", len(s.removedInFlight))
	}
}
