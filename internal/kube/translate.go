package kube

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// cluster is what the API server has said. The objects are trimmed, and must not be changed.
type cluster struct {
	services     []*corev1.Service
	slices       []*discoveryv1.EndpointSlice
	nodes        []*corev1.Node
	ingresses    []*networkingv1.Ingress
	gateways     []*gateway
	listenerSets []*listenerSet
	routes       []*gatewayRoute
	records      []*dnsEndpoint
	annotated    []object // those of the above whose annotations people write

	unread  map[part]bool                 // their services stay as they were
	awaited map[part]bool                 // those of the unread parts for which no request has failed
	recent  map[statusAddress]bool        // kube-proxy may not know them yet
	taken   map[rota.Name]state.NameOwner // by others than this cluster
	inside  bool                          // the vantages are in the cluster
	ipvs    bool                          // kube-proxy runs in IPVS mode

	warningsOf func(*rota.Service) []string // as Options.Warnings
	judge      NameJudge                    // nil: no name waits

	state  *state.State // of rota
	now    time.Time
	faults faultTimes // of the last translation; translate replaces them
	waits  bool       // set by translate: the result changes with the state or the time

	targets        hostTargets     // set by translate
	refusedTargets []RefusedTarget // set by translate
	awaitsDNS      bool            // set by translate: a name of rota's own name server waits for its first read
}

func (c *cluster) add(trimmed any) {
	switch o := trimmed.(type) {
	case *corev1.Service:
		c.services = append(c.services, o)
	case *discoveryv1.EndpointSlice:
		c.slices = append(c.slices, o)
		return
	case *corev1.Node:
		c.nodes = append(c.nodes, o)
	case *networkingv1.Ingress:
		c.ingresses = append(c.ingresses, o)
	case *gateway:
		c.gateways = append(c.gateways, o)
	case *listenerSet:
		c.listenerSets = append(c.listenerSets, o)
	case *gatewayRoute:
		c.routes = append(c.routes, o)
	case *dnsEndpoint:
		c.records = append(c.records, o)
	}
	if o, ok := trimmed.(object); ok && len(o.GetAnnotations()) > 0 && o.GetDeletionTimestamp() == nil {
		c.annotated = append(c.annotated, o)
	}
}

func (c *cluster) isUnread(kind, namespace string) bool {
	return c.unread[part{kind, namespace}] || c.unread[part{kind, metav1.NamespaceAll}]
}

func (c *cluster) isAwaited(kind, namespace string) bool {
	return c.awaited[part{kind, namespace}] || c.awaited[part{kind, metav1.NamespaceAll}]
}

// object is an object of the API server.
type object interface {
	metav1.Object
	runtime.Object
}

// input is what all parts of a translation read. It does not change once they have begun.
type input struct {
	source    *rota.KubernetesSource
	selectors selectors
	proxy     bool // clients use nodePorts, not the ports of Services
	cluster   *cluster
	slices    map[objectKey][]*discoveryv1.EndpointSlice // by Service
	before    map[rota.Name]*rota.Service                // as they were
	oldNames  map[objectKey][]rota.Name                  // DNS names
}

// oldService returns the service that stood for a Service before, or nil.
func (in *input) oldService(s *corev1.Service) *rota.Service {
	return in.before[serviceName(in.source, s.Namespace, s.Name)]
}

// watches reports whether the configuration lets rota read a namespace.
func (in *input) watches(namespace string) bool {
	return len(in.source.Namespaces) == 0 || slices.Contains(in.source.Namespaces, namespace)
}

// translation is one run of translate. It makes the services, and decides which object gets a name.
type translation struct {
	*input
	notices *noticeList
	reader  *objectReader
	nodes   *nodeSet
	checks  *checkMaker
	ports   *portGuard

	services  map[objectKey]*corev1.Service
	served    map[rota.Name]*namedService
	byTCPPort map[uint16][]*namedService // of type LoadBalancer
	claims    map[rota.Name][]claim
	faults    faultTimes
	out       []rota.Service

	byTarget map[targetKey][]*corev1.Service // nil until servicesAt needs it
	parents  map[objectKey]*parent
	attached map[string][]attachment // accepted routes, by the host name that they have in common with the listener

	rootIngresses map[string][]*networkingv1.Ingress // those that take /, by the host of the rule; "" for any host

	unattached map[rota.Name][]claim // of routes; unlike claims, also for names that do not exist yet; web has only settings

	// The API server answers for each kind separately, so a route may be read before its parent. Such an object gets
	// no notices until the parent was read or the request has failed, because nothing is known to be wrong before.
	undecided map[object]bool

	acted        actedAnnotations
	publishedFor map[object]rota.Name       // for objects with annotations, a name that has the addresses they ask for
	overruledAt  map[annotationAt]rota.Name // a name whose weight or priority another object has set
}

