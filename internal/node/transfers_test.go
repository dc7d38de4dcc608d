package node

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const transferredZone = "example.test."

// transferConfig has so long a refresh that only NOTIFY brings changes.
func transferConfig(port int, key, note string, notify ...string) string {
	return fmt.Sprintf(`publish: {}
keys: {rota: {file: %q}}
dns:
  listen: 127.0.0.1:%d
  zones:
    example.test: {ns: ns.example.net, records: '@ TXT %s', soa: {refresh: 1h}, delegated: false, dnssec: true, transfer: {key: rota, notify: [%s]}}
`, key, port, note, strings.Join(notify, ", "))
}

// signedPrimaries waits until all nodes sign the zone.
func signedPrimaries(c *nodetest.Cluster) peers.Stub {
	out := peers.Stub{Zone: transferredZone}
	for _, m := range c.Nodes {
		c.Await("the zone is signed", func() bool { return servedField(m, dns.TypeDNSKEY, 1) != "" })
		out.Servers = append(out.Servers, inside(m).dns.Addrs()[0].String())
	}
	return out
}

// BIND, Knot and NSD have three nodes as primaries. After each change all have the same records and signatures.
func TestSecondariesOfCluster(t *testing.T) {
	t.Parallel()
	port, key := peers.FreePort(t, "127.0.0.2", "127.0.0.3"), peers.KeyFile(t)
	var endpoints []net.Listener
	var ports, nodePorts []int
	var notify []string
	for i := range peers.Secondaries() {
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.%d:%d", i+1, port))
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		endpoints, ports = append(endpoints, l), append(ports, peers.FreePort(t))
		nodePorts = append(nodePorts, peers.FreePort(t)) // no other test gets that of a stopped node
		notify = append(notify, fmt.Sprint("127.0.0.1:", ports[i]))
	}
	var notes sync.Map // by node
	c := nodetest.StartInRealTime(t, 3, func(i int) string {
		note, _ := notes.LoadOrStore(i, "old")
		return transferConfig(nodePorts[i], key, note.(string), notify...) + fmt.Sprintf(`defaults: {interval: 1s, timeout: 1s, fall: 2, rise: 1}
safety: {fail_open_below: 0%%}
services: {www.example.test: {check: "tcp://{}:%d", endpoints: [127.0.0.1, 127.0.0.2, 127.0.0.3]}}`, port)
	})
	var secondaries []*peers.NameServer
	for i, kind := range peers.Secondaries() {
		secondaries = append(secondaries, peers.StartSecondary(t, kind, peers.Secondary{Stub: signedPrimaries(c), Port: ports[i]}))
	}
	serials, bySerial := map[*nodetest.Node]uint32{}, map[uint32][]string{}
	dump := func(m *nodetest.Node) (zone []string) {
		records := peers.Transfer(t, inside(m).dns.Addrs()[0].String(), transferredZone)
		for _, rr := range records {
			zone = append(zone, strings.ReplaceAll(rr.String(), "\t", " "))
		}
		slices.Sort(zone)
		serial := records[0].(*dns.SOA).Serial
		if other := bySerial[serial]; serial < serials[m] || other != nil && !slices.Equal(zone, other) {
			t.Fatalf("%s has serial %d after %d:\n%q\nknown for this serial:\n%q", m.Name, serial, serials[m], zone, other)
		}
		serials[m], bySerial[serial] = serial, zone
		return zone
	}
	agree := func(text string, times int) {
		t.Helper()
		var zones [][]string
		testhelp.Until(t, fmt.Sprintf("all have the same zone, with %d times %q", times, text), func() bool {
			zones = nil
			for _, m := range c.Nodes {
				if m.IsRunning() {
					zones = append(zones, dump(m))
				}
			}
			return strings.Count(fmt.Sprint(zones[0]), text) == times && len(slices.CompactFunc(zones, slices.Equal)) == 1 &&
				!slices.ContainsFunc(secondaries, func(s *peers.NameServer) bool { return !s.Has(transferredZone, zones[0]) })
		})
		peers.VerifyZone(t, transferredZone, zones[0])
	}
	edited := c.AwaitFollower()
	notes.Store(edited.Index, "new")
	if err := inside(edited).reload(t.Context(), "a test"); err != nil {
		t.Fatal(err)
	}
	agree(`"new"`, 1)
	endpoints[0].Close()
	agree("IN A ", 2)
	c.AwaitLeader().End()
	endpoints[1].Close()
	agree("IN A ", 1)
}

func TestLostNotifyIsReportedAndRepeated(t *testing.T) {
	testhelp.Full(t)
	t.Parallel()
	port, key, note := peers.FreePort(t), peers.KeyFile(t), "old"
	network := peers.NewProxy(t, fmt.Sprint("127.0.0.1:", port))
	network.Set(func(p peers.Packet) [][]byte {
		if p.Wire[2]>>3&0xf == dns.OpcodeNotify {
			return nil
		}
		return peers.Pass(p)
	})
	c := nodetest.StartInRealTime(t, 1, func(int) string { return oneService + transferConfig(0, key, note, network.Addr()) })
	m, secondary := c.Nodes[0], peers.StartSecondary(t, peers.Knot, peers.Secondary{Stub: signedPrimaries(c), Port: port})
	note = "new"
	if err := inside(m).reload(t.Context(), "a test"); err != nil {
		t.Fatal(err)
	}
	named := func() bool {
		return slices.ContainsFunc(inside(m).api.Reader.View().Findings(), func(f status.Finding) bool {
			return strings.Contains(f.Complete().Text, network.Addr()+" stays at serial") && f.Complete().Next == "rota propagation www.example.test"
		})
	}
	testhelp.Until(t, "the status names the secondary", named)
	serial := m.State().ZoneSerial(transferredZone)
	if got := inside(m).dnsWatch.Lagging(transferredZone, serial); !slices.Equal(got, []string{network.Addr()}) {
		t.Errorf("a new key would wait for %q", got)
	}
	if a := inside(m).dnsWatch.Agreement("www.example.test."); a.Agreeing == a.Servers {
		t.Errorf("all are in sync: %+v", a)
	}
	if p, err := inside(m).dnsWatch.Propagation(t.Context(), "www.example.test.", ""); err != nil || !strings.Contains(fmt.Sprint(p[0].Findings), "stuck-secondary") {
		t.Errorf("the propagation: %+v, %v", p, err)
	}
	network.Set(peers.Pass)
	testhelp.Until(t, "it has the edit", func() bool {
		return !named() && inside(m).dnsWatch.Lagging(transferredZone, serial) == nil && slices.Contains(secondary.Lookup(transferredZone, dns.TypeTXT), `"new"`)
	})
}
