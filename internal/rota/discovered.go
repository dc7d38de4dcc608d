package rota

import (
	"fmt"
	"strings"
	"time"
)

// Discovered is what a source outside the configuration, such as a Kubernetes cluster, says about its services.
type Discovered struct {
	Source   string    `json:"source"`             // name of its discover block
	Services []Service `json:"services,omitempty"` // new and changed ones, each complete
	Gone     []Name    `json:"gone,omitempty"`     // services that no longer exist; publishers remove the records of DNS names
	Leave    bool      `json:"leave,omitempty"`    // publishers keep the records of Gone, as with services that are removed from the configuration
	Ended    bool      `json:"ended,omitempty"`    // the source was removed from the configuration; the records of its services stay, as with those of a file

	Inputs []SourceInput `json:"inputs,omitempty"` // versions that come into force, without Index
}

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
	ControlPlane       bool     // control-plane nodes may be published
	NodePorts          []uint16 // ports that nodes need, but that Services may take from them
	IPMode             IPMode
	Inside             Inside

	Names     []NameTemplate // for Services of type LoadBalancer
	Hostnames []NameGrant    // names that annotations, Ingresses and routes may ask for; empty: none

	StatusPublish []string // publishers of type kubernetes-service
	OwnZones      []Name   // of rota's own name server
	Service       Service  // settings of the services, without Name and Endpoints; Publish has the publishers of names
	Endpoint      Endpoint // settings of the endpoints, without Address and Monitor; without Checks the source chooses one
	Timing        Timing   // of checks that the source chooses or that annotations name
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
