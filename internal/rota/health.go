package rota

import (
	"cmp"
	"time"
)

// severity orders the results of an endpoint's required checks: the worst decides. A check on trial that is down counts like one without a
// result, but explanations prefer to mention it.
func severity(s Status, trial bool) int {
	switch {
	case trial:
		return 2
	case s == Down:
		return 4
	case s == Draining:
		return 3
	case s == Up:
		return 0
	}
	return 1
}

// decidingVerdict is the verdict that decides the health of an endpoint.
type decidingVerdict struct {
	target TargetID // empty: the endpoint has no required check
	status Status
	trial  bool // it is down, but no endpoint has passed the check yet, so it does not count

	weight uint8 // percent of its weight that the endpoint asks for, the lowest of all its checks; 0: all
}

// askedTarget is a target of a required check with what the health needs of the verdict on it. Without a verdict, its status is Unknown.
type askedTarget struct {
	id      TargetID
	status  Status
	weight  uint8
	awaited bool

	unreachable bool
	since       time.Time
}

// askedIn returns a target with its verdict among these.
func askedIn(verdicts pmap[TargetID, *Verdict], id TargetID) askedTarget {
	v := verdictOn(verdicts, id)
	return askedTarget{id: id, status: v.Status, weight: v.Weight, awaited: v.Awaited, unreachable: v.Unreachable, since: v.Since}
}

// worst returns the first of the worst of these verdicts. trial has the keys of the checks on trial.
func (s *State) worst(asked []askedTarget, trial []string) decidingVerdict {
	worst, weight := decidingVerdict{status: Up}, uint8(0)
	for _, a := range asked {
		if a.weight != 0 && a.weight < uint8(percent(weight)) {
			weight = a.weight
		}
		x := decidingVerdict{target: a.id, status: a.status, trial: a.status == Down && len(trial) > 0 && s.isAmong(a.id, trial)}
		if worst.target == "" || severity(x.status, x.trial) > severity(worst.status, worst.trial) {
			worst = x
		}
	}
	worst.weight = weight
	return worst
}

// DecidingVerdict returns the verdict that decides the health of an endpoint: the first of the worst of its required checks. During a freeze
// this is the verdict of today, too. onTrial means that it is down but does not count, because no endpoint has passed the check yet. ok is
// false if the endpoint has no required check. Conditions that overrule the checks are returned as a verdict.
func (s *State) DecidingVerdict(n Name, e *Endpoint) (v Verdict, onTrial, ok bool) {
	var required []askedTarget
	for _, u := range e.Checks {
		if !u.Observe {
			required = append(required, askedIn(s.verdicts, e.Target(u).ID))
		}
	}
	worst := s.worst(required, s.Trials(n))
	if health, reason := e.Conditions.overrule(worst.status); reason != "" {
		v = Verdict{Target: worst.target, Status: health, Votes: []Vote{{Vantage: OwnAgent, Status: health, Reason: reason}}}
		if sel := s.Selection(n); sel != nil && health == Down {
			v.Since = cmp.Or(sel.Candidate(e.Address), &Candidate{}).Fell
		}
		return v, false, true
	}
	return s.Verdict(worst.target), worst.trial, worst.target != ""
}

// recovered reports whether one of these targets is up and none is awaited. Use it only if none of them is down, except by checks on trial.
func recovered(asked []askedTarget) bool {
	some := false
	for _, a := range asked {
		if a.awaited {
			return false
		}
		some = some || a.status == Up
	}
	return some
}

// health sets the health of an endpoint and the lowest weight that it asks for, from these verdicts. Without a check it is up.
func (s *State) health(out *endpointState, asked []askedTarget, trial []string) {
	worst := s.worst(asked, trial)
	if out.health, out.trial, out.weight = worst.status, worst.trial, worst.weight; out.trial {
		out.health = Unknown
	}
	out.recovered = out.health == Unknown && recovered(asked)
	for _, a := range asked {
		if out.health == Down && a.status == Down {
			out.unreachable = out.unreachable || a.unreachable
		}
		if a.id == worst.target {
			out.since = a.since
		}
	}
}
