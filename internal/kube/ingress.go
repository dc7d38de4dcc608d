package kube

import (
	"cmp"
	"net/netip"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/rota-dns/rota/internal/rota"
)

// webPorts are the ports of web servers, by which the Service of an ingress controller is recognized.
var webPorts = []uint16{80, 443}

// ingress adds the names of an Ingress.
func (t *translation) ingress(i *networkingv1.Ingress) {
	var hosts []string
	for _, r := range i.Spec.Rules {
		hosts = append(hosts, r.Host)
	}
	for _, x := range i.Spec.TLS {
		hosts = append(hosts, x.Hosts...)
	}
	names := t.reader.hostnames(i, hosts...)
	if len(names) == 0 {
		return
	}
	var status []string
	for _, x := range i.Status.LoadBalancer.Ingress {
		status = append(status, cmp.Or(x.IP, x.Hostname))
	}
	c := t.webClaim(i, names, status, webPorts)
	for _, n := range names {
		c.backends = ingressBackends(i, n.Short())
		t.claim(i, n, c)
	}
}

// ingressBackends returns the backends of the rules for a host; if there are none, the default backend, or else those of all rules.
func ingressBackends(i *networkingv1.Ingress, host string) []backend {
	of := func(b *networkingv1.IngressBackend, root bool) backend {
		if b.Service == nil {
			return backend{root: root}
		}
		return backend{objectKey{serviceLabel, i.Namespace, b.Service.Name}, root}
	}
	var exact, wider, others []backend
	for _, r := range i.Spec.Rules {
		to := &others
		if r.Host == host {
			to = &exact
		} else if r.Host == "" || covers(r.Host, host) {
			to = &wider
		}
		if r.HTTP != nil {
			for _, p := range r.HTTP.Paths {
				*to = append(*to, of(&p.Backend, p.Path == "/" || p.Path == ""))
			}
		}
	}
	switch {
	case len(exact) > 0:
		return exact
	case len(wider) > 0:
		return wider
	case i.Spec.DefaultBackend != nil:
		return []backend{of(i.Spec.DefaultBackend, true)}
	}
	return others
}

// webClaim returns the claim for names of an Ingress or a Gateway. It has the addresses of the controller's Service, which the controller
// copies into the status of the object. These addresses only say which Service it is, so that the names change together with the Service and not some
// seconds later.
func (t *translation) webClaim(o object, names []rota.Name, status []string, ports []uint16) claim {
	to, annotated := t.reader.annotatedTargets(o)
	if !annotated {
		to = t.reader.statusTargets(status)
	}
	var c claim
	if s := cmp.Or(t.serviceAt(to.addresses, ports), t.serviceAt(to.addresses, webPorts)); s != nil && !annotated {
		c = t.claimOfService(s)
	} else if c = t.claimOfTargets(to, t.checks.direct(o, names, ports[0])); c.unknown && !annotated {
		t.notices.inform(o, "NoAddress", "its controller has written no address into its status, so its names stay as they are, and new ones wait")
	}
	c.service.TTL = t.reader.ttl(o, names)
	return c
}

// serviceAt returns the first Service of type LoadBalancer with one of the addresses and one of the ports. There is only one unless clients use nodePorts.
func (t *translation) serviceAt(at []serving, ports []uint16) *namedService {
	for _, p := range ports {
		for _, s := range t.byTCPPort[p] {
			if slices.ContainsFunc(s.endpoints, func(e rota.Endpoint) bool {
				_, found := slices.BinarySearchFunc(at, e.Address, func(s serving, a netip.Addr) int { return s.address.Compare(a) })
				return found
			}) {
				return s
			}
		}
	}
	return nil
}
