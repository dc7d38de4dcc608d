package kube

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestDrainOfASharedName(t *testing.T) {
	type step struct {
		want    string // the conditions of the name's address
		unread  string // a kind
		objects []any
	}
	is := func(want string, objects ...any) step { return step{want, "", objects} }
	withoutSets := func(want string, objects ...any) step { return step{want, listenerSetLabel, objects} }
	const up, drained = "", "draining"
	works := testRoute{listener: "https", rules: toLive}
	pending := testRoute{accepted: "Unknown", rules: toLive}
	refused := testRoute{accepted: "False", rules: toLive}
	orphan := testRoute{parent: "namespace: infra, name: gone", rules: toLive}
	ingress := ingressTo("live", "10.0.0.1")
	for name, c := range map[string]struct {
		sources []string
		steps   []step
	}{
		"a restart at a dead end": {steps: []step{
			is(drained, httpsRedirect), withoutSets(drained, httpsRedirect), withoutSets(up, httpsRedirect, works),
		}},
		"a restart with a rejected route": {steps: []step{
			is(up, works), is(drained, refused), {want: drained, unread: httpRouteLabel},
		}},
		"an unread kind starts no drain":   {steps: []step{is(up, httpsRedirect, works), withoutSets(up, httpsRedirect)}},
		"a rejected owner and an old role": {steps: []step{is(up, works), withoutSets(drained, httpsRedirect, refused)}},
		"only HTTPRoutes are read": {
			sources: []string{"gateway-httproute"},
			steps:   []step{is(drained, httpsRedirect, refused), is(up, httpsRedirect, works), is(up, httpsRedirect)},
		},
		"the Ingress is deleted too early": {steps: []step{is(up, ingress, pending), is(drained, pending), is(up, works)}},
		"the parent is missing":            {steps: []step{is(up, works), is(drained, orphan), is(up, works)}},
		"only the status is lost": {steps: []step{
			is(up, works), is("unready", testRoute{accepted: "Unknown", rules: toDead}), is(up, pending),
		}},
	} {
		for _, controller := range [][]any{nil, {service("envoy", 80), pods("envoy", "n1")}} {
			w := newWorldWithNames()
			w.source.Hostnames[0].Shared = true
			w.source.Sources = c.sources
			w.source.StatusPublish = nil
			for i, s := range c.steps {
				w.set(append(gatewayCluster(s.objects...), controller...)...)
				w.cluster.unread = map[part]bool{{kind: s.unread}: true}
				got, _, _ := strings.Cut(w.shop(t), ",")
				fields := strings.Fields(got) // the address, the check and the conditions
				if fields[0] != "10.0.0.1" || strings.Join(fields[2:], " ") != s.want {
					t.Errorf("%s, with a Service: %t, step %d: %s, want %q", name, controller != nil, i, got, s.want)
				}
			}
		}
	}
}

func TestSharedNameWithoutItsController(t *testing.T) {
	working := gatewayCluster[any](ingressTo("live", "10.0.0.1"), service("nginx", 80), pods("nginx", "n1"))
	uninstalled := gatewayCluster(ingressTo("live", ""))
	w := newWorldWithNames()
	w.source.Hostnames[0].Shared = true
	w.set(working...)
	w.shop(t)
	w.set(uninstalled...)
	if got := w.shop(t); !strings.Contains(got, "unready") {
		t.Errorf("%s, want unready", got)
	}

	x := newInstallation(t)
	only := x.cluster("ams", 1, working...)
	x.after(130, "the controller works", shop, "1")
	only.objects = uninstalled
	x.after(130, "no other cluster can take over", shop, "1")
}

// The Event must agree with the DNS, and package status recognizes the drain by the label.
func TestRejectedRouteSaysWhereClientsGo(t *testing.T) {
	for shared, want := range map[bool]string{true: "is drained in this cluster", false: "keeps its last addresses"} {
		w := newWorldWithNames()
		w.source.Hostnames[0].Shared = shared
		w.source.StatusPublish = nil
		w.set(gatewayCluster(testRoute{listener: "https", rules: toLive})...)
		w.shop(t)
		w.set(gatewayCluster(testRoute{accepted: "False", rules: toLive})...)
		w.letFaultsLast()
		services, notices := translate(&w.source, parseCheck, &w.cluster, w.before)
		saysIt := func(n notice) bool { return n.reason == "NameKept" && strings.Contains(n.text, want) }
		if !slices.ContainsFunc(notices, saysIt) {
			t.Errorf("shared %t: no Event says %q: %+v", shared, want, notices)
		}
		i := slices.IndexFunc(services, func(v rota.Service) bool { return v.Name == shop })
		e := services[i].Endpoints[0]
		if isMarked := e.Conditions.Draining && e.Labels["paths"] == "none"; isMarked != shared {
			t.Errorf("shared %t: %+v", shared, e)
		}
	}
}

