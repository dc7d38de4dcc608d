package kube

import (
	"testing"

	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/rota-dns/rota/internal/rota"
)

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
			x := newInstallation(t, rota.NewestFormat)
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
		x := newInstallation(t, rota.NewestFormat)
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
		x := newInstallation(t, rota.NewestFormat)
		x.addStandby()
		ams := x.cluster("ams", 1, gatewayCluster(testRoute{rules: toLive, annotations: checked})...)
		x.after(5, name, shop, "1")
		ams.objects = objects
		x.after(1, name, shop, "9")
	}
}

// Older versions of NGINX Gateway Fabric write this status into all routes when a reload has failed.
func TestFailedReloadMovesNobody(t *testing.T) {
	x := newInstallation(t, rota.NewestFormat)
	x.addStandby()
	ams := x.cluster("ams", 1, gatewayCluster(testRoute{rules: toLive})...)
	x.pass(5)
	status := entry("", "{type: Accepted, status: 'False', reason: GatewayNotProgrammed}")
	ams.objects = gatewayCluster(routeWithStatus(toLive, []string{""}, status))
	if x.pass(20); x.outcome(ams) != "1 NameKept" {
		t.Errorf("%s, want only a warning", x.outcome(ams))
	}
}
