package incident

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
)

// Observe records one moment. Only one goroutine may call it.
func (j *Journal) Observe(own status.OwnView) {
	v := own.View()
	causes := v.FaultsByCause(j.watched()) // it takes the longest, and readers need not wait for it
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.started = cmp.Or(j.started, v.Now); j.since.IsZero() || j.leads && !v.Leads {
		j.knowsSince = v.Now
	}
	if j.since.IsZero() || j.leads != v.Leads {
		j.since, j.leads = v.Now, v.Leads
	}
	m := newMoment(j, v)
	m.mayHitMore = status.MayHitMore(causes)
	for _, faults := range causes {
		m.assign(faults)
	}
	records := v.Records()
	for _, e := range j.entries {
		faults, lastLook := m.faults[e], e.seen
		hits := m.hitsOf(faults)
		switch {
		case faults != nil:
			e.Services = firstNames(e.Services, slices.Collect(maps.Keys(hits)))
			m.update(e, faults)
		case e.isOpen():
			m.end(e)
		case !e.takesFaultsAt(v.Now):
			continue
		}
		m.updateRows(e, hits, lastLook)
		e.countRows(faults != nil && m.mayHitMore)
		m.noteReturn(e)
		e.readEvents(records)
		e.changed()
	}
	j.endLook(v)
	j.trim(v.Now)
}

// watched returns the services by which lasting incidents are recognized, and their first services.
func (j *Journal) watched() map[rota.Name]bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	out := map[rota.Name]bool{}
	for _, e := range j.entries {
		if !e.isOpen() {
			continue
		}
		for _, name := range e.Services {
			out[fullName(name)] = true
		}
		for _, m := range e.Members {
			out[m.Endpoint.Service] = true
		}
	}
	return out
}

// moment finds the entries for the faults of one view.
type moment struct {
	*Journal
	view   *status.View
	waited map[string]time.Time // Journal.waiting of the moment before
	recent []*entry             // that a fault can still join
	byKey  map[string]*entry    // the recent entry in which a member was seen last
	faults map[*entry]status.Faults
	open   int

	mayHitMore bool // as status.MayHitMore
}

func newMoment(j *Journal, v *status.View) *moment {
	m := &moment{Journal: j, view: v, waited: j.waiting, byKey: map[string]*entry{}, faults: map[*entry]status.Faults{}}
	j.waiting = map[string]time.Time{}
	lastSeen := map[string]time.Time{}
	for _, e := range j.entries {
		if !e.takesFaultsAt(v.Now) {
			continue
		}
		m.open += rota.OneIf(e.isOpen())
		m.recent = append(m.recent, e)
		for _, x := range e.Members {
			seen := cmp.Or(x.Gone, v.Now)
			if v.Now.Sub(seen) < returnsWithin && !seen.Before(lastSeen[x.Key]) {
				m.byKey[x.Key], lastSeen[x.Key] = e, seen
			}
		}
	}
	return m
}

// assign gives the faults of one cause to entries. These are several only if faults began far apart.
func (m *moment) assign(faults status.Faults) {
	for _, f := range faults {
		f.Key = digest([]byte(f.Key)) // the key of a check is long, and may have a secret
	}
	faults, silences := m.withoutSilences(faults)
	for _, f := range faults {
		m.excuseTimeUnderOrder(f)
		if !f.IsEndpoint() || f.Since.IsZero() {
			m.waiting[f.Key] = cmp.Or(m.waited[f.Key], m.view.Now)
			f.Since = later(stamp(m.started), cmp.Or(f.Since, m.waiting[f.Key])) // after a start, a node counts as out of date since its last event
		}
	}
	slices.SortStableFunc(faults, func(a, b *status.Fault) int { return a.Since.Compare(b.Since) })
	for len(faults) > 0 {
		n := 1
		for n < len(faults) && faults[n].Since.Sub(faults[n-1].Since) < status.JoinWithin {
			n++
		}
		if e := m.entryFor(faults[:n]); e != nil {
			m.faults[e] = append(m.faults[e], faults[:n]...)
			e.noteSilences(silences)
		}
		faults = faults[n:]
	}
}

