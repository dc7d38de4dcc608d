package leader

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// LocalAfter is how long nothing must have been committed before a node decides alone. An election takes less.
const LocalAfter = 5 * time.Second

// Local decides for the name server of a node that cannot commit: it has no leader, or a log cannot be written. It does what
// a leader does, with the node's own report and on a private copy of the committed state. The zero value is ready.
type Local struct {
	state          *state.State // nil: there is no copy
	kept, keptFrom *state.State // the result of State.WithKeptAnswers, and its copy
	earlyReturns   *state.State // the result of State.WithEarlyReturns; only while there is no copy
	answered       *state.State // State after the last Next
	outdated       bool         // the copy has an order that was refused, or a vote that is withheld
	leader         Leader
	input          LocalInput       // the last one
	orders         []state.Event    // of people, and EventHold; in the sequence in which they apply
	promotions     []state.Failover // that are not among the orders yet; see State.PromotionsSince
	searched       *state.State     // the last copy in which keepOwnFailovers has looked
	resumed        []rota.Verdict   // for the first copy
	begun          time.Time        // of the first copy
	stallEnded     time.Time        // valid while probedBy is
	probedBy       time.Time        // the earliest end of the copy; zero: the node does not commit yet
}

// LocalInput is what a node knows at one moment.
type LocalInput struct {
	Committed    *state.State
	Report       *rota.Report // its own, with Vantage and At
	StalledSince time.Time    // since when it cannot commit, or gets no commits; zero: it does

	// Replica is this node if it is a replica under a Lease. Only the holder is a vantage in the committed state, and in its copy a replica takes that place.
	// The holder loses the events that it cannot store, so the orders that a replica proposes end only with Forget.
	Replica *state.Node
	Started time.Time // of the process; needed only with Replica

	// Confirmed says that the leader has confirmed (Ballot.Confirmed) its verdicts on all of Local.Differing, and that
	// Committed is not older than the state that the leader had then.
	Confirmed bool

	Now, EventTime time.Time // as for Leader.Next
}

// LocalDecisions is what a Local needs to give the same answers after a restart.
type LocalDecisions struct {
	Verdicts []rota.Verdict `json:"verdicts,omitempty"` // on Local.Differing
	Orders   []state.Event  `json:"orders,omitempty"`

	Promotions []state.Failover `json:"promotions,omitempty"`
}

// ResumeLocal returns a Local that goes on from stored decisions at its first call of Next.
func ResumeLocal(d LocalDecisions) Local {
	return Local{resumed: d.Verdicts, orders: d.Orders, promotions: d.Promotions}
}

// Clone returns a Local that continues independently.
func (l *Local) Clone() Local {
	out := *l
	out.leader, out.orders = l.leader.Clone(), slices.Clone(l.orders)
	return out
}

// State returns the local copy, or nil if the name server must answer from the committed state.
func (l *Local) State() *state.State { return cmp.Or(l.kept, l.state, l.earlyReturns) }

// Decisions returns what to store.
func (l *Local) Decisions() LocalDecisions {
	d := LocalDecisions{Verdicts: l.resumed, Orders: slices.Clone(l.orders), Promotions: l.promotions}
	for _, id := range l.Differing() {
		d.Verdicts = append(d.Verdicts, l.state.Verdict(id))
	}
	return d
}

// Differing returns the targets of locally decided services that have another status in the committed state, sorted.
func (l *Local) Differing() (out []rota.TargetID) {
	if l.state == nil {
		return nil
	}
	s, committed := l.state, l.state.Committed()
	for _, id := range state.ChangedVerdicts(committed, s) {
		if s.Verdict(id).Status != committed.Verdict(id).Status && slices.ContainsFunc(s.Catalog().ServicesWith(id), s.DecidedLocally) {
			out = append(out, id)
		}
	}
	return out
}

// NeedsConfirmation reports whether LocalInput.Confirmed may end the copy at a time.
func (l *Local) NeedsConfirmation(at time.Time) bool {
	return !l.probedBy.IsZero() && !at.Before(l.probedBy) && len(l.Differing()) > 0
}

