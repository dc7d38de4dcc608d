package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// controllerShape says what a controller makes of a Gateway whose clients use the ports 80 and 443.
type controllerShape struct {
	name, label     string
	http, https     int    // the ports of the listeners
	ports, podPorts string // of the Service and of its EndpointSlice
	endpoint        string
}

const podOnN1 = "{addresses: [10.244.0.1], nodeName: n1}"

var controllerShapes = []controllerShape{
	{ // envoyproxy/gateway, internal/gatewayapi: containers listen 10000 above a privileged port.
		name: "envoy", label: "gateway.envoyproxy.io/owning-gateway-name", http: 80, https: 443, endpoint: podOnN1,
		ports:    "{name: http-80, port: 80, targetPort: 10080}, {name: https-443, port: 443, targetPort: 10443}",
		podPorts: "{name: http-80, port: 10080}, {name: https-443, port: 10443}",
	},
	{ // traefik/traefik-helm-chart, templates/_service.tpl: each targetPort is the name of an entry point.
		name: "traefik", label: "app.kubernetes.io/name", http: 8000, https: 8443, endpoint: podOnN1,
		ports:    "{name: web, port: 80, targetPort: web}, {name: websecure, port: 443, targetPort: websecure}",
		podPorts: "{name: web, port: 8000}, {name: websecure, port: 8443}",
	},
	{ // cilium/cilium, operator/pkg/model/translation/gateway-api: the only endpoint is a placeholder without a node.
		name: "cilium", label: "io.cilium.gateway/owning-gateway", http: 80, https: 443, endpoint: "{addresses: [192.192.192.192]}",
		ports: "{name: port-80, port: 80}, {name: port-443, port: 443}", podPorts: "{port: 9999}",
	},
	{ // istio/istio, pilot/pkg/config/kube/gateway: the status port comes first.
		name: "istio", label: "gateway.networking.k8s.io/gateway-name", http: 80, https: 443, endpoint: podOnN1,
		ports:    "{name: status-port, port: 15021}, {name: http, port: 80}, {name: https, port: 443}",
		podPorts: "{name: status-port, port: 15021}, {name: http, port: 80}, {name: https, port: 443}",
	},
}

// objects returns the controller's objects at an address, and an application behind a redirect.
func (c controllerShape) objects(address, host string) (*corev1.Service, *discoveryv1.EndpointSlice, []any) {
	s, slice := &corev1.Service{}, &discoveryv1.EndpointSlice{}
	must(yaml.Unmarshal(fmt.Appendf(nil, `
apiVersion: v1
kind: Service
metadata: {namespace: default, name: %s, labels: {%s: %[1]s}}
spec: {type: LoadBalancer, ipFamilies: [IPv4], ports: [%[3]s]}
status: {loadBalancer: {ingress: [{ip: %s}]}}`, c.name, c.label, c.ports, address), s))
	must(yaml.Unmarshal(fmt.Appendf(nil, `
metadata: {namespace: default, name: %s, labels: {kubernetes.io/service-name: %[1]s}}
addressType: IPv4
ports: [%s]
endpoints: [%s]`, c.name, c.podPorts, c.endpoint), slice))
	spec := fmt.Sprintf("gatewayClassName: %s, listeners: [{name: http, protocol: HTTP, port: %d}, "+
		"{name: https, protocol: HTTPS, port: %d, tls: {certificateRefs: [{name: a}]}, %s}]", c.name, c.http, c.https, allowAll)
	parent, hosts := "namespace: infra, name: "+c.name, "["+host+"]"
	const toPort8000 = "{backendRefs: [{name: live, port: 8000}]}"
	return s, slice, []any{
		gatewayYAML("Gateway", "infra/"+c.name, spec, "addresses: [{value: "+address+"}]"),
		testRoute{key: "infra/" + c.name, hosts: hosts, parent: parent, listener: "http", rules: httpsRedirect.rules}.object(),
		testRoute{key: "default/" + c.name, hosts: hosts, parent: parent, listener: "https", rules: toPort8000}.object(),
	}
}

func TestPortThatClientsUse(t *testing.T) {
	for _, c := range controllerShapes {
		for _, class := range []string{"", rota.KubernetesClass} { // with a class, another controller assigns the address
			w := newWorldWithNames()
			w.source.Hostnames[0].Shared, w.source.AllReadyNodes, w.source.Class = true, true, class
			s, slice, objects := c.objects("10.0.0.1", shop.Short())
			w.set(append(objects, s, slice, n1, service("live", 8000), pods("live", "n1"))...) // at the port of Traefik's listener
			if got := w.shop(t); got != "10.0.0.1 tcp:443" {
				t.Errorf("%s, class %q: %s", c.name, class, got)
			}
			own := serviceName(&w.source, "default", c.name)
			if got := describe(w.before, own); class == "" && got != "10.0.0.1 tcp:80" {
				t.Errorf("%s: its Service has %s", c.name, got)
			}
		}
	}
}

func TestIngressControllerWithOnlyHTTPS(t *testing.T) {
	w, s := newWorldWithNames(), service("nginx", 443, clusterIP)
	s.Spec.ExternalIPs = []string{"192.0.2.1"}
	w.set(s, ingressTo("app", "192.0.2.1"))
	if got := w.shop(t); got != "192.0.2.1 tcp:443" {
		t.Error(got)
	}
}

