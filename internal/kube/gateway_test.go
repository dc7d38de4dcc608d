package kube

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var (
	gatewayAPI      = schema.GroupVersion{Group: gatewayGroup, Version: "v1"}
	gatewayResource = gatewayAPI.WithResource("gateways")
	routeResource   = gatewayAPI.WithResource("httproutes")
)

// gatewayAPIObject returns an object of the Gateway API as the API server sends it: spec and status are JSON.
func gatewayAPIObject(kind, namespace, name, spec, status string) *unstructured.Unstructured {
	text := fmt.Sprintf(`{
		"apiVersion": "gateway.networking.k8s.io/v1", "kind": %q, "spec": %s, "status": %s,
		"metadata": {"name": %q, "namespace": %q, "uid": "3", "creationTimestamp": "2026-01-01T00:00:00Z", "resourceVersion": "7", "managedFields": [{"manager": "x"}]}
	}`, kind, spec, status, name, namespace)
	o := &unstructured.Unstructured{}
	if err := json.Unmarshal([]byte(text), &o.Object); err != nil {
		panic(err)
	}
	return o
}

// gatewayAt returns the Gateway infra/NAME. Its listeners are JSON without the outer braces.
func gatewayAt(name, address string, listeners ...string) *unstructured.Unstructured {
	status := `{}`
	if address != "" {
		status = fmt.Sprintf(`{"addresses": [{"type": "Hostname", "value": "lb.cloud.test"}, {"type": "IPAddress", "value": %q}]}`, address)
	}
	return gatewayAPIObject("Gateway", "infra", name, `{"gatewayClassName": "x", "listeners": [{`+strings.Join(listeners, `},{`)+`}]}`, status)
}

// Listeners of Gateways.
const (
	allowAll   = `"allowedRoutes": {"namespaces": {"from": "All"}}`
	anyHost    = `"name": "http", "port": 80, "protocol": "HTTP", ` + allowAll
	shopHosts  = `"name": "shop", "port": 443, "protocol": "HTTPS", "hostname": "*.shop.test", ` + allowAll
	wwwHost    = `"name": "www", "port": 443, "protocol": "HTTPS", "hostname": "www.shop.test", ` + allowAll
	sameSpace  = `"name": "same", "port": 80, "protocol": "HTTP"`
	selected   = `"name": "selected", "port": 80, "protocol": "HTTP", "allowedRoutes": {"namespaces": {"from": "Selector", "selector": {"matchLabels": {"a": "b"}}}}`
	onlyGRPC   = `"name": "grpc", "port": 80, "protocol": "HTTP", "allowedRoutes": {"namespaces": {"from": "All"}, "kinds": [{"kind": "GRPCRoute"}]}`
	notForWeb  = `"name": "tls", "port": 443, "protocol": "TLS", ` + allowAll
	otherPorts = `"name": "http", "port": 8080, "protocol": "HTTP", ` + allowAll
)

// route returns the HTTPRoute shop/site that belongs to the Gateway infra/main. state is the status of its condition Accepted; empty: no status.
func route(state string, hosts ...string) *unstructured.Unstructured {
	return routeOf(state, []string{`"namespace": "infra", "name": "main"`}, hosts...)
}

func routeOf(state string, parents []string, hosts ...string) *unstructured.Unstructured {
	names, _ := json.Marshal(hosts)
	var statuses []string
	for _, p := range parents {
		if state != "" { // controllers add the defaults
			statuses = append(statuses, fmt.Sprintf(`{"controllerName": "x", "parentRef": {"group": "gateway.networking.k8s.io", "kind": "Gateway", %s},
				"conditions": [{"type": "ResolvedRefs", "status": "True"}, {"type": "Accepted", "status": %q}]}`, p, state))
		}
	}
	return gatewayAPIObject("HTTPRoute", "shop", "site",
		fmt.Sprintf(`{"hostnames": %s, "parentRefs": [{%s}]}`, names, strings.Join(parents, `},{`)), `{"parents": [`+strings.Join(statuses, ",")+`]}`)
}

func withAnnotation(o *unstructured.Unstructured, key, value string) *unstructured.Unstructured {
	all := o.GetAnnotations()
	if all == nil {
		all = map[string]string{}
	}
	all[key] = value
	o.SetAnnotations(all)
	return o
}

