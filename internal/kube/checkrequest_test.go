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
			x := newInstallation(t, rota.NewestFormat)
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
	x := newInstallation(t, rota.NewestFormat)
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
