package kube

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/rota-dns/rota/internal/rota"
)

const (
	httpPort  = 80
	httpsPort = 443
)

// webPorts are the ports of web servers, by which the Service of an ingress controller is recognized.
var webPorts = []uint16{httpPort, httpsPort}

func isWebPort(port uint16) bool { return slices.Contains(webPorts, port) }

// gatewayNameLabels name the Gateway for which a controller has created a Service. Traefik creates none.
var gatewayNameLabels = []string{
	"gateway.networking.k8s.io/gateway-name",
	"gateway.envoyproxy.io/owning-gateway-name",
	"io.cilium.gateway/owning-gateway",
}

// proxy is where clients reach an ingress controller or a Gateway.
type proxy struct {
	id        string // equal for Gateways with the same addresses, and for Ingresses with the same addresses
	from      object // whose status or annotation has the targets
	annotated bool
	targets   targets
	ports     []servicePort // of the controller's Service; none if that is unknown

	// served is the controller's Service, if rota follows it. The targets then only say which Service it is, so that
	// the names change together with the Service, and not when the controller has copied its addresses.
	served *namedService
}

// servicePort is a TCP port of a Service, with the port of the pods behind it.
type servicePort struct {
	port       uint16
	target     int32  // 0 if the targetPort is a name, and no pod resolves it
	targetName string // empty if the targetPort is a number
}

// leadsTo reports whether a port belongs to a listener. Most controllers give a listener the port of the Service.
// Traefik's chart gives it the number and the name of the container's port.
func (p servicePort) leadsTo(l *listener) bool {
	byNumber := int32(p.port) == l.Port || p.target == l.Port
	byName := p.target == 0 && p.targetName == l.Name
	return byNumber || byName
}

// clientPort returns the port at which clients reach a listener.
func (p *proxy) clientPort(l *listener) uint16 {
	best, found := uint16(l.Port), false
	for _, x := range p.ports {
		switch {
		case !x.leadsTo(l):
		case isWebPort(x.port):
			return x.port
		case !found || int32(x.port) == l.Port:
			best, found = x.port, true
		}
	}
	return best
}

// ingressProxy returns the proxy of an Ingress with these addresses in its status, and the port that clients use.
func (t *translation) ingressProxy(o object, status []string) (*proxy, uint16) {
	p := t.withAnnotatedTargets(&proxy{from: o, targets: t.reader.statusTargets(status)}, o)
	p.id = fmt.Sprint(ingressLabel, p.targets.keys())
	if p.annotated {
		return p, httpPort
	}
	for _, port := range webPorts {
		if p.served = t.serviceAt(p.targets.addresses, port); p.served != nil {
			return p, port
		}
	}
	services := t.servicesAt(p.targets)
	for _, port := range webPorts {
		if slices.ContainsFunc(services, func(s *corev1.Service) bool { return isPortOf(s, port) }) {
			return p, port
		}
	}
	return p, httpPort
}

// gatewayProxy returns the proxy of a Gateway. The Gateway API has no reference from a Gateway to its Service, and many
// Services can share the addresses of nodes, so it takes the Service that fits best.
func (t *translation) gatewayProxy(g *gateway) *proxy {
	var status []string
	for _, a := range g.Status.Addresses {
		status = append(status, a.Value)
	}
	p := &proxy{id: keyOf(g).String(), from: g, targets: t.reader.statusTargets(status)}
	if keys := p.targets.keys(); len(keys) > 0 {
		p.id = fmt.Sprint(keys)
	}
	atNodes := slices.ContainsFunc(p.targets.addresses, func(s serving) bool { return t.nodes.owner[s.address] != "" })
	var best []int
	for _, s := range t.servicesAt(p.targets) {
		ports, served := t.servicePorts(s), t.served[serviceName(t.source, s.Namespace, s.Name)]
		labeled := slices.ContainsFunc(gatewayNameLabels, func(key string) bool { return s.Labels[key] == g.Name })
		mayBeUnrelated := atNodes && !labeled
		if mayBeUnrelated && !hasUsualPort(g, ports) {
			ports = nil
		}
		listeners := countListeners(g, ports)
		forWeb := isPortOf(s, httpPort) || isPortOf(s, httpsPort)
		if plausible := listeners > 0 || forWeb && served != nil; !plausible {
			continue
		}
		fit := []int{listeners, rota.OneIf(labeled), rota.OneIf(forWeb), rota.OneIf(s.Namespace == g.Namespace)}
		if slices.Compare(fit, best) > 0 {
			best, p.ports, p.served = fit, ports, served
		}
	}
	if p.served != nil {
		p.id = keyOf(p.served.service).String()
	}
	return t.withAnnotatedTargets(p, g)
}

