package kube

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// A name whose target is another name of rota becomes a CNAME. A lookup would return what rota has published before,
// and a copy of the target's endpoints would lack its overrides and its holds.

// RefusedTarget is a name of rota to which another name cannot point.
type RefusedTarget struct {
	Target rota.Name
	Text   string // the name that asks for the target, the cause and the cure
}

// hostTargets are the host names among the targets of a translation, whose result depends on the names that rota publishes.
type hostTargets struct {
	hasOwn  bool          // rota publishes some of them
	foreign []rota.Name   // others, such as the names of a cloud's load balancers
	health  healthAnswers // only where the health of a name has mattered
}

// dependOn reports whether the services of a state can matter for these targets.
func (h hostTargets) dependOn(st *state.State) bool {
	return h.hasOwn || slices.ContainsFunc(h.foreign, func(n rota.Name) bool { return st.Service(n) != nil })
}

// pointToOwnNames decides for each host name among the targets whether clients get a CNAME. t.out must be sorted.
func (t *translation) pointToOwnNames() {
	for i := range t.out {
		v := &t.out[i]
		if len(v.ByName) == 0 {
			continue
		}
		v.ByName = withoutAliases(v.ByName)
		own := slices.IndexFunc(v.ByName, func(e rota.Endpoint) bool { return t.publishes(e.Name) })
		if own < 0 {
			for _, e := range v.ByName {
				t.cluster.targets.foreign = append(t.cluster.targets.foreign, e.Name)
			}
			continue
		}
		t.cluster.targets.hasOwn = true
		target := v.ByName[own].Name
		if why := t.whyNoAlias(v, target); why != "" {
			t.refuseTarget(v.Name, target, why)
			continue
		}
		if t.awaitsTarget(v.Name, target) {
			t.refuseTarget(v.Name, target, "that name has no working address yet; the CNAME follows as soon as it has")
			t.keepAlias(v)
			continue
		}
		t.noticeUnusedChecks(v, target)
		t.makeAlias(v, target)
	}
}

// awaitsTarget reports whether it is too early for a new CNAME. A name that has endpoints from this cluster keeps them
// until the target is up, as after any other edit. Any other name waits only until the target has endpoints, so that
// both names answer at once after a first start.
func (t *translation) awaitsTarget(n, target rota.Name) bool {
	if t.lastAlias(n) == target {
		return false
	}
	v := cmp.Or(t.cluster.state.Service(n), &rota.Service{})
	isOwn := func(e rota.Endpoint) bool { return !v.Shared || e.Labels[rota.ClusterLabel] == t.source.Name }
	if slices.ContainsFunc(v.Endpoints, isOwn) {
		return t.health(healthQuestion{name: target}) != rota.Up
	}
	return !slices.ContainsFunc(t.servicesNamed(target), hasEndpoints)
}

// lastAlias returns the target of the CNAME that the last translation has given a name, or "".
func (t *translation) lastAlias(n rota.Name) rota.Name {
	if old := t.before[n]; old != nil && old.HasAliases() {
		return old.ByName[0].Name
	}
	return ""
}

// keepAlias lets a name that waits for a new target point to its last target. Addresses need no such step, because the
// state keeps them for a host name that was never resolved.
func (t *translation) keepAlias(v *rota.Service) {
	if last := t.lastAlias(v.Name); last != "" && t.publishes(last) && !t.leadsTo(last, v.Name, map[rota.Name]bool{}) {
		t.makeAlias(v, last)
	}
}

// withoutAliases returns a copy of the endpoints in which all are host names. A kept name has the alias of the last
// translation, whose target may have gone since.
func withoutAliases(all []rota.Endpoint) []rota.Endpoint {
	out := slices.Clone(all)
	for i := range out {
		if e := &out[i]; e.Alias {
			e.Alias, e.FollowsTarget, e.Monitor = false, false, netip.Addr{}
			e.Checks, e.ConditionsOf = nil, ""
		}
	}
	return out
}

// makeAlias turns a service with one target into a CNAME.
func (t *translation) makeAlias(v *rota.Service, target rota.Name) {
	// Several objects may give the same target, and one that serves the name is enough.
	rank := func(e rota.Endpoint) int {
		return 2*rota.OneIf(e.Conditions.Unready) + rota.OneIf(e.Conditions.Draining)
	}
	e := slices.MinFunc(v.ByName, func(a, b rota.Endpoint) int { return rank(a) - rank(b) })
	e.FollowTarget(target)
	if !t.competes(v, target) {
		e.Conditions = rota.Conditions{} // clients have nowhere else to go
	}
	v.ByName = []rota.Endpoint{e}
	v.Records, v.Policy.ExpectUp, v.Policy.Balance = nil, 0, "" // these settings need addresses
}

// servicesNamed returns what this translation and others define for a name.
func (t *translation) servicesNamed(n rota.Name) (out []*rota.Service) {
	i, isOwn := slices.BinarySearchFunc(t.out, n, compareName)
	_, isTaken := t.cluster.taken[n]
	if isOwn && !isTaken {
		out = append(out, &t.out[i])
	}
	if v := t.cluster.state.Service(n); v != nil && (out == nil || v.Shared) {
		out = append(out, v)
	}
	return out
}

