package kube

import (
	"cmp"

	networkingv1 "k8s.io/api/networking/v1"
)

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
	w := &webClaim{settings: []*webSettings{t.webSettings(i)}, names: names}
	w.proxy, w.port = t.ingressProxy(i, status)
	for _, n := range names {
		t.claimBehindProxy(n, w, ingressBackends(i, n.Short())...)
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
		} else if covers(r.Host, host) {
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
