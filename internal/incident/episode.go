package incident

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// episode is one failure from its beginning to its end. A host that flaps has several. A zero time has not come, or is not known.
type episode struct {
	Number int    `json:"number"`
	Before totals `json:"before,omitzero"` // of all earlier episodes

	FirstProbe time.Time `json:"first_probe,omitzero"`
	ProbedBy   string    `json:"probed_by,omitempty"`
	Down       time.Time `json:"down"`

	Cause string `json:"cause,omitempty"`
	Size  int    `json:"size,omitempty"` // the most faults at one time; Cause is from that time

	Failover failover     `json:"failover,omitzero"`
	Harm     outagePeriod `json:"harm,omitzero"`

	Calm    time.Duration `json:"calm_ns,omitempty"`    // between its harms and failovers, when clients had working answers
	AtLeast bool          `json:"at_least,omitempty"`   // clients may have been affected for longer than the times say
	AtMost  bool          `json:"at_most,omitempty"`    // its harm may have begun later than the times say
	CutOff  time.Duration `json:"cut_off_ns,omitempty"` // the part of its harm in which the node reached nobody, and so could not see clients fail

	Failback   time.Time `json:"failback,omitzero"`    // of a row: see notePlannedFailback
	Unexamined bool      `json:"unexamined,omitempty"` // of a row: it is only known that the service had a failed endpoint

	Ended     time.Time `json:"ended,omitzero"`
	EndText   string    `json:"end_text,omitempty"`
	EndUnseen bool      `json:"end_unseen,omitempty"` // it may have ended earlier
	Back      time.Time `json:"back,omitzero"`        // in the answers
}

// failover says how failed endpoints left the answers.
type failover struct {
	Out     int           `json:"out,omitempty"`    // the most that were out at one time
	Unused  bool          `json:"unused,omitempty"` // none was in an answer
	First   time.Time     `json:"first,omitzero"`
	Last    time.Time     `json:"last,omitzero"`
	Answer  string        `json:"answer,omitempty"`
	Alone   string        `json:"alone,omitempty"` // the node that decided it without a leader
	TTL     time.Duration `json:"ttl_ns,omitempty"`
	OldTTL  bool          `json:"old_ttl,omitempty"` // TTL is what was left of a longer TTL that the name had before
	Visible time.Time     `json:"visible,omitzero"`
	Unseen  string        `json:"unseen,omitempty"` // name servers
	Share   int           `json:"share,omitempty"`  // percent of the answers that the target of a shift had when it failed

	Answers map[string]string `json:"answers,omitempty"` // at Last, of the listed services
}

func (x *failover) done() time.Time { return later(x.Last, x.Visible) }

// outagePeriod is the time from the first to the last moment at which status said that clients fail.
type outagePeriod struct {
	From  time.Time `json:"from,omitzero"`
	Until time.Time `json:"until,omitzero"`
	Text  string    `json:"text,omitempty"` // of its beginning
	Last  string    `json:"last,omitempty"` // a later text
	Again time.Time `json:"again,omitzero"` // when it last began again
}

func (h *outagePeriod) lasts() bool { return !h.From.IsZero() && h.Until.IsZero() }

func (h *outagePeriod) note(now time.Time, text string) {
	if !h.Until.IsZero() && now.Sub(h.Until) >= settling {
		h.Again = stamp(now)
	}
	if h.From, h.Until = earlier(h.From, now), (time.Time{}); now.Sub(h.From) < settling {
		h.Text = text
	} else {
		h.Last = text
	}
}

func (p *episode) began() time.Time { return earlier(p.FirstProbe, p.Down) }

// takesFaultsAt reports whether a fault that returns at this time is still the same incident.
func (p *episode) takesFaultsAt(t time.Time) bool {
	return p.Ended.IsZero() || t.Sub(p.Ended) < returnsWithin
}

// follow counts an episode as one after another.
func (p *episode) follow(before *episode) {
	if p.Number <= before.Number+1 {
		p.Number, p.Before = before.Number+1, before.totals(p.Down)
	}
}

// resume takes back the end of an episode if one of the faults began before it, and reports whether that is so.
func (p *episode) resume(faults status.Faults) bool {
	if !slices.ContainsFunc(faults, func(f *status.Fault) bool { return f.Since.Before(p.Ended) }) {
		return false
	}
	p.Ended, p.EndText, p.EndUnseen, p.Back = time.Time{}, "", false, time.Time{}
	return true
}

