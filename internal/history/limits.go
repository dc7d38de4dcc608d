package history

import (
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// limits of a store; see the comment of the package.
type limits struct {
	changes  int
	pasts    int // pastTimes
	members  int // services, endpoints and votes
	gone     int // services and endpoints that no longer exist
	vantages int
}

var defaultLimits = limits{changes: 1_500_000, pasts: 100_000, members: 500_000, gone: 5000, vantages: 1024}

// maxObservedChanges limits Store.observed. It is enough for 20 interruptions on each of the AvailabilityDays.
const maxObservedChanges = 2 * 20 * AvailabilityDays

// mostPieces returns the limit for the pieces of each meter, which is lower in a large store. A failover takes two
// pieces. The lowest limit has room for the losses of each month and the clean time around its end, so that meter.limit
// never has to mix two months. The caller holds mu.
func (s *Store) mostPieces() int {
	const fewest, most, together = 30, 256, 900_000
	return min(max(together/max(s.counts.members, 1), fewest), most)
}

// counts is how much there is of what limits limits.
type counts struct{ changes, pasts, members int }

// How often old states are removed, which takes the longer the more there are.
const (
	trimEvery     = time.Hour
	trimEveryFull = time.Minute // if there are too many services, endpoints and votes
)

// Trim removes what is older than the limits allow. Call it every minute.
func (s *Store) Trim() {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.clock()
	switch {
	case s.counts.changes > s.limits.changes:
		s.trim(s.horizon(at), at)
	case at-s.trimmed >= uint32(trimEvery/time.Second):
		s.trim(at-seconds(Kept), at)
	}
	s.limitGone()
	s.services.gatherTexts()
}

// limitGone forgets the services and endpoints that were removed first. Deployments may bring new names and addresses all day.
func (s *Store) limitGone() {
	var ends []uint32
	note := func(x series) {
		if len(x) == 0 {
			ends = append(ends, 0)
		} else if x.last() == None {
			ends = append(ends, x[len(x)-1].At)
		}
	}
	s.closeService()
	for _, x := range s.services.expanded {
		note(x.states)
		for i := range x.endpoints {
			note(x.endpoints[i].states)
		}
	}
	if over := len(ends) - s.limits.gone; over > 0 {
		slices.Sort(ends)
		s.removeGone(ends[over-1], true)
	}
}

func seconds(d time.Duration) uint32 { return uint32(d / time.Second) }

// isFull reports whether no further service, endpoint or vote can be recorded. The caller holds mu.
func (s *Store) isFull() bool { return s.counts.members >= s.limits.members }

// makeRoom removes what no longer exists if the store is full. The caller holds mu.
func (s *Store) makeRoom(at uint32) {
	if s.isFull() && at-s.trimmed >= uint32(trimEveryFull/time.Second) {
		s.trimmed = at
		s.removeGone(at, true)
	}
}

// horizon returns a time before which so many changes can be forgotten that an eighth of the limit is free again.
func (s *Store) horizon(at uint32) uint32 {
	ends := make([]uint32, 0, s.counts.changes) // a change can be forgotten when the next one counts
	s.each(func(x *series) {
		for i := 1; i < len(*x); i++ {
			ends = append(ends, (*x)[i].At)
		}
	})
	slices.Sort(ends)
	drop := s.counts.changes - s.limits.changes/8*7
	if drop >= len(ends) {
		return at
	}
	return max(ends[drop], at-seconds(Kept))
}

// each calls f for every series, except those of services of which nothing has changed, not even a vote.
func (s *Store) each(f func(*series)) {
	s.closeService()
	f(&s.running)
	for _, v := range s.vantages {
		f(&v.states)
		f(&v.timed)
	}
	for name, text := range s.services.compact {
		if s.services.common.hasChanges(text) {
			x := s.decodeService(text)
			x.each(f)
			s.storeService(name, x)
		}
	}
	for _, x := range s.services.expanded {
		x.each(f)
	}
}

func (x *service) each(f func(*series)) {
	f(&x.states)
	for i := range x.endpoints {
		e := &x.endpoints[i]
		f(&e.states)
		f(&e.answered)
		for j := range e.votes {
			f(&e.votes[j].states)
		}
	}
}

// trim forgets the states before a time, the days that are too old, and what has no state and no day any more.
func (s *Store) trim(before, at uint32) {
	s.trimmed = at
	s.each(func(x *series) { x.forget(before) })
	s.eachDays(func(x *service) { x.days.forget(uint16(at/secondsPerDay) - KeptDays + 1) })
	s.removeGone(before, false)
}

// removeGone removes what has not existed since a time, and counts the rest. Services with days stay unless days is true.
func (s *Store) removeGone(since uint32, days bool) {
	gone := func(x series) bool {
		return len(x) == 0 || x.last() == None && x[len(x)-1].At <= since
	}
	s.closeService()
	vantages := len(s.vantages)
	maps.DeleteFunc(s.vantages, func(_ string, v *vantage) bool { return gone(v.states) })
	if len(s.vantages) < vantages { // the texts of services still have the votes of those that are gone
		for name, text := range s.services.compact {
			s.storeService(name, s.decodeService(text))
		}
	}
	changed := s.services.expanded
	s.services.expanded = map[rota.Name]*service{}
	for name, x := range changed {
		x.endpoints = slices.DeleteFunc(x.endpoints, func(e endpoint) bool { return gone(e.states) })
		for i := range x.endpoints {
			e := &x.endpoints[i]
			e.votes = slices.DeleteFunc(e.votes, func(v vote) bool { return s.vantages[v.vantage.name] != v.vantage })
		}
		if !gone(x.states) || len(x.endpoints) > 0 || !days && len(x.days) > 0 {
			s.storeService(name, x)
		}
	}
	s.recount()
}

// recount counts what is limited.
func (s *Store) recount() {
	s.counts = counts{changes: len(s.running)}
	for _, v := range s.vantages {
		s.counts.changes += len(v.states) + len(v.timed)
	}
	for _, p := range s.services.common.byNumber {
		if p != nil {
			s.counts.members += p.references * p.members
			s.counts.changes += p.references * p.changes
			s.counts.pasts += p.references * p.pasts
		}
	}
	for _, x := range s.services.expanded {
		s.counts.members++
		s.counts.changes += len(x.states)
		for _, e := range x.endpoints {
			s.counts.members += 1 + len(e.votes)
			s.counts.changes += len(e.states) + len(e.answered)
			for _, v := range e.votes {
				s.counts.changes += len(v.states)
				if v.took.past != "" {
					s.counts.pasts++
				}
			}
		}
	}
}
