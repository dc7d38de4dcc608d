package kube

import (
	"cmp"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// attachment connects one host name of a route with a listener.
type attachment struct {
	route    *gatewayRoute
	host     string // as in the route; empty: any
	parent   *parent
	listener *listener
	port     uint16 // at which clients reach the listener
	obstacle obstacle

	parentKey objectKey
	fault     *condition  // why the listener does not work; nil if it does, or if its controller does not say
	refused   []reference // by the controller
}

// overlaps reports whether the listener takes any request for the route's host name.
func (a *attachment) overlaps() bool {
	return a.host == "" || commonHost(a.listener.Hostname, a.host) != ""
}

// getsRequests reports whether clients try to reach the route at this listener. Controllers reject the routes of a
// broken listener, but browsers do not fall back from HTTPS to HTTP.
func (a *attachment) getsRequests() bool {
	if a.fault == nil {
		return a.overlaps() && a.obstacle.kind == noObstacle
	}
	isAnswered := a.obstacle.kind == noObstacle || a.obstacle.kind == rejected
	return a.overlaps() && isAnswered && !a.parent.selectsNoRoute(a.listener)
}

// route claims the names of a route. Its rules also count for the names of other objects, even if it asks for none.
func (t *translation) route(r *gatewayRoute) {
	attachments, why := t.attach(r)
	for _, a := range attachments {
		if a.getsRequests() {
			host := commonHost(a.listener.Hostname, a.host)
			t.attached[host] = append(t.attached[host], a)
		}
	}
	names := t.reader.hostnames(r, t.routeHosts(r, attachments, why)...)
	if len(names) == 0 {
		return
	}
	if why.kind == notSelected {
		t.notices.inform(r, "NotSelected", "its names are not published, because %s", why.text)
		return
	}
	if slices.ContainsFunc(attachments, func(a attachment) bool { return a.obstacle.kind == noObstacle }) {
		t.warnOfStatus(r, attachments) // the other routes get the notices of claimUnattached
	}
	slices.SortStableFunc(attachments, workingFirst) // the default check uses the port of the first listener
	own := []*webSettings{t.webSettings(r)}
	for _, n := range names {
		var serving []*parent
		for _, a := range attachments {
			serves := a.obstacle.kind == noObstacle && covers(a.listener.Hostname, n.Short())
			if serves && !slices.Contains(serving, a.parent) {
				serving = append(serving, a.parent)
				settings := slices.Concat(own, a.parent.settings)
				t.claimBehindProxy(n, &webClaim{proxy: a.parent.proxy, port: a.port, settings: settings, names: names}, application{})
			}
		}
		if len(serving) == 0 {
			t.unattached[n] = append(t.unattached[n], claim{object: r, obstacle: why, web: &webClaim{settings: own}})
			t.claimUnattached(r, n, why)
		}
	}
}

func workingFirst(a, b attachment) int {
	return rota.OneIf(a.fault != nil) - rota.OneIf(b.fault != nil)
}

// attach returns the listeners that a route refers to, whether they have accepted it or not. why applies to the names
// of the route that none of them serves.
func (t *translation) attach(r *gatewayRoute) (out []attachment, why obstacle) {
	for _, ref := range r.Spec.ParentRefs {
		p := t.parentOf(ref)
		obstacleOf := func(status conditions) obstacle {
			return cmp.Or(p.obstacle, acceptanceObstacle(status.get(acceptedType), keyOf(r), ref.key()))
		}
		for i := range p.listeners {
			l := &p.listeners[i]
			if !l.takes(r, ref) {
				continue
			}
			status := r.statusAt(ref, l)
			a := attachment{
				route: r, parent: p, parentKey: ref.key(), listener: l, port: p.proxy.clientPort(l),
				obstacle: obstacleOf(status), fault: p.faultOf(l), refused: t.refusedReferences(r, status),
			}
			for _, a.host = range r.hosts() {
				out = append(out, a)
			}
		}
		noListener := obstacle{rejected, "no listener of " + ref.key().String() + " allows this route and this host name"}
		if o := cmp.Or(obstacleOf(r.statusAt(ref, nil)), noListener); o.kind > why.kind {
			why = o
		}
	}
	return out, cmp.Or(why, obstacle{notSelected, "the route has no parentRefs"})
}

// routeHosts returns the host names that a route asks for. Listeners narrow its wildcards, and give their own host
// names to a route that has none. While the listeners are unknown, the route asks for the names that it had.
func (t *translation) routeHosts(r *gatewayRoute, attachments []attachment, why obstacle) (hosts []string) {
	listenersUnknown := len(attachments) == 0 || why.hidesParent()
	for _, own := range r.hosts() {
		before := len(hosts)
		for _, a := range attachments {
			if a.host != own {
				continue
			}
			if host := commonHost(a.listener.Hostname, own); host != "" {
				hosts = append(hosts, host)
			}
		}
		for _, n := range t.oldNames[keyOf(r)] {
			if listenersUnknown && covers(own, n.Short()) {
				hosts = append(hosts, n.Short())
			}
		}
		if len(hosts) == before {
			hosts = append(hosts, own)
		}
	}
	return hosts
}

// claimUnattached notes that an object asks for a name that no Gateway serves for it. Such a claim can keep a name
// that exists, but cannot create one.
func (t *translation) claimUnattached(o object, n rota.Name, why obstacle) {
	if t.before[n] != nil {
		t.claim(o, n, claim{unknown: true, obstacle: why})
	}
	if why.kind == parentAwaited {
		t.undecided[o] = true
	}
	tell := t.notices.inform // every new route is unattached for a moment
	inAnnotation := slices.ContainsFunc(words(o.GetAnnotations()[AnnotationHostname]), func(host string) bool {
		asked, err := parseHostname(host)
		return err == nil && asked == n
	})
	if inAnnotation || why.kind == parentUnread {
		tell = t.notices.warn
	}
	tell(o, "NotAccepted", "%s gets no addresses from this object, because %s", n.Short(), why.text)
}

// isRejectedAt reports whether a Gateway with the addresses of a proxy has rejected a route.
func (t *translation) isRejectedAt(r *gatewayRoute, p *proxy) bool {
	return slices.ContainsFunc(r.Spec.ParentRefs, func(ref parentRef) bool {
		at := t.parentOf(ref).proxy
		answer := acceptanceObstacle(r.statusAt(ref, nil).get(acceptedType), keyOf(r), ref.key())
		return at != nil && at.id == p.id && answer.kind == rejected
	})
}

// attachedAt returns the accepted routes that get requests for a host at the addresses of a proxy.
func (t *translation) attachedAt(p *proxy, host string) (out []attachment) {
	for _, pattern := range patternsFor(host) {
		for _, a := range t.attached[pattern] {
			if a.parent.proxy.id == p.id {
				out = append(out, a)
			}
		}
	}
	return out
}

// patternsFor returns the host names of the Gateway API that match a host: first the host itself, and last "" for any.
func patternsFor(host string) []string {
	patterns := []string{host}
	for rest := host; strings.Contains(rest, "."); {
		_, rest, _ = strings.Cut(rest, ".")
		patterns = append(patterns, "*."+rest)
	}
	return append(slices.Compact(patterns), "")
}

// watchesAllRoutes reports whether the configuration lets rota read every route of the cluster.
func (in *input) watchesAllRoutes() bool {
	isLeftOut := func(k kind) bool { return k.group == gatewayGroup && !k.isNeeded(in.source) }
	return len(in.source.Namespaces) == 0 && !slices.ContainsFunc(kinds, isLeftOut)
}

// hasUnreadGatewayKinds reports whether rota still waits for objects of the Gateway API. After each start, it also
// waits a few seconds for kinds whose CRD is missing.
func (c *cluster) hasUnreadGatewayKinds() bool {
	for p := range c.unread {
		if p.isOfGatewayAPI() {
			return true
		}
	}
	return false
}
