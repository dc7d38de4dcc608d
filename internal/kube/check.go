package kube

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/rota-dns/rota/internal/rota"
)

// kubeProxyPort is where kube-proxy says that it is healthy, at /healthz.
const kubeProxyPort = 10256

// checkMaker chooses the checks of endpoints.
type checkMaker struct {
	*input
	notices    *noticeList
	parseCheck func(string) (*rota.Check, error)
	shared     rota.CheckSet
}

// ofService returns the checks of the addresses of a Service: those of its annotation, else those of the configuration, else one that fits. host is
// the name that they ask for. atNodes is false if the addresses are not those of nodes, so that connections go there directly.
func (m *checkMaker) ofService(s *corev1.Service, host string, old []rota.Use, atNodes bool) []rota.Use {
	text := s.Annotations[AnnotationCheck]
	switch {
	case text == "none":
		return nil
	case text != "":
		c, err := m.annotatedCheck(text)
		if err == nil {
			return m.chosen([]rota.Use{{Check: c}}, s, host, atNodes)
		}
		m.notices.warn(s, "BadCheck", "annotation %s is refused: %v. %s", AnnotationCheck, err, kept(old != nil, "The old check stays.", "The default check is used."))
		if old != nil {
			return old
		}
	}
	if len(m.source.Endpoint.Checks) > 0 {
		return m.chosen(m.source.Endpoint.Checks, s, host, atNodes)
	}
	c := rota.Check{Timing: m.source.Timing}
	if atNodes {
		m.askNode(s, &c)
	} else if c.Kind, c.Port = rota.KindTCP, m.podPort(s); c.Port == 0 {
		c.Kind = rota.KindICMP
	}
	c.Name = c.Describe()
	return m.use(c)
}

// chosen returns checks that somebody has chosen, with the name and the port that they ask for. s is nil for an Ingress.
func (m *checkMaker) chosen(checks []rota.Use, s *corev1.Service, host string, atNodes bool) []rota.Use {
	out := slices.Clone(checks)
	for i, u := range out {
		c := *u.Check.WithHost(rota.NameOfService, host)
		if atNodes {
			m.useOtherPort(s, &c)
			// A TCP check that does more than connect gets no count, which would change the ids of stored verdicts.
			if slices.Contains(rota.KindsWithConnectionCount, c.Kind) && (c.Kind != rota.KindTCP || c.OnlyConnects() && !c.Watch) {
				c.Count = cmp.Or(c.Count, m.connections(s, c.Port))
			}
		}
		if u.Check.Name == u.Check.Describe() {
			c.Name = c.Describe()
		}
		out[i].Check = m.shared.Share(c)
	}
	return out
}

// throughProxy returns checks for a name behind a proxy, which finds the route by the host name. All kinds of checks
// that have a host ask for the name already, except gRPC without TLS.
func throughProxy(checks []rota.Use) []rota.Use {
	out := slices.Clone(checks)
	for i, u := range out {
		if isPlainGRPC(u.Check) && !u.HasMonitor() {
			c := *u.Check
			c.ServerName = rota.NameOfService // the probe sends it as the authority
			out[i].Check = &c
		}
	}
	return out
}

func isPlainGRPC(c *rota.Check) bool { return c.Kind == rota.KindGRPC && !c.TLS }

// hostOf returns the first name that a check can ask for, or "".
func hostOf(names []rota.Name) string {
	for _, n := range names {
		if !strings.HasPrefix(string(n), "*") {
			return n.Short()
		}
	}
	return ""
}

// checkedBefore returns the checks that the DNS names of a Service had, or else the Service itself; nil if it had no endpoints.
func (m *checkMaker) checkedBefore(s *corev1.Service) []rota.Use {
	for _, n := range append(slices.Clone(m.oldNames[keyOf(s)]), serviceName(m.source, s.Namespace, s.Name)) {
		if v := m.before[n]; v != nil && len(v.Endpoints) > 0 && (len(v.Endpoints[0].Checks) == 0 || !v.Endpoints[0].Checks[0].Check.AcceptRefused) {
			return v.Endpoints[0].Checks
		}
	}
	return nil
}