// publishes reports whether rota writes a name into the DNS. The service that stands for a Service has only a status.
func (t *translation) publishes(n rota.Name) bool {
	source := cmp.Or(t.cluster.state.Catalog().SourceOf(n), t.source.Name)
	isStatus := n.In(rota.Name(source + "."))
	return !isStatus && slices.ContainsFunc(t.servicesNamed(n), func(v *rota.Service) bool { return len(v.Publish) > 0 })
}

// whyNoAlias returns the cause and the cure if a service cannot be a CNAME to a name of rota, or else "".
func (t *translation) whyNoAlias(v *rota.Service, target rota.Name) string {
	const cure = "remove the target, or write addresses instead"
	endpoints := slices.Concat(v.Endpoints, v.ByName)
	switch {
	case t.leadsTo(target, v.Name, map[rota.Name]bool{}):
		return "that would be a loop; " + cure
	case slices.Contains(t.source.Apexes, v.Name):
		return "the apex of a zone cannot have a CNAME; " + cure
	case slices.Contains(t.source.NamesWithRecords, v.Name):
		return "the zone has other records of that name, which a CNAME would hide; " + cure
	case slices.ContainsFunc(endpoints, func(e rota.Endpoint) bool { return e.Name != target }):
		return "it also has other targets, and a CNAME must stand alone; give all its objects in this cluster the same single target"
	}
	return ""
}

// leadsTo reports whether targets and fallbacks lead from one name to another.
func (t *translation) leadsTo(from, to rota.Name, seen map[rota.Name]bool) bool {
	if from == to {
		return true
	}
	if from == "" || seen[from] {
		return false
	}
	seen[from] = true
	for _, v := range t.servicesNamed(from) {
		leadsThere := func(e rota.Endpoint) bool { return t.leadsTo(e.Name, to, seen) }
		if slices.ContainsFunc(v.ByName, leadsThere) || t.leadsTo(v.Safety.Fallback, to, seen) {
			return true
		}
	}
	return false
}

// refuseTarget tells the objects of a name, and the status, why the name does not follow its target. The target stays
// a host name, whose lookup is refused, so it gives the name no new address.
func (t *translation) refuseTarget(n, target rota.Name, why string) {
	text := fmt.Sprintf("%s cannot point to %s, because %s", n.Short(), target.Short(), why)
	t.cluster.refusedTargets = append(t.cluster.refusedTargets, RefusedTarget{target, text})
	for _, c := range t.claimsWithTarget(n, target) {
		t.notices.warn(c.object, "BadTarget", "%s", text)
	}
}

// noticeUnusedChecks warns the objects of an alias that have chosen a check or a drain for it.
func (t *translation) noticeUnusedChecks(v *rota.Service, target rota.Name) {
	unused := []string{AnnotationCheck}
	if !t.competes(v, target) {
		unused = append(unused, AnnotationDrain)
	}
	for _, c := range t.claimsWithTarget(v.Name, target) {
		for _, key := range unused {
			if value := c.object.GetAnnotations()[key]; value != "" && value != "none" && value != "false" {
				t.notices.warn(c.object, "AnnotationIgnored", "annotation %s has no effect on %s, which is a CNAME to %s; "+
					"only the checks and drains of that name count", key, v.Name.Short(), target.Short())
			}
		}
	}
}

// claimsWithTarget returns the claims of the readable objects that point a name to a target.
func (t *translation) claimsWithTarget(n, target rota.Name) []claim {
	return slices.DeleteFunc(slices.Clone(t.claims[n]), func(c claim) bool {
		return c.object == nil || !slices.ContainsFunc(c.service.ByName, func(e rota.Endpoint) bool { return e.Name == target })
	})
}

// RefusedTargets returns the names of rota to which objects of the cluster point in vain.
func (s *Source) RefusedTargets() []RefusedTarget {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.run == nil {
		return nil
	}
	return s.run.refusedTargets
}

// noteTargets remembers what a translation has found out about host names among its targets.
func (s *Source) noteTargets(r *run, c *cluster) {
	s.mu.Lock()
	r.refusedTargets, r.targets, r.targetsJudgedBy = c.refusedTargets, c.targets, c.state
	s.mu.Unlock()
	s.ReconsiderTargets(s.options.State())
}

// ReconsiderTargets makes the source translate its objects again if a target may have become a name of rota, has
// ceased to be one, or has changed its health. Call it after each change of the state.
func (s *Source) ReconsiderTargets(now *state.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.run != nil && s.run.targetsJudgedBy != nil && s.run.targetsChangeIn(now) {
		s.run.wake()
	}
}

// targetsChangeIn reports whether a state may lead to another result than the state by which the targets were judged.
// The caller holds Source.mu.
func (r *run) targetsChangeIn(now *state.State) bool {
	was := r.targetsJudgedBy
	hasChanged := was.Catalog() != now.Catalog()
	return hasChanged && r.targets.dependOn(now) || r.targets.health.differIn(now)
}
