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
)

// These tests install the chart and the manifests as they are shipped, by the commands of docs/guides/kubernetes.md. A cluster takes long to start, so each
// has several installations, one after another.

// manual is somebody who follows docs/guides/kubernetes.md, at a machine outside of the cluster.
type manual struct {
	*kubernetes

	page  string
	home  string // where commands run
	env   []string
	image *containerImage // of rota
	node  *worker         // NODE of the page. Names are asked there, as after their delegation
}

func newManual(t *testing.T) *manual {
	t.Helper()
	m := &manual{kubernetes: startKubernetes(t, 2), image: rotaImage(t)}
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
	for name, to := range map[string]string{"deploy": deploy, "kubectl": peers.KubernetesProgram(t, "kubectl"), "helm": peers.Helm(t)} {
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

// try runs a command. Two need what this cluster lacks: `make image` a registry, and `kubectl exec` a real kubelet.
func (m *manual) try(command string) (string, error) {
	command = strings.ReplaceAll(command, "NODE", m.node.addr)
	words := strings.Fields(command)
	switch {
	case strings.HasPrefix(command, "make image IMAGE=") && slices.Contains(words, "PUSH=yes"):
		m.images.Store(strings.TrimPrefix(words[2], "IMAGE="), m.image)
		return "", nil
	case strings.HasPrefix(command, "kubectl exec -n "):
		if _, err := m.try(fmt.Sprintf("kubectl get -n %s %s", words[3], words[4])); err != nil {
			return "", err
		}
		var out string // kubectl takes any of the pods, so it has to work in all
		for _, p := range m.podsOf(words[3], filepath.Base(words[4])) {
			var err error
			if out, err = p.exec(words[slices.Index(words, "--")+1:]...); err != nil {
				return out, fmt.Errorf("%s in %s: %w: %s", command, p.name, err, out)
			}
		}
		return out, nil
	}
	return m.client.shell(m.node.addr, m.env, "cd; "+command)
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

// follow runs commands of "Five minutes", for a domain, and checks what the page says of each.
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
	}
	// The delegation names the name server as the zone itself does.
	server := regexp.MustCompile(`IN NS (\S+)\.lb\n`).FindStringSubmatch(m.section("Five minutes"))[1] + "." + domain
	m.await("dig @NODE +short NS "+domain, server)
	m.await("dig @NODE +short "+server, both...)
	m.awaitPods("rota", 2)
}

// awaitPods waits until a namespace has this many pods of rota, all of them are ready, and Kubernetes can compute their budget.
func (m *manual) awaitPods(namespace string, count int) {
	m.t.Helper()
	m.await("kubectl get pods -n "+namespace+` -l app.kubernetes.io/name=rota -o jsonpath='<{.items[*].status.conditions[0].status}>'`,
		"<"+strings.TrimSpace(strings.Repeat("True ", count))+">")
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
	eventually(m.t, what, func() bool {
		time.Sleep(300 * time.Millisecond)
		return ok()
	})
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
	if (m.podsOf("rota", holder)[0].spec.Spec.NodeName == dead.name) != leader {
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

// "Five minutes" with the chart, and then its other modes.
func TestKubernetesChart(t *testing.T) {
	t.Parallel()
	m := newManual(t)
	steps := m.commands("Five minutes")
	m.follow("lb.example.org", steps)
	m.loseNode("web.lb.example.org", true)
	m.remove("rota", "helm uninstall rota --namespace rota")

	for i, c := range []struct {
		mode, values, class string
		pods                int
	}{
		{"alone", "--set kubernetes.load_balancer_class=example.org/lb", `"loadBalancerClass": "example.org/lb"`, 1},
		{"raft", "--set persistence.storageClass=ext4 --set kubernetes.namespaces={default}", "", 3},
	} {
		m.run(strings.Replace(steps[1], "--namespace rota", "--namespace "+c.mode, 1) + " --set mode=" + c.mode + " " + c.values)
		m.run(fmt.Sprintf(`kubectl expose deployment web --name=%s --type=LoadBalancer --port=%d --target-port=80 --overrides='{"spec": {%s}}'`, c.mode, 8001+i, c.class))
		works := func(nodes ...*worker) {
			t.Helper()
			m.awaitPods(c.mode, c.pods)
			m.until("the Service has its addresses and its name in mode "+c.mode, m.has(c.mode, m.node.addr, c.mode+".lb.example.org", nodes...))
		}
		works(m.workers...)
		if c.mode == "raft" {
			m.await("kubectl exec -n raft statefulset/rota -- rota status", " of 3 v") // voices on the leader, votes on the others
		}
		// New pods find the data of the old ones, after Kubernetes has changed the modes of the files.
		m.run("kubectl exec -n " + c.mode + " pod/rota-0 -- rota drain label:node=n2 --reason kept")
		m.run("kubectl delete pods --all -n " + c.mode)
		works(m.node)
		m.await("kubectl exec -n "+c.mode+" statefulset/rota -- rota get overrides", "kept")
		m.remove(c.mode, "helm uninstall rota --namespace "+c.mode)
	}
}

// "Five minutes" with rota.yaml, and then the other manifests.
func TestKubernetesManifests(t *testing.T) {
	t.Parallel()
	const name = "web.lb.example.net"
	m := newManual(t)
	steps := m.commands("Five minutes")
	m.run(steps[0])
	m.run(m.commands("Without Helm")[0])
	m.follow("lb.example.net", steps[2:])
	m.loseNode(name, false)

	// Without the API server the leader loses its Lease. All pods stay ready and answer.
	m.api.Kill()
	pods := m.podsOf("rota", "rota")
	m.until("no pod leads", func() bool {
		return !slices.ContainsFunc(pods, func(p *pod) bool {
			out, err := p.exec("rota", "status")
			return err != nil || !strings.Contains(out, "this replica cannot lead")
		})
	})
	for _, p := range pods {
		if got, err := askFrom(m.client, p.addr+":1053", name, dns.TypeA); !p.probe() || len(got) != 2 {
			t.Errorf("%s without the API server: ready: %v, answer: %v, %v", p.name, p.probe(), got, err)
		}
	}
	m.api.Restart()
	m.remove("rota", "kubectl delete -n rota daemonset/rota service/rota-dns && kubectl delete service web")
	m.run(m.commands("Starting from nothing")[0])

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
	m.run("kubectl apply -f " + manifest)
	m.run(`kubectl patch clusterrole rota --type=json -p '[{"op": "remove", "path": "/rules/0"}]'`)
	m.images.Store(m.run("kubectl get -n rota deployment/rota -o jsonpath={..image}"), m.image) // only now the pods can start
	m.until("both pods log why they are not ready, and the leader what fails", func() bool {
		var log string
		for _, p := range m.podsOf("rota", "rota") {
			log += regexp.MustCompile("rota is not ready.*"+why).FindString(p.log.String()) + regexp.MustCompile("cluster fail.*"+why).FindString(p.log.String())
		}
		return strings.Count(log, why) == 3
	})
	for _, p := range m.podsOf("rota", "rota") {
		if out, err := p.exec("rota", "status"); p.probe() || !strings.Contains(out, why) {
			m.t.Errorf("%s: ready: %v; rota status: %v\n%s", p.name, p.probe(), err, out)
		}
	}
	m.run("kubectl apply -f " + manifest)
	m.awaitPods("rota", 2)
}

// dnslbSteps installs CoreDNS beside addresses-only.yaml, and takes the three steps of the test of loadworks/dnslb.
func (m *manual) dnslbSteps() {
	m.t.Helper()
	for _, command := range m.commands("CoreDNS as the name server") {
		m.run(command)
	}
	m.images.Store(m.run("kubectl get -n rota daemonset/coredns -o jsonpath={..image}"), programImage(m.t, peers.KubernetesProgram(m.t, "coredns")))
	one, two := m.workers[0], m.workers[1]
	answers := func(want ...string) func() bool {
		return func() bool {
			got, err := askFrom(m.client, two.addr+":53", "nginx.example.net", dns.TypeA)
			return err == nil && slices.Equal(got, want)
		}
	}
	m.run("kubectl create deployment nginx --image=nginx && kubectl expose deployment nginx --type=LoadBalancer --port=8000 --target-port=80")
	m.until("the name has the address of the pod's node", answers(one.addr))
	m.run("kubectl annotate node n1 dnslb.loadworks.com/address=1.2.3.4")
	m.until("the name has the address of the annotation", answers("1.2.3.4"))
	m.run("kubectl scale deployment/nginx --replicas=2")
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
