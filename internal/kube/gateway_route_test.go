package kube

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// gatewayYAML returns an object of the Gateway API. key is NAMESPACE/NAME; spec and status lack their outer braces.
func gatewayYAML(kind, key, spec, status string) *unstructured.Unstructured {
	namespace, name, _ := strings.Cut(key, "/")
	o := &unstructured.Unstructured{}
	const form = "apiVersion: %s/v1\nkind: %s\nmetadata: {namespace: %s, name: %s}\nspec: {%s}\nstatus: {%s}"
	must(yaml.Unmarshal(fmt.Appendf(nil, form, gatewayGroup, kind, namespace, name, spec, status), &o.Object))
	return o
}

func acceptedYAML(status string) string {
	const form = "conditions: [{type: Accepted, status: %q, reason: Test, message: '', lastTransitionTime: '2026-01-01T00:00:00Z'}]"
	return fmt.Sprintf(form, status)
}

// testRoute describes an HTTPRoute. By default it is default/web, for shop.lb.test, and infra/main has accepted it.
type testRoute struct {
	kind, key, hosts, parent, accepted string
	listener, rules                    string
	annotations                        map[string]string
}

func (r testRoute) object() *unstructured.Unstructured {
	parent := cmp.Or(r.parent, "namespace: infra, name: main")
	if r.listener != "" {
		parent += ", sectionName: " + r.listener
	}
	spec := fmt.Sprintf("hostnames: %s, parentRefs: [{%s}], rules: [%s]", cmp.Or(r.hosts, "[shop.lb.test]"), parent, r.rules)
	status := fmt.Sprintf("parents: [{controllerName: a.test/b, parentRef: {%s}, %s}]", parent, acceptedYAML(cmp.Or(r.accepted, "True")))
	o := gatewayYAML(cmp.Or(r.kind, "HTTPRoute"), cmp.Or(r.key, "default/web"), spec, status)
	o.SetAnnotations(r.annotations)
	return o
}

// forward returns a rule. Of the Services in gatewayCluster, only "live" has a pod.
func forward(service, match string) string {
	return fmt.Sprintf("{matches: [{%s}], backendRefs: [{namespace: default, name: %s, port: 80}]}", match, service)
}

func redirectRule(match, to string) string {
	return fmt.Sprintf("{matches: [{%s}], filters: [{type: RequestRedirect, requestRedirect: {%s}}]}", match, to)
}

const (
	exactRoot = "path: {type: Exact, value: /}"
	apiPath   = "path: {type: PathPrefix, value: /api}"
	canary    = "headers: [{name: canary, value: a}]"
	anyHTTPS  = `"name": "https", "port": 443, "protocol": "HTTPS", ` + allowAll
	onlyShop  = `"name": "shop", "port": 443, "protocol": "HTTPS", "hostname": "shop.lb.test", ` + allowAll
	setParent = "kind: ListenerSet, name: extra"
)

var (
	toLive, toDead = forward("live", ""), forward("dead", "")
	httpsRedirect  = testRoute{key: "infra/redirect", listener: "http", rules: redirectRule("", "scheme: https")}
)

func listenerSetOf(gateway, status string) *unstructured.Unstructured {
	const spec = "parentRef: {namespace: infra, name: %s}, listeners: [{name: a, port: 8080, protocol: HTTP, hostname: shop.lb.test}]"
	return gatewayYAML("ListenerSet", "default/extra", fmt.Sprintf(spec, gateway), acceptedYAML(status))
}

func clusterIP(s *corev1.Service) { s.Spec.Type = corev1.ServiceTypeClusterIP }