func TestNameOutlivesItsObject(t *testing.T) {
	checked := map[string]string{AnnotationCheck: "http://{}:80"}
	empty := gatewayCluster[any]()
	for name, c := range map[string]struct{ before, after []any }{
		"a route":              {gatewayCluster(testRoute{rules: toLive, annotations: checked}), empty},
		"an Ingress":           {behindIngress(n1), behindIngress(n1)[:5]},
		"a Service":            {[]any{n1, service("web", 80, named), pods("web", "n1")}, []any{n1}},
		"a host of a route":    {gatewayCluster(testRoute{rules: toLive}), gatewayCluster(testRoute{hosts: "[a.lb.test]"})},
		"a Service lacks pods": {behindIngress(n1), []any{n1, service("web", 80, named)}},
	} {
		for _, priority := range []uint16{0, 1} {
			x := newInstallation(t)
			ams := x.cluster("ams", priority, c.before...)
			ams.source.Service.Safety.OnAllDown = rota.OnAllDownNone
			x.after(5, name, shop, "1")
			ams.objects, x.silent["10.0.0.1"] = c.after, true
			for range 30 {
				x.after(1, name+": its checks fail, too", shop, "1")
				if mode := x.state.Selection(shop).V4.Mode; mode != selection.ModeNormal {
					t.Fatalf("%s: the deletion counts as an outage: %v", name, mode)
				}
			}
			x.after(1, name+": its time is over", shop, "")
		}
	}
}

func TestOrphanIsTakenOver(t *testing.T) {
	private := testRoute{key: "team/a", parent: "namespace: infra, name: private", rules: toLive}
	for name, c := range map[string]struct {
		change func(*installation, *testCluster)
		want   string
	}{
		"by another namespace": {func(_ *installation, c *testCluster) { c.objects = gatewayCluster(private) }, "7"},
		"by another cluster":   {func(x *installation, _ *testCluster) { x.cluster("fra", 0, behindIngress(n2)...) }, "2"},
		"its grant is revoked": {func(_ *installation, c *testCluster) { c.source.Hostnames = nil }, ""},
		"by a new leader":      {func(x *installation, _ *testCluster) { x.restart() }, "1"},
	} {
		x := newInstallation(t)
		ams := x.cluster("ams", 0, gatewayCluster(testRoute{rules: toLive})...)
		x.pass(5)
		ams.objects = gatewayCluster[any]()
		x.after(2, name, shop, "1")
		c.change(x, ams)
		x.after(2, name, shop, c.want)
	}
}

func TestOrphanKeepsOnlyItsAnswer(t *testing.T) {
	x := newInstallation(t)
	objects := behindIngress(n1)
	objects[4] = pods("nginx", "n1", "n2", "n3")
	objects = append(objects[:5:5], n2, n3, objects[5])
	ams := x.cluster("ams", 0, objects...)
	x.after(5, "all nodes work", shop, "1 2 3")
	x.silent["10.0.0.2"] = true
	x.after(5, "a node has failed", shop, "1 3")
	ams.objects = objects[:7]
	x.after(20, "the dead node does not return", shop, "1 3")
	ams.objects = append(objects[:7:7], testRoute{accepted: "Unknown"}.object())
	x.after(60, "a route waits for its Gateway", shop, "1 3")
	clear(x.silent)
	x.silent["10.0.0.3"] = true
	x.after(70, "the checks decide again", shop, "1 2")
}

func TestOrphanOfASharedName(t *testing.T) {
	for _, standbyWorks := range []bool{true, false} {
		x := newInstallation(t)
		x.addStandby()
		ams := x.cluster("ams", 1, behindIngress(n1)...)
		x.silent["10.0.0.9"] = !standbyWorks
		x.after(70, "at the start", shop, "1")
		ams.objects = ams.objects[:5]
		want := map[bool]string{true: "9", false: "1"}[standbyWorks]
		x.after(1, "the Ingress is deleted", shop, want)
		x.after(25, "later", shop, want)
		if x.state.Selection(shop).Panic() != nil {
			t.Errorf("with a working standby: %t, the deletion causes a panic", standbyWorks)
		}
		ams.objects = behindIngress(n1)
		x.after(2, "it is created again", shop, "1")
	}

	x := newInstallation(t)
	ams, fra := x.cluster("ams", 1, behindIngress(n1)...), x.cluster("fra", 1, behindIngress(n2)...)
	x.after(5, "both are active", shop, "1 2")
	ams.objects, fra.objects = ams.objects[:5], fra.objects[:5]
	x.after(1, "one commit prunes both", shop, "2")
	x.after(25, "later", shop, "2")
}

// addStandby configures a server outside Kubernetes that shares the name.
func (x *installation) addStandby() {
	check, _ := parseCheck("tcp://{}:8080")
	check.Timing = rota.DefaultTiming()
	server := rota.Endpoint{Address: netip.MustParseAddr("10.0.0.9"), Weight: 1, Priority: 9, Checks: []rota.Use{{Check: check}}}
	v := rota.Service{Name: shop, TTL: 30, Shared: true, Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{server}}
	x.apply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{v}}})
}
