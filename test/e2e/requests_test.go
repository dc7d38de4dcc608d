//go:build linux

package e2e

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// curl creates a service, changes its endpoints while the leader is killed, and deletes it. BIND has each step, and nothing else changes.
func TestServiceByCurl(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	const token = "deploy-0123456789abcdef"
	port, k := peers.FreePort(t, three...), peers.DefaultKey()
	startThree(t, port)
	b := startBind(t, "mail IN MX 10 mx.example.net.\nwww IN TXT \"not rota's\"\nother 60 IN A 192.0.2.99\n")
	c, apis := &cluster{testNetwork: &testNetwork{t: t}}, map[*node]string{}
	free := func() string { return fmt.Sprint("127.0.0.1:", peers.FreePort(t)) }
	for i := range 3 {
		name, api := fmt.Sprint("n", i), free()
		n := newNode(t, fmt.Sprintf(`
node: {name: %s, data_dir: DATA}
api: {listen: %q, tokens: [{name: deploy, role: operator, token: %s, names: %s}]}
cluster: {election: raft, listen: %q}
keys: {ddns: {algorithm: %s, name: %s., secret: %q}}
publish: {bind: {type: rfc2136, servers: [%q], key: ddns, proof: {servers: [%[9]q]}}}
discover: [{type: api, publish: bind, networks: 127.0.0.0/8}]
services: {file.example.org: {endpoints: [192.0.2.1], publish: bind}}
`, name, api, token, service, free(), k.Algorithm, k.Name, k.Secret, b.Addr()))
		n.name, apis[n], c.nodes = name, api, append(c.nodes, n)
	}
	c.bootstrap()
	c.join(c.nodes[1])
	c.join(c.nodes[2])
	eventually(t, "BIND has the service of the file", answers(b.Addr(), "file.example.org", dns.TypeA, "192.0.2.1"))
	before := foreign(b)
	step := func(n *node, method, path, body string, want ...string) {
		t.Helper()
		out, err := exec.Command("curl", "-sS", "--fail-with-body", "--noproxy", "*", "--retry", "60", "--retry-delay", "1", "-X", method, "-d", body,
			"-H", "Authorization: Bearer "+token, "-H", "Content-Type: application/yaml", "http://"+apis[n]+"/api/v1/config/services/"+service+path).CombinedOutput()
		if err != nil {
			t.Fatalf("%s %s: %v\n%s", method, path, err, out)
		}
		eventually(t, fmt.Sprint("BIND answers ", want), answers(b.Addr(), service, dns.TypeA, want...))
		if now := foreign(b); !slices.Equal(now, before) {
			t.Fatalf("%s %s: the other records were %q, and are %q", method, path, before, now)
		}
	}
	step(c.nodes[0], "PUT", "", fmt.Sprintf("{endpoints: [127.0.0.2], publish: bind, check: {type: http, port: %d, path: /health, %s}}", port, fast), three[0])
	step(c.nodes[1], "PUT", "/endpoints/127.0.0.3", "", three[:2]...)

	leader := c.leader(c.nodes...)
	others := c.others(leader)
	leader.kill() // the next request arrives before the election
	step(others[0], "PUT", "/endpoints/127.0.0.4", "", three...)
	step(others[1], "DELETE", "/endpoints/127.0.0.2", "", three[1:]...)

	leader.start()
	step(leader, "DELETE", "/endpoints/127.0.0.3", "", three[2])
	if out := leader.rota("explain", service); !strings.Contains(out, "127.0.0.4, last changed by deploy") {
		t.Error(out)
	}
	leader.env = []string{"ROTA_ADDR=http://" + apis[leader], "ROTA_TOKEN=" + token}
	leader.rota("ready", service+"/127.0.0.4", "--wait", "--timeout", "1m")
	step(leader, "DELETE", "", "")
}
