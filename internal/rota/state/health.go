package state

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Health has the verdicts, and what keeps them from counting: trials and a freeze.
type Health struct {
	verdicts       immutable.Map[rota.TargetID, *rota.Verdict] // without Target, because many share one
	trials         immutable.Map[rota.Name, []string]          // keys of checks that no endpoint of the service has passed yet, sorted; no empty slices
	freeze         *rota.Freeze                                // nil: none
	frozenVerdicts immutable.Map[rota.TargetID, *rota.Verdict] // the verdicts at the beginning of the freeze
}

// Health returns the verdicts and trials.
func (s *State) Health() *Health { return &s.health }

// VerdictInForce returns the verdict on a target that decisions use.
func (h *Health) VerdictInForce(t rota.TargetID) rota.Verdict {
	return verdictOn(h.verdictsInForce(), t)
}

// StatusInForce returns the status of VerdictInForce.
func (h *Health) StatusInForce(t rota.TargetID) rota.Status { return h.VerdictInForce(t).Status }

// BestChecks is Endpoint.BestChecks by today's verdicts.
func (h *Health) BestChecks(e *rota.Endpoint) []rota.Use {
	return e.BestChecks(func(t rota.TargetID) rota.Status { return verdictOn(h.verdicts, t).Status })
}

func verdictOn(verdicts immutable.Map[rota.TargetID, *rota.Verdict], t rota.TargetID) rota.Verdict {
	var out rota.Verdict
	if v, ok := immutable.Get(verdicts, t); ok {
		out = *v
	}
	out.Target = t
	return out
}

func (t *transaction) applyVerdicts(verdicts []rota.Verdict) {
	var decided []immutable.Entry[rota.TargetID, *rota.Verdict]
	for i := range verdicts {
		if i > 0 && verdicts[i].Target <= verdicts[i-1].Target { // one may depend on an earlier one
			t.state.health.verdicts, decided = immutable.WithAll(t.state.health.verdicts, decided), nil
		}
		decided = t.applyVerdict(verdicts[i], decided)
	}
	t.state.health.verdicts = immutable.WithAll(t.state.health.verdicts, decided)
}

// applyVerdict adds a verdict to those that the event has decided.
func (t *transaction) applyVerdict(v rota.Verdict, decided []immutable.Entry[rota.TargetID, *rota.Verdict]) []immutable.Entry[rota.TargetID, *rota.Verdict] {
	health := &t.state.health
	target := t.state.Catalog().usedTarget(v.Target)
	if target == nil {
		return decided // its service was removed from the configuration
	}
	v.Votes = storedVotes(v.Votes, t.state.Format())
	last, ok := immutable.Get(health.verdicts, v.Target)
	v.Awaited = ok && v.Status != rota.Up && (last.Awaited || v.Status == rota.Unknown && (last.Status == rota.Down || last.Status == rota.Draining))
	if ok && v.Status == rota.Unknown {
		v.Weight = last.Weight
	}
	decided = append(decided, immutable.Entry[rota.TargetID, *rota.Verdict]{Key: target.id, Value: t.verdictPacker.pack(&v)}) // the id shares the memory of the target's
	if v.Status == rota.Up && health.trials.Len() > 0 && health.freeze == nil {                                               // trials do not end during a freeze
		health.endTrials(target)
	}
	for _, n := range target.services() {
		t.mustDecide(n)
	}
	return decided
}

// severity orders the results of an endpoint's required checks: the worst decides. A check on trial that is down counts like one without a
// result, but explanations prefer to mention it.
func severity(s rota.Status, trial bool) int {
	switch {
	case trial:
		return 2
	case s == rota.Down:
		return 4
	case s == rota.Draining:
		return 3
	case s == rota.Up:
		return 0
	}
	return 1
}

// decidingVerdict is the verdict that decides the health of an endpoint.
type decidingVerdict struct {
	target rota.TargetID // empty: the endpoint has no required check
	status rota.Status
	trial  bool // it is down, but no endpoint has passed the check yet, so it does not count

	weight uint8 // percent of its weight that the endpoint asks for, the lowest of all its checks; 0: all
}

// askedTarget is a target of a required check with what the health needs of the verdict on it. Without a verdict, its status is Unknown.
type askedTarget struct {
	id      rota.TargetID
	status  rota.Status
	weight  uint8
	awaited bool

	unreachable     bool
	closed          bool
	disputed        bool
	withdrawn       bool
	starting        bool
	since           time.Time
	unreachableFrom []string
}

