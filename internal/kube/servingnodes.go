package kube

import (
	"cmp"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/rota-dns/rota/internal/rota"
)

// servingOf returns the addresses that serve a Service according to Kubernetes. It returns false for Services that cannot have a name.
func (t *translation) servingOf(s *corev1.Service, managed, checked bool) ([]serving, bool) {
	switch {
	case managed, s.Spec.Type == corev1.ServiceTypeNodePort:
		return t.at(t.nodesOf(s, checked), s.Spec.IPFamilies), true
	case s.Spec.Type == corev1.ServiceTypeLoadBalancer: // of another controller
		var out []serving
		for _, x := range s.Status.LoadBalancer.Ingress {
			if a, err := parseAddress(x.IP); err == nil {
				out = append(out, serving{address: a, labels: t.source.Endpoint.Labels})
			}
		}
		return sorted(out), true
	case s.Spec.ClusterIP == corev1.ClusterIPNone:
		return t.pods(s, checked), true
	}
	t.notice(s, "NotPublished", "a Service of type %s gets no DNS name: want LoadBalancer, NodePort, or ClusterIP with `clusterIP: None`", s.Spec.Type)
	return nil, false
}

// usable reports whether an endpoint can get traffic. When a node is silent, Kubernetes declares its pods unready, though they may still serve.
// Then the checks decide, if there are any.
func (t *translation) usable(e *discoveryv1.Endpoint, checked bool) bool {
	if c := e.Conditions; c.Terminating != nil && *c.Terminating {
		return false
	} else if c.Ready == nil || *c.Ready {
		return true
	}
	if !checked || e.NodeName == nil {
		return false
	}
	n := t.nodes[*e.NodeName]
	return n != nil && !n.ready
}

// nodesOf returns the nodes that serve a Service. Endpoints whose Node does not exist do not count.
func (t *translation) nodesOf(s *corev1.Service, checked bool) []*node {
	t.round++
	var found []*node
	add := func(n *node) {
		if n.found != t.round {
			n.found = t.round
			found = append(found, n)
		}
	}
	for _, x := range t.slices[keyOf(s)] {
		for i := range x.Endpoints {
			if e := &x.Endpoints[i]; e.NodeName != nil && t.nodes[*e.NodeName] != nil && t.usable(e, checked) {
				add(t.nodes[*e.NodeName])
			}
		}
	}
	if t.source.AllReadyNodes && s.Spec.ExternalTrafficPolicy != corev1.ServiceExternalTrafficPolicyLocal && len(found) > 0 {
		if old := t.before[serviceName(t.source, s.Namespace, s.Name)]; old != nil && checked {
			for _, e := range old.Endpoints { // a node that is silent stays until the checks say more
				if n := t.nodes[e.Labels[nodeLabel]]; n != nil {
					add(n)
				}
			}
		}
		for _, n := range t.nodes {
			if n.ready {
				add(n)
			}
		}
	}
	slices.SortFunc(found, func(a, b *node) int { return cmp.Compare(a.name, b.name) })
	in := slices.DeleteFunc(slices.Clone(found), func(n *node) bool { return n.barred != "" || n.leaving != "" })
	if len(in) == 0 && len(found) > 0 {
		t.notice(s, "NodesKeptOut", "all nodes with a ready pod are kept out: %s %s", found[0].name, cmp.Or(found[0].barred, found[0].leaving))
	}
	return in
}

// keep returns the endpoints that a Service had before it lost all of them. An empty name helps nobody, and if the API server has lost all nodes,
// but clients have not, the pods still serve. Nodes that a person has barred are out all the same.
func (t *translation) keep(s *corev1.Service, old *rota.Service, checks []rota.Use) []rota.Endpoint {
	if len(s.Spec.Selector) == 0 && len(t.slices[keyOf(s)]) == 0 {
		t.notice(s, "NoSelector", "the Service has no selector and no EndpointSlice, so no pod belongs to it")
	}
	out := []rota.Endpoint{}
	if old == nil {
		return out
	}
	for _, e := range old.Endpoints {
		if n := t.nodes[e.Labels[nodeLabel]]; n == nil || n.barred == "" || e.Labels[podLabel] != "" {
			e.Checks = checks
			out = append(out, e)
		}
	}
	if len(out) > 0 {
		t.notice(s, "NoReadyPod", "no node with a ready pod is left, so the last addresses stay")
	}
	return out
}

// pods returns the pods of a headless Service.
func (t *translation) pods(s *corev1.Service, checked bool) []serving {
	var out []serving
	for _, x := range t.slices[keyOf(s)] {
		for i := range x.Endpoints {
			e := &x.Endpoints[i]
			if !t.usable(e, checked) || len(e.Addresses) == 0 {
				continue
			}
			labels := map[string]string{}
			maps.Copy(labels, t.source.Endpoint.Labels)
			if e.NodeName != nil {
				if t.nodes[*e.NodeName] == nil {
					continue
				}
				labels[nodeLabel] = *e.NodeName
			}
			labels[podLabel] = e.Addresses[0]
			if e.TargetRef != nil {
				labels[podLabel] = e.TargetRef.Name
			}
			if a, err := parseAddress(e.Addresses[0]); err == nil {
				out = append(out, serving{address: a, labels: labels})
			}
		}
	}
	return sorted(out)
}
