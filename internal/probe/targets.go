package probe

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"sort"
	"strings"
	"sync"
	"time"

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

// entry is the scheduler's state of one target, if a targetSummary is not enough: its probe is in flight, it has traces,
// or it is not simply up.
type entry struct {
	entryState
	cancel func() // cancels the probe in flight; nil: there is none

	overlap *overlap // nil: there is one probe in flight at most
	target  *entry   // nil, unless this entry only stands for an overlapping probe of that one
}

// entryState is a type of its own so that it can be compared. Times are offsets: nanoseconds since the scheduler began,
// by the monotonic clock.
type entryState struct {
	opinion *rota.Opinion // guarded by the prober's mu; also has the target's id, and Status and Since of the streak
	plan    *checkPlan
	state   *probeState    // what a probe leaves for the next one; nil: nothing
	history *targetHistory // guarded by the prober's mu; nil: there are no traces

	// The streak, see entry.streak.
	lastConclusive int64 // last observation that was not unknown; 0: none
	lastObserved   int64 // last observation; 0: none

	// When the target was last seen. Guarded by the prober's mu.
	lastUp int64 // last success or draining; 0: none

	firstFailure coarseOffset // see Prober.FirstFailure; 0: none. Guarded by the prober's mu.

	place uint32 // in the targetList; the entry of a removed target has none

	failures  uint16      // of the streak
	successes uint16      // of the streak
	status    rota.Status // of the last observation
	took      typicalTime

	timedOut     bool  // the last observation was a timeout
	inFlight     bool  // a probe is in flight; else the target is in the queue
	lazy         bool  // rota.Target.Lazy
	fast         bool  // probed at the fast interval, as the pacer counts it
	removed      bool  // no longer wanted; kept until its probe in flight has ended
	restarted    bool  // removed and wanted again while a probe was in flight: the result of that probe is ignored
	early        bool  // the next probe, or the one in flight, comes less than an interval after the one before
	disconnected bool  // the watched connection ended while a probe was in flight
	recheck      bool  // if the probe in flight ends and the target is down, probe it again soon
	visibility   uint8 // neverSeen, visible or lostBy(class); guarded by the prober's mu

	ownProbes     bool // rota.Target.OwnProbes
	sharedFailure bool // down because of other targets, and without a result of its own since then

	missingFailures uint8 // after a shared failure: how many more of its own probes must fail to reach fall

	page pageState // of the https page to which port 80 redirects
}

// maxCount is the highest count of failures or successes that fits an entry.
const maxCount = 1<<16 - 1

func (e *entry) id() rota.TargetID { return e.opinion.Target }

// reset prepares e for a target, as if it was never probed. The caller holds the prober's mu.
func (e *entry) reset(t rota.Target, plan *checkPlan) {
	e.opinion, e.plan = rota.BeforeFirstProbe(t.ID), plan
	if e.state == nil && plan.keepsState() {
		e.state = &probeState{}
	}
	e.lastConclusive, e.lastObserved, e.failures, e.successes, e.status = 0, 0, 0, 0, rota.Unknown
	e.lastUp, e.visibility, e.took, e.timedOut = 0, neverSeen, 0, false
	e.firstFailure = 0
	e.early = true
	e.sharedFailure, e.missingFailures = false, 0
	e.page = pageState{}
}

// timeBase converts between times and offsets. It computes each time from now, not from base. So all times fit the
// present wall clock, even if that was set since the scheduler began.
type timeBase struct {
	base time.Time // when the scheduler began
	now  time.Time
}

// offset returns the nanoseconds from base to t, at least 1. It returns 0 for the zero time.
func (c timeBase) offset(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return max(int64(t.Sub(c.base)), 1)
}

// time returns the time of an offset; the zero time for 0.
func (c timeBase) time(m int64) time.Time {
	if m == 0 {
		return time.Time{}
	}
	return c.now.Add(time.Duration(m) - c.now.Sub(c.base))
}

// streak returns the streak of e. Its last observation has no reason, weight and duration, and no class but that of a timeout, since nothing uses
// them.
func (e *entry) streak(c timeBase) rota.Streak {
	last := rota.Observation{Status: e.status, At: c.time(e.lastObserved)}
	if e.timedOut {
		last.Class = rota.ClassTimeout
	}
	return rota.Streak{
		Status: e.opinion.Status, Since: e.opinion.Since,
		Failures: int(e.failures), Successes: int(e.successes),
		Seen: c.time(e.lastConclusive), Last: last,
	}
}