// withoutTexts returns the episode without the texts that may name a service.
func (p episode) withoutTexts() episode {
	p.Cause, p.Size, p.EndText, p.Back = "", 0, "", time.Time{}
	p.Failover.Answer, p.Failover.Answers = "", nil
	p.Harm.Text, p.Harm.Last = "", ""
	return p
}

// newEpisode begins with some faults, but not before the end of the last episode.
func newEpisode(v *status.View, faults status.Faults, notBefore time.Time) episode {
	faults = slices.SortedStableFunc(slices.Values(faults), func(a, b *status.Fault) int { return a.Since.Compare(b.Since) })
	p := episode{Number: 1, Down: later(notBefore, faults[0].Since)}
	for _, f := range faults[:min(len(faults), maxMembers)].Endpoints() {
		if at := f.FirstFailedProbe(); at.After(notBefore) {
			p.FirstProbe, p.ProbedBy = earlier(p.FirstProbe, at), v.Node()
		}
	}
	return p
}

// failedFrom returns when the first of the endpoints began to fail that have left an answer after a time. It is zero if there are none.
func failedFrom(faults status.Faults, leftAfter time.Time) (from time.Time) {
	for _, f := range faults {
		if at, _ := f.Removed(); stamp(at).After(leftAfter) {
			from = earlier(from, cmp.Or(f.FirstFailedProbe(), f.Since))
		}
	}
	return from
}

// observeFailover notes the first removal, and others only if more endpoints are out than ever before. So a leader that repeats what a node has decided
// alone moves no time.
func (p *episode) observeFailover(v *status.View, faults status.Faults, services []string) {
	x, out := &p.Failover, 0
	for _, f := range faults {
		if f.Out {
			out += f.Services
		}
	}
	if isComplete := !x.Visible.IsZero() && out <= x.Out && !p.Harm.lasts(); !isComplete { // later answers have no failed address
		x.noteCaching(faults)
	}
	// A removal from before the episode is not its failover: a server may have failed, been drained, and be down still.
	wasUsedAfterAll := x.Unused && !failedFrom(faults, later(x.Last, p.began())).IsZero()
	if out > x.Out || wasUsedAfterAll {
		p.affectAgain(failedFrom(faults, x.Last))
		x.Out, x.Unused = max(x.Out, out), x.First.IsZero()
		before := x.Last
		for _, f := range faults {
			at, unused := f.Removed()
			if x.Unused, x.First = x.Unused && unused, earlier(x.First, at); stamp(at).After(x.Last) {
				x.Last, x.Answer, x.Visible, x.Alone = stamp(at), f.Answer(), time.Time{}, ""
				if v.State.DecidesAlone() && v.State.DecidedLocally(f.Endpoint.Service) {
					x.Alone = v.Node()
				}
			}
		}
		if x.Last.After(before) {
			x.Answers = faults.Answers(services)
		}
	}
	if !x.Last.IsZero() && x.Visible.IsZero() {
		r := faults.Visible()
		x.Visible, x.Unseen = stamp(r.Visible), humanize.Names(r.Unseen, 3)
	}
}

func (x *failover) noteCaching(faults status.Faults) {
	for _, f := range faults {
		if c := f.Caching(); c.Total() > x.TTL {
			x.TTL, x.OldTTL = c.Total(), c.OldTTLLeft > time.Duration(c.TTL)*time.Second
		}
	}
}

// observeShift notes that the end of a failed shift has taken clients away from its target. If endpoints fail as well,
// observeFailover has the times.
func (p *episode) observeShift(v *status.View, faults status.Faults, notBefore time.Time) {
	x, shift := &p.Failover, faults.FailedShift()
	if shift == nil || stamp(shift.Ended).Before(notBefore) {
		return
	}
	x.Share, x.TTL = max(x.Share, shift.Share), max(x.TTL, shift.TTL)
	if stamp(shift.Ended).After(x.Last) {
		p.affectAgain(cmp.Or(shift.FirstProbe, shift.Ended))
		x.First, x.Last = earlier(x.First, shift.Ended), stamp(shift.Ended)
		x.Answer, x.Visible, x.Unused = shift.Answer, time.Time{}, false
	}
	if len(faults.Endpoints()) > 0 {
		return
	}
	if p.FirstProbe.IsZero() && shift.FirstProbe.After(notBefore) {
		p.FirstProbe, p.ProbedBy = stamp(shift.FirstProbe), v.Node()
	}
	if x.Visible.IsZero() && x.Last.Equal(stamp(shift.Ended)) {
		x.Visible, x.Unseen = stamp(shift.Removal.Visible), humanize.Names(shift.Removal.Unseen, 3)
	}
}