// withoutSilences separates the nodes that have stopped with a host from the other faults of that cause. They get only
// a line in the time line, so that the incident has the times of the host. A node that has an incident already keeps it.
func (m *moment) withoutSilences(all status.Faults) (faults, silences status.Faults) {
	if len(all.Endpoints()) == 0 {
		return all, nil
	}
	for _, f := range all {
		switch own := m.byKey[f.Key]; {
		case !f.IsSilentNode():
			faults = append(faults, f)
		case own != nil && own.isOpen():
			m.faults[own] = append(m.faults[own], f)
		default:
			silences = append(silences, f)
		}
	}
	return faults, silences
}

// entryFor returns the entry of faults that belong together, or nil if they get none yet.
func (m *moment) entryFor(faults status.Faults) *entry {
	var known []*entry
	for _, f := range faults {
		if e := m.entryOf(f); e != nil && !slices.Contains(known, e) {
			known = append(known, e)
		}
	}
	if open := slices.DeleteFunc(slices.Clone(known), func(e *entry) bool { return !e.isOpen() }); len(open) > 0 {
		return m.join(open)
	}
	switch {
	case !slices.ContainsFunc(faults, m.counts):
		return nil
	case known != nil:
		return known[0]
	case m.open >= maxOpen:
		return nil
	}
	first := newEpisode(m.view, faults, time.Time{})
	e := &entry{ID: digest([]byte(m.view.Now.String()), []byte(faults[0].Key))[:idLength], Episodes: []episode{first}}
	e.HasOwnTimes = true
	m.entries, m.open = append(m.entries, e), m.open+1
	return e
}

// counts reports whether a fault has lasted long enough for an incident.
func (m *moment) counts(f *status.Fault) bool {
	switch {
	case f.IsEndpoint() && f.Out:
		return f.Patience == 0 || m.view.Now.Sub(f.Since) >= f.Patience
	case f.IsEndpoint() || f.IsFailedShift(): // clients may have noticed it
		return true
	}
	return m.view.Now.Sub(f.Since) >= f.Patience && m.view.Now.Sub(m.waiting[f.Key]) >= passingFor
}

// entryOf returns the entry that has a fault, or else the entry in which the same endpoint or check has failed lately,
// or nil. The members of an entry are only the faults that were examined, so the rows count too.
func (m *moment) entryOf(f *status.Fault) *entry {
	var latest *entry
	var ended time.Time
	for _, e := range m.recent {
		r := e.Rows.with(f.Endpoint)
		switch {
		case r == nil || !r.Episode.takesFaultsAt(m.view.Now):
		case r.isOpen() && e.isOpen():
			return e
		case r.Episode.Ended.After(ended):
			latest, ended = e, r.Episode.Ended
		}
	}
	return cmp.Or(m.byKey[f.Key], latest)
}

// join makes one entry of those that prove to have one cause.
func (m *moment) join(all []*entry) *entry {
	first := slices.MinFunc(all, func(a, b *entry) int { return a.began().Compare(b.began()) })
	for _, e := range all {
		if e == first {
			continue
		}
		first.merge(e)
		m.faults[first] = append(m.faults[first], m.faults[e]...)
		m.entries = slices.DeleteFunc(m.entries, func(x *entry) bool { return x == e })
		m.recent = slices.DeleteFunc(m.recent, func(x *entry) bool { return x == e })
		for key, x := range m.byKey {
			if x == e {
				m.byKey[key] = first
			}
		}
	}
	return first
}

// isSettled reports whether this node knows all problems.
func (m *moment) isSettled() bool { return m.leads && m.view.Now.Sub(m.since) >= settling }