// Next begins, continues or ends the local copy. Call it again when its input has changed, and at wake unless that is zero.
func (l *Local) Next(in LocalInput) (wake time.Time) {
	stalled := !in.StalledSince.IsZero()
	l.input.Replica = in.Replica
	if l.state == nil && len(l.resumed)+len(l.orders) == 0 {
		if wake = l.keepEarlyReturns(in); !stalled {
			return wake
		}
		if begin := in.StalledSince.Add(LocalAfter); in.Now.Before(begin) {
			return rota.Earlier(cmp.Or(wake, begin), begin)
		}
		l.answered = cmp.Or(l.earlyReturns, in.Committed)
	}
	l.begun = cmp.Or(l.begun, in.Now)
	l.follow(in)
	wake = l.judge(in)
	l.keepOwnFailovers()
	if stalled {
		l.probedBy = time.Time{}
	} else if l.probedBy.IsZero() { // the votes of the other vantages may be from the time of the fault, so they first get the time for new probes
		l.stallEnded, l.probedBy = in.Now, in.Now.Add(l.state.TimeToProbeAgain())
	}
	answered := cmp.Or(l.answered, in.Committed)
	mayKeep := l.keepAnswers()
	l.followPromotions(answered)
	if end := l.begun.Add(maxFirstProbes); l.kept != nil && in.Now.Before(end) {
		wake = rota.Earlier(wake, end)
	}
	if stalled {
		return wake
	}
	switch probedBy := l.differencesProbedBy(); {
	case mayKeep && in.Now.Before(l.stallEnded.Add(maxFirstProbes)):
		return rota.Earlier(wake, l.stallEnded.Add(maxFirstProbes))
	case in.Now.Before(probedBy):
		return rota.Earlier(wake, probedBy)
	case (mayKeep || in.awaitsFirstOpinions()) && in.Now.Before(l.probedBy.Add(maxFirstProbes)):
		return rota.Earlier(wake, l.probedBy.Add(maxFirstProbes))
	case len(l.orders) > 0, l.state.AwaitsRecovery(), l.state.AwaitsThaw(), !in.Confirmed && len(l.Differing()) > 0:
		return wake
	}
	*l = Local{earlyReturns: in.Committed.WithEarlyReturns(l.state, in.EventTime)}
	return l.keepEarlyReturns(in)
}

// differencesProbedBy returns probedBy, or a later time if the node may only be the first to notice a change: the leader confirms its old verdict until the
// others have probed, too. It adds one round of probes at most, so a vantage that flaps still stops deciding alone.
func (l *Local) differencesProbedBy() time.Time {
	last := l.stallEnded
	for _, id := range l.Differing() {
		if o := l.input.Report.Opinion(id); o != nil && o.Since.After(last) {
			last = rota.Earlier(o.Since, l.probedBy)
		}
	}
	return last.Add(l.probedBy.Sub(l.stallEnded))
}

// keepEarlyReturns lets earlyReturns follow the committed state and the time.
func (l *Local) keepEarlyReturns(in LocalInput) (wake time.Time) {
	if s := l.earlyReturns; s != nil {
		if due := s.LocalDeadline(); s.Committed() != in.Committed || !due.IsZero() && !due.After(in.EventTime) {
			l.earlyReturns = in.Committed.WithEarlyReturns(s, in.EventTime)
		}
	}
	if s := l.earlyReturns; s != nil && !s.LocalDeadline().IsZero() {
		return in.Now.Add(s.LocalDeadline().Sub(in.EventTime))
	}
	return time.Time{}
}

// maxFirstProbes limits the wait for keepAnswers and awaitsFirstOpinions: some targets never get an opinion, and a vantage can be wrong.
const maxFirstProbes = 15 * time.Second

// awaitsFirstOpinions reports whether a replica has not finished its first probes. A holder whose link flaps would otherwise end
// them again and again, and might never get a verdict itself.
func (in LocalInput) awaitsFirstOpinions() bool {
	return in.Replica != nil && slices.ContainsFunc(in.Report.Opinions, (*rota.Opinion).IsPending)
}

// follow makes a new copy if the committed state has changed, with the decisions of the old copy.
func (l *Local) follow(in LocalInput) {
	l.outdated = l.outdated || withholdsMore(l.input.Report, in.Report)
	if l.input = in; l.state != nil && l.state.Committed() == in.Committed && !l.outdated {
		return
	}
	judge := func(s *state.State) []rota.Verdict {
		return NewBallot(s, []*rota.Report{in.Report}, in.Now).Judge(rota.ChangedOpinions(nil, in.Report))
	}
	l.state = in.Committed.LocalCopy(in.EventTime, in.Replica, l.lastingVerdicts(in.Report), judge, cmp.Or(l.state, l.earlyReturns))
	l.earlyReturns, l.resumed, l.outdated, l.leader = nil, nil, false, Leader{}
	l.orders = slices.DeleteFunc(l.orders, func(e state.Event) bool {
		_, applied := in.Committed.AppliedAt(e.ID)
		return applied && in.Replica == nil || isReceived(in.Committed, e)
	})
	l.applyPromotions()
	for _, e := range l.orders {
		l.state, _ = l.state.ApplyLocally(adaptOrder(l.state, e, in.EventTime)) // the leader will refuse it too, and that is reported
	}
}

func (l *Local) judge(in LocalInput) time.Time {
	for {
		events, wake := l.leader.Next(l.state, []*rota.Report{in.Report}, in.Now, in.EventTime)
		if len(events) == 0 {
			return wake
		}
		for _, e := range events {
			e.At = in.EventTime
			l.state, _ = l.state.ApplyLocally(e) // verdicts and ticks are never refused
		}
	}
}
