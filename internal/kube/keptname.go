package kube

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// warnOfKeptName says why the owner of a name has no addresses for it, unless another notice does.
func (t *translation) warnOfKeptName(n rota.Name, owner *claim, isDrained bool) {
	if owner.obstacle.kind == noObstacle {
		return
	}
	what := "keeps its last addresses"
	if isDrained {
		what = "is drained in this cluster, and its clients get other addresses if any are up"
	}
	t.notices.warn(owner.object, "NameKept", "%s %s, because %s", n.Short(), what, owner.obstacle.text)
}

// keptClaim returns the claim for a name whose owners have no addresses for it now. c is the first owner, and old is the
// previous service. It returns false if the name belonged to a Service that is gone.
func (t *translation) keptClaim(n rota.Name, c claim, old *rota.Service) (claim, bool) {
	for _, other := range t.claims[n] { // such as the application's route, if the owner is only a redirect
		servedByProxy := other.web != nil && !other.unknown
		if c.isUnattached() && servedByProxy && sameAddresses(old, &other.service) {
			return other, true
		}
	}
	c.service, c.web = *old, nil
	// The drain lasts until an object has addresses again, because the next translation no longer knows a deleted owner.
	drained := wasDrained(old, old)
	formerOwners := keepOnly(t.claims[n], func(x claim) bool { return slices.Contains(t.oldNames[x.key], n) })
	mayHaveLostStatus := func(x claim) bool { return !x.isRefused() }
	c.drains = drained || len(formerOwners) == 0
	c.unrouted = !slices.ContainsFunc(formerOwners, mayHaveLostStatus)
	if kindOf(c.key.kind).group == gatewayGroup {
		c.application = applicationOfRoutes(n, t.claims[n], c.key.namespace)
	}
	if s := t.served[old.SameAs]; s != nil {
		c.service.Endpoints = s.endpoints
		if c.key.kind != serviceLabel {
			setChecks(&c.service, func(e *rota.Endpoint) []rota.Use { return t.lastChecks(old, s, *e) })
		}
		return c, true
	}
	if !t.hasLostService(old) {
		c.unready = drained && isAllUnready(old) // only these conditions remain of a Service that was lost earlier
		return c, true
	}
	// The controller's Service is gone. A check of its nodes would still pass, but the name must not look healthy.
	c.unready, c.drains = true, true
	c.service.SameAs, c.service.Endpoints = "", slices.Clone(old.Endpoints)
	for i := range c.service.Endpoints {
		c.service.Endpoints[i].Conditions = rota.Conditions{Unready: true}
	}
	return c, c.key.kind != serviceLabel
}

// wasDrained reports whether the previous service of a name, which may be nil, drained the addresses of one of its parts.
func wasDrained(old, part *rota.Service) bool {
	if old == nil {
		return false
	}
	current := slices.Concat(part.Endpoints, part.ByName)
	drained := false
	for _, e := range slices.Concat(old.Endpoints, old.ByName) {
		isSame := func(x rota.Endpoint) bool { return x.Address == e.Address && x.Name == e.Name }
		if e.Conditions.Draining {
			drained = true
		} else if slices.ContainsFunc(current, isSame) {
			return false
		}
	}
	return drained
}

// hasLostService reports whether a name had the addresses of a Service that is gone now.
func (t *translation) hasLostService(old *rota.Service) bool {
	namespace, _, ofService := objectName(t.source, old.SameAs)
	return ofService && t.served[old.SameAs] == nil && !t.cluster.isUnread(serviceLabel, namespace)
}

// yieldsName reports whether the owner of a name gives way to an object of its namespace that has addresses. An empty
// status is not enough for that, because a controller may clear it while it restarts.
func (t *translation) yieldsName(c *claim, old *rota.Service) bool {
	lostController := c.obstacle.kind == noAddress && (t.hasLostService(old) || isAllUnready(old))
	return c.isUnattached() || lostController
}

func isAllUnready(v *rota.Service) bool {
	isReady := func(e rota.Endpoint) bool { return !e.Conditions.Unready }
	return !slices.ContainsFunc(v.Endpoints, isReady) && !slices.ContainsFunc(v.ByName, isReady)
}

// lastChecks returns the checks that a kept name had at endpoints like e. They may come from a deleted object.
func (t *translation) lastChecks(old *rota.Service, s *namedService, e rota.Endpoint) []rota.Use {
	isAlike := func(x rota.Endpoint) bool { return x.Monitor.IsValid() == e.Monitor.IsValid() && !x.Conditions.Lost }
	if i := slices.IndexFunc(old.Endpoints, isAlike); i >= 0 {
		e.Checks = old.Endpoints[i].Checks
	} else if i, found := slices.BinarySearchFunc(old.Endpoints, e, byAddress); found {
		e.Checks = old.Endpoints[i].Checks
	}
	if e.Conditions.Lost {
		return t.checks.ofLost(s.service, &e)
	}
	return e.Checks
}

// ownerKey returns the object to which a name belongs. An object of another namespace that only keeps the name
// does not become its owner, or a route that no Gateway accepts could block the name for ever.
func (t *translation) ownerKey(n rota.Name, owners []claim) objectKey {
	first, old := owners[0].key, t.before[n]
	hasAddresses := slices.ContainsFunc(owners, func(c claim) bool { return !c.unknown })
	if hasAddresses || old == nil || old.Labels[namespaceLabel] == first.namespace {
		return first
	}
	for _, k := range kinds {
		if name := old.Labels[k.label]; name != "" {
			return objectKey{k.label, old.Labels[namespaceLabel], name}
		}
	}
	return first
}
