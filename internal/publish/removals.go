package publish

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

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

// removals has the time when each record was removed from the DNS. A record that was added again stays in it until it
// is seen in the DNS.
type removals map[record]time.Time

// countsForLimit reports whether removals of this type count. A CNAME replaces addresses, so it does not; TXT records
// are not used for load balancing; HTTPS records only follow the addresses.
func countsForLimit(t rota.Type) bool {
	return t != rota.TypeCNAME && t != rota.TypeTXT && t != rota.TypeHTTPS
}

// note adds the records that a change removes. If it is in doubt, they count as removed.
func (l removals) note(c rota.Change, at time.Time) {
	if !countsForLimit(c.Key().Type) || c.DerivedFrom != "" {
		return
	}
	for _, d := range c.Removed() {
		l[record{c.Key(), d}] = at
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

// forget deletes removals that are too old, and records that the DNS has again.
func (l removals) forget(have index, now time.Time) {
	for r, at := range l {
		if now.Sub(at) > rota.MaxChangePer || have.holds(r) {
			delete(l, r)
		}
	}
}
