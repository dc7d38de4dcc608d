package recorder

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// A follower reads no DNS, but the leader records each write as an event. So a follower takes the records of a name to
// stay as they are until it sees such an event, whatever rota has chosen meanwhile.

// writeIsLostAfter is how long a follower waits for the event of a write while the leader reports no obstacle. The event
// is lost if a leader dies directly after its write, and there is no event if the DNS had the records already. A leader
// that holds a change reports that after DoubtPatience at the latest.
const writeIsLostAfter = problem.DoubtPatience + 30*time.Second

type publishedName struct {
	publisher string
	name      rota.Name
}

// leaderWrites has the names whose records, as a follower knows them, are not simply those that rota wants. To save
// memory, it has the other names only for the look in which they change.
type leaderWrites map[publishedName]*writtenRecords

// writtenRecords is what a follower knows of the records of a name in one DNS.
type writtenRecords struct {
	sets     []rota.RRset
	at       time.Time // when they were written; zero: not known
	isWanted bool      // the state alone gives the same records

	isUntouched bool // the leader keeps what the DNS has, for example because no endpoint has a verdict

	dueSince  time.Time // since when the leader should replace them, and reports no obstacle; zero: that is not so
	isGuessed bool      // the event of the write has not come, so at is when it was due
	isMissed  bool      // the last write has replaced a dead address of which this node did not know
}

// says reports whether the records are known. They are not for a name that the leader leaves alone and has not written.
func (r *writtenRecords) says() bool { return len(r.sets) > 0 || !r.isUntouched || !r.at.IsZero() }

// follow applies the leader's new writes, and adds the names whose records may have changed to changed.
func (w leaderWrites) follow(now, before servedAnswers, writes []explain.Record, changed map[rota.Name]bool) {
	w.review(now, changed)
	for _, r := range writes {
		p := r.Event.Published
		if p == nil || r.Refused != "" || now.view.ReadsDNS(p.Publisher) {
			continue
		}
		for _, c := range p.Changes {
			svc := now.view.State.Service(c.Key().Name)
			if svc == nil || !slices.Contains(rota.AnswerTypes, c.Key().Type) || !slices.Contains(svc.Publish, p.Publisher) {
				continue
			}
			known := w.open(now, before, svc, p.Publisher)
			isReplayed := before.view == nil || r.Event.At.Before(before.view.Now.Add(-writeIsLostAfter))
			known.isMissed = !isReplayed && now.hasDead(svc, []rota.RRset{c.Old}) && !now.hasDead(svc, known.sets)
			known.sets, known.at, known.dueSince = withSet(known.sets, c.New), r.Event.At, time.Time{}
			changed[svc.Name] = true
		}
	}
	for name, hasNewAnswer := range changed {
		if svc := now.view.State.Service(name); svc != nil && hasNewAnswer {
			w.compare(now, before, svc)
		}
	}
}

// review forgets the records that are no longer needed, and guesses the writes whose events are overdue.
func (w leaderWrites) review(now servedAnswers, changed map[rota.Name]bool) {
	v := now.view
	for key, known := range w {
		svc := v.State.Service(key.name)
		isFollowed := svc != nil && slices.Contains(svc.Publish, key.publisher) && !v.ReadsDNS(key.publisher)
		known.isGuessed, known.isMissed = false, false
		switch {
		case known.isWanted || !isFollowed:
			delete(w, key)
		case known.dueSince.IsZero():
		case v.LeaderMayNotWrite(key.publisher, key.name):
			known.dueSince = v.Now
		case v.Now.Sub(known.dueSince) >= writeIsLostAfter:
			wanted, _ := now.wantedRecords(svc, key.publisher, known.sets)
			*known = writtenRecords{sets: wanted, at: known.dueSince, isGuessed: true}
			changed[key.name] = true
		}
	}
}

// open returns the records of a name. If there is no entry, they are those of the look before.
func (w leaderWrites) open(now, before servedAnswers, svc *rota.Service, publisher string) *writtenRecords {
	key := publishedName{publisher, svc.Name}
	if w[key] == nil {
		sets, isKnown := before.recordsWithoutWrites(svc.Name, publisher)
		if !isKnown { // a new name may be in the DNS already, and then no event comes
			sets, _ = now.wantedRecords(svc, publisher, nil)
		}
		w[key] = &writtenRecords{sets: sets}
	}
	return w[key]
}