// gatewayWorld has a Service of a controller of Gateways and another one on the same node.
func gatewayWorld() (*world, []any) {
	w := newWorld()
	w.source.Hostnames = []rota.NameGrant{{Namespaces: []string{"shop"}, Domains: []rota.Name{"shop.test."}}, {Namespaces: []string{"infra"}, Domains: []rota.Name{"infra.test."}}}
	w.source.Service.Publish = []string{"bind"}
	w.source.StatusPublish = nil
	return w, []any{service("envoy", 443), service("other", 8080), n1, n2, pods("envoy", "n1", "n2"), pods("other", "n1")}
}

// wantNames compares the result of translate, without the two Services, with lines.
func (w *world) wantNames(t *testing.T, name string, lines ...string) {
	t.Helper()
	got := slices.DeleteFunc(strings.Split(w.translate(), "\n"), func(line string) bool { return strings.Contains(line, ".default.kubernetes: ") })
	if diff := cmp.Diff(strings.Join(lines, "\n"), strings.Join(got, "\n")); diff != "" {
		t.Errorf("%s (-want +got):\n%s", name, diff)
	}
}

func TestNamesOfHTTPRoutes(t *testing.T) {
	refs := func(r ...string) []string { return r }
	www := "www.shop.test: 10.0.0.1 10.0.0.2 by bind"
	for _, c := range []struct {
		name     string
		listener string
		route    *unstructured.Unstructured
		want     []string
	}{
		{"its own names", anyHost, route("True", "www.shop.test", "shop.test"), []string{"shop.test: 10.0.0.1 10.0.0.2 by bind", www}},
		{"no name anywhere", anyHost, route("True"), nil},
		{"the name of the listener", wwwHost, route("True"), []string{www}},
		{"the wildcard of the listener", shopHosts, route("True"), []string{"*.shop.test: 10.0.0.1 10.0.0.2 by bind"}},
		{"names that the wildcard of the listener allows", shopHosts, route("True", "www.shop.test", "a.b.shop.test", "shop.test"), []string{"a.b.shop.test: 10.0.0.1 10.0.0.2 by bind", www}},
		{"a wildcard that the listener limits", wwwHost, route("True", "*.shop.test"), []string{www}},
		{"a wildcard below that of the listener", shopHosts, route("True", "*.eu.shop.test"), []string{"*.eu.shop.test: 10.0.0.1 10.0.0.2 by bind"}},
		{"another name than the listener", wwwHost, route("True", "www2.shop.test", "xwww.shop.test"), nil},
		{"two listeners", shopHosts + "},{" + anyHost, route("True", "shop.test", "www.shop.test"), []string{"shop.test: 10.0.0.1 10.0.0.2 by bind", www}},
		{"one of two listeners", shopHosts + "},{" + anyHost, routeOf("True", refs(`"namespace": "infra", "name": "main", "sectionName": "shop"`), "shop.test", "www.shop.test"), []string{www}},
		{"listeners with a port", shopHosts + "},{" + anyHost, routeOf("True", refs(`"namespace": "infra", "name": "main", "port": 443`), "shop.test", "www.shop.test"), []string{www}},
		{"names of others", anyHost, route("True", "www.infra.test", "www.shop.test"), []string{www}},
		{"refused by the controller", anyHost, route("False", "www.shop.test"), nil},
		{"not accepted yet", anyHost, route("", "www.shop.test"), nil},
		{"a listener for the namespace of the Gateway", sameSpace, route("True", "www.shop.test"), nil},
		{"a listener that selects namespaces", selected, route("True", "www.shop.test"), []string{www}},
		{"a listener for other routes", onlyGRPC, route("True", "www.shop.test"), nil},
		{"a listener of another protocol", notForWeb, route("True", "www.shop.test"), nil},
		{"a Gateway in the namespace of the route", anyHost, routeOf("True", refs(`"name": "main"`), "www.shop.test"), nil},
		{"a Service as parent", anyHost, routeOf("True", refs(`"group": "", "kind": "Service", "namespace": "infra", "name": "main"`), "www.shop.test"), nil},
		{"an annotation", shopHosts, withAnnotation(withAnnotation(route("True", "a.shop.test"), externalHostname, "www.shop.test,shop.test"), externalTTL, "60"), []string{
			"a.shop.test: 10.0.0.1 10.0.0.2 ttl=60 by bind", "www.shop.test: 10.0.0.1 10.0.0.2 ttl=60 by bind",
		}},
		{"an annotation with a name of others", anyHost, withAnnotation(route("True", "www.shop.test"), AnnotationHostname, "www.infra.test"), []string{www, "BadHostname"}},
		{"a spec of another type", anyHost, gatewayAPIObject("HTTPRoute", "shop", "site", `{"hostnames": "www.shop.test", "parentRefs": 1}`, `[]`), nil},
	} {
		w, objects := gatewayWorld()
		w.set(append(objects, gatewayAt("main", "10.0.0.1", c.listener), c.route)...)
		w.wantNames(t, c.name, c.want...)
	}
}

