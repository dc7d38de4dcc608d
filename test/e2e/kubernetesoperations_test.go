//go:build linux

package e2e

import (
	"flag"
	"fmt"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var chartOperations = flag.Bool("operations", false, "run TestChartOperations, which takes minutes and needs a machine that is not busy")

// TestChartOperations counts the lost queries while the chart is operated, on three nodes. No answer may be wrong. With several pods no look-up through Unbound
// may fail, and by default no rollout may lose a query.
func TestChartOperations(t *testing.T) {
	if !*chartOperations {
		t.Skip("it needs -operations")
	}
	const released, name = lastRelease, "web.lb.example.org"
	for _, c := range []struct {
		name, values string
		pods         int
	}{{"default", "mode=kubernetes", 3}, {"raft", "mode=raft", 3}, {"hostPort", "dns.hostPort=true", 3}, {"alone", "mode=alone", 1}} {
		t.Run(c.name, func(t *testing.T) {
			testhelp.Parallel(t)
			old := buildReleased(t, released)
			m := newManual(t, 3)
			m.images.pushRota("rota:old", old)
			m.images.pushRota("rota:new", binary)
			if out, err := exec.Command("sh", "-ec", `git -C ../.. archive "$0:deploy/helm" rota | tar -x -C "$1"`, released, m.home).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			m.run("kubectl create deployment web --image=nginx --replicas=3 && kubectl expose deployment web --type=LoadBalancer --port=8000 --target-port=80")
			helm := func(chart, tag, more string) func() {
				return func() {
					m.run(fmt.Sprintf("helm upgrade --install rota %s -n rota --create-namespace --set image.repository=registry.example.org/rota,image.tag=%s,dns.domain=lb.example.org,%s%s",
						chart, tag, c.values, more))
				}
			}
			load := m.startQueries(name)
			settle := func() {
				t.Helper()
				m.run("kubectl rollout status -n rota $(kubectl get -n rota daemonset,statefulset -o name)")
				m.awaitPods("rota", c.pods)
				for _, p := range m.podsOf("rota", "rota") {
					m.await("dig +short +tries=1 +time=1 "+name+" @"+p.node.addr, "10.77.")
				}
				time.Sleep(6 * time.Second) // for the last look-ups
			}
			step := func(what string, losesNone bool, do func()) {
				t.Helper()
				begun := time.Now()
				do()
				settle()
				r := load.take()
				t.Logf("RESULT %s: %s, %v: %v", c.name, what, time.Since(begun).Round(time.Second), r)
				if len(r.wrong) > 0 || r.failed > 0 || losesNone && c.name == "default" && slices.Max(r.lost) > 0 {
					t.Errorf("%s: %v", what, r)
				}
			}
			step("install of this chart", false, helm("deploy/helm/rota", "new", ""))
			m.remove("rota", "helm uninstall rota -n rota")
			m.run("kubectl delete -n rota --ignore-not-found configmap/rota-state lease/rota-status-kubernetes && kubectl delete -n rota pvc --all")
			helm("./rota", "old", "")()
			settle()
			load.take()
			if c.pods > 1 { // before the installation nobody can answer
				load.through(peers.StartUnboundWithoutCache(t, m.machine("resolver").at(), "lb.example.org", addressesOfNodes(m.kubernetes)))
			}
			step("upgrade from "+released, false, helm("deploy/helm/rota", "new", ""))
			step("change of values", true, helm("deploy/helm/rota", "new", ",config.log.level=warn"))
			step("rollback", true, func() { m.run("helm rollback rota -n rota") })
			step("deleted pod", false, func() { m.run("kubectl delete pod -n rota " + m.podsOf("rota", "rota")[0].Name) })
			step("drained node", true, func() {
				node := m.podsOf("rota", "rota")[0].node.name
				m.run("kubectl drain --ignore-daemonsets --delete-emptydir-data " + node + " && sleep 10 && kubectl uncordon " + node)
			})
			step("two minutes without the API server", true, func() {
				m.api.Kill()
				time.Sleep(2 * time.Minute)
				m.api.Restart()
				time.Sleep(20 * time.Second) // until there is a leader
			})
		})
	}
}
