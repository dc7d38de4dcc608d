package kube

import (
	"reflect"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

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

// owner is the object that has a DNS name.
type owner struct {
	object  objectKey
	service int // index in translation.out
}

// addName adds a service for a DNS name, unless an older object has the name. Objects with the same addresses may share a name, as HTTPRoutes and
// Ingresses for different paths do.
func (t *translation) addName(o object, n rota.Name, v rota.Service) {
	if other, taken := t.names[n]; taken {
		first := &t.out[other.service]
		if other.object != keyOf(o) && (first.SameAs != v.SameAs || !reflect.DeepEqual(first.Endpoints, v.Endpoints)) {
			t.notice(o, "NameTaken", "%s belongs to %s", n.Short(), other.object)
		}
		return
	}
	if n.In(zone(t.source)) || n == v.Safety.Fallback {
		t.notice(o, "BadHostname", "%s is refused: rota needs this name itself", n.Short())
		return
	}
	if v.Publish, v.Zone = t.publishers(n); len(v.Publish) == 0 {
		t.notice(o, "NotPublished", "%s is published by nobody: it is in no zone of rota's own name server, and `publish:` of the source names no other", n.Short())
		return
	}
	t.names[n] = owner{keyOf(o), len(t.out)}
	v.Name = n
	if old := t.before[n]; old != nil {
		v.Endpoints = reuse(old.Endpoints, v.Endpoints)
	}
	t.out = append(t.out, v)
}
