package kube

import (
	"reflect"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// service adds the services for a Service.
func (t *translation) service(s *corev1.Service) {
	managed := s.Spec.Type == corev1.ServiceTypeLoadBalancer && t.managed(s)
	names := t.hostnames(s, &s.ObjectMeta)
	if takes(t.source, s) {
		names = append(names, t.templateNames(s)...)
	}
	if !managed && len(names) == 0 {
		return
	}
	v := t.source.Service
	v.Name, v.Zone, v.Publish, v.Labels = serviceName(t.source, s.Namespace, s.Name), zone(t.source), nil, t.labels(keyOf(s))
	if managed {
		v.Publish = t.source.StatusPublish
	}
	old := t.before[v.Name]
	nameChecks := t.checksOf(s, hostOf(names), t.checkedBefore(s), managed || s.Spec.Type == corev1.ServiceTypeNodePort)
	checks := nameChecks
	if managed && !t.proxy && !t.cluster.inside {
		if checks = t.withoutStatus(s, nameChecks); !t.choseChecks(s) {
			nameChecks = checks
		}
	}
	if old != nil && len(old.Endpoints) > 0 {
		checks = reuse(old.Endpoints[0].Checks, checks)
	}
	at, ok := t.servingOf(s, managed, len(checks) > 0)
	if !ok {
		return
	}
	v.Endpoints = t.endpoints(at, checks)
	if len(at) == 0 {
		v.Endpoints = t.keep(s, old, checks)
	}
	if managed && !t.proxy {
		v.Endpoints = t.guard(s, v.Endpoints)
	}
	if old != nil {
		v.Endpoints = reuse(old.Endpoints, v.Endpoints)
	}
	t.out = append(t.out, v)

	name := v
	if !reflect.DeepEqual(checks, nameChecks) {
		name.Endpoints = slices.Clone(v.Endpoints)
		for i := range name.Endpoints {
			if !name.Endpoints[i].Monitor.IsValid() { // kube-proxy opens the port at the address itself, not where it is checked
				name.Endpoints[i].Checks = nameChecks
			}
		}
	}
	t.served = append(t.served, namedService{v.Name, name.Endpoints, s})
	name.TTL, name.SameAs = t.ttl(s, &s.ObjectMeta, names), v.Name
	if len(names) > 0 {
		if at, ok := t.targets(s, &s.ObjectMeta, names); ok {
			name.Endpoints, name.SameAs = t.endpoints(at, t.checksOf(s, hostOf(names), nil, false)), ""
		}
	}
	for _, n := range names {
		t.addName(s, n, name)
	}
}

// reuse returns old if both are equal. Later comparisons of the same slice cost nothing.
func reuse[T any](old, now []T) []T {
	if reflect.DeepEqual(old, now) {
		return old
	}
	return now
}
