package state

import (
	"maps"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// If health already decided the answer of a service, a new check is on trial, and so is one with changed settings, except its intervals
// and counts. Otherwise a wrong path or port would make every endpoint down at once. Until one endpoint has passed the check, down counts
// as unknown.

// Trials returns the keys (Check.Key) of the checks on trial of a service, sorted. The slice must not be changed.
func (h *Health) Trials(n rota.Name) []string {
	return immutable.Value(h.trials, n)
}

// OnTrial reports whether a check of a service is on trial.
func (h *Health) OnTrial(n rota.Name, c *rota.Check) bool {
	keys := h.Trials(n)
	return len(keys) > 0 && slices.Contains(keys, c.Key())
}

// isAmong reports whether the check of a target has one of these keys.
func (c *Catalog) isAmong(id rota.TargetID, keys []string) bool {
	t := c.usedTarget(id)
	return t != nil && slices.Contains(keys, t.check.key)
}

// startTrials puts the new checks of the next spec on trial.
func (t *transaction) startTrials(next *Catalog) {
	health := &t.state.health
	visit := map[rota.Name]bool{} // in the others, no check is new and none on trial
	maps.Copy(visit, t.respecified)
	for n := range immutable.All(health.trials) {
		visit[n] = true
	}
	for n := range visit {
		v, sel := next.service(n), t.state.Selection(n)
		if v == nil || sel == nil {
			continue
		}
		decided := sel.V4.Mode == selection.ModeNormal || sel.V6.Mode == selection.ModeNormal
		was, before := health.Trials(v.Name), t.before.keys(v.Name)
		var keys []string
		var asked map[string]bool // seldom needed, so it is made only then
		for _, key := range next.keys(v.Name) {
			if _, old := slices.BinarySearch(before, key); old {
				if slices.Contains(was, key) && !health.proven(v, key) {
					keys = append(keys, key)
				}
				continue
			}
			if asked == nil {
				asked = t.askedBefore(v)
			}
			tried, known := asked[key]
			if (tried || !known && decided) && !health.proven(v, key) {
				keys = append(keys, key)
			}
		}
		health.setTrials(v.Name, keys)
	}
}

// askedBefore returns the keys of checks that differ from an old check of the service only in their timing. The value says whether the old one
// is on trial. Such checks cannot have a new mistake.
func (t *transaction) askedBefore(v *rota.Service) map[string]bool {
	was, before := t.state.health.Trials(v.Name), map[string]bool{}
	visit := func(v *rota.Service, do func(key, question string)) {
		seen := map[string]bool{}
		for i := range v.Endpoints {
			for _, u := range v.Endpoints[i].Checks {
				if key := u.Check.Key(); !u.Observe && !seen[key] {
					seen[key] = true
					do(key, questionOf(*u.Check))
				}
			}
		}
	}
	if old := t.before.service(v.Name); old != nil {
		visit(old, func(key, question string) { before[question] = before[question] || slices.Contains(was, key) })
	}
	out := map[string]bool{}
	visit(v, func(key, question string) {
		if tried, ok := before[question]; ok {
			out[key] = tried
		}
	})
	return out
}

// questionOf returns a key without the intervals and counts. It includes Timeout, because a shorter one can make every endpoint fail.
func questionOf(c rota.Check) string {
	timeout := c.Timing.Timeout
	c.Timing = rota.DefaultTiming()
	c.Timing.Timeout = timeout
	return c.Key()
}

// carryVerdictsOver handles checks that the next spec replaces. If an endpoint is out because of the old check, the new one must be up before
// it returns: a removed check is no recovery. The weight that the endpoint asked for stays until the new check reports one.
func (t *transaction) carryVerdictsOver(next *Catalog) {
	health := &t.state.health
	h := replacedChecks{t: t, next: next, questions: map[*rota.Check]string{}}
	for _, n := range slices.Sorted(maps.Keys(t.respecified)) { // services may have a new target in common
		v, old := next.service(n), t.before.service(n)
		if v == nil || old == nil || t.state.Selection(n) == nil {
			continue
		}
		before, askedBefore := old.Indexed().ByAddress, t.before.RequiredOf(n)
		for j, asked := range next.RequiredOf(n) {
			a := v.Endpoints[j].Address
			at := before.Position(a)
			if at < 0 || slices.Equal(asked, askedBefore[at]) {
				continue
			}
			was := askedBefore[at]
			health.verdicts = h.carryOver(health.verdicts, rota.EndpointID{Service: v.Name, Address: a}, was, asked)
			health.frozenVerdicts = h.carryOver(health.frozenVerdicts, rota.EndpointID{Service: v.Name, Address: a}, was, asked)
		}
	}
}

// replacedChecks finds out which checks of the next spec replace old ones.
type replacedChecks struct {
	t         *transaction
	next      *Catalog
	questions map[*rota.Check]string
}

// carryOver copies Awaited and Weight from the verdicts on old targets of an endpoint (was) to the new targets (asked) that replace them.
func (h *replacedChecks) carryOver(verdicts immutable.Map[rota.TargetID, *rota.Verdict], e rota.EndpointID, was, asked []rota.TargetID) immutable.Map[rota.TargetID, *rota.Verdict] {
	trial := h.t.state.health.Trials(e.Service)
	left := map[rota.TargetID]rota.Verdict{}
	for _, id := range was {
		if v, ok := immutable.Get(verdicts, id); ok && !slices.Contains(asked, id) {
			out := v.Awaited || v.Status == rota.Draining || v.Status == rota.Down && !h.t.state.Catalog().isAmong(id, trial)
			if out = out && h.t.state.Selection(e.Service).IsOut(e.Address); out || v.Weight != 0 {
				left[id] = rota.Verdict{Awaited: out, Weight: v.Weight}
			}
		}
	}
	if len(left) == 0 {
		return verdicts
	}
	for _, id := range asked {
		if h.t.before.usedTarget(id) != nil {
			continue
		}
		heir := rota.Verdict{Target: id}
		for old, v := range left {
			if !h.replaces(id, old, was, asked) {
				continue
			}
			heir.Awaited = heir.Awaited || v.Awaited
			if v.Weight != 0 && (heir.Weight == 0 || v.Weight < heir.Weight) {
				heir.Weight = v.Weight
			}
		}
		if heir.Awaited || heir.Weight != 0 {
			verdicts = immutable.With(verdicts, id, &heir)
		}
	}
	return verdicts
}

// replaces reports whether the target id replaces old: it has the same question with another timing, or neither of them has such a partner.
func (h *replacedChecks) replaces(id, old rota.TargetID, was, asked []rota.TargetID) bool {
	now, then := h.question(h.next, id), h.question(h.t.before, old)
	return now == then || !slices.ContainsFunc(was, func(x rota.TargetID) bool { return h.question(h.t.before, x) == now }) &&
		!slices.ContainsFunc(asked, func(x rota.TargetID) bool { return h.question(h.next, x) == then })
}

func (h *replacedChecks) question(c *Catalog, id rota.TargetID) string {
	check := c.usedTarget(id).check.Check
	q, ok := h.questions[check]
	if !ok {
		q = questionOf(*check)
		h.questions[check] = q
	}
	return q
}

func (h *Health) setTrials(n rota.Name, keys []string) {
	switch {
	case len(keys) > 0 && !slices.Equal(keys, h.Trials(n)):
		h.trials = immutable.With(h.trials, n, keys)
	case len(keys) == 0:
		h.trials = immutable.Without(h.trials, n)
	}
}

// proven reports whether the check with this key needs no trial: an endpoint of the service passes it already, because another service has the same
// check; or it is only for lost nodes, which are expected to fail it.
func (h *Health) proven(v *rota.Service, key string) bool {
	onlyLost := true
	for i := range v.Endpoints {
		e := &v.Endpoints[i]
		for _, u := range e.Checks {
			if u.Check.Key() != key {
				continue
			}
			if h.VerdictInForce(rota.NewTargetWithKey(e.Probed(u), u.Check, key).ID).Status == rota.Up {
				return true
			}
			onlyLost = onlyLost && e.Conditions.Lost
		}
	}
	return onlyLost
}

// endTrials ends the trials of a target's check in its services, because the target is up.
func (h *Health) endTrials(up *usedTarget) {
	for _, n := range up.services() {
		h.setTrials(n, immutable.WithoutFunc(h.Trials(n), func(key string) bool { return key == up.check.key }))
	}
}
