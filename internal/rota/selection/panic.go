package selection

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// keepLastGoodAnswer prepares a panic with the last good answer. If that answer would be empty, all endpoints serve.
func (f *family) keepLastGoodAnswer() Mode {
	f.readmitLastResort()
	f.plan.beforeTrouble = f.answerBeforeTrouble()
	if f.plan.othersMayBeReplicas {
		return ModeKeep // the last resort serves, also if it only announces a drain
	}
	for m := range f.kept {
		if m.EffectiveHealth() == rota.Up || f.isLastGood(m) {
			return ModeKeep
		}
	}
	return ModeAll
}

// readmitLastResort lets drained and draining endpoints serve if no other endpoint is up, because they still work.
func (f *family) readmitLastResort() {
	if f.count.up > 0 {
		return
	}
	lastResorts := f.lastResorts()
	if f.policy.ExpectUp > 0 {
		slices.SortStableFunc(lastResorts, func(a, b int) int { return f.compareExpected(&f.candidates[a], &f.candidates[b]) })
		lastResorts = lastResorts[:min(len(lastResorts), f.policy.ExpectUp)]
		f.plan.othersMayBeReplicas = len(lastResorts) > 0
	}
	for _, i := range lastResorts {
		f.candidates[i].Step = StepKept
		if f.endpoints[i].Override.IsFailover() {
			f.plan.standbyFailed = true
		}
	}
}

// lastResorts returns the positions of the drained and draining candidates that work, and that nothing bars.
func (f *family) lastResorts() (positions []int) {
	for i := range f.candidates {
		m := &f.candidates[i]
		isDraining := m.Cause == CauseAnnounced && !f.hold.bars(m)
		if isDraining || f.isDrainedAndUp(i) {
			positions = append(positions, i)
		}
	}
	return positions
}

// isLastGood reports whether a candidate belongs to the last good answer.
func (f *family) isLastGood(m *Candidate) bool {
	if f.plan.beforeTrouble != nil {
		return f.plan.beforeTrouble(m)
	}
	return f.servedBefore(m) && !f.isFailureCredible(m)
}

// isFailureCredible reports whether rota believes that a candidate has failed, although a panic distrusts the checks.
func (f *family) isFailureCredible(m *Candidate) bool {
	if f.plan.standbyFailed || f.plan.othersMayBeReplicas || f.facts.fullShift.failedWithoutClients(m) {
		return true
	}
	// SiteLost and checkWorks both mean that other endpoints pass the check. If count.up is 0, those endpoints are
	// drained or draining. They still work, so they are a better answer than this candidate.
	checkPassesElsewhere := m.SiteLost || f.facts.checkWorks
	if checkPassesElsewhere && f.count.up == 0 {
		return true
	}
	// This test comes last, because anyWorks may scan all candidates.
	return f.facts.unready[m.Address] && f.anyWorks()
}

// dropInPanic is the step "panic". It reduces the candidates to the answer that the mode asks for.
func (f *family) dropInPanic() {
	switch f.plan.mode {
	case ModeFallback:
		for m := range f.kept {
			m.drop(StepPanic, CauseFallback)
		}
	case ModeKeep:
		f.dropClosed()
		f.dropNotLastGood()
		f.dropHeldInPanic()
	case ModeNormal:
		f.dropHeldInPanic() // With `on_all_down: none`, the mode stays normal although too few endpoints are up.
	}
	if !f.plan.mode.usesHealth() {
		f.markUnproven()
	}
}

// dropClosed drops the endpoints that accept no connection, as long as another endpoint is up. A broken check or an
// overload can explain an error or a late answer, but clients get nothing from an address at which nobody listens.
//
// A service that waits for a person keeps these endpoints, because the survivor may be a standby that must not get all
// clients by chance.
func (f *family) dropClosed() {
	if f.policy.Failback.TakesPerson() || f.safety.WantsManyAddresses() {
		return
	}
	if !f.anyKept(func(m *Candidate) bool { return m.passesChecks() }) {
		return
	}
	for i := range f.candidates {
		m := &f.candidates[i]
		if m.isKept() && m.EffectiveHealth() == rota.Down && f.endpoints[i].Closed {
			m.drop(StepPanic, CauseDown)
		}
	}
}

// IsDroppedAsClosed reports whether a panic has dropped the endpoint because the endpoint accepts no connection.
func (m Candidate) IsDroppedAsClosed() bool { return m.Step == StepPanic && m.Cause == CauseDown }

// HasOnlySurvivors reports whether a panic has dropped closed endpoints, and no failed endpoint is left in the answer.
func (p *FamilyPick) HasOnlySurvivors() bool {
	servesFailed := func(m Candidate) bool { return m.Serves() && m.EffectiveHealth() == rota.Down }
	return slices.ContainsFunc(p.Candidates, Candidate.IsDroppedAsClosed) && !slices.ContainsFunc(p.Candidates, servesFailed)
}

