package probe

import (
	"context"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// contactState is what a Prober was told by SetContact. The prober's mu guards it.
type contactState struct {
	lost     bool
	before   time.Time // the last contact before the latest loss
	returns  int       // how often the contact has returned
	reported int       // how many of these the newest report takes into account

	votes, votesOf *rota.Report // the last result of Votes without contact, and its source
}

// SetContact tells the prober whether the vantage reaches the others. When the contact returns, targets that fail are probed at once, and the votes against
// them are withheld until such a probe has failed. It does not wait.
func (p *Prober) SetContact(to rota.Contact) {
	p.mu.Lock()
	c := &p.contact
	was := c.lost
	if c.lost = to.Lost; c.lost && !was {
		c.before = to.Last
	} else if was && !c.lost {
		c.returns++
	}
	p.mu.Unlock()
	if was != to.Lost {
		p.post(func(s *scheduler) { s.doubts.contactChanged = true })
	}
}

// Votes returns the Report for a leader. Without contact it has no vote for down: if it arrives, the fault is over.
func (p *Prober) Votes() *rota.Report {
	p.mu.Lock()
	defer p.mu.Unlock()
	c, r := &p.contact, p.Report()
	if !c.lost && c.reported == c.returns {
		c.votes, c.votesOf = nil, nil
		return r
	}
	if c.votesOf != r {
		c.votesOf, c.votes = r, r.Replace(func(o *rota.Opinion) *rota.Opinion {
			if o.Status == rota.Down {
				return o.Withheld()
			}
			return o
		})
	}
	return c.votes
}

// doubts are the targets whose failures may have been those of the vantage's own network.
type doubts struct {
	of             map[rota.TargetID]*doubt
	returns        int  // contactState.returns, as far as the scheduler has acted on it
	contactChanged bool // since the last step
	targetReturned bool // since the last step, without contact; a probe may find the network repaired some seconds before the nodes find each other
}

// doubt lasts until its target no longer fails. Times are offsets.
type doubt struct {
	since    int64 // only probes that begin from then on are new
	failed   bool  // a new probe has, and none has passed since: the vote counts
	failedAt int64 // when that probe began
	passed   bool  // a new probe has
	returns  int   // of the contact, since the last success

	withheld *rota.Opinion // kept, since a new pointer in a report means a change
}

// maxDoubts limits how often a vote is withheld if each contact is too short to prove anything.
const maxDoubts = 3

// settled reports whether the target needs no further new probe, because one began while the vantage had contact. Otherwise a link that flaps could keep a
// dead host in the answers for ever.
func (d *doubt) settled(lastContact int64) bool {
	return max(d.since, d.failedAt) < lastContact || d.returns >= maxDoubts
}

// followContact acts on SetContact, and on a sign that the network is back.
func (s *scheduler) followContact(ctx context.Context, now int64) {
	ds := &s.doubts
	if !ds.contactChanged && !ds.targetReturned {
		return
	}
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	c := s.p.contact
	if returned := c.returns != ds.returns; returned || ds.targetReturned {
		s.doubtFailures(ctx, now, timeBase{base: s.base}.offset(c.before), returned)
		s.reportOutdated = true
	}
	if c.lost && ds.contactChanged {
		s.hurryFirstProbes(now)
	}
	ds.returns, ds.contactChanged, ds.targetReturned = c.returns, false, false
}

// doubtFailures asks for a new probe of each target that fails, or whose probe in flight may. The caller holds the prober's mu.
func (s *scheduler) doubtFailures(ctx context.Context, now, lastContact int64, hasContact bool) {
	s.shared.discard(now)
	var waiting []*entry
	for _, e := range s.list.entries { // a target that has failed has one
		if !e.fails() && !e.inFlight {
			continue
		}
		switch d := s.doubts.of[e.id()]; {
		case d == nil:
			s.doubts.of[e.id()] = &doubt{since: now, returns: rota.OneIf(hasContact)}
		case d.settled(lastContact), !hasContact && !d.failed:
			continue
		default:
			*d = doubt{since: now, returns: d.returns + rota.OneIf(hasContact)}
		}
		switch {
		case !e.inFlight:
			s.pacer.setFast(e, true)
			waiting = append(waiting, e)
		case e.fails() && s.canOverlap(ctx, e):
			s.launchOverlapping(ctx, e)
		default:
			e.recheck = true
		}
	}
	for _, e := range waiting {
		s.probeAtOnce(e, now)
	}
}

func (e *entry) fails() bool { return e.opinion.Status == rota.Down || e.status == rota.Down }

// probeAtOnce brings the next probe of e forward as far as the pacer allows. Those of one address still do not begin together.
func (s *scheduler) probeAtOnce(e *entry, now int64) {
	t := e.plan.check.Timing
	t.FastInterval /= 4
	if at := s.within(e, s.pacer.fastInterval(t), now); at < s.queue.due[e.place] {
		s.schedule(e, at)
	}
}

// needsFirstOpinion reports whether e must not wait for its slot, also on a busy machine: without contact, nobody else tells this node that an address is
// dead. The caller holds the prober's mu.
func (s *scheduler) needsFirstOpinion(e *entry) bool {
	return s.p.contact.lost && !e.lazy && e.opinion.Status == rota.Unknown && e.opinion.Since.IsZero()
}

// hurryFirstProbes probes those targets at once. The caller holds the prober's mu.
func (s *scheduler) hurryFirstProbes(now int64) {
	for i, o := range s.list.opinions {
		if o.Status != rota.Unknown {
			continue
		}
		if e := s.list.needEntry(i); !e.inFlight && s.needsFirstOpinion(e) {
			s.probeAtOnce(e, now)
		}
		s.list.summarize(i)
	}
}

// refutes reports whether a probe that began then is older than a success after the fault.
func (ds *doubts) refutes(e *entry, began int64) bool {
	d := ds.of[e.id()]
	return d != nil && d.passed && began < d.since
}

// observeDoubted takes in a result, before the opinion of e follows it. is includes it. The caller holds the prober's mu.
func (s *scheduler) observeDoubted(e *entry, began int64, is rota.Streak) {
	d, result := s.doubts.of[e.id()], is.Last.Status
	answersAgain := result == rota.Up && isSilence(e.opinion.Status, e.opinion.Class)
	if s.p.contact.lost && answersAgain && (d == nil || d.failed) {
		s.doubts.targetReturned = true
	}
	if d == nil {
		return
	}
	counted := d.failed
	switch {
	case is.Status != rota.Down && (result != rota.Down || s.doubts.refutes(e, began)) && !e.inFlight:
		delete(s.doubts.of, e.id())
	case began < d.since:
	case result == rota.Up:
		*d = doubt{since: d.since, passed: true, withheld: d.withheld}
	case result == rota.Down && !d.failed:
		d.failed, d.failedAt = true, began
	}
	s.reportOutdated = s.reportOutdated || d.failed != counted
}

// withhold returns the report without the votes that wait for a new failure.
func (ds *doubts) withhold(r *rota.Report) *rota.Report {
	if len(ds.of) == 0 {
		return r
	}
	return r.Replace(func(o *rota.Opinion) *rota.Opinion {
		if o.Status != rota.Down {
			return o
		}
		d := ds.of[o.Target]
		if d == nil || d.failed {
			return o
		}
		if d.withheld == nil {
			d.withheld = o.Withheld()
		}
		return d.withheld
	})
}