// gatewayCluster returns the Gateways infra/main and infra/private, two backends, and more. Of routes, the first is the oldest.
func gatewayCluster[T any](more ...T) []any {
	out := []any{
		gatewayAt("main", "10.0.0.1", anyHost, anyHTTPS), gatewayAt("private", "10.0.0.7", anyHost),
		n1, n2, service("live", 80, clusterIP), pods("live", "n1"), service("dead", 80, clusterIP), pods("dead"),
	}
	for i, o := range more {
		if r, ok := any(o).(testRoute); ok {
			route := r.object()
			route.SetCreationTimestamp(metav1.NewTime(start.Add(time.Duration(i) * time.Hour)))
			out = append(out, route)
		} else {
			out = append(out, o)
		}
	}
	return out
}

// describe returns the addresses of a service with their checks and conditions.
func describe(all []rota.Service, n rota.Name) string {
	i := slices.IndexFunc(all, func(v rota.Service) bool { return v.Name == n })
	if i < 0 {
		return "no name"
	}
	var out []string
	for _, e := range all[i].Endpoints {
		out = append(out, e.Address.String())
		for _, u := range e.Checks {
			out = append(out, fmt.Sprintf("%s:%d", u.Check.Kind, u.Check.Port))
		}
		if e.Conditions.Unready {
			out = append(out, "unready")
		}
		if e.Conditions.Draining {
			out = append(out, "draining")
		}
	}
	if ttl := all[i].TTL; ttl != 30 {
		out = append(out, fmt.Sprint("ttl=", ttl))
	}
	return strings.Join(out, " ")
}

// letFaultsLast makes the next translation count the faults of the configuration.
func (w *world) letFaultsLast() {
	translate(&w.source, parseCheck, &w.cluster, w.before)
	w.cluster.now = w.cluster.now.Add(faultTime)
}

// shop describes that name and the warnings when faults have lasted. It translates again as a new leader would, which
// must change nothing.
func (w *world) shop(t *testing.T) string {
	t.Helper()
	w.letFaultsLast()
	first, _ := translate(&w.source, parseCheck, &w.cluster, w.before)
	if err := state.ValidateSpec(rota.Spec{Services: first}); err != nil {
		t.Error(err)
	}
	w.cluster.faults = nil
	now, notices := translate(&w.source, parseCheck, &w.cluster, stored(t, first))
	if changes := state.Differences("kubernetes", first, now); len(changes) > 0 {
		t.Errorf("a new leader changes %+v", changes)
	}
	w.before = now
	out := describe(now, shop)
	for _, n := range notices {
		if !n.normal {
			out += ", " + n.reason + " " + n.object.GetName()
		}
	}
	return out
}

