package kube

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/rota-dns/rota/internal/rota"
)

// port is a port that kube-proxy takes away from the nodes in the status of a Service.
type port struct {
	protocol corev1.Protocol
	number   uint16
}

func portOf(p corev1.ServicePort) port {
	if p.Protocol == "" {
		return port{corev1.ProtocolTCP, uint16(p.Port)}
	}
	return port{p.Protocol, uint16(p.Port)}
}

// neededByNodes are ports that nodes use themselves: SSH, DNS, the API server, the kubelet, kube-proxy and etcd. With one of them, a Service would
// take its nodes from the cluster.
var neededByNodes = []port{
	{corev1.ProtocolTCP, 22},
	{corev1.ProtocolTCP, 53},
	{corev1.ProtocolUDP, 53},
	{corev1.ProtocolTCP, 6443},
	{corev1.ProtocolTCP, 10250},
	{corev1.ProtocolTCP, 10256},
	{corev1.ProtocolTCP, 2379},
	{corev1.ProtocolTCP, 2380},
}

// portAt is a port at one address.
type portAt struct {
	port
	address netip.Addr
}

// portGuard gives each port at an address to one Service.
type portGuard struct {
	*input
	notices *noticeList
	owner   map[portAt]objectKey
}

// reserve lets Services keep their ports at the addresses that they have: those that rota gave them, and then those in their status.
func (g *portGuard) reserve(services []*corev1.Service) {
	for _, s := range services {
		if old := g.oldService(s); old != nil && takes(g.source, s) {
			for i := range old.Endpoints {
				g.take(s, old.Endpoints[i].Address)
			}
		}
	}
	for _, s := range services {
		for _, a := range statusAddresses(s) {
			g.take(s, a)
		}
	}
}

// take gives a Service all its ports at an address. If another one has one of them, it gives none, and returns that port and false.
func (g *portGuard) take(s *corev1.Service, a netip.Addr) (portAt, bool) {
	k := keyOf(s)
	for _, p := range s.Spec.Ports {
		if other, taken := g.owner[portAt{portOf(p), a}]; taken && other != k {
			return portAt{portOf(p), a}, false
		}
	}
	for _, p := range s.Spec.Ports {
		g.owner[portAt{portOf(p), a}] = k
	}
	return portAt{}, true
}

// guard removes the addresses that a Service must not get: kube-proxy takes its ports from everybody else there, and reports nothing.
func (g *portGuard) guard(s *corev1.Service, endpoints []rota.Endpoint) []rota.Endpoint {
	for _, x := range s.Spec.Ports {
		if p := portOf(x); slices.Contains(neededByNodes, p) && !slices.Contains(g.source.NodePorts, p.number) {
			g.notices.warn(s, "PortNeededByNodes", "the Service gets no address, because the nodes need port %d themselves: use another port, or allow this one with `node_ports:` of the source", p.number)
			return []rota.Endpoint{}
		}
	}
	var taken []string
	endpoints = slices.DeleteFunc(endpoints, func(e rota.Endpoint) bool {
		p, ok := g.take(s, e.Address)
		if !ok && len(taken) < 5 {
			taken = append(taken, fmt.Sprintf("port %d/%s at %s belongs to %s", p.number, p.protocol, p.address, g.owner[p]))
		}
		return !ok
	})
	if len(taken) > 0 {
		g.notices.warn(s, "PortTaken", "the Service does not get the addresses of all its nodes: %s. Use another port, or other nodes with the annotation %s.", strings.Join(taken, ", "), AnnotationNodes)
	}
	return endpoints
}
