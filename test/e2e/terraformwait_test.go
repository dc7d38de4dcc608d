//go:build linux

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const tofuViewerToken = "pull-request-0123456789abcdef"

// newDeployLab starts three nodes, BIND and three web servers, each on its own machine. OpenTofu runs on the machine
// of the clients, and asks a follower. more is added to the configuration, with WEB1 for the first web server.
func newDeployLab(t *testing.T, more string) *tofuLab {
	c := newCluster(t, clusterOptions{sites: []string{"ams", "fra", "sto"}, endpoints: 3, bind: true})
	l := newTofuDirectory(t, c)
	records := ""
	for _, n := range c.nodes {
		records += fmt.Sprintf("@ NS %s\n%[1]s A %s\n", n.name, n.machine.addr)
	}
	for _, n := range c.nodes {
		n.write(fmt.Sprintf(`
node: {name: %s, data_dir: DATA}
cluster: {election: raft, listen: "%s:3648"}
api:
  listen: "%[2]s:8080"
  tokens:
    - {name: terraform, role: operator, token: %s, names: ["*.lb.example.org", "*.%s", "*.mistyped.test"]}
    - {name: plan, role: viewer, token: %s}
dns: {listen: "DNS", zones: {lb.example.org: {delegated: false, records: %q}}}
keys: {rota: {file: %q}}
publish: {bind: {type: rfc2136, servers: [%q], key: rota, proof: {servers: [%[8]q]}}}
discover: [{type: api, publish: bind}]
`, n.name, n.machine.addr, tofuToken, zoneName, tofuViewerToken, records, peers.KeyFile(t), c.bind.Addr()) +
			strings.ReplaceAll(more, "WEB1", c.endpoints[0].addr))
	}
	c.bootstrap()
	c.join(c.nodes[1])
	c.join(c.nodes[2])
	l.env = append(l.env, "ROTA_ADDR=http://"+c.nodes[2].machine.addr+":8080")
	l.initialize()
	return l
}

// machineResource stands for a machine in a cloud.
func machineResource(e *endpoint) string {
	return fmt.Sprintf(`resource "terraform_data" "machine" {
  input            = %q
  triggers_replace = %[1]q
  lifecycle { create_before_destroy = true }
}
`, e.addr)
}

// onReplacement calls boot when OpenTofu has created the machine, and stops the old web server when it has destroyed
// one. A provisioner cannot do that, because it does not run for an object that create_before_destroy has replaced.
func (l *tofuLab) onReplacement(old *endpoint, boot func()) {
	l.onLine = func(line string) {
		switch {
		case !strings.HasPrefix(line, "terraform_data.machine"):
		case strings.Contains(line, "Creation complete"):
			boot()
		case strings.Contains(line, "Destruction complete"):
			old.kill()
		}
	}
}

// slowBoot returns a function that returns at once, as the API of a cloud does. The web server starts 10 seconds later.
func slowBoot(t *testing.T, e *endpoint) func() {
	return func() { bootAfter(t, e, 10*time.Second) }
}

