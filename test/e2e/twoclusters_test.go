//go:build linux

package e2e

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var allFailures = flag.Bool("all-failures", false, "TestTwoClusters also tries the failures that take minutes, or need a machine that is not busy")

// twoClusters is somebody who follows docs/guides/two-clusters.md.
type twoClusters struct {
	*manual // of fra

	ams, fra *kubernetes
	bind     *peers.NameServer
	values   string // of the page
}

const shopName = "shop.example.org"

// TestTwoClusters runs the commands of docs/guides/two-clusters.md.
func TestTwoClusters(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	c := startTwoClusters(t)
	for _, command := range c.commands("Set up both clusters") {
		c.run(command)
	}
	c.ams.spread("web")
	c.fra.spread("web")
	c.answers("at the start", service, c.ams)
	steps := c.commands("Test a failover")
	c.run(steps[0])
	c.answers("without a pod in ams", service, c.fra)
	c.await(steps[1], "no pod of the application is ready")
	c.run(steps[2])
	c.ams.spread("web")
	c.answers("with pods in ams", service, c.ams)
	if !*allFailures {
		return
	}
	messages := c.addIngresses()
	c.applicationFails(messages)
	c.nodeOfRotaIsCut()
	c.otherNamespaceAsks()
	c.objectsOfExternalDNS()
	c.ordinaryDay()
	c.weights()
	c.apiServerAndNodesFail()
}

func startTwoClusters(t *testing.T) *twoClusters {
	m := newManual(t, 2)
	c := &twoClusters{manual: m, fra: m.kubernetes, ams: m.startKubernetes("ams", 2)}
	page, err := os.ReadFile(repository + "/docs/guides/two-clusters.md")
	if err != nil {
		t.Fatal(err)
	}
	c.page = string(page)
	c.bind = peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: zoneName + "."}}, At: c.machine("dns1").at()})
	c.images.pushRota("registry.example.org/rota:1", binary)
	c.values = strings.ReplaceAll(regexp.MustCompile("(?s)```text\n(.*?)```").FindStringSubmatch(c.page)[1], "192.0.2.53:53", c.bind.Addr())
	c.writeKey()
	c.write("values.yaml", c.values)
	for name, k := range map[string]*kubernetes{"ams": c.ams, "fra": c.fra} {
		c.write(name+".admin", strings.ReplaceAll(k.api.Kubectl("", "config", "view", "--flatten"), ": test\n", ": "+name+"\n"))
	}
	c.env = append(c.env, "KUBECONFIG=fra.admin:ams.admin")
	return c
}

func addressesOfNodes(clusters ...*kubernetes) (all []string) {
	for _, k := range clusters {
		for _, w := range k.workers {
			all = append(all, w.addr)
		}
	}
	slices.Sort(all)
	return all
}

func (c *twoClusters) inBIND(name string) []string {
	got, _ := askFrom(c.client, c.bind.Addr(), name, dns.TypeA)
	return got
}

// answers waits until BIND has the nodes of some clusters for a name, and returns how long that took.
func (c *twoClusters) answers(when, name string, clusters ...*kubernetes) time.Duration {
	c.t.Helper()
	begun := time.Now()
	c.until(name+" is right "+when, func() bool { return slices.Equal(c.inBIND(name), addressesOfNodes(clusters...)) })
	return time.Since(begun)
}

// stays checks for some time that a name server has the nodes of some clusters for the shop.
func (c *twoClusters) stays(when, server string, d time.Duration, clusters ...*kubernetes) {
	c.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		if got, err := askFrom(c.client, server, shopName, dns.TypeA); !slices.Equal(got, addressesOfNodes(clusters...)) {
			c.t.Fatalf("%s: %s answers %v, %v", when, server, got, err)
		}
	}
}

// reinstall replaces texts in the values, and starts new pods with them.
func (c *twoClusters) reinstall(replacements ...string) {
	c.t.Helper()
	c.values = strings.NewReplacer(replacements...).Replace(c.values)
	c.write("values.yaml", c.values)
	c.run("helm upgrade rota deploy/helm/rota --namespace rota --values values.yaml && kubectl delete pods --all -n rota")
	c.awaitPods("rota", 3)
}

