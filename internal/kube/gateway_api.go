package kube

import (
	"cmp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The types in this file have only the fields of the Gateway API that rota needs. DeepCopyObject copies only their
// metadata, which is enough for Events.

// gatewayGroup is the API group of the Gateway API.
const gatewayGroup = "gateway.networking.k8s.io"

// Kinds of objects that references in the Gateway API name.
const (
	gatewayType  = "Gateway"
	serviceType  = "Service"
	tlsRouteType = "TLSRoute"
)

type gateway struct {
	metav1.PartialObjectMetadata `json:",inline"`

	Spec struct {
		GatewayClassName string     `json:"gatewayClassName"`
		Listeners        []listener `json:"listeners"`
	} `json:"spec"`
	Status struct {
		Addresses []struct {
			Value string `json:"value"` // an IP address or a host name
		} `json:"addresses"`
		Listeners []listenerStatus `json:"listeners"`
	} `json:"status"`
}

// listenerSet adds listeners to a Gateway.
type listenerSet struct {
	metav1.PartialObjectMetadata `json:",inline"`

	Spec struct {
		ParentRef parentRef  `json:"parentRef"`
		Listeners []listener `json:"listeners"`
	} `json:"spec"`
	Status struct {
		Conditions conditions       `json:"conditions"`
		Listeners  []listenerStatus `json:"listeners"`
	} `json:"status"`
}

type listener struct {
	Name          string `json:"name"`
	Hostname      string `json:"hostname"` // may begin with *. for all names below; empty: any
	Port          int32  `json:"port"`
	Protocol      string `json:"protocol"`
	AllowedRoutes struct {
		Namespaces struct {
			From string `json:"from"`
		} `json:"namespaces"`
		Kinds []allowedKind `json:"kinds"` // none: those that fit the protocol
	} `json:"allowedRoutes"`
}

type allowedKind struct {
	Kind string `json:"kind"`
}

// gatewayRoute is an HTTPRoute, a GRPCRoute or a TLSRoute.
type gatewayRoute struct {
	metav1.PartialObjectMetadata `json:",inline"`

	Spec struct {
		Hostnames  []string    `json:"hostnames"`
		ParentRefs []parentRef `json:"parentRefs"`
		Rules      []routeRule `json:"rules"`
	} `json:"spec"`
	Status struct {
		Parents []struct {
			ParentRef  parentRef  `json:"parentRef"`
			Conditions conditions `json:"conditions"`
		} `json:"parents"`
	} `json:"status"`
}

// parentRef says to which Gateway or ListenerSet, and to which of its listeners, an object belongs.
type parentRef struct {
	Group       string `json:"group"`
	Kind        string `json:"kind"`
	Namespace   string `json:"namespace"`
	Name        string `json:"name"`
	SectionName string `json:"sectionName"` // of a listener; empty: all
	Port        int32  `json:"port"`        // of listeners; 0: all
}

type routeRule struct {
	Matches     []routeMatch  `json:"matches"` // none: all requests
	Filters     []routeFilter `json:"filters"`
	BackendRefs []backendRef  `json:"backendRefs"`
}

type backendRef struct {
	Group     string        `json:"group"`
	Kind      string        `json:"kind"`
	Namespace string        `json:"namespace"`
	Name      string        `json:"name"`
	Port      int32         `json:"port"`
	Weight    *int32        `json:"weight"`
	Filters   []routeFilter `json:"filters"`
}

type routeFilter struct {
	RequestRedirect *redirect  `json:"requestRedirect"`
	ExtensionRef    *reference `json:"extensionRef"`
	RequestMirror   *struct {
		BackendRef reference `json:"backendRef"`
	} `json:"requestMirror"`
}

// reference names an object that a route needs: a backend, a mirror or the extension of a filter.
type reference struct {
	Group     string `json:"group"`
	Kind      string `json:"kind"`
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Port      int32  `json:"port"`
}

type routeMatch struct {
	Path struct {
		Type  string `json:"type"` // empty: PathPrefix
		Value string `json:"value"`
	} `json:"path"`
	Method      any        `json:"method"` // a string in an HTTPRoute, and an object in a GRPCRoute
	Headers     []struct{} `json:"headers"`
	QueryParams []struct{} `json:"queryParams"`
}

// Types of path matches, besides PathPrefix.
const (
	exactPath  = "Exact"
	regexpPath = "RegularExpression"
)

type redirect struct {
	Hostname string `json:"hostname"` // empty: that of the request
	Path     *struct {
		ReplaceFullPath    string `json:"replaceFullPath"`
		ReplacePrefixMatch string `json:"replacePrefixMatch"`
	} `json:"path"` // nil: that of the request
}

func (p *parentRef) setDefaults(namespace string) {
	p.Group = cmp.Or(p.Group, gatewayGroup)
	p.Kind = cmp.Or(p.Kind, gatewayType)
	p.Namespace = cmp.Or(p.Namespace, namespace)
}

func (p *parentRef) key() objectKey { return objectKey{strings.ToLower(p.Kind), p.Namespace, p.Name} }

func (b *backendRef) reference() reference {
	return reference{b.Group, b.Kind, b.Namespace, b.Name, b.Port}
}

// in returns a reference of a route in this namespace with its defaults.
func (x reference) in(namespace string) reference {
	x.Kind, x.Namespace = cmp.Or(x.Kind, serviceType), cmp.Or(x.Namespace, namespace)
	return x
}

func (x reference) isService() bool { return x.Group == "" && x.Kind == serviceType }

func (x reference) backend() backend {
	b := backend{service: objectKey{kind: serviceLabel, namespace: x.Namespace}, weight: 1}
	if x.isService() {
		b.service.name, b.port.Number = x.Name, x.Port
	}
	return b
}

// references returns each object that a route needs once.
func (r *gatewayRoute) references() (out []reference) {
	add := func(x reference) {
		if x = x.in(r.Namespace); !slices.Contains(out, x) {
			out = append(out, x)
		}
	}
	for _, rule := range r.Spec.Rules {
		filters := slices.Clone(rule.Filters)
		for _, b := range rule.BackendRefs {
			add(b.reference())
			filters = append(filters, b.Filters...)
		}
		for _, f := range filters {
			if f.ExtensionRef != nil {
				add(*f.ExtensionRef)
			}
			if f.RequestMirror != nil {
				add(f.RequestMirror.BackendRef)
			}
		}
	}
	return out
}

// hosts returns the host names of a route, where "" stands for all names.
func (r *gatewayRoute) hosts() []string {
	if len(r.Spec.Hostnames) == 0 {
		return []string{""}
	}
	return r.Spec.Hostnames
}

func (l *listener) forWeb() bool { return l.Protocol == "HTTP" || l.Protocol == "HTTPS" }

func (l *listener) usesTLS() bool { return l.Protocol == "HTTPS" || l.Protocol == "TLS" }

// takes reports whether a listener of the parent p serves a route. If it selects namespaces by their labels, the
// controller has checked these before it accepted the route.
func (l *listener) takes(r *gatewayRoute, p parentRef) bool {
	protocolFits := l.forWeb()
	if r.Kind == tlsRouteType {
		protocolFits = l.Protocol == "TLS"
	}
	sectionFits := p.SectionName == "" || p.SectionName == l.Name
	portFits := p.Port == 0 || p.Port == l.Port
	referenced := sectionFits && portFits
	namespaceAllowed := cmp.Or(l.AllowedRoutes.Namespaces.From, "Same") != "Same" || p.Namespace == r.Namespace
	kindAllowed := len(l.AllowedRoutes.Kinds) == 0 || slices.Contains(l.AllowedRoutes.Kinds, allowedKind{r.Kind})
	return protocolFits && referenced && namespaceAllowed && kindAllowed
}

// commonHost returns the host names that a listener and a route have in common. "" as an argument stands for all names,
// and as the result for none that could be published.
func commonHost(a, b string) string {
	switch {
	case covers(a, b):
		return b
	case covers(b, a):
		return a
	}
	return ""
}

// covers reports whether a host name is one of those that another one stands for. "" stands for all names.
func covers(wider, host string) bool {
	domain, wildcard := strings.CutPrefix(wider, "*")
	return wider == "" || wider == host || wildcard && strings.HasSuffix(host, domain)
}
