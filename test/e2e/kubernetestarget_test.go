//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The targets of Ingresses become names of rota, while nothing changes in Kubernetes. The applications follow their
// targets, and the status says why the apex cannot.
func TestIngressTargetThatRotaPublishesLater(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	host := newTestNetwork(t).machine("host") // the lookups of the unknown targets stay in the simulated network
	k := peers.StartKubernetesAPI(t, host.at())
	for name, target := range map[string]string{
		"shop.example.test": "proxy.example.test",
		"example.test":      "proxy.example.test",
		"blog.example.test": "edge.example.test",
	} {
		k.Kubectl("", "create", "ingress", name, "--rule="+name+"/*=app:80", "--annotation=rota-dns.org/target="+target)
	}
	dir := t.TempDir()
	config := fmt.Sprintf(`
node: {name: here, data_dir: DATA}
api: {listen: ""}
dns: {listen: "DNS", zones: {example.test: {ns: [ns.example.net], delegated: false}}}
discover:
  - {type: kubernetes, kubeconfig: %q, hostnames: [{domains: [example.test]}]}
  - {type: file, path: "%s/*.json", service: "{job}.example.test"}
`, k.Admin(), dir)
	n := newNode(t, config)
	n.machine = host
	n.start()
	statusSays := func(text string) func() bool {
		return func() bool {
			out, _ := n.try("status") // its exit code reflects the problems
			return strings.Contains(strings.Join(strings.Fields(out), " "), text)
		}
	}
	eventually(t, "the target is an unknown host name", statusSays("cannot be looked up"))

	n.write(config + `
services:
  proxy.example.test:
    endpoints: [{address: 192.0.2.1, priority: 1, checks: []}, {address: 192.0.2.2, priority: 2, checks: []}]
`)
	n.rota("reload")
	eventually(t, "the shop is a CNAME", hasCNAME(n, "shop.example.test.", "proxy.example.test."))
	if got, err := askPatiently(host, n.dns, "shop.example.test", dns.TypeA); !slices.Equal(got, []string{"192.0.2.1"}) {
		t.Errorf("the shop resolves to %v, %v; want only the main server of the target", got, err)
	}
	eventually(t, "the status says why the apex is refused",
		statusSays("example.test cannot point to proxy.example.test, because the apex of a zone cannot have a CNAME"))

	// A reload restarts the Kubernetes source. A service from a file of targets does not, so the new state must wake it.
	// The pause lets the translations that follow the reload end, because one of them could find the service by chance.
	time.Sleep(6 * time.Second)
	edge := `[{"targets": ["` + host.addr + `:80"], "labels": {"job": "edge"}}]`
	if err := os.WriteFile(filepath.Join(dir, "edge.json"), []byte(edge), 0o600); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the blog is a CNAME", hasCNAME(n, "blog.example.test.", "edge.example.test."))
}

// hasCNAME returns a function that reports whether a node on a simulated machine answers with a CNAME to target.
func hasCNAME(n *node, name, target string) func() bool {
	return func() bool {
		var in *dns.Msg
		var err error
		n.machine.within(func() { in, err = dns.Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA), n.dns) })
		return err == nil && slices.ContainsFunc(in.Answer, func(rr dns.RR) bool {
			alias, ok := rr.(*dns.CNAME)
			return ok && alias.Target == target
		})
	}
}