// observeUndone notes the outages that began and ended between two looks, because rota has undone another writer's change.
func (p *episode) observeUndone(faults status.Faults) {
	for _, f := range faults {
		x := f.Undone
		if x == nil || p.Harm.lasts() || !stamp(x.Until).After(p.Harm.Until) {
			continue
		}
		p.Calm += max(0, stamp(x.From).Sub(later(p.began(), p.affectedUntil())))
		p.Harm.note(x.From, x.Text)
		p.AtMost = true
		p.Harm.Until, p.Failover.TTL = stamp(x.Until), max(p.Failover.TTL, x.TTL)
	}
}

// harmBegan returns since when clients fail, if a look is the first to see that. If an endpoint has just failed, they have
// failed since its first failed probe, as in the availability.
func harmBegan(faults status.Faults, now time.Time) time.Time {
	began := now
	for _, f := range faults.Endpoints() {
		if now.Sub(f.Since) < endsWithFailover && f.Harm() != "" {
			began = earlier(began, f.FirstFailedProbe())
		}
	}
	return began
}

// observeHarm notes whether clients fail. lastLook is zero if this process has had none. mayEnd is false on a node that may not know why they did.
func (p *episode) observeHarm(now, lastLook time.Time, faults status.Faults, mayEnd bool) {
	for _, f := range faults {
		if text := f.Harm(); text != "" {
			if f.IsFrozenElsewhere() && p.Harm.From.IsZero() && p.affectedUntil().IsZero() {
				p.Calm = stamp(now).Sub(p.began())
			} else {
				p.affectAgain(harmBegan(faults, now))
			}
			p.Harm.note(now, text)
			if since := f.CutOffSince(); !since.IsZero() {
				p.CutOff = max(p.CutOff, stamp(now).Sub(later(p.began(), since)))
			}
			return
		}
	}
	if !p.Harm.lasts() {
		return
	}
	if done := p.Failover.done(); !lastLook.IsZero() && done.After(lastLook) { // a harm that was seen after the failover did not end by it
		p.Harm.Until = done
	} else if mayEnd {
		p.Harm.Until = stamp(now)
	}
}

func (p *episode) end(at time.Time, text string, unseen bool) {
	if p.Ended, p.EndText, p.EndUnseen = later(p.Down, at), text, unseen; p.Harm.lasts() {
		p.Harm.Until = later(p.Harm.From, p.Ended)
	}
}

func (p *episode) merge(o *episode) {
	if o.began().Before(p.began()) || p.FirstProbe.IsZero() && !o.FirstProbe.After(p.Down) {
		p.FirstProbe, p.ProbedBy = o.FirstProbe, o.ProbedBy
	}
	if o.Size > p.Size || p.Cause == "" {
		p.Cause, p.Size = o.Cause, o.Size
	}
	p.Down, p.Back = earlier(p.Down, o.Down), cmp.Or(p.Back, o.Back)
	p.Calm, p.AtLeast = max(p.Calm, o.Calm), p.AtLeast || o.AtLeast
	p.CutOff, p.AtMost = max(p.CutOff, o.CutOff), p.AtMost || o.AtMost
	p.Failback = later(p.Failback, o.Failback)
	p.Failover.merge(o.Failover)
	from := earlier(p.Harm.From, o.Harm.From)
	if p.Harm.From.IsZero() || !p.Harm.lasts() && later(o.Harm.From, o.Harm.Until).After(p.Harm.Until) {
		p.Harm = o.Harm
	}
	p.Harm.From = from
	if !o.Ended.IsZero() && (p.Ended.IsZero() || p.EndUnseen && !o.EndUnseen) {
		p.end(o.Ended, o.EndText, o.EndUnseen)
	} else if !p.Ended.IsZero() {
		p.end(p.Ended, p.EndText, p.EndUnseen)
	}
}

