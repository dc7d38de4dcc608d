package probe

import (
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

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

// draw returns a random number from 0 up to 1 for the next probe of a target.
func (s *scheduler) draw(e *entry) float64 { return s.p.jitter.Float64(uint64(e.place)) }

// jittered returns a period changed by up to 5 %, depending on a number from draw.
func jittered(period int64, drawn float64) int64 {
	return period + int64(float64(period)*2*jitter*(2*drawn-1))
}

// mod returns the remainder from 0 to period-1, also of a negative x.
func mod(x, period int64) int64 { return (x%period + period) % period }

// A server may count all requests of a client together, whatever name or page they ask for. So the targets of one address divide the interval among them.

// phase says when in its interval a target is probed, in 24 bits, and how many targets of its address have that interval, in 8 bits.
type phase uint32

const (
	phaseSteps = 1 << 24
	maxSharing = 255
)

func newPhase(offset, interval time.Duration, sharing int) phase {
	step := min(uint32(float64(offset%interval)/float64(interval)*phaseSteps), phaseSteps-1)
	return phase(step<<8 | uint32(min(sharing, maxSharing)))
}

// offset returns the time of the target's slot within the interval.
func (p phase) offset(interval time.Duration) int64 {
	return int64(float64(p>>8) / phaseSteps * float64(interval))
}

// sharing returns how many targets of the address have the same interval, with this target; at most maxSharing.
func (p phase) sharing() int64 { return int64(p & maxSharing) }

// alone reports whether no other target of the address has the same interval.
func (p phase) alone() bool { return p.sharing() == 1 }

// spacing returns the time from the target's slot to that of the next target of its address, or 0 if there are too many to count.
func (p phase) spacing(interval time.Duration) int64 {
	if sharing := p.sharing(); sharing < maxSharing {
		return int64(interval) / sharing
	}
	return 0
}

// addressHash returns a number that is the same after every start. It tells addresses apart, and spreads their slots.
func addressHash(a netip.Addr) uint64 {
	b := a.As16()
	return mix(mix(binary.BigEndian.Uint64(b[:8])) ^ binary.BigEndian.Uint64(b[8:]))
}

func textHash(text string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(text))
	return mix(h.Sum64())
}

// mix makes each bit depend on all bits of x. It is the finalizer of MurmurHash3.
func mix(x uint64) uint64 {
	x = (x ^ x>>33) * 0xff51afd7ed558ccd
	x = (x ^ x>>33) * 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}

// sharer is a target among those of its address.
type sharer struct {
	address  uint64 // addressHash
	interval time.Duration
	place    int
}

// sharers returns the targets of some addresses, sorted by address, interval and place.
func (l *targetList) sharers(addresses []uint64) []sharer {
	if len(addresses) == 0 {
		return nil
	}
	slices.Sort(addresses)
	addresses = slices.Compact(addresses)
	out := make([]sharer, 0, len(addresses))
	for i, a := range l.addresses.all() {
		hash := addressHash(a)
		if _, wanted := slices.BinarySearch(addresses, hash); wanted {
			out = append(out, sharer{hash, l.plan(i).check.Interval, i})
		}
	}
	slices.SortFunc(out, func(a, b sharer) int {
		if a.address != b.address {
			return cmp.Compare(a.address, b.address)
		}
		return cmp.Or(cmp.Compare(a.interval, b.interval), cmp.Compare(a.place, b.place))
	})
	return out
}

// cutRun returns the first sharers that have the same key, and the others.
func cutRun[K comparable](all []sharer, key func(sharer) K) (run, rest []sharer) {
	n := 1
	for n < len(all) && key(all[n]) == key(all[0]) {
		n++
	}
	return all[:n], all[n:]
}

func byAddress(x sharer) uint64         { return x.address }
func byInterval(x sharer) time.Duration { return x.interval }

// setPhases divides the time among all targets of one address. Those with the same interval follow each other at equal distances.
//
// The slots of all intervals would be multiples of one step, the greatest common divisor of these distances. Each interval is shifted by its own part of that
// step, so slots of different intervals never meet.
func (l *targetList) setPhases(all []sharer) {
	var run []sharer
	intervals, numerator, denominator := int64(0), int64(0), int64(1) // of the step
	for rest := all; len(rest) > 0; intervals++ {
		run, rest = cutRun(rest, byInterval)
		interval, count := int64(run[0].interval), int64(len(run))
		common := gcd(interval, count)
		numerator, count = gcd(numerator, interval/common), count/common
		denominator = min(denominator/gcd(denominator, count)*count, 1<<32) // then the step is too small to matter
	}
	start, shift := time.Duration(all[0].address>>2), time.Duration(numerator/denominator/intervals)
	for rest := all; len(rest) > 0; start += shift {
		run, rest = cutRun(rest, byInterval)
		for n, x := range run {
			l.phases[x.place] = newPhase(start+time.Duration(float64(x.interval)*float64(n)/float64(len(run))), x.interval, len(run))
		}
	}
}

func gcd(a, b int64) int64 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// pacer limits the rate of probes while very many targets are probed at the fast interval, as at the start or when a
// network fails. Without it the rate would be many times the normal one. Probes would then run late and fail, and their
// targets would be probed even faster.
type pacer struct {
	steadyRate  float64 // probes a second if no target is at the fast interval
	fastTargets int     // targets in their first round, or with a pending change of opinion
}

const (
	minFastRate    = 4096 // fast probes a second that are always allowed
	fastRateFactor = 1.5  // above that, fast probes may reach this multiple of steadyRate
)

// setFast counts e as fast or not.
func (p *pacer) setFast(e *entry, fast bool) {
	switch {
	case fast && !e.fast:
		p.fastTargets++
	case !fast && e.fast:
		p.fastTargets--
	}
	e.fast = fast
}

// removeSummary removes a target that has no entry from the count of fast ones.
func (p *pacer) removeSummary(t targetSummary) {
	if t.flags&isFast != 0 {
		p.fastTargets--
	}
}

// fastInterval returns the interval for fast targets. It is longer than the check's fast interval if there are too many
// of them, but never longer than its normal interval.
func (p *pacer) fastInterval(t rota.Timing) time.Duration {
	rate := max(minFastRate, fastRateFactor*p.steadyRate)
	return min(max(t.FastInterval, time.Duration(float64(p.fastTargets)/rate*float64(time.Second))), t.Interval)
}

// addRate counts a target in steadyRate; with n = -1 it removes it.
func (p *pacer) addRate(plan *checkPlan, lazy bool, n float64) {
	interval := plan.check.Interval
	if lazy {
		interval = plan.check.SlowInterval
	}
	p.steadyRate += n / interval.Seconds()
}
