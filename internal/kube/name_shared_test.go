package kube

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
)

func TestReturnOfLostNodesIsNoFailover(t *testing.T) {
	x := newInstallation(t)
	s := service("web", 80, cluster1, named)
	c := x.cluster("ams", 1, n1, n2, n3, pods("web", "n1", "n2", "n3"), s)
	x.cluster("fra", 2, pods("web", "f"), machine("f", "10.0.0.9"), s)
	x.pass(5)
	c.objects[1], c.objects[2] = machine("n2", "10.0.0.2", silent), machine("n3", "10.0.0.3", silent)
	x.silent["10.0.0.2"], x.silent["10.0.0.3"] = true, true
	x.after(5, "two of three are lost", shop, "1")
	c.objects[1], c.objects[2] = n2, n3
	x.after(1, "Kubernetes sees them first", shop, "1")
	clear(x.silent)
	x.after(10, "they are held", shop, "1")
	x.after(30, "they are back", shop, "1 2 3")
}

func ingressTo(backend, address string) *networkingv1.Ingress {
	to := func(name string) networkingv1.IngressBackend {
		return networkingv1.IngressBackend{Service: &networkingv1.IngressServiceBackend{Name: name}}
	}
	i := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Name: "shop", Namespace: "default", Annotations: map[string]string{}}}
	i.Spec.Rules = []networkingv1.IngressRule{{Host: shop.Short()}}
	i.Spec.Rules[0].HTTP = &networkingv1.HTTPIngressRuleValue{Paths: []networkingv1.HTTPIngressPath{{Path: "/static", Backend: to("nginx")}, {Path: "/", Backend: to(backend)}}}
	i.Status.LoadBalancer.Ingress = []networkingv1.IngressLoadBalancerIngress{{IP: address}}
	return i
}

// behindIngress returns the objects of a cluster with one node. The first one has the pods of the application.
func behindIngress(n *corev1.Node) []any {
	app := service("app", 8080, func(s *corev1.Service) { s.Spec.Type = corev1.ServiceTypeClusterIP })
	return []any{pods("app", n.Name), n, app, service("nginx", 80, cluster1), pods("nginx", n.Name), ingressTo("app", n.Status.Addresses[0].Address)}
}

func TestFailoverBetweenClusters(t *testing.T) {
	x := newInstallation(t)
	ams, fra := x.cluster("ams", 1, behindIngress(n1)...), x.cluster("fra", 2, behindIngress(n2)...)
	x.after(5, "both work", shop, "1")
	x.after(0, "each status has its own nodes", "nginx.default.fra.", "2")
	ams.objects[0], ams.objects[1] = pods("app", "n1 unready"), machine("n1", "10.0.0.1", silent)
	x.after(5, "the control plane of ams has lost all nodes", shop, "1")
	ams.objects[0], ams.objects[1] = pods("app"), n1
	x.after(1, "no pod in ams", shop, "2")
	fra.objects[0] = pods("app")
	x.after(5, "no pod anywhere", shop, "2")
	ams.objects[0] = pods("app", "n1")
	x.after(1, "only ams is back", shop, "1")
	fra.objects[0], x.refusing["10.0.0.1"] = pods("app", "n2"), true
	x.after(1, "the controller of ams refuses", shop, "2")
	clear(x.refusing)
	x.after(70, "it is back", shop, "1")
	ams.objects[5].(*networkingv1.Ingress).Annotations[AnnotationTarget] = "cdn.test"
	x.after(1, "a new target has no address yet", shop, "1")
	ams.objects = nil
	x.after(1, "deleted in ams", shop, "2")
	fra.objects = nil
	x.after(30, "deleted everywhere", shop, "2")
	x.after(1, "nothing has replaced it", shop, "")
}

