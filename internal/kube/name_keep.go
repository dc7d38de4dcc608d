package kube

import (
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/immutable"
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
	formerOwners := immutable.Filter(t.claims[n], func(x claim) bool { return slices.Contains(t.oldNames[x.key], n) })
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

// orphanTime is how long a name keeps its records after its last object has gone. Deployment tools delete old objects
// before they create new ones, and resolvers cache a missing name for up to an hour.
const orphanTime = 30 * time.Second

// orphan is a DNS name whose last object has gone.
type orphan struct {
	since   time.Time
	service rota.Service // as its object has left it
}

// orphans are only in memory, so a new leader begins their time again.
type orphans map[rota.Name]orphan

// translate is the function translate, except that it also returns the orphans that keep their records, and
// judges the aliases of both.
func (all *orphans) translate(
	source *rota.KubernetesSource, parseCheck func(string) (*rota.Check, error), c *cluster, before []rota.Service,
) ([]rota.Service, []notice) {
	before = all.restored(withUnjudgedAliases(before))
	now, notices := translate(source, parseCheck, c, before)
	keeper := &orphanKeeper{input: &input{source: source, cluster: c}}
	last, found := *all, len(now)
	*all = orphans{}
	for _, old := range before {
		i, exists := slices.BinarySearchFunc(now[:found], old.Name, compareName)
		o, wasOrphan := last[old.Name]
		if exists && !awaitsAddresses(&now[i], before, wasOrphan) {
			continue
		}
		if !wasOrphan {
			o = orphan{c.now, state.ConfiguredSpec(rota.Spec{Services: []rota.Service{old}}).Services[0]}
		}
		v, keeps := keeper.serviceOf(o, now[:found])
		if !keeps {
			continue
		}
		(*all)[v.Name], c.waits = o, true
		if exists {
			now[i] = v
		} else {
			now = append(now, v)
		}
	}
	slices.SortFunc(now, func(a, b rota.Service) int { return compareName(a, b.Name) })
	keeper.judgeAliases(now)
	return now, notices
}

// restored returns the services with each orphan as its object has left it. A route that is not accepted yet then keeps
// the name with all its endpoints and checks.
func (all *orphans) restored(before []rota.Service) []rota.Service {
	out := slices.Clone(before)
	for i := range out {
		if o, ok := (*all)[out[i].Name]; ok {
			out[i] = o.service
		}
	}
	return out
}

// awaitsAddresses reports whether a name has passed to a new object that has no address yet, such as a Service whose
// pods are still starting.
func awaitsAddresses(v *rota.Service, before []rota.Service, wasOrphan bool) bool {
	if hasEndpoints(v) {
		return false
	}
	isItsService := func(old rota.Service) bool { return old.Name == v.SameAs }
	return wasOrphan || v.SameAs != "" && !slices.ContainsFunc(before, isItsService)
}

func hasEndpoints(v *rota.Service) bool { return len(v.Endpoints)+len(v.ByName) > 0 }

// orphanKeeper decides what is left of the orphans after one translation.
type orphanKeeper struct {
	*input
	rivals map[rota.Name][]*rota.Service // what other sources ask for; nil until it is needed
}

// serviceOf returns the service that keeps the records of an orphan, and false if the name ends here. found are the
// services that objects ask for.
func (k *orphanKeeper) serviceOf(o orphan, found []rota.Service) (rota.Service, bool) {
	v := o.service
	v.Publish, v.Zone = k.publishers(v.Name)
	isOver := k.cluster.now.Sub(o.since) >= orphanTime
	if isOver || !hasEndpoints(&v) || !k.isPermitted(&v) || k.hasHeir(&v) {
		return v, false
	}
	if _, exists := slices.BinarySearchFunc(found, v.SameAs, compareName); !exists {
		v.SameAs = "" // the state does not use a name whose original is missing
	}
	others := k.endpointsOfOthers(v.Name)
	answered := k.answered(v.Name)
	drains := v.Shared && slices.ContainsFunc(others, func(e rota.Endpoint) bool { return k.works(v.Name, &e) })
	kept := v
	kept.Endpoints, kept.ByName = frozen(v.Endpoints, answered, drains), frozen(v.ByName, answered, drains)
	if hasEndpoints(&kept) {
		return kept, true
	}
	return v, len(others) == 0 // its answer is a fallback, or not chosen yet
}

// works reports whether another part of a shared name can take its clients.
func (k *orphanKeeper) works(n rota.Name, e *rota.Endpoint) bool {
	chosen := k.cluster.state.Selection(n)
	if chosen == nil || coverageOf(e) == coversNothing {
		return false
	}
	m := chosen.Candidate(e.Address)
	return m != nil && m.Health == rota.Up
}

// isPermitted reports whether the configuration still allows a DNS name.
func (k *orphanKeeper) isPermitted(v *rota.Service) bool {
	namespace := v.Labels[namespaceLabel]
	makesIt := func(t rota.NameTemplate) bool {
		n, err := t.For(v.Labels[serviceLabel], namespace)
		return err == nil && n == v.Name
	}
	reader := objectReader{input: k.input}
	isGranted := reader.allowed(v.Name, namespace) || slices.ContainsFunc(k.source.Names, makesIt)
	return isGranted && len(v.Publish) > 0 && !v.Name.In(zone(k.source))
}

// hasHeir reports whether the name belongs to another source, or whether one waits for it with addresses of its own.
func (k *orphanKeeper) hasHeir(v *rota.Service) bool {
	if k.rivals == nil {
		k.rivals = map[rota.Name][]*rota.Service{}
		for _, d := range k.cluster.state.Catalog().Discovered() {
			if d.Source != k.source.Name {
				k.rivals[d.Service.Name] = append(k.rivals[d.Service.Name], &d.Service)
			}
		}
	}
	_, taken := k.cluster.taken[v.Name]
	waits := func(other *rota.Service) bool { return hasEndpoints(other) && !other.SharesWith(v) }
	return taken || slices.ContainsFunc(k.rivals[v.Name], waits)
}

// answered returns the addresses that clients get for a name, and the host names to which these belong.
func (k *orphanKeeper) answered(n rota.Name) map[targetKey]bool {
	out := map[targetKey]bool{}
	v, chosen := k.cluster.state.Service(n), k.cluster.state.Selection(n)
	if v == nil || chosen == nil {
		return out
	}
	for _, e := range v.Endpoints {
		if m := chosen.Candidate(e.Address); m != nil && m.Serves() {
			out[targetKey{address: e.Address}], out[targetKey{host: e.Name}] = true, true
		}
	}
	return out
}

// frozen returns the endpoints that are in the answer. Their checks are only observed, because a deleted application is
// no outage. If they drain, any other working endpoint of a shared name replaces them at once.
func frozen(all []rota.Endpoint, answered map[targetKey]bool, drain bool) (out []rota.Endpoint) {
	for _, e := range all {
		if !answered[targetKey{e.Address, e.Name}] {
			continue
		}
		e.Conditions, e.Checks = rota.Conditions{Draining: drain}, slices.Clone(e.Checks)
		for i := range e.Checks {
			e.Checks[i].Observe = true
		}
		labels := map[string]string{}
		maps.Copy(labels, e.Labels)
		labels[coverageLabel] = string(coversNothing)
		clearDoubt(labels)
		e.Labels = labels
		out = append(out, e)
	}
	return out
}
