package kube

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rota-dns/rota/internal/rota"
)

// Labels of endpoints.
const (
	nodeLabel = rota.NodeLabel
	podLabel  = "pod" // name of the pod, if the address is that of a pod
)

// node is a machine of the cluster.
type node struct {
	name       string
	labels     map[string]string // of its endpoints
	addresses  families          // that are published
	inside     families          // that other machines of the cluster use
	own        []netip.Addr      // that Kubernetes knows
	all        []netip.Addr      // these and those of annotations
	external   families          // its ExternalIPs
	nodeLabels labels.Set
	ready      bool
	drained    bool

	// barred says which decision of a person keeps the node out, leaving which of Kubernetes. A node that leaves stays if no other is there.
	barred, leaving string

	found int // the last round of nodesOf that found it
}

// families has at most one address of each family.
type families struct{ v4, v6 netip.Addr }

func (f *families) of(family corev1.IPFamily) netip.Addr {
	if family == corev1.IPv6Protocol {
		return f.v6
	}
	return f.v4
}

// add adds an address if none of its family is there.
func (f *families) add(a netip.Addr) {
	if a.Is4() && !f.v4.IsValid() {
		f.v4 = a
	}
	if a.Is6() && !f.v6.IsValid() {
		f.v6 = a
	}
}

// parseAddress reads an address that clients of a Service can use.
func parseAddress(s string) (netip.Addr, error) {
	a, err := netip.ParseAddr(s)
	switch {
	case err != nil:
		return a, fmt.Errorf("%q is not an IP address", short(s))
	case a.Is4In6():
		return a, fmt.Errorf("%s is an IPv4 address in the form of IPv6: write %s", a, a.Unmap())
	case a.Zone() != "" || a.IsLinkLocalUnicast():
		return a, fmt.Errorf("%s is link-local: no client can reach it", a)
	case a.IsLoopback():
		return a, fmt.Errorf("%s is a loopback address", a)
	case a.IsUnspecified() || a.IsMulticast() || a.Is4() && (a.As4()[0] == 0 || a.As4()[0] >= 240):
		return a, fmt.Errorf("%s is not the address of a machine", a)
	}
	return a, nil
}

// nodeSet knows the nodes of the cluster, and finds those that serve a Service.
type nodeSet struct {
	*input
	notices  *noticeList
	acted    actedAnnotations
	byName   map[string]*node
	owner    map[netip.Addr]string // the node that has an address
	anyReady bool                  // apart from a control plane that is not published
	round    int                   // counts calls of nodesOf
}

// read finds the addresses of all nodes, and which nodes may be published.
func (ns *nodeSet) read() {
	for _, o := range ns.cluster.nodes {
		n := &node{name: o.Name, nodeLabels: o.Labels, drained: ns.isDrained(o), labels: map[string]string{}}
		maps.Copy(n.labels, ns.source.Endpoint.Labels)
		n.labels[nodeLabel] = o.Name
		for _, c := range o.Status.Conditions {
			n.ready = n.ready || c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
		}
		n.barred, n.leaving = ns.keptOut(o)
		ns.anyReady = ns.anyReady || n.ready && (ns.source.ControlPlane || !inControlPlane(o))
		for _, x := range o.Status.Addresses {
			a, err := parseAddress(x.Address)
			if err != nil {
				continue // a host name, mostly
			}
			n.all = append(n.all, a)
			if x.Type == corev1.NodeInternalIP {
				n.inside.add(a)
			} else if x.Type == corev1.NodeExternalIP {
				n.external.add(a)
			}
			if ns.owner[a] == "" {
				ns.owner[a] = o.Name
			}
		}
		n.own = slices.Clone(n.all)
		ns.byName[o.Name] = n
	}
	old, labels := ns.oldNodes()
	for _, o := range ns.cluster.nodes {
		n := ns.byName[o.Name]
		if maps.Equal(labels[o.Name], n.labels) {
			n.labels = labels[o.Name] // comparisons of the same map cost nothing
		}
		key, given, err := ns.annotatedAddresses(o)
		if err != nil {
			n.addresses = old[o.Name]
			ns.notices.warn(o, "BadAddress", "annotation %s is refused: %v. %s", key, err, kept(n.addresses != families{}, "The node keeps its addresses.", "The node gets no address."))
			continue
		}
		ns.acted.note(o, key)
		for _, a := range given {
			if !slices.Contains(n.all, a) && !ns.proxy {
				ns.notices.inform(o, "AddressOfRouter",
					"%s from annotation %s is not an address of the node itself. If a router translates it (NAT), clients have to use the nodePorts of Services, because the node does not know their ports at its own address.", a, key)
			}
			n.addresses.add(a)
			ns.owner[a] = o.Name
			n.all = append(n.all, a)
		}
		for _, typ := range ns.source.AddressTypes {
			for _, x := range o.Status.Addresses {
				if a, err := parseAddress(x.Address); err == nil && string(x.Type) == typ {
					n.addresses.add(a)
				}
			}
		}
	}
}

