package incident

import (
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Tally counts the incidents of each service in one period.
type Tally struct {
	counts map[string]count

	incomplete int  // incidents that do not list all their services
	dropped    bool // incidents of the period may be missing
}

type count struct{ all, incomplete int }

// Tally returns the counts of the incidents that overlap a period.
func (j *Journal) Tally(since, until time.Time) *Tally {
	j.mu.Lock()
	defer j.mu.Unlock()
	t := &Tally{counts: map[string]count{}}
	for _, e := range j.entries {
		t.dropped = t.dropped || e.Dropped.After(since)
		if !e.overlaps(since, until) {
			continue
		}
		names := e.names()
		incomplete := rota.OneIf(e.AtLeast || len(names) < e.Count)
		t.incomplete += incomplete
		for _, name := range names {
			c := t.counts[name]
			t.counts[name] = count{c.all + 1, c.incomplete + incomplete}
		}
	}
	return t
}

// overlaps reports whether the incident lasted at some time of a period. A zero time is no limit.
func (e *entry) overlaps(since, until time.Time) bool {
	return (e.isOpen() || e.last().Ended.After(since)) && (until.IsZero() || e.began().Before(until))
}

// Of returns the number of incidents of a service, and whether it may have had more.
func (t *Tally) Of(name rota.Name) (_ int, atLeast bool) {
	c := t.counts[name.Short()]
	return c.all, t.dropped || c.incomplete < t.incomplete
}
