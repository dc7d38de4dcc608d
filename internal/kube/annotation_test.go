package kube

import (
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// On every kind of object, with and without a name, an annotation either changes the services or causes a warning.
func TestAnnotationActsOrWarns(t *testing.T) {
	objects := func() []any {
		ingress := ingressTo("live", "10.0.0.1")
		ingress.Spec.Rules[0].Host = "ingress.lb.test"
		return []any{
			n1.DeepCopy(), n2.DeepCopy(), service("envoy", 80), pods("envoy", "n1", "n2"), service("live", 80, clusterIP),
			service("named", 81, annotated(externalHostname, "named.lb.test")), pods("named", "n1"),
			ingress, gatewayAt("main", "10.0.0.1", anyHost), gatewayAt("idle", "10.0.0.7", anyHost), listenerSetOf("main", "True"),
			testRoute{parent: setParent, rules: toLive}.object(),
			testRoute{key: "team/stranger", rules: forward("live", apiPath)}.object(),
			testRoute{key: "team/rejected", hosts: "[a.lb.test]", accepted: "False"}.object(),
			testRoute{key: "team/foreign", hosts: "[a.test]"}.object(),
			gatewayYAML("DNSEndpoint", "a/b", "endpoints: [{dnsName: b.lb.test, recordType: A, targets: [192.0.2.1]}]", ""),
		}
	}
	run := func(all []any) ([]rota.Service, []notice) {
		w := newWorldWithNames()
		w.source.Endpoint.Checks = []rota.Use{{Check: &rota.Check{Kind: rota.KindICMP}}} // so that "none" is a change
		w.set(all...)
		return translate(&w.source, parseCheck, &w.cluster, nil)
	}
	plain, _ := run(objects())
	for _, annotation := range []string{
		AnnotationHostname + "=new.lb.test", AnnotationTTL + "=5", AnnotationTarget + "=192.0.2.9", AnnotationNodes + "=a",
		AnnotationCheck + "=http://{}:80", AnnotationCheck + "=none", AnnotationDrain + "=yes", annotationAddress + "=192.0.2.9",
		AnnotationCheck + "=nonsense", AnnotationTTL + "=soon", AnnotationCheck + "=", AnnotationHostname + "=,",
		AnnotationWeight + "=5", AnnotationPriority + "=5", AnnotationWeight + "=5%", AnnotationPriority + "=",
		"rota-dns.org/chek=none", "rota-dns.org/TTL=5", "rota-dns.io/ttl=5", "rota-dsn.org/ttl=5", "rota/ttl=5",
	} {
		key, value, _ := strings.Cut(annotation, "=")
		for i := range objects() {
			all := objects()
			o := all[i].(object)
			if keyOf(o).kind == "" { // an EndpointSlice
				continue
			}
			annotations := o.GetAnnotations()
			if annotations == nil {
				annotations = map[string]string{}
			}
			annotations[key] = value
			o.SetAnnotations(annotations)
			now, notices := run(all)
			acts := len(state.Differences("kubernetes", plain, now)) > 0
			notices = slices.DeleteFunc(notices, func(n notice) bool { return n.normal || keyOf(n.object) != keyOf(o) })
			calledIgnored := slices.ContainsFunc(notices, func(n notice) bool { return n.reason == "AnnotationIgnored" })
			if !acts && len(notices) == 0 || acts && calledIgnored {
				t.Errorf("%s on %s: acts: %t, warnings: %v", annotation, keyOf(o), acts, notices)
			}
		}
	}
}

func TestCheckOfAnApplication(t *testing.T) {
	check := func(text string) map[string]string { return map[string]string{AnnotationCheck: text} }
	app := testRoute{rules: toLive, annotations: map[string]string{AnnotationCheck: "http://{}:80", AnnotationTTL: "5"}}
	api := testRoute{key: "default/api", rules: forward("live", apiPath), annotations: check("tcp://{}:1")}
	stranger := testRoute{key: "team/a", rules: forward("dead", exactRoot), annotations: check("tcp://{}:1")}
	neighbor := testRoute{key: "default/a", hosts: "[a.lb.test]", annotations: check("tcp://{}:1")}
	for name, c := range map[string]struct {
		inside   bool
		nodePort int32
		objects  []any
		want     string
	}{
		"behind a redirect":    {false, 30080, []any{httpsRedirect, app}, "http:80 ttl=5"},
		"from inside":          {true, 30080, []any{app}, "http:30080 ttl=5"},
		"without a nodePort":   {true, 0, []any{app}, "http:80 http:31000 ttl=5"},
		"the route of / wins":  {false, 30080, []any{api, app}, "http:80 ttl=5, AnnotationIgnored api"},
		"a stranger's check":   {false, 30080, []any{testRoute{rules: toLive}, stranger}, "tcp:80, AnnotationIgnored a"},
		"another host's check": {false, 30080, []any{neighbor, testRoute{rules: toLive}}, "tcp:80"},
	} {
		w, envoy := newWorldWithNames(), service("envoy", 80)
		w.source.Hostnames[0].Shared, w.cluster.inside, envoy.Spec.Ports[0].NodePort = true, c.inside, c.nodePort
		w.set(gatewayCluster(c.objects[0])...)
		w.translate() // the first route owns its name
		w.set(append(gatewayCluster(c.objects...), envoy, pods("envoy", "n1"))...)
		if got := w.shop(t); got != "10.0.0.1 "+c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestCheckBehindAGatewayAsksForItsOwnHost(t *testing.T) {
	w := newWorldWithNames()
	w.source.Endpoint.Checks = []rota.Use{{Check: &rota.Check{Kind: rota.KindHTTP, Port: 80, Host: rota.NameOfService}}}
	w.set(gatewayCluster(testRoute{key: "team/a", hosts: "[a.lb.test]"}, testRoute{})...)
	w.translate()
	if got := w.before[1].Endpoints[0].Checks[0].Check.Host; got != shop.Short() {
		t.Errorf("the check of %s asks for %s", w.before[1].Name, got)
	}
}
