package selection

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// When all endpoints fail, their verdicts arrive one after the other. The very last answer then contains only the
// endpoints that happened to be probed last. A panic therefore returns to the answer from before the first failure.

// TroubleGap is the longest time between two failures that belong to one trouble.
const TroubleGap = time.Minute

// A trouble is the series of failures that has left a family without a working endpoint.
type trouble struct {
	facts     *facts
	fromStart bool                // No failed endpoint was ever up, so rota has started during the trouble.
	began     time.Time           // This is the time of the first failure of the series.
	lastWave  time.Time           // The failures since this time are too close together to know their real order.
	dead      map[netip.Addr]bool // These endpoints have really failed, and must not return to the answer.
}

// answerBeforeTrouble returns a function that reports whether a candidate served before the trouble. It returns nil if
// an endpoint still works, or if there was no good answer before the trouble.
func (f *family) answerBeforeTrouble() func(*Candidate) bool {
	if !f.rules.answerBeforeFailures || f.anyWorks() || f.policy.ExpectUp > 0 {
		return nil
	}
	t := f.findTrouble()
	if t.fromStart && f.count.unknown > 0 {
		return nil // No failed endpoint has ever worked, and an endpoint without a verdict may still be up.
	}
	t.dead = f.findDeadIn(t)
	if priority, found := f.shiftedPriorityBefore(t); found {
		target := f.facts.fullShift.Target
		return func(m *Candidate) bool { return m.Priority == priority && target[m.Address] && t.includes(m) }
	}
	// The earlier answer is not stored. It is chosen again, as if the failures of the trouble had not happened.
	prioritiesBefore := f.prioritiesWith(upIf(t.includes))
	choice, found := f.chooseWithHold(f.hold.standby, prioritiesBefore)
	if !found {
		return nil
	}
	return func(m *Candidate) bool { return m.Priority == choice.priority && t.includes(m) }
}

// findTrouble finds the last series of failures. It ignores the endpoints that have never been up.
func (f *family) findTrouble() *trouble {
	var failures []time.Time
	for m := range f.kept {
		if m.Health == rota.Down && !m.New {
			failures = append(failures, m.Fell)
		}
	}
	if len(failures) == 0 {
		return &trouble{facts: &f.facts, fromStart: true}
	}
	slices.SortFunc(failures, time.Time.Compare)
	return &trouble{
		facts:    &f.facts,
		began:    startOfLastSeries(failures, TroubleGap),
		lastWave: startOfLastSeries(failures, f.probeRound()),
	}
}

// startOfLastSeries goes back through sorted times until it meets a pause longer than gap. It returns the first time
// after that pause.
func startOfLastSeries(times []time.Time, gap time.Duration) time.Time {
	i := len(times) - 1
	for i > 0 && times[i].Sub(times[i-1]) <= gap {
		i--
	}
	return times[i]
}

// includes reports whether a candidate has failed during the trouble, and may still work despite its checks.
func (t *trouble) includes(m *Candidate) bool {
	if m.Health != rota.Down || m.Fell.IsZero() {
		return false
	}
	isKnownDead := t.dead[m.Address] || t.facts.unready[m.Address] || t.facts.fullShift.failedWithoutClients(m)
	if isKnownDead {
		return false
	}
	workedUntilTrouble := !m.New && !m.Fell.Before(t.began)
	return workedUntilTrouble || t.fromStart
}

// upIf returns the healthView in which the candidates that meet a condition are up.
func upIf(condition func(*Candidate) bool) healthView {
	return func(m *Candidate) rota.Status {
		if condition(m) {
			return rota.Up
		}
		return m.Health
	}
}

// findDeadIn returns the endpoints that have really failed in a trouble. Suppose that the main site becomes unreachable,
// and that the standby then fails under the load. The standby still responds with errors, or has at least failed clearly
// later. Either sign shows that the main site is dead, so the clients must stay at the standby.
func (f *family) findDeadIn(t *trouble) map[netip.Addr]bool {
	responds := func(m *Candidate) bool { return t.includes(m) && !m.Unreachable }
	failedLast := func(m *Candidate) bool { return t.includes(m) && !m.Fell.Before(t.lastWave) }

	// The endpoints that show such a sign are treated as up, and the usual rules then find the dead sites and priorities.
	// The times of the failures are used only if the responses alone reveal no lost site.
	responsesShowLoss := len(f.lostSites(upIf(responds))) > 0
	canCompareTimes := f.rules.earlierLossesStay && !t.fromStart
	if responsesShowLoss || !canCompareTimes {
		return f.deadGroups(upIf(responds))
	}
	return f.deadGroups(upIf(func(m *Candidate) bool { return responds(m) || failedLast(m) }))
}

// deadGroups returns the endpoints whose site is lost, or whose whole priority is down while another priority can serve.
func (f *family) deadGroups(health healthView) map[netip.Addr]bool {
	lost := f.lostSites(health)
	priorities := f.countPriorities(nil, health, lost)
	_, anyCanServe := choosePriority(0, priorities)
	judgesPriorities := anyCanServe && f.rules.earlierLossesStay && f.safety.ExceptsLostSites()
	dead := map[netip.Addr]bool{}
	for i := range f.candidates {
		m := &f.candidates[i]
		priorityIsDead := judgesPriorities && findPriority(priorities, m.Priority).up == 0
		if health(m) != rota.Up && (priorityIsDead || f.isLost(i, lost)) {
			dead[m.Address] = true
		}
	}
	return dead
}
