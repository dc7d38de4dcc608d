package kube

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// An address serves a host if an ordinary request for the host reaches a working application there. This file decides
// that for the claims of one name.

// verdict says how well the addresses of a claim serve its name.
type verdict struct {
	unready  bool // the backends fail
	drains   bool // no route serves the name
	inDoubt  bool // see doubtLabel; only shareAll sets it
	coverage coverage
}

func (v verdict) works() bool { return !v.unready && v.coverage != coversNothing }

// servesRoot reports whether an address can replace the addresses of its cluster that have only special paths, as when
// an Ingress for /api is left at the old controller. Other clusters cannot, because their / may be a page for outages.
func (v verdict) servesRoot() bool { return v.works() && v.coverage == coversRoot }

// verdicts returns the verdict for each of the claims that give a name its addresses.
func (t *translation) verdicts(n rota.Name, parts, owners []claim) []verdict {
	out := make([]verdict, len(parts))
	byProxy := map[string]verdict{} // a host may have hundreds of routes at one Gateway
	for i := range parts {
		c := &parts[i]
		v, known := byProxy[c.proxyID()]
		if !known {
			v = t.verdictOf(n, c, neighborsOf(c, parts, owners), parts)
		}
		if c.web != nil {
			byProxy[c.proxyID()] = v
		}
		out[i] = v
	}
	return out
}

// verdictOf judges the addresses of one claim. Missing pods count at once. A fault of the configuration counts only if it
// lasts, and if no check would notice it.
func (t *translation) verdictOf(n rota.Name, c *claim, neighbors []*claim, parts []claim) verdict {
	noPods, brokenBackends := t.judgeBackends(n, c, decidingRules(c, neighbors, parts))
	certain := verdict{unready: c.unready || noPods, drains: c.drains}
	inferred := verdict{unready: certain.unready || brokenBackends, drains: c.drains || c.unrouted, coverage: coversNothing}
	if !inferred.drains {
		inferred.coverage = t.coverageAt(n, c, neighbors)
	}
	if !inferred.drains && inferred.coverage == coversNothing && c.isCheckedAtBrokenRule(n) {
		inferred.coverage = coversUnknown
		if !c.listenerFails { // which has its own warning
			t.notices.warn(c.object, "NoBackend", "requests for %s may fail, because their rule has no backend", n.Short())
		}
	}
	hasFault := brokenBackends || inferred.coverage == coversNothing
	if !hasFault || c.drains || t.faultCounts(n, c) {
		return inferred
	}
	certain.coverage = t.lastCoverage(n, c)
	return certain
}

// proxyID is equal for the claims at one Gateway, and for those at one ingress controller.
func (c *claim) proxyID() string {
	if c.web == nil {
		return ""
	}
	return c.web.proxy.id
}

// neighborsOf returns a claim and the Ingresses and routes that serve its name at the same addresses. An Ingress
// without an address is a neighbor of the other Ingresses, because a controller may clear a status while it restarts.
func neighborsOf(c *claim, parts, owners []claim) []*claim {
	out := []*claim{c}
	if c.key.kind == serviceLabel {
		return out
	}
	for i := range parts {
		if x := &parts[i]; x != c && x.web != nil && sameAddresses(&c.service, &x.service) {
			out = append(out, x)
		}
	}
	for i := range owners {
		x := &owners[i]
		areIngresses := x.key.kind == ingressLabel && c.key.kind == ingressLabel
		if areIngresses && x.unknown && x.key != c.key {
			out = append(out, x)
		}
	}
	return out
}

// decidingRules returns the rules of which one must work: those for / at the claim's own proxy, or else those for / at
// its addresses, or else all rules there. A proxy without any rule, such as one that only redirects, depends on the
// application behind the other proxies.
func decidingRules(c *claim, neighbors []*claim, parts []claim) []forwarding {
	var ownRoots, roots, others []forwarding
	for _, x := range neighbors {
		for _, f := range x.rules {
			switch {
			case !f.root:
				others = append(others, f)
			case x.proxyID() == c.proxyID():
				ownRoots = append(ownRoots, f)
			default:
				roots = append(roots, f)
			}
		}
	}
	for _, rules := range [][]forwarding{ownRoots, roots, others} {
		if len(rules) > 0 {
			return rules
		}
	}
	if c.web == nil {
		return nil
	}
	for i := range parts {
		roots = append(roots, immutable.Filter(parts[i].rules, func(f forwarding) bool { return f.root })...)
	}
	return roots
}

