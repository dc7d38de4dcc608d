package publish

import (
	"fmt"
	"maps"
	"math"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// budget counts the removals for one MaxChange.
type budget struct {
	out       int // records that were removed within MaxChange.Per and have not come back, as far as they count
	ofDeleted int // those of out whose service is gone
	base      int // records that the DNS had within MaxChange.Per
	allow     int // maximum of out; -1: no limit

	next time.Time // when the oldest of these removals stops to count; zero: there is none
}

func (l *limiter) budget(m rota.MaxChange) *budget {
	if b := l.budgets[m]; b != nil {
		return b
	}
	b := &budget{base: l.total, allow: -1}
	for r, h := range l.recentRemovals {
		if !l.hasLeftWithin(r, m.Per) || l.replaced[r] { // the successor is in the total already
			continue
		}
		b.base++
		if l.counts(r) {
			b.out++
			b.ofDeleted += rota.OneIf(l.isDeleted(r.key.Name))
			if next := h.removed.Add(m.Per); b.next.IsZero() || next.Before(b.next) {
				b.next = next
			}
		}
	}
	if m.Share < 1 && b.base >= m.MinRecords {
		b.allow = int(math.Floor(m.Share*float64(b.base) + 1e-9))
		if m.Share > 0 {
			b.allow = max(b.allow, 1) // only a share of 0 stops all removals
		}
	}
	l.budgets[m] = b
	return b
}

// hasLeftWithin reports whether a record was removed within a time, and has not come back.
func (l *limiter) hasLeftWithin(r record, d time.Duration) bool {
	return l.now.Sub(l.recentRemovals[r].removed) < d && !l.have.holds(r)
}

// counts reports whether the removal of a record counts for max_change.
func (l *limiter) counts(r record) bool { return !l.explained[r] && !l.byPerson(r) }

// countRemoved returns how many removals of a change count.
func (l *limiter) countRemoved(c rota.Change) (n int) {
	for _, x := range c.Removed() {
		if l.counts(record{c.Key(), x}) {
			n++
		}
	}
	return n
}

func (l *limiter) isDeleted(n rota.Name) bool { return l.state.Service(n) == nil }

// spend counts records of a name that this plan removes.
func (l *limiter) spend(n rota.Name, records int) {
	l.removed += records
	l.removedOfDeleted += records * rota.OneIf(l.isDeleted(n))
}

// fits reports whether so many more records may be removed. For dead ones, deleted services do not count: whoever may delete some must not stop the failover of others.
func (l *limiter) fits(b *budget, more int, dead bool) bool {
	used := b.out + l.removed
	if dead {
		used -= b.ofDeleted + l.removedOfDeleted
	}
	return b.allow < 0 || used+more <= b.allow
}

func isDown(m *selection.Candidate) bool { return m != nil && m.Health == rota.Down }

func (l *limiter) whyBudget(m rota.MaxChange) string {
	b := l.budget(m)
	until := ""
	if !b.next.IsZero() && b.allow > 0 {
		until = fmt.Sprintf("more may leave from %s on, ", b.next.UTC().Format(time.RFC3339))
	}
	return fmt.Sprintf("%d of %d records already left in the last %s, allowed %.4g %%: %d; %srota apply --force releases it",
		b.out+l.removed, b.base, brief(m.Per), m.Share*100, b.allow, until)
}

// brief returns a duration without units that are zero.
func brief(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// nextRelease returns when max_change may allow more removals, if nothing else changes; zero: never.
func (l *limiter) nextRelease() time.Time {
	var first time.Time
	for _, b := range l.budgets {
		if b.allow > 0 && !b.next.IsZero() && (first.IsZero() || b.next.Before(first)) {
			first = b.next
		}
	}
	return first
}

// PastWrite is a write with its time.
type PastWrite struct {
	At time.Time
	state.Published
}

// record is one record of an RRset.
type record struct {
	key  rota.Key
	data string
}

// removals has the records that were removed from the DNS, and the added records that may have replaced them.
type removals map[record]recordHistory

// recordHistory says when a record last left and entered the DNS.
type recordHistory struct {
	removed time.Time // if the record is added again, this stays until the record is seen in the DNS
	added   time.Time // zero if that was long ago, or if the record was among the first of its RRset
	isNew   bool      // it was added as a further address, and has not just returned after a short absence
	wasAway bool      // it returned after a long absence, which a repair or a drain can cause as well as the configuration
}

func (h recordHistory) afterRemoval(at time.Time) recordHistory {
	h = h.withoutOldAddition(at)
	h.removed = at
	return h
}

func (h recordHistory) afterAddition(at time.Time) recordHistory {
	h.added = at
	if returnsSoon := at.Sub(h.removed) < successorWithin; !returnsSoon {
		h.isNew, h.wasAway = true, !h.removed.IsZero()
	}
	return h
}

func (h recordHistory) withoutOldAddition(now time.Time) recordHistory {
	if now.Sub(h.added) >= successorWithin {
		return recordHistory{removed: h.removed}
	}
	return h
}

// countsForLimit reports whether removals of this type count. A CNAME replaces addresses, so it does not; TXT records
// are not used for load balancing; HTTPS records only follow the addresses.
func countsForLimit(t rota.Type) bool {
	return t != rota.TypeCNAME && t != rota.TypeTXT && t != rota.TypeHTTPS
}

// note adds the records that a change removes or adds. A change that is in doubt counts as made.
func (l removals) note(c rota.Change, at time.Time) {
	if !countsForLimit(c.Key().Type) || c.DerivedFrom != "" {
		return
	}
	for _, d := range c.Removed() {
		r := record{c.Key(), d}
		l[r] = l[r].afterRemoval(at)
	}
	if len(c.Old.Data) == 0 {
		return // the first records of an RRset replace nothing
	}
	for _, d := range c.Added() {
		r := record{c.Key(), d}
		l[r] = l[r].afterAddition(at)
	}
}

// removalsOf returns the removals in earlier writes of a publisher to a zone, also those of former leaders. past is
// sorted by time.
func removalsOf(publisher string, zone rota.Name, past []PastWrite) removals {
	l := removals{}
	for _, p := range past {
		if p.Publisher != publisher || p.Zone != zone {
			continue
		}
		for _, c := range p.Changes {
			l.note(c, p.At)
		}
	}
	return l
}

// forget deletes what is too old, and the removals of records that the DNS has again.
func (l removals) forget(have index, now time.Time) {
	for r, h := range l {
		if now.Sub(h.removed) > rota.MaxChangePer || have.holds(r) {
			h.removed = time.Time{}
			h = h.withoutOldAddition(now)
			l[r] = h
		}
		if h.removed.IsZero() && h.added.IsZero() {
			delete(l, r)
		}
	}
}

// removals returns the records that left a zone recently: from the running zone, or else from Recent.
func (p *Publisher) removals(zone rota.Name) removals {
	p.mu.Lock()
	z := p.zones[zone]
	if !p.leading {
		z = nil
	}
	p.mu.Unlock()
	if z != nil {
		z.mu.Lock()
		defer z.mu.Unlock()
		if z.recentRemovals != nil {
			return maps.Clone(z.recentRemovals)
		}
	}
	return removalsOf(p.o.Name, zone, p.o.Recent(zone))
}
