package probe

import (
	"net/netip"
	"slices"
	"sort"
	"strings"
	"sync"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// targetList has the scheduler's state of all targets, sorted by id. There may be very many, and most are up and wait
// for their next probe. These have only a targetSummary; the others also have an entry.
//
// Only the scheduler's goroutine changes the list. When the prober has the list too, the scheduler holds the prober's mu
// meanwhile.
type targetList struct {
	opinions  []*rota.Opinion // these also have the targets' ids
	reported  bool            // opinions is part of a report, so it must be copied before a change
	addresses addressList
	phases    []phase
	summaries []targetSummary
	evidence  evidenceList
	entries   []*entry // in no order
	plans     []*checkPlan
}

// targetSummary has what an entry has, for a target that is up or was never probed.
type targetSummary struct {
	lastUp    int64  // last observation; 0: none
	place     uint32 // with hasEntry: of the entry in targetList.entries; else of the plan in targetList.plans
	successes uint8
	took      typicalTime
	flags     uint8
}

// Flags of a targetSummary.
const (
	hasEntry     uint8 = 1 << iota // the other fields are not valid, except place
	isFast                         // entry.fast
	isEarly                        // entry.early
	hasOwnProbes                   // entry.ownProbes
)

// unusedEntries are empty. Without them each probe of a target that has only a summary would make garbage.
var unusedEntries = sync.Pool{New: func() any { return &entry{} }}

func (l *targetList) len() int { return len(l.opinions) }

func (l *targetList) id(i int) rota.TargetID { return l.opinions[i].Target }

// find returns the place of a target, and false if it is not in the list.
func (l *targetList) find(id rota.TargetID) (int, bool) { return l.findFrom(0, id) }

// findFrom is find for a target that is not before a place. If it is not in the list, the place is that of the next one.
func (l *targetList) findFrom(first int, id rota.TargetID) (int, bool) {
	if first < l.len() && l.id(first) >= id {
		return first, l.id(first) == id
	}
	i, ok := slices.BinarySearchFunc(l.opinions[first:], id, func(o *rota.Opinion, id rota.TargetID) int { return strings.Compare(string(o.Target), string(id)) })
	return first + i, ok
}

// targets returns all targets.
func (l *targetList) targets() []rota.Target {
	out := make([]rota.Target, l.len())
	for i := range out {
		out[i] = rota.Target{ID: l.id(i), Address: l.addresses.at(i), Check: l.plan(i).configured, Lazy: l.lazy(i)}
		out[i].OwnProbes = l.ownProbes(i)
	}
	return out
}

// without returns the targets that are not among others, which are sorted.
func (l *targetList) without(others []rota.Target) []rota.TargetID {
	var out []rota.TargetID
	for _, o := range l.opinions {
		for len(others) > 0 && others[0].ID < o.Target {
			others = others[1:]
		}
		if len(others) == 0 || others[0].ID != o.Target {
			out = append(out, o.Target)
		}
	}
	return out
}

// placesAfter returns how an edit changes the places, and the targets that it adds.
func (l *targetList) placesAfter(x state.TargetEdit) (c placeChange, added []rota.Target) {
	if l.len() == 0 {
		return placeChange{added: make([]int, len(x.Set))}, x.Set
	}
	at, found := 0, false
	for _, id := range x.Gone {
		if at, found = l.findFrom(at, id); found {
			c.removed = append(c.removed, at)
			at++
		}
	}
	at = 0
	for _, t := range x.Set {
		if at, found = l.findFrom(at, t.ID); found {
			at++
		} else {
			c.added, added = append(c.added, at-sort.SearchInts(c.removed, at)), append(added, t)
		}
	}
	return c, added
}

// changePlaces removes targets, whose entries must be marked as removed, and makes room for new ones. These have no opinions, plans or phases yet.
func (l *targetList) changePlaces(c placeChange, added []rota.Target) {
	if c.isEmpty() { // for readers of reports, the same slice means that nothing has changed
		return
	}
	if l.reported {
		l.opinions, l.reported = append(make([]*rota.Opinion, 0, l.len()+len(added)), l.opinions...), false
	}
	l.opinions, l.summaries = changePlaces(l.opinions, c, nil), changePlaces(l.summaries, c, targetSummary{})
	l.phases = changePlaces(l.phases, c, 0)
	l.evidence.changePlaces(c)
	l.addresses.changePlaces(c, func(n int) netip.Addr { return added[n].Address })
	l.entries = slices.DeleteFunc(l.entries, func(e *entry) bool { return e.removed })
	for i, e := range l.entries {
		e.place = c.after(e.place)
		l.summaries[e.place].place = uint32(i)
	}
}

// entry returns the entry of a target, or nil if it has none.
func (l *targetList) entry(i int) *entry {
	if x := &l.summaries[i]; x.flags&hasEntry != 0 {
		return l.entries[x.place]
	}
	return nil
}

// lazy returns rota.Target.Lazy.
func (l *targetList) lazy(i int) bool {
	e := l.entry(i)
	return e != nil && e.lazy
}

// ownProbes returns rota.Target.OwnProbes.
func (l *targetList) ownProbes(i int) bool {
	if e := l.entry(i); e != nil {
		return e.ownProbes
	}
	return l.summaries[i].flags&hasOwnProbes != 0
}

func (l *targetList) plan(i int) *checkPlan {
	if e := l.entry(i); e != nil {
		return e.plan
	}
	return l.plans[l.summaries[i].place]
}

func (l *targetList) addPlan(p *checkPlan) {
	p.place = uint32(len(l.plans))
	l.plans = append(l.plans, p)
}

// dropUnusedPlans removes the plans that no target has, and returns them.
func (l *targetList) dropUnusedPlans() (unused []*checkPlan) {
	used, was := make([]bool, len(l.plans)), l.plans
	for i := range l.len() {
		used[l.plan(i).place] = true
	}
	if !slices.Contains(used, false) {
		return nil
	}
	l.plans = nil
	for i, p := range was {
		if used[i] {
			l.addPlan(p)
		} else {
			unused = append(unused, p)
		}
	}
	for i := range l.summaries {
		if x := &l.summaries[i]; x.flags&hasEntry == 0 {
			x.place = was[x.place].place
		}
	}
	return unused
}

// setEntry gives the target at i an entry.
func (l *targetList) setEntry(i int, e *entry) {
	e.place = uint32(i)
	l.summaries[i] = targetSummary{place: uint32(len(l.entries)), flags: hasEntry}
	l.entries = append(l.entries, e)
}

// setOpinion changes the opinion of e.
func (l *targetList) setOpinion(e *entry, o *rota.Opinion) {
	if l.reported {
		l.opinions, l.reported = slices.Clone(l.opinions), false
	}
	e.opinion, l.opinions[e.place] = o, o
}

// restore returns the entry that the target at i has according to x.
func (l *targetList) restore(i int, x targetSummary) entryState {
	e := entryState{
		opinion: l.opinions[i], plan: l.plans[x.place], place: uint32(i),
		lastConclusive: x.lastUp, lastObserved: x.lastUp, lastUp: x.lastUp,
		successes: uint16(x.successes), took: x.took, fast: x.flags&isFast != 0, early: x.flags&isEarly != 0,
		ownProbes: x.flags&hasOwnProbes != 0,
	}
	if x.lastUp != 0 {
		e.status, e.visibility = rota.Up, visible
	}
	return e
}

// needEntry returns the entry of a target, and makes one if there is none.
func (l *targetList) needEntry(i int) *entry {
	e := l.entry(i)
	if e == nil {
		e = unusedEntries.Get().(*entry)
		e.entryState = l.restore(i, l.summaries[i])
		l.setEntry(i, e)
	}
	return e
}

// summarize removes the entry of the target at i if a summary is enough to restore it. The caller must not use the entry
// afterwards.
func (l *targetList) summarize(i int) {
	e := l.entry(i)
	if e == nil || e.inFlight || e.opinion.Status == rota.Down || e.opinion.Status == rota.Draining {
		return
	}
	x := targetSummary{lastUp: e.lastUp, place: e.plan.place, successes: uint8(e.successes), took: e.took}
	if e.fast {
		x.flags |= isFast
	}
	if e.early {
		x.flags |= isEarly
	}
	if e.ownProbes {
		x.flags |= hasOwnProbes
	}
	if l.restore(i, x) != e.entryState {
		return
	}
	last := len(l.entries) - 1
	moved, at := l.entries[last], l.summaries[i].place
	l.entries[at], l.summaries[moved.place].place = moved, at
	l.entries[last] = nil
	if l.entries = l.entries[:last]; last < cap(l.entries)/4 { // there were many, as after a failure of all targets
		l.entries = slices.Clone(l.entries)
	}
	l.summaries[i] = x
	*e = entry{}
	unusedEntries.Put(e)
}

// took returns how long probes of a target take.
func (l *targetList) took(i int) rota.ProbeTime {
	if e := l.entry(i); e != nil {
		return e.took.rounded()
	}
	return l.summaries[i].took.rounded()
}
