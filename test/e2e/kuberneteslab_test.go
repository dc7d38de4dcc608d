package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// repository is the directory of the project, seen from this test.
const repository = "../.."

// kubernetes is a cluster of Kubernetes: the real API server, controllers, kube-proxy and CoreDNS, each node on its own simulated machine.
// Substitutes for the scheduler and the kubelet run the pods. The client of the network is outside of the cluster.
type kubernetes struct {
	*testNetwork

	api     *peers.KubernetesAPI
	control *machine // where the API server, the controllers and the cluster's DNS run
	workers []*worker
	images  sync.Map // the registry: *containerImage by name. The image nginx is a web server of the test
	disks   string   // directory with the volumes of claims
}

// worker is a node of Kubernetes that runs pods.
type worker struct {
	*machine

	t       testing.TB
	cluster *kubernetes
	pods    string // the first three parts of the addresses of its pods
	api     *peers.KubernetesClient
	dir     string // for the files of pods
	started int    // pods until now

	mu      sync.Mutex      // guards the fields below
	running map[string]*pod // by uid
	all     []*pod          // also those that have ended
}

// startKubernetes starts a cluster with some nodes: n1, n2, …
func startKubernetes(t testing.TB, nodes int) *kubernetes {
	t.Helper()
	for _, name := range []string{"kube-controller-manager", "kube-proxy", "kubectl", "coredns"} {
		peers.KubernetesProgram(t, name) // the test is skipped before anything starts
	}
	return newTestNetwork(t).startKubernetes("", nodes)
}

// startKubernetes starts a further cluster. The names of its machines begin with a prefix.
func (w *testNetwork) startKubernetes(prefix string, nodes int) *kubernetes {
	t := w.t
	t.Helper()
	k := &kubernetes{testNetwork: w, disks: t.TempDir()}
	k.control = k.machine(prefix + "control")
	k.api = peers.StartKubernetesAPI(t, k.control.at())
	// It would end when the API server is away for 10 s, if it took part in an election. It never notices a dead node, so only rota can.
	k.daemon(k.control, "kube-controller-manager", "--kubeconfig="+k.api.Admin(), "--leader-elect=false", "--node-monitor-grace-period=1h",
		"--root-ca-file="+k.api.CA(), "--service-account-private-key-file="+k.api.AccountKey(),
		"--controllers=endpointslice,nodelifecycle,deployment,replicaset,daemonset,statefulset,disruption,garbagecollector,root-ca-cert-publisher,serviceaccount-token")
	corefile := filepath.Join(t.TempDir(), "Corefile")
	if err := os.WriteFile(corefile, fmt.Appendf(nil, ".:53 {\nkubernetes cluster.local {\nkubeconfig %s\n}\n}\n", k.api.Admin()), 0o600); err != nil {
		t.Fatal(err)
	}
	k.daemon(k.control, "coredns", "-conf", corefile)

	for i := range nodes {
		k.worker(fmt.Sprintf("%sn%d", prefix, i+1), len(w.places))
	}
	scheduler := k.api.Client(k.control.at(), requestLimit)

	stop := make(chan struct{})
	var wg sync.WaitGroup
	t.Cleanup(func() {
		close(stop)
		wg.Wait()
		for _, w := range k.workers {
			for _, p := range w.all {
				if w.stop(string(p.spec.UID), syscall.SIGKILL); t.Failed() && p.web == nil {
					t.Logf("log of %s/%s:\n%s", p.spec.Namespace, p.name, p.log)
				}
				p.File.Close()
			}
		}
	})
	repeat := func(what string, f func() error) {
		wg.Go(func() {
			last := ""
			for {
				if err := f(); err != nil && err.Error() != last {
					last = err.Error()
					t.Logf("%s: %v", what, err) // such as a node that is cut off
				}
				select {
				case <-stop:
					return
				case <-time.After(500 * time.Millisecond):
				}
			}
		})
	}
	for _, w := range k.workers {
		repeat("kubelet of "+w.name, w.kubelet)
	}
	repeat("scheduler", func() error { return k.schedule(scheduler) })
	for _, w := range k.workers {
		eventually(t, "kube-proxy works on "+w.name, func() bool {
			_, err := w.get("http://127.0.0.1:10256/healthz")
			return err == nil
		})
	}
	return k
}

// requestLimit is how long the kubelets wait for the API server.
const requestLimit = 5 * time.Second

// worker adds the machine of a node, with kube-proxy.
func (k *kubernetes) worker(name string, number int) {
	k.t.Helper()
	w := &worker{machine: k.machine(name), t: k.t, cluster: k, dir: k.t.TempDir(), pods: fmt.Sprintf("10.244.%d", number), running: map[string]*pod{}}
	w.api = k.api.Client(w.at(), requestLimit)
	w.within(func() {
		if err := os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o644); err != nil {
			k.t.Fatal(err)
		}
	})
	w.run(k.t, "", "ip", "route", "add", "unreachable", w.pods+".0/24")
	w.plug()
	k.workers = append(k.workers, w)
	// A network namespace may not change the limits of the connection table.
	k.daemon(w.machine, "kube-proxy", "--kubeconfig="+k.api.Admin(), "--hostname-override="+name, "--proxy-mode=nftables", "--cluster-cidr=10.244.0.0/16",
		"--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0", "--conntrack-tcp-timeout-close-wait=0")
}