func TestNamesOfGateways(t *testing.T) {
	w, objects := gatewayWorld()
	const www = "www.shop.test: 10.0.0.1 10.0.0.2 by bind"
	w.set(append(objects, gatewayAt("main", "10.0.0.1", anyHost), route("True", "www.shop.test"))...)
	w.wantNames(t, "at the start", www)
	v := w.before[2]
	if v.SameAs != "envoy.default.kubernetes." || v.Labels[httpRouteLabel] != "site" || v.Labels[namespaceLabel] != "shop" {
		t.Errorf("the name is %+v", v)
	}
	w.set(append(objects, gatewayAt("main", "", anyHost), route("", "www.shop.test", "new.shop.test"))...)
	w.wantNames(t, "all status is lost", www, "NameKept")
	w.set(objects...)
	w.cluster.unread = map[part]bool{{kind: gatewayLabel}: true, {kind: httpRouteLabel}: true}
	w.wantNames(t, "Gateways cannot be read", www)
	w.set(append(objects, gatewayAt("main", "10.0.0.1", anyHost), route("False", "www.shop.test"))...)
	w.wantNames(t, "refused from now on", www, "NameKept")
	w.set(append(objects, gatewayAt("main", "10.0.0.1", anyHost), route("True", "www.shop.test"))...)
	w.wantNames(t, "accepted again", www)
	w.set(append(objects, route("True", "www.shop.test"))...)
	w.wantNames(t, "the Gateway is gone", www, "NameKept")

	w.set(append(objects, gatewayAt("main", "10.0.0.1", otherPorts), route("True", "www.shop.test"))...)
	w.wantNames(t, "the Service with the port of the listener", "www.shop.test: 10.0.0.1 by bind")
	w.set(append(objects, gatewayAt("main", "192.0.2.1", otherPorts), route("True", "www.shop.test"))...)
	w.wantNames(t, "behind MetalLB", "www.shop.test: 192.0.2.1 tcp://{}:8080 by bind")

	annotated := withAnnotation(withAnnotation(gatewayAt("main", "10.0.0.1", anyHost), externalTTL, "1m"), externalHostname, "gw.infra.test,gw.shop.test")
	w.set(append(objects, annotated, route("True", "www.shop.test"))...)
	w.wantNames(t, "annotations", "gw.infra.test: 10.0.0.1 10.0.0.2 ttl=60 by bind", "www.shop.test: 10.0.0.1 10.0.0.2 ttl=60 by bind", "BadHostname")
	target := withAnnotation(gatewayAt("main", "10.0.0.1", anyHost), externalTarget, "192.0.2.7")
	w.set(append(objects, target, route("True", "www.shop.test"))...)
	w.wantNames(t, "target", "www.shop.test: 192.0.2.7 tcp://{}:80 by bind")
	w.set(append(objects, withAnnotation(target.DeepCopy(), externalTarget, "x"), route("True", "www.shop.test"))...)
	w.wantNames(t, "bad target", "www.shop.test: 192.0.2.7 tcp://{}:80 by bind", "BadTarget")

	second := route("True", "www.shop.test")
	second.SetName("site2")
	w.set(append(objects, gatewayAt("main", "10.0.0.1", anyHost), route("True", "www.shop.test"), second)...)
	w.wantNames(t, "two routes for one name", www)
	w.set(append(objects, gatewayAt("main", "10.0.0.1", anyHost), gatewayAt("second", "192.0.2.1", anyHost), route("True", "www.shop.test"),
		withAnnotation(gatewayAt("third", "192.0.2.2", anyHost), AnnotationHostname, "x.infra.test"), withAnnotation(gatewayAt("fourth", "192.0.2.3", anyHost), AnnotationHostname, "x.infra.test"))...)
	w.wantNames(t, "one name at two places", www, "x.infra.test: 192.0.2.3 tcp://{}:80 by bind", "NameTaken")

	both := routeOf("True", []string{`"namespace": "infra", "name": "main"`, `"namespace": "infra", "name": "second"`}, "www.shop.test")
	w.set(append(objects, gatewayAt("main", "10.0.0.1", anyHost), gatewayAt("second", "192.0.2.1", anyHost), both)...)
	w.wantNames(t, "two Gateways", "www.shop.test: 10.0.0.1 10.0.0.2 192.0.2.1 tcp://{}:443 by bind")
	w.set(append(objects, gatewayAt("main", "10.0.0.1", anyHost), gatewayAt("second", "10.0.0.2", anyHost), both)...)
	w.wantNames(t, "two Gateways of one Service", www)
	w.set(append(objects, gatewayAt("main", "", anyHost), gatewayAt("second", "192.0.2.1", anyHost), both)...)
	w.wantNames(t, "one of two Gateways has no address", "www.shop.test: 192.0.2.1 tcp://{}:80 by bind")
}

