package kube

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/rota-dns/rota/internal/rota"
)

// A shared name may have the endpoints of other clusters, too. So a living node is not enough for it: the port that clients use has to answer, and the
// application needs a ready pod.

// backend is a Service to which the requests for a name go.
type backend struct {
	service objectKey // without a name: it is no Service
	root    bool      // it serves the path /
}

// share makes a service this cluster's part of a shared name.
func (t *translation) share(v *rota.Service, unready bool) {
	v.Endpoints, v.ByName = slices.Clone(v.Endpoints), slices.Clone(v.ByName)
	entry := t.served[v.SameAs]
	unready = unready || entry != nil && !t.hasReadyPod(keyOf(entry.service))
	for _, all := range [][]rota.Endpoint{v.Endpoints, v.ByName} {
		for i := range all {
			e := &all[i]
			e.Site, e.Priority, e.Weight, e.Conditions.Unready = t.source.Site, t.source.Priority, t.source.Weight, unready || entry != nil && e.Conditions.Unready
			if entry != nil && t.nodes.nodeOf(e) != nil && !t.checks.choseChecks(entry.service) {
				if checks := t.checks.clientCheck(entry.service, e); checks != nil {
					e.Checks = checks
				}
			}
			labels := map[string]string{rota.ClusterLabel: t.source.Name}
			maps.Copy(labels, e.Labels)
			e.Labels = labels
		}
	}
}

// isUnready reports whether the application of a claim has no ready pod. Ingresses and routes of one name count together: the backends of / decide, or
// else any backend. If objects cannot be read, it is as it was.
func (t *translation) isUnready(c claim, all []claim, old *rota.Service) bool {
	backends := c.backends
	if c.key.kind != serviceLabel {
		backends = nil
		for _, x := range all {
			if x.key.kind != serviceLabel {
				backends = append(backends, x.backends...)
			}
		}
	}
	if slices.ContainsFunc(backends, func(b backend) bool { return b.root }) {
		backends = slices.DeleteFunc(backends, func(b backend) bool { return !b.root })
	}
	if c.object == nil || slices.ContainsFunc(backends, func(b backend) bool { return t.cluster.isUnread(serviceLabel, b.service.namespace) }) {
		return old != nil && !slices.ContainsFunc(slices.Concat(old.Endpoints, old.ByName), func(e rota.Endpoint) bool { return !e.Conditions.Unready })
	}
	return len(backends) > 0 && !slices.ContainsFunc(backends, func(b backend) bool { return t.hasReadyPod(b.service) })
}

// hasReadyPod reports whether a Service has a ready pod, or rota cannot know it. If no node is ready, the control plane is the likelier fault, and the
// pods count as ready.
func (t *translation) hasReadyPod(k objectKey) bool {
	s, watched := t.services[k], len(t.source.Namespaces) == 0 || slices.Contains(t.source.Namespaces, k.namespace)
	if k.name == "" || !watched || s != nil && s.Spec.Type == corev1.ServiceTypeExternalName {
		return true
	}
	for _, x := range t.slices[k] {
		for i := range x.Endpoints {
			if s != nil && t.nodes.usable(&x.Endpoints[i], !t.nodes.anyReady) {
				return true
			}
		}
	}
	return false
}