// daemon runs a program of Kubernetes on a machine until the end of the test.
func (k *kubernetes) daemon(at *machine, name string, args ...string) {
	k.t.Helper()
	c := exec.Command(peers.KubernetesProgram(k.t, name), args...)
	log := &testhelp.Buffer{}
	c.Stdout, c.Stderr = log, log
	x := launch(k.t, at, c)
	k.t.Cleanup(func() {
		x.kill()
		if k.t.Failed() {
			k.t.Logf("log of %s on %s:\n%s", name, at.name, log)
		}
	})
}

// unplug cuts the node off from everything, also from clients.
func (w *worker) unplug() {
	w.t.Helper()
	w.cluster.router.run(w.t, "", "ip", "link", "set", w.name, "down")
}

// plug connects the node. The route to its pods was lost with the link.
func (w *worker) plug() {
	w.t.Helper()
	w.cluster.router.run(w.t, fmt.Sprintf("link set %s up\nroute replace %s.0/24 via %s\n", w.name, w.pods, w.addr), "ip", "-batch", "-")
}

// kubelet does once what a kubelet does all the time: it reports the node, starts pods, and removes deleted ones.
func (w *worker) kubelet() error {
	if err := w.report(); err != nil {
		return err
	}
	return w.syncPods()
}

// report registers the node and says that it is ready.
func (w *worker) report() error {
	var node corev1.Node
	err := w.api.Do(http.MethodGet, "/api/v1/nodes/"+w.name, nil, &node)
	if statusCode(err) == http.StatusNotFound {
		err = w.api.Do(http.MethodPost, "/api/v1/nodes", map[string]any{"metadata": map[string]any{
			"name": w.name, "labels": map[string]string{"kubernetes.io/hostname": w.name, "kubernetes.io/os": "linux"},
		}}, nil)
	}
	if err != nil || len(node.Status.Addresses) > 0 {
		return err
	}
	return w.api.Do(http.MethodPatch, "/api/v1/nodes/"+w.name+"/status", map[string]any{"status": map[string]any{
		"addresses":  []any{map[string]string{"type": "InternalIP", "address": w.addr}, map[string]string{"type": "Hostname", "address": w.name}},
		"conditions": condition(true),
	}}, nil)
}

func ipList(a string) []any { return []any{map[string]string{"ip": a}} }

// condition is the condition Ready of a node or a pod.
func condition(ready bool) []any {
	value := map[bool]string{true: "True", false: "False"}[ready]
	return []any{map[string]string{"type": "Ready", "status": value, "lastTransitionTime": time.Now().UTC().Format(time.RFC3339)}}
}

// statusCode returns the status code of a refused request, or 0.
func statusCode(err error) int {
	var refused *peers.KubernetesRefusal
	if errors.As(err, &refused) {
		return refused.Code
	}
	return 0
}

// schedule gives a node to each pod that has none: the one that a DaemonSet names, or that with the fewest pods of the same owner.
func (k *kubernetes) schedule(api *peers.KubernetesClient) error {
	var pods corev1.PodList
	if err := api.Do(http.MethodGet, "/api/v1/pods", nil, &pods); err != nil {
		return err
	}
	count := map[[2]string]int{}
	for _, p := range pods.Items {
		count[[2]string{p.GenerateName, p.Spec.NodeName}]++
	}
	for _, p := range pods.Items {
		if p.Spec.NodeName != "" {
			continue
		}
		to := slices.MinFunc(k.workers, func(a, b *worker) int {
			return count[[2]string{p.GenerateName, a.name}] - count[[2]string{p.GenerateName, b.name}]
		}).name
		if a := p.Spec.Affinity; a != nil && a.NodeAffinity != nil {
			to = a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms[0].MatchFields[0].Values[0]
		}
		count[[2]string{p.GenerateName, to}]++
		binding := map[string]any{"metadata": map[string]string{"name": p.Name}, "target": map[string]string{"kind": "Node", "name": to}}
		if err := api.Do(http.MethodPost, podPath(&p)+"/binding", binding, nil); err != nil {
			return err
		}
	}
	return nil
}

// podsOf returns the pods that run in a namespace and whose names begin with a prefix.
func (k *kubernetes) podsOf(namespace, prefix string) (all []*pod) {
	for _, w := range k.workers {
		w.mu.Lock()
		for _, p := range w.running {
			if p.spec.Namespace == namespace && strings.HasPrefix(p.spec.Name, prefix) {
				all = append(all, p)
			}
		}
		w.mu.Unlock()
	}
	return all
}

// ingress returns the addresses in the status of a Service, sorted.
func (k *kubernetes) ingress(namespace, service string) []string {
	k.t.Helper()
	var s corev1.Service
	k.api.Do(http.MethodGet, "/api/v1/namespaces/"+namespace+"/services/"+service, nil, &s)
	var out []string
	for _, i := range s.Status.LoadBalancer.Ingress {
		out = append(out, i.IP)
	}
	slices.Sort(out)
	return out
}

// get requests a page from this machine.
func (p *machine) get(url string) (string, error) {
	return p.shell("", nil, "curl --silent --show-error --fail --max-time 3 "+url)
}

// shell runs a command of bash on this machine. It finds names by the name server at an address, if there is one.
func (p *machine) shell(nameserver string, env []string, command string) (string, error) {
	// resolv.conf changes for this process alone.
	c := exec.Command("unshare", "--mount", "bash", "-euo", "pipefail", "-c",
		`f=$(mktemp); echo "nameserver $1" >"$f"; mount --bind "$f" /etc/resolv.conf; rm "$f"`+"\n"+command, "bash", cmp.Or(nameserver, "192.0.2.53"))
	c.Env = append(os.Environ(), env...)
	var out []byte
	var err error
	p.within(func() { out, err = c.CombinedOutput() })
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", command, err, out)
	}
	return string(out), err
}
