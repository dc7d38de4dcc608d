package rota

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// KubernetesSource says which Services of a Kubernetes cluster get addresses and names.
//
// Each such Service becomes the service SERVICE.NAMESPACE.NAME, as in web.default.kubernetes, whose addresses are written into the status of
// the Service. Its DNS names are further services with the same endpoints and with SameAs.
type KubernetesSource struct {
	Name       string        // of the discover block
	Kubeconfig string        // path; empty: the account of the pod, or outside a cluster $KUBECONFIG or ~/.kube/config
	Namespaces []string      // empty: all
	Class      string        // spec.loadBalancerClass; empty: Services without one. KubernetesClass always works
	Resync     time.Duration // between two comparisons of everything; 0: only after changes

	AddressAnnotations []string // of nodes, in this order
	AddressTypes       []string // of node addresses, in this order, if no annotation is there
	AllReadyNodes      bool     // with externalTrafficPolicy Cluster: all ready nodes, not only those with a ready pod
	NodeSelector       string   // label selector of the nodes that may be published
	DrainCordoned      bool     // a cordoned node counts as drained
	ControlPlane       bool     // control-plane nodes may be published
	NodePorts          []uint16 // ports that nodes need, but that Services may take from them
	IPMode             IPMode
	Inside             Inside

	Names     []NameTemplate // for Services of type LoadBalancer
	Hostnames []NameGrant    // names that annotations, Ingresses and routes may ask for; empty: none

	// Which objects get names. Empty: all.
	Sources            []string // of KubernetesSources
	IngressClasses     []string
	Selector           string // label selector
	AnnotationSelector string // the same for annotations

	IgnoreIngressTLS bool // the hosts in the tls section of an Ingress get no names

	// Which Gateways give their addresses to names. Empty: all.
	Gateways        []string // patterns of NAMESPACE/NAME, such as infra/*
	GatewayClasses  []string
	GatewaySelector string // label selector

	AnnotationPrefix string // of the annotations of external-dns; empty: both that it has had by default

	ForeignAnnotations []string // those of the variable ForeignAnnotations that rota obeys

	// Of the cluster's endpoints in shared names.
	Site     string
	Priority uint16
	Weight   uint32 // of all together

	StatusPublish []string // publishers of type kubernetes-service
	OwnZones      []Name   // of rota's own name server
	Service       Service  // settings of the services, without Name and Endpoints; Publish has the publishers of names
	Endpoint      Endpoint // settings of the endpoints, without Address and Monitor; without Checks the source chooses one
	Timing        Timing   // of checks that the source chooses or that annotations name

	// Names that cannot have a CNAME.
	Apexes           []Name // of the zones of its publishers
	NamesWithRecords []Name // that have other records in a zone of rota's own name server
}

// SharesNames reports whether the cluster may have names together with others.
func (k *KubernetesSource) SharesNames() bool {
	return slices.ContainsFunc(k.Hostnames, func(g NameGrant) bool { return g.Shared })
}

// KubernetesSources are the kinds of objects that can ask for names, as external-dns calls them.
var KubernetesSources = []string{"service", "ingress", "gateway-httproute", "gateway-grpcroute", "gateway-tlsroute", "crd"}

// Annotations of other tools that can set a weight or a priority. Those of external-dns lack their prefix.
const (
	AWSWeight   = "aws-weight"
	AWSFailover = "aws-failover"
	K8gbGeotag  = "k8gb.io/primary-geotag"
)

// ForeignAnnotations lists these annotations.
var ForeignAnnotations = []string{AWSWeight, AWSFailover, K8gbGeotag}

// LeaseTiming has the times of the election by a Lease, with the meanings that they have in client-go.
type LeaseTiming struct {
	Duration      time.Duration // others take the Lease if it was not renewed for this long
	RenewDeadline time.Duration // a leader stops leading this long after it sent the last renewal that succeeded
	RetryPeriod   time.Duration // between the starts of two requests
}

// DefaultLeaseTiming works with an API server that takes 5 seconds for each answer, or is away for 10, as client-go's defaults do. When a leader
// dies, another replica has the Lease within 15 seconds, and five more for its first write.
func DefaultLeaseTiming() LeaseTiming {
	return LeaseTiming{Duration: 13 * time.Second, RenewDeadline: 12 * time.Second, RetryPeriod: time.Second}
}

