package kube

import (
	"slices"
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/rota-dns/rota/internal/rota"
)

func TestCheckOutranksAnInference(t *testing.T) {
	type objects = []any
	atHTTP := func(rules ...string) testRoute { return testRoute{listener: "http", rules: strings.Join(rules, ",")} }
	toGone, health := forward("gone", ""), "path: {value: /health}"
	placeholder := func(edit func(*networkingv1.Ingress)) objects {
		i := ingressWithPath("shop", "/", "gone", "10.0.0.1")
		edit(i)
		return gatewayCluster(i)
	}
	plain := placeholder(func(*networkingv1.Ingress) {})
	withTLS := placeholder(func(i *networkingv1.Ingress) { i.Spec.TLS = []networkingv1.IngressTLS{{}} })
	exact := placeholder(func(i *networkingv1.Ingress) {
		i.Spec.Rules[0].HTTP.Paths[0].PathType = new(networkingv1.PathTypeExact)
	})
	withHealth := append(slices.Clone(plain), ingressWithPath("health", "/health", "live", "10.0.0.1"))

	gone := gatewayCluster(atHTTP(toGone))
	mostlyGone := gatewayCluster(atHTTP("{backendRefs: [{name: live, weight: 40}, {name: gone, weight: 60}]}"))
	withCanary := gatewayCluster(atHTTP(forward("live", canary), toGone))
	noSecret := withListenerStatus(gatewayCluster(testRoute{rules: toLive}), notForWeb, "https", noCertificate)
	defaultPage := testRoute{key: "infra/page", listener: "https", hosts: "['*.lb.test']", rules: toLive}
	besidePage := withListenerStatus(gatewayCluster(testRoute{listener: "shop", rules: toLive}, defaultPage), onlyShop, "shop", noCertificate)

	http := func(path string) rota.Check {
		return rota.Check{Kind: rota.KindHTTP, Port: 80, Host: rota.NameOfService, Path: path}
	}
	https := rota.Check{Kind: rota.KindHTTPS, Port: 443, Host: rota.NameOfService}
	const decides, isOverruled = true, false
	for name, c := range map[string]struct {
		objects objects
		check   rota.Check
		decides bool
	}{
		"a placeholder":               {plain, http("/"), decides},
		"a path below it":             {plain, http("/health?full"), decides},
		"HTTPS with a certificate":    {withTLS, https, decides},
		"HTTP may be redirected":      {withTLS, http("/"), isOverruled},
		"a path beside an exact one":  {exact, http("/health"), isOverruled},
		"another Ingress has it":      {withHealth, http("/health"), isOverruled},
		"a connection":                {plain, rota.Check{Kind: rota.KindTCP, Port: 80}, isOverruled},
		"another host":                {plain, rota.Check{Kind: rota.KindHTTP, Port: 80, Host: "a.test"}, isOverruled},
		"the controller's own port":   {plain, rota.Check{Kind: rota.KindHTTP, Port: 10254, Host: rota.NameOfService}, isOverruled},
		"a route":                     {gone, http("/"), decides},
		"a working backend hides it":  {mostlyGone, http("/"), isOverruled},
		"another listener":            {gone, https, isOverruled},
		"another rule":                {gatewayCluster(atHTTP(toGone, forward("live", health))), http("/health"), isOverruled},
		"beside a canary":             {withCanary, http("/"), decides},
		"a canary may take it":        {withCanary, http("/?a=b"), isOverruled},
		"HTTP beside HTTPS":           {gatewayCluster(testRoute{rules: toGone}), http("/"), isOverruled},
		"a rule without backends":     {gatewayCluster(atHTTP("{}")), http("/"), decides},
		"a broken listener":           {noSecret, https, decides},
		"HTTP beside a broken HTTPS":  {noSecret, http("/"), isOverruled},
		"a default page answers":      {besidePage, https, isOverruled},
		"HTTPS by a custom resource":  {gatewayCluster(httpsRedirect), https, decides},
		"only the redirect answers":   {gatewayCluster(httpsRedirect), http("/"), isOverruled},
		"only a challenge is served":  {gatewayCluster(atHTTP(forward("live", solverPath))), http("/"), isOverruled},
		"the placeholder has no pods": {gatewayCluster(atHTTP(toDead)), http("/"), isOverruled},
	} {
		t.Run(name, func(t *testing.T) {
			x := newInstallation(t)
			x.addStandby()
			ams := x.cluster("ams", 1, c.objects...)
			c.check.Timing = rota.DefaultTiming()
			ams.source.Endpoint.Checks = []rota.Use{{Check: &c.check}}
			if !c.decides {
				x.after(20, "the check says nothing about the fault", shop, "9")
				return
			}
			x.after(20, "the check passes", shop, "1")
			if x.outcome(ams) == "1" {
				t.Error("the fault causes no warning")
			}
			x.failing = func(e rota.Endpoint, _ *rota.Check) bool { return e.Address.String() == "10.0.0.1" }
			x.after(1, "the check fails", shop, "9")
		})
	}
}

