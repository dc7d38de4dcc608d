package rota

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

// askedTarget is a target of a required check with the verdict on it, or nil.
type askedTarget = pentry[TargetID, *Verdict]

// worst returns the first of the worst of these verdicts. trial has the keys of the checks on trial.
func (s *State) worst(asked []askedTarget, trial []string) decidingVerdict {
	worst, weight := decidingVerdict{status: Up}, uint8(0)
	for _, a := range asked {
		x := decidingVerdict{target: a.key}
		if v := a.val; v != nil {
			if v.Weight != 0 && v.Weight < uint8(percent(weight)) {
				weight = v.Weight
			}
			x.status = v.Status
			x.trial = v.Status == Down && len(trial) > 0 && s.isAmong(a.key, trial)
		}
		if worst.target == "" || severity(x.status, x.trial) > severity(worst.status, worst.trial) {
			worst = x
		}
	}
	worst.weight = weight
	return worst
}

// DecidingVerdict returns the verdict that decides the health of an endpoint: the first of the worst of its required checks. During a freeze
// this is the verdict of today, too. onTrial means that it is down but does not count, because no endpoint has passed the check yet. ok is
// false if the endpoint has no required check.
func (s *State) DecidingVerdict(n Name, e *Endpoint) (v Verdict, onTrial, ok bool) {
	var asked []askedTarget
	for _, u := range e.Checks {
		if !u.Observe {
			asked = append(asked, askedTarget{key: e.Target(u).ID})
		}
	}
	s.verdicts.getAll(asked)
	worst := s.worst(asked, s.Trials(n))
	return s.Verdict(worst.target), worst.trial, worst.target != ""
}

// recovered reports whether one of these targets is up and none is awaited. Use it only if none of them is down, except by checks on trial.
func recovered(asked []askedTarget) bool {
	some := false
	for _, a := range asked {
		switch v := a.val; {
		case v == nil:
		case v.Awaited:
			return false
		case v.Status == Up:
			some = true
		}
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
}
