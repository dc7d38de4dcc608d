//go:build linux

package e2e

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// repository is the directory of the project, seen from this test.
const repository = "../.."

// kubernetes is a cluster of the real programs of Kubernetes, each node on its own simulated machine. The client of the network is outside of the cluster.
type kubernetes struct {
	*testNetwork

	api     *peers.KubernetesAPI
	control *machine // where the API server, the controllers, the cluster's DNS and the registry run
	workers []*worker
	images  *registry
}

// worker is a node of Kubernetes that runs pods.
type worker struct {
	*machine

	t       testing.TB
	cluster *kubernetes
	pods    string // its network for pods
	dir     string // see scripts/kubelet
}

const kubeletScript = repository + "/scripts/kubelet"

// kubernetesPause is the pause between requests to the API server while a test waits. Each needs a TLS handshake.
const kubernetesPause = 300 * time.Millisecond

// startKubernetes starts a cluster with some nodes: n1, n2, …
func startKubernetes(t testing.TB, nodes int) *kubernetes {
	t.Helper()
	for _, name := range []string{"kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet", "kubectl", "coredns"} {
		peers.KubernetesProgram(t, name) // the test is skipped before anything starts
	}
	if out, err := exec.Command(kubeletScript, "--check").CombinedOutput(); err != nil {
		t.Skipf("this machine cannot run kubelets: %s", out)
	}
	return newTestNetwork(t).startKubernetes("", nodes)
}

// startKubernetes starts a further cluster. The names of its machines begin with a prefix.
func (w *testNetwork) startKubernetes(prefix string, nodes int) *kubernetes {
	t := w.t
	t.Helper()
	k := &kubernetes{testNetwork: w}
	k.control = k.machine(prefix + "control")
	k.images = startRegistry(t, k.control)
	k.api = peers.StartKubernetesAPI(t, k.control.at())
	// They would end when the API server is away for 10 s, if they took part in an election. Kubernetes never notices a dead node, so only rota can.
	common := []string{"--kubeconfig=" + k.api.Admin(), "--leader-elect=false", "--secure-port=0"}
	k.daemon(k.control, "kube-scheduler", common...)
	k.daemon(k.control, "kube-controller-manager", append(common, "--node-monitor-grace-period=1h",
		"--root-ca-file="+k.api.CA(), "--service-account-private-key-file="+k.api.AccountKey(),
		"--controllers=endpointslice,nodelifecycle,deployment,replicaset,daemonset,statefulset,disruption,garbagecollector,root-ca-cert-publisher,"+
			"serviceaccount,serviceaccount-token,persistentvolume-binder,pvc-protection")...)
	corefile := filepath.Join(t.TempDir(), "Corefile")
	if err := os.WriteFile(corefile, fmt.Appendf(nil, ".:53 {\nkubernetes cluster.local {\nkubeconfig %s\n}\n}\n", k.api.Admin()), 0o600); err != nil {
		t.Fatal(err)
	}
	k.daemon(k.control, "coredns", "-conf", corefile)

	objects := `apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
`
	kubeconfig := k.api.Kubectl("", "config", "view", "--flatten")
	for i := range nodes {
		node := k.addWorker(fmt.Sprintf("%sn%d", prefix, i+1), len(w.places))
		objects += node.makeDisks()
		node.startKubelet(kubeconfig)
	}
	k.api.Kubectl(objects, "create", "--validate=false", "-f", "-")
	for _, w := range k.workers {
		poll(t, w.name+" takes pods, and its kube-proxy works", kubernetesPause, func() bool {
			var all corev1.NodeList
			k.api.Do(http.MethodGet, "/api/v1/nodes?fieldSelector=metadata.name="+w.name, nil, &all)
			if len(all.Items) == 0 || len(all.Items[0].Spec.Taints) > 0 {
				return false
			}
			_, err := w.get("http://127.0.0.1:10256/healthz")
			return err == nil
		})
	}
	return k
}

// addWorker adds the machine of a node, with kube-proxy.
func (k *kubernetes) addWorker(name string, number int) *worker {
	k.t.Helper()
	w := &worker{machine: k.machine(name), t: k.t, cluster: k, dir: k.t.TempDir(), pods: fmt.Sprintf("10.244.%d.0/24", number)}
	w.within(func() {
		if err := os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o644); err != nil {
			k.t.Fatal(err)
		}
	})
	w.run(k.t, "", "ip", "route", "add", "unreachable", w.pods, "metric", "100")
	w.plug()
	k.workers = append(k.workers, w)
	// A network namespace may not change the limits of the connection table.
	k.daemon(w.machine, "kube-proxy", "--kubeconfig="+k.api.Admin(), "--hostname-override="+name, "--proxy-mode=nftables", "--cluster-cidr=10.244.0.0/16",
		"--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0", "--conntrack-tcp-timeout-close-wait=0")
	return w
}