// describe takes the title and the cause from the moment with the most faults. The last episode also gets its own
// cause in this way, because a server may fail again for another reason.
func (e *entry) describe(faults status.Faults) {
	size := 0
	for _, f := range faults {
		size += f.Services
	}
	p := e.last()
	if isKnown := p.Cause != "" && size <= p.Size; isKnown {
		return
	}
	title, cause := faults.Describe()
	p.Cause, p.Size = cause, size
	if size > e.Size || e.Title == "" {
		e.Title, e.Cause, e.Size, e.IsOfSites = title, cause, size, faults.AreOfFailedSites()
	}
}

// update brings an incident up to date that has faults now.
func (m *moment) update(e *entry, faults status.Faults) {
	returned := !e.isOpen()
	if returned && !e.last().resume(faults) {
		next := newEpisode(m.view, faults, e.last().Ended)
		next.follow(e.last())
		e.Episodes = withoutMiddle(append(e.Episodes, next), maxEpisodes)
	}
	for _, f := range faults {
		e.Level = e.Level.Worse(f.Level)
	}
	p := e.last()
	m.updateMembers(e, faults, returned)
	m.observeEpisode(p, faults, e.Services, e.previousEnd(), e.seen)
	e.Sites, e.seen = firstNames(e.Sites, faults.LostSites()), m.view.Now
	if slices.ContainsFunc(faults.Endpoints(), (*status.Fault).IsSeenWithoutCluster) {
		e.SeenAlone = stamp(m.view.Now)
	}
	e.describe(faults)
	e.noteProblem(faults)
}

// observeEpisode judges one moment, by the same rules for an incident and for each of its rows. The answers of the
// services are noted.
func (m *moment) observeEpisode(p *episode, faults status.Faults, services []string, previousEnd, lastLook time.Time) {
	p.observeFailover(m.view, faults.Endpoints(), services)
	p.observeShift(m.view, faults, previousEnd)
	p.observeUndone(faults)
	p.observeHarm(m.view.Now, lastLook, faults, m.isSettled() || !p.Harm.From.Before(stamp(m.knowsSince)))
}

func (m *moment) updateMembers(e *entry, faults status.Faults, returned bool) {
	present := map[string]*status.Fault{}
	for _, f := range faults {
		present[f.Key] = f
	}
	for i := range e.Members {
		x := &e.Members[i]
		f := present[x.Key]
		if f == nil {
			if x.Gone.IsZero() && !m.awaitsVerdict(x, e.last()) {
				x.leave(stamp(cmp.Or(x.missed, m.view.Now)))
			}
			continue
		}
		if !returned && f.IsEndpoint() && x.Gone.After(e.last().Down) && f.Since.After(x.Gone) {
			e.note(f.Since, stepDown, f.Endpoint.Address.String()+" was up, and is down again.")
			e.last().AtLeast = true // see observeFailover
		}
		x.Gone, x.missed = time.Time{}, time.Time{}
	}
	for _, f := range faults {
		e.addMember(member{Key: f.Key, Endpoint: f.Endpoint, Unused: f.IsUnused()})
	}
	for _, f := range faults.Endpoints() {
		if i := slices.IndexFunc(e.Members, func(x member) bool { return x.Endpoint == f.Endpoint }); i >= 0 {
			e.Members[i].observe(f)
		}
	}
}

// observe notes what the present fault of its endpoint says about a member.
func (x *member) observe(f *status.Fault) {
	x.Alone = x.Alone || f.IsSeenAlone()
	if x.Unused {
		removed, _ := f.Removed()
		x.Unused = f.Out && removed.IsZero()
	}
}

// leave notes that the fault of a member is over.
func (x *member) leave(at time.Time) {
	x.Gone, x.Alone, x.missed = at, false, time.Time{}
}

// awaitsVerdict reports whether a member without a fault may still fail, and notes when its fault was first missed.
// A node that stops deciding alone returns to the cluster's verdict from before the failure, which proves no recovery.
// The wait is limited, because that verdict never changes if the cluster does not see the failure.
func (m *moment) awaitsVerdict(x *member, p *episode) bool {
	if !x.Alone {
		return false
	}
	if at := m.view.RecoveryOf(x.Endpoint).At; at.IsZero() || !at.Before(p.Down) {
		x.missed = time.Time{}
		return false
	}
	x.missed = cmp.Or(x.missed, m.view.Now)
	return m.view.Now.Sub(x.missed) < passingFor
}

