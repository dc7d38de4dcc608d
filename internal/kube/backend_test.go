package kube

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/rota-dns/rota/internal/rota"
)

const (
	mainParent = "namespace: infra, name: main"
	isAccepted = "{type: Accepted, status: 'True'}"
	isRejected = "{type: Accepted, status: 'False', reason: NoMatchingParent}"
	solverPath = "path: {type: Exact, value: /.well-known/acme-challenge/a}"
)

// entry returns an entry of a route's status for the Gateway infra/main.
func entry(ref string, conditions ...string) string {
	return fmt.Sprintf("{parentRef: {%s, %s}, conditions: [%s]}", mainParent, ref, strings.Join(conditions, ","))
}

// routeWithStatus returns the second generation of the route default/web. refs are its references to infra/main.
func routeWithStatus(rules string, refs []string, entries ...string) any {
	var parents []string
	for _, ref := range refs {
		parents = append(parents, "{"+mainParent+", "+ref+"}")
	}
	spec := fmt.Sprintf("hostnames: [shop.lb.test], parentRefs: [%s], rules: [%s]", strings.Join(parents, ","), rules)
	o := gatewayYAML("HTTPRoute", "default/web", spec, "parents: ["+strings.Join(entries, ",")+"]")
	o.SetGeneration(2)
	return o
}

// beside describes the shared name of some objects while a server outside the cluster shares it.
func beside(t *testing.T, objects []any) string {
	x := newInstallation(t)
	x.addStandby()
	c := x.cluster("ams", 1, objects...)
	x.pass(5)
	return x.outcome(c)
}

// outcome returns the last numbers of the name's addresses, and the reasons of a cluster's warnings.
func (x *installation) outcome(c *testCluster) string {
	var reasons []string
	for _, n := range c.notices {
		if !n.normal && !slices.Contains(reasons, n.reason) {
			reasons = append(reasons, n.reason)
		}
	}
	slices.Sort(reasons)
	addresses := strings.ReplaceAll(strings.Trim(fmt.Sprint(x.state.Records(shop).Addresses()), "[]"), "10.0.0.", "")
	return strings.Join(append([]string{addresses}, reasons...), " ")
}

