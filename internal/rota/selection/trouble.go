package selection

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// TroubleGap is the longest time between two failures that belong to one trouble.
const TroubleGap = time.Minute

// noteFailure copies from old what is known of the last failure of an endpoint, and notes a new one.
func (f *family) noteFailure(m, old *Candidate, s *EndpointState) {
	if old != nil && (!old.New || m.New) { // the time before it was first up is no failure
		m.Fell, m.Flaps, m.Unreachable = old.Fell, old.Flaps, old.Unreachable
	}
	uncountWithdrawn(m, old, s)
	if m.Health != rota.Down {
		return
	}
	if s.Health == rota.Down {
		m.Unreachable = s.Unreachable
	}
	if old != nil && old.Health == rota.Down { // if that was before format 7, it gets no time: an upgrade changes no answer
		return
	}
	fell := f.Now
	if since := s.Since.Round(0).UTC(); s.Health == rota.Down && !since.IsZero() && since.Before(fell) { // it may have failed during a freeze
		fell = since
	}
	planned := s.Override != nil || old != nil && old.Health == rota.Draining
	if !followsOnlyWithdrawn(m, s) {
		m.Flaps = f.countFlaps(m, fell, planned)
	}
	m.Fell = fell
}

// answerBeforeTrouble returns which endpoints served before the trouble began in which the last one failed. It returns nil if an endpoint still works,
// or if there was a panic even before.
//
// When no endpoint passes, the checks tell nothing. The last answer would have only the endpoints that happened to be probed last.
func (f *family) answerBeforeTrouble() func(*Candidate) bool {
	if !f.rules.answerBeforeFailures || f.up > 0 || f.stillWorks() || f.policy.ExpectUp > 0 {
		return nil
	}
	// Endpoints that were never up count only if all are such: rota has started during the trouble.
	var proven []time.Time
	f.eachKept(func(m *Candidate) {
		if m.Health == rota.Down && !m.New {
			proven = append(proven, m.Fell)
		}
	})
	inTrouble := func(m *Candidate) bool { return m.Health == rota.Down && !m.Fell.IsZero() }
	if len(proven) > 0 {
		began := troubleBegan(proven, TroubleGap)
		inTrouble = func(m *Candidate) bool {
			return m.Health == rota.Down && !m.New && !m.Fell.IsZero() && !m.Fell.Before(began)
		}
	} else if f.unknown > 0 {
		return nil
	}
	failed := inTrouble
	inTrouble = func(m *Candidate) bool {
		// No check is needed to know that an unready endpoint does not serve.
		return failed(m) && !f.unready[m.Address] && !f.fullShift.failedWithoutClients(m)
	}
	upIf := func(such func(*Candidate) bool) healthView {
		return func(m *Candidate) rota.Status {
			if such(m) {
				return rota.Up
			}
			return m.Health
		}
	}
	// The checks do tell that a site or priority is dead if another still answers, though with errors, or has passed a whole
	// round of probes since. So the clients of an overloaded standby stay there.
	failedLast := func(*Candidate) bool { return false }
	if f.rules.earlierLossesStay && len(proven) > 0 {
		began := troubleBegan(proven, probeRound(f.all))
		failedLast = func(m *Candidate) bool { return !m.Fell.Before(began) }
	}
	answers := func(m *Candidate) bool { return inTrouble(m) && !m.Unreachable }
	mayServe := upIf(answers)
	if len(f.lostSites(mayServe)) == 0 {
		mayServe = upIf(func(m *Candidate) bool { return answers(m) || inTrouble(m) && failedLast(m) })
	}
	if gone := f.deadGroups(mayServe); len(gone) > 0 {
		fell := inTrouble
		inTrouble = func(m *Candidate) bool { return fell(m) && !gone[m.Address] }
	}
	if shifted := f.shiftedAnswerBefore(inTrouble); shifted != nil {
		return shifted
	}
	before := upIf(inTrouble)
	choice, ok := f.chooseWithHold(f.failedOverTo, f.countPriorities(nil, before, f.lostSites(before)))
	if !ok {
		return nil
	}
	return func(m *Candidate) bool { return m.Priority == choice.priority && inTrouble(m) }
}