// judgeBackends reports whether all deciding rules of a claim lack pods, or whether all fail for any reason that no check
// would notice. If objects cannot be read, the claim is as it was.
func (t *translation) judgeBackends(n rota.Name, c *claim, rules []forwarding) (noPods, broken bool) {
	if len(rules) == 0 { // the application's route may belong to a parent that rota may not read
		unread := immutable.Filter(t.claims[n], func(x claim) bool { return x.obstacle.hidesParent() })
		rules = applicationOfRoutes(n, unread, c.key.namespace).rules
	}
	isUnread := func(b backend) bool { return t.cluster.isUnread(serviceLabel, b.service.namespace) }
	hasUnreadBackend := func(f forwarding) bool { return slices.ContainsFunc(f.backends, isUnread) }
	if c.object == nil || slices.ContainsFunc(rules, hasUnreadBackend) {
		old := t.before[n]
		return old != nil && isAllUnready(old), false
	}
	for _, f := range rules {
		t.warnOfBackends(n.Short(), f)
	}
	withPods := immutable.Filter(rules, func(f forwarding) bool { return !t.lacksPods(f) })
	if len(withPods) == 0 {
		return len(rules) > 0, false
	}
	mayWork := func(f forwarding) bool { return !t.fails(f) || t.isCheckedAtBackends(n, c, f) }
	return false, !slices.ContainsFunc(withPods, mayWork)
}

// coverageAt returns what the addresses of a claim serve of its name.
func (t *translation) coverageAt(n rota.Name, c *claim, neighbors []*claim) coverage {
	if c.unknown {
		return t.lastCoverage(n, c)
	}
	out := t.seenCoverage(n, c, neighbors)
	if out.isLimited() && !c.listenerFails && t.defersToUnreadKinds(n, c) {
		return t.lastCoverage(n, c)
	}
	return out
}

// defersToUnreadKinds reports whether the addresses of a claim keep their last coverage, because an Ingress or a route
// that rota has not read may serve / there.
//
// An address that is new to the name has no clients to keep, so it is judged by the objects already read. For example,
// the address of an ACME solver would otherwise get clients while rota waits for a kind whose CRD is missing. That
// does not apply after a failed request, because a missing permission could keep a working address out for ever.
func (t *translation) defersToUnreadKinds(n rota.Name, c *claim) bool {
	isNew := len(t.lastEndpoints(n, c)) == 0
	for p := range t.cluster.unread {
		mayServeRoot := p.isOfGatewayAPI() || p.has(ingressLabel, c.key.namespace)
		hasFailed := !t.cluster.awaited[p]
		if mayServeRoot && (hasFailed || !isNew) {
			return true
		}
	}
	return false
}

// seenCoverage is coverageAt according to the objects that rota has read.
func (t *translation) seenCoverage(n rota.Name, c *claim, neighbors []*claim) coverage {
	out := coversNothing
	for _, x := range neighbors {
		out = wider(out, x.coverage)
	}
	if out.isLimited() && t.hasForeignRoot(n, c) {
		return coversUnknown
	}
	return out
}

// hasForeignRoot reports whether an Ingress that does not own a name serves / at the addresses of a claim, as when teams
// divide a host by its paths. rota does not judge the backends of that Ingress, so it does not know whether / works.
func (t *translation) hasForeignRoot(n rota.Name, c *claim) bool {
	return !c.listenerFails && slices.ContainsFunc(t.claims[n], func(x claim) bool {
		servesRoot := x.key.kind == ingressLabel && x.coverage == coversRoot
		return servesRoot && !x.unknown && sameAddresses(&c.service, &x.service)
	})
}

// drainFailingParts lets the clients of a name that is not shared use the Gateways that work, if its route has several.
func drainFailingParts(parts []claim, verdicts []verdict) {
	if !slices.ContainsFunc(verdicts, verdict.works) {
		return
	}
	hasRoot := slices.ContainsFunc(verdicts, verdict.servesRoot)
	for i, own := range verdicts {
		yields := own.coverage == coversSome && hasRoot
		if own.works() && !yields {
			continue
		}
		v := &parts[i].service
		v.Endpoints, v.ByName = slices.Clone(v.Endpoints), slices.Clone(v.ByName)
		for _, all := range [][]rota.Endpoint{v.Endpoints, v.ByName} {
			for j := range all {
				all[j].Conditions.Draining = true
			}
		}
	}
}