// withoutStatus returns the checks that decide which addresses the status of a Service gets. kube-proxy accepts connections to a port of the Service
// only at addresses that are in the status already. So a check that somebody chose asks the nodePort, and without one, as by default, a refused
// connection is enough. The checks themselves decide about the DNS names.
func (m *checkMaker) withoutStatus(s *corev1.Service, checks []rota.Use, chosen bool) []rota.Use {
	out := slices.Clone(checks)
	for i, u := range out {
		at := slices.IndexFunc(s.Spec.Ports, func(p corev1.ServicePort) bool { return uint16(p.Port) == u.Check.Port })
		if at < 0 || u.Check.Kind == rota.KindICMP {
			continue
		}
		c := rota.Check{Kind: rota.KindTCP, Port: u.Check.Port, AcceptRefused: true, Count: m.connections(s, u.Check.Port), Timing: u.Check.Timing}
		switch nodePort := uint16(s.Spec.Ports[at].NodePort); {
		case chosen && nodePort != 0:
			c = *u.Check
			c.Port = nodePort
		case !isTCP(s.Spec.Ports[at]):
			c = rota.Check{Kind: rota.KindICMP, Timing: u.Check.Timing}
		}
		c.Name = c.Describe()
		out[i].Check = m.shared.Share(c)
	}
	return out
}

// fromInside returns the checks for the status and for the names of a Service, if the vantages are in the cluster. There a connection to a port of the
// Service never gets to the node, because the local kube-proxy takes it. Such a check judges only the application, and only at addresses that are in the
// status. So rota's own check judges the node, and decides about the status in its place.
func (m *checkMaker) fromInside(s *corev1.Service, checks []rota.Use) (ofStatus, ofNames []rota.Use) {
	asksService := func(u rota.Use) bool { return u.Check.Kind != rota.KindICMP && isPortOf(s, u.Check.Port) }
	if !slices.ContainsFunc(checks, asksService) {
		return checks, checks
	}
	own := rota.Check{Timing: m.source.Timing}
	m.askNode(s, &own)
	own.Name = own.Describe()
	ofNames = slices.DeleteFunc(slices.Clone(checks), func(u rota.Use) bool { return u.Check.Name == own.Name }) // those from checkedBefore have it
	ofNames = append(ofNames, m.use(own)...)
	return slices.DeleteFunc(slices.Clone(ofNames), asksService), ofNames
}

func isPortOf(s *corev1.Service, port uint16) bool {
	return slices.ContainsFunc(s.Spec.Ports, func(p corev1.ServicePort) bool { return uint16(p.Port) == port })
}

// reachesAnyPod reports whether kube-proxy may pass a connection to a port of one node on to a pod of another.
func (m *checkMaker) reachesAnyPod(s *corev1.Service, port uint16) bool {
	if s.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal {
		return m.cluster.inside && isPortOf(s, port) // the policy is only for connections from outside
	}
	return isPortOf(s, port) || slices.ContainsFunc(s.Spec.Ports, func(p corev1.ServicePort) bool { return uint16(p.NodePort) == port })
}

// choseChecks reports whether somebody has chosen the checks of a Service.
func (m *checkMaker) choseChecks(s *corev1.Service) bool {
	return s.Annotations[AnnotationCheck] != "" || len(m.source.Endpoint.Checks) > 0
}

// use returns a check as the only one of an endpoint. Endpoints with equal checks share it.
func (m *checkMaker) use(c rota.Check) []rota.Use { return []rota.Use{{Check: m.shared.Share(c)}} }