// lockedLog collects the lines of a log.
type lockedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lockedLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// gatewayServer is an API server whose CRDs and rights a test changes.
type gatewayServer struct {
	installed, forbidden atomic.Bool
	lacksGateways        atomic.Bool  // it knows only the CRD of the routes
	requests             atomic.Int32 // for objects of the Gateway API
}

// follow runs a source in virtual time, with a Gateway and an HTTPRoute that exist from the beginning.
func (g *gatewayServer) follow(t *testing.T, h *hub, test func(*Source, *lockedLog, *dynamicfake.FakeDynamicClient)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		client := kubetest.NewServer(service("envoy", 443), n1, pods("envoy", "n1")).Client()
		client.Intercept(func(r kubetest.Request) error {
			known := r.Resource == routeResource.Resource || r.Resource == gatewayResource.Resource && !g.lacksGateways.Load()
			if r.Verb == "discover" && !(g.installed.Load() && known) {
				return apierrors.NewNotFound(schema.GroupResource{}, "")
			}
			return nil
		})
		custom := dynamicfake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), map[schema.GroupVersionResource]string{gatewayResource: "GatewayList", routeResource: "HTTPRouteList"})
		for r, o := range map[schema.GroupVersionResource]*unstructured.Unstructured{gatewayResource: gatewayAt("main", "10.0.0.1", anyHost), routeResource: route("True", "www.shop.test")} {
			if _, err := custom.Resource(r).Namespace(o.GetNamespace()).Create(t.Context(), o, metav1.CreateOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		answer := func() error {
			g.requests.Add(1)
			switch {
			case g.forbidden.Load(): // also without CRDs: rights are checked first
				return apierrors.NewForbidden(gatewayResource.GroupResource(), "", errors.New("no rights"))
			case !g.installed.Load():
				return apierrors.NewNotFound(gatewayResource.GroupResource(), "")
			}
			return nil
		}
		custom.PrependReactor("list", "*", func(clienttesting.Action) (bool, runtime.Object, error) {
			err := answer()
			return err != nil, nil, err
		})
		custom.PrependWatchReactor("*", func(clienttesting.Action) (bool, watch.Interface, error) {
			err := answer()
			return err != nil, nil, err
		})
		source := testSource()
		source.Resync, source.Hostnames, source.Service.Publish = 5*time.Minute, []rota.NameGrant{{Domains: []rota.Name{"shop.test."}}}, []string{"bind"}
		log := &lockedLog{}
		s, err := New(Options{Source: source, Client: client, Dynamic: custom, Before: h.before, Apply: h.apply, ParseCheck: parseCheck})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- s.Run(ctx, slog.New(slog.NewTextHandler(log, nil))) }()
		test(s, log, custom)
		cancel()
		<-done
	})
}

const www rota.Name = "www.shop.test."

func (h *hub) wantName(t *testing.T, when, addresses string) {
	t.Helper()
	if got, _ := h.addresses(www); got != addresses {
		t.Errorf("%s: %q, want %q", when, got, addresses)
	}
}

