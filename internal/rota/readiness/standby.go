package readiness

import (
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// maxFailures limits the machines of one service that fail in turn, because each takes a selection among all endpoints.
const maxFailures = 16

// judgeStandbys lets each machine in the answer fail, and asks the real selection where the clients would go.
func (s *service) judgeStandbys() {
	switch {
	case s.Disabled:
		s.add(notTried(rota.ConditionStandby, "", "the service is disabled"))
		return
	case s.has(CheckNeverPasses):
		s.add(notTried(rota.ConditionStandby, "", "no endpoint passes its checks"))
		return
	case s.Policy.ExpectUp > 0:
		s.judgeReplicas()
		return
	case len(s.machines) == 0:
		s.add(notTried(rota.ConditionStandby, "", "clients get none of the endpoints now"))
		return
	case len(s.machines) > maxFailures:
		s.add(notTried(rota.ConditionStandby, "", fmt.Sprintf("only the failures of the first %d addresses were tried", maxFailures)))
	}
	var stuck []*machine
	tried := s.machines[:min(len(s.machines), maxFailures)]
	for i := range tried {
		if !s.judgeFailure(&tried[i]) {
			stuck = append(stuck, &tried[i])
		}
	}
	if len(stuck) > 0 {
		s.add(s.noStandby(stuck, len(stuck) == len(tried)))
	}
	unchecked := func(e endpoint) bool { return !e.answered && len(e.checks) == 0 && !e.FollowsTarget }
	if slices.ContainsFunc(s.endpoints, unchecked) {
		s.add(notTried(rota.ConditionStandby, "", "a standby has no required check, so rota does not know whether it works"))
	}
}

// judgeReplicas reports a service with expect_up whose standbys are stopped, held back or taken out. rota cannot try
// more than that, because it does not promote a replica.
func (s *service) judgeReplicas() {
	if heldBack := s.facts.State.Selection(s.Name).HeldBack(); len(heldBack) > 0 {
		subject := listed(s.labelsWhere(func(e *endpoint) bool { return slices.Contains(heldBack, e.Address) }))
		s.add(risk(NoStandby, subject, "a second primary runs at "+subject+", so only a person can give it the clients",
			"make that server a replica of the server with the current data"))
		return
	}
	isStopped := func(e *endpoint) bool {
		return !e.answered && e.health == rota.Down && s.facts.State.ReplicaHealth(e.Endpoint) == rota.Down
	}
	isRunning := func(e *endpoint) bool { return !e.answered && !isStopped(e) }
	isFree := func(e *endpoint) bool { return isRunning(e) && !e.override.TakesOut() }
	running, free := s.labelsWhere(isRunning), s.labelsWhere(isFree)
	switch {
	case len(running) == 0 && len(s.labelsWhere(isStopped)) > 0:
		s.addStandbyDown(isStopped)
	case len(running) > 0 && len(free) == 0 && s.Policy.Failback.IsStrict():
		subject := listed(running)
		s.add(risk(StandbyDown, subject, "the override of "+subject+" can keep clients from a promoted replica",
			s.cureForOverrides("when the server is a replica with the current data")))
	default:
		s.add(notTried(rota.ConditionStandby, "", "with expect_up, a failover needs a promotion, which rota does not perform"))
	}
}

// cureForOverrides says how to end the overrides that keep a standby out. when is a clause that says when to do so.
func (s *service) cureForOverrides(when string) string {
	if slices.ContainsFunc(s.Endpoints, rota.HasState) {
		return rota.EndConfiguredAdvice + ", end other overrides with `rota ready`, or add another standby"
	}
	return when + ", end the override with `rota ready`"
}

// judgeFailure adds what keeps clients from leaving a machine now. It returns false if they would stay even if all other
// endpoints were up, and no person had set an override.
//
// Each step takes away one more obstacle, so the first step that moves the clients names the cause.
func (s *service) judgeFailure(m *machine) bool {
	lost := s.lostWith(m)
	if s.moves(s.now, lost) {
		s.noteFallback(lost)
		return true
	}
	isUnknown := func(e *endpoint) bool { return e.health == rota.Unknown }
	supposed := s.supposeUp(s.now, isUnknown)
	if s.moves(supposed, lost) {
		s.add(notTried(rota.ConditionStandby, "", "rota has no verdict on the other endpoints yet"))
		return true
	}
	isOut := func(e *endpoint) bool { return e.health == rota.Down || e.health == rota.Draining }
	supposed = s.supposeUp(supposed, isOut)
	if s.moves(supposed, lost) {
		s.addStandbyDown(isOut)
		return true
	}
	supposed = supposed.After(func(_ int, e *selection.EndpointState) { e.Override = nil })
	if s.moves(supposed, lost) {
		subject := listed(s.labelsWhere(func(e *endpoint) bool { return e.override != nil }))
		cure := s.cureForOverrides("when the work is done")
		s.add(risk(StandbyDown, subject, "the override of "+subject+" would keep clients from moving to another endpoint", cure))
		return true
	}
	return false
}

// noteFallback says if nothing but the fallback would be left, because rota does not probe a fallback.
func (s *service) noteFallback(lost []bool) {
	for i, e := range s.endpoints {
		if !lost[i] && works(e.health) {
			return
		}
	}
	s.add(notTried(rota.ConditionStandby, "", "clients would get the fallback, which rota does not check"))
}

// works reports whether clients are served by an endpoint with this health. An endpoint that drains still serves.
func works(health rota.Status) bool { return health == rota.Up || health == rota.Draining }

func (s *service) addStandbyDown(isOut func(*endpoint) bool) {
	// A refused certificate already has a finding with a better cure.
	down := s.labelsWhere(func(e *endpoint) bool {
		return isOut(e) && !slices.ContainsFunc(e.checks, check.refusesCertificate)
	})
	if len(down) == 0 {
		return
	}
	subject := listed(down)
	unplanned := slices.ContainsFunc(s.endpoints, func(e endpoint) bool { return isOut(&e) && !s.isPlanned(&e) })
	repair := "start the server"
	if s.Policy.ExpectUp > 0 { // A former primary would start as a second primary, with old data.
		repair = "make sure that the server is a replica before it starts"
	}
	f := defect(StandbyDown, subject, "too few endpoints are up for another failover without "+subject,
		repair+", or correct the check or the firewall; `rota check NAME -v` has details")
	s.add(f.plannedIf(!unplanned))
}

// noStandby says why clients would not leave some machines. all says that these are all machines in the answer.
func (s *service) noStandby(stuck []*machine, all bool) Finding {
	const cure = "add an endpoint with the same IP version on another machine; `rota test` has details"
	labels := make([]string, len(stuck))
	for i, m := range stuck {
		labels[i] = m.label
	}
	subject := listed(labels)
	if s.isHeldStrictly() {
		return risk(NoStandby, subject, "failback: strict would keep clients at "+subject+" even after a failure",
			"copy the current data to the former main server, and run `rota failback NAME`")
	}
	stays := "clients would not leave " + subject + " after a failure"
	if why := s.nameWithoutMachine(s.Service); why != "" {
		return risk(NoStandby, subject, stays+", because "+why, "let that host name lead to another machine")
	}
	if lacking := s.familyWithoutSpare(stuck[0]); lacking != 0 {
		return risk(NoStandby, subject, stays+", because no other machine has an "+lacking.String()+" address", cure)
	}
	evidence := stays + ", even if all other endpoints were up"
	if all && s.hasSpare(stuck[0]) && !s.IsPlaced() {
		return defect(NoStandby, subject, evidence, "`rota test` names the setting that prevents the failover").neverIf(true)
	}
	return risk(NoStandby, subject, evidence, cure)
}

// isHeldStrictly reports whether the service has failed over, and may not return without a failback.
func (s *service) isHeldStrictly() bool {
	if !s.Policy.Failback.IsStrict() {
		return false
	}
	sel := s.facts.State.Selection(s.Name)
	return sel != nil && sel.FailedOverTo() != 0
}

// hasSpare reports whether another machine has an endpoint of the same family. If clients stay nevertheless, a setting
// keeps them.
func (s *service) hasSpare(m *machine) bool {
	return slices.ContainsFunc(s.endpoints, func(e endpoint) bool {
		return !m.has(e.Address) && !e.Alias && e.Address.Is4() == m.addresses[0].Is4()
	})
}

// lostWith says for each endpoint whether it would be down without the machine. That includes endpoints whose checks
// depend on the machine, such as a standby with the main server's database as its monitor.
func (s *service) lostWith(m *machine) []bool {
	failing := map[rota.TargetID]bool{}
	for _, e := range s.endpoints {
		for _, c := range e.checks {
			standsForMachine := m.has(e.Address) && !e.IsDependency(c.Use)
			if standsForMachine || m.has(e.Probed(c.Use)) {
				failing[c.target] = true
			}
		}
	}
	lost := make([]bool, len(s.endpoints))
	for i, e := range s.endpoints {
		lost[i] = m.has(e.Address) || slices.ContainsFunc(e.checks, func(c check) bool { return failing[c.target] })
	}
	return lost
}

func (s *service) supposeUp(x state.Supposed, wanted func(*endpoint) bool) state.Supposed {
	return x.After(func(i int, e *selection.EndpointState) {
		if wanted(&s.endpoints[i]) {
			e.Health, e.Unreachable, e.Trial = rota.Up, false, false
			e.Disputed = false
		}
	})
}

// moves reports whether the clients of every place would get only working records after the loss of some endpoints.
// It supposes that the checks notice the loss, because that is a condition of its own.
func (s *service) moves(before state.Supposed, lost []bool) bool {
	after := before.After(func(i int, e *selection.EndpointState) {
		if lost[i] {
			closes := slices.ContainsFunc(s.endpoints[i].checks, func(c check) bool { return c.Check.Connects() })
			e.Health, e.Unreachable, e.Trial = rota.Down, true, false
			e.Closed, e.Disputed = closes, false
		}
	})
	states := after.Endpoints()
	working := s.familiesByRecord(func(i int) bool { return works(states[i].Health) })
	// A proxy answers clients of both IP versions, whichever version the servers have.
	isDirect := func(o *outlet) bool { return !s.isProxiedAt(o) }
	onlyProxied := len(s.published) > 0 && !slices.ContainsFunc(s.published, isDirect)
	place := 0
	for answer := range after.Answers() {
		var needed families
		if !onlyProxied {
			needed = s.inUse[min(place, len(s.inUse)-1)]
		}
		// By default, a dead AAAA record leaves, and its clients follow the A record.
		if needed&ipv4 != 0 && s.Safety.LeavesOutDeadIPv6() && !s.HasAliases() {
			needed = ipv4
		}
		if !serves(answer, working, needed) {
			return false
		}
		place++
	}
	return true
}

// serves reports whether an answer has records, whether they all work, and whether they cover the needed IP versions.
func serves(answer selection.Records, working map[selection.RR]families, needed families) bool {
	var served families
	for _, set := range answer {
		for _, rr := range set.RRs {
			if working[dataOf(rr)] == 0 {
				return false
			}
			served |= working[dataOf(rr)]
		}
	}
	return served != 0 && needed&^served == 0
}
