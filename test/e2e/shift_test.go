//go:build linux

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

// The TTL of 0 makes Unbound ask again for each query, as many resolvers would over a longer time.
const shiftedNames = `
node: {name: e2e, data_dir: DATA}
api: {listen: ""}
dns:
  listen: "DNS"
  ecs: true
  zones:
    lb.test: {ns: [ns1.lb.test], records: "ns1 60 IN A 127.0.0.1"}
    signed.test: {ns: [ns1.signed.test], dnssec: true, delegated: false, records: "ns1 60 IN A 127.0.0.1"}
sites: {ams: {serves: [default], next: [fra]}, fra: {serves: [203.0.113.0/24]}}
x-both: &both
  ttl: 0s
  endpoints:
    - {address: 192.0.2.1, site: ams}
    - {address: 192.0.2.2, site: ams}
    - {address: 198.51.100.1, site: fra, priority: 2}
    - {address: 198.51.100.2, site: fra, priority: 2}
services:
  www.lb.test: *both
  www.signed.test: *both
  near.lb.test: {<<: *both, policy: {place: nearest}}
  sticky.lb.test: {<<: *both, policy: {pick: sticky}}
`

// shiftSample is so large that chance takes a share of 5 % out of the range from 4 to 6 % once in 200,000 samples.
const shiftSample = 10_000

// shiftedClients returns the clients that a server sends to fra. network gives the subnet of each client, and may be nil.
func shiftedClients(t *testing.T, server, name string, secure bool, count int, network func(int) net.IP) (moved []int) {
	t.Helper()
	for i := range count {
		m := new(dns.Msg).SetQuestion(name+".", dns.TypeA).SetEdns0(1232, secure)
		if network != nil {
			m.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_SUBNET{Code: dns.EDNS0SUBNET, Family: 1, SourceNetmask: 24, Address: network(i)}}
		}
		in, _, err := (&dns.Client{Timeout: timeouts.Patient}).Exchange(m, server)
		if err != nil {
			t.Fatal(err)
		}
		answer := fmt.Sprint(in.Answer)
		atAms, atFra := strings.Contains(answer, "192.0.2."), strings.Contains(answer, "198.51.100.")
		if atAms == atFra || in.AuthenticatedData != secure {
			t.Fatalf("want the addresses of one site, secure: %v\n%v", secure, in)
		}
		if atFra {
			moved = append(moved, i)
		}
	}
	return moved
}

func TestShiftBehindUnbound(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	const near, sticky, signed = "near.lb.test", "sticky.lb.test", "www.signed.test"
	n := newNode(t, shiftedNames)
	n.start()
	var key *dns.DNSKEY
	eventually(t, "the zone is signed", func() bool {
		if in, err := dns.Exchange(new(dns.Msg).SetQuestion("signed.test.", dns.TypeDNSKEY), n.dns); err == nil && len(in.Answer) > 0 {
			key, _ = in.Answer[0].(*dns.DNSKEY)
		}
		return key != nil
	})
	for _, name := range []string{www, near, sticky, signed} {
		n.rota("shift", name, "--to", "site:fra", "5%", "--reason", "canary")
	}
	at := netip.MustParseAddrPort(n.dns)
	unbound := peers.StartResolver(t, peers.Unbound, "lb.test.", at.Addr().String(), int(at.Port()))
	// Its cache for subnets briefly keeps an answer even with a TTL of 0, so it cannot sample a random choice.
	bySubnet := peers.StartResolver(t, peers.UnboundWithSubnets, "lb.test.", at.Addr().String(), int(at.Port()))
	validator := peers.StartValidator(t, peers.Unbound, key, peers.Stub{Zone: "signed.test.", Servers: []string{n.dns}})
	anywhere := func(i int) net.IP { return net.IPv4(9, byte(i>>8), byte(i), 0) }
	stuck := shiftedClients(t, bySubnet, sticky, false, shiftSample, anywhere)
	for what, moved := range map[string][]int{
		"plain":    shiftedClients(t, unbound, www, false, shiftSample, nil),
		"by place": shiftedClients(t, unbound, near, false, shiftSample, nil),
		"signed":   shiftedClients(t, validator.Addr, signed, true, shiftSample, nil),
		"sticky":   stuck,
	} {
		percent := 100 * float64(len(moved)) / shiftSample
		if t.Logf("%s: %.2f %%", what, percent); percent < 4 || percent > 6 {
			t.Errorf("%s: want 4 to 6 %%", what)
		}
	}
	nearFra := func(int) net.IP { return net.IPv4(203, 0, 113, 0) }
	if got := len(shiftedClients(t, bySubnet, near, false, 100, nearFra)); got != 100 {
		t.Errorf("only %d of fra's own 100 clients have stayed there", got)
	}
	n.rota("shift", sticky, "--to", "site:fra", "20%", "--reason", "more")
	more := shiftedClients(t, n.dns, sticky, false, shiftSample, anywhere)
	if len(more) < 3*len(stuck) || slices.ContainsFunc(stuck, func(i int) bool { return !slices.Contains(more, i) }) {
		t.Errorf("%d sticky clients became %d, or some of them have returned", len(stuck), len(more))
	}
}

