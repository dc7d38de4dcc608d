package leader

import (
	"maps"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

const (
	// maxLeaderSleep limits the time between two calls of Next, because somebody may change the system clock.
	maxLeaderSleep = 30 * time.Second
	// minTickInterval prevents a flood of ticks if a tick does not move the deadline of the state.
	minTickInterval = time.Second
)

// Leader decides which events the leader of the cluster appends. It remembers its last input, so that it only has to
// examine what has changed. Use a new Leader for each term. The zero value is ready to use.
type Leader struct {
	state    *state.State // the state at the last call of Next
	reports  seenReports  // the reports at the last call of Next
	deadline time.Time    // caches state.Deadline()
	lastTick time.Time

	disputes disputeTimers
	balancer balancer
}

// Clone returns an independent copy of the leader. The copy starts without measurements of load.
func (l *Leader) Clone() Leader {
	out := *l
	out.disputes = maps.Clone(l.disputes)
	out.balancer = balancer{}
	return out
}

// Next returns the events to append now, without their index and time. Call Next again when the state or a report has
// changed, and no later than wake. Each vantage may have at most one report.
//
// now comes from the clock that stamps the reports. eventTime is the time that a new event would get. It is later than
// now if the clock of a former leader was ahead.
func (l *Leader) Next(
	s *state.State, reports []*rota.Report, now, eventTime time.Time,
) (events []state.Event, wake time.Time) {
	var disputeDue, sharesDue time.Time
	seen := newSeenReports(s, reports, now)

	// Disputes and shares depend on the verdicts. If a verdict changes, they wait for the next call.
	events = l.nextVerdicts(s, reports, l.changedTargets(s, seen), now)
	if len(events) == 0 {
		events, disputeDue = l.nextDisputes(s, reports, now)
	}
	if len(events) == 0 {
		events, sharesDue = l.nextShares(s, reports, now)
	}
	l.remember(s, seen)
	tick, tickDue := l.nextTick(now, eventTime)
	events = append(events, tick...)

	return events, wakeTime(now, nextReportExpiry(s, reports, now), disputeDue, sharesDue, tickDue)
}

// nextVerdicts counts the votes on the targets, and returns an event if a verdict changes.
func (l *Leader) nextVerdicts(
	s *state.State, reports []*rota.Report, targets []rota.TargetID, now time.Time,
) []state.Event {
	if len(targets) == 0 {
		return nil
	}
	ballot := NewBallot(s, reports, now)
	ballot.disputes = &l.disputes
	return verdictEvents(ballot.Judge(targets))
}

// nextDisputes returns an event if a dispute begins or ends now, and the time at which the next dispute timer expires.
func (l *Leader) nextDisputes(s *state.State, reports []*rota.Report, now time.Time) ([]state.Event, time.Time) {
	if len(l.disputes) == 0 {
		return nil, time.Time{}
	}
	verdicts, due := l.disputes.due(NewBallot(s, reports, now))
	return verdictEvents(verdicts), due
}

// nextShares returns the events that adapt the shares to the load, and the time of the next measurement.
// A node that decides on a local copy of the state leaves the shares unchanged.
func (l *Leader) nextShares(s *state.State, reports []*rota.Report, now time.Time) ([]state.Event, time.Time) {
	if s.IsLocal() {
		return nil, time.Time{}
	}
	return l.balancer.next(s, reports, now)
}

// nextTick returns a tick if the state has reached its deadline. Otherwise it returns when the next tick is due.
func (l *Leader) nextTick(now, eventTime time.Time) ([]state.Event, time.Time) {
	if l.deadline.IsZero() {
		return nil, time.Time{}
	}
	if l.deadline.After(eventTime) {
		return nil, l.deadline
	}
	if earliest := l.lastTick.Add(minTickInterval); earliest.After(now) {
		return nil, earliest
	}
	l.lastTick = now
	return []state.Event{{Kind: state.EventTick}}, time.Time{}
}

func (l *Leader) remember(s *state.State, reports seenReports) {
	l.reports = reports
	if l.state != s {
		l.state = s
		l.deadline = s.Deadline()
	}
}

func verdictEvents(verdicts []rota.Verdict) []state.Event {
	if len(verdicts) == 0 {
		return nil
	}
	return []state.Event{{Kind: state.EventVerdicts, Verdicts: verdicts}}
}

// wakeTime returns the earliest deadline that is not zero, but no later than maxLeaderSleep from now.
func wakeTime(now time.Time, deadlines ...time.Time) time.Time {
	wake := now.Add(maxLeaderSleep)
	for _, deadline := range deadlines {
		if !deadline.IsZero() {
			wake = rota.Earlier(wake, deadline)
		}
	}
	return wake
}
