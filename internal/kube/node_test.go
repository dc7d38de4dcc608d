package kube

import (
	"net/netip"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/rota-dns/rota/internal/rota"
)

func TestLostNodesLeave(t *testing.T) {
	x := newInstallation(t)
	c := x.cluster("kubernetes", 0, n1, n2, n3, pods("web", "n1", "n2", "n3"), service("web", 8000, cluster1, named))
	x.pass(5)
	c.objects[1], c.objects[2], c.objects[3] = machine("n2", "10.0.0.2", silent), machine("n3", "10.0.0.3", silent), pods("web", "n1", "n2 unready", "n3 unready")
	x.refusing["10.0.0.2"], x.silent["10.0.0.3"] = true, true
	x.after(1, "two of three are lost", shop, "1")
	x.after(0, "two of three are lost", web, "1")
	clear(x.refusing)
	x.after(40, "a lost node that serves", shop, "1 2")
}

// From inside, a check at the port of a Service passes for every address in the status, and for no other.
func TestOwnCheckJudgesNodes(t *testing.T) {
	x := newInstallation(t)
	s := service("web", 8000, cluster1, named, annotated(AnnotationCheck, "http://{}:8000"), func(s *corev1.Service) { s.Spec.Ports[0].NodePort = 0 })
	c := x.cluster("kubernetes", 0, pods("web", "n1"), n1, n2, s)
	dead := netip.Addr{}
	x.failing = func(e rota.Endpoint, check *rota.Check) bool {
		if check.Port == 8000 {
			return !slices.Contains(c.status[web], e.Address)
		}
		return e.Address == dead
	}
	x.after(5, "at first", shop, "1")
	c.objects[0] = pods("web", "n1", "n2")
	x.after(5, "a second node has a pod", shop, "1 2")
	dead = netip.MustParseAddr("10.0.0.2")
	x.after(1, "it has died", shop, "1")
	s.Annotations[AnnotationCheck] = "nonsense"
	x.pass(3)
	if checks := c.before[0].Endpoints[0].Checks; len(checks) != 2 || checks[0].Check.Port != 8000 || checks[0].Check.Count != connectionsToAnyPod {
		t.Errorf("after a wrong annotation the name has the checks %+v", checks)
	}
}