// NameOfService stands for the DNS name of a Service in Host and ServerName of the checks of a KubernetesSource. Nobody writes it.
const NameOfService = "{name}"

// KubernetesClass is the loadBalancerClass of Services that belong to rota whatever is configured.
const KubernetesClass = "rota-dns.org/lb"

// NameTemplate makes the DNS name of a Service.
type NameTemplate struct {
	Namespace string // only for Services in this namespace; empty: for all
	Name      string // with {service} and {namespace}
}

// NameGrant allows namespaces to claim names.
type NameGrant struct {
	Namespaces []string // patterns such as team-*; empty: all
	Domains    []Name   // names in these domains, and the domains themselves
	Shared     bool     // as in Service
}

// IPMode is the ipMode of the addresses in the status of a Service.
type IPMode string

// The values of IPMode.
const (
	IPModeAuto  IPMode = ""      // VIP, unless kube-proxy uses IPVS
	IPModeVIP   IPMode = "VIP"   // kube-proxy takes connections to the address and the port of the Service
	IPModeProxy IPMode = "Proxy" // it does not, so clients have to use the nodePort
)

// Inside says whether the vantages are in the cluster. From there, connections to the port of a Service never leave the asking node, so another
// port of the node is checked.
type Inside string

// The values of Inside.
const (
	InsideAuto Inside = ""    // if rota itself runs in a pod
	InsideYes  Inside = "yes" //
	InsideNo   Inside = "no"  //
)

// For returns the name of a Service, or an empty one if the template is not for its namespace.
func (t NameTemplate) For(service, namespace string) (Name, error) {
	if t.Namespace != "" && t.Namespace != namespace {
		return "", nil
	}
	text := strings.NewReplacer("{service}", service, "{namespace}", namespace).Replace(t.Name)
	if strings.ContainsAny(text, "{}") {
		return "", fmt.Errorf("name template %q has another placeholder than {service} and {namespace}", t.Name)
	}
	n, err := ParseName(text)
	if err != nil {
		return "", fmt.Errorf("name template %q: %w", t.Name, err)
	}
	return n, nil
}

// NodeLabel is the label with the Kubernetes node of an endpoint.
const NodeLabel = "node"

// Conditions are what Kubernetes or the resolver says about an endpoint. They count beside its checks.
type Conditions struct {
	Unready  bool `json:"unready,omitempty"`  // the application has no ready pod that it could use: it is down, whatever its checks say
	Draining bool `json:"draining,omitempty"` // it still serves, but should get no new clients
	Lost     bool `json:"lost,omitempty"`     // its node is not ready. It may still serve, so the checks decide
	Pending  bool `json:"pending,omitempty"`  // the status of its Service lacks it, so kube-proxy refuses connections there

	NameFails bool `json:"name_fails,omitempty"` // it is an alias, and ResolvedName.Failing: it is down, whatever its checks say
}

// NameFailsReason is why an endpoint with Conditions.NameFails is down.
const NameFailsReason = "the name of the alias does not resolve, while other names do"

// Overrule returns the health of an endpoint whose checks say checked. reason is empty if the checks decide.
func (c Conditions) Overrule(checked Status) (health Status, reason string) {
	switch {
	case c.NameFails:
		return Down, NameFailsReason
	case c.Unready:
		return Down, "no pod of the application is ready there, or its route is broken"
	case c.Draining && checked != Down:
		return Draining, "an annotation or a cordon drains it, its pods have moved, or no route serves the name"
	}
	return checked, ""
}

// HasConditions reports whether anything but its checks is known of an endpoint.
func HasConditions(e Endpoint) bool { return e.Conditions != Conditions{} }

// Several sources may ask for one name. The configuration comes first, then the API, then the source that has asked for the longest time. The others get nothing, unless
// they share the name with that owner: then it is one service with the endpoints of all.

// ClusterLabel is the label with the Kubernetes cluster of an endpoint of a shared name.
const ClusterLabel = "cluster"

// WeightOfLabel names the Kubernetes object that has set the weight of an endpoint. The endpoints of that object share
// the weight. Without the label, the endpoints of a cluster do.
const WeightOfLabel = "weight_of"