// The CRDs of the Gateway API may be installed later, and removed. None of this is an error.
func TestGatewayCRDs(t *testing.T) {
	g, h := &gatewayServer{}, &hub{}
	g.forbidden.Store(true)
	g.follow(t, h, func(s *Source, log *lockedLog, custom *dynamicfake.FakeDynamicClient) {
		time.Sleep(time.Hour)
		h.wantName(t, "without CRDs", "no service")
		if n := g.requests.Load(); n != 0 {
			t.Errorf("%d requests for objects that do not exist", n)
		}
		g.forbidden.Store(false)
		g.installed.Store(true)
		time.Sleep(5*time.Minute + 2*discoveryTime)
		h.wantName(t, "after the next resync", "10.0.0.1")
		if err := custom.Resource(routeResource).Namespace("shop").Delete(t.Context(), "site", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(orphanTime - time.Second)
		h.wantName(t, "a route that was just deleted", "10.0.0.1")
		time.Sleep(2 * proxySyncTime)
		h.wantName(t, "a deleted route", "no service")
		if err := custom.Resource(gatewayResource).Namespace("infra").Delete(t.Context(), "main", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		g.installed.Store(false)
		time.Sleep(time.Hour)
		if got := s.Status(); !got.Connected || got.Errors > 0 || log.String() != "" {
			t.Errorf("status %+v, log:\n%s", got, log)
		}
	})
}

// An API server that has just started may not know its CRDs yet.
func TestGatewayNamesStayAfterRestart(t *testing.T) {
	g, h := &gatewayServer{}, &hub{}
	g.installed.Store(true)
	g.follow(t, h, func(*Source, *lockedLog, *dynamicfake.FakeDynamicClient) { time.Sleep(time.Second) })
	h.wantName(t, "at the start", "10.0.0.1")
	_, before := h.addresses(www) // the Service and the name may come one after the other
	h.services = stored(t, h.services)
	g.installed.Store(false)
	g.follow(t, h, func(*Source, *lockedLog, *dynamicfake.FakeDynamicClient) {
		time.Sleep(discoveryTime / 2)
		g.installed.Store(true)
		time.Sleep(time.Hour)
	})
	if _, applied := h.addresses(www); applied != before {
		t.Errorf("%d changes, want only the %d of the first run", applied, before)
	}
}

// A route that is read before its Gateway gets an Event only if the Gateway then turns out to be unreadable.
func TestRouteIsReadBeforeItsGateway(t *testing.T) {
	for name, c := range map[string]struct {
		restart   bool // rota has the name from an earlier run
		forbidden bool // when the API server knows the Gateways
		addresses string
		events    []string
	}{
		"a new name":          {addresses: "10.0.0.1"},
		"a published name":    {restart: true, addresses: "10.0.0.1"},
		"a forbidden Gateway": {forbidden: true, addresses: "no service", events: []string{"Warning NotAccepted"}},
	} {
		t.Run(name, func(t *testing.T) {
			g, h := &gatewayServer{}, &hub{}
			g.installed.Store(true)
			if c.restart {
				g.follow(t, h, func(*Source, *lockedLog, *dynamicfake.FakeDynamicClient) { time.Sleep(time.Second) })
				h.services = stored(t, h.services)
			}
			g.lacksGateways.Store(true)
			g.follow(t, h, func(s *Source, _ *lockedLog, _ *dynamicfake.FakeDynamicClient) {
				time.Sleep(discoveryTime / 2)
				if got := routeEvents(t, s); len(got) > 0 {
					t.Errorf("before the Gateway is read, the route has the Events %q", got)
				}
				g.lacksGateways.Store(false)
				g.forbidden.Store(c.forbidden)
				time.Sleep(discoveryTime)
				h.wantName(t, "in the end", c.addresses)
				if got := routeEvents(t, s); !slices.Equal(got, c.events) {
					t.Errorf("the route has the Events %q, want %q", got, c.events)
				}
			})
		})
	}
}

// routeEvents returns the type and reason of each Event in the namespace of the route.
func routeEvents(t *testing.T, s *Source) (found []string) {
	t.Helper()
	all, err := s.client.Events("shop").List(context.Background(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range all.Items {
		found = append(found, e.Type+" "+e.Reason)
	}
	return found
}

// Without the right to read Gateways, the log says so once, and everything else works.
func TestForbiddenGateways(t *testing.T) {
	g, h := &gatewayServer{}, &hub{}
	g.installed.Store(true)
	g.forbidden.Store(true)
	g.follow(t, h, func(s *Source, log *lockedLog, _ *dynamicfake.FakeDynamicClient) {
		time.Sleep(time.Hour)
		if got, _ := h.addresses("envoy.default.kubernetes."); got != "10.0.0.1" || !s.Status().Connected {
			t.Errorf("the Service has %q, status %+v", got, s.Status())
		}
		if n := strings.Count(log.String(), "level="); n != 2 || !strings.Contains(log.String(), "kind=Gateways") || !strings.Contains(log.String(), "kind=HTTPRoutes") {
			t.Errorf("log:\n%s", log)
		}
		g.forbidden.Store(false)
		time.Sleep(time.Minute)
		h.wantName(t, "with the right", "10.0.0.1")
	})
}

// The CRDs are installed in a real API server, and removed, while one source may read their objects and another one may not.
func gatewaysWithAPIServer(t *testing.T, k *peers.KubernetesAPI) {
	rights := append(slices.Clone(leastRights[1:3]),
		peers.KubernetesRule{Groups: []string{""}, Resources: []string{"events"}, Verbs: []string{"create", "patch"}},
		peers.KubernetesRule{Groups: []string{"networking.k8s.io"}, Resources: []string{"ingresses"}, Verbs: []string{"list", "watch"}})
	start := func(user string, rights ...peers.KubernetesRule) (*Source, *hub, *lockedLog) {
		source := testSource()
		source.Kubeconfig, source.Resync, source.Service.Publish = k.User(user, rights...), time.Second, []string{"bind"}
		source.Hostnames = []rota.NameGrant{{Domains: []rota.Name{"shop.test."}}}
		h, log := &hub{}, &lockedLog{}
		s, err := New(Options{Source: source, Before: h.before, Apply: h.apply, ParseCheck: parseCheck})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan struct{})
		go func() { defer close(ended); s.Run(ctx, slog.New(slog.NewTextHandler(log, nil))) }()
		t.Cleanup(func() { cancel(); <-ended })
		return s, h, log
	}
	denied, _, deniedLog := start("no-gateways", rights...)
	rights = append(rights, peers.KubernetesRule{Groups: []string{gatewayAPI.Group}, Resources: []string{"gateways", "httproutes"}, Verbs: []string{"list", "watch"}})
	allowed, h, log := start("gateways", rights...)
	for _, s := range []*Source{allowed, denied} {
		testhelp.Until(t, "everything was read", func() bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.status.Connected && len(s.run.unread()) == 0
		})
	}
	if log.String()+deniedLog.String() != "" {
		t.Errorf("without CRDs:\n%s%s", log, deniedLog)
	}
	k.InstallGatewayAPI("gateways", "httproutes")
	k.CreateNamespaces("infra", "shop")
	k.Kubectl("", "create", "service", "clusterip", "live", "--tcp=80") // a missing backend would cause a warning
	// No controller runs here, so the test gives the Service its empty EndpointSlice.
	k.Kubectl(`{"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4", "endpoints": [],
		"metadata": {"name": "live", "labels": {"kubernetes.io/service-name": "live"}}}`, "create", "-f", "-")
	events := func(eventType string) (found []string) {
		var all corev1.EventList
		k.Do(http.MethodGet, "/api/v1/namespaces/shop/events?fieldSelector=type="+eventType, nil, &all)
		for _, e := range all.Items {
			found = append(found, e.InvolvedObject.Kind+" "+e.Reason)
		}
		return found
	}
	// The route comes first, so that rota certainly sees it without its Gateway. That is no reason for a warning.
	site := testRoute{key: "shop/site", hosts: "[www.shop.test]", rules: toLive}
	applyObjects(k, withAnnotation(site.object(), AnnotationHostname, "www.other.test"))
	testhelp.Until(t, "a normal Event says that the route waits", func() bool {
		return slices.Contains(events(corev1.EventTypeNormal), "HTTPRoute NotAccepted")
	})
	applyObjects(k, gatewayYAML("Gateway", "infra/main", "gatewayClassName: x, listeners: [{"+anyHost+"}]", "addresses: [{value: 192.0.2.1}]"))
	testhelp.Until(t, "the name is there", func() bool { got, _ := h.addresses(www); return got == "192.0.2.1" })
	testhelp.Until(t, "an Event tells about the other name", func() bool { return len(events(corev1.EventTypeWarning)) > 0 })
	if got := events(corev1.EventTypeWarning); !slices.Equal(got, []string{"HTTPRoute BadHostname"}) {
		t.Errorf("the warnings are %q, want only that about the other name", got)
	}
	testhelp.Until(t, "a missing right is reported", func() bool {
		return strings.Contains(deniedLog.String(), "kind=Gateways") && strings.Contains(deniedLog.String(), "kind=HTTPRoutes")
	})
	k.Kubectl("", "delete", "crd", "gateways.gateway.networking.k8s.io", "httproutes.gateway.networking.k8s.io")
	testhelp.Until(t, "the name is gone", func() bool { got, _ := h.addresses(www); return got == "no service" })
	time.Sleep(3 * time.Second) // long enough for the next requests, which must not report an error
	if log.String() != "" || !denied.Status().Connected {
		t.Errorf("status %+v, log:\n%s", denied.Status(), log)
	}
}
