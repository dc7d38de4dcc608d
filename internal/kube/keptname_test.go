package kube

import (
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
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

	x := newInstallation(t, rota.NewestFormat)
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
