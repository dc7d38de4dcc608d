package probe

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// shown returns the states of all targets in order, for reading. It makes no entries.
func (s *scheduler) shown() []*entry {
	var all []*entry
	for i := range s.list.len() {
		e := s.list.entry(i)
		if e == nil {
			e = &entry{entryState: s.list.restore(i, s.list.summaries[i])}
		}
		all = append(all, e)
	}
	return all
}

// entries returns the entries of all targets in order, for changing them.
func (s *scheduler) entries() []*entry {
	var all []*entry
	for i := range s.list.len() {
		all = append(all, s.list.needEntry(i))
	}
	return all
}

// dueAt returns the time of the next probe.
func (s *scheduler) dueAt(e *entry) int64 { return s.queue.due[e.place] }

// probeOnce runs the next probe of the only target, with this result.
func probeOnce(s *scheduler, random *rand.Rand, f finding) *entry {
	time.Sleep(time.Duration(s.queue.first() - s.now()))
	s.p.mu.Lock()
	e, _ := s.popDue(s.now())
	s.p.mu.Unlock()
	s.inFlight++
	e.inFlight = true
	began := time.Now()
	time.Sleep(time.Duration(1+random.IntN(50)) * time.Millisecond)
	s.handleFinished([]finishedProbe{{e, &Trace{Target: e.id(), Kind: rota.KindTCP, Started: began, Observation: rota.Observation{
		Status: f.status, Class: f.class, Reason: f.reason, Sure: f.sure, At: time.Now(), Took: time.Since(began),
	}}}})
	return e
}

// A target that is up needs no entry between its probes. Its summary restores everything, and other targets keep their
// entries.
func TestSummaryRestoresEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		random := testhelp.Rand(t)
		for range 50 {
			ts := targets(1)
			ts[0].Check.Rise, ts[0].Check.OK, ts[0].Check.Fall = 1+random.IntN(3), 1+random.IntN(3), 1+random.IntN(3)
			p := New(Options{})
			p.Set(ts)
			s := newScheduler(p, nil)
			s.applyTargets()
			if len(s.list.entries) != 0 {
				t.Fatal("a target that was never probed has an entry")
			}
			for range 100 {
				f := []finding{up("fine"), up("fine"), up("fine"), up("fine"), down(rota.ClassRefused, "refused"), draining("said"), unknown(rota.ClassResource, "no memory")}[random.IntN(7)]
				e := probeOnce(s, random, f)
				p.history.drop(e)
				before := e.entryState
				s.list.summarize(0)
				removed := s.list.entry(0) == nil
				if isUp := before.opinion.Status == rota.Up && before.status == rota.Up && before.failures == 0; isUp && !removed {
					t.Fatalf("it is up and keeps its entry: %+v", before)
				}
				if !removed {
					continue
				}
				if len(s.list.entries) != 0 || before.opinion.Status == rota.Down || before.opinion.Status == rota.Draining {
					t.Fatalf("%d entries, with the opinion %v", len(s.list.entries), before.opinion.Status)
				}

				if after := s.list.needEntry(0).entryState; after != before {
					t.Fatalf("%+v, want %+v", after, before)
				}
			}
		}
	})
}

// A report stays as it is when opinions change. If none changes, the next report has the same slice, also after Set.
func TestReportsShareOpinions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		random := testhelp.Rand(t)
		ts := targets(1)
		p := New(Options{})
		p.Set(ts)
		s := newScheduler(p, nil)
		s.applyTargets()
		for range 3 {
			probeOnce(s, random, up("fine"))
		}
		s.publishReport()
		first := p.Report()
		probeOnce(s, random, up("fine"))
		lazy := slices.Clone(ts)
		lazy[0].Lazy = true
		p.Set(lazy)
		s.applyTargets()
		s.publishReport()
		if &p.Report().Opinions[0] != &first.Opinions[0] {
			t.Error("another slice, and no opinion has changed")
		}
		probeOnce(s, random, down(rota.ClassRefused, "refused"))
		if o := first.Opinions[0]; o.Class != rota.ClassOK {
			t.Errorf("the report now says %+v", o)
		}
		s.publishReport()
		if o := p.Report().Opinions[0]; o.Class != rota.ClassRefused {
			t.Errorf("the next report says %+v", o)
		}
	})
}

// With very many targets, those that are up and wait for their next probe need most of the prober's memory.
func TestMemoryOfTargets(t *testing.T) {
	const n, most = 20_000, 140 // bytes; with the report, whose opinions alone need 89
	if got := bytesPerTarget(n); got > most {
		t.Errorf("%.0f bytes for each target that is up, want at most %d", got, most)
	}
}

// bytesPerTarget returns the memory of a target that is up, between two probes and without traces, with its report.
func bytesPerTarget(n int) float64 {
	used := func() uint64 {
		runtime.GC()
		runtime.GC() // the second collection empties the pools
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	ts := targets(n) // they belong to the caller
	before := used()
	p := New(Options{History: 1})
	p.Set(ts)
	s := newScheduler(p, nil)
	s.applyTargets()
	for range 3 {
		probeAll(s)
	}
	s.publishReport()
	after := used()
	runtime.KeepAlive(s)
	runtime.KeepAlive(ts)
	return (float64(after) - float64(before)) / float64(n)
}

// probeAll probes all targets at once, with success.
func probeAll(s *scheduler) {
	var due []*entry
	s.p.mu.Lock()
	for range s.list.len() {
		e, _ := s.popDue(never)
		s.p.stats.started(rota.KindHTTP, 0)
		s.inFlight++
		e.inFlight = true
		due = append(due, e)
	}
	s.p.mu.Unlock()
	for _, e := range due {
		t := traces.Get().(*Trace)
		*t = Trace{Target: e.id(), Kind: rota.KindHTTP, Started: time.Now(), Steps: t.Steps[:0], Observation: rota.Observation{
			Status: rota.Up, Class: rota.ClassOK, Reason: fmt.Sprintf("status %d", 200), At: time.Now(), Took: time.Millisecond,
		}}
		s.handleFinished([]finishedProbe{{e, t}})
	}
}
