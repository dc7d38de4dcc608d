package kube

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// servingOf returns the addresses that serve a Service according to Kubernetes. It returns false for Services that cannot have a name.
func (t *translation) servingOf(s *corev1.Service, managed, checked bool) ([]serving, bool) {
	switch {
	case managed, s.Spec.Type == corev1.ServiceTypeNodePort:
		return t.nodes.at(t.nodes.nodesOf(s, checked), s.Spec.IPFamilies, t.nodes.addressFor(s)), true
	case s.Spec.Type == corev1.ServiceTypeLoadBalancer:
		return t.reader.targetsOfOthers(s).addresses, true
	case s.Spec.ClusterIP == corev1.ClusterIPNone:
		if key, _ := externalAnnotation(t.source, s, "endpoints-type"); key != "" && namedForExternalDNS(t.source, s) {
			t.notices.warn(s, "NotPublished", "the Service gets no DNS name: annotation %s asks for the addresses of nodes, and rota would publish those of the pods", key)
			return nil, false
		}
		return t.nodes.pods(s, checked), true
	}
	t.notices.warn(s, "NotPublished", "a Service of type %s gets no DNS name: want LoadBalancer, NodePort, or ClusterIP with `clusterIP: None`", s.Spec.Type)
	return nil, false
}

// addressFor returns which address of a node a Service gets. For the type NodePort, external-dns has the annotation access; without it, that program
// publishes no private IPv4 address if a node has a public one.
func (ns *nodeSet) addressFor(s *corev1.Service) func(*node, corev1.IPFamily) netip.Addr {
	access, onlyPublic := "", false
	if s.Spec.Type == corev1.ServiceTypeNodePort {
		_, access = externalAnnotation(ns.source, s, "access")
		for _, n := range ns.byName {
			onlyPublic = onlyPublic || n.external.v4.IsValid() && n.external.v4 == n.addresses.v4
		}
		onlyPublic = onlyPublic && namedForExternalDNS(ns.source, s)
	}
	return func(n *node, family corev1.IPFamily) netip.Addr {
		switch a := n.addresses.of(family); {
		case access == "private":
			return n.inside.of(family)
		case access == "public" && family == corev1.IPv6Protocol:
			return cmp.Or(n.external.v6, n.inside.v6)
		case access == "public", onlyPublic && a.Is4() && a == n.inside.v4:
			return n.external.v4
		default:
			return a
		}
	}
}

// whyNoAddress says why a Service has no address, as the end of a sentence.
func (ns *nodeSet) whyNoAddress(s *corev1.Service, managed bool) string {
	switch {
	case !managed && s.Spec.Type == corev1.ServiceTypeLoadBalancer:
		return "its controller has written none into its status"
	case s.Spec.ClusterIP == corev1.ClusterIPNone:
		return "no pod is ready"
	case len(ns.nodesOf(s, false)) > 0:
		return fmt.Sprintf("its nodes have no usable address for %v", s.Spec.IPFamilies)
	}
	return "no node has a ready pod. With `nodes: all-ready` and externalTrafficPolicy Cluster it needs none."
}

// poolOf returns which nodes a Service allows. If its selector is refused, these are the nodes that it had.
func (ns *nodeSet) poolOf(s *corev1.Service) (allows func(*node) bool, err error) {
	text := s.Annotations[AnnotationNodes]
	selector, err := labels.Parse(text)
	if len(text) > maxAnnotation {
		err = fmt.Errorf("it is longer than %d bytes", maxAnnotation)
	}
	if err == nil {
		return func(n *node) bool { return selector.Matches(n.nodeLabels) }, nil
	}
	old := ns.oldService(s)
	return func(n *node) bool {
		return old != nil && slices.ContainsFunc(old.Endpoints, func(e rota.Endpoint) bool { return ns.nodeOf(&e) == n })
	}, err
}

func isTerminating(e *discoveryv1.Endpoint) bool {
	return e.Conditions.Terminating != nil && *e.Conditions.Terminating
}

// usable reports whether an endpoint can get traffic. When a node is silent, Kubernetes declares its pods unready, though they may still serve.
// Then the checks decide, if there are any.
func (ns *nodeSet) usable(e *discoveryv1.Endpoint, checked bool) bool {
	if c := e.Conditions; isTerminating(e) {
		return false
	} else if c.Ready == nil || *c.Ready {
		return true
	}
	if !checked || e.NodeName == nil {
		return false
	}
	n := ns.byName[*e.NodeName]
	return n != nil && !n.ready
}