// forwarding is a rule of a route or a path of an Ingress, which divides its requests among backends.
type forwarding struct {
	from     object // nil for the name of a Service
	backends []backend
	root     bool        // it serves the path /
	path     ingressPath // only for an Ingress
}

// backend is a Service to which requests go.
type backend struct {
	service objectKey                       // without a name: it is no Service
	port    networkingv1.ServiceBackendPort // zero: any
	weight  int64
	refused bool // the controller cannot use it

	mayNameTargetPort bool // as the Ingresses of ingress-nginx may
	isAction          bool // of the load balancer controller of AWS, such as a redirect
}

// noReadyPod is the only fault of a backend that is no mistake in an object.
const noReadyPod = "has no ready pod"

// fails reports whether more than half of the weight of a rule is dead. A rule without any weight serves nobody.
func (t *translation) fails(f forwarding) bool {
	dead, all := f.weightOf(t.isDead)
	return all == 0 || 2*dead > all
}

func (t *translation) isDead(b backend) bool { return b.refused || t.faultOfBackend(b) != "" }

// lacksPods reports whether a rule would fail even without a mistake in its objects.
func (t *translation) lacksPods(f forwarding) bool {
	dead, all := f.weightOf(func(b backend) bool { return t.faultOfBackend(b) == noReadyPod })
	return 2*dead > all
}

// weightOf returns the weight of the selected backends of a rule, and that of all.
func (f forwarding) weightOf(selects func(backend) bool) (selected, all int64) {
	for _, b := range f.backends {
		all += b.weight
		if selects(b) {
			selected += b.weight
		}
	}
	return selected, all
}

// warnOfBackends says why requests for a host may fail at a rule. An application without any pod may be intended, so that
// causes no Event.
func (t *translation) warnOfBackends(host string, f forwarding) {
	const reason = "BackendBroken"
	used := immutable.Filter(f.backends, func(b backend) bool { return b.weight > 0 })
	if len(used) == 0 {
		t.notices.warn(f.from, reason, "requests for %s fail, because all backends have the weight 0; raise a weight", host)
	}
	hasPods := slices.ContainsFunc(used, func(b backend) bool { return t.faultOfBackend(b) != noReadyPod })
	for _, b := range used {
		if why := t.faultOfBackend(b); why != "" && hasPods {
			const form = "requests for %s may fail at %s, which %s; repair or replace this backend"
			t.notices.warn(f.from, reason, form, host, b.service, why)
		}
	}
}

// visibleService returns a Service whose pods rota can judge, or nil.
func (t *translation) visibleService(k objectKey) *corev1.Service {
	if s := t.services[k]; s != nil && s.Spec.Type != corev1.ServiceTypeExternalName {
		return s
	}
	return nil
}

// faultOfBackend says why a backend cannot serve. It returns "" if the backend can serve, or if rota cannot know that.
func (t *translation) faultOfBackend(b backend) string {
	k := b.service
	switch {
	case k.name == "" || !t.watches(k.namespace) || t.cluster.isUnread(serviceLabel, k.namespace):
		return ""
	case t.services[k] == nil:
		return "does not exist"
	}
	s := t.visibleService(k)
	if s == nil {
		return ""
	}
	if len(t.slices[k]) == 0 { // a new Service; one whose pods are gone keeps an empty EndpointSlice
		return "has no EndpointSlice"
	}
	if !t.hasReadyPod(t.slices[k]) {
		return noReadyPod
	}
	if b.port == (networkingv1.ServiceBackendPort{}) || len(s.Spec.Ports) == 0 {
		return ""
	}
	i := slices.IndexFunc(s.Spec.Ports, b.isAt)
	if i < 0 {
		return "has no port " + b.portText()
	}
	if b.mayNameTargetPort && s.Spec.Ports[i].TargetPort.StrVal == "" {
		return "" // ingress-nginx uses the number if a hand-written EndpointSlice has another name for the port
	}
	withPort := immutable.Filter(t.slices[k], func(x *discoveryv1.EndpointSlice) bool { return hasPort(x, s.Spec.Ports[i].Name) })
	if !t.hasReadyPod(withPort) {
		return "has no ready pod with the targetPort of its port " + b.portText()
	}
	return ""
}

