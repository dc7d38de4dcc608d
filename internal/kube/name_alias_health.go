package kube

import (
	"context"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
)

// An alias to a name of rota is not probed, so it always counts as up. That is wrong if the alias competes with the
// endpoints of another cluster: a dead main cluster would keep its clients. Such an alias therefore gets the health of
// its target as conditions. It stays an endpoint while it is down, so that overrides and holds work as usual.

// healthQuestion asks for the health of a name of rota.
type healthQuestion struct {
	name    rota.Name
	besides rota.Name // if set, all endpoints count except the alias to this target; otherwise those in the answer count
}

// answerIn returns the best health among the endpoints that count. An alias to another name of rota is no better than
// that name. A fallback does not count, because a working standby is better than an outage page.
func (q healthQuestion) answerIn(st *state.State, visiting ...rota.Name) rota.Status {
	chosen := st.Selection(q.name)
	if chosen == nil || slices.Contains(visiting, q.name) {
		return rota.Down
	}
	best, isEmpty, hasUnknown := rota.Unknown, true, false
	for _, m := range chosen.Candidates() {
		isLeftOut := q.besides == "" && !m.Serves() || q.besides != "" && m.Alias == q.besides
		if isLeftOut {
			continue
		}
		health := m.EffectiveHealth()
		if health == rota.Up && m.IsAlias() && st.Service(m.Alias) != nil {
			health = healthQuestion{name: m.Alias}.answerIn(st, append(visiting, q.name)...)
		}
		best, isEmpty = rota.Better(best, health), false
		hasUnknown = hasUnknown || health == rota.Unknown
	}
	if isEmpty {
		return rota.Down
	}
	// A target is down if one endpoint is down and the rest are unknown. But the competitors of an alias excuse its
	// failure only if all of them are known to be down.
	if q.besides != "" && best == rota.Down && hasUnknown {
		return rota.Unknown
	}
	return best
}

// healthAnswers has the answers on which a translation has depended.
type healthAnswers map[healthQuestion]rota.Status

// differIn reports whether a state gives another answer.
func (all healthAnswers) differIn(st *state.State) bool {
	for q, was := range all {
		if q.answerIn(st) != was {
			return true
		}
	}
	return false
}

// health answers a question. The source translates its objects again when the answer changes.
func (in *input) health(q healthQuestion) rota.Status {
	targets := &in.cluster.targets
	if targets.health == nil {
		targets.health = healthAnswers{}
	}
	if _, isKnown := targets.health[q]; !isKnown {
		targets.health[q] = q.answerIn(in.cluster.state)
	}
	return targets.health[q]
}

// competes reports whether other clusters or the configuration give a shared name something else than a target.
func (in *input) competes(v *rota.Service, target rota.Name) bool {
	isDifferent := func(e rota.Endpoint) bool { return e.Name != target }
	return v.Shared && slices.ContainsFunc(in.endpointsOfOthers(v.Name), isDifferent)
}

// isSharedAlias reports whether makeAlias has made this cluster's part of a shared name.
func isSharedAlias(v *rota.Service) bool { return v.Shared && len(v.ByName) == 1 && v.ByName[0].Alias }

// judgeAliases gives the aliases that compete their health. The services must be sorted, and must not be judged yet.
func (in *input) judgeAliases(services []rota.Service) {
	for i := range services {
		v := &services[i]
		if !isSharedAlias(v) {
			continue
		}
		in.cluster.targets.hasOwn = true
		e := v.ByName[0]
		if !in.competes(v, e.Name) {
			continue
		}
		source := rota.ConditionsOfApplication
		if !e.Conditions.Unready && !e.Conditions.Draining {
			health := in.healthOfAlias(v.Name, e.Name, services)
			if health == rota.Up {
				continue
			}
			source = rota.ConditionsOfTarget
			e.Conditions = rota.Conditions{Unready: health == rota.Down, Draining: health == rota.Draining}
		}
		e.CountConditions(source, in.source.Timing)
		v.ByName = []rota.Endpoint{e}
	}
}

// healthOfAlias returns the health that the alias of a name gets from its target. The alias does not go down while all
// other endpoints are down: rota may only have lost its own network, and a panic would prefer a failed standby to an
// unready alias.
func (in *input) healthOfAlias(n, target rota.Name, found []rota.Service) rota.Status {
	if health := in.health(healthQuestion{name: target}); health != rota.Down {
		return health
	}
	_, isFound := slices.BinarySearchFunc(found, target, compareName)
	isNew := isFound && in.cluster.state.Service(target) == nil // the target reaches the state together with the alias
	othersAreDown := in.health(healthQuestion{name: n, besides: target}) == rota.Down
	if isNew || othersAreDown && !in.isAliasDown(n, target) {
		return rota.Unknown
	}
	return rota.Down
}

// isAliasDown reports whether the state has the alias of a name as down.
func (in *input) isAliasDown(n, target rota.Name) bool {
	chosen := in.cluster.state.Selection(n)
	if chosen == nil {
		return false
	}
	m := chosen.Candidate(rota.Placeholder(target))
	return m != nil && m.Health == rota.Down
}

// withUnjudgedAliases returns a copy of the services without what judgeAliases has added.
func withUnjudgedAliases(services []rota.Service) []rota.Service {
	out := slices.Clone(services)
	for i := range out {
		v := &out[i]
		if !isSharedAlias(v) || v.ByName[0].ConditionsOf == "" {
			continue
		}
		e := v.ByName[0]
		if e.ConditionsOf == rota.ConditionsOfTarget {
			e.Conditions = rota.Conditions{}
		}
		e.FollowTarget(e.Name)
		v.ByName = []rota.Endpoint{e}
	}
	return out
}

// judgeStoredAliases keeps the health of the aliases up to date while the cluster cannot be read. The API server of a
// dead cluster never answers, and its clients must still reach the standby after a restart of rota.
func (s *Source) judgeStoredAliases(ctx context.Context, r *run) {
	c := &cluster{state: s.options.State()}
	s.mu.Lock()
	isDue := r.targetsJudgedBy == nil || r.targetsChangeIn(c.state)
	s.mu.Unlock()
	if !isDue || !s.options.Source.SharesNames() {
		return
	}
	before := s.options.Before()
	now := withUnjudgedAliases(state.ConfiguredSpec(rota.Spec{Services: before}).Services)
	(&input{source: &s.options.Source, cluster: c}).judgeAliases(now)
	for _, d := range state.Differences(s.options.Source.Name, before, now) {
		if err := s.options.Apply(ctx, d); err != nil {
			r.log.Warn("the health of a target is not applied yet", "err", err, "again_in", firstRetry)
			_ = clock.Pause(ctx, firstRetry, nil) // the caller notices the end of ctx
			return
		}
	}
	s.noteTargets(r, c)
}