func bootAfter(t *testing.T, e *endpoint, takes time.Duration) {
	booted := time.AfterFunc(takes, func() {
		if err := e.listen(); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() { booted.Stop() })
}

// requestsDuring runs curl again and again, from before a deploy until a web server has replied after it.
func (l *tofuLab) requestsDuring(resolver *machine, last *endpoint, deploy func()) (sent int, lost []error) {
	get := func() (string, error) {
		return l.client.shell(resolver.addr, nil, "curl -fsS --noproxy '*' --max-time 20 http://"+tofuShop)
	}
	var client sync.WaitGroup
	var done atomic.Bool
	defer client.Wait()
	defer done.Store(true)
	client.Go(func() {
		for ; !done.Load(); time.Sleep(100 * time.Millisecond) {
			sent++
			if _, err := get(); err != nil {
				lost = append(lost, err)
			}
		}
	})
	deploy()
	eventually(l.t, "clients reach "+last.name, func() bool {
		page, _ := get()
		return strings.Contains(page, "on duty at "+last.name)
	})
	done.Store(true)
	client.Wait()
	for _, e := range l.endpoints {
		if _, err := l.client.get("http://" + e.addr); (err == nil) != (e == last) {
			l.t.Fatalf("only %s should run now, but a request to %s gives the error %v", last.name, e.name, err)
		}
	}
	return sent, lost
}

// A machine that boots for 10 seconds replaces another one. Clients behind a resolver lose requests only without wait.
func TestTerraformReplacesAMachine(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	l := newDeployLab(t, "")
	resolver := l.machine("resolver")
	var servers []string
	for _, n := range l.nodes {
		servers = append(servers, n.machine.addr)
	}
	peers.StartUnbound(t, resolver.at(), "lb.example.org", servers)
	const shop = `resource "rota_service" "shop" {
  name      = "shop.lb.example.org"
  ttl       = 10
  check     = "http://{}/health"
  endpoints = [terraform_data.machine.output]
  wait      = "moved"
}
`
	first, second, third := l.endpoints[0], l.endpoints[1], l.endpoints[2]
	second.kill()
	third.kill()
	l.apply(machineResource(first)+shop, "2 added", "The token is sent in plain text")

	sent, lost := l.requestsDuring(resolver, second, func() {
		l.onReplacement(first, slowBoot(t, second))
		l.apply(machineResource(second)+shop, "1 added, 1 changed, 1 destroyed")
	})
	t.Logf("with wait, %d of %d requests were lost", len(lost), sent)
	if len(lost) > 0 {
		t.Fatal(lost[0])
	}

	// The old machine outlasts any number of failed applies.
	sent, lost = l.requestsDuring(resolver, third, func() {
		l.onReplacement(second, func() {})
		l.save("main.tf", machineResource(third)+shop+`provider "rota" { wait_timeout = "2s" }`)
		l.tofu("apply -auto-approve", 1, third.addr+" is not up yet")
		l.tofu("apply -auto-approve", 1, `"unfinished" -> "moved"`, third.addr+" is not up yet")
		third.start()
		l.apply(machineResource(third)+shop, "0 added, 1 changed, 1 destroyed")
	})
	t.Logf("with two failed applies, %d of %d requests were lost", len(lost), sent)
	if len(lost) > 0 {
		t.Fatal(lost[0])
	}

	sent, lost = l.requestsDuring(resolver, first, func() {
		l.onReplacement(third, slowBoot(t, first))
		l.apply(machineResource(first)+strings.Replace(shop, `"moved"`, "null", 1), "1 destroyed")
	})
	t.Logf("without wait, %d of %d requests were lost", len(lost), sent)
	if len(lost) == 0 {
		t.Error("the test cannot notice lost requests")
	}
}

// bindHas asks once, because the apply must not end before BIND has the change.
func (l *tofuLab) bindHas(name string, want ...string) {
	l.t.Helper()
	if got, err := askFrom(l.client, l.bind.Addr(), name, dns.TypeA); !slices.Equal(got, want) {
		l.t.Fatalf("BIND has %v (%v) for %s, want %v", got, err, name, want)
	}
}

// A module adds its machine to a service of the file, replaces the machine, and removes it.
func TestTerraformEndpoint(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	l := newDeployLab(t, `services: {`+service+`: {endpoints: [WEB1], check: "http://{}/", ttl: 1, interval: 2s, publish: bind}}`)
	first, second, third := l.endpoints[0], l.endpoints[1], l.endpoints[2]
	module := func(address, more string) string {
		return fmt.Sprintf(`resource "rota_endpoint" "web" {
  service = %q
  address = %q
  wait    = "moved"
  %s
}
data "rota_service" "www" { name = rota_endpoint.web.service }
output "serving" { value = join(" ", [for e in data.rota_service.www.endpoints : e.address if e.in_answer]) }
output "answer" { value = "${data.rota_service.www.status} ${length(data.rota_service.www.answer)}" }
`, service, address, more)
	}
	l.save("main.tf", strings.Replace(module("", ""), "moved", "movd", 1))
	l.tofu("validate", 1, "has no address", `not "movd"`)

	viewer := &tofuLab{cluster: l.cluster, dir: l.dir, program: l.program}
	viewer.env = slices.Concat(l.env, []string{"ROTA_TOKEN=", "ROTA_TOKEN_FILE=viewer.token"})
	l.save("viewer.token", tofuViewerToken+"\n")
	l.save("main.tf", module(second.addr, `weight = "much"`))
	viewer.tofu("plan", 1, "Cannot plan endpoint", "422")
	l.save("main.tf", module(second.addr, ""))
	viewer.tofu("apply -auto-approve", 1, "1 to add", "Cannot create endpoint", "403")

	l.apply(module(second.addr, ""), "1 added", `serving = "`+first.addr+" "+second.addr, `answer = "up 2"`)
	l.bindHas(service, first.addr, second.addr)
	l.tofu("state rm rota_endpoint.web", 0)
	l.tofu("apply -auto-approve", 1, "rota has this endpoint already")
	l.tofu("import rota_endpoint.web "+service+"/"+second.addr, 0)

	// The old address stays while its successor is down, and the user can return to it.
	l.save("main.tf", module(l.bindAt.addr, "")+`provider "rota" { wait_timeout = "2s" }`)
	l.tofu("apply -auto-approve", 1, "is not up yet")
	l.bindHas(service, first.addr, second.addr)
	l.apply(module(second.addr, ""), "1 changed", `answer = "up 2"`)

	l.apply(module(third.addr, ""), "0 added, 1 changed, 0 destroyed")
	l.bindHas(service, first.addr, third.addr)
	l.apply(module(third.addr, "priority = 2"), "1 changed")
	l.bindHas(service, first.addr)
	l.tofu("destroy -auto-approve", 0, "1 destroyed")
	l.wantServices(0)
}

// An apply fails with rota's reason if the DNS does not get the change.
func TestTerraformWaitsForThePublisher(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	l := newDeployLab(t, "")
	names := func(count int, zone string) string {
		return fmt.Sprintf(`resource "rota_service" "many" {
  count     = %d
  name      = "s${count.index}.%s"
  ttl       = 1
  endpoints = ["192.0.2.${count.index + 1}"]
  wait      = "moved"
}
`, count, zone)
	}
	l.save("main.tf", names(1, "mistyped.test"))
	l.tofu("apply -auto-approve", 1, "publisher bind finds no zone")
	const count = 10
	l.apply(names(count, zoneName), "10 added, 0 changed, 1 destroyed")
	for i := range count {
		l.bindHas(fmt.Sprintf("s%d.%s", i, zoneName), fmt.Sprint("192.0.2.", i+1))
	}

	l.save("timeout.tf", `provider "rota" { wait_timeout = "15s" }`)
	l.tofu("destroy -auto-approve", 1, "is not complete")
	l.tofu("destroy -auto-approve", 1, "is not complete", "a safety limit of publisher bind holds the change")
	l.save("timeout.tf", "")
	l.leader().rota("apply", "--force", "--yes", "--reason", "the previews have ended")
	l.tofu("destroy -auto-approve", 0)
	for i := range count {
		l.bindHas(fmt.Sprintf("s%d.%s", i, zoneName))
	}
}