// setStreak stores s. Its Status and Since are in e.opinion.
func (e *entry) setStreak(c timeBase, s rota.Streak) {
	e.lastConclusive, e.lastObserved, e.status = c.offset(s.Seen), c.offset(s.Last.At), s.Last.Status
	e.failures, e.successes, e.timedOut = uint16(s.Failures), uint16(s.Successes), s.Last.Class == rota.ClassTimeout
}

// addressList has the addresses of targets. An IPv4 address needs 4 bytes here; a netip.Addr has 24.
type addressList struct {
	v4     [][4]byte // of each target; 0.0.0.0: the address is in others
	others []placedAddress
}

// placedAddress is the address of the target at a place.
type placedAddress struct {
	place uint32
	addr  netip.Addr
}

// changePlaces removes and adds addresses. added returns the new one with a number.
func (l *addressList) changePlaces(c placeChange, added func(n int) netip.Addr) {
	l.v4 = changePlaces(l.v4, c, [4]byte{})
	l.others = slices.DeleteFunc(l.others, func(a placedAddress) bool {
		_, removed := slices.BinarySearch(c.removed, int(a.place))
		return removed
	})
	for i := range l.others {
		l.others[i].place = c.after(l.others[i].place)
	}
	for n := range c.added {
		if a, place := added(n), c.ofAdded(n); a.Is4() && !a.IsUnspecified() {
			l.v4[place] = a.As4()
		} else {
			l.others = append(l.others, placedAddress{uint32(place), a})
		}
	}
	slices.SortFunc(l.others, func(a, b placedAddress) int { return cmp.Compare(a.place, b.place) })
}

// at returns the address of the target at a place.
func (l *addressList) at(i int) netip.Addr {
	if v4 := l.v4[i]; v4 != [4]byte{} {
		return netip.AddrFrom4(v4)
	}
	at, _ := slices.BinarySearchFunc(l.others, uint32(i), func(a placedAddress, i uint32) int { return cmp.Compare(a.place, i) })
	return l.others[at].addr
}

// all yields each place with its address, in no order.
func (l *addressList) all() iter.Seq2[int, netip.Addr] {
	return func(yield func(int, netip.Addr) bool) {
		for i, v4 := range l.v4 {
			if v4 != [4]byte{} && !yield(i, netip.AddrFrom4(v4)) {
				return
			}
		}
		for _, a := range l.others {
			if !yield(int(a.place), a.addr) {
				return
			}
		}
	}
}

// placeChange says how the places in a list change when some items are removed and then others are added. All lists that have something for each target
// are changed in the same way, in their own memory: a new copy for one more of 200,000 targets would be ten megabytes of garbage.
type placeChange struct {
	removed []int // places before the change, ascending
	added   []int // for each new item, how many of the remaining ones are before it; ascending
}

func (c placeChange) isEmpty() bool { return len(c.removed)+len(c.added) == 0 }

// after returns the new place of an item that is not removed.
func (c placeChange) after(place uint32) uint32 {
	remaining := int(place) - sort.SearchInts(c.removed, int(place))
	return uint32(remaining + sort.SearchInts(c.added, remaining+1))
}

// ofAdded returns the place of the new item with this number.
func (c placeChange) ofAdded(n int) int { return c.added[n] + n }

// changePlaces changes a list in its memory, if that has room. New items have the value fresh.
func changePlaces[T any](list []T, c placeChange, fresh T) []T {
	for n, from := range c.removed {
		to := len(list)
		if n+1 < len(c.removed) {
			to = c.removed[n+1]
		}
		copy(list[from-n:], list[from+1:to])
	}
	end := len(list) - len(c.removed)
	clear(list[end:])
	size := end + len(c.added)
	if size > cap(list) || size < cap(list)/2 {
		list = append(make([]T, 0, size+size/64), list[:end]...) // append alone would leave a quarter unused
	}
	list = list[:size]
	for n, from := range slices.Backward(c.added) {
		copy(list[from+n+1:], list[from:end])
		list[from+n], end = fresh, from
	}
	return list
}