func TestObservedCheckOutranksNothing(t *testing.T) {
	x := newInstallation(t)
	x.addStandby()
	ams := x.cluster("ams", 1, gatewayCluster(ingressTo("gone", "10.0.0.1"))...)
	check := rota.Check{Kind: rota.KindHTTP, Port: 80, Host: rota.NameOfService, Timing: rota.DefaultTiming()}
	ams.source.Endpoint.Checks = []rota.Use{{Check: &check, Observe: true}}
	x.after(20, "its failure would move nobody", shop, "9")
}

// From inside the cluster, the check connects to the nodePort of the controller's Service.
func TestCheckOutranksThroughANodePort(t *testing.T) {
	ingress, controller := ingressTo("gone", "10.0.0.1"), service("nginx", 80)
	ingress.Annotations[AnnotationCheck] = "http://{}:80"
	controller.Spec.Ports[0].NodePort = 30080
	w := newWorldWithNames()
	w.source.Hostnames[0].Shared, w.source.StatusPublish, w.cluster.inside = true, []string{"k8s"}, true
	w.set(gatewayCluster[any](ingress, controller, pods("nginx", "n1"))...)
	if got := w.shop(t); got != "10.0.0.1 http:30080, BackendBroken shop" {
		t.Error(got)
	}
}