func TestEntriesOfAStatus(t *testing.T) {
	const all, http, https = "", "sectionName: http", "sectionName: https"
	type list = []string
	for name, c := range map[string]struct {
		refs, entries list
		want          string
	}{
		"an added section":         {list{all}, list{entry(http, isAccepted)}, "1"},
		"a missing port":           {list{"port: 443"}, list{entry(all, isAccepted)}, "1"},
		"a section for a port":     {list{"port: 443"}, list{entry(http, isRejected), entry(https, isAccepted)}, "1"},
		"another section's accept": {list{https}, list{entry(http, isAccepted), entry(https, isRejected)}, "9"},
		"another port's accept":    {list{"port: 443"}, list{entry("port: 80", isAccepted), entry(https, isRejected)}, "9"},
		"one entry for two ports":  {list{"port: 80", "port: 443"}, list{entry(all, isAccepted)}, "1"},
		"a leftover entry":         {list{all}, list{entry(http, isRejected), entry(https, isRejected), entry(all, isAccepted)}, "1"},
		"a former controller":      {list{all}, list{entry(all, isRejected), entry(all, isAccepted)}, "1"},
		"another kind of parent":   {list{all}, list{entry("kind: ListenerSet", isAccepted)}, "9"},
		"one of two is rejected":   {list{http, https}, list{entry(http, isAccepted), entry(https, isRejected)}, "1 RouteBroken"},
	} {
		if got := beside(t, gatewayCluster(routeWithStatus(toLive, c.refs, c.entries...))); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestUnresolvedReferences(t *testing.T) {
	to := func(path, backend string) string {
		return fmt.Sprintf("{matches: [{path: {value: %s}}], backendRefs: [{%s}]}", path, backend)
	}
	const live, moves, stays = "name: live, port: 80", "9 RouteBroken", "1 RouteBroken"
	const foreign, docs, bucket = "namespace: team, name: web", "namespace: team, name: docs", "group: a.test, kind: Bucket, name: b"
	const mirrored = "{backendRefs: [{name: live}], filters: [{requestMirror: {backendRef: {namespace: team, name: web}}}]}"
	const filtered = "{backendRefs: [{name: live}], filters: [{extensionRef: {group: a.test, kind: Auth, name: a}}]}"
	for name, c := range map[string]struct{ rules, condition, want string }{
		"no grant":                {to("/", foreign) + "," + to("/docs", live), "reason: RefNotPermitted", moves},
		"no grant for /docs":      {to("/", live) + "," + to("/docs", docs), "reason: RefNotPermitted", stays},
		"one of two grants":       {to("/", foreign) + "," + to("/docs", docs), "reason: RefNotPermitted", stays},
		"the message names /":     {to("/", foreign) + "," + to("/docs", docs), "reason: RefNotPermitted, message: 'core/Service/team/web: no'", moves},
		"the message names /docs": {to("/", foreign) + "," + to("/docs", foreign+"-2"), "reason: RefNotPermitted, message: team/web-2.", stays},
		"an unknown kind":         {to("/", bucket) + "," + to("/docs", live), "reason: InvalidKind", moves},
		"a protocol":              {to("/", live), "reason: UnsupportedProtocol", moves},
		"a wrong port":            {to("/", "name: live, port: 81"), "reason: BackendNotFound", "9 BackendBroken RouteBroken"},
		"a wrong port for /docs":  {to("/", live) + "," + to("/docs", "name: live, port: 81"), "reason: BackendNotFound, message: default/live", stays},
		"/docs was just repaired": {to("/", live) + "," + to("/docs", foreign), "reason: BackendNotFound", stays},
		"/docs was just removed":  {to("/", live), "reason: BackendNotFound, observedGeneration: 1", stays},
		"a mirror":                {mirrored, "reason: RefNotPermitted", stays},
		"a filter":                {filtered, "reason: InvalidKind", moves},
		"not decided yet":         {to("/", live), "reason: Pending", "1"},
	} {
		status := entry("", isAccepted, "{type: ResolvedRefs, status: 'False', "+c.condition+"}")
		objects := gatewayCluster(routeWithStatus(c.rules, []string{""}, status))
		for _, n := range []string{"web", "web-2", "docs"} {
			s, p := service(n, 80, clusterIP), pods(n, "n1")
			s.Namespace, p.Namespace = "team", "team"
			objects = append(objects, s, p)
		}
		if got := beside(t, objects); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestBackendsThatRotaSees(t *testing.T) {
	split := func(live, dead int) any {
		return testRoute{rules: fmt.Sprintf("{backendRefs: [{name: live, weight: %d}, {name: dead, weight: %d}]}", live, dead)}
	}
	ingressAt := func(backend string, port networkingv1.ServiceBackendPort) any {
		i := ingressTo(backend, "10.0.0.1")
		i.Spec.Rules[0].HTTP.Paths[1].Backend.Service.Port = port
		return i
	}
	type port = networkingv1.ServiceBackendPort
	for name, c := range map[string]struct {
		object any
		want   string
	}{
		"a canary hides nothing":   {split(5, 95), "9 BackendBroken"},
		"a dead canary":            {split(95, 5), "1 BackendBroken"},
		"half is dead":             {split(1, 1), "1 BackendBroken"},
		"a dead backend is unused": {split(1, 0), "1"},
		"all weights are 0":        {split(0, 0), "9 BackendBroken"},
		"no pods":                  {split(0, 1), "9"},
		"a missing Service":        {testRoute{rules: forward("gone", "")}, "9 BackendBroken"},
		"a missing targetPort":     {testRoute{rules: forward("unlisted", "")}, "9 BackendBroken"},
		"a rule without backends":  {testRoute{rules: "{}"}, "9 NoBackend"},
		"a closed / beside /api":   {testRoute{rules: "{}," + forward("live", apiPath)}, "1"},
		"a filter answers":         {testRoute{rules: "{filters: [{extensionRef: {kind: Page, name: a}}]}"}, "1"},
		"an Ingress's port":        {ingressAt("live", port{Number: 80}), "1"},
		"an Ingress's wrong port":  {ingressAt("live", port{Name: "web"}), "9 BackendBroken"},
		"an action of AWS":         {ingressAt("live", port{Name: "use-annotation"}), "1"},
	} {
		unlisted, itsPods := service("unlisted", 80, clusterIP), pods("unlisted", "n1")
		unlisted.Spec.Ports[0].Name, itsPods.Ports = "web", []discoveryv1.EndpointPort{}
		if got := beside(t, gatewayCluster(c.object, any(unlisted), any(itsPods))); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// These Ingresses work with ingress-nginx or with the load balancer controller of AWS.
func TestBackendsOfIngressControllers(t *testing.T) {
	type port = networkingv1.ServiceBackendPort
	action := networkingv1.IngressBackend{
		Service: &networkingv1.IngressServiceBackend{Name: "action", Port: port{Name: "use-annotation"}},
	}
	afterAction := func(actionPath, path, backend string) any {
		i := ingressWithPath("shop", path, backend, "10.0.0.1")
		paths := &i.Spec.Rules[0].HTTP.Paths
		*paths = slices.Insert(*paths, 0, networkingv1.HTTPIngressPath{Path: actionPath, Backend: action})
		return i
	}
	toManualSlice := ingressWithPath("shop", "/", "manual", "10.0.0.1")
	toManualSlice.Spec.Rules[0].HTTP.Paths[0].Backend.Service.Port = port{Number: 80}
	for name, c := range map[string]struct {
		ingress    any
		targetPort intstr.IntOrString
		want       string
	}{
		"a number needs no name in the slice":  {toManualSlice, intstr.FromInt32(8080), "1"},
		"a name must be in the slice":          {toManualSlice, intstr.FromString("http"), "9 BackendBroken"},
		"a redirect before a live application": {ingress: afterAction("/*", "/*", "live"), want: "1"},
		"a redirect before a dead application": {ingress: afterAction("/*", "/*", "dead"), want: "9"},
		"an action beside a dead API":          {ingress: afterAction("/old", "/api", "dead"), want: "9"},
		"only an action serves /":              {ingress: afterAction("/*", "/api", "dead"), want: "1"},
	} {
		manual, slice := service("manual", 80, clusterIP), pods("manual", "n1")
		manual.Spec.Ports[0].Name, manual.Spec.Ports[0].TargetPort = "web", c.targetPort
		slice.Ports[0].Name = new("other")
		if got := beside(t, gatewayCluster(c.ingress, any(manual), any(slice))); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// withListenerStatus replaces the Gateway infra/main by one with a further listener and the status of one listener.
func withListenerStatus(objects []any, further, name, conditions string) []any {
	spec := fmt.Sprintf("listeners: [{%s}, {%s}, {%s}]", anyHost, anyHTTPS, further)
	status := fmt.Sprintf("addresses: [{value: 10.0.0.1}], listeners: [{name: %s, attachedRoutes: 0, conditions: [%s]}]", name, conditions)
	objects[0] = gatewayYAML("Gateway", "infra/main", spec, status)
	return objects
}

const noCertificate = "{type: ResolvedRefs, status: 'False', reason: InvalidCertificateRef}"

func TestListenerThatABrowserUses(t *testing.T) {
	const moves, stays = "9 RouteBroken", "1 RouteBroken"
	const selecting = "name: some, port: 443, protocol: HTTPS, allowedRoutes: {namespaces: {from: Selector}}"
	both := testRoute{rules: toLive}
	split := routeWithStatus(toLive, []string{"sectionName: http", "sectionName: https"},
		entry("sectionName: http", isAccepted), entry("sectionName: https", isRejected))
	for name, c := range map[string]struct {
		route                         any
		further, listener, conditions string
		want                          string
	}{
		"no certificate":       {both, notForWeb, "https", noCertificate, moves},
		"a conflict":           {both, notForWeb, "https", "{type: Conflicted, status: 'True'}", moves},
		"not programmed":       {both, notForWeb, "https", "{type: Programmed, status: 'False', reason: Invalid}", stays},
		"not programmed yet":   {both, notForWeb, "https", "{type: Programmed, status: 'False', reason: Pending}", "1"},
		"programmed in part":   {both, notForWeb, "https", noCertificate + ", {type: Programmed, status: 'True'}", "1"},
		"only HTTP is broken":  {both, notForWeb, "http", "{type: Accepted, status: 'False'}", stays},
		"another one serves":   {both, onlyShop, "shop", noCertificate, stays},
		"that of another host": {both, wwwHost, "www", noCertificate, "1"},
		"the route is at HTTP": {testRoute{listener: "http", rules: toLive}, notForWeb, "https", noCertificate, "1"},
		"it rejects the route": {split, notForWeb, "https", noCertificate, moves},
		"an API":               {testRoute{rules: forward("live", apiPath)}, notForWeb, "https", noCertificate, moves},
		"it selects no route":  {both, selecting, "some", noCertificate, "1"},
	} {
		if got := beside(t, withListenerStatus(gatewayCluster(c.route), c.further, c.listener, c.conditions)); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func ingressWithPath(name, path, backend, address string) *networkingv1.Ingress {
	i := ingressTo(backend, address)
	paths := &i.Spec.Rules[0].HTTP.Paths
	i.Name, *paths = name, (*paths)[1:]
	(*paths)[0].Path = path
	return i
}

func TestSpecialPaths(t *testing.T) {
	type objects = []any
	root, api := testRoute{rules: toLive}, testRoute{key: "default/api", rules: forward("live", apiPath)}
	solver := testRoute{key: "default/solver", listener: "http", rules: forward("live", solverPath)}
	at := func(path, address string) any { return ingressWithPath("i"+address, path, "live", "10.0.0."+address) }
	ofTeam := func(path, address string) any {
		i := ingressWithPath("front", path, "live", "10.0.0."+address)
		i.Namespace = "team"
		return i
	}
	const challenge = "/.well-known/acme-challenge/a"
	for name, c := range map[string]struct {
		ams, fra objects
		want     string
	}{
		"only /api is left":         {objects{api}, objects{at("/", "2")}, "1 NoBackend"},
		"only a canary is left":     {objects{testRoute{rules: forward("live", canary)}}, objects{at("/(.*)", "2")}, "1 NoBackend"},
		"only a solver is left":     {objects{solver}, objects{at("/api", "2")}, "2 NoBackend"},
		"a solver and the redirect": {objects{solver, httpsRedirect}, objects{at("/", "2")}, "2 NoBackend"},
		"the solver of an Ingress":  {objects{at(challenge, "1")}, objects{at("/", "2")}, "2 NoBackend"},
		"a solver beside /":         {objects{solver, root}, objects{at("/", "2")}, "1"},
		"an Ingress beside /":       {objects{at("/api", "1"), root}, objects{at("/", "2")}, "1"},
		"/ in another namespace":    {objects{at("/api", "1"), ofTeam("/", "1")}, objects{at("/", "2")}, "1"},
		"/ at another address":      {objects{at("/api", "1"), ofTeam("/", "5")}, objects{at("/", "2")}, "1 NameTaken NoBackend"},
		"two controllers":           {objects{at("/", "5"), api}, nil, "5 NoBackend"},
		"a dead stable Ingress":     {objects{at("/", "5"), ingressWithPath("b", "/", "dead", "10.0.0.1")}, nil, "5"},
		"a dead / elsewhere":        {objects{api}, objects{ingressWithPath("b", "/", "dead", "10.0.0.2")}, "1 NoBackend"},
		"a dead / beside":           {objects{ingressWithPath("b", "/", "dead", "10.0.0.5"), api}, objects{at("/", "2")}, "1 NoBackend"},
		"an API everywhere":         {objects{api}, objects{at("/api", "2")}, "1"},
		"/ leads to another host":   {objects{api, testRoute{rules: redirectRule("", "hostname: a.test")}}, objects{at("/", "2")}, "1"},
		"a first certificate":       {objects{solver}, nil, "1"},
		"first certificates":        {objects{solver}, objects{at(challenge, "2")}, "1"},
	} {
		x := newInstallation(t)
		ams, fra := x.cluster("ams", 1, gatewayCluster(c.ams...)...), x.cluster("fra", 2, gatewayCluster(c.fra...)...)
		ams.source.Service.Safety.OnAllDown, fra.source.Service.Safety.OnAllDown = rota.OnAllDownNone, rota.OnAllDownNone
		x.pass(5)
		for range 3 {
			x.restart()
			if x.pass(1); x.outcome(ams) != c.want {
				t.Errorf("%s: %s, want %s", name, x.outcome(ams), c.want)
			}
		}
	}
}

func TestRootIsLostBesideAServer(t *testing.T) {
	x := newInstallation(t)
	x.addStandby()
	api := testRoute{key: "default/api", rules: forward("live", apiPath)}
	ams := x.cluster("ams", 1, gatewayCluster(api, testRoute{rules: toLive})...)
	x.pass(5)
	ams.objects = gatewayCluster(api)
	if x.pass(1); x.outcome(ams) != "1 NoBackend" {
		t.Errorf("%s, want a warning and no move: the server may have only /api too", x.outcome(ams))
	}
}

// doubted returns the addresses of the name that have doubtLabel.
func (x *installation) doubted() (out string) {
	for _, e := range x.state.Service(shop).Endpoints {
		if e.Labels[doubtLabel] == doubtOfRoot {
			out += strings.TrimPrefix(e.Address.String(), "10.0.0.")
		}
	}
	return out
}

func TestDoubtAboutRoot(t *testing.T) {
	at := func(path, address string) []any {
		return gatewayCluster(ingressWithPath("shop", path, "live", "10.0.0."+address))
	}
	http := func(host string) *rota.Check {
		return &rota.Check{Kind: rota.KindHTTP, Port: 80, Host: host, Path: "/auth/", Timing: rota.DefaultTiming()}
	}
	head := http(rota.NameOfService)
	head.Method = "HEAD"
	for name, c := range map[string]struct {
		ams, fra string // the path that each cluster serves
		checks   []rota.Use
		want     string
	}{
		"the main cluster lacks /":  {"/auth/", "/", nil, "1"},
		"the standby lacks /":       {"/", "/auth/", nil, "2"},
		"both serve /":              {"/", "/", nil, ""},
		"both serve only /auth/":    {"/auth/", "/auth/", nil, ""},
		"an HTTP check asks":        {"/auth/", "/", []rota.Use{{Check: http(rota.NameOfService)}}, ""},
		"a check with HEAD asks":    {"/auth/", "/", []rota.Use{{Check: head}}, ""},
		"a check asks another host": {"/auth/", "/", []rota.Use{{Check: http("a.test")}}, "1"},
		"a check is only observed":  {"/auth/", "/", []rota.Use{{Check: http(rota.NameOfService), Observe: true}}, "1"},
	} {
		x := newInstallation(t)
		x.cluster("ams", 1, at(c.ams, "1")...).source.Endpoint.Checks = c.checks
		x.cluster("fra", 2, at(c.fra, "2")...)
		if x.after(5, name, shop, "1"); x.doubted() != "" {
			t.Errorf("%s: a deployment gets no time", name)
		}
		for range 3 {
			if x.after(2, name, shop, "1"); x.doubted() != c.want {
				t.Errorf("%s: %q is in doubt, want %q", name, x.doubted(), c.want)
			}
			x.restart()
			x.clusters["ams"].cluster.faults, x.clusters["fra"].cluster.faults = nil, nil
		}
	}
}

func TestCatchAllEndsTheDoubt(t *testing.T) {
	ingress := func(host, path, address string) any {
		i := ingressWithPath("wide", path, "dead", "10.0.0."+address)
		i.Spec.Rules[0].Host = host
		return i
	}
	route := func(hosts, rules string) testRoute { return testRoute{key: "default/wide", hosts: hosts, rules: rules} }
	const wildcard = `["*.lb.test"]`
	rejected, elsewhere := route(wildcard, toLive), route(wildcard, toLive)
	rejected.accepted, elsewhere.parent = "False", "namespace: infra, name: private"
	otherClass := ingressWithPath("wide", "/", "live", "10.0.0.1")
	otherClass.Spec.Rules[0].Host, otherClass.Spec.IngressClassName = "", new("other")
	byDefault := func(address string) any {
		i := ingressWithPath("wide", "/", "live", "10.0.0."+address)
		i.Spec = networkingv1.IngressSpec{DefaultBackend: &i.Spec.Rules[0].HTTP.Paths[0].Backend}
		return i
	}
	noName := map[string]string{"external-dns.kubernetes.io/controller": "other"}
	namelessIngress := ingressWithPath("front", "/", "live", "10.0.0.1")
	namelessIngress.Annotations = noName
	grpc := func(hosts string) testRoute {
		return testRoute{kind: "GRPCRoute", key: "default/grpc", hosts: hosts, rules: forward("live", "method: {service: a}")}
	}
	apis := map[string]any{
		"an Ingress": ingressWithPath("api", "/api", "live", "10.0.0.1"),
		"a route":    testRoute{key: "default/api", rules: forward("live", apiPath)},
	}
	for name, c := range map[string]struct {
		wide any
		want string
	}{
		"a wildcard Ingress":             {ingress("*.lb.test", "/", "1"), ""},
		"an Ingress without a host":      {ingress("", "/", "1"), ""},
		"an Ingress for another path":    {ingress("*.lb.test", "/static", "1"), "1"},
		"an Ingress at another address":  {ingress("*.lb.test", "/", "5"), "1"},
		"an Ingress for another domain":  {ingress("*.a.lb.test", "/", "1"), "1"},
		"an Ingress for a higher domain": {ingress("*.test", "/", "1"), "1"},
		"an Ingress of another class":    {otherClass, "1"},
		"a default backend":              {byDefault("1"), ""},
		"a default backend elsewhere":    {byDefault("5"), "1"},
		"an Ingress that wants no name":  {namelessIngress, ""},
		"a route that wants no name":     {testRoute{rules: toLive, annotations: noName}, ""},
		"a GRPCRoute":                    {grpc(""), ""},
		"a GRPCRoute of another host":    {grpc("[a.test]"), "1"},
		"a wildcard route":               {route(wildcard, toDead), ""},
		"a route for a higher domain":    {route(`["*.test"]`, toLive), ""},
		"a route without a host":         {route("[]", toLive), ""},
		"a route for another path":       {route(wildcard, forward("live", apiPath)), "1"},
		"a redirect to HTTPS":            {route("[]", redirectRule("", "scheme: https")), "1"},
		"a rejected route":               {rejected, "1"},
		"a route at another Gateway":     {elsewhere, "1"},
	} {
		for kind, api := range apis {
			x := newInstallation(t)
			ams := x.cluster("ams", 1, gatewayCluster(api)...)
			ams.source.IngressClasses = []string{""} // those without a class
			x.cluster("fra", 2, gatewayCluster(ingressWithPath("shop", "/", "live", "10.0.0.2"))...)
			x.pass(7)
			before := describe(ams.before, shop)
			ams.objects = gatewayCluster(api, c.wide)
			if x.after(7, name, shop, "1"); x.doubted() != c.want {
				t.Errorf("%s beside %s: %q is in doubt, want %q", name, kind, x.doubted(), c.want)
			}
			if got := describe(ams.before, shop); got != before {
				t.Errorf("%s beside %s: the endpoints changed from %s to %s", name, kind, before, got)
			}
		}
	}
}

func TestNamesThatAreInDoubt(t *testing.T) {
	ingress := func(host, path, address string) *networkingv1.Ingress {
		i := ingressWithPath("shop", path, "live", address)
		i.Spec.Rules[0].Host = host
		return i
	}
	withoutStatus := func(class string) any {
		i := ingress("", "/", "")
		i.Name, i.Spec.IngressClassName, i.Status = "front", &class, networkingv1.IngressStatus{}
		return i
	}
	const host, wildcard = "shop.lb.test", "*.shop.lb.test"
	api := ingress(host, "/api", "10.0.0.1")
	apiRoute := testRoute{rules: forward("live", apiPath)}
	wideGRPC := testRoute{kind: "GRPCRoute", key: "default/grpc", hosts: "[]", rules: forward("live", "method: {service: a}")}
	for name, c := range map[string]struct {
		host    string
		objects []any
		want    bool
	}{
		"a wildcard name":                     {wildcard, []any{ingress(wildcard, "/api", "10.0.0.1")}, false},
		"its class has / without a status":    {host, []any{api, withoutStatus("")}, false},
		"another class has / without status":  {host, []any{api, withoutStatus("other")}, true},
		"gRPC for any host beside its routes": {host, []any{apiRoute, wideGRPC}, true},
	} {
		x := newInstallation(t)
		x.cluster("ams", 1, gatewayCluster(c.objects...)...)
		x.cluster("fra", 2, gatewayCluster(ingress(c.host, "/", "10.0.0.2"))...)
		x.pass(9)
		isInDoubt := func(e rota.Endpoint) bool { return e.Labels[doubtLabel] == doubtOfRoot }
		endpoints := x.state.Service(rota.Name(c.host + ".")).Endpoints
		if len(endpoints) != 2 || slices.ContainsFunc(endpoints, isInDoubt) != c.want {
			t.Errorf("%s: the endpoints are %+v, want a doubt: %v", name, endpoints, c.want)
		}
	}
}

func TestUsersLabelIsNoDoubt(t *testing.T) {
	x := newInstallation(t)
	api := testRoute{key: "default/api", rules: forward("live", apiPath)}
	ams := x.cluster("ams", 1, gatewayCluster(api, testRoute{rules: toLive})...)
	ams.source.Endpoint.Labels = map[string]string{doubtLabel: "mine"}
	x.cluster("fra", 2, gatewayCluster(ingressWithPath("shop", "/", "live", "10.0.0.2"))...)
	x.pass(7)
	ams.objects = gatewayCluster(api)
	x.pass(3) // a deployment gets its time
	endpoints := ams.before[slices.IndexFunc(ams.before, func(v rota.Service) bool { return v.Name == shop })].Endpoints
	kept := frozen(endpoints, map[targetKey]bool{{endpoints[0].Address, ""}: true}, false)
	for _, e := range []rota.Endpoint{endpoints[0], kept[0]} {
		if e.Labels[doubtLabel] != "mine" {
			t.Errorf("the labels are %v", e.Labels)
		}
	}
}

func TestDoubtFollowsTheRouteForRoot(t *testing.T) {
	x := newInstallation(t)
	api, root := testRoute{key: "default/api", rules: forward("live", apiPath)}, testRoute{rules: toLive}
	checkedRoot := testRoute{rules: toLive, annotations: map[string]string{AnnotationCheck: "https://{}:443"}}
	ams := x.cluster("ams", 1)
	x.cluster("fra", 2, gatewayCluster(ingressWithPath("shop", "/", "live", "10.0.0.2"))...)
	for i, step := range []struct {
		routes  []testRoute
		seconds int
		want    string
	}{
		{[]testRoute{api, root}, 5, ""},
		{[]testRoute{api}, 4, ""},
		{[]testRoute{api, checkedRoot}, 1, ""},
		{[]testRoute{api}, 4, ""},
		{[]testRoute{api}, 2, "1"},
		{[]testRoute{api, root}, 1, ""},
	} {
		ams.objects = gatewayCluster(step.routes...)
		if x.after(step.seconds, "no client moves", shop, "1"); x.doubted() != step.want {
			t.Errorf("step %d: %q is in doubt, want %q", i, x.doubted(), step.want)
		}
	}
}

func TestNewHostWithoutACertificate(t *testing.T) {
	for _, priority := range []uint16{0, 1} {
		x := newInstallation(t)
		ams := x.cluster("ams", priority, withListenerStatus(gatewayCluster(testRoute{rules: toLive}), notForWeb, "https", noCertificate)...)
		ams.source.Service.Safety.OnAllDown = rota.OnAllDownNone
		x.after(5, "the challenge needs the name", shop, "1")
	}
}

func TestAddressesOfANameThatIsNotShared(t *testing.T) {
	x := newInstallation(t)
	const private = "{namespace: infra, name: private}"
	twice := gatewayYAML("HTTPRoute", "default/web",
		"hostnames: [shop.lb.test], parentRefs: [{"+mainParent+"}, "+private+"], rules: ["+toLive+"]",
		"parents: ["+entry("", isAccepted)+", {parentRef: "+private+", conditions: ["+isAccepted+"]}]")
	ams := x.cluster("ams", 0, gatewayCluster(twice)...)
	x.after(5, "two Gateways", shop, "1 7")
	ams.objects = withListenerStatus(gatewayCluster(twice), notForWeb, "https", noCertificate)
	x.after(6, "one has no certificate", shop, "7")

	solver := ingressWithPath("solver", "/.well-known/acme-challenge/a", "live", "10.0.0.5")
	api := ingressWithPath("api", "/api", "live", "10.0.0.6")
	ams.objects = gatewayCluster(solver)
	x.after(5, "a solver keeps the name", shop, "5")
	ams.objects = gatewayCluster[any](solver, api, testRoute{key: "default/z", rules: toLive})
	x.after(5, "the application gets it, although it is the newest object", shop, "1")
}

// rota starts while an ACME solver is at 10.0.0.5, and the application is at 10.0.0.1.
func TestAddressWhileAKindIsUnread(t *testing.T) {
	const (
		solverIsOut   = "10.0.0.1 tcp:443 10.0.0.5 tcp:80 draining"
		solverIsInUse = "10.0.0.1 tcp:443 10.0.0.5 tcp:80"
	)
	application := testRoute{listener: "https", rules: toLive}
	solver := ingressWithPath("solver", "/.well-known/acme-challenge/a", "live", "10.0.0.5")
	for name, c := range map[string]struct {
		awaited, failed string // kinds
		servedBefore    bool
		want            string
	}{
		"a new address":                    {awaited: tlsRouteLabel, want: solverIsOut},
		"a kind without routes has failed": {awaited: tlsRouteLabel, failed: dnsEndpointLabel, want: solverIsOut},
		"a kind of routes has failed":      {awaited: tlsRouteLabel, failed: grpcRouteLabel, want: solverIsInUse},
		"the address has clients":          {awaited: tlsRouteLabel, servedBefore: true, want: solverIsInUse},
	} {
		w := newWorldWithNames()
		w.source.Hostnames[0].Shared = true
		w.source.StatusPublish = nil
		before := []any{application}
		if c.servedBefore {
			before = append(before, ingressWithPath("root", "/", "live", "10.0.0.5"))
		}
		w.set(gatewayCluster(before...)...)
		w.shop(t)

		w.set(gatewayCluster[any](application, solver)...)
		w.cluster.awaited = map[part]bool{{kind: c.awaited}: true}
		w.cluster.unread = map[part]bool{{kind: c.awaited}: true, {kind: c.failed}: true}
		if got, _, _ := strings.Cut(w.shop(t), ","); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestWarningsOfASharedName(t *testing.T) {
	w := newWorldWithNames()
	x := newInstallation(t)
	ams := x.cluster("ams", 1, behindIngress(n1)...)
	x.cluster("fra", 1, behindIngress(n2)...).source.Weight = 9
	x.pass(5)
	w.source = ams.source
	w.set(ams.objects...)
	w.cluster.state = x.state
	w.cluster.warningsOf = func(v *rota.Service) []string {
		if v.Endpoints[0].Weight != v.Endpoints[len(v.Endpoints)-1].Weight {
			return []string{"the weights differ"}
		}
		return nil
	}
	if got := w.shop(t); !strings.HasSuffix(got, ", ServiceWarning shop") {
		t.Errorf("%s, want a warning about the weight of the other cluster", got)
	}
}

// faultsOfTheConfiguration returns clusters in which shop.lb.test at 10.0.0.1 is broken although a pod is ready.
func faultsOfTheConfiguration() map[string][]any {
	to := func(backend string) testRoute { return testRoute{rules: "{backendRefs: [{" + backend + "}]}"} }
	renamed, oldSlice := service("renamed", 80, clusterIP), pods("renamed", "n1")
	renamed.Spec.Ports[0].Name, oldSlice.Ports = "web", []discoveryv1.EndpointPort{{Name: new("http")}}
	refused := entry("", isAccepted, "{type: ResolvedRefs, status: 'False', reason: RefNotPermitted}")
	return map[string][]any{
		"a missing Service":     gatewayCluster(to("name: gone")),
		"a new Service":         gatewayCluster[any](to("name: new"), service("new", 80, clusterIP)),
		"a missing port":        gatewayCluster(to("name: live, port: 81")),
		"a renamed port":        gatewayCluster[any](to("name: renamed, port: 80"), renamed, oldSlice),
		"no weight":             gatewayCluster(to("name: live, weight: 0")),
		"a refused backend":     gatewayCluster(routeWithStatus(toLive, []string{""}, refused)),
		"a missing Secret":      withListenerStatus(gatewayCluster(testRoute{rules: toLive}), notForWeb, "https", noCertificate),
		"a rejected route":      gatewayCluster(testRoute{accepted: "False", rules: toLive}),
		"a missing Gateway":     gatewayCluster(testRoute{rules: toLive})[1:],
		"only the redirect":     gatewayCluster(httpsRedirect),
		"only a solver":         gatewayCluster(testRoute{rules: forward("live", solverPath)}),
		"an Ingress's Service":  gatewayCluster(ingressTo("gone", "10.0.0.1")),
		"a rule has no backend": gatewayCluster(testRoute{rules: "{}"}),
	}
}

func TestFaultMustLast(t *testing.T) {
	working := gatewayCluster(testRoute{rules: toLive})
	for name, broken := range faultsOfTheConfiguration() {
		t.Run(name, func(t *testing.T) {
			x := newInstallation(t)
			x.addStandby()
			ams := x.cluster("ams", 1, working...)
			x.after(5, "at the start", shop, "1")
			for range 3 {
				ams.objects = broken
				for range 5 {
					x.after(1, "the fault is new", shop, "1")
				}
				if !ams.cluster.waits {
					t.Fatal("nothing would translate the cluster again")
				}
				ams.objects = working
				x.after(1, "the fault is over", shop, "1")
			}
			ams.objects = broken
			x.after(6, "the fault has lasted", shop, "9")
			x.after(600, "any hold is over", shop, "9")
			x.restart()
			x.after(1, "a new leader does not try the address again", shop, "9")
			if ams.cluster.waits {
				t.Error("the cluster is translated again and again")
			}
		})
	}
}

func TestNewAddressGetsNoTimeForAFault(t *testing.T) {
	for name, broken := range faultsOfTheConfiguration() {
		x := newInstallation(t)
		x.addStandby()
		x.pass(5)
		x.cluster("ams", 1, broken...)
		for range 10 {
			x.after(1, name, shop, "9")
		}
	}
}

func TestPodsCountAtOnce(t *testing.T) {
	refused := entry("", isAccepted, "{type: ResolvedRefs, status: 'False', reason: BackendNotFound}")
	checked := map[string]string{AnnotationCheck: "https://{}:443"}
	for name, objects := range map[string][]any{
		"no pod":                    gatewayCluster(testRoute{rules: toDead}),
		"the controller refuses it": gatewayCluster(routeWithStatus(toDead, []string{""}, refused)),
		"beside a new fault":        withListenerStatus(gatewayCluster(testRoute{rules: toDead}), notForWeb, "https", noCertificate),
		"although a check passes":   gatewayCluster(testRoute{rules: toDead, annotations: checked}),
	} {
		x := newInstallation(t)
		x.addStandby()
		ams := x.cluster("ams", 1, gatewayCluster(testRoute{rules: toLive, annotations: checked})...)
		x.after(5, name, shop, "1")
		ams.objects = objects
		x.after(1, name, shop, "9")
	}
}

// Older versions of NGINX Gateway Fabric write this status into all routes when a reload has failed.
func TestFailedReloadMovesNobody(t *testing.T) {
	x := newInstallation(t)
	x.addStandby()
	ams := x.cluster("ams", 1, gatewayCluster(testRoute{rules: toLive})...)
	x.pass(5)
	status := entry("", "{type: Accepted, status: 'False', reason: GatewayNotProgrammed}")
	ams.objects = gatewayCluster(routeWithStatus(toLive, []string{""}, status))
	if x.pass(20); x.outcome(ams) != "1 NameKept" {
		t.Errorf("%s, want only a warning", x.outcome(ams))
	}
}