// noteProblem notes a problem that accompanies failed endpoints.
func (e *entry) noteProblem(faults status.Faults) {
	if i := slices.IndexFunc(faults, func(f *status.Fault) bool { return !f.IsEndpoint() }); i >= 0 && e.ofEndpoints() {
		e.noteOnce(faults[i])
	}
}

// noteSilences notes the first node that has stopped with a host.
func (e *entry) noteSilences(silences status.Faults) {
	if len(silences) > 0 && !silences[0].Since.IsZero() {
		e.noteOnce(silences[0])
	}
}

// noteOnce notes the beginning of a problem, unless an earlier look or another node has.
// Nodes differ in the time at which they see it begin, and its text may change.
func (e *entry) noteOnce(f *status.Fault) {
	at, text := stamp(f.Since), f.Account()
	isKnown := func(s Step) bool {
		isOfThisEpisode := !s.At.Before(e.last().began().Add(-settling))
		isSame := s.At.Equal(at) || s.Text == text && isOfThisEpisode
		return s.Kind == stepProblem && isSame
	}
	if !slices.ContainsFunc(e.Notes, isKnown) {
		e.note(at, stepProblem, text)
	}
}

// end ends an entry that has no faults now, if that proves that they are over.
func (m *moment) end(e *entry) {
	p, now, watched := e.last(), m.view.Now, !e.seen.Before(m.knowsSince)
	awaited := false
	for i := range e.Members {
		if x := &e.Members[i]; x.Gone.IsZero() && m.awaitsVerdict(x, p) {
			awaited = true
		}
	}
	if awaited {
		return
	}
	var last status.Recovery
	for _, x := range e.Members {
		r := status.Recovery{Text: "The problem is over."}
		switch {
		case !x.Gone.IsZero():
			continue
		case x.isEndpoint():
			r = m.view.RecoveryOf(x.Endpoint)
		case !watched && !m.isSettled(): // another node, or the last process, may have known more
			return
		}
		if r.Text == "" {
			return
		}
		if r.At.Before(p.Down) {
			r.At = cmp.Or(x.missed, now)
		}
		if r.At.After(last.At) {
			last = r
		}
	}
	remembered := p.Down.Before(stamp(m.started)) && now.Sub(m.started) < settling // the verdict may be from before a restart
	p.end(cmp.Or(last.At, now), last.Text, !watched || remembered)
	for i := range e.Members {
		e.Members[i].leave(cmp.Or(e.Members[i].Gone, p.Ended))
	}
}

// noteReturn notes when the DNS has the endpoints again that left the answers. A member stands for all services with the
// same check, and these can return at different times. So an incident also waits for its first rows.
func (m *moment) noteReturn(e *entry) {
	p := e.last()
	hasLeftAnswers := e.ofEndpoints() && !p.Failover.Last.IsZero()
	awaitsReturn := hasLeftAnswers && p.Back.IsZero()
	if e.isOpen() || !awaitsReturn {
		return
	}
	var left []rota.EndpointID
	for _, x := range e.Members {
		if x.isEndpoint() && !x.Unused {
			left = append(left, x.Endpoint)
		}
	}
	for _, r := range e.Rows[:min(len(e.Rows), maxNames)] {
		if len(r.failed) == 1 && !r.Episode.Failover.Last.IsZero() { // of several addresses, one may be a standby
			left = append(left, r.endpoint(r.failed[0]))
		}
	}
	var back time.Time
	for _, id := range left {
		at := m.view.RecoveryOf(id).Answered
		if at.IsZero() {
			return
		}
		back = later(back, at)
	}
	if !back.IsZero() {
		p.Back = later(back, p.Ended)
	}
}