// translate decides which services rota has for the objects of a cluster: for each Service its own, such as web.default.kubernetes, and one for
// each DNS name. before are the services as they were. The result is sorted by name.
func translate(source *rota.KubernetesSource, parseCheck func(string) (*rota.Check, error), c *cluster, before []rota.Service) ([]rota.Service, []notice) {
	in := &input{
		source: source, selectors: selectorsOf(source), proxy: ipMode(source, c.ipvs) == rota.IPModeProxy,
		cluster: c, slices: make(map[objectKey][]*discoveryv1.EndpointSlice, len(c.slices)),
		before: make(map[rota.Name]*rota.Service, len(before)), oldNames: map[objectKey][]rota.Name{},
	}
	notices, acted := new(noticeList), actedAnnotations{}
	t := &translation{
		input: in, notices: notices, acted: acted, publishedFor: map[object]rota.Name{},
		overruledAt: map[annotationAt]rota.Name{},
		undecided:   map[object]bool{},
		faults:      faultTimes{},
		parents:     map[objectKey]*parent{}, attached: map[string][]attachment{}, unattached: map[rota.Name][]claim{},
		reader:   &objectReader{input: in, notices: notices},
		nodes:    &nodeSet{input: in, notices: notices, acted: acted, byName: make(map[string]*node, len(c.nodes)), owner: map[netip.Addr]string{}},
		checks:   &checkMaker{input: in, notices: notices, parseCheck: parseCheck},
		ports:    &portGuard{input: in, notices: notices, owner: map[portAt]objectKey{}},
		services: make(map[objectKey]*corev1.Service, len(c.services)),
		served:   map[rota.Name]*namedService{}, byTCPPort: map[uint16][]*namedService{}, claims: map[rota.Name][]claim{},
		rootIngresses: map[string][]*networkingv1.Ingress{},
	}
	t.readBefore(state.ConfiguredSpec(rota.Spec{Services: before}).Services)
	slices.SortFunc(c.slices, byName) // so that equal objects always give equal services
	for _, s := range c.slices {
		k := objectKey{serviceLabel, s.Namespace, s.Labels[discoveryv1.LabelServiceName]}
		t.slices[k] = append(t.slices[k], s)
	}
	slices.SortFunc(c.nodes, byName)
	t.nodes.read()
	services := oldestFirst(c.services)
	t.ports.reserve(services)
	for _, s := range services {
		t.services[keyOf(s)] = s
		t.service(s)
	}
	for _, i := range oldestFirst(c.ingresses) {
		t.ingress(i)
	}
	t.gateways()
	for _, d := range oldestFirst(c.records) {
		t.dnsEndpoint(d)
	}
	t.assignNames()
	c.faults = t.faults
	slices.SortFunc(t.out, func(a, b rota.Service) int { return cmp.Compare(a.Name, b.Name) })
	t.holdBackNewNames()
	t.pointToOwnNames()
	t.warnOfIgnoredAnnotations()
	return t.out, slices.DeleteFunc(*notices, func(n notice) bool { return t.undecided[n.object] })
}

// readBefore notes the services as they were, and keeps those whose objects cannot be read.
func (t *translation) readBefore(before []rota.Service) {
	for i := range before {
		v := &before[i]
		t.before[v.Name] = v
		if namespace, _, ok := objectName(t.source, v.Name); ok {
			if t.cluster.isUnread(serviceLabel, namespace) {
				t.out = append(t.out, *v)
			}
			continue
		}
		for _, kind := range kinds {
			if name := v.Labels[kind.label]; name != "" {
				k := objectKey{kind.label, v.Labels[namespaceLabel], name}
				t.oldNames[k] = append(t.oldNames[k], v.Name)
			}
		}
	}
	for k := range t.oldNames {
		if t.cluster.isUnread(k.kind, k.namespace) {
			t.keepNames(k)
		}
	}
}

// oldestFirst returns the objects that are not being deleted.
func oldestFirst[T metav1.Object](all []T) []T {
	all = slices.DeleteFunc(slices.Clone(all), func(o T) bool { return o.GetDeletionTimestamp() != nil })
	slices.SortFunc(all, older)
	return all
}

// older sorts objects by age, then by name.
func older[T metav1.Object](a, b T) int {
	x, y := a.GetCreationTimestamp(), b.GetCreationTimestamp()
	return cmp.Or(x.Compare(y.Time), byName(a, b))
}

func byName[T metav1.Object](a, b T) int {
	return cmp.Or(cmp.Compare(a.GetNamespace(), b.GetNamespace()), cmp.Compare(a.GetName(), b.GetName()))
}

func compareName(v rota.Service, n rota.Name) int { return cmp.Compare(v.Name, n) }

// labels returns the labels of a service for an object.
func (t *translation) labels(k objectKey) map[string]string {
	out := map[string]string{}
	maps.Copy(out, t.source.Service.Labels)
	out[namespaceLabel], out[k.kind] = k.namespace, k.name
	return out
}
