package kube

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// claim says that an object asks for a DNS name.
type claim struct {
	key      objectKey
	object   object       // nil: it cannot be read
	service  rota.Service // what the name would be, without Name
	backends []backend    // of the application
	unknown  bool         // its addresses are not known now, so the name stays as it was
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
func (t *translation) publishers(n rota.Name) ([]string, rota.Name) {
	own := slices.Contains(t.source.Service.Publish, rota.Embedded)
	zone, inside := rota.LongestZone(n, t.source.OwnZones)
	switch {
	case own && inside:
		return t.source.Service.Publish, zone
	case own:
		return t.elsewhere, ""
	}
	return t.source.Service.Publish, ""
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
		}
	}
}

// ownersOf returns the claims that count for a name, that of its owner first. Who has the name keeps it. If it becomes free, it stays in its
// namespace if possible, and goes to the oldest object. Others count, too, if they share the name, or have the same addresses, as routes for different
// paths do.
func (t *translation) ownersOf(n rota.Name) []claim {
	all := t.claims[n]
	if len(all) == 1 {
		return all
	}
	rank := func(c claim) int {
		switch old := t.before[n]; {
		case c.key.namespace == t.cluster.taken[n].Namespace: // it may share the name with another cluster
			return 0
		case slices.Contains(t.oldNames[c.key], n):
			return 1
		case c.unknown: // it has nothing to publish
			return 4
		case old != nil && old.Labels[namespaceLabel] == c.key.namespace:
			return 2
		}
		return 3
	}
	created := func(c claim) time.Time {
		if c.object == nil {
			return time.Time{}
		}
		return c.object.GetCreationTimestamp().Time
	}
	slices.SortStableFunc(all, func(a, b claim) int { return cmp.Or(rank(a)-rank(b), created(a).Compare(created(b))) })
	first, shared := all[0], t.reader.isShared(n, all[0].key.namespace)
	return slices.DeleteFunc(all, func(c claim) bool {
		if c.key == first.key || shared && c.key.namespace == first.key.namespace {
			return false
		}
		if !c.unknown && !sameEndpoints(&first.service, &c.service) {
			t.notices.warn(c.object, "NameTaken", "%s belongs to %s", n.Short(), first.key)
		}
		return true
	})
}

func sameEndpoints(a, b *rota.Service) bool {
	return a.SameAs == b.SameAs && reflect.DeepEqual(a.Endpoints, b.Endpoints) && reflect.DeepEqual(a.ByName, b.ByName)
}

// serviceOf returns the service of a name, and false if it has none.
func (t *translation) serviceOf(n rota.Name, owners []claim) (rota.Service, bool) {
	key, old := owners[0].key, t.before[n]
	known := slices.DeleteFunc(slices.Clone(owners), func(c claim) bool { return c.unknown })
	if len(known) == 0 {
		c, ok := t.asBefore(old, owners[0])
		if !ok {
			return rota.Service{}, false
		}
		known = []claim{c}
	}
	shared := t.reader.isShared(n, key.namespace)
	parts := make([]*rota.Service, len(known))
	for i, c := range known {
		if parts[i] = &c.service; shared {
			t.share(parts[i], t.isUnready(c, owners, old))
		}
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
	return v, true
}

// asBefore returns a claim for a name as it was, with what its Service has now. It returns false if the name is new, or its Service is gone.
func (t *translation) asBefore(old *rota.Service, c claim) (claim, bool) {
	if old == nil {
		return c, false
	}
	c.service = *old
	if s := t.served[old.SameAs]; s != nil {
		c.service.Endpoints = s.endpoints
		return c, true
	}
	namespace, _, ofService := objectName(t.source, old.SameAs)
	return c, !ofService || t.cluster.isUnread(serviceLabel, namespace)
}

func byAddress(a, b rota.Endpoint) int { return a.Address.Compare(b.Address) }