// applyObjects creates objects together with their status.
func applyObjects(k *peers.KubernetesAPI, objects ...any) {
	text, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "List", "items": objects})
	must(err)
	k.ApplyWithStatus(string(text))
}

// The API server validates the objects by the real CRDs, and adds their defaults. rota's role lacks the ListenerSets.
func TestControllerShapesWithAPIServer(t *testing.T) {
	testhelp.Full(t)
	t.Parallel()
	k := peers.StartKubernetesAPI(t, peers.Place{})
	k.InstallGatewayAPI("gateways", "httproutes", "listenersets")
	k.CreateNamespaces("infra")
	k.Kubectl("", "create", "service", "clusterip", "live", "--tcp=8000")
	const slicesPath = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
	live := pods("live", "n1")
	live.AddressType = discoveryv1.AddressTypeIPv4
	k.Do(http.MethodPost, slicesPath, live, nil)
	var all []any
	for i, c := range controllerShapes {
		s, slice, objects := c.objects(fmt.Sprint("192.0.2.", i+1), c.name+".lb.test")
		k.Do(http.MethodPost, slicesPath, slice, nil)
		all = append(append(all, s), objects...)
	}
	applyObjects(k, all...)

	h, source := &hub{}, newWorldWithNames().source
	source.Hostnames[0].Shared, source.Class = true, rota.KubernetesClass
	source.Kubeconfig = k.User("rota", peers.KubernetesRule{
		Groups: []string{"*"}, Verbs: []string{"list", "watch"},
		Resources: []string{"nodes", "services", "endpointslices", "ingresses", "gateways", "httproutes"},
	})
	s, err := New(Options{Source: source, Before: h.before, Apply: h.apply, ParseCheck: parseCheck})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); s.Run(ctx, slog.New(slog.DiscardHandler)) }()
	defer func() { cancel(); <-ended }()
	allHave := func(form string) {
		for i, c := range controllerShapes {
			name, want := rota.Name(c.name+".lb.test."), fmt.Sprintf(form, i+1)
			testhelp.Until(t, c.name+" has "+want, func() bool { return describe(h.before(), name) == want })
		}
	}
	allHave("192.0.2.%d tcp:443")
	k.Do(http.MethodDelete, slicesPath+"/"+live.Name, nil, nil)
	allHave("192.0.2.%d tcp:443 unready")
}

func TestServiceOfAGateway(t *testing.T) {
	const web = `"name": "web", "port": 8000, "protocol": "HTTP", ` + allowAll
	forwardsTo := func(port intstr.IntOrString) *corev1.Service {
		return service("a", 80, func(s *corev1.Service) { s.Spec.Ports[0].TargetPort = port })
	}
	own := service("b", 8000, func(s *corev1.Service) { s.Labels = map[string]string{gatewayNameLabels[0]: "main"} })
	for name, c := range map[string]struct {
		services []any
		want     string
	}{
		"a targetPort":         {[]any{forwardsTo(intstr.FromInt32(8000))}, "tcp:80"},
		"a name without pods":  {[]any{forwardsTo(intstr.FromString("web"))}, "tcp:80"},
		"an unrelated Service": {[]any{forwardsTo(intstr.FromInt32(1))}, "tcp:8000"},
		"the label decides":    {[]any{forwardsTo(intstr.FromInt32(8000)), own}, "tcp:8000"},
	} {
		w := newWorldWithNames()
		w.source.Class = rota.KubernetesClass
		for _, s := range c.services {
			s.(*corev1.Service).Spec.ExternalIPs = []string{"192.0.2.1"}
		}
		w.set(append(c.services, gatewayAt("main", "192.0.2.1", web), testRoute{}.object())...)
		if got := w.shop(t); got != "192.0.2.1 "+c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestUnrelatedServiceOnTheNodesOfAGateway(t *testing.T) {
	forwarding := func(namespace, name string, port, target int32) []any {
		s, slice := service(name, port), pods(name, "n1")
		s.Namespace, slice.Namespace = namespace, namespace
		s.Spec.Ports[0].TargetPort = intstr.FromInt32(target)
		return []any{s, slice}
	}
	traefik := forwarding("traefik", "traefik", 80, 8000)
	const ofTraefik = "traefik.traefik.kubernetes."
	for name, c := range map[string]struct {
		listener int
		services []any
		want     rota.Name
	}{
		"the same targetPort": {8000, append(forwarding("infra", "api", 9000, 8000), traefik...), ofTraefik},
		"the listener's port": {8000, append(forwarding("infra", "api", 8000, 8000), traefik...), ofTraefik},
		"hostNetwork":         {80, forwarding("infra", "api", 9000, 80), ""},
	} {
		listener := fmt.Sprintf(`"name": "web", "port": %d, "protocol": "HTTP", %s`, c.listener, allowAll)
		w := newWorldWithNames()
		w.set(append(c.services, n1, gatewayAt("main", "10.0.0.1", listener), testRoute{}.object())...)
		if got := w.shop(t); got != "10.0.0.1 tcp:80" {
			t.Errorf("%s: %s", name, got)
		}
		for _, v := range w.before {
			if v.Name == shop && v.SameAs != c.want {
				t.Errorf("%s: the name follows %q, want %q", name, v.SameAs, c.want)
			}
		}
	}
}