// deadGroups returns the endpoints that are down with their site, or with their whole priority while another one can serve.
func (f *family) deadGroups(health healthView) map[netip.Addr]bool {
	lost, gone := f.lostSites(health), map[netip.Addr]bool{}
	priorities := f.countPriorities(nil, health, lost)
	_, otherServes := choosePriority(0, priorities)
	otherServes = otherServes && f.rules.earlierLossesStay && f.safety.ExceptsLostSites()
	for i := range f.candidates {
		if m := &f.candidates[i]; health(m) != rota.Up && (f.isLost(i, lost) || otherServes && findPriority(priorities, m.Priority).up == 0) {
			gone[m.Address] = true
		}
	}
	return gone
}

// probeRound returns within which time the probes notice endpoints that fail at the same moment.
func probeRound(endpoints []rota.Endpoint) (longest time.Duration) {
	for _, e := range endpoints {
		for _, u := range e.Checks {
			if !u.Observe {
				longest = max(longest, u.Check.Interval+u.Check.Timeout)
			}
		}
	}
	return longest
}

// awaitRecovery reports whether a panic goes on although enough endpoints are up, and notes when to decide again. After a shared cause is mended, all
// pass at their next probe. Those that happen to be probed first must not get all clients, and cause no failover. So if none was up a moment ago, the
// endpoints of the answer that still answer with errors get one round of probes. Their failures count from its beginning, as in noteRemoval.
// Before a held priority gets clients, those that do not answer get that round, too.
func (f *family) awaitRecovery() bool {
	if !f.rules.answerBeforeFailures || f.prev.Mode != ModeKeep || f.policy.ExpectUp > 0 || f.Frozen {
		return false
	}
	var began time.Time
	var awaited []*Candidate
	for i := range f.candidates {
		switch m, since := &f.candidates[i], f.endpoints[i].Since.Round(0).UTC(); {
		case m.Step != StepKept:
		case m.EffectiveHealth() == rota.Up && (m.Cause == CauseForcedUp || m.Fell.IsZero() || since.IsZero()):
			return false // it has not come back just now
		case m.Health == rota.Up && (began.IsZero() || since.Before(began)):
			began = since
		case m.Health == rota.Down && (!m.Unreachable || f.isHeld(f.choice.priority)) && f.lastGood(m):
			awaited = append(awaited, m)
		}
	}
	end := began.Add(grace(f.all, f.Format))
	if len(awaited) == 0 || f.Now.Before(began) || !f.Now.Before(end) {
		return false
	}
	for _, m := range awaited {
		m.Fell = began
	}
	f.lookAgainAt(end)
	return true
}

// noteRemoval notes when health took an endpoint out of the answer. A panic in which the checks still told something does not make its hold longer. But if
// none passed, it has no hold, and its failure counts from now: so it is a part of the trouble again if the endpoint that has ended the panic fails soon.
func (f *family) noteRemoval(m *Candidate) {
	switch m.Left = f.Now; {
	case !f.prev.Mode.Panic() || m.Health != rota.Down || m.Fell.IsZero():
	case f.noneWasUp && f.rules.earlierLossesStay && m.Unreachable && (m.SiteLost || f.priorityKnown && m.Priority != f.choice.priority):
		m.Left = time.Time{} // its group is dead while another passes
	case f.noneWasUp:
		m.Left, m.Fell = time.Time{}, f.Now
	default:
		m.Left = m.Fell
	}
}

// troubleBegan returns the first failure from which on all follow each other within gap. It sorts failures.
func troubleBegan(failures []time.Time, gap time.Duration) time.Time {
	slices.SortFunc(failures, time.Time.Compare)
	i := len(failures) - 1
	for i > 0 && failures[i].Sub(failures[i-1]) <= gap {
		i--
	}
	return failures[i]
}
