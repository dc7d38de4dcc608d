package probe

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// mod returns the remainder from 0 to period-1, also of a negative x.
func mod(x, period int64) int64 { return (x%period + period) % period }

// slotOffset returns at which time within a period e is probed. The period is its interval or its slow interval. In the slow one it uses some of the slots
// that it has in the other, so that it still keeps apart from the other targets of its address.
func (s *scheduler) slotOffset(e *entry, period time.Duration) int64 {
	interval := e.plan.check.Interval
	offset := s.list.phases[e.place].offset(interval)
	if period > interval {
		offset += int64(textHash(string(e.id()))%uint64(period/interval)) * int64(interval)
	}
	return offset
}

// nextSlot returns the first regular time of e that is not before from.
func (s *scheduler) nextSlot(e *entry, period time.Duration, from int64) int64 {
	offset := s.slotOffset(e, period)
	if e.state != nil {
		shift := e.state.rateLimit.shift
		if p := s.list.phases[e.place]; !p.alone() { // it stays nearer to its own slot than to the next one of its address
			shift %= p.spacing(e.plan.check.Interval)*2/5 + 1
		}
		offset += shift
	}
	return from + mod(offset-from, int64(period))
}

// within returns a time in the window that begins now. The targets of an address get equal distances, and with a whole interval their slots.
func (s *scheduler) within(e *entry, window time.Duration, now int64) int64 {
	period := max(window, e.plan.check.Interval)
	return now + int64(float64(s.nextSlot(e, period, now)-now)/float64(period)*float64(window))
}

// nextDue returns the time of the next probe of e. The last probe began at began, and streak includes its result.
//
// While a change of opinion is pending, the next probe comes after the fast interval, or later if the pacer requires
// it. Otherwise it comes in the next slot. The slots of a target repeat after each interval, and those of all targets
// are spread evenly. For lazy targets and those that were down for long, they repeat after each slow interval. A
// failure of this machine does not lead to the fast interval.
func (s *scheduler) nextDue(e *entry, streak rota.Streak, began, now int64) int64 {
	t := e.plan.check.Timing
	pending := streak.Pending(t)
	if !pending && streak.Last.Status != rota.Unknown && e.state != nil {
		e.state.rateLimit.onlyRegular = false
	}
	useFast := !e.lazy && streak.Urgent(t) && !e.onlyRegular()
	if s.pacer.setFast(e, useFast); useFast {
		fast := int64(s.pacer.fastInterval(t))
		at := s.betweenSlots(e, began+jittered(fast, s.draw(e)), fast)
		if streak.Status == rota.Up { // the pacer may delay the probes that confirm a failure
			s.p.lateness.waited(&t, time.Duration(fast)-t.FastInterval, now)
			at = s.atEndOfWait(e, at, now)
		}
		return max(at, now)
	}
	period := e.interval(streak)
	if e.early && e.state != nil && e.state.rateLimit.moved {
		return s.moveSlot(e, period, 1+s.draw(e)/2, began, now)
	}
	slot := s.nextSlot(e, period, max(began+int64(period)/20, now)) // not the slot of the last probe, which the jitter may have brought forward
	return max(slot+int64(float64(s.list.phases[e.place].spacing(t.Interval))*jitter*(2*s.draw(e)-1)), now)
}

// betweenSlots returns the time for a fast probe that is wanted at a time. It keeps away from the slots of the other targets of the address, by coming up to
// half a fast interval sooner. It never comes later: a dead host would be noticed later.
func (s *scheduler) betweenSlots(e *entry, wanted, fast int64) int64 {
	p, interval := s.list.phases[e.place], e.plan.check.Interval
	spacing := p.spacing(interval)
	if p.alone() || spacing == 0 {
		return wanted
	}
	sinceSlot := func(at int64) int64 { return mod(at-p.offset(interval), spacing) }
	distance := func(at int64) int64 { return min(sinceSlot(at), spacing-sinceSlot(at)) }
	enough := min(fast, spacing) / 2
	sooner := wanted - min(sinceSlot(wanted+enough), fast/2)
	if distance(wanted) < enough && distance(sooner) > distance(wanted) {
		return sooner
	}
	return wanted
}

// afterSlot is betweenSlots for a probe that must not come sooner. It comes up to a fast interval later instead.
func (s *scheduler) afterSlot(e *entry, wanted, fast int64) int64 {
	p, interval := s.list.phases[e.place], e.plan.check.Interval
	spacing := p.spacing(interval)
	if p.alone() || spacing == 0 {
		return wanted
	}
	enough := min(fast, spacing) * 2 / 5
	if intoZone := mod(wanted+enough-p.offset(interval), spacing); intoZone < 2*enough {
		return wanted + 2*enough - intoZone
	}
	return wanted
}

// scheduleFirst sets the times of the first probes of the new targets of one address. They are a fast interval apart, or less if the last one could not
// be found down within an interval.
//
// The target whose slot is the first after this round begins it. So at a start the regular probes follow the first ones, and do not fall among them.
func (s *scheduler) scheduleFirst(fresh []sharer, now int64) {
	window := func(x sharer) time.Duration {
		t := s.list.plan(x.place).check.Timing
		apart := min(time.Duration(len(fresh))*t.FastInterval, max(t.Interval-time.Duration(t.Fall)*t.FastInterval, t.Interval/2))
		return max(apart, s.pacer.fastInterval(t))
	}
	turn := func(x sharer) float64 {
		return float64(mod(s.list.phases[x.place].offset(x.interval)-now-int64(window(x)), int64(x.interval))) / float64(x.interval)
	}
	slices.SortFunc(fresh, func(a, b sharer) int { return cmp.Compare(turn(a), turn(b)) })
	count := float64(len(fresh))
	_, start := math.Modf(turn(fresh[0]) * count)
	for n, x := range fresh {
		s.queue.set(x.place, now+int64((start+float64(n))/count*float64(window(x))))
	}
}

// usesSlowInterval reports whether a target with this streak is probed at the slow interval, unless a change of opinion
// is pending.
func (e *entry) usesSlowInterval(streak rota.Streak) bool { return e.lazy || streak.Slow() }

// interval returns the time between two probes of a target with this streak, unless a change of opinion is pending.
func (e *entry) interval(streak rota.Streak) time.Duration {
	if e.usesSlowInterval(streak) {
		return e.plan.check.SlowInterval
	}
	return e.plan.check.Interval
}

// draw returns a random number from 0 up to 1 for the next probe of a target.
func (s *scheduler) draw(e *entry) float64 { return s.p.jitter.Float64(uint64(e.place)) }

// jittered returns a period changed by up to 5 %, depending on a number from draw.
func jittered(period int64, drawn float64) int64 {
	return period + int64(float64(period)*2*jitter*(2*drawn-1))
}

// setLazy changes whether a target is lazy. If it no longer is, its next probe comes within the normal interval.
func (s *scheduler) setLazy(e *entry, lazy bool, now int64) {
	s.pacer.addRate(e.plan, e.lazy, -1)
	s.pacer.addRate(e.plan, lazy, 1)
	e.lazy = lazy
	if lazy || e.inFlight { // nextDue uses the new value after the probe in flight
		return
	}
	if soon := s.nextSlot(e, e.plan.check.Interval, now); soon < s.queue.due[e.place] {
		s.schedule(e, soon)
	}
}
