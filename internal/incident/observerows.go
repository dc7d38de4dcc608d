package incident

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// hitsOf leaves out the brief problems that accompany failed endpoints. A write that fails once may name healthy services.
func (m *moment) hitsOf(faults status.Faults) map[string]status.Hit {
	if len(faults.Endpoints()) > 0 {
		faults = immutable.Filter(faults, func(f *status.Fault) bool { return m.counts(f) || f.Level == problem.LevelOutage })
	}
	return faults.Hits()
}

// updateRows follows the incident for each service. Services with the same past and the same faults are judged once.
// lastLook is when this process last saw a fault of the incident.
func (m *moment) updateRows(e *entry, hits map[string]status.Hit, lastLook time.Time) {
	type course struct {
		past   *result
		faults string
		isHit  bool
	}
	// The past of a new row is missing if an older release has recorded it, or if the journal had no room for it.
	lacksPast := len(e.Rows) < e.Count
	var added rows
	for name := range hits {
		if e.Rows.of(name) == nil {
			added = append(added, row{name: name})
		}
	}
	if added != nil {
		e.Rows = append(e.Rows, added...)
		e.Rows.sort()
	}
	next := map[course]*result{}
	for i := range e.Rows {
		r := &e.Rows[i]
		h, isHit := hits[r.name]
		c := course{r.result, h.Key, isHit}
		switch {
		case next[c] != nil:
		case isHit:
			next[c] = m.followRow(e, r.result, h, lastLook)
			next[c].Episode.AtLeast = next[c].Episode.AtLeast || r.result == nil && lacksPast
		default:
			next[c] = m.endRow(e, r)
		}
		r.result, r.failed = next[c], union(r.failed, h.Failed)
	}
	e.Rows.unify()
}

// followRow returns the result of a service that has faults now. past is nil if it has had none before.
func (m *moment) followRow(e *entry, past *result, h status.Hit, lastLook time.Time) *result {
	x := new(*cmp.Or(past, &result{}))
	p := &x.Episode
	begin := func(notBefore time.Time) episode {
		if len(h.Faults) == 0 {
			return episode{Number: 1, Down: later(notBefore, e.last().Down), Unexamined: true}
		}
		return newEpisode(m.view, h.Faults, notBefore)
	}
	switch {
	case past == nil:
		*p = begin(time.Time{})
	case p.Unexamined && p.Ended.IsZero():
		number, before := p.Number, p.Before
		*p = begin(time.Time{})
		p.Number, p.Before = number, before
	case !p.Ended.IsZero() && !p.resume(h.Faults):
		*p = begin(p.Ended)
		p.follow(&past.Episode)
	}
	if p.Number == 1 {
		x.Began = p.began()
	}
	if len(h.Faults) > 0 {
		m.observeEpisode(p, h.Faults, nil, e.previousEnd(), lastLook)
		p.forgetFailbackIfFailed(h.Faults)
		*p = p.withoutTexts()
	}
	x.addReason(h.Cause)
	return x
}

// endRow returns the result of a service that has no fault now. As for the incident, that alone proves no recovery.
func (m *moment) endRow(e *entry, r *row) *result {
	awaitsVerdict := slices.ContainsFunc(e.Members, func(x member) bool { return !x.missed.IsZero() })
	if !r.isOpen() || e.isOpen() && awaitsVerdict {
		return r.result
	}
	var recovered time.Time
	isKnown := len(r.failed) > 0 || m.isSettled() || !e.seen.Before(m.knowsSince)
	for _, address := range r.failed {
		recovery := m.view.RecoveryOf(r.endpoint(address))
		mayBeSkipped := m.mayHitMore && recovery.At.IsZero()
		recovered, isKnown = later(recovered, recovery.At), isKnown && recovery.Text != "" && !mayBeSkipped
	}
	if e.isOpen() && !isKnown {
		return r.result
	}
	if recovered.Before(r.Episode.Down) {
		recovered = cmp.Or(e.last().Ended, m.view.Now)
	}
	x := *r.result
	x.Episode.end(recovered, "", e.last().EndUnseen)
	return &x
}