// askedIn returns a target with its verdict among these.
func askedIn(verdicts immutable.Map[rota.TargetID, *rota.Verdict], id rota.TargetID) askedTarget {
	v := verdictOn(verdicts, id)
	return askedTarget{
		id: id, status: v.Status, weight: v.Weight, awaited: v.Awaited,
		unreachable: v.Unreachable, disputed: v.Disputed, since: v.Since, unreachableFrom: v.UnreachableFrom,
		withdrawn: v.Withdrawn, starting: v.Starting, closed: v.Closed,
	}
}

// worst returns the first of the worst of these verdicts. trial has the keys of the checks on trial.
func (c *Catalog) worst(asked []askedTarget, trial []string) decidingVerdict {
	worst, weight := decidingVerdict{status: rota.Up}, uint8(0)
	for _, a := range asked {
		if a.weight != 0 && a.weight < uint8(selection.Percent(weight)) {
			weight = a.weight
		}
		x := decidingVerdict{target: a.id, status: a.status, trial: a.status == rota.Down && len(trial) > 0 && c.isAmong(a.id, trial)}
		if worst.target == "" || severity(x.status, x.trial) > severity(worst.status, worst.trial) {
			worst = x
		}
	}
	worst.weight = weight
	return worst
}

// worstOf returns the worst of today's verdicts on an endpoint of the service n.
func (h *Health) worstOf(c *Catalog, n rota.Name, e *rota.Endpoint) decidingVerdict {
	var required []askedTarget
	service := serviceNamed(c.services, n)
	for _, u := range h.BestChecks(e) {
		if !u.Observe {
			required = append(required, askedIn(h.verdicts, service.targetOf(e, u)))
		}
	}
	return c.worst(required, h.Trials(n))
}

// DecidingVerdict returns the verdict that decides the health of an endpoint: the first of the worst of its required checks. During a freeze
// this is the verdict of today, too. onTrial means that it is down but does not count, because no endpoint has passed the check yet. ok is
// false if the endpoint has no required check. Conditions that overrule the checks are returned as a verdict.
// For a stopped replica, the verdict is that of an observing check.
func (s *State) DecidingVerdict(n rota.Name, e *rota.Endpoint) (v rota.Verdict, onTrial, ok bool) {
	worst := s.health.worstOf(s.Catalog(), n, e)
	if health, reason := e.Overrule(worst.status); reason != "" {
		v = rota.Verdict{Target: worst.target, Status: health, Votes: []rota.Vote{{Vantage: rota.OwnAgent, Status: health, Reason: reason}}}
		if sel := s.Selection(n); sel != nil && health == rota.Down {
			v.Since = cmp.Or(sel.Candidate(e.Address), &selection.Candidate{}).Fell
		}
		return v, false, true
	}
	v = s.Verdict(worst.target)
	if stop, isStopped := s.stopOfReplica(n, e, v); isStopped && !worst.trial {
		v = stop
	}
	return v, worst.trial, worst.target != ""
}

// TargetOf returns e.Target(u).ID for an endpoint of a service, but is faster.
func (s *State) TargetOf(n rota.Name, e *rota.Endpoint, u rota.Use) rota.TargetID {
	return serviceNamed(s.Catalog().services, n).targetOf(e, u)
}

// PresentVerdict returns the verdict that says whether an endpoint works now, also during a freeze or under an override.
// Its status is unknown if the endpoint has no check, or fails only a check that is on trial.
func (s *State) PresentVerdict(n rota.Name, e *rota.Endpoint) rota.Verdict {
	verdict, onTrial, _ := s.DecidingVerdict(n, e)
	if onTrial {
		verdict.Status = rota.Unknown
	}
	return verdict
}

// PresentHealth returns the health of an endpoint by today's verdicts, or else the health that its selection has. The two
// differ during a freeze, and on a node that decides alone.
func (s *State) PresentHealth(n rota.Name, e *rota.Endpoint, selected rota.Status) rota.Status {
	return cmp.Or(s.PresentVerdict(n, e).Status, selected)
}

// recovered reports whether one of these targets is up and none is awaited. Use it only if none of them is down, except by checks on trial.
func recovered(asked []askedTarget) bool {
	some := false
	for _, a := range asked {
		if a.awaited {
			return false
		}
		some = some || a.status == rota.Up
	}
	return some
}