// addIngress adds an Ingress for the Service app. The Service web plays the ingress controller.
func (k *kubernetes) addIngress(namespace, name string, annotations map[string]string) {
	path := "/apis/networking.k8s.io/v1/namespaces/" + namespace + "/ingresses"
	k.api.Do(http.MethodPost, path, map[string]any{
		"metadata": map[string]any{"name": name, "annotations": annotations},
		"spec": json.RawMessage(`{"rules": [{"host": "` + name + `.example.org", "http": {"paths": [
			{"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "app", "port": {"number": 80}}}}]}}]}`),
	}, nil)
	k.api.Do(http.MethodPatch, path+"/"+name+"/status", json.RawMessage(fmt.Sprintf(
		`{"status": {"loadBalancer": {"ingress": [{"ip": %q}, {"ip": %q}]}}}`, k.workers[0].addr, k.workers[1].addr)), nil)
}

// addIngresses adds the shop to both clusters, and to rota its own name server and a receiver, whose messages it returns. Holds would only make the
// test longer.
func (c *twoClusters) addIngresses() *testhelp.Buffer {
	messages := &testhelp.Buffer{}
	c.client.within(func() {
		l, err := net.Listen("tcp", c.client.addr+":8065")
		if err != nil {
			c.t.Fatal(err)
		}
		s := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			text, _ := io.ReadAll(r.Body)
			fmt.Fprintf(messages, "%s\n", text)
		})}
		go s.Serve(l)
		c.t.Cleanup(func() { s.Close() })
	})
	c.reinstall("[status, bind]", "[status, bind, dns]", "config:\n", `config:
  safety: {min_hold: 0s}
  defaults: {ttl: 10s}
  dns: {listen: ":1053", zones: {example.org: {ns: [ns1.example.net]}}}
  notify: [{type: webhook, format: slack, url: "http://`+c.client.addr+`:8065/", "on": [service_down, service_panic]}]
`)
	c.run("for c in ams fra; do kubectl --context $c create deployment app --image=nginx; kubectl --context $c expose deployment app --port=80; done")
	c.ams.addIngress("default", "shop", nil)
	c.fra.addIngress("default", "shop", nil)
	c.answers("at the start", shopName, c.ams)
	return messages
}

func (c *twoClusters) applicationFails(messages *testhelp.Buffer) {
	c.stays("at the start", c.bind.Addr(), 15*time.Second, c.ams)
	before := len(messages.String())
	c.run("kubectl --context ams scale deployment app --replicas=0")
	if took := c.answers("without a backend in ams", shopName, c.fra); took > 5*time.Second {
		c.t.Errorf("the failover took %v", took)
	}
	c.run("kubectl --context fra scale deployment app --replicas=0")
	c.stays("without any backend", c.bind.Addr(), time.Minute, c.fra)
	if got := strings.TrimSpace(messages.String()[before:]); strings.Contains(got, "\n") || !strings.Contains(got, shopName) {
		c.t.Errorf("want one message about the shop:\n%s", got)
	}
	c.t.Log(messages)
	c.run("for c in ams fra; do kubectl --context $c scale deployment app --replicas=1; done")
	c.answers("with backends", shopName, c.ams)

	for _, p := range c.ams.podsOf("default", "web") { // Kubernetes still calls them ready
		c.run("kubectl --context ams exec " + p.Name + " -- /busybox sh -c 'read pid </pid; kill $pid'")
	}
	c.answers("without the ingress controller of ams", shopName, c.fra)
	for _, p := range c.ams.podsOf("default", "web") {
		c.run("kubectl --context ams exec " + p.Name + " -- /busybox httpd")
	}
	c.answers("with it", shopName, c.ams)
}

