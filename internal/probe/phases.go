package probe

import (
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"net/netip"
	"slices"
	"time"
)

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

// alone reports whether no other target of the address has the same interval.
func (p phase) alone() bool { return p&maxSharing == 1 }

// spacing returns the time from the target's slot to that of the next target of its address, or 0 if there are too many to count.
func (p phase) spacing(interval time.Duration) int64 {
	if sharing := int64(p & maxSharing); sharing < maxSharing {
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