// nodesOf returns the nodes that serve a Service. Endpoints whose Node does not exist do not count.
func (ns *nodeSet) nodesOf(s *corev1.Service, checked bool) []*node {
	ns.round++
	var found []*node
	add := func(n *node) {
		if n.found != ns.round {
			n.found = ns.round
			found = append(found, n)
		}
	}
	for _, x := range ns.slices[keyOf(s)] {
		for i := range x.Endpoints {
			if e := &x.Endpoints[i]; e.NodeName != nil && ns.byName[*e.NodeName] != nil && ns.usable(e, checked) {
				add(ns.byName[*e.NodeName])
			}
		}
	}
	if ns.source.AllReadyNodes && s.Spec.ExternalTrafficPolicy != corev1.ServiceExternalTrafficPolicyLocal {
		if old := ns.oldService(s); old != nil && checked {
			for _, e := range old.Endpoints { // a node that is silent stays until the checks say more
				if n := ns.byName[e.Labels[nodeLabel]]; n != nil {
					add(n)
				}
			}
		}
		for _, n := range ns.byName {
			if n.ready {
				add(n)
			}
		}
	}
	slices.SortFunc(found, func(a, b *node) int { return cmp.Compare(a.name, b.name) })
	ns.acted.note(s, AnnotationNodes)
	inPool, err := ns.poolOf(s)
	if err != nil {
		ns.notices.warn(s, "BadNodes", "annotation %s is refused: %s. The Service gets no further nodes.", AnnotationNodes, text.CleanReason("%v", err))
	}
	in := slices.DeleteFunc(slices.Clone(found), func(n *node) bool { return n.barred != "" || n.leaving != "" || !inPool(n) })
	if len(in) == 0 && len(found) > 0 {
		ns.notices.warn(s, "NodesKeptOut", "all nodes with a ready pod are kept out: %s %s", found[0].name, cmp.Or(found[0].barred, found[0].leaving, "does not match annotation "+AnnotationNodes))
	}
	return in
}

// keep returns the endpoints that a Service had before it lost all of them. An empty name helps nobody, and if the API server has lost all nodes,
// but clients have not, the pods still serve. Nodes that a person has barred are out all the same.
func (ns *nodeSet) keep(s *corev1.Service, old *rota.Service, checks []rota.Use) []rota.Endpoint {
	if len(s.Spec.Selector) == 0 && len(ns.slices[keyOf(s)]) == 0 {
		ns.notices.warn(s, "NoSelector", "the Service has no selector and no EndpointSlice, so no pod belongs to it")
	}
	out := []rota.Endpoint{}
	inPool, _ := ns.poolOf(s)
	allOut := !slices.ContainsFunc(old.Endpoints, func(e rota.Endpoint) bool { return !e.Conditions.Draining && !e.Conditions.Unready })
	for _, e := range old.Endpoints {
		if n := ns.nodeOf(&e); n == nil || n.barred == "" && inPool(n) {
			if e.Checks = checks; allOut {
				e.Conditions = rota.Conditions{}
			}
			out = append(out, e)
		}
	}
	if len(out) > 0 {
		ns.notices.warn(s, "NoReadyPod", "no node with a ready pod is left, so the last addresses stay")
	}
	return out
}

// pods returns the pods of a headless Service.
func (ns *nodeSet) pods(s *corev1.Service, checked bool) []serving {
	var out []serving
	for _, x := range ns.slices[keyOf(s)] {
		for i := range x.Endpoints {
			e := &x.Endpoints[i]
			if !ns.usable(e, checked) || len(e.Addresses) == 0 {
				continue
			}
			labels := map[string]string{}
			maps.Copy(labels, ns.source.Endpoint.Labels)
			if e.NodeName != nil {
				if ns.byName[*e.NodeName] == nil {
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

// podsOn reports whether a node has a pod of a Service, and whether kube-proxy passes connections to one, which may be terminating.
func (ns *nodeSet) podsOn(s *corev1.Service, n *node) (hasPod, serves bool) {
	for _, x := range ns.slices[keyOf(s)] {
		for i := range x.Endpoints {
			if pod := &x.Endpoints[i]; pod.NodeName != nil && *pod.NodeName == n.name {
				hasPod, serves = true, serves || ns.usable(pod, false) || isTerminating(pod)
			}
		}
	}
	return hasPod, serves
}
