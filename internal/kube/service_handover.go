package kube

import (
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rota-dns/rota/internal/rota"
)

// kube-proxy accepts connections only at the addresses in the status of a Service. So an address is added to the status first and then to the DNS
// names. It is removed from the names first, and from the status when no client has it in a cache any more.

const (
	proxySyncTime = 2 * time.Second // until kube-proxy has rules for a new address; by default it writes them at most once a second
	publishTime   = 5 * time.Second // until all name servers have a change
)

// statusAddress is an address in the status of a Service.
type statusAddress struct {
	service objectKey
	address netip.Addr
}

func statusAddresses(s *corev1.Service) (out []netip.Addr) {
	for _, x := range s.Status.LoadBalancer.Ingress {
		if a, err := netip.ParseAddr(x.IP); err == nil {
			out = append(out, a)
		}
	}
	return out
}

// statusTimes has the time since which each address is in a status. It is nil before the first update.
type statusTimes map[statusAddress]time.Time

// update returns the addresses that kube-proxy may not know yet. At the first call there are none.
func (times *statusTimes) update(services []*corev1.Service, now time.Time) (recent map[statusAddress]bool) {
	next, recent := make(statusTimes, len(*times)), map[statusAddress]bool{}
	for _, s := range services {
		for _, a := range statusAddresses(s) {
			k := statusAddress{keyOf(s), a}
			since, known := (*times)[k]
			if !known && *times != nil {
				since = now
			}
			if next[k] = since; now.Sub(since) < proxySyncTime {
				recent[k] = true
			}
		}
	}
	*times = next
	return recent
}

// accepting returns the addresses at which kube-proxy accepts connections for a Service.
func (t *translation) accepting(s *corev1.Service) map[netip.Addr]bool {
	out := map[netip.Addr]bool{}
	for _, a := range statusAddresses(s) {
		out[a] = !t.cluster.recent[statusAddress{keyOf(s), a}]
	}
	return out
}

// withFormer adds former endpoints of a Service. One whose node can pass connections on stays while it is in the status, and drains when it is replaced.
// With the policy Local, one whose pods are not ready stays as unready: that is a failure, which the limit on removals must not take for an edit.
func (t *translation) withFormer(s *corev1.Service, now []rota.Endpoint, old *rota.Service, checks []rota.Use) []rota.Endpoint {
	inStatus, out := statusAddresses(s), slices.Clone(now)
	local := s.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal
	for _, e := range old.Endpoints {
		n := t.nodes.nodeOf(&e)
		if _, stays := slices.BinarySearchFunc(now, e, byAddress); stays || n == nil || !n.ready || !slices.Contains(n.all, e.Address) {
			continue
		}
		successors := slices.DeleteFunc(slices.Clone(now), func(x rota.Endpoint) bool { return x.Address.Is4() != e.Address.Is4() })
		hasPod, serves := t.nodes.podsOn(s, n)
		switch e.Checks = checks; {
		case len(successors) == 0:
			continue
		case local && hasPod && !serves && n.barred == "":
			e.Conditions = rota.Conditions{Unready: true}
		case slices.Contains(inStatus, e.Address) && (serves || !local):
			e.Conditions = rota.Conditions{Draining: e.Conditions.Draining || t.isReplaced(s, e.Address, successors)}
			t.cluster.waits = t.cluster.waits || !e.Conditions.Draining
			if byPort := t.checks.clientCheck(s, &e); local && t.cluster.inside && !t.checks.choseChecks(s) && byPort != nil {
				e.Checks = byPort // the healthCheckNodePort fails while the last pod terminates and still serves
			}
		default:
			continue
		}
		out = append(out, e)
	}
	slices.SortFunc(out, byAddress)
	return out
}

// withHeld adds the former endpoints of a Service that have failed, as unready, until their min_hold is over. Otherwise a node that loses its pods and gets new
// ones would be a new endpoint, which has no hold.
func (t *translation) withHeld(now []rota.Endpoint, old *rota.Service, checks []rota.Use) []rota.Endpoint {
	out := slices.Clip(now)
	for _, e := range old.Endpoints {
		if _, stays := slices.BinarySearchFunc(now, e, byAddress); stays {
			continue
		}
		if n := t.nodes.nodeOf(&e); n != nil && n.barred == "" && slices.Contains(n.all, e.Address) && t.isHeld(old, e.Address) {
			e.Checks, e.Conditions, t.cluster.waits = checks, rota.Conditions{Unready: true}, true
			out = append(out, e)
		}
	}
	if len(out) > len(now) {
		slices.SortFunc(out, byAddress)
	}
	return out
}

// isHeld reports whether min_hold would delay the return of an address to the status or to a name of a Service.
func (t *translation) isHeld(status *rota.Service, a netip.Addr) bool {
	return slices.ContainsFunc(t.cluster.state.Catalog().NamesOf(status.Name), func(n rota.Name) bool {
		answer := t.cluster.state.Selection(n)
		if answer == nil {
			return false
		}
		m := answer.Candidate(a)
		if m == nil || m.Left.IsZero() {
			return false
		}
		minHold := t.source.Service.Safety.MinHold
		if n == status.Name {
			minHold = status.Safety.MinHold
		}
		from, length := m.Delay(minHold)
		return t.cluster.now.Before(from.Add(length))
	})
}

// isReplaced reports whether a successor accepts connections, and is up in the answer of each name that has the former address.
func (t *translation) isReplaced(s *corev1.Service, former netip.Addr, successors []rota.Endpoint) bool {
	accepting := t.accepting(s)
	successors = slices.DeleteFunc(successors, func(e rota.Endpoint) bool { return !accepting[e.Address] || t.nodes.nodeOf(&e).drained })
	for _, n := range t.cluster.state.Catalog().NamesOf(serviceName(t.source, s.Namespace, s.Name)) {
		answer := t.cluster.state.Selection(n)
		serves := func(a netip.Addr) bool {
			m := answer.Candidate(a)
			return m != nil && m.Serves() && m.Health == rota.Up
		}
		if answer != nil && serves(former) && !slices.ContainsFunc(successors, func(e rota.Endpoint) bool { return serves(e.Address) }) {
			return false
		}
	}
	return len(successors) > 0
}

// markPending marks the endpoints of names at which kube-proxy accepts no connections yet.
func (t *translation) markPending(s *corev1.Service, endpoints []rota.Endpoint) {
	accepting := t.accepting(s)
	for i := range endpoints {
		endpoints[i].Conditions.Pending = !accepting[endpoints[i].Address]
	}
}

// drainAfterNames lets an address drain in the status only when it has left all names. A name keeps it while no other one can serve, and the TTL counts
// from the last answer.
func (t *translation) drainAfterNames(status *rota.Service) {
	for i := range status.Endpoints {
		e := &status.Endpoints[i]
		if e.Conditions.Draining && slices.ContainsFunc(t.cluster.state.Catalog().NamesOf(status.Name)[1:], func(n rota.Name) bool {
			return slices.Contains(t.cluster.state.Records(n).Addresses(), e.Address)
		}) {
			e.Conditions.Draining, t.cluster.waits = false, true
		}
	}
}

// delayRemovals lets the status of a Service keep addresses for the TTL of a name that has them. The status also needs all addresses among which the
// name chooses.
func (t *translation) delayRemovals(service rota.Name, ttl uint32) {
	if s := t.served[service]; s != nil && s.needsStatus {
		v := &t.out[s.index]
		v.RemovalDelay, v.Policy = max(v.RemovalDelay, time.Duration(ttl)*time.Second+publishTime), rota.Policy{}
	}
}