// annotatedCheck reads a check from an annotation. People who may edit a Service may not run commands on the vantages, or use their secrets.
func (m *checkMaker) annotatedCheck(text string) (*rota.Check, error) {
	if len(text) > maxAnnotation {
		return nil, fmt.Errorf("it is longer than %d bytes", maxAnnotation)
	}
	c, err := m.parseCheck(text)
	if err != nil {
		return nil, err
	}
	switch c.Kind {
	case rota.KindHTTP, rota.KindHTTPS, rota.KindTCP, rota.KindTLS, rota.KindICMP, rota.KindDNS, rota.KindGRPC:
	default:
		return nil, fmt.Errorf("checks of type %s are only for the configuration", c.Kind)
	}
	if c.SendsFrom() || c.Auth != (rota.Auth{}) || c.ClientCert != "" || c.ClientKey != "" || c.CA != "" {
		return nil, errors.New("passwords, certificates and files are only for the configuration")
	}
	out := *c
	return &out, nil
}

// useOtherPort replaces the port of the Service by its nodePort where the former says nothing about the node: connections from inside the cluster
// never leave the asking node, and without kube-proxy's rule (ipMode Proxy) nobody listens there.
func (m *checkMaker) useOtherPort(s *corev1.Service, c *rota.Check) {
	if !m.cluster.inside && !m.proxy {
		return
	}
	for _, p := range s.Spec.Ports {
		if uint16(p.Port) == c.Port && p.NodePort != 0 && (p.Protocol == corev1.ProtocolUDP) == (c.Kind == rota.KindDNS && c.Transport != "tcp") {
			c.Port = uint16(p.NodePort)
			return
		}
	}
}

// askNode makes a check that says whether a node serves the Service.
func (m *checkMaker) askNode(s *corev1.Service, c *rota.Check) {
	tcp := tcpPort(s, 0)
	ofNode := s.Spec.Type == corev1.ServiceTypeNodePort || m.proxy
	switch health := uint16(s.Spec.HealthCheckNodePort); {
	case health != 0 && (m.cluster.inside || tcp.Port == 0):
		c.Kind, c.Port, c.Path, c.Status = rota.KindHTTP, health, "/healthz", []rota.StatusRange{{From: 200, To: 200}}
	case m.cluster.inside:
		c.Kind, c.Port, c.Path, c.Status = rota.KindHTTP, kubeProxyPort, "/healthz", []rota.StatusRange{{From: 200, To: 200}}
		c.AcceptRefused = true // k3s binds the port to 127.0.0.1, and other programs than kube-proxy may not have it
	case ofNode && tcp.NodePort != 0:
		c.Kind, c.Port = rota.KindTCP, uint16(tcp.NodePort)
	case !ofNode && tcp.Port != 0:
		c.Kind, c.Port = rota.KindTCP, uint16(tcp.Port)
	default:
		c.Kind = rota.KindICMP
	}
	if c.Kind == rota.KindTCP {
		c.Count = m.connections(s, c.Port)
	}
}

// clientCheck returns a check that passes only if a node passes a connection to a pod, or nil if the Service has no port for that.
func (m *checkMaker) clientCheck(s *corev1.Service, e *rota.Endpoint) []rota.Use {
	return m.portCheck(s, e, 0)
}

// portCheck is clientCheck for a certain port of the Service.
func (m *checkMaker) portCheck(s *corev1.Service, e *rota.Endpoint, port uint16) []rota.Use {
	p := tcpPort(s, port)
	c := rota.Check{Kind: rota.KindTCP, Port: uint16(p.Port), Timing: m.source.Timing}
	if m.cluster.inside || m.proxy || e.Monitor.IsValid() || s.Spec.Type == corev1.ServiceTypeNodePort {
		c.Port = uint16(p.NodePort)
	}
	if c.Port == 0 {
		return nil
	}
	c.Count = m.connections(s, c.Port)
	c.Name = c.Describe()
	return m.use(c)
}