func TestBackendOfAnOrdinaryRequest(t *testing.T) {
	type routes = []testRoute
	const up, down, wildcard = false, true, "['*.lb.test']"
	second := func(rules string) testRoute { return testRoute{key: "default/a", rules: rules} }
	one := func(rules ...string) routes { return routes{{rules: strings.Join(rules, ",")}} }
	for name, c := range map[string]struct {
		routes  routes
		unready bool
	}{
		"a redirect owns the name":    {routes{httpsRedirect, {listener: "https", rules: toDead}}, down},
		"a redirect to a live host":   {routes{httpsRedirect, {listener: "https", rules: toLive}}, up},
		"HTTPS before HTTP":           {routes{{listener: "http", rules: toLive}, {key: "default/a", listener: "https", rules: toDead}}, down},
		"the usual port":              {routes{{parent: setParent, rules: toLive}, {key: "default/a", listener: "http", rules: toDead}}, down},
		"the listener for the host":   {routes{{listener: "https", rules: toLive}, {key: "default/a", listener: "shop", rules: toDead}}, down},
		"the route with the host":     {routes{{listener: "shop", hosts: "[]", rules: toLive}, second(toDead)}, down},
		"a redirect at all listeners": {one(httpsRedirect.rules, toDead, forward("live", apiPath)), down},
		"another team has /":          {routes{{key: "team/api", rules: forward("live", apiPath)}, {rules: toDead}}, down},
		"only /api is dead":           {one(forward("dead", apiPath), toLive), up},
		"a canary by header":          {one(forward("live", canary), toDead), down},
		"a canary by query":           {one(forward("live", "queryParams: [{name: a, value: b}]"), toDead), down},
		"POST":                        {one(forward("live", "method: POST"), toDead), down},
		"GET before any method":       {one(toLive, forward("dead", "method: GET")), down},
		"Exact before a prefix":       {one(toLive, forward("dead", exactRoot)), down},
		"a regular expression":        {one(forward("live", apiPath), forward("dead", "path: {type: RegularExpression, value: '/.*'}")), down},
		"the first rule":              {one(toDead, toLive), down},
		"the older route":             {routes{{rules: toDead}, second(toLive)}, down},
		"weight 0":                    {one("{backendRefs: [{name: live, weight: 0}, {name: dead}]}"), down},
		"one of two backends":         {one("{backendRefs: [{name: live}, {name: dead}]}"), up},
		"a backend of another kind":   {one("{backendRefs: [{group: serving.knative.dev, kind: Service, name: dead}]}"), up},
		"a redirect to a path":        {one(redirectRule(exactRoot, "path: {replaceFullPath: /api/a}"), toLive, forward("dead", apiPath)), down},
		"a redirect to a prefix":      {one(redirectRule("", "path: {replacePrefixMatch: /api}"), toLive, forward("dead", apiPath)), down},
		"a loop of redirects":         {one(redirectRule("", "path: {replaceFullPath: /}")), up},
		"an API with a canary":        {one(forward("dead", apiPath), forward("live", canary)), down},
		"a wildcard serves":           {routes{httpsRedirect, {hosts: wildcard, rules: toDead}}, down},
		"a route without hosts":       {routes{httpsRedirect, {hosts: "[]", rules: toDead}}, down},
		"the longer wildcard":         {routes{httpsRedirect, {hosts: "['*.test']", rules: toLive}, {key: "team/a", hosts: wildcard, rules: toDead}}, down},
		"an API and a default page":   {routes{{hosts: wildcard, rules: toLive}, second(forward("dead", apiPath))}, down},
		"a redirect to elsewhere":     {routes{{hosts: wildcard, rules: toDead}, second(redirectRule("", "hostname: a.test"))}, up},
		"an ACME solver":              {routes{httpsRedirect, second(forward("dead", "path: {value: /.well-known/acme-challenge/a}"))}, up},
		"gRPC methods":                {routes{{kind: "GRPCRoute", rules: forward("dead", "method: {service: a}")}}, down},
		"an alias":                    {routes{{hosts: "[a.test]", rules: toDead, annotations: map[string]string{AnnotationHostname: shop.Short()}}}, down},
		"a route that asks for no name": {
			routes{httpsRedirect, {rules: toDead, annotations: map[string]string{"external-dns.kubernetes.io/controller": "none"}}}, down,
		},
		"a stranger without a grant":    {routes{{key: "stranger/a", rules: toDead}, {rules: forward("live", apiPath)}}, up},
		"a stranger with precedence":    {routes{httpsRedirect, {rules: toLive}, {key: "team/a", rules: forward("dead", exactRoot)}}, up},
		"a stranger without precedence": {routes{{rules: toDead}, {key: "team/a", rules: toLive}}, down},
		"a rejected route":              {routes{{accepted: "False", rules: toDead}, second(toLive)}, up},
		"a route at another Gateway": {
			routes{{rules: forward("live", apiPath)}, {key: "team/a", parent: "namespace: infra, name: private", rules: toDead}}, up,
		},
	} {
		w := newWorldWithNames()
		w.source.Hostnames[0].Shared, w.source.Hostnames[0].Namespaces = true, []string{"default", "infra", "team"}
		w.set(gatewayCluster(c.routes[0])...)
		w.translate() // the first route owns its name
		objects := append(gatewayCluster(c.routes...), listenerSetOf("main", "True"))
		if slices.ContainsFunc(c.routes, func(r testRoute) bool { return r.listener == "shop" }) {
			objects[0] = gatewayAt("main", "10.0.0.1", anyHost, anyHTTPS, onlyShop)
		}
		w.set(objects...)
		if got := w.shop(t); !strings.HasPrefix(got, "10.0.0.1") || strings.Contains(got, "unready") != c.unready {
			t.Errorf("%s: %s, want unready: %t", name, got, c.unready)
		}
	}
}