// makeDisks makes folders that look like new file systems, and returns their PersistentVolumes. Each is good for one claim.
func (w *worker) makeDisks() (manifest string) {
	for i := range 4 {
		if err := os.MkdirAll(filepath.Join(w.dir, "disks", fmt.Sprint(i), "lost+found"), 0o755); err != nil {
			w.t.Fatal(err)
		}
		manifest += fmt.Sprintf(`---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: %[1]s-%[2]d}, spec: {storageClassName: local, capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce],
  local: {path: /var/lib/disks/%[2]d}, nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%[1]s]}]}]}}}}
`, w.name, i)
	}
	return manifest
}

// startKubelet runs the node until the end of the test.
func (w *worker) startKubelet(kubeconfig string) {
	t := w.t
	t.Helper()
	if err := os.WriteFile(filepath.Join(w.dir, "kubeconfig"), []byte(kubeconfig), 0o600); err != nil {
		t.Fatal(err)
	}
	c := exec.Command(kubeletScript, w.dir, w.name, w.addr, w.pods, w.cluster.control.addr, w.cluster.images.address)
	log := &testhelp.Buffer{}
	c.Stdout, c.Stderr = log, log
	x := launch(t, w.machine, c)
	t.Cleanup(func() {
		defer x.killIfItHangs(t)()
		_ = c.Process.Signal(syscall.SIGTERM) // it may have ended
		if <-x.done; t.Failed() {
			t.Logf("logs of %s:\n%s%s", w.name, log, lastLines(w.logs("kubelet"), 30)+w.logs("pods/*/rota/*.log"))
		}
	})
}

// logs returns the files of a node's /var/log that match a pattern.
func (w *worker) logs(pattern string) (all string) {
	paths, _ := filepath.Glob(filepath.Join(w.dir, "log", pattern))
	for _, path := range paths {
		text, _ := os.ReadFile(path) // the kubelet removes those of deleted pods
		all += fmt.Sprintf("== %s\n%s", strings.TrimPrefix(path, w.dir), text)
	}
	return all
}

func lastLines(text string, n int) string {
	lines := strings.SplitAfter(text, "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "")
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
			k.t.Logf("log of %s on %s:\n%s", name, at.name, lastLines(log.String(), 20))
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
	w.cluster.router.run(w.t, fmt.Sprintf("link set %s up\nroute replace %s via %s\n", w.name, w.pods, w.addr), "ip", "-batch", "-")
}

// pod is a pod as it was when podsOf returned it.
type pod struct {
	corev1.Pod
	node *worker
}

// podsOf returns the pods of a namespace that have a node, and whose names begin with a prefix.
func (k *kubernetes) podsOf(namespace, prefix string) (all []pod) {
	var list corev1.PodList
	k.api.Do(http.MethodGet, "/api/v1/namespaces/"+namespace+"/pods", nil, &list)
	for _, p := range list.Items {
		i := slices.IndexFunc(k.workers, func(w *worker) bool { return w.name == p.Spec.NodeName })
		if i >= 0 && strings.HasPrefix(p.Name, prefix) && p.Status.Phase != corev1.PodFailed {
			all = append(all, pod{p, k.workers[i]})
		}
	}
	return all
}

func (p pod) isReady() bool {
	return p.DeletionTimestamp == nil && slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// log needs no API server.
func (p pod) log() string { return p.node.logs("pods/*_" + string(p.UID) + "/*/*.log") }

// crash kills the container, and needs no API server. The kubelet starts it again.
func (p pod) crash() {
	p.node.t.Helper()
	id := strings.TrimPrefix(p.Status.ContainerStatuses[0].ContainerID, "containerd://")
	p.node.run(p.node.t, "", "ctr", "--address", filepath.Join(p.node.dir, "containerd.sock"), "--namespace", "k8s.io", "tasks", "kill", "--signal", "KILL", id)
}

// execCommand returns a shell command that runs a command in the container. Unlike `kubectl exec`, it needs no API server.
func (p pod) execCommand(command string) string {
	id := strings.TrimPrefix(p.Status.ContainerStatuses[0].ContainerID, "containerd://")
	return fmt.Sprintf("ctr --address %[1]s/containerd.sock --namespace k8s.io tasks exec --fifo-dir %[1]s --exec-id $$ %s %s", p.node.dir, id, command)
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