// dropNotLastGood keeps only the last good answer and the endpoints that work.
func (f *family) dropNotLastGood() {
	// If the failback takes a person, a standby must not get clients just because it was the first to recover.
	onlyLastGood := f.plan.recovering && f.policy.Failback.TakesPerson()
	for m := range f.kept {
		works := m.EffectiveHealth() == rota.Up || m.EffectiveHealth() == rota.Draining
		if works && !onlyLastGood {
			continue
		}
		if !f.isLastGood(m) {
			m.drop(StepPanic, CauseNotLastGood)
		}
	}
}

// serveLeaving decides the answer if every endpoint is draining, or was taken out by a person. The answer becomes empty
// only if on_all_down is none.
func (f *family) serveLeaving() Mode {
	if f.safety.OnAllDown == rota.OnAllDownNone {
		return ModeNone
	}
	if f.prev.Mode == ModeFallback && f.joint.fallbackAllowed {
		return ModeFallback
	}
	mode := f.readmitLeaving()
	// A new family still warms up, even if a person has taken out all its endpoints.
	hasVerdict := func(m Candidate) bool { return m.Health != rota.Unknown }
	if f.prev.hasNoAnswerYet() && !slices.ContainsFunc(f.candidates, hasVerdict) {
		return ModeWarmup
	}
	return mode
}

// readmitLeaving lets the leaving endpoints serve that were in the previous answer. If none of them was in that answer,
// all leaving endpoints serve.
func (f *family) readmitLeaving() Mode {
	usable := f.usableLeaving()
	mode := ModeAll
	if slices.ContainsFunc(usable, f.servedBefore) {
		mode = ModeKeep
	}
	for _, m := range usable {
		if mode == ModeAll || f.servedBefore(m) {
			m.Step = StepKept
		}
	}
	return mode
}

// usableLeaving returns the draining endpoints. If there are none, it returns the endpoints that a person took out.
func (f *family) usableLeaving() (usable []*Candidate) {
	for i := range f.candidates {
		if f.count.draining > 0 && f.takenOut(i) {
			continue
		}
		if m := &f.candidates[i]; !f.isBarred(i) {
			usable = append(usable, m)
		}
	}
	return usable
}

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
	if f.anyWorks() || f.policy.ExpectUp > 0 {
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
	if responsesShowLoss || t.fromStart {
		return f.deadGroups(upIf(responds))
	}
	return f.deadGroups(upIf(func(m *Candidate) bool { return responds(m) || failedLast(m) }))
}

// deadGroups returns the endpoints whose site is lost, or whose whole priority is down while another priority can serve.
func (f *family) deadGroups(health healthView) map[netip.Addr]bool {
	lost := f.lostSites(health)
	priorities := f.countPriorities(nil, health, lost)
	_, anyCanServe := choosePriority(0, priorities)
	judgesPriorities := anyCanServe && f.safety.ExceptsLostSites()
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

// When the common cause of a panic is repaired, all endpoints pass at their next probe. The endpoints that happen to be
// probed first must not get all clients, or cause a failover. The panic therefore lasts for one more round of probes.

// awaitRecovery reports whether a panic continues although enough endpoints are up again.
func (f *family) awaitRecovery() bool {
	// With expect_up, the other endpoints are meant to stay down. During a freeze, the wait would never end.
	mayWait := f.policy.ExpectUp <= 0 && !f.Frozen
	if !mayWait || f.prev.Mode != ModeKeep {
		return false
	}
	began, isRecovery := f.recoveryBegan()
	if !isRecovery {
		return false
	}
	awaited := f.expectedToRecover()
	if len(awaited) == 0 || !f.stillAwaitsProbes(began) {
		return false
	}
	for _, m := range awaited {
		m.Fell = began // If all endpoints fail again, this recent time keeps the endpoint in the last good answer.
	}
	return true
}

// recoveryBegan returns when the first endpoint recovered. It returns false if an endpoint is up without having
// recovered, for example because it has never failed.
func (f *family) recoveryBegan() (began time.Time, isRecovery bool) {
	for i := range f.candidates {
		m := &f.candidates[i]
		if !m.isKept() || m.EffectiveHealth() != rota.Up {
			continue
		}
		upSince := f.endpoints[i].healthSince()
		if m.Cause == CauseForcedUp || m.Fell.IsZero() || upSince.IsZero() {
			return time.Time{}, false
		}
		began = earliest(began, upSince)
	}
	return began, true
}

// expectedToRecover returns the failed endpoints of the last good answer that are worth waiting for. An unreachable
// endpoint is worth the wait only if its clients would otherwise go to a held priority.
func (f *family) expectedToRecover() (awaited []*Candidate) {
	wouldFailBack := f.hold.covers(f.plan.choice.priority)
	for m := range f.kept {
		isWorthWaiting := !m.Unreachable || wouldFailBack
		if m.Health == rota.Down && isWorthWaiting && f.isLastGood(m) {
			awaited = append(awaited, m)
		}
	}
	return awaited
}
