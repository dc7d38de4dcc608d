package kube

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"k8s.io/apimachinery/pkg/labels"
)

// parent is a Gateway or a ListenerSet, to whose listeners routes attach.
type parent struct {
	listeners []listener
	statuses  []listenerStatus
	proxy     *proxy         // may be nil if there is an obstacle
	settings  []*webSettings // its own, and for a ListenerSet then those of its Gateway
	obstacle  obstacle
}

// obstacle says why an object cannot give addresses to a name now. The zero value means that it can.
type obstacle struct {
	kind obstacleKind
	text string // the cause and what to do, as the end of a sentence
}

// obstacleKind is ordered: if no parent serves a route, the obstacle with the highest kind applies to the route.
type obstacleKind int

const (
	noObstacle    obstacleKind = iota
	notSelected                // the configuration leaves the Gateway out, so its routes ask for no names
	rejected                   // the controller has set Accepted to False
	parentMissing              // the parent does not exist, or is of an unknown kind
	notAttached                // the parent's controller has not answered, or has not applied its latest change
	parentAwaited              // the API server has not yet answered the first request for the parent
	parentUnread               // rota cannot read the parent
	noAddress                  // the controller has written no address into the status
)

// hidesParent reports whether rota does not know the parent, which may exist and serve the route.
func (o obstacle) hidesParent() bool { return o.kind == parentAwaited || o.kind == parentUnread }

// acceptanceObstacle returns the obstacle that follows from the condition Accepted of a route or a ListenerSet.
func acceptanceObstacle(c condition, child, parent objectKey) obstacle {
	switch {
	case c.isTrue():
		return obstacle{}
	case c.Reason == notProgrammedReason:
		return obstacle{notAttached, fmt.Sprintf("%s could not apply its latest change; see the status of that object", parent)}
	case c.isFalse():
		const text = "%s has rejected %s with the reason %q; see the status of that object"
		return obstacle{rejected, fmt.Sprintf(text, parent, child, short(c.Reason))}
	}
	return obstacle{notAttached, fmt.Sprintf("%s has not accepted %s yet; check that its controller runs", parent, child)}
}

// gateways adds the names of Gateways, ListenerSets and routes.
func (t *translation) gateways() {
	for _, g := range oldestFirst(t.cluster.gateways) {
		t.addParent(g, t.readGateway(g))
	}
	for _, s := range oldestFirst(t.cluster.listenerSets) {
		t.addParent(s, t.readListenerSet(s))
	}
	for _, r := range oldestFirst(t.cluster.routes) {
		t.route(r)
	}
}

func (t *translation) readGateway(g *gateway) *parent {
	if key := t.gatewayFilter(g); key != "" {
		text := fmt.Sprintf("%s does not match `%s:` of discover %q", keyOf(g), key, t.source.Name)
		return &parent{obstacle: obstacle{notSelected, text}}
	}
	return &parent{
		listeners: g.Spec.Listeners,
		statuses:  g.Status.Listeners,
		proxy:     t.gatewayProxy(g),
		settings:  []*webSettings{t.webSettings(g)},
	}
}

// gatewayFilter returns the key of the configuration that leaves a Gateway out, or "".
func (in *input) gatewayFilter(g *gateway) string {
	namesIt := func(pattern string) bool {
		ok, _ := path.Match(pattern, g.Namespace+"/"+g.Name) // the configuration refuses malformed patterns
		return ok
	}
	switch s := in.source; {
	case len(s.GatewayClasses) > 0 && !slices.Contains(s.GatewayClasses, g.Spec.GatewayClassName):
		return "gateway_classes"
	case !in.selectors.gateways.Matches(labels.Set(g.Labels)):
		return "gateway_selector"
	case len(s.Gateways) > 0 && !slices.ContainsFunc(s.Gateways, namesIt):
		return "gateways"
	}
	return ""
}

func (t *translation) readListenerSet(s *listenerSet) *parent {
	g := t.parentOf(s.Spec.ParentRef)
	if g.obstacle.kind != noObstacle {
		return g
	}
	return &parent{
		listeners: s.Spec.Listeners,
		statuses:  s.Status.Listeners,
		proxy:     t.withAnnotatedTargets(g.proxy, s),
		settings:  append([]*webSettings{t.webSettings(s)}, g.settings...),
		obstacle:  acceptanceObstacle(s.Status.Conditions.get(acceptedType), keyOf(s), s.Spec.ParentRef.key()),
	}
}

// parentOf returns the parent that a reference names. If there is none, the result has only an obstacle.
func (t *translation) parentOf(ref parentRef) *parent {
	key := ref.key()
	missing := func(kind obstacleKind, why string) *parent {
		return &parent{obstacle: obstacle{kind, key.String() + " " + why}}
	}
	switch {
	case ref.Kind == serviceType:
		return missing(notSelected, "is a parent in a service mesh, and not a Gateway")
	case ref.Group != gatewayGroup || key.kind != gatewayLabel && key.kind != listenerSetLabel:
		return missing(parentMissing, "is of a kind that rota does not read; use a Gateway or ListenerSet of "+gatewayGroup)
	case !t.watches(key.namespace):
		return missing(notSelected, fmt.Sprintf("is not in `namespaces:` of discover %q", t.source.Name))
	case t.cluster.isAwaited(key.kind, key.namespace):
		return missing(parentAwaited, "has not been read yet")
	case t.cluster.isUnread(key.kind, key.namespace):
		return missing(parentUnread, "cannot be read; allow rota to list and watch "+kindOf(key.kind).plural)
	case t.parents[key] == nil:
		return missing(parentMissing, "was not found; create it, or correct the reference")
	}
	return t.parents[key]
}

// addParent lets routes find a Gateway or a ListenerSet, and claims the names in its annotation.
func (t *translation) addParent(o object, p *parent) {
	t.parents[keyOf(o)] = p
	if p.obstacle.kind == notSelected {
		t.notices.inform(o, "NotSelected", "its names and routes are not published, because %s", p.obstacle.text)
		return
	}
	names := t.reader.hostnames(o)
	for _, n := range names {
		if p.obstacle.kind != noObstacle {
			t.claimUnattached(o, n, p.obstacle)
			continue
		}
		t.claimBehindProxy(n, &webClaim{proxy: p.proxy, port: p.portFor(n.Short()), settings: p.settings, names: names}, application{})
	}
}

// portFor returns the port at which clients reach the first listener for a host. Listeners for HTTP come first.
func (p *parent) portFor(host string) uint16 {
	var other uint16
	for i := range p.listeners {
		switch l := &p.listeners[i]; {
		case l.forWeb() && covers(l.Hostname, host):
			return p.proxy.clientPort(l)
		case l.forWeb() || l.usesTLS():
			other = cmp.Or(other, p.proxy.clientPort(l))
		}
	}
	return cmp.Or(other, httpPort)
}
