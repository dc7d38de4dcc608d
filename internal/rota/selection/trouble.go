package selection

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// TroubleGap is the longest time between two failures that belong to one trouble.
const TroubleGap = time.Minute

// answerBeforeTrouble returns which endpoints served before the trouble began in which the last one failed. It returns nil if an endpoint still works,
// or if there was a panic even before.
//
// When no endpoint passes, the checks tell nothing. The last answer would have only the endpoints that happened to be probed last.
func (f *family) answerBeforeTrouble() func(*Candidate) bool {
	if !f.rules.answerBeforeFailures || f.count.up > 0 || f.hasLastResort() || f.policy.ExpectUp > 0 {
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
	} else if f.count.unknown > 0 {
		return nil
	}
	failed := inTrouble
	inTrouble = func(m *Candidate) bool {
		// No check is needed to know that an unready endpoint does not serve.
		return failed(m) && !f.facts.unready[m.Address] && !f.facts.fullShift.failedWithoutClients(m)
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
		began := troubleBegan(proven, f.probeRound())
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
	choice, ok := f.chooseWithHold(f.hold.standby, f.countPriorities(nil, before, f.lostSites(before)))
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
		case m.Health == rota.Down && (!m.Unreachable || f.hold.covers(f.plan.choice.priority)) && f.isLastGood(m):
			awaited = append(awaited, m)
		}
	}
	end := began.Add(f.timeToPass())
	if len(awaited) == 0 || f.Now.Before(began) || !f.Now.Before(end) {
		return false
	}
	for _, m := range awaited {
		m.Fell = began
	}
	f.decideAgainAt(end)
	return true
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