// compare notes whether the records of a service are the wanted ones, in each DNS that this node does not read.
func (w leaderWrites) compare(now, before servedAnswers, svc *rota.Service) {
	for _, publisher := range svc.Publish {
		if publisher == rota.Embedded || now.view.ReadsDNS(publisher) {
			continue
		}
		known := w.open(now, before, svc, publisher)
		byStateAlone, replacesAll := now.wantedRecords(svc, publisher, nil)
		known.isUntouched = !replacesAll
		known.isWanted = slices.EqualFunc(known.sets, byStateAlone, rota.RRset.Equal)
		if wanted, _ := now.wantedRecords(svc, publisher, known.sets); needsWrite(known.sets, wanted) {
			known.dueSince = cmp.Or(known.dueSince, now.view.Now)
			continue
		}
		// An outage has ended without the events of its writes, which a standby under a Lease may miss.
		lacksEvents := !known.dueSince.IsZero() && now.view.Now.Sub(known.dueSince) > problem.PassingFor
		known.isMissed, known.dueSince = known.isMissed || lacksEvents, time.Time{}
	}
}

// needsWrite reports whether a name has unwanted records, or none at all. It may lack wanted ones, because of max_records.
func needsWrite(have, wanted []rota.RRset) bool {
	if len(have) == 0 {
		return len(wanted) > 0
	}
	wantedData := dataOf(wanted)
	return slices.ContainsFunc(dataOf(have), func(data string) bool { return !slices.Contains(wantedData, data) })
}

func dataOf(sets []rota.RRset) (data []string) {
	for _, set := range sets {
		data = append(data, set.Data...)
	}
	return data
}

// withSet returns the RRsets of a name after one of them was written. They are sorted by type, and none is empty.
func withSet(sets []rota.RRset, written rota.RRset) []rota.RRset {
	out := immutable.Filter(sets, func(set rota.RRset) bool { return set.Type != written.Type })
	if len(written.Data) > 0 {
		out = append(out, written)
		slices.SortFunc(out, func(a, b rota.RRset) int { return cmp.Compare(a.Type, b.Type) })
	}
	return out
}

// recordsWithoutWrites returns the records of a name for which leaderWrites has no entry: those that this node has read,
// or else those that rota wants.
func (s servedAnswers) recordsWithoutWrites(name rota.Name, publisher string) (sets []rota.RRset, isKnown bool) {
	if s.view == nil {
		return nil, false
	}
	svc := s.view.State.Service(name)
	if svc == nil || s.view.State.Selection(name) == nil || !slices.Contains(svc.Publish, publisher) {
		return nil, false
	}
	read, _, isRead := s.view.Reading(publisher, svc)
	if !isRead || !s.view.ReadsDNS(publisher) {
		return s.wantedRecords(svc, publisher, nil)
	}
	for _, set := range read {
		if slices.Contains(rota.AnswerTypes, set.Type) {
			sets = withSet(sets, set)
		}
	}
	return sets, true
}

// wantedRecords returns what the leader makes of the records that a name has. replacesAll is false if the result depends
// on these, for example while endpoints have no verdict.
func (s servedAnswers) wantedRecords(svc *rota.Service, publisher string, have []rota.RRset) (sets []rota.RRset, replacesAll bool) {
	limits := s.routes[publisher]
	caps := provider.Capabilities{Routes: limits != nil, RouteLimits: limits}
	wants := publish.WantsOfService(s.view.State.Committed(), svc, publisher, caps)
	sets, replacesAll = have, len(wants) > 0
	for _, w := range wants {
		switch {
		case w.Derived:
		case w.Drop != nil || w.Unproven:
			replacesAll = false
		default:
			sets = withSet(sets, w.Set)
		}
	}
	return sets, replacesAll
}

// hasDead reports whether some records have the address of an endpoint that is down.
func (s servedAnswers) hasDead(svc *rota.Service, sets []rota.RRset) bool {
	data := dataOf(sets)
	return slices.ContainsFunc(svc.Endpoints, func(e rota.Endpoint) bool {
		return slices.Contains(data, recordData(&e)) && s.view.State.PresentVerdict(svc.Name, &e).Status == rota.Down
	})
}