// merge prefers the more complete failover, and then the one that was first.
func (x *failover) merge(o failover) {
	first, ttl, share := earlier(x.First, o.First), max(x.TTL, o.TTL), max(x.Share, o.Share)
	oldTTL := x.OldTTL || o.OldTTL
	sooner := !o.Last.IsZero() && (x.Last.IsZero() || o.Last.Before(x.Last))
	if o.Out > x.Out || o.Out == x.Out && sooner {
		*x, o = o, *x
	}
	if x.Visible.IsZero() && !o.Visible.Before(x.Last) {
		x.Visible, x.Unseen = o.Visible, o.Unseen
	}
	x.First, x.Last, x.TTL, x.Unused = first, later(x.Last, first), ttl, x.Unused && first.IsZero()
	x.Share, x.OldTTL = share, oldTTL
}

// totals sums up episodes.
type totals struct {
	Failed   time.Duration `json:"failed_ns"`
	Affected time.Duration `json:"affected_ns,omitempty"` // name servers gave a failing address, or none
	AtLeast  bool          `json:"at_least,omitempty"`    // its beginning or end is not known
	Impact   Impact        `json:"impact,omitempty"`
}

// shownAffected returns Affected for a report. Failed is made of whole seconds, so an outage that lasted all the time
// would otherwise seem to be a second shorter or longer than its incident.
func (t totals) shownAffected() time.Duration {
	if t.Impact == ImpactOutage && t.Failed-t.Affected < time.Second {
		return t.Failed
	}
	return min(t.Affected, t.Failed)
}

// totals returns those of this episode and all before it.
func (p *episode) totals(now time.Time) totals {
	t, end := p.Before, cmp.Or(p.Ended, now)
	impact, until, known := p.impact(end)
	affected := max(0, earlier(until, end).Sub(p.began())-p.Calm-p.CutOff)
	if p.CutOff > 0 && affected < settling { // the rest is the time in which the probes noticed the loss and the return of the line
		impact, until = ImpactUnknown, time.Time{}
	}
	t.Failed, t.Impact = t.Failed+shownLength(p.began(), end), t.Impact.worse(impact)
	t.AtLeast = t.AtLeast || p.Unexamined
	if !until.IsZero() {
		t.Affected += affected
		t.AtLeast = t.AtLeast || p.AtLeast || !known || p.FirstProbe.IsZero() && !p.AtMost || p.CutOff > 0
	}
	return t
}

// affectedUntil returns the last time at which clients are known to have got a failing address, unless a harm lasts.
func (p *episode) affectedUntil() time.Time {
	if p.Failover.Alone != "" { // the name servers were asked only after the leader's return
		return later(p.Failover.Last, p.Harm.Until)
	}
	return later(p.Failover.done(), p.Harm.Until)
}

// affectAgain notes that clients had working answers until a time. Call it before the new harm or failover is noted.
func (p *episode) affectAgain(at time.Time) {
	x, from := &p.Failover, p.affectedUntil()
	if !from.IsZero() || x.Unused {
		from = later(from, p.began())
	}
	// Before the first harm, a short gap is part of one failure, as when the hosts of a site fail one by one. After a harm
	// it is real, as between the crashes of the last server.
	isGap := at.Sub(from) >= settling || !p.Harm.Until.IsZero() && at.After(from)
	if !from.IsZero() && !p.Harm.lasts() && isGap {
		p.Calm += stamp(at).Sub(from)
		p.AtLeast = p.AtLeast || !x.Last.IsZero() && x.Visible.IsZero()
	}
}

// impact returns what clients noticed, and until when. While the hosts of a site fail one by one, there may be a panic for some seconds: that is a failover.
func (p *episode) impact(end time.Time) (_ Impact, until time.Time, known bool) {
	x, h := &p.Failover, &p.Harm
	switch {
	case h.lasts():
		return ImpactOutage, end, true
	case !h.From.IsZero() && (h.Until.Sub(x.done()) > endsWithFailover || h.Until.Sub(p.Down) > settling || !h.Until.Before(end) && !p.Ended.IsZero()):
		return ImpactOutage, p.affectedUntil(), true
	case x.Alone != "":
		return ImpactFailover, p.affectedUntil(), false
	case !x.Last.IsZero():
		return ImpactFailover, p.affectedUntil(), !x.Visible.IsZero()
	case x.Unused:
		return ImpactNone, time.Time{}, true
	}
	return ImpactUnknown, time.Time{}, false
}
