package kube

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// claim says that an object asks for a DNS name.
type claim struct {
	application

	key      objectKey
	object   object       // nil: it cannot be read
	service  rota.Service // what the name would be, without Name
	unknown  bool         // its addresses are not known now, so the name stays as it was
	obstacle obstacle     // why they are unknown, if no other warning says that
	drains   bool         // the Gateway does not serve the name, so other clusters that share it should get the clients
	unrouted bool         // like drains, but as a fault of the configuration, which has to last
	unready  bool         // the addresses of a kept name are down, whatever pods the application has
	web      *webClaim    // nil unless the name is behind an ingress controller or a Gateway

	rank         int      // the claim with the lowest rank gets the name
	settingsFrom []object // with web: the objects whose annotations apply, in the order of their precedence
}

// isUnattached reports whether rota knows that no Gateway serves the name for this object.
func (c *claim) isUnattached() bool {
	return c.isRefused() || c.obstacle.kind == notAttached
}

// isRefused reports whether the object is unattached for a reason that a lost status cannot explain.
func (c *claim) isRefused() bool {
	return c.obstacle.kind == rejected || c.obstacle.kind == parentMissing
}

// claim notes that an object asks for a name. assignNames decides.
func (t *translation) claim(o object, n rota.Name, c claim) {
	switch publish, _ := t.publishers(n); {
	case n.In(zone(t.source)) || n == t.source.Service.Safety.Fallback:
		t.notices.warn(o, "BadHostname", "%s is refused: rota needs this name itself", n.Short())
	case len(publish) == 0:
		t.notices.warn(o, "NotPublished", "%s is published by nobody: it is in no zone of rota's own name server, and `publish:` of the source names no other", n.Short())
	default:
		c.key, c.object = keyOf(o), o
		t.claims[n] = append(t.claims[n], c)
	}
}

// keepNames lets an object keep its names while something cannot be read.
func (t *translation) keepNames(k objectKey) {
	for _, n := range t.oldNames[k] {
		t.claims[n] = append(t.claims[n], claim{key: k, unknown: true})
	}
}

// publishers returns who publishes a name, and its zone in rota's own name server.
func (in *input) publishers(n rota.Name) ([]string, rota.Name) {
	all := in.source.Service.Publish
	own := slices.Contains(all, rota.Embedded)
	zone, inside := rota.LongestZone(n, in.source.OwnZones)
	switch {
	case own && inside:
		return all, zone
	case own:
		return slices.DeleteFunc(slices.Clone(all), func(p string) bool { return p == rota.Embedded }), ""
	}
	return all, ""
}

// assignNames adds a service for each name that objects ask for.
func (t *translation) assignNames() {
	for _, n := range slices.Sorted(maps.Keys(t.claims)) {
		owners := t.ownersOf(n)
		if other, taken := t.cluster.taken[n]; taken {
			for _, c := range owners {
				t.notices.warn(c.object, "NameTaken", "%s belongs to %s. To share it, both need `shared: true`, and objects need namespaces of the same name.", n.Short(), other)
			}
		}
		if v, ok := t.serviceOf(n, owners); ok {
			t.out = append(t.out, v)
			t.warnOfService(&v, owners)
		}
	}
}

// warnOfService gives the objects of a name the warnings that its service would get in the configuration file. A shared
// name is judged with the parts of all clusters, because one cluster alone usually has equal weights.
func (t *translation) warnOfService(v *rota.Service, owners []claim) {
	if _, taken := t.cluster.taken[v.Name]; taken || t.cluster.warningsOf == nil {
		return
	}
	if whole := t.cluster.state.Service(v.Name); v.Shared && whole != nil {
		v = whole
	}
	for _, warning := range t.cluster.warningsOf(v) {
		for _, c := range owners {
			t.notices.warn(c.object, "ServiceWarning", "%s", warning)
		}
	}
}

