package kube

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/rota-dns/rota/internal/rota"
)

// cluster is what the API server has said. The objects are trimmed, and must not be changed.
type cluster struct {
	services  []*corev1.Service
	slices    []*discoveryv1.EndpointSlice
	nodes     []*corev1.Node
	ingresses []*networkingv1.Ingress
	gateways  []*gateway
	routes    []*httpRoute

	noIngresses bool // they could not be read, so their names stay
	noGateways  bool // the same for Gateways and HTTPRoutes
	inside      bool // the vantages are in the cluster
	ipvs        bool // kube-proxy runs in IPVS mode
}

// object is an object of the API server.
type object interface {
	metav1.Object
	runtime.Object
}

// notice is something that people should know about an object. It becomes an Event.
type notice struct {
	object object
	reason string // in one word, such as BadAddress
	text   string
	normal bool // nothing is wrong
}

// translation is one run of translate.
type translation struct {
	source     *rota.KubernetesSource
	parseCheck func(string) (*rota.Check, error)
	cluster    *cluster

	before    map[rota.Name]*rota.Service // as they were
	oldNames  map[objectKey][]rota.Name   // DNS names
	nodes     map[string]*node
	owner     map[netip.Addr]string                      // the node that has an address
	slices    map[objectKey][]*discoveryv1.EndpointSlice // by Service
	ports     map[port][]claim
	served    []namedService
	names     map[rota.Name]owner // of DNS names
	checks    rota.CheckSet
	round     int      // counts calls of nodesOf
	proxy     bool     // clients use nodePorts, not the ports of Services
	elsewhere []string // the publishers of names without rota's own name server

	out     []rota.Service
	notices []notice
}

// translate decides which services rota has for the objects of a cluster: for each Service its own, such as web.default.kubernetes, and one for
// each DNS name. before are the services as they were. The result is sorted by name.
func translate(source *rota.KubernetesSource, parseCheck func(string) (*rota.Check, error), c *cluster, before []rota.Service) ([]rota.Service, []notice) {
	t := &translation{
		source: source, parseCheck: parseCheck, cluster: c,
		before: make(map[rota.Name]*rota.Service, len(before)), oldNames: map[objectKey][]rota.Name{},
		nodes: make(map[string]*node, len(c.nodes)), owner: map[netip.Addr]string{}, slices: make(map[objectKey][]*discoveryv1.EndpointSlice, len(c.slices)),
		ports: map[port][]claim{}, names: map[rota.Name]owner{},
		proxy:     ipMode(source, c.ipvs) == rota.IPModeProxy,
		elsewhere: slices.DeleteFunc(slices.Clone(source.Service.Publish), func(p string) bool { return p == rota.Embedded }),
	}
	for i := range before {
		v := &before[i]
		t.before[v.Name] = v
		if !v.Name.In(zone(source)) {
			for _, kind := range []string{serviceLabel, ingressLabel, gatewayLabel, routeLabel} {
				if name := v.Labels[kind]; name != "" {
					k := objectKey{kind, v.Labels[namespaceLabel], name}
					t.oldNames[k] = append(t.oldNames[k], v.Name)
				}
			}
		}
	}
	slices.SortFunc(c.slices, byName) // so that equal objects always give equal services
	for _, s := range c.slices {
		k := objectKey{serviceLabel, s.Namespace, s.Labels[discoveryv1.LabelServiceName]}
		t.slices[k] = append(t.slices[k], s)
	}
	slices.SortFunc(c.nodes, byName)
	t.readNodes()
	slices.SortFunc(c.services, func(a, b *corev1.Service) int { // who has an address keeps it from others that want its port, or its name
		if x, y := t.hasAddresses(a), t.hasAddresses(b); x != y {
			return map[bool]int{true: -1, false: 1}[x]
		}
		return older(a, b)
	})
	for _, s := range c.services {
		if s.DeletionTimestamp == nil {
			t.service(s)
		}
	}
	if c.noIngresses {
		t.keepNames(ingressLabel, func() object { return &networkingv1.Ingress{} })
	}
	slices.SortFunc(c.ingresses, older)
	for _, i := range c.ingresses {
		if i.DeletionTimestamp == nil {
			t.ingress(i)
		}
	}
	if c.noGateways {
		t.keepNames(gatewayLabel, func() object { return &gateway{} })
		t.keepNames(routeLabel, func() object { return &httpRoute{} })
	} else {
		t.gateways()
	}
	slices.SortFunc(t.out, func(a, b rota.Service) int { return cmp.Compare(a.Name, b.Name) })
	return t.out, t.notices
}

// hasAddresses reports whether a Service had endpoints before.
func (t *translation) hasAddresses(s *corev1.Service) bool {
	v := t.before[serviceName(t.source, s.Namespace, s.Name)]
	return v != nil && len(v.Endpoints) > 0
}

// older sorts objects by age, then by name.
func older[T metav1.Object](a, b T) int {
	x, y := a.GetCreationTimestamp(), b.GetCreationTimestamp()
	return cmp.Or(x.Compare(y.Time), byName(a, b))
}

func byName[T metav1.Object](a, b T) int {
	return cmp.Or(cmp.Compare(a.GetNamespace(), b.GetNamespace()), cmp.Compare(a.GetName(), b.GetName()))
}

// Labels of services: the object they stand for.
const (
	namespaceLabel = "namespace"
	serviceLabel   = "service"
	ingressLabel   = "ingress"
	gatewayLabel   = "gateway"
	routeLabel     = "httproute"
)

// objectKey names an object that may have DNS names.
type objectKey struct {
	kind            string // one of the labels above
	namespace, name string
}

func keyOf(o object) objectKey {
	kind := serviceLabel
	switch o.(type) {
	case *networkingv1.Ingress:
		kind = ingressLabel
	case *gateway:
		kind = gatewayLabel
	case *httpRoute:
		kind = routeLabel
	}
	return objectKey{kind, o.GetNamespace(), o.GetName()}
}

func (k objectKey) String() string { return k.kind + " " + k.namespace + "/" + k.name }

// labels returns the labels of a service for an object.
func (t *translation) labels(k objectKey) map[string]string {
	out := map[string]string{}
	maps.Copy(out, t.source.Service.Labels)
	out[namespaceLabel], out[k.kind] = k.namespace, k.name
	return out
}

func (t *translation) notice(o object, reason, format string, args ...any) {
	t.notices = append(t.notices, notice{object: o, reason: reason, text: fmt.Sprintf(format, args...)})
}