// annotatedAddresses reads the first annotation with addresses that the node has.
func (ns *nodeSet) annotatedAddresses(o *corev1.Node) (key string, out []netip.Addr, err error) {
	for _, key = range ns.source.AddressAnnotations {
		if o.Annotations[key] != "" {
			break
		}
	}
	all := words(o.Annotations[key])
	if len(all) > 2 {
		return key, nil, errors.New("it has more than two addresses: want one of each family")
	}
	for _, s := range all {
		a, err := parseAddress(s)
		if err != nil {
			return key, nil, err
		}
		if other := ns.owner[a]; other != "" && other != o.Name {
			return key, nil, fmt.Errorf("%s belongs to node %s", a, other)
		}
		out = append(out, a)
	}
	if len(out) == 2 && out[0].Is4() == out[1].Is4() {
		return key, nil, fmt.Errorf("%s and %s have the same family: want one of each", out[0], out[1])
	}
	return key, out, nil
}

// oldNodes returns the addresses by which the nodes were published before, and the labels of their endpoints.
func (ns *nodeSet) oldNodes() (map[string]families, map[string]map[string]string) {
	addresses, labels := map[string]families{}, map[string]map[string]string{}
	for _, v := range ns.before {
		if v.SameAs != "" {
			continue
		}
		for i := range v.Endpoints {
			if n := v.Endpoints[i].Labels[nodeLabel]; n != "" && v.Endpoints[i].Labels[podLabel] == "" {
				f := addresses[n]
				f.add(v.Endpoints[i].Address)
				addresses[n], labels[n] = f, v.Endpoints[i].Labels
			}
		}
	}
	return addresses, labels
}

func inControlPlane(o *corev1.Node) bool {
	return labels.Set(o.Labels).Has(controlPlaneLabel) || labels.Set(o.Labels).Has(oldControlPlaneLabel)
}

func (ns *nodeSet) isDrained(o *corev1.Node) bool {
	return isDrainedByAnnotation(o) || o.Spec.Unschedulable && ns.source.DrainCordoned
}

// nodeOf returns the node whose address an endpoint has, or nil.
func (ns *nodeSet) nodeOf(e *rota.Endpoint) *node {
	if e.Labels[podLabel] != "" {
		return nil
	}
	return ns.byName[e.Labels[nodeLabel]]
}

// markNodes gives the endpoints of a Service the conditions of their nodes.
func (t *translation) markNodes(s *corev1.Service, endpoints []rota.Endpoint) {
	for i := range endpoints {
		e := &endpoints[i]
		if n := t.nodes.byName[e.Labels[nodeLabel]]; n != nil {
			e.Conditions.Draining = e.Conditions.Draining || n.drained
			if e.Conditions.Lost = !n.ready; e.Conditions.Lost {
				e.Checks = t.checks.ofLost(s, e)
			}
		}
	}
}

// keptOut says why a node must not be published.
func (ns *nodeSet) keptOut(o *corev1.Node) (barred, leaving string) {
	exclude, excluded := o.Labels[corev1.LabelNodeExcludeBalancers]
	if stays, err := strconv.ParseBool(exclude); err == nil && !stays {
		excluded = false
	}
	// kubeadm and Talos give all nodes of the control plane this label, without a value. With one, a person has set it.
	if inControlPlane(o) && exclude == "" {
		excluded = false
	}
	switch {
	case excluded:
		barred = "has the label " + corev1.LabelNodeExcludeBalancers
	case inControlPlane(o) && !ns.source.ControlPlane:
		barred = "belongs to the control plane, which `control_plane: true` allows"
	case !ns.selectors.nodes.Matches(labels.Set(o.Labels)):
		barred = "does not match the selector of `nodes:`"
	}
	switch {
	case o.DeletionTimestamp != nil:
		leaving = "is being deleted"
	case len(o.Spec.Taints) > 0:
		leaving = "is about to be deleted by the cluster autoscaler"
	}
	return barred, leaving
}

// serving is a node that serves a Service, at one of its addresses.
type serving struct {
	address netip.Addr
	monitor netip.Addr // is probed instead, if valid
	labels  map[string]string
}

// sorted sorts by address, and keeps the first of those with the same.
func sorted(all []serving) []serving {
	slices.SortStableFunc(all, func(a, b serving) int { return a.address.Compare(b.address) })
	return slices.CompactFunc(all, func(a, b serving) bool { return a.address == b.address })
}

// at returns the addresses of nodes, sorted, and each once. Vantages in the cluster ask the addresses that are used there. So do others for an address
// that only an annotation names: it may lead through a router that does not pass it on to them.
func (ns *nodeSet) at(nodes []*node, of []corev1.IPFamily, address func(*node, corev1.IPFamily) netip.Addr) []serving {
	out := make([]serving, 0, len(nodes)*len(of))
	for _, n := range nodes {
		for _, family := range of {
			a := address(n, family)
			if !a.IsValid() {
				continue
			}
			s := serving{address: a, labels: n.labels}
			if m := cmp.Or(n.inside.of(family), n.inside.v4, n.inside.v6); m != a && (ns.cluster.inside || ns.source.Inside == rota.InsideAuto && !slices.Contains(n.own, a)) {
				s.monitor = m
			}
			out = append(out, s)
		}
	}
	return sorted(out)
}

// endpoints returns the endpoints of a service. Their other settings are those of the configuration.
func (t *translation) endpoints(at []serving, checks []rota.Use) []rota.Endpoint {
	out := make([]rota.Endpoint, len(at))
	for i, s := range at {
		e := t.source.Endpoint
		e.Address, e.Monitor, e.Labels, e.Checks = s.address, s.monitor, s.labels, checks
		out[i] = e
	}
	return out
}