func TestShiftEndsWhenTargetFails(t *testing.T) {
	testhelp.Parallel(t)
	servers, _ := startHealthEndpoints(t, 2)
	usual, canary, messages := servers[0], servers[1], filepath.Join(t.TempDir(), "messages")
	n := newNode(t, fmt.Sprintf(`
node: {name: e2e, data_dir: DATA}
api: {listen: ""}
dns: {listen: "DNS", zones: {lb.test: {ns: [ns1.lb.test], records: "ns1 60 IN A 127.0.0.1"}}}
notify: [{type: command, command: [tee, -a, %q]}]
services:
  www.lb.test: {endpoints: [%s, {address: %s, priority: 2}], check: %s, safety: {min_hold: 0s}}
`, messages, usual.address, canary.address, watchful))
	n.start()
	awaitOutput(t, n, "status "+www, "2 of 2 endpoints up")
	awaitOutput(t, n, "shift "+www+" --to "+canary.address+" 30% --dry-run", "Nothing was changed", canary.address+" (30 %)")
	awaitOutput(t, n, "shift "+www, "has no shift")
	n.rota("shift", www, "--to", canary.address, "30%", "--for", "1h", "--reason", "version 2")
	eventually(t, "the canary gets clients", answers(n.dns, www, dns.TypeA, canary.address))
	awaitOutput(t, n, "status", "is at 30 %")
	awaitOutput(t, n, "explain "+www, "in the target of a shift, which gets 30 %")

	canary.on.Store(false)
	awaitOutput(t, n, "get incidents", canary.address+" failed")
	canary.on.Store(true)
	awaitOutput(t, n, "status "+www, "2 of 2 endpoints up", "ended at 30 %", "503")
	for range 200 {
		if got, err := ask(n.dns, www, dns.TypeA); err == nil && !slices.Equal(got, []string{usual.address}) {
			t.Fatalf("after the recovery clients get %v", got)
		}
	}
	awaitOutput(t, n, "get incidents "+www+" -o json", "version 2", "ended at 30 %", "503")
	awaitOutput(t, n, "events "+www, "shift 30 % of "+www, "ended at 30 %")
	eventually(t, "a receiver with the default settings is told", func() bool {
		text, _ := os.ReadFile(messages) // it is missing until then
		return strings.Contains(string(text), "ended at 30 %")
	})
	if out, err := n.try("shift", www); fmt.Sprint(err) != "exit status 3" {
		t.Errorf("a script does not learn of the failure: %v\n%s", err, out)
	}
	n.rota("shift", www, "--back")
	if out := n.rota("status"); strings.Contains(out, "ended at") {
		t.Errorf("the warning stays:\n%s", out)
	}
}

func TestGradualShiftSurvivesLeader(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	c := startCluster(t, clusterOptions{sites: threeSites, endpoints: 2})
	target, old := c.endpoints[1].addr, c.leader()
	rest := c.others(old)
	share := func() int {
		var detail struct {
			Service struct{ Shift struct{ Share int } }
		}
		_ = rest[0].get("/api/v1/services/"+www, &detail) // the caller asks again
		return detail.Service.Shift.Share
	}
	awaitOutput(t, rest[0], "status "+www, "2 of 2 endpoints up")
	rest[0].rota("shift", www, "--to", target, "100%", "--over", "20s", "--reason", "move")
	eventually(t, "the first step", func() bool { return share() > 50 })
	c.kill(old)
	if at := share(); at == 100 {
		t.Fatal("the shift was complete before the leader died")
	}
	eventually(t, "the next leader completes the shift", func() bool { return share() == 100 })
	c.until("all clients have moved", []string{target}, c.watchersOf(false, rest...)...)

	c.kill(rest[1])
	awaitOutput(t, rest[0], "cluster status", "leader NONE")
	if out, err := rest[0].try("shift", www, "--back"); err == nil || !strings.Contains(out, "rota drain --here") {
		t.Errorf("without a leader: %v\n%s", err, out)
	}
	c.restart(old)
	c.leader(old, rest[0])
	awaitOutput(t, old, "shift "+www, "is at 100 %")
}