// isDisputed returns EndpointState.Disputed for an endpoint with these targets.
func isDisputed(asked []askedTarget) bool {
	some := false
	for _, a := range asked {
		if !a.disputed && a.status != rota.Up {
			return false
		}
		some = some || a.disputed
	}
	return some
}

// withdrawals returns EndpointState.Withdrawals for an endpoint with these targets.
func withdrawals(asked []askedTarget) (w selection.Withdrawals) {
	for _, a := range asked {
		latest := &w.Others
		if a.withdrawn {
			latest = &w.Marked
		}
		if a.since.After(*latest) {
			*latest = a.since
		}
	}
	if w.Marked.IsZero() { // more services can then share a decision
		return selection.Withdrawals{}
	}
	return w
}

// lastChange returns when the last of these verdicts changed, or zero if there are none.
func lastChange(asked []askedTarget) (last time.Time) {
	for _, a := range asked {
		last = rota.Later(a.since, last)
	}
	return last
}

// setHealth sets the health of an endpoint and the lowest weight that it asks for, from these verdicts. Without a check it is up.
func setHealth(s *selection.EndpointState, c *Catalog, asked []askedTarget, trial []string) {
	worst := c.worst(asked, trial)
	if s.Health, s.Trial, s.Weight = worst.status, worst.trial, worst.weight; s.Trial {
		s.Health = rota.Unknown
	}
	s.Recovered = s.Health == rota.Unknown && recovered(asked)
	s.Disputed = isDisputed(asked)
	s.Withdrawals = withdrawals(asked)
	for _, a := range asked {
		if s.Health == rota.Down && a.status == rota.Down {
			s.Unreachable = s.Unreachable || a.unreachable
			s.Closed = s.Closed || a.closed
		}
		s.UnreachableFrom = append(s.UnreachableFrom, a.unreachableFrom...)
		if a.id == worst.target {
			s.Since = a.since
		}
	}
}

// CountDown returns how many targets have the verdict down.
func (h *Health) CountDown() (n int) {
	for _, v := range immutable.All(h.verdicts) {
		n += rota.OneIf(v.Status == rota.Down)
	}
	return n
}

// excuseStarting hides the verdicts with Verdict.Starting from a service that waits for a person, so that the endpoint
// keeps its last health. It does so only for an endpoint that has the clients: a standby that is still starting must not
// get them.
func (s *State) excuseStarting(p *packedService, endpoint netip.Addr, asked []askedTarget) {
	isStarting := func(a askedTarget) bool { return a.starting }
	if !slices.ContainsFunc(asked, isStarting) || p.kind.like.Policy.FailsOverLocally() {
		return
	}
	last := s.Selection(p.name)
	if last == nil {
		return
	}
	if m := last.Candidate(endpoint); m == nil || !m.Serves() {
		return
	}
	for i := range asked {
		if a := &asked[i]; a.starting {
			a.status, a.awaited = rota.Unknown, true
		}
	}
}

// RequiredTargets are the targets of the required checks of a service.
type RequiredTargets struct {
	catalog *Catalog
	asked   [][]rota.TargetID // for each endpoint
	trials  []string
	service *packedService
}

// RequiredTargets returns those of a service.
func (s *State) RequiredTargets(n rota.Name) RequiredTargets {
	return RequiredTargets{s.Catalog(), s.Catalog().RequiredOf(n), s.health.Trials(n), serviceNamed(s.Catalog().services, n)}
}

// WorstStatus returns the worst of the statuses that somebody has found in the required checks of an endpoint, in the same order as for verdicts:
// see DecidingVerdict. endpoint is its position in the service. status returns false for a target of which nothing is known; ok is false if it
// does so for all of them.
func (r *RequiredTargets) WorstStatus(endpoint int, status func(rota.TargetID) (rota.Status, bool)) (worst rota.Status, ok bool) {
	ids := r.asked[endpoint]
	if p := r.service; p.kind.like.Endpoints[endpoint].HasMonitorNames() {
		ids = p.kind.deciding(nil, endpoint, r.catalog.service(p.name).Endpoints[endpoint].Address, func(id rota.TargetID) rota.Status {
			x, _ := status(id)
			return x
		})
	}
	for _, id := range ids {
		x, known := status(id)
		if !known {
			continue
		}
		if x == rota.Down && len(r.trials) > 0 && r.catalog.isAmong(id, r.trials) {
			x = rota.Unknown
		}
		if !ok || severity(x, false) > severity(worst, false) {
			worst, ok = x, true
		}
	}
	return worst, ok
}
