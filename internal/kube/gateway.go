package kube

import (
	"cmp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rota-dns/rota/internal/rota"
)

// gatewayGroup is the API group of the Gateway API.
const gatewayGroup = "gateway.networking.k8s.io"

// gateway has the fields of a Gateway that rota needs. DeepCopyObject copies only its metadata, which is enough for Events.
type gateway struct {
	metav1.PartialObjectMetadata `json:",inline"`

	Spec struct {
		Listeners []listener `json:"listeners"`
	} `json:"spec"`
	Status struct {
		Addresses []struct {
			Value string `json:"value"` // an IP address or a host name
		} `json:"addresses"`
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

// gatewayRoute has the fields of an HTTPRoute, GRPCRoute or TLSRoute that rota needs. DeepCopyObject copies only its metadata, which is enough for Events.
type gatewayRoute struct {
	metav1.PartialObjectMetadata `json:",inline"`

	Spec struct {
		Hostnames  []string    `json:"hostnames"`
		ParentRefs []parentRef `json:"parentRefs"`
		Rules      []routeRule `json:"rules"`
	} `json:"spec"`
	Status struct {
		Parents []struct {
			ParentRef  parentRef `json:"parentRef"`
			Conditions []struct {
				Type   string                 `json:"type"`
				Status metav1.ConditionStatus `json:"status"`
			} `json:"conditions"`
		} `json:"parents"`
	} `json:"status"`
}

// parentRef says to which Gateway, and to which of its listeners, a route belongs.
type parentRef struct {
	Group       string `json:"group"`
	Kind        string `json:"kind"`
	Namespace   string `json:"namespace"`
	Name        string `json:"name"`
	SectionName string `json:"sectionName"` // of a listener; empty: all
	Port        int32  `json:"port"`        // of listeners; 0: all
}

// Kinds of objects of the Gateway API.
const (
	gatewayType  = "Gateway"
	tlsRouteType = "TLSRoute"
)

// routeRule has the fields of a rule that say which Services serve a route.
type routeRule struct {
	Matches []struct {
		Path struct {
			Value string `json:"value"`
		} `json:"path"`
	} `json:"matches"`
	BackendRefs []struct {
		Kind      string `json:"kind"`
		Namespace string `json:"namespace"`
		Name      string `json:"name"`
		Weight    *int32 `json:"weight"`
	} `json:"backendRefs"`
}

func (r *gatewayRoute) backends() (out []backend) {
	for _, rule := range r.Spec.Rules {
		root := len(rule.Matches) == 0
		for _, m := range rule.Matches {
			root = root || m.Path.Value == "/"
		}
		for _, b := range rule.BackendRefs {
			if cmp.Or(b.Kind, "Service") != "Service" {
				b.Name = ""
			}
			if b.Weight == nil || *b.Weight > 0 {
				out = append(out, backend{objectKey{serviceLabel, cmp.Or(b.Namespace, r.Namespace), b.Name}, root})
			}
		}
	}
	return out
}

func (p *parentRef) setDefaults(namespace string) {
	p.Group, p.Kind, p.Namespace = cmp.Or(p.Group, gatewayGroup), cmp.Or(p.Kind, gatewayType), cmp.Or(p.Namespace, namespace)
}

// accepted returns what the controller of a Gateway says about a route that belongs to it; "" if it has said nothing.
func (r *gatewayRoute) accepted(p parentRef) metav1.ConditionStatus {
	for _, x := range r.Status.Parents {
		for _, c := range x.Conditions {
			if x.ParentRef == p && c.Type == "Accepted" {
				return c.Status
			}
		}
	}
	return ""
}

func (l *listener) forWeb() bool { return l.Protocol == "HTTP" || l.Protocol == "HTTPS" }

// takes reports whether a listener of a Gateway serves a route. If it selects namespaces by their labels, the controller has checked these before it
// accepted the route.
func (l *listener) takes(g *gateway, r *gatewayRoute, p parentRef) bool {
	from := cmp.Or(l.AllowedRoutes.Namespaces.From, "Same")
	fits := l.forWeb()
	if r.Kind == tlsRouteType {
		fits = l.Protocol == "TLS"
	}
	return fits && (p.SectionName == "" || p.SectionName == l.Name) && (p.Port == 0 || p.Port == l.Port) &&
		(from != "Same" || g.Namespace == r.Namespace) &&
		(len(l.AllowedRoutes.Kinds) == 0 || slices.ContainsFunc(l.AllowedRoutes.Kinds, func(k allowedKind) bool { return k.Kind == r.Kind }))
}

// commonHost returns the host names that a listener and a route have in common. "" as an argument stands for all names, and as the result for none
// that could be published.
func commonHost(a, b string) string {
	switch {
	case a == "" || covers(a, b):
		return b
	case b == "" || covers(b, a):
		return a
	}
	return ""
}

// covers reports whether a host name is one of those that another one stands for.
func covers(wider, host string) bool {
	domain, wildcard := strings.CutPrefix(wider, "*")
	return wider == host || wildcard && strings.HasSuffix(host, domain)
}

// gatewayName is a DNS name with the Gateways that serve it.
type gatewayName struct {
	name     rota.Name
	of       object // that asks for it: a Gateway or a route
	backends []backend
	gateways []*gateway
	ttl      uint32 // 0: that of the Gateways
}

// gateways adds the names of Gateways, which are in their annotations, and those of routes.
func (t *translation) gateways() {
	byKey := map[objectKey]*gateway{}
	var all []gatewayName
	gateways := oldestFirst(t.cluster.gateways)
	for _, g := range gateways {
		byKey[keyOf(g)] = g
		for _, n := range t.reader.hostnames(g) {
			all = append(all, gatewayName{name: n, of: g, gateways: []*gateway{g}})
		}
	}
	for _, r := range oldestFirst(t.cluster.routes) {
		all = append(all, t.routeNames(r, byKey)...)
	}
	names := map[*gateway][]rota.Name{}
	for _, x := range all {
		for _, g := range x.gateways {
			names[g] = append(names[g], x.name)
		}
	}
	claims := map[*gateway]claim{}
	for _, g := range gateways {
		if len(names[g]) > 0 {
			claims[g] = t.gatewayClaim(g, names[g])
		}
	}
	for _, x := range all {
		for _, g := range x.gateways {
			c := claims[g]
			c.service.TTL, c.backends = cmp.Or(x.ttl, c.service.TTL), x.backends
			t.claim(x.of, x.name, c)
		}
	}
}

// routeNames returns the names of a route. They are limited by the host names of the listeners, which a route without names has itself.
func (t *translation) routeNames(r *gatewayRoute, gateways map[objectKey]*gateway) []gatewayName {
	type place struct {
		gateway  *gateway
		host     string // of the listener
		accepted bool
	}
	var places []place
	for _, p := range r.Spec.ParentRefs {
		g, accepted := gateways[objectKey{gatewayLabel, p.Namespace, p.Name}], r.accepted(p)
		if t.cluster.isUnread(gatewayLabel, p.Namespace) {
			t.keepNames(keyOf(r))
		}
		if g == nil || p.Group != gatewayGroup || p.Kind != gatewayType || accepted == metav1.ConditionFalse {
			continue
		}
		for i := range g.Spec.Listeners {
			if l := &g.Spec.Listeners[i]; l.takes(g, r, p) {
				places = append(places, place{g, l.Hostname, accepted == metav1.ConditionTrue})
			}
		}
	}
	own := r.Spec.Hostnames
	if len(own) == 0 {
		own = []string{""}
	}
	var hosts []string
	for _, h := range own {
		before := len(hosts)
		for _, p := range places {
			if host := commonHost(p.host, h); host != "" {
				hosts = append(hosts, host)
			}
		}
		if len(hosts) == before {
			hosts = append(hosts, h) // no Gateway has it, which an Event says below
		}
	}
	names := t.reader.hostnames(r, hosts...)
	var ttl uint32
	if _, value := annotation(t.source, r, AnnotationTTL); value != "" {
		ttl = t.reader.ttl(r, names)
	}
	var out []gatewayName
	for _, n := range names {
		x := gatewayName{name: n, of: r, backends: r.backends(), ttl: ttl}
		old := slices.Contains(t.oldNames[keyOf(r)], n) // such a name stays if the status of the route is lost
		for _, p := range places {
			if (p.accepted || old) && (p.host == "" || covers(p.host, n.Short())) && !slices.Contains(x.gateways, p.gateway) {
				x.gateways = append(x.gateways, p.gateway)
			}
		}
		if len(x.gateways) > 0 {
			out = append(out, x)
		} else {
			t.notices.inform(r, "NotAccepted", "%s is not published: no Gateway that rota reads has accepted the route for this name", n.Short())
		}
	}
	return out
}

// gatewayClaim returns the claim for names of a Gateway.
func (t *translation) gatewayClaim(g *gateway, names []rota.Name) claim {
	var addresses []string
	for _, a := range g.Status.Addresses {
		addresses = append(addresses, a.Value)
	}
	var ports []uint16
	for _, l := range g.Spec.Listeners {
		if l.forWeb() {
			ports = append(ports, uint16(l.Port))
		}
	}
	for _, l := range g.Spec.Listeners {
		if l.Protocol == "TLS" {
			ports = append(ports, uint16(l.Port))
		}
	}
	if len(ports) == 0 {
		ports = webPorts
	}
	return t.webClaim(g, names, addresses, ports)
}
