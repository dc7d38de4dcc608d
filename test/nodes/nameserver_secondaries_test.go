package nodes

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A record that is edited on one node is answered by all under one serial, which neither a restart nor a copy of the file changes.
func TestOneSerialOneZone(t *testing.T) {
	nodetest.OnLoopbackAndInRealTime(t, func(t *testing.T, c *nodetest.Cluster) {
		var notes sync.Map // by node
		c.Begin(2, func(i int) string {
			note, _ := notes.LoadOrStore(i, "old")
			return nodetest.OneService + fmt.Sprintf("publish: {}\ndns: {listen: '127.0.0.1:0', zones: {example.test: {ns: ns.example.net, records: '@ TXT %s'}}}", note)
		})
		first, second := c.Nodes[0], c.Nodes[1]
		inState := func() string { return fmt.Sprint(first.State().ZoneSerial("example.test.")) }
		agree := func(note string) string {
			t.Helper()
			testhelp.Until(t, "all answer "+note+" with the serial of the state", func() bool {
				return !slices.ContainsFunc(c.Nodes, func(m *nodetest.Node) bool {
					return first.State().Revision().Zones().Of(m.Status().NodeID) == nil ||
						nodetest.ServedField(m, dns.TypeTXT, 1) != note || nodetest.ServedField(m, dns.TypeSOA, 3) != inState()
				})
			})
			return inState()
		}
		edit := func(m *nodetest.Node) {
			t.Helper()
			notes.Store(m.Index, "new")
			if err := m.Reload(); err != nil {
				t.Fatal(err)
			}
		}
		before := agree("old")
		edit(first)
		edited := agree("new")
		second.End()
		second.Start()
		restarted := agree("new")
		edit(second)
		if copied := agree("new"); edited <= before || restarted != edited || copied != edited {
			t.Errorf("serial %s, after the edit %s, after the restart %s, after the copy %s", before, edited, restarted, copied)
		}
	})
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
		return nodetest.TransferConfig(nodePorts[i], key, note.(string), notify...) + fmt.Sprintf(`defaults: {interval: 1s, timeout: 1s, fall: 2, rise: 1}
safety: {fail_open_below: 0%%}
services: {www.example.test: {check: "tcp://{}:%d", endpoints: [127.0.0.1, 127.0.0.2, 127.0.0.3]}}`, port)
	})
	var secondaries []*peers.NameServer
	for i, kind := range peers.Secondaries() {
		secondaries = append(secondaries, peers.StartSecondary(t, kind, peers.Secondary{Stub: nodetest.SignedPrimaries(c), Port: ports[i]}))
	}
	serials, bySerial := map[*nodetest.Node]uint32{}, map[uint32][]string{}
	dump := func(m *nodetest.Node) (zone []string) {
		records := peers.Transfer(t, m.NameServerAddress(), nodetest.TransferredZone)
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
				!slices.ContainsFunc(secondaries, func(s *peers.NameServer) bool { return !s.Has(nodetest.TransferredZone, zones[0]) })
		})
		peers.VerifyZone(t, nodetest.TransferredZone, zones[0])
	}
	edited := c.AwaitFollower()
	notes.Store(edited.Index, "new")
	if err := edited.Reload(); err != nil {
		t.Fatal(err)
	}
	agree(`"new"`, 1)
	endpoints[0].Close()
	agree("IN A ", 2)
	c.AwaitLeader().End()
	endpoints[1].Close()
	agree("IN A ", 1)
}
