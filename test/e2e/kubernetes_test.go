//go:build linux

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
	policyv1 "k8s.io/api/policy/v1"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// These tests install the chart and the manifests as they are shipped, by the commands of docs/guides/kubernetes.md. A cluster takes long to start, so each
// has several installations, one after another.

// manual is somebody who follows docs/guides/kubernetes.md, at a machine outside of the cluster.
type manual struct {
	*kubernetes

	page string
	home string // where commands run
	env  []string
	node *worker // NODE of the page. Names are asked there, as after their delegation
}

func newManual(t *testing.T, nodes int) *manual {
	t.Helper()
	helm := peers.Helm(t) // first, so that no cluster idles while Go compiles it
	m := &manual{kubernetes: startKubernetes(t, nodes)}
	page, err := os.ReadFile(repository + "/docs/guides/kubernetes.md")
	if err != nil {
		t.Fatal(err)
	}
	home := t.TempDir()
	deploy, err := filepath.Abs(repository + "/deploy")
	if err != nil {
		t.Fatal(err)
	}
	m.page, m.home, m.node = string(page), home, m.workers[0]
	m.env = []string{"HOME=" + home, "KUBECONFIG=" + m.api.Admin(), "PATH=" + home + ":" + os.Getenv("PATH")}
	for name, to := range map[string]string{"deploy": deploy, "kubectl": peers.KubernetesProgram(t, "kubectl"), "helm": helm} {
		if err := os.Symlink(to, filepath.Join(home, name)); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

// section returns the text below a heading, up to the next one.
func (m *manual) section(heading string) string {
	m.t.Helper()
	_, text, found := strings.Cut(m.page, "# "+heading+"\n")
	if !found {
		m.t.Fatalf("the page has no section %q", heading)
	}
	text, _, _ = strings.Cut(text, "\n#")
	return text
}

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)\n```")

// commands returns the commands of a section.
func (m *manual) commands(heading string) (all []string) {
	m.t.Helper()
	for _, block := range shellBlock.FindAllStringSubmatch(m.section(heading), -1) {
		all = append(all, strings.Split(strings.ReplaceAll(block[1], "\\\n", ""), "\n")...)
	}
	return all
}

// try runs a command. Instead of `make image`, which would build rota for three processors, it pushes the image of the command under test.
func (m *manual) try(command string) (string, error) {
	if rest, ok := strings.CutPrefix(command, "make image IMAGE="); ok {
		m.images.pushRota(strings.TrimSuffix(rest, " PUSH=yes"), binary)
		return "", nil
	}
	return m.client.shell(m.node.addr, m.env, "cd; "+strings.ReplaceAll(command, "NODE", m.node.addr))
}

// run runs a command that has to succeed.
func (m *manual) run(command string) string {
	m.t.Helper()
	out, err := m.try(command)
	if err != nil {
		m.t.Fatal(err)
	}
	return out
}

// await repeats a command until it succeeds and prints all of some texts.
func (m *manual) await(command string, texts ...string) {
	m.t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(time.Second) {
		out, err := m.try(command)
		if err == nil && !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) }) {
			m.t.Log(command)
			return
		}
		if time.Now().After(end) {
			m.t.Fatalf("%s does not print %q: %v\n%s", command, texts, err, out)
		}
	}
}

// follow runs commands of "Install rota with Helm", for a domain, and checks what the page says of each.
func (m *manual) follow(domain string, commands []string) {
	m.t.Helper()
	both := []string{m.workers[0].addr, m.workers[1].addr}
	results := map[string][]string{
		"kubectl get service": both, "dig ": both, "curl ": {"on duty at web-"}, "rota status": {"web.default"}, "rota explain": both, "kubectl get events": {"service/web"},
	}
	for _, command := range commands {
		command = strings.ReplaceAll(command, "lb.example.org", domain)
		asks := false
		for part, texts := range results {
			if strings.Contains(command, part) {
				asks = true
				m.await(command, texts...)
			}
		}
		if !asks {
			m.run(command)
		}
		if strings.Contains(command, "create deployment") {
			m.spread("web")
		}
	}
	// The delegation names the name server as the zone itself does.
	server := regexp.MustCompile(`IN NS (\S+)\.lb\n`).FindStringSubmatch(m.section("Install rota with Helm"))[1] + "." + domain
	m.await("dig @NODE +short NS "+domain, server)
	m.await("dig @NODE +short "+server, both...)
	m.awaitPods("rota", 2)
}

// spread waits until each node has a pod of a Deployment in the namespace default. The scheduler only prefers that.
func (k *kubernetes) spread(name string) {
	k.t.Helper()
	poll(k.t, "each node has a pod of "+name, kubernetesPause, func() bool {
		taken := map[*worker]bool{}
		for _, p := range k.podsOf("default", name) {
			if taken[p.node] && p.DeletionTimestamp == nil {
				k.api.Do(http.MethodDelete, "/api/v1/namespaces/default/pods/"+p.Name, nil, nil)
			}
			taken[p.node] = taken[p.node] || p.DeletionTimestamp == nil
		}
		return !slices.ContainsFunc(k.workers, func(w *worker) bool { return !taken[w] })
	})
}

// awaitPods waits until a namespace has this many pods of rota, all of them are ready, and Kubernetes can compute their budget.
func (m *manual) awaitPods(namespace string, count int) {
	m.t.Helper()
	m.until(fmt.Sprint(count, " pods are ready"), func() bool {
		all := m.podsOf(namespace, "rota")
		return len(all) == count && !slices.ContainsFunc(all, func(p pod) bool { return !p.isReady() })
	})
	m.until("each PodDisruptionBudget allows an eviction", func() bool {
		var budgets policyv1.PodDisruptionBudgetList
		m.api.Do(http.MethodGet, "/apis/policy/v1/namespaces/"+namespace+"/poddisruptionbudgets", nil, &budgets)
		return !slices.ContainsFunc(budgets.Items, func(b policyv1.PodDisruptionBudget) bool { return b.Status.DisruptionsAllowed != 1 })
	})
}

// until is eventually with fewer requests.
func (m *manual) until(what string, ok func() bool) {
	m.t.Helper()
	begun := time.Now()
	poll(m.t, what, kubernetesPause, ok)
	m.t.Logf("%s: after %v", what, time.Since(begun).Round(time.Second))
}

// has returns whether the status of a Service in the namespace default, and its name at a name server, have exactly the addresses of some nodes.
func (m *manual) has(service, server, name string, nodes ...*worker) func() bool {
	var want []string
	for _, w := range nodes {
		want = append(want, w.addr)
	}
	return func() bool {
		got, err := askFrom(m.client, server+":53", name, dns.TypeA)
		return err == nil && slices.Equal(got, want) && slices.Equal(m.ingress("default", service), want)
	}
}

// loseNode cuts off the node with the leader, or the other one. It has to leave the status and the name, and to return to both.
func (m *manual) loseNode(name string, leader bool) {
	m.t.Helper()
	holder, _, _ := strings.Cut(m.run("kubectl get lease -n rota rota -o jsonpath={.spec.holderIdentity}"), "_")
	dead, alive := m.workers[0], m.workers[1]
	if (m.podsOf("rota", holder)[0].node == dead) != leader {
		dead, alive = alive, dead
	}
	dead.unplug()
	m.until("the dead node has left the status and the name", m.has("web", alive.addr, name, alive))
	dead.plug()
	m.until("the node is back", m.has("web", dead.addr, name, m.workers...))
}

// remove runs a command that deletes all pods of a namespace, and waits for their end.
func (m *manual) remove(namespace, command string) {
	m.t.Helper()
	m.run(command)
	m.until("the pods have ended", func() bool { return len(m.podsOf(namespace, "")) == 0 })
}

// "Install rota with Helm" with the chart, and the days after it.
func TestKubernetesChart(t *testing.T) {
	testhelp.Parallel(t)
	const name = "web.lb.example.org"
	m := newManual(t, 2)
	steps := m.commands("Install rota with Helm")
	m.follow("lb.example.org", steps)
	if !testhelp.Continues(t, "the days after the installation") {
		return
	}

	m.checkTheApplication()
	load := m.startQueries(name)
	m.mistakeInTheValues()
	m.changeOfValues()
	m.ordersToEachPod()
	if r := load.take(); len(r.wrong) > 0 { // TestChartOperations judges the lost ones, which depend on the speed of the machine
		t.Errorf("during the upgrades: %v", r)
	} else {
		t.Log(r)
	}
	load.stop()
	m.loseNode(name, true)
	m.remove("rota", "helm uninstall rota --namespace rota")
	m.run(m.commands("Reinstall without the old state")[0])
	m.aloneThenRaft(steps[1])
}

// checkTheApplication makes the names ready for a failover, and then returns to the default check for the later steps.
func (m *manual) checkTheApplication() {
	m.t.Helper()
	const status, notReady = "kubectl exec -n rota ds/rota -- rota status", "Failover: not ready"
	m.await(status, notReady)
	m.run(m.commands("Check the application")[0])
	m.until("the names are ready", func() bool {
		out, err := m.try(status)
		return err == nil && !strings.Contains(out, notReady)
	})
	m.run("kubectl annotate service web rota-dns.org/check-")
	m.await(status, notReady)
}

const helmUpgrade = "helm upgrade rota deploy/helm/rota --namespace rota --reuse-values --wait "

func (m *manual) mistakeInTheValues() {
	m.t.Helper()
	if _, err := m.try(helmUpgrade + "--set config.defaults.intervall=2s"); err == nil {
		m.t.Error("an upgrade with a misspelt key succeeds")
	}
	m.await(m.commands("Upgrade rota or change its values")[1], "intervall", "did you mean")
	if config := m.run("kubectl get -n rota configmap/rota -o yaml"); strings.Contains(config, "intervall") {
		m.t.Errorf("the pods have got the wrong configuration:\n%s", config)
	}
}

// changeOfValues replaces the pods, and adds a key for updates and a service with an ICMP check.
func (m *manual) changeOfValues() {
	m.t.Helper()
	m.writeKey()
	m.write("values.yaml", fmt.Sprintf(`{secrets: [acme], config: {keys: {%s: {file: /secrets/acme/tsig.key}}, dns: {zones: {lb.example.org: {update: {key: %[1]s}}}},
  services: {ping.lb.example.org: {endpoints: [%s], check: "icmp://{}"}}}}`, strings.TrimSuffix(peers.DefaultKey().Name, "."), m.client.addr))
	m.run("kubectl create secret generic -n rota acme --from-file=tsig.key")
	m.run(m.commands("Upgrade rota or change its values")[0])
	m.awaitPods("rota", 2)
	m.await("kubectl exec -n rota ds/rota -- rota status ping.lb.example.org", "1 of 1 endpoint up")
}

// ordersToEachPod gives a command to each pod, and an update to each node.
func (m *manual) ordersToEachPod() {
	m.t.Helper()
	for _, p := range m.podsOf("rota", "rota") {
		rota := "kubectl exec -n rota " + p.Name + " -- rota "
		m.await(rota + "drain web.default.kubernetes/" + m.node.addr + " --reason " + p.Name)
		m.await(rota+"get overrides", p.Name)
		m.await(rota + "ready web.default.kubernetes/" + m.node.addr)
		m.await(fmt.Sprintf(`printf 'server %s\nupdate add _acme-challenge.lb.example.org 60 TXT %s\nsend\n' | nsupdate -k tsig.key`, p.node.addr, p.Name))
		for _, w := range m.workers {
			m.await("dig +short TXT _acme-challenge.lb.example.org @"+w.addr, p.Name)
		}
	}
}

func (m *manual) write(name, text string) {
	m.t.Helper()
	if err := os.WriteFile(filepath.Join(m.home, name), []byte(text), 0o600); err != nil {
		m.t.Fatal(err)
	}
}

func (m *manual) writeKey() {
	key := peers.DefaultKey()
	m.write("tsig.key", fmt.Sprintf("key %q { algorithm %s; secret %q; };\n", key.Name, key.Algorithm, key.Secret))
}

// aloneThenRaft installs one pod with a disk, makes three of it, and lets the first one lose its disk. A person's order outlasts all that.
func (m *manual) aloneThenRaft(install string) {
	m.t.Helper()
	m.run("kubectl delete service web")
	m.run(install + " --set mode=alone,kubernetes.load_balancer_class=example.org/lb,kubernetes.namespaces={default}")
	m.run(`kubectl expose deployment web --type=LoadBalancer --port=8001 --target-port=80 --overrides='{"spec": {"loadBalancerClass": "example.org/lb"}}'`)
	works := func(when string, pods int, nodes ...*worker) {
		m.t.Helper()
		m.awaitPods("rota", pods)
		m.until("the Service has its addresses and its name "+when, m.has("web", m.podsOf("rota", "rota-0")[0].node.addr, "web.lb.example.org", nodes...))
	}
	works("in mode alone", 1, m.workers...)
	m.run("kubectl exec -n rota rota-0 -- rota drain web.default.kubernetes/" + m.workers[1].addr + " --reason kept")
	threeVoters := func() {
		m.t.Helper()
		m.until("the cluster has three voters", func() bool {
			out, _ := m.try("kubectl exec -n rota rota-0 -- rota cluster status")
			return len(regexp.MustCompile(`(?m)^rota-.* (leader|voter) `).FindAllString(out, -1)) == 3
		})
	}

	if _, err := m.try(helmUpgrade + "--set mode=raft"); err == nil || !strings.Contains(err.Error(), "two upgrades") {
		m.t.Fatalf("an upgrade that would never end: %v", err)
	}
	m.run(strings.Join(m.commands("Grow from one pod to three"), "\n"))
	threeVoters()
	works("in mode raft", 3, m.node)

	for _, command := range m.commands("Replace the lost disk of a pod") {
		m.await(command)
	}
	threeVoters()
	works("with a new disk", 3, m.node)
	m.await("kubectl exec -n rota rota-0 -- rota get overrides", "kept")

	// Now only the disks have the order, and Kubernetes changes the modes of their files for the new pods.
	m.run("kubectl delete pods --all -n rota")
	threeVoters()
	works("after all pods were deleted", 3, m.node)
	m.await("kubectl exec -n rota rota-0 -- rota get overrides", "kept")
}

// "Install rota with Helm" with rota.yaml, and then the other manifests.
func TestKubernetesManifests(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	const name = "web.lb.example.net"
	m := newManual(t, 2)
	steps := m.commands("Install rota with Helm")
	m.run(steps[0])
	m.run(m.commands("Install without Helm")[0])
	m.follow("lb.example.net", steps[2:])
	m.loseNode(name, false)

	// Without the API server the leader loses its Lease. All pods stay ready and answer, also one whose container starts again.
	pods := m.podsOf("rota", "rota")
	m.api.Kill()
	m.until("no pod leads", func() bool {
		return !slices.ContainsFunc(pods, func(p pod) bool {
			return strings.Count(p.log(), "this replica leads") > strings.Count(p.log(), "leads no more")
		})
	})
	for _, p := range pods {
		m.await("curl --fail --silent http://" + p.Status.PodIP + ":8080/readyz")
	}
	load := m.startQueries(name)
	pods[0].crash()
	m.until("the container has started again", func() bool { return strings.Contains(pods[0].log(), "uses its copy") })
	for _, w := range m.workers {
		m.await("dig +short +tries=1 "+name+" @"+w.addr, "10.77.")
	}
	if r := load.take(); len(r.wrong) > 0 {
		t.Errorf("without the API server: %v", r)
	}
	load.stop()
	m.api.Restart()
	m.remove("rota", "kubectl delete -n rota daemonset/rota service/rota-dns && kubectl delete service web")
	m.run(m.commands("Reinstall without the old state")[0])

	m.withoutARight()
	m.dnslbSteps()
	m.remove("rota", "kubectl delete -n rota deployment/rota daemonset/coredns && kubectl annotate node n1 dnslb.loadworks.com/address-")
	m.fromOutside()
}

// withoutARight installs addresses-only.yaml in a cluster without Services. While its account lacks a right, the pods are not ready, whether they
// lead or not, and say why.
func (m *manual) withoutARight() {
	m.t.Helper()
	const manifest, why = "deploy/kubernetes/addresses-only.yaml", "nodes is forbidden"
	m.images.pushRota(m.imageOf(manifest), binary)
	m.run(`sed '/resources: .nodes/s/list, watch/get/' ` + manifest + " | kubectl apply -f -")
	m.until("both pods log why they are not ready, and the leader what fails", func() bool {
		var log string
		for _, p := range m.podsOf("rota", "rota") {
			log += regexp.MustCompile("rota is not ready.*"+why).FindString(p.log()) + regexp.MustCompile("cluster fail.*"+why).FindString(p.log())
		}
		return strings.Count(log, why) == 3
	})
	for _, p := range m.podsOf("rota", "rota") {
		if out, err := m.try("kubectl exec -n rota " + p.Name + " -- rota status"); p.isReady() || !strings.Contains(out, why) {
			m.t.Errorf("%s: ready: %v; rota status: %v\n%s", p.Name, p.isReady(), err, out)
		}
	}
	m.run("kubectl apply -f " + manifest)
	m.awaitPods("rota", 2)
}

func (m *manual) imageOf(manifest string) string {
	return strings.TrimSpace(m.run("sed -n 's/^ *image: //p' " + manifest))
}

// dnslbSteps installs CoreDNS beside addresses-only.yaml, and takes the three steps of the test of loadworks/dnslb.
func (m *manual) dnslbSteps() {
	m.t.Helper()
	m.images.pushProgram(m.imageOf("deploy/kubernetes/coredns.yaml"), peers.KubernetesProgram(m.t, "coredns"))
	for _, command := range m.commands("Use CoreDNS as the name server") {
		m.run(command)
	}
	one, two := m.workers[0], m.workers[1]
	answers := func(want ...string) func() bool {
		return func() bool {
			got, err := askFrom(m.client, two.addr+":53", "nginx.example.net", dns.TypeA)
			return err == nil && slices.Equal(got, want)
		}
	}
	m.run("kubectl cordon n2 && kubectl create deployment nginx --image=nginx && kubectl expose deployment nginx --type=LoadBalancer --port=8000 --target-port=80")
	m.until("the name has the address of the pod's node", answers(one.addr))
	m.run("kubectl annotate node n1 dnslb.loadworks.com/address=1.2.3.4")
	m.until("the name has the address of the annotation", answers("1.2.3.4"))
	m.run("kubectl uncordon n2 && kubectl cordon n1 && kubectl scale deployment/nginx --replicas=2")
	m.until("the name has two addresses", answers("1.2.3.4", two.addr))
}

// fromOutside runs rota on a machine outside of the cluster, with a kubeconfig and no more rights than it needs, for a Service with the policy Local.
func (m *manual) fromOutside() {
	m.t.Helper()
	const name = "nginx.default.lb.test"
	m.run(`kubectl patch service nginx -p '{"spec": {"externalTrafficPolicy": "Local"}}'`)
	kubeconfig := m.api.User("outside",
		peers.KubernetesRule{Groups: []string{""}, Resources: []string{"services", "nodes"}, Verbs: []string{"list", "watch"}},
		peers.KubernetesRule{Groups: []string{"discovery.k8s.io"}, Resources: []string{"endpointslices"}, Verbs: []string{"list", "watch"}},
		peers.KubernetesRule{Groups: []string{""}, Resources: []string{"services/status"}, Verbs: []string{"patch"}},
		peers.KubernetesRule{Groups: []string{""}, Resources: []string{"events"}, Verbs: []string{"create", "patch"}},
		peers.KubernetesRule{Groups: []string{"coordination.k8s.io"}, Resources: []string{"leases"}, Verbs: []string{"get", "create", "update"}})
	n := newNode(m.t, fmt.Sprintf(`
node: {name: outside, data_dir: "DATA"}
api: {listen: ""}
dns: {listen: ":53", zones: {lb.test: {ns: [ns1.example.org]}}}
safety: {min_hold: 0s}
discover: [{type: kubernetes, kubeconfig: %q, name: "{service}.{namespace}.lb.test", interval: 1s, timeout: 1s}]
`, kubeconfig))
	n.machine = m.machine("outside")
	n.start()
	m.until("the status and the name have both nodes", m.has("nginx", n.machine.addr, name, m.workers...))
	m.workers[1].unplug()
	m.until("the dead node has left both", m.has("nginx", n.machine.addr, name, m.workers[0]))
}