func (b backend) isAt(p corev1.ServicePort) bool {
	byName := b.port.Name != "" && (b.port.Name == p.Name || b.mayNameTargetPort && b.port.Name == p.TargetPort.StrVal)
	byNumber := b.port.Number != 0 && (b.port.Number == p.Port || b.mayNameTargetPort && b.port.Number == p.TargetPort.IntVal)
	return byName || byNumber
}

func (b backend) portText() string {
	if b.port.Name != "" {
		return short(b.port.Name)
	}
	return fmt.Sprint(b.port.Number)
}

// hasPort reports whether the pods of an EndpointSlice serve a port of their Service. They do not if the targetPort is
// a name that they lack.
func hasPort(x *discoveryv1.EndpointSlice, name string) bool {
	return slices.ContainsFunc(x.Ports, func(p discoveryv1.EndpointPort) bool {
		isUnnamed := p.Name == nil || *p.Name == "" // some controllers accept such a port for any name
		return isUnnamed || name == "" || *p.Name == name
	})
}

// hasReadyPod reports whether one of some EndpointSlices has a ready pod. If no node is ready, the control plane is the
// likelier fault, and the pods count as ready.
func (t *translation) hasReadyPod(all []*discoveryv1.EndpointSlice) bool {
	for _, x := range all {
		for i := range x.Endpoints {
			if t.nodes.usable(&x.Endpoints[i], !t.nodes.anyReady) {
				return true
			}
		}
	}
	return false
}

// faultTime is how long a fault of the configuration must last before it moves clients. Kubernetes changes related
// objects one after the other: when a release renames the port of a Service, its EndpointSlice has the old name for a
// moment.
const faultTime = 5 * time.Second

// faultPlace is a DNS name at one proxy.
type faultPlace struct {
	name  rota.Name
	proxy string
	doubt bool // the time is that of a doubt, which moves no clients
}

// faultTimes says since when each place has had a fault without interruption. It is only in memory, so a new leader
// begins these times again.
type faultTimes map[faultPlace]time.Time

// faultCounts notes that the configuration of a claim has a fault now, and reports whether clients should avoid it.
//
// Only addresses that are in use get time. A new address, or one that is out already, has no clients to keep, and would
// attract some for these seconds. For the same reason, a new leader does not bring a broken address back.
func (t *translation) faultCounts(n rota.Name, c *claim) bool {
	isInUse := func(e rota.Endpoint) bool { return !e.Conditions.Unready && !e.Conditions.Draining }
	return t.hasLasted(faultPlace{name: n, proxy: c.proxyID()}, !slices.ContainsFunc(t.lastEndpoints(n, c), isInUse))
}

// doubtCounts notes that the addresses of a claim are in doubt now, and reports whether people should be told. New
// addresses get time too, because the routes of a deployment arrive one after the other.
func (t *translation) doubtCounts(n rota.Name, c *claim) bool {
	isInDoubt := func(e rota.Endpoint) bool { return e.Labels[doubtLabel] == doubtOfRoot }
	wasInDoubt := slices.ContainsFunc(t.lastEndpoints(n, c), isInDoubt)
	return t.hasLasted(faultPlace{name: n, proxy: c.proxyID(), doubt: true}, wasInDoubt)
}

// hasLasted notes that a place has a fault now, and reports whether the fault has lasted for faultTime, or needs no time.
func (t *translation) hasLasted(place faultPlace, needsNoTime bool) bool {
	since, known := t.cluster.faults[place]
	if !known {
		since = t.cluster.now
	}
	t.faults[place] = since
	if needsNoTime || t.cluster.now.Sub(since) >= faultTime {
		return true
	}
	t.cluster.waits = true
	return false
}

// lastEndpoints returns the endpoints that a name had at the addresses of a claim in the last translation.
func (in *input) lastEndpoints(n rota.Name, c *claim) []rota.Endpoint {
	old := in.before[n]
	if old == nil {
		return nil
	}
	current := map[targetKey]bool{}
	for _, e := range slices.Concat(c.service.Endpoints, c.service.ByName) {
		current[targetKey{e.Address, e.Name}] = true
	}
	isCurrent := func(e rota.Endpoint) bool { return current[targetKey{e.Address, e.Name}] }
	return immutable.Filter(slices.Concat(old.Endpoints, old.ByName), isCurrent)
}