func (c *twoClusters) nodeOfRotaIsCut() {
	p := c.podsOf("rota", "rota-0")[0]
	c.stays("before", c.bind.Addr(), 2*time.Second, c.ams)
	p.node.run(c.t, "table ip cut { chain in { type filter hook forward priority 0; ip daddr "+p.Status.PodIP+" meta l4proto tcp drop; }; }\n", "nft", "-f", "-")
	c.stays("a node of rota reaches nothing", c.bind.Addr(), 40*time.Second, c.ams)
	// It decides alone, so while its checks failed one after another, it may have answered with other nodes.
	c.stays("all its checks have failed", p.Status.PodIP+":1053", 5*time.Second, c.ams)
	p.node.run(c.t, "", "nft", "delete", "table", "ip", "cut")
}

func (c *twoClusters) otherNamespaceAsks() {
	const name = "blog.example.org"
	c.fra.addIngress("default", "blog", nil)
	c.answers("in fra alone", name, c.fra)
	c.run("kubectl --context ams create namespace test")
	c.ams.addIngress("test", "blog", nil)
	c.await("kubectl --context ams get events -n test", "NameTaken", "namespace default of cluster fra")
	c.reinstall()
	c.await("kubectl exec -n rota pod/rota-0 -- rota status", name+" of cluster ams belongs to")
	c.answers("with a new leader", name, c.fra)
	c.run("kubectl --context ams delete ingress -n test blog")
}

func (c *twoClusters) objectsOfExternalDNS() {
	for name, prefix := range map[string]string{"old": "external-dns.alpha.kubernetes.io/", "new": "external-dns.kubernetes.io/"} {
		c.ams.addIngress("default", name+"-other", map[string]string{prefix + "controller": "none"})
		c.ams.addIngress("default", name+"-tunnel", map[string]string{prefix + "target": "tunnel.invalid"})
		c.ams.addIngress("default", name+"-rule", map[string]string{prefix + "hostname": name + ".example.org", prefix + "ingress-hostname-source": "annotation-only"})
		c.answers("by its annotation", name+".example.org", c.ams)
		for _, hidden := range []string{"-other", "-tunnel", "-rule"} {
			if got := c.inBIND(name + hidden + ".example.org"); len(got) > 0 {
				c.t.Errorf("%s%s has %v", name, hidden, got)
			}
			c.run("kubectl --context ams delete ingress " + name + hidden)
		}
	}
}

// cachingClient requests a page ten times a second from each address that BIND gave within the TTL, until stop is called.
func (c *twoClusters) cachingClient(name string, ttl time.Duration) (stop func()) {
	end, ended := make(chan struct{}), make(chan struct{})
	dial := func(_ context.Context, network, address string) (net.Conn, error) {
		return c.client.dial(network, address)
	}
	client := http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
	go func() {
		defer close(ended)
		cached, requests := map[string]time.Time{}, 0
		for {
			select {
			case <-end:
				c.t.Logf("%d requests", requests)
				return
			case <-time.After(100 * time.Millisecond):
			}
			for _, a := range c.inBIND(name) {
				cached[a] = time.Now()
			}
			for a, at := range cached {
				if time.Since(at) > ttl {
					continue
				}
				requests++
				if r, err := client.Get("http://" + a + "/"); err != nil {
					c.t.Errorf("%v after the answer: %v", time.Since(at), err)
				} else {
					r.Body.Close()
				}
			}
		}
	}()
	return func() { close(end); <-ended }
}

func (c *twoClusters) ordinaryDay() {
	const ams, rota = "kubectl --context ams ", "kubectl exec -n rota pod/rota-0 -- rota "
	settled := func() bool {
		var want []string
		for _, w := range c.ams.workers {
			if slices.ContainsFunc(c.ams.podsOf("default", "web"), func(p pod) bool { return p.node == w }) {
				want = append(want, w.addr)
			}
		}
		return slices.Equal(c.inBIND(service), want) && slices.Equal(c.ams.ingress("default", "web"), want)
	}
	moveTo := func(node string) {
		c.run(ams + `patch deployment web -p '{"spec": {"template": {"spec": {"nodeName": "` + node +
			`", "containers": [{"name": "nginx", "lifecycle": {"preStop": {"sleep": {"seconds": 4}}}}]}}}}' && ` + ams + "rollout status deployment web")
		c.until("the old pods have ended", func() bool { return len(c.ams.podsOf("default", "web")) == 2 })
		c.until("name and status follow the pods", settled)
	}
	one, two := c.ams.workers[0], c.ams.workers[1]
	moveTo(one.name)
	defer c.cachingClient(service, 10*time.Second)()
	moveTo(two.name)
	moveTo("")

	c.run(rota + "drain site:ams --reason upgrade")
	c.answers("while ams is drained", service, c.fra)
	c.run(rota + "ready site:ams")
	c.answers("after that", service, c.ams)

	c.run(ams + "annotate node " + one.name + " rota-dns.org/drain=reboot")
	c.until("the drained node has left the status", func() bool { return slices.Equal(c.ams.ingress("default", "web"), []string{two.addr}) })
	moveTo(two.name) // as kubectl drain does
	one.unplug()
	time.Sleep(5 * time.Second)
	one.plug()
	c.run(ams + "annotate node " + one.name + " rota-dns.org/drain-")
	moveTo("")
}

