package kube

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
)

// forwarding is a rule of a route or a path of an Ingress, which divides its requests among backends.
type forwarding struct {
	from     object // nil for the name of a Service
	backends []backend
	root     bool        // it serves the path /
	path     ingressPath // only for an Ingress
}

// backend is a Service to which requests go.
type backend struct {
	service objectKey                       // without a name: it is no Service
	port    networkingv1.ServiceBackendPort // zero: any
	weight  int64
	refused bool // the controller cannot use it

	mayNameTargetPort bool // as the Ingresses of ingress-nginx may
	isAction          bool // of the load balancer controller of AWS, such as a redirect
}

// noReadyPod is the only fault of a backend that is no mistake in an object.
const noReadyPod = "has no ready pod"

// fails reports whether more than half of the weight of a rule is dead. A rule without any weight serves nobody.
func (t *translation) fails(f forwarding) bool {
	dead, all := f.weightOf(t.isDead)
	return all == 0 || 2*dead > all
}

func (t *translation) isDead(b backend) bool { return b.refused || t.faultOfBackend(b) != "" }

// lacksPods reports whether a rule would fail even without a mistake in its objects.
func (t *translation) lacksPods(f forwarding) bool {
	dead, all := f.weightOf(func(b backend) bool { return t.faultOfBackend(b) == noReadyPod })
	return 2*dead > all
}

// weightOf returns the weight of the selected backends of a rule, and that of all.
func (f forwarding) weightOf(selects func(backend) bool) (selected, all int64) {
	for _, b := range f.backends {
		all += b.weight
		if selects(b) {
			selected += b.weight
		}
	}
	return selected, all
}

// warnOfBackends says why requests for a host may fail at a rule. An application without any pod may be intended, so that
// causes no Event.
func (t *translation) warnOfBackends(host string, f forwarding) {
	const reason = "BackendBroken"
	used := keepOnly(f.backends, func(b backend) bool { return b.weight > 0 })
	if len(used) == 0 {
		t.notices.warn(f.from, reason, "requests for %s fail, because all backends have the weight 0; raise a weight", host)
	}
	hasPods := slices.ContainsFunc(used, func(b backend) bool { return t.faultOfBackend(b) != noReadyPod })
	for _, b := range used {
		if why := t.faultOfBackend(b); why != "" && hasPods {
			const form = "requests for %s may fail at %s, which %s; repair or replace this backend"
			t.notices.warn(f.from, reason, form, host, b.service, why)
		}
	}
}

// visibleService returns a Service whose pods rota can judge, or nil.
func (t *translation) visibleService(k objectKey) *corev1.Service {
	if s := t.services[k]; s != nil && s.Spec.Type != corev1.ServiceTypeExternalName {
		return s
	}
	return nil
}

// faultOfBackend says why a backend cannot serve. It returns "" if the backend can serve, or if rota cannot know that.
func (t *translation) faultOfBackend(b backend) string {
	k := b.service
	switch {
	case k.name == "" || !t.watches(k.namespace) || t.cluster.isUnread(serviceLabel, k.namespace):
		return ""
	case t.services[k] == nil:
		return "does not exist"
	}
	s := t.visibleService(k)
	if s == nil {
		return ""
	}
	if len(t.slices[k]) == 0 { // a new Service; one whose pods are gone keeps an empty EndpointSlice
		return "has no EndpointSlice"
	}
	if !t.hasReadyPod(t.slices[k]) {
		return noReadyPod
	}
	if b.port == (networkingv1.ServiceBackendPort{}) || len(s.Spec.Ports) == 0 {
		return ""
	}
	i := slices.IndexFunc(s.Spec.Ports, b.isAt)
	if i < 0 {
		return "has no port " + b.portText()
	}
	if b.mayNameTargetPort && s.Spec.Ports[i].TargetPort.StrVal == "" {
		return "" // ingress-nginx uses the number if a hand-written EndpointSlice has another name for the port
	}
	withPort := keepOnly(t.slices[k], func(x *discoveryv1.EndpointSlice) bool { return hasPort(x, s.Spec.Ports[i].Name) })
	if !t.hasReadyPod(withPort) {
		return "has no ready pod with the targetPort of its port " + b.portText()
	}
	return ""
}

func (b backend) isAt(p corev1.ServicePort) bool {
	byName := b.port.Name != "" && (b.port.Name == p.Name || b.mayNameTargetPort && b.port.Name == p.TargetPort.StrVal)
	byNumber := b.port.Number != 0 && (b.port.Number == p.Port || b.mayNameTargetPort && b.port.Number == p.TargetPort.IntVal)
	return byName || byNumber
}

func (b backend) portText() string {
	if b.port.Name != "" {
		return short(b.port.Name)
	}
	return fmt.Sprint(b.port.Number)
}

// hasPort reports whether the pods of an EndpointSlice serve a port of their Service. They do not if the targetPort is
// a name that they lack.
func hasPort(x *discoveryv1.EndpointSlice, name string) bool {
	return slices.ContainsFunc(x.Ports, func(p discoveryv1.EndpointPort) bool {
		isUnnamed := p.Name == nil || *p.Name == "" // some controllers accept such a port for any name
		return isUnnamed || name == "" || *p.Name == name
	})
}

// hasReadyPod reports whether one of some EndpointSlices has a ready pod. If no node is ready, the control plane is the
// likelier fault, and the pods count as ready.
func (t *translation) hasReadyPod(all []*discoveryv1.EndpointSlice) bool {
	for _, x := range all {
		for i := range x.Endpoints {
			if t.nodes.usable(&x.Endpoints[i], !t.nodes.anyReady) {
				return true
			}
		}
	}
	return false
}