// ownersOf returns the claims that count for a name, that of its owner first. Who has the name keeps it. If it becomes free, it stays in its
// namespace if possible, and goes to the oldest object. Others count, too, if they share the name. Objects with the same addresses, such as
// routes for different paths, are no conflict. It also sorts the claims of the name.
func (t *translation) ownersOf(n rota.Name) []claim {
	all := t.claims[n]
	if len(all) == 1 {
		return all
	}
	rank := func(c claim) int {
		old := t.before[n]
		sameNamespace := old != nil && old.Labels[namespaceLabel] == c.key.namespace
		holdsName := slices.Contains(t.oldNames[c.key], n) && !t.yieldsName(&c, old)
		switch {
		case c.key.namespace == t.cluster.taken[n].Namespace && !c.unknown: // it may share the name with another cluster
			return 0
		case holdsName && ownCoverage(&c, n) != coversNothing:
			return 1
		case sameNamespace && c.unknown:
			return 5
		case sameNamespace: // a leftover for /api or an ACME solver must not take the name from the application
			return 2 + map[coverage]int{coversSome: 1, coversNothing: 2}[ownCoverage(&c, n)]
		case c.unknown:
			return 8
		}
		// Clusters share a name by the namespace of its owner, and another cluster may still have an Ingress and no redirect.
		return 6 + rota.OneIf(isListenerRedirect(c.object, n))
	}
	created := func(c claim) time.Time {
		if c.object == nil {
			return time.Time{}
		}
		return c.object.GetCreationTimestamp().Time
	}
	for i := range all {
		all[i].rank = rank(all[i])
	}
	slices.SortStableFunc(all, func(a, b claim) int { return cmp.Or(a.rank-b.rank, created(a).Compare(created(b))) })
	first, shared := all[0], t.reader.isShared(n, all[0].key.namespace)
	published := &first.service
	if first.unknown {
		published = cmp.Or(t.before[n], published)
	}
	return slices.DeleteFunc(slices.Clone(all), func(c claim) bool {
		if c.key == first.key || shared && c.key.namespace == first.key.namespace {
			return false
		}
		if !c.unknown && !sameAddresses(published, &c.service) {
			t.notices.warn(c.object, "NameTaken", "%s belongs to %s", n.Short(), first.key)
		}
		return true
	})
}

// sameAddresses reports whether two services lead clients to the same place, whatever their checks are.
func sameAddresses(a, b *rota.Service) bool {
	if a.SameAs != "" || b.SameAs != "" {
		return a.SameAs == b.SameAs
	}
	same := func(x, y rota.Endpoint) bool { return x.Address == y.Address && x.Name == y.Name }
	return slices.EqualFunc(a.Endpoints, b.Endpoints, same) && slices.EqualFunc(a.ByName, b.ByName, same)
}

// serviceOf returns the service of a name, and false if it has none.
func (t *translation) serviceOf(n rota.Name, owners []claim) (rota.Service, bool) {
	key, old := t.ownerKey(n, owners), t.before[n]
	known := slices.DeleteFunc(slices.Clone(owners), func(c claim) bool { return c.unknown })
	isKept := len(known) == 0
	if isKept {
		if old == nil {
			return rota.Service{}, false
		}
		c, ok := t.keptClaim(n, owners[0], old)
		if !ok {
			return rota.Service{}, false
		}
		known = []claim{c}
	}
	t.completeWebClaims(n, known, key.namespace)
	shared := t.reader.isShared(n, key.namespace)
	switch {
	case shared:
		t.shareAll(n, known, t.verdicts(n, known, owners))
	case kindOf(known[0].key.kind).group == gatewayGroup:
		drainFailingParts(known, t.verdicts(n, known, owners))
	}
	if isKept {
		t.warnOfKeptName(n, &owners[0], shared && known[0].drains)
	}
	parts := make([]*rota.Service, len(known))
	for i := range known {
		c := &known[i]
		parts[i] = &c.service
		t.delayRemovals(c.service.SameAs, c.service.TTL)
	}
	v := *parts[0]
	if len(parts) > 1 {
		v = state.JoinServices(parts...)
		slices.SortFunc(v.Endpoints, byAddress)
		if !slices.ContainsFunc(parts, func(p *rota.Service) bool { return p.SameAs != parts[0].SameAs }) {
			v.SameAs = parts[0].SameAs
		}
	}
	v.Name, v.Namespace, v.Shared, v.Labels = n, key.namespace, shared, t.labels(key)
	v.Publish, v.Zone = t.publishers(n)
	if len(v.ByName) > 0 && len(v.Endpoints) == 0 {
		v.Endpoints = nil // as the state returns it
	}
	if old != nil {
		v.Endpoints = reuse(old.Endpoints, v.Endpoints)
	}
	t.noteActed(&v, known)
	return v, true
}

func byAddress(a, b rota.Endpoint) int { return a.Address.Compare(b.Address) }