// hasUsualPort reports whether a Service leads to a listener from the listener's own port, or from 80 or 443. An equal
// targetPort alone says little, because the pods of many applications listen on 80 or 8000.
func hasUsualPort(g *gateway, ports []servicePort) bool {
	for i := range g.Spec.Listeners {
		l := &g.Spec.Listeners[i]
		for _, p := range ports {
			isUsual := int32(p.port) == l.Port || isWebPort(p.port)
			if isUsual && p.leadsTo(l) {
				return true
			}
		}
	}
	return false
}

// countListeners returns to how many listeners of a Gateway the ports of a Service lead.
func countListeners(g *gateway, ports []servicePort) (n int) {
	for i := range g.Spec.Listeners {
		if slices.ContainsFunc(ports, func(p servicePort) bool { return p.leadsTo(&g.Spec.Listeners[i]) }) {
			n++
		}
	}
	return n
}

// withAnnotatedTargets returns a proxy with the targets that an object names, or p if it names none.
func (t *translation) withAnnotatedTargets(p *proxy, o object) *proxy {
	to, annotated := t.reader.annotatedTargets(o)
	if !annotated {
		return p
	}
	return &proxy{id: p.id, from: o, annotated: true, targets: to, ports: p.ports}
}

// servicePorts returns the TCP ports of a Service. Only its EndpointSlices have the number of a named targetPort.
func (in *input) servicePorts(s *corev1.Service) (out []servicePort) {
	numbers := map[string]int32{}
	for _, x := range in.slices[keyOf(s)] {
		for _, p := range x.Ports {
			if p.Name != nil && p.Port != nil {
				numbers[*p.Name] = *p.Port
			}
		}
	}
	for _, p := range s.Spec.Ports {
		if isTCP(p) {
			out = append(out, servicePort{uint16(p.Port), cmp.Or(p.TargetPort.IntVal, numbers[p.Name]), p.TargetPort.StrVal})
		}
	}
	return out
}

// serviceAt returns the first Service of type LoadBalancer that rota follows, with a port and one of the addresses.
// There is only one unless clients use nodePorts.
func (t *translation) serviceAt(at []serving, port uint16) *namedService {
	isThere := func(e rota.Endpoint) bool {
		_, found := slices.BinarySearchFunc(at, e.Address, func(s serving, a netip.Addr) int { return s.address.Compare(a) })
		return found
	}
	for _, s := range t.byTCPPort[port] {
		if slices.ContainsFunc(s.endpoints, isThere) {
			return s
		}
	}
	return nil
}

// servicesAt returns the Services that have one of the targets, whoever has assigned it, the oldest first.
func (t *translation) servicesAt(to targets) (out []*corev1.Service) {
	if t.byTarget == nil { // a cluster without Gateways and Ingresses does not pay for the index
		t.byTarget = map[targetKey][]*corev1.Service{}
		for _, s := range t.services {
			for _, key := range t.targetKeysOf(s) {
				t.byTarget[key] = append(t.byTarget[key], s)
			}
		}
	}
	seen := map[*corev1.Service]bool{}
	for _, key := range to.keys() {
		for _, s := range t.byTarget[key] {
			if !seen[s] {
				seen[s] = true
				out = append(out, s)
			}
		}
	}
	slices.SortFunc(out, older)
	return out
}

// targetKeysOf returns where clients outside the cluster reach the ports of a Service.
func (t *translation) targetKeysOf(s *corev1.Service) (out []targetKey) {
	if len(s.Spec.ExternalIPs) > 0 {
		out = t.reader.statusTargets(slices.Clone(s.Spec.ExternalIPs)).keys()
	}
	if s.Spec.Type != corev1.ServiceTypeLoadBalancer {
		return out
	}
	served := t.served[serviceName(t.source, s.Namespace, s.Name)]
	if served == nil {
		return append(out, t.reader.targetsOfOthers(s).keys()...)
	}
	for i := range served.endpoints {
		out = append(out, targetKey{address: served.endpoints[i].Address})
	}
	return out
}