func TestSelectedGateways(t *testing.T) {
	type source = rota.KubernetesSource
	for name, c := range map[string]struct {
		edit     func(*source)
		selected bool
	}{
		"its class":         {func(s *source) { s.GatewayClasses = []string{"x"} }, true},
		"another class":     {func(s *source) { s.GatewayClasses = []string{"y"} }, false},
		"its label":         {func(s *source) { s.GatewaySelector = "dns=public" }, true},
		"another label":     {func(s *source) { s.GatewaySelector = "!dns" }, false},
		"its namespace":     {func(s *source) { s.Gateways = []string{"infra/*"} }, true},
		"another name":      {func(s *source) { s.Gateways = []string{"*/private"} }, false},
		"it is not watched": {func(s *source) { s.Namespaces = []string{"default"} }, false},
	} {
		for _, route := range []testRoute{{}, {parent: setParent, hosts: "[]"}} {
			w, objects := newWorldWithNames(), gatewayCluster[any](route, listenerSetOf("main", "True"))
			objects[0].(object).SetLabels(map[string]string{"dns": "public"})
			w.set(objects...)
			w.shop(t) // a name that was published must go, too
			c.edit(&w.source)
			w.set(objects...)
			if got := w.shop(t); (got != "no name") != c.selected || strings.Contains(got, ",") {
				t.Errorf("%s, parent %q: %s", name, route.parent, got)
			}
		}
	}
}

func TestNameStaysWhileAnObjectAsks(t *testing.T) {
	type step struct {
		want    string
		objects []any
	}
	is := func(want string, objects ...any) step { return step{want, objects} }
	ingress := ingressTo("live", "10.0.0.2")
	ingress.Annotations[AnnotationCheck] = "http://{}:80"
	pending, refused := testRoute{accepted: "Unknown"}, testRoute{accepted: "False"}
	nginx := service("nginx", 80)
	const old, now, kept, private = "10.0.0.2 http:80", "10.0.0.1 tcp:80", ", NameKept web", "namespace: infra, name: private"
	for name, steps := range map[string][]step{
		"from an Ingress to a ListenerSet": {
			is(old, ingress, pending),
			is(old+kept, pending),
			is(now, testRoute{}),
			is(now+kept, testRoute{parent: setParent, hosts: "[]"}),
			is(now+kept, testRoute{parent: setParent}, listenerSetOf("private", "Unknown")),
			is("10.0.0.7 tcp:8080", testRoute{parent: setParent}, listenerSetOf("private", "True")),
			is("no name"),
		},
		"the old controller moves and goes": {
			is(old, ingress, nginx, pods("nginx", "n2")),
			is("10.0.0.1 http:80"+kept, pending, nginx, pods("nginx", "n1")),
			is("10.0.0.1 http:80 unready"+kept, pending),
			is(now, testRoute{}),
		},
		"the old controller is uninstalled before its Ingress": {
			is(old+", NameTaken web", ingress, testRoute{}, nginx, pods("nginx", "n2")),
			is(old+", NameTaken web, NameKept shop", ingressTo("live", ""), testRoute{}, nginx, pods("nginx", "n2")),
			is(now, ingressTo("live", ""), testRoute{}),
		},
		"the application is still followed when its redirect is rejected": {
			is(now, httpsRedirect),
			is("10.0.0.1 tcp:443, NameKept redirect",
				testRoute{key: httpsRedirect.key, accepted: "False"}, testRoute{listener: "https", rules: toLive}),
		},
		"the move is undone while the route still serves": {
			is(now, testRoute{}),
			is(now+", NameTaken shop", ingressTo("live", "10.0.0.2"), testRoute{}),
			is(old, ingress, testRoute{annotations: map[string]string{
				"external-dns.kubernetes.io/gateway-hostname-source": "annotation-only",
			}}),
		},
		"a stranger cannot use the gap": {
			is(old, ingress),
			is(old+", NameTaken a"+kept, testRoute{key: "team/a"}, pending),
		},
		"a stranger that keeps a name does not own it": {
			is(old, ingress),
			is(old+", NameKept a", testRoute{key: "team/a", accepted: "False"}),
			is(now, testRoute{key: "team/a", accepted: "False"}, testRoute{}),
		},
		"a new route replaces a rejected one": {
			is("no name", refused),
			is(now, testRoute{}),
			is(now+kept, refused),
			is("10.0.0.7 tcp:80", refused, testRoute{key: "default/a", parent: private}),
		},
		"the route drops the host": {is(now, testRoute{}), is("no name", testRoute{hosts: "[a.lb.test]", accepted: "False"})},
	} {
		w := newWorldWithNames()
		w.source.StatusPublish = nil
		for i, s := range steps {
			w.set(gatewayCluster(s.objects...)...)
			if got := w.shop(t); got != s.want {
				t.Errorf("%s, step %d: %s, want %s", name, i, got, s.want)
			}
		}
	}
}