// From outside, the port of a new node is refused until the status has it, and its check needs some more time. That is no reason for a failover.
func TestRolloutStaysInItsCluster(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		x := newInstallation(t)
		s := service("web", 80, cluster1, named)
		ams := x.cluster("ams", 1, pods("web", "n1"), n1, n2, n3, s)
		ams.cluster.inside = false
		x.failing = func(e rota.Endpoint, c *rota.Check) bool {
			since, ok := ams.times[statusAddress{keyOf(s), e.Address}]
			return c.Port == 80 && !c.AcceptRefused && (!ok || x.now.Sub(since) < 8*time.Second)
		}
		x.pass(15)
		x.cluster("fra", 2, pods("web", "f"), machine("f", "10.0.0.9"), s)
		for range rapid.IntRange(1, 6).Draw(t, "changes") {
			ams.objects[0] = pods("web", rapid.SliceOfN(rapid.SampledFrom([]string{"n1", "n2", "n3"}), 1, 3).Draw(t, "pods")...)
			for range rapid.IntRange(1, 60).Draw(t, "seconds") {
				x.pass(1)
				for _, a := range x.state.Records(shop).Addresses() {
					if !slices.Contains(ams.status["web.default.ams."], a) {
						t.Fatalf("%v is answered\n%+v", a, x.state.Selection(shop))
					}
				}
			}
		}
	})
}

func TestSharedWithConfiguredService(t *testing.T) {
	x := newInstallation(t)
	vm := rota.Service{Name: shop, TTL: 60, Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{{Address: netip.MustParseAddr("10.0.0.9"), Weight: 1, Priority: 9}}}
	x.apply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{vm}}})
	ams := x.cluster("ams", 1, behindIngress(n1)...)
	x.after(5, "the service is not shared", shop, "9")
	vm.Shared, vm.Policy.Failback = true, rota.FailbackManual
	x.apply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{vm}}})
	x.restart()
	if x.after(2, "shared", shop, "1"); x.state.Service(shop).TTL != 30 {
		t.Errorf("the TTL is %d, want the lowest", x.state.Service(shop).TTL)
	}
	ams.objects[1] = machine("n1", "10.0.0.1", noted(AnnotationDrain, ""))
	x.after(1, "drained", shop, "9")
	ams.objects[1] = n1
	x.after(1, "a drain needs no failback", shop, "1")
	ams.objects[0] = pods("app")
	x.after(1, "no pod", shop, "9")
	ams.objects[0] = pods("app", "n1")
	x.after(100, "manual failback", shop, "9")
}

func TestWeightOfCluster(t *testing.T) {
	x := newInstallation(t)
	x.cluster("ams", 1, service("web", 80, named), n1, n2, pods("web", "n1", "n2")).source.Weight = 80
	fra := x.cluster("fra", 1, service("web", 80, named))
	fra.source.Weight = 20
	for i := range 10 {
		fra.objects = append(fra.objects, machine(fmt.Sprint("f", i), fmt.Sprint("10.0.1.", i)), pods("web", fmt.Sprint("f", i)))
	}
	for _, dead := range []string{"", "10.0.1.3", "10.0.0.1"} {
		x.silent[dead] = true
		x.pass(5)
		var sums [2]uint64
		for _, rr := range x.state.Records(shop).Of(rota.TypeA).RRs {
			sums[rr.Address.As4()[2]] += rr.Weight
		}
		if sums[0] != 4*sums[1] || sums[0] == 0 {
			t.Errorf("without %q the weights are %v, want 80 to 20", dead, sums)
		}
	}
}

func TestNameStaysWithItsCluster(t *testing.T) {
	for _, priority := range []uint16{0, 1} { // without shared, and from another namespace
		x := newInstallation(t)
		fra := x.cluster("fra", 2, service("web", 80, named), n2, pods("web", "n2"))
		x.pass(5)
		s, p := service("web", 80, named), pods("web", "n1")
		if priority > 0 {
			s.Namespace, p.Namespace = "test", "test"
		}
		ams := x.cluster("ams", priority, s, n1, p)
		x.after(5, "another cluster asks", shop, "2")
		if got := ams.translate(); !strings.Contains(got, "NameTaken") {
			t.Errorf("no Event:\n%s", got)
		}
		sto := x.cluster("sto", 3, service("web", 80, named), n3, pods("web", "n3"))
		x.apply(state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "file", Services: []rota.Service{{Name: shop}}}})
		x.restart()
		x.after(5, "after a restart", shop, "2")
		fra.objects = nil
		x.after(5, "the one that shared it keeps it", shop, "3")
		sto.objects = nil
		x.after(5, "it is free", shop, "1")
	}
}
