package probe

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

func tracesOf(p *Prober, id rota.TargetID) []Trace {
	last, _ := p.LastProbes(id)
	return last.Traces
}

// With many targets most have no trace, or only one from before their last change. The last result is known all the same.
func TestLastProbesWithoutTraces(t *testing.T) {
	inBubble(t, Options{History: 8}, func(p *Prober, w *fakeNetwork) {
		ts := targets(30)
		p.Set(ts)
		if _, ok := p.LastProbes("unknown"); ok {
			t.Error("an unknown target was probed")
		}
		for _, f := range []finding{up("fine"), down(rota.ClassRefused, "connect: refused"), up("fine")} {
			w.mu.Lock()
			w.answer = func(rota.TargetID, int) finding { return f }
			w.mu.Unlock()
			time.Sleep(5 * time.Minute)
			synctest.Wait()
			without := 0
			for _, x := range ts {
				got, ok := p.LastProbes(x.ID)
				last := got.Streak.Last
				if !ok || got.Streak.Status != f.status || last.Status != f.status || last.Class != f.class || time.Since(last.At) > 2*x.Check.Interval {
					t.Fatalf("all are %v, and %s has %+v", f.status, x.ID, got.Streak)
				}
				hasTrace := len(got.Traces) > 0 && got.Traces[len(got.Traces)-1].Observation.Status == f.status
				if (hasTrace || f.status == rota.Down) && last.Reason != f.reason {
					t.Fatalf("%s has the reason %q, want %q", x.ID, last.Reason, f.reason)
				}
				if !hasTrace {
					without++
				}
			}
			if without == 0 {
				t.Fatal("all targets have traces")
			}
		}
	})
}

// Failures that are too few in a row to change the opinion are not forgotten at once. Those of an outage that is over do not count.
func TestUnstable(t *testing.T) {
	inBubble(t, Options{}, func(p *Prober, w *fakeNetwork) {
		ts := targets(3)
		w.answer = func(id rota.TargetID, n int) finding {
			if id == ts[0].ID && n%8 == 7 && n < 80 || id == ts[1].ID && n > 5 && n < 15 || n == 20 {
				return down(rota.ClassRefused, "connect: refused")
			}
			return up("fine")
		}
		p.Set(ts)
		time.Sleep(55 * ts[0].Check.Interval)
		if got := p.Unstable(); len(got) != 1 || got[ts[0].ID] < unstableFailures {
			t.Errorf("got %v, want only %s", got, ts[0].ID)
		}
		time.Sleep(100 * ts[0].Check.Interval)
		if got := p.Unstable(); len(got) > 0 {
			t.Errorf("long after the last failure: %v", got)
		}
	})
}

// named returns the entry of a target.
func named(id rota.TargetID) *entry {
	return &entry{entryState: entryState{opinion: &rota.Opinion{Target: id}}}
}

// A trace that history has removed is reused by another probe. That must not change copies that were returned earlier.
func TestHistoryReturnsCopies(t *testing.T) {
	h := newHistory(4)
	first := &Trace{Target: "a", Steps: []rota.ProbeStep{{Name: "connect"}}, Observation: rota.Observation{Status: rota.Up}}
	e := named("a")
	h.add(e, first)
	shown := e.history.traces()
	first.Steps[0].Name = "another probe's"
	if got := shown[0].Steps[0].Name; got != "connect" {
		t.Errorf("a step that was shown has become %q", got)
	}
}

// With many targets most have no trace. Nothing may remain of the removed ones.
func TestHistoryForgetsCompletely(t *testing.T) {
	h := newHistory(20)
	var es []*entry
	for i := range 100 {
		es = append(es, named(rota.TargetID(fmt.Sprintf("%02d", i))))
	}
	for i := range 1000 {
		h.add(es[i%100], &Trace{Target: es[i%100].id(), Observation: rota.Observation{Status: rota.Up}})
	}
	kept, pasts := 0, len(h.unused)
	for _, e := range es {
		if e.history == nil {
			continue
		}
		pasts++
		if n := len(e.history.traces()); n != 1 || e.history.entry != e || e.history.traces()[0].Target != e.id() {
			t.Errorf("target %s: %d traces", e.id(), n)
		}
		kept++
	}
	if kept != 10 || pasts != 10 {
		t.Errorf("%d traces and %d histories of targets, want 10 of each", kept, pasts)
	}
	h.drop(es[95])
	if es[95].history != nil || es[96].history == nil {
		t.Error("another target was dropped")
	}
}

// If the history is smaller than the limit for one target, a new trace may replace the last one of the same target.
func TestHistoryOfOneTrace(t *testing.T) {
	h := newHistory(1)
	a, b := named("a"), named("b")
	for _, e := range []*entry{a, a, b, b, a} {
		h.add(e, &Trace{Target: e.id(), Observation: rota.Observation{Status: rota.Up}})
		if e.history == nil || len(e.history.traces()) != 1 || e.history.traces()[0].Target != e.id() {
			t.Fatalf("%s: %+v", e.id(), e.history)
		}
	}
	if b.history != nil {
		t.Error("its trace gave way and it has a past")
	}
}

// A second Run keeps the traces of the first.
func TestHistoryOutlivesRun(t *testing.T) {
	h := newHistory(20)
	var old, heirs []*entry
	for _, id := range []rota.TargetID{"a", "b", "c"} {
		e := named(id)
		old = append(old, e)
		h.add(e, &Trace{Target: id, Observation: rota.Observation{Status: rota.Up}})
	}
	for _, id := range []rota.TargetID{"b", "c", "d"} {
		heirs = append(heirs, named(id))
	}
	h.transfer(old, func(id rota.TargetID) *entry {
		if i := slices.IndexFunc(heirs, func(e *entry) bool { return e.id() == id }); i >= 0 {
			return heirs[i]
		}
		return nil
	})
	h.add(heirs[0], &Trace{Target: "b", Observation: rota.Observation{Status: rota.Down}})
	for i, want := range []int{2, 1, 0} {
		n := 0
		if p := heirs[i].history; p != nil {
			n = len(p.traces())
		}
		if n != want || old[i].history != nil {
			t.Errorf("%s: %d traces, want %d; the old one: %v", heirs[i].id(), n, want, old[i].history)
		}
	}
}

func TestHistoryKeepsFailuresLongest(t *testing.T) {
	h := newHistory(100)
	es := map[rota.TargetID]*entry{}
	add := func(id rota.TargetID, s rota.Status) {
		if es[id] == nil {
			es[id] = named(id)
		}
		h.add(es[id], &Trace{Target: id, Observation: rota.Observation{Status: s}})
	}
	for range 5 {
		add("a", rota.Down)
	}
	for i := range 1000 {
		add("a", rota.Up)
		add(rota.TargetID(fmt.Sprint("b", i%300)), rota.Up)
	}
	failures := 0
	for _, x := range es["a"].history.traces() {
		if x.Observation.Status == rota.Down {
			failures++
		}
	}
	if failures != 5 || len(es["a"].history.traces()) != 5+maxSuccesses {
		t.Errorf("%d failures of %d traces kept", failures, len(es["a"].history.traces()))
	}
	for range 1000 {
		add("c", rota.Down)
	}
	if n := len(es["c"].history.traces()); n != maxFailures {
		t.Errorf("%d traces of a failing target, want %d", n, maxFailures)
	}
	live := 0
	for _, r := range slices.Concat(h.successes.records, h.failures.records) {
		if r.trace != nil {
			live++
		}
	}
	if live > 100 {
		t.Errorf("%d traces kept in all, want at most 100", live)
	}
}
