package kube

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
)

// However pods move and nodes are drained, a client that keeps an answer for its TTL has only addresses that kube-proxy knows.
func TestCachedAddressesStayInStatus(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		x := newInstallation(t)
		s := service("web", 8000, cluster1, named, annotated(AnnotationTTL, "10"))
		c := x.cluster("kubernetes", 0, s, n1, n2, n3, pods("web", "n1"))
		x.pass(5)
		answered := map[netip.Addr]time.Time{}
		for range rapid.IntRange(1, 8).Draw(t, "changes") {
			c.objects = []any{s, pods("web", rapid.SliceOfN(rapid.SampledFrom([]string{"n1", "n2", "n3"}), 1, 3).Draw(t, "pods")...)}
			drained := rapid.IntRange(0, 6).Draw(t, "drained")
			for i, n := range []*corev1.Node{n1, n2, n3} {
				n = n.DeepCopy()
				n.Annotations[AnnotationDrain] = fmt.Sprint(i == drained)
				c.objects = append(c.objects, n)
			}
			x.restart()
			for range rapid.IntRange(1, 40).Draw(t, "seconds") {
				known := c.status[web] // since a second
				x.pass(1)
				now := x.state.Records(shop).Addresses()
				for _, a := range now {
					answered[a] = x.now
				}
				for a, at := range answered {
					if x.now.Sub(at) <= 10*time.Second && (!slices.Contains(known, a) || !slices.Contains(c.status[web], a)) || len(now) == 0 {
						t.Fatalf("%v was answered %v ago; the name has %v, the status had %v and has %v", a, x.now.Sub(at), now, known, c.status[web])
					}
				}
			}
		}
		c.objects = []any{s, n1, n2, n3, pods("web", "n2")}
		x.after(70, "at the end", shop, "2")
		x.after(0, "at the end", web, "2")
	})
}

func TestDrainedNode(t *testing.T) {
	cordoned := machine("n2", "10.0.0.2", func(n *corev1.Node) { n.Spec.Unschedulable = true })
	for how, drain := range map[string]func(*installation, *testCluster){
		"annotation": func(_ *installation, c *testCluster) {
			c.objects[0] = machine("n2", "10.0.0.2", noted(AnnotationDrain, ""))
		},
		"cordon": func(_ *installation, c *testCluster) { c.source.DrainCordoned = true },
		"rota drain": func(x *installation, _ *testCluster) {
			x.apply(state.Event{Kind: state.EventOverride, Overrides: []rota.Override{{
				Endpoint: rota.EndpointID{Service: web, Address: netip.MustParseAddr("10.0.0.2")}, Action: rota.ActionDrain, Author: "ops", Reason: "x", Set: x.now, Expires: x.now.Add(time.Hour),
			}}})
		},
	} {
		x := newInstallation(t)
		c := x.cluster("kubernetes", 1, cordoned, n1, service("web", 8000, named), pods("web", "n1", "n2"))
		x.after(5, how, shop, "1 2")
		drain(x, c)
		x.after(1, how, shop, "1")
		x.after(30, how, web, "1 2")
		x.after(6, how, web, "1")
	}
}

func TestStatusWaitsForTheLastAnswer(t *testing.T) {
	x := newInstallation(t)
	c := x.cluster("kubernetes", 0, pods("web", "n1"), n1, n2, service("web", 8000, cluster1, named))
	x.pass(5)
	c.objects[0], c.objects[1] = pods("web", "n2"), machine("n1", "10.0.0.1", noted(AnnotationDrain, ""))
	x.after(3, "kube-proxy may not know the new node yet", shop, "1")
	x.after(35, "the TTL and the time to publish have passed", web, "1 2")
	x.after(5, "after that", web, "2")
}

func TestPodMovesToNodeThatFailsItsCheck(t *testing.T) {
	x := newInstallation(t)
	c := x.cluster("kubernetes", 0, pods("web", "n1"), n1, n2, service("web", 8000, cluster1, named))
	x.pass(5)
	c.objects[0], x.silent["10.0.0.2"] = pods("web", "n2"), true
	x.after(100, "the old node passes connections on", shop, "1")
	x.after(0, "the old node passes connections on", web, "1")
}

// The node of a pod that has failed its check may lose the pod, and get a new one at once.
func TestHoldOutlastsThePod(t *testing.T) {
	for policy, edit := range map[string]func(*corev1.Service){"Cluster": cluster1, "Local": named} {
		x := newInstallation(t)
		c := x.cluster("kubernetes", 0, pods("web", "n1", "n2"), n1, n2, service("web", 8000, edit, named))
		x.after(5, policy, shop, "1 2")
		x.silent["10.0.0.2"] = true
		x.after(2, policy+": it fails", shop, "1")
		c.objects[0] = pods("web", "n1")
		x.pass(3)
		clear(x.silent)
		c.objects[0] = pods("web", "n1", "n2")
		x.after(20, policy+": it is held", shop, "1")
		x.after(0, policy+": it is held", web, "1")
		x.after(15, policy+": it is back", shop, "1 2")

		x.silent["10.0.0.2"] = true
		x.pass(2)
		c.objects[0] = pods("web", "n1")
		if x.pass(70); len(c.before[0].Endpoints) != 1 {
			t.Errorf("%s: after its hold it is still an endpoint: %+v", policy, c.before[0])
		}
	}
}

func TestNameServerReturnsToItsStatusAtOnce(t *testing.T) {
	x := newInstallation(t)
	c := x.cluster("kubernetes", 0, pods("web", "n1", "n2"), n1, n2, service("web", 53, named))
	c.source.NodePorts = []uint16{53}
	x.pass(5)
	c.objects[0] = pods("web", "n1", "n2 unready")
	x.after(2, "its pod restarts", web, "1")
	c.objects[0] = pods("web", "n1")
	x.pass(1)
	c.objects[0] = pods("web", "n1", "n2")
	x.after(1, "its pod is ready", web, "1 2")
	x.after(10, "its name has the hold", shop, "1")
}

func TestPolicyLocal(t *testing.T) {
	x := newInstallation(t)
	c := x.cluster("kubernetes", 0, pods("web", "n1", "n2", "n3"), n1, n2, n3, service("web", 80, named))
	x.pass(5)
	c.objects[0] = pods("web", "n1", "n2 terminating", "n3 unready")
	x.failing = func(e rota.Endpoint, c *rota.Check) bool { return c.Port == 31000 && e.Labels[nodeLabel] != "n1" }
	x.after(1, "one pod is ready", shop, "1")
	x.after(30, "the terminating pod serves", web, "1 2")
	if m := x.state.Selection(shop).Candidate(netip.MustParseAddr("10.0.0.3")); m == nil || m.Cause != selection.CauseDown {
		t.Errorf("the node with the unready pod: %+v", m)
	}
}
