package incident

import (
	"slices"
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
		if !e.last().overlaps(e.began(), since, until) {
			continue
		}
		names := e.names()
		incomplete := rota.OneIf(e.AtLeast || len(names) < e.Count)
		t.incomplete += incomplete
		for _, name := range names {
			c := t.counts[name]
			t.counts[name] = count{c.all + rota.OneIf(e.hits(name, since, until)), c.incomplete + incomplete}
		}
	}
	return t
}

// overlaps reports whether a period has some of the time from began to the end of the episode. Zero is no limit.
func (p *episode) overlaps(began, since, until time.Time) bool {
	return (p.Ended.IsZero() || p.Ended.After(since)) && (until.IsZero() || began.Before(until))
}

// hits reports whether the incident concerned a service in a period. One host may stay dead long after the others.
func (e *entry) hits(name string, since, until time.Time) bool {
	if e.Rows.of(name) == nil && !slices.Contains(e.Services, name) {
		return false
	}
	r := e.rowOf(name)
	return r.Episode.overlaps(r.Began, since, until)
}

// Of returns the number of incidents of a service, and whether it may have had more.
func (t *Tally) Of(name rota.Name) (_ int, atLeast bool) {
	c := t.counts[name.Short()]
	return c.all, t.dropped || c.incomplete < t.incomplete
}