// ofLost returns the checks of an endpoint whose node is not ready. There a refused connection is not enough: the machine may run without Kubernetes.
func (m *checkMaker) ofLost(s *corev1.Service, e *rota.Endpoint) []rota.Use {
	out := slices.Clone(e.Checks)
	for i, u := range out {
		if !u.Check.AcceptRefused {
			continue
		}
		if checks := m.clientCheck(s, e); checks != nil {
			out[i].Check = checks[0].Check
			continue
		}
		c := *u.Check
		c.AcceptRefused = false
		out[i].Check = m.shared.Share(c)
	}
	return out
}

// annotated returns the checks in the annotation of an object other than a Service. It returns false if the object
// has no valid annotation.
func (m *checkMaker) annotated(o object) ([]rota.Use, bool) {
	text := o.GetAnnotations()[AnnotationCheck]
	if text == "" || text == "none" {
		return nil, text == "none"
	}
	c, err := m.annotatedCheck(text)
	if err != nil {
		m.notices.warn(o, "BadCheck", "annotation %s is refused: %v. The default check is used.", AnnotationCheck, err)
		return nil, false
	}
	return []rota.Use{{Check: c}}, true
}

// throughNodes returns, for each node of a controller's Service, how the checks of an application reach it. The rules
// are those for a check of the Service itself.
func (m *checkMaker) throughNodes(s *corev1.Service, checks []rota.Use, host string) func(*rota.Endpoint) []rota.Use {
	checks = m.chosen(checks, s, host, true)
	atMonitor := checks
	switch {
	case m.proxy:
	case m.cluster.inside:
		atMonitor, checks = m.fromInside(s, checks)
	default:
		atMonitor = m.withoutStatus(s, checks, true)
	}
	return func(e *rota.Endpoint) []rota.Use {
		checked := rota.Endpoint{Monitor: e.Monitor, Checks: checks}
		if e.Monitor.IsValid() {
			checked.Checks = atMonitor
		}
		if e.Conditions.Lost {
			return m.ofLost(s, &checked)
		}
		return checked.Checks
	}
}

// byDefault returns the checks of addresses that are not those of nodes: the checks of the configuration, or else a
// connection to the port.
func (m *checkMaker) byDefault(host string, port uint16) []rota.Use {
	if checks := m.source.Endpoint.Checks; len(checks) > 0 {
		return m.chosen(checks, nil, host, false)
	}
	c := rota.Check{Timing: m.source.Timing, Kind: rota.KindTCP, Port: port}
	c.Name = c.Describe()
	return m.use(c)
}

// connectionsToAnyPod is how many connections a check may open where kube-proxy passes each to any pod: for about 50 seconds also to those of a node that
// has died. This must not count against the nodes that live.
const connectionsToAnyPod = 8

// connections returns Check.Count for a port of a Service.
func (m *checkMaker) connections(s *corev1.Service, port uint16) int {
	if m.reachesAnyPod(s, port) {
		return connectionsToAnyPod
	}
	return 0
}

func isTCP(p corev1.ServicePort) bool { return portOf(p).protocol == corev1.ProtocolTCP }

// podPort returns the first TCP port of the pods of a headless Service, and of other Services their own; or 0.
func (m *checkMaker) podPort(s *corev1.Service) uint16 {
	if s.Spec.ClusterIP == corev1.ClusterIPNone {
		for _, x := range m.slices[keyOf(s)] {
			for _, p := range x.Ports {
				if p.Port != nil && (p.Protocol == nil || *p.Protocol == corev1.ProtocolTCP) {
					return uint16(*p.Port)
				}
			}
		}
	}
	return uint16(tcpPort(s, 0).Port)
}

// istioStatusPort is the first port of the Services of Istio's gateways. Clients do not use it, so a firewall may block it.
const istioStatusPort = 15021

// tcpPort returns the TCP port of a Service with this number, or else its first one for clients. The result is empty if
// the Service has no TCP port.
func tcpPort(s *corev1.Service, number uint16) (first corev1.ServicePort) {
	for _, p := range s.Spec.Ports {
		switch {
		case !isTCP(p):
		case uint16(p.Port) == number:
			return p
		case first.Port == 0 || first.Port == istioStatusPort:
			first = p
		}
	}
	return first
}