// weights adds nodes that exist only in the API server, so the name has no check.
func (c *twoClusters) weights() {
	c.reinstall("      priority: 1\n", "      weight: 80\n      policy: {answers: 1}\n", "  priority: 2\n", "  weight: 20\n  policy: {answers: 1}\n")
	for k, nodes := range map[*kubernetes]int{c.ams: 2, c.fra: 10} {
		objects := `{apiVersion: v1, kind: Service, metadata: {name: split, annotations: {rota-dns.org/hostname: split.example.org, rota-dns.org/check: none}},
  spec: {type: LoadBalancer, ports: [{port: 81}]}}`
		for i := range nodes {
			objects += fmt.Sprintf(`
---
{apiVersion: v1, kind: Node, metadata: {name: x%[1]d}, status: {addresses: [{type: InternalIP, address: 10.78.%[2]d.1%[1]d}]}}
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: x%[1]d, labels: {kubernetes.io/service-name: split}}, addressType: IPv4,
  endpoints: [{addresses: [10.245.0.1%[1]d], nodeName: x%[1]d}]}`, i, nodes)
		}
		k.api.Kubectl("---\n"+objects, "create", "-f", "-")
		c.until("the status has all nodes", func() bool { return len(k.ingress("default", "split")) == nodes })
	}
	server, seen, ofAMS := c.podsOf("rota", "rota")[0].Status.PodIP+":1053", map[string]bool{}, 0
	ask := func() string {
		time.Sleep(3 * time.Millisecond) // below the rate limit
		got, _ := askFrom(c.client, server, "split.example.org", dns.TypeA)
		return strings.Join(got, " ")
	}
	eventually(c.t, "all nodes are answered", func() bool { seen[ask()] = true; return len(seen) >= 12 })
	for range 10_000 {
		if strings.HasPrefix(ask(), "10.78.2.") {
			ofAMS++
		}
	}
	if c.t.Logf("%d of 10,000 answers are those of ams", ofAMS); ofAMS < 7800 || ofAMS > 8200 {
		c.t.Error("want 80 %")
	}
	c.reinstall("{answers: 1}", "{}")
}

// apiServerAndNodesFail has both clusters active, with 50 names.
func (c *twoClusters) apiServerAndNodesFail() {
	all := func(clusters ...*kubernetes) func() bool {
		return func() bool {
			for i := range 50 {
				if !slices.Equal(c.inBIND(fmt.Sprintf("s%d.example.org", i)), addressesOfNodes(clusters...)) {
					return false
				}
			}
			return true
		}
	}
	for i := range 50 {
		c.ams.addIngress("default", fmt.Sprint("s", i), nil)
		c.fra.addIngress("default", fmt.Sprint("s", i), nil)
	}
	c.until("all names have both clusters", all(c.ams, c.fra))
	c.answers("with both active", shopName, c.ams, c.fra)
	c.ams.api.Kill()
	c.stays("without the API server of ams", c.bind.Addr(), 5*time.Minute, c.ams, c.fra)
	begun := time.Now()
	for _, w := range c.ams.workers {
		w.unplug()
	}
	if c.until("all names have lost ams", all(c.fra)); time.Since(begun) > 19*time.Second {
		c.t.Errorf("that took %v", time.Since(begun))
	}
}