// After an upgrade, rota's role may lack the ListenerSets.
func TestUnreadListenerSets(t *testing.T) {
	w := newWorldWithNames()
	w.source.Hostnames[0].Shared = true
	w.set(gatewayCluster(httpsRedirect)...)
	w.shop(t)
	w.set(gatewayCluster(httpsRedirect, testRoute{parent: setParent, rules: toDead})...)
	w.cluster.unread = map[part]bool{{kind: listenerSetLabel}: true}
	if got := w.shop(t); got != "10.0.0.1 tcp:80 unready, NotAccepted web" {
		t.Error(got)
	}
}

func TestFailoverBehindGateways(t *testing.T) {
	x := newInstallation(t)
	works := testRoute{listener: "https", rules: toLive}
	ams, fra := x.cluster("ams", 1, gatewayCluster(works)...), x.cluster("fra", 2, behindIngress(n2)...)
	step := func(what, want string, objects ...any) {
		t.Helper()
		ams.objects = gatewayCluster(objects...)
		x.after(130, what, shop, want) // longer than the holds
		x.restart()
	}
	step("both work", "1", httpsRedirect, works)
	step("the status is lost", "1", testRoute{accepted: "Unknown", rules: toLive})
	step("the kept name loses its pods", "2", testRoute{accepted: "Unknown", rules: toDead})
	step("it works again", "1", works)
	step("only the redirect is accepted", "2", httpsRedirect, testRoute{accepted: "False", rules: toLive})
	step("each controller has its own backend", "5", ingressTo("live", "10.0.0.5"), testRoute{rules: toDead})
	step("it works again", "1", works)
	step("the route is rejected", "2", testRoute{accepted: "False", rules: toLive})
	fra.objects = nil
	x.after(35, "no other cluster is left", shop, "1")
}

// The test counts allocated bytes, because time depends on the load of the machine.
func TestCostOfManyPaths(t *testing.T) {
	cost := func(paths int) uint64 {
		var routes []testRoute
		for i := range paths {
			match := fmt.Sprintf("path: {value: /p%d}", i)
			routes = append(routes, testRoute{key: fmt.Sprint("default/p", i), listener: "http", rules: forward("live", match)})
		}
		w := newWorldWithNames()
		w.source.Hostnames[0].Shared = true
		w.set(gatewayCluster(routes...)...)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		w.translate()
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	if few, many := cost(20), cost(80); many > 25*few {
		t.Errorf("four times as many routes take %d times as much memory", many/few)
	}
}
