//go:build linux

package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

// BenchmarkLargeKubernetes lets one of 200 nodes die. Each of 5,000 Services has a name and three pods. The API server is real; the nodes are
// addresses of one machine that answers for kube-proxy's health port. Of the Services, 1,000 have a pod on the node that dies.
func BenchmarkLargeKubernetes(b *testing.B) {
	if testing.Short() {
		b.Skip("it takes minutes")
	}
	const services, nodes, concerned, dead = 5000, 200, 1000, "10.78.0.1"
	at := newTestNetwork(b).machine("control")
	at.run(b, "", "ip", "route", "add", "local", "10.78.0.0/24", "dev", "lo")
	at.within(func() {
		l, err := net.Listen("tcp4", ":10256")
		if err != nil {
			b.Fatal(err)
		}
		go http.Serve(l, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		b.Cleanup(func() { l.Close() })
	})
	api := peers.StartKubernetesAPI(b, at.at())
	client := api.Client(at.at(), time.Minute)
	var requests errgroup.Group
	requests.SetLimit(8)
	create := func(path, format string, args ...any) {
		requests.Go(func() error {
			return client.Do(http.MethodPost, path, json.RawMessage(fmt.Sprintf(format, args...)), nil)
		})
	}
	for i := 1; i <= nodes; i++ {
		create("/api/v1/nodes", `{"metadata": {"name": "n%[1]d"},
			"status": {"addresses": [{"type": "InternalIP", "address": "10.78.0.%[1]d"}], "conditions": [{"type": "Ready", "status": "True"}]}}`, i)
	}
	for i := range services {
		first := 2 + i%(nodes-1)
		if i < concerned {
			first = 1
		}
		create("/api/v1/namespaces/default/services",
			`{"metadata": {"name": "s%d"}, "spec": {"type": "LoadBalancer", "allocateLoadBalancerNodePorts": false, "ports": [{"port": %d}]}}`, i, 20000+i)
		create("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices",
			`{"metadata": {"name": "s%d", "labels": {"kubernetes.io/service-name": "s%[1]d"}}, "addressType": "IPv4", "endpoints": [
			{"addresses": ["10.244.0.1"], "nodeName": "n%d"}, {"addresses": ["10.244.0.2"], "nodeName": "n%d"}, {"addresses": ["10.244.0.3"], "nodeName": "n%d"}]}`,
			i, first, 2+(i+1)%(nodes-1), 2+(i+2)%(nodes-1))
	}
	if err := requests.Wait(); err != nil {
		b.Fatal(err)
	}
	patches := func() (sum int) {
		time.Sleep(time.Second)
		form := regexp.MustCompile(`apiserver_request_total\{.*resource="services".*verb="PATCH".*\} (\d+)`)
		for _, m := range form.FindAllStringSubmatch(api.Kubectl("", "get", "--raw", "/metrics"), -1) {
			n, _ := strconv.Atoi(m[1])
			sum += n
		}
		return sum
	}
	n := newNode(b, fmt.Sprintf(`
node: {data_dir: "DATA"}
api: {listen: ""}
dns: {listen: "127.0.0.1:53", zones: {lb.test: {ns: [ns1.example.org]}}}
discover: [{type: kubernetes, kubeconfig: %q, name: "{service}.lb.test", inside: yes}]
`, api.Admin()))
	n.machine = at
	begun := time.Now()
	n.start()
	eventually(b, "all Services have addresses", func() bool { return patches() >= services })
	b.ReportMetric(time.Since(begun).Seconds(), "s-first-statuses")
	time.Sleep(30 * time.Second)
	before := patches()

	at.run(b, "table ip t { chain in { type filter hook input priority 0; ip daddr "+dead+" drop; }; }\n", "nft", "-f", "-")
	begun = time.Now()
	for i := range concerned {
		eventually(b, "the dead node has left the name", func() bool {
			got, _ := askFrom(at, "127.0.0.1:53", fmt.Sprintf("s%d.lb.test", i), dns.TypeA)
			return len(got) == 2 && !slices.Contains(got, dead)
		})
	}
	inNames := time.Since(begun)
	eventually(b, "it has left the statuses", func() bool { return patches() >= before+concerned })
	b.ReportMetric(inNames.Seconds(), "s-death-in-names")
	b.ReportMetric(time.Since(begun).Seconds(), "s-death-in-statuses")
	time.Sleep(30 * time.Second)
	if after := patches(); before != services || after != before+concerned || inNames > 19*time.Second {
		b.Errorf("%d writes at the start and %d after the death, which was in all names after %v", before, after-before, inNames)
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.cmd.Process.Pid))
	if err != nil {
		b.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`(VmRSS|VmHWM):\s*(\d+)`).FindAllStringSubmatch(string(status), -1) {
		kB, _ := strconv.ParseFloat(m[2], 64)
		b.ReportMetric(kB/1024, "MB-"+m[1])
	}
}
