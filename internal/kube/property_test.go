package kube

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
)

// drawObjects returns any nodes, Services and pods. Each Service has a port of its own.
func drawObjects(t *rapid.T) (objects []any, barred map[string]bool) {
	barred = map[string]bool{}
	addresses := []string{"10.0.0.1", "10.0.0.2", "2001:db8::1", "127.0.0.1", "", "x", "::ffff:1.2.3.4", "192.0.2.1,2001:db8::2"}
	names := []string{"n0", "n1", "n2", "n3"}
	for i, name := range names {
		if rapid.IntRange(0, 4).Draw(t, "node missing") == 0 {
			continue
		}
		n := machine(name, fmt.Sprintf("10.1.0.%d", i))
		n.Status.Addresses = append(n.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeExternalIP, Address: rapid.SampledFrom(addresses).Draw(t, "external")})
		if rapid.Bool().Draw(t, "annotated") {
			n.Annotations["rota-dns.org/address"] = rapid.SampledFrom(addresses).Draw(t, "annotation")
		}
		if rapid.IntRange(0, 5).Draw(t, "barred") == 0 {
			n.Labels[corev1.LabelNodeExcludeBalancers] = ""
			barred[name] = true
		}
		if rapid.IntRange(0, 3).Draw(t, "silent") == 0 {
			silent(n)
		}
		if rapid.IntRange(0, 3).Draw(t, "conditions missing") == 0 {
			n.Status.Conditions = nil
		}
		if rapid.IntRange(0, 5).Draw(t, "leaving") == 0 {
			n.Spec.Taints = []corev1.Taint{{Key: autoscalerTaint}}
		}
		objects = append(objects, n)
	}
	for i, name := range []string{"a", "b", "c"} {
		s := service(name, int32(8000+i))
		s.Spec.IPFamilies = rapid.SampledFrom([][]corev1.IPFamily{{corev1.IPv4Protocol}, {corev1.IPv4Protocol, corev1.IPv6Protocol}, {corev1.IPv6Protocol}}).Draw(t, "families")
		s.Annotations[AnnotationHostname] = rapid.SampledFrom([]string{"", "x.lb.test", "y.lb.test,x.lb.test", "..", "b.other.test"}).Draw(t, "hostname")
		s.Annotations[AnnotationCheck] = rapid.SampledFrom([]string{"", "none", "tcp://{}:1", "exec://{}:1"}).Draw(t, "check")
		objects = append(objects, s)
		var all []string
		for _, n := range append(names, "unknown") {
			all = append(all, rapid.SampledFrom([]string{n, n + " unready", n + " terminating"}).Draw(t, "pod"))
		}
		objects = append(objects, pods(name, all[:rapid.IntRange(0, len(all)).Draw(t, "pods")]...))
	}
	return objects, barred
}

// Whatever the API server says, rota's state can use the result, and no service loses its last address unless a person has barred its node.
func TestTranslateAnything(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		w := newWorld()
		w.source.Hostnames = []rota.NameGrant{{Domains: []rota.Name{"lb.test."}}}
		w.source.AllReadyNodes = rapid.Bool().Draw(t, "all ready nodes")
		for range rapid.IntRange(1, 5).Draw(t, "steps") {
			before := w.before
			objects, barred := drawObjects(t)
			w.set(objects...)
			w.cluster.inside = rapid.Bool().Draw(t, "inside")
			w.translate()
			if err := state.ValidateSpec((rota.Spec{Services: w.before})); err != nil {
				t.Fatal(err)
			}
			for i := range w.before {
				v := &w.before[i]
				if !slices.IsSortedFunc(v.Endpoints, func(a, b rota.Endpoint) int { return a.Address.Compare(b.Address) }) {
					t.Fatalf("%s is not sorted: %v", v.Name, v.Endpoints)
				}
				seen := map[netip.Addr]bool{}
				for _, e := range v.Endpoints {
					if seen[e.Address] || barred[e.Labels[nodeLabel]] {
						t.Fatalf("%s has %s of node %s twice, or though it is barred", v.Name, e.Address, e.Labels[nodeLabel])
					}
					seen[e.Address] = true
				}
			}
			for i := range before {
				old := &before[i]
				at := slices.IndexFunc(w.before, func(v rota.Service) bool { return v.Name == old.Name })
				if old.SameAs != "" || !slices.ContainsFunc(old.Endpoints, func(e rota.Endpoint) bool { return !barred[e.Labels[nodeLabel]] }) {
					continue
				}
				if at < 0 || len(w.before[at].Endpoints) == 0 {
					t.Fatalf("%s has lost its last address", old.Name)
				}
			}
			if again := state.Differences("kubernetes", stored(t, w.before), w.before); len(again) > 0 {
				t.Fatalf("what was stored differs: %+v", again)
			}
		}
	})
}

// stored returns services as rota's state has them after a restart.
func stored(t interface{ Fatal(...any) }, all []rota.Service) []rota.Service {
	b, err := json.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	var out []rota.Service
	if err := json.Unmarshal(b, &out); err != nil {
		t.Fatal(err)
	}
	return out
}