func TestRejectedRouteAtANewAddress(t *testing.T) {
	api := testRoute{key: "default/api", rules: forward("live", apiPath)}
	root := testRoute{rules: toLive, annotations: map[string]string{AnnotationCheck: "https://{}:443"}}
	rejected := root
	rejected.accepted = "False"
	for name, c := range map[string]struct {
		first        []testRoute
		want, answer string
	}{
		"the name had its check": {[]testRoute{api, root}, "10.0.0.3 https:443", "9"},
		"it is a leftover":       {[]testRoute{api}, "10.0.0.3 tcp:80", "3"},
	} {
		x := newInstallation(t)
		x.addStandby()
		x.failing = func(_ rota.Endpoint, check *rota.Check) bool { return check.Kind == rota.KindHTTPS }
		ams := x.cluster("ams", 1, gatewayCluster(c.first...)...)
		x.pass(7)
		ams.objects = gatewayCluster(api, rejected)
		x.pass(7)
		ams.objects[0] = gatewayAt("main", "10.0.0.3", anyHost, anyHTTPS)
		x.after(70, name, shop, c.answer)
		if got := describe(ams.before, shop); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestLeftoverRouteChecksANewName(t *testing.T) {
	api := testRoute{key: "default/api", rules: forward("live", apiPath)}
	for check, want := range map[string]string{"https://{}:443": "10.0.0.1 https:443", "": "10.0.0.1 tcp:80"} {
		leftover := testRoute{rules: toLive, accepted: "False"}
		if check != "" {
			leftover.annotations = map[string]string{AnnotationCheck: check}
		}
		x := newInstallation(t)
		ams := x.cluster("ams", 1, gatewayCluster(api, leftover)...)
		x.pass(7)
		if got := describe(ams.before, shop); got != want {
			t.Errorf("with the check %q: %s, want %s", check, got, want)
		}
	}
}

func TestLeftoverRouteReplacesNoConfiguredCheck(t *testing.T) {
	api := testRoute{key: "default/api", rules: forward("live", apiPath)}
	leftover := testRoute{rules: toLive, accepted: "False", annotations: map[string]string{AnnotationCheck: "https://{}:443"}}
	for name, check := range map[string]rota.Check{
		"another host":   {Host: "a.test"},
		"another status": {Host: rota.NameOfService, Status: []rota.StatusRange{{From: 404, To: 404}}},
	} {
		check.Name, check.Kind, check.Port, check.Timing = "configured", rota.KindHTTPS, 443, rota.DefaultTiming()
		x := newInstallation(t)
		ams := x.cluster("ams", 1, gatewayCluster(api)...)
		ams.source.Endpoint.Checks = []rota.Use{{Check: &check}}
		x.pass(7)
		ams.objects = gatewayCluster(api, leftover)
		x.pass(7)
		if got := x.state.Service(shop).Endpoints[0].Checks[0].Check; got.Name != check.Name {
			t.Errorf("%s: the check is %s", name, got.Key())
		}
	}
}

func TestRejectedRouteHidesNoCheckOfTheGateway(t *testing.T) {
	api := testRoute{key: "default/api", rules: forward("live", apiPath)}
	beside := func(listener, hosts, rules string) []any {
		return []any{testRoute{key: "default/next", listener: listener, hosts: hosts, rules: rules}}
	}
	const health, ofGateway = "path: {value: /health}", "/gateway"
	for name, c := range map[string]struct {
		check  string
		others []any
		isKept bool
	}{
		"nothing answers":             {"https://{}:443/health", nil, true},
		"a gRPC check":                {"grpc://{}:443", nil, true},
		"only another port answers":   {"https://{}:443/health", beside("http", "", forward("live", health)), true},
		"only another host answers":   {"https://{}:443/health", beside("", "[a.test]", forward("live", health)), true},
		"the rule has no backend":     {"https://{}:443/health", beside("", "", "{matches: [{"+health+"}]}"), true},
		"an accepted route answers":   {"https://{}:443/api/health", nil, false},
		"it answers by HTTP too":      {"http://{}:80/api/health?full", nil, false},
		"a route of any host answers": {"https://{}:443/health", beside("", "[]", forward("live", health)), false},
		"a redirect answers":          {"http://{}:80/health", []any{httpsRedirect}, false},
		"the proxy takes connections": {"tcp://{}:443", nil, false},
	} {
		x := newInstallation(t)
		ams := x.cluster("ams", 1)
		for _, accepted := range []string{"True", "False"} {
			root := testRoute{rules: toLive, accepted: accepted, annotations: map[string]string{AnnotationCheck: c.check}}
			ams.objects = gatewayCluster(append([]any{api, root}, c.others...)...)
			ams.objects[0] = withAnnotation(gatewayAt("main", "10.0.0.1", anyHost, anyHTTPS), AnnotationCheck, "https://{}:443"+ofGateway)
			x.pass(7)
			got := x.state.Service(shop).Endpoints[0].Checks[0].Check
			if wantsOwn := c.isKept || accepted == "True"; wantsOwn == (got.Path == ofGateway) {
				t.Errorf("%s, with Accepted=%s: the check is %s", name, accepted, got.Describe())
			}
		}
	}
}

func TestRejectedRouteKeepsItsCheck(t *testing.T) {
	type objects = []any
	with := func(r testRoute, edit func(*testRoute)) testRoute {
		edit(&r)
		return r
	}
	checkOf := func(text string) map[string]string { return map[string]string{AnnotationCheck: text} }
	api := testRoute{key: "default/api", rules: forward("live", apiPath)}
	root := testRoute{rules: toLive, annotations: checkOf("https://{}:443")}
	rejected := with(root, func(r *testRoute) { r.accepted = "False" })
	undecided := with(root, func(r *testRoute) { r.accepted = "Unknown" })
	ofTeam := with(rejected, func(r *testRoute) { r.key = "team/web" })
	atPrivate := with(rejected, func(r *testRoute) { r.parent = "namespace: infra, name: private" })
	ofOtherClass := with(rejected, func(r *testRoute) { r.parent = "namespace: infra, name: other" })
	checkedAPI := with(api, func(r *testRoute) { r.annotations = checkOf("http://{}:80") })
	successor := testRoute{key: "default/next", rules: toLive}
	toOtherHost := testRoute{key: "default/next", rules: redirectRule("", "hostname: a.test")}
	redirect := with(httpsRedirect, func(r *testRoute) { r.key = "default/redirect" })
	ingress := ingressWithPath("front", "/", "live", "10.0.0.1")
	const kept, byDefault = "10.0.0.1 https:443", "10.0.0.1 tcp:80"
	for name, c := range map[string]struct {
		steps []objects
		want  string
	}{
		"it is rejected":             {[]objects{{api, root}, {api, rejected}}, kept},
		"it owned the name":          {[]objects{{root, api}, {rejected, api}}, kept},
		"the controller takes time":  {[]objects{{api, root}, {api, undecided}, {api, rejected}}, kept},
		"the name is new":            {[]objects{{api, rejected}}, kept},
		"only the redirect is left":  {[]objects{{redirect, root}, {redirect, rejected}}, kept + " draining"},
		"it is deleted":              {[]objects{{api, root}, {api, rejected}, {api}}, byDefault},
		"another route serves /":     {[]objects{{api, root}, {api, rejected, successor}}, byDefault},
		"an Ingress serves /":        {[]objects{{api, root}, {api, rejected, ingress}}, byDefault},
		"/ leads to another host":    {[]objects{{api, root}, {api, rejected, toOtherHost}}, byDefault},
		"another route has a check":  {[]objects{{api, root}, {checkedAPI, rejected}}, "10.0.0.1 http:80"},
		"it is in another namespace": {[]objects{{api, root}, {api, ofTeam}}, byDefault},
		"it is of another class":     {[]objects{{api, root}, {api, ofOtherClass}}, byDefault},
		"it is for another Gateway":  {[]objects{{api, atPrivate}}, byDefault},
		"it was never answered":      {[]objects{{api, undecided}}, byDefault},

		// Earlier releases ignored the route, so an upgrade finds the state of the first step.
		"it is a leftover": {[]objects{{api}, {api, rejected}}, byDefault},
	} {
		t.Run(name, func(t *testing.T) {
			x := newInstallation(t)
			x.addStandby()
			x.failing = func(_ rota.Endpoint, check *rota.Check) bool { return check.Kind == rota.KindHTTPS }
			ams := x.cluster("ams", 1)
			ams.source.Gateways = []string{"infra/main", "infra/private"}
			for _, step := range c.steps {
				ams.objects = append(gatewayCluster(step...), gatewayAt("other", "10.0.0.1", anyHost))
				x.pass(7)
				x.restart()
			}
			answer := "1"
			if strings.HasPrefix(c.want, kept) {
				answer = "9"
			}
			x.after(70, "at the end", shop, answer)
			if got := describe(ams.before, shop); got != c.want {
				t.Errorf("%s, want %s", got, c.want)
			}
		})
	}
}

// A proxy finds the route by the authority of the call, and answers 404 to an address.
func TestGRPCCheckBehindAProxyAsksForTheName(t *testing.T) {
	const text = "grpc://{}:80"
	annotatedIngress := ingressTo("app", "192.0.2.1")
	annotatedIngress.Annotations[AnnotationCheck] = text
	for name, c := range map[string]struct {
		objects []any
		want    string
	}{
		"an annotation":     {[]any{annotatedIngress}, shop.Short()},
		"the configuration": {[]any{ingressTo("app", "192.0.2.1")}, ""},
		"a Service":         {[]any{service("web", 80, named, annotated(AnnotationCheck, text)), n1, pods("web", "n1")}, ""},
	} {
		w := newWorldWithNames()
		w.source.Endpoint.Checks = []rota.Use{{Check: &rota.Check{Kind: rota.KindGRPC, Port: 80}}}
		w.set(c.objects...)
		w.names()
		i, _ := slices.BinarySearchFunc(w.before, shop, compareName)
		check := w.before[i].Endpoints[0].Checks[0].Check
		if check.Kind != rota.KindGRPC || check.ServerName != c.want {
			t.Errorf("%s: %s, want the name %q", name, check.Key(), c.want)
		}
	}
	earlier := []rota.Endpoint{{Checks: []rota.Use{{Check: &rota.Check{Kind: rota.KindGRPC, Port: 80}}}}}
	if !hadCheck(earlier, &rota.Check{Kind: rota.KindGRPC, Port: 80, ServerName: shop.Short()}, &proxy{}) {
		t.Error("a rejected route loses the check that an earlier release has stored")
	}
}
