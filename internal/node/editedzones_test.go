package node

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// servedField returns a field of a record at the apex of example.test, or "" without an answer.
func servedField(m *nodetest.Node, qtype uint16, field int) string {
	in, err := m.Query(new(dns.Msg).SetQuestion("example.test.", qtype))
	if err != nil || len(in.Answer) == 0 {
		return ""
	}
	return dns.Field(in.Answer[0], field)
}

// A record that is edited on one node is answered by all under one serial, which neither a restart nor a copy of the file changes.
func TestOneSerialOneZone(t *testing.T) {
	nodetest.OnLoopbackAndInRealTime(t, func(t *testing.T, c *nodetest.Cluster) {
		var notes sync.Map // by node
		c.Begin(2, func(i int) string {
			note, _ := notes.LoadOrStore(i, "old")
			return oneService + fmt.Sprintf("publish: {}\ndns: {listen: '127.0.0.1:0', zones: {example.test: {ns: ns.example.net, records: '@ TXT %s'}}}", note)
		})
		first, second := c.Nodes[0], c.Nodes[1]
		inState := func() string { return fmt.Sprint(first.State().ZoneSerial("example.test.")) }
		agree := func(note string) string {
			t.Helper()
			testhelp.Until(t, "all answer "+note+" with the serial of the state", func() bool {
				return !slices.ContainsFunc(c.Nodes, func(m *nodetest.Node) bool {
					return first.State().Revision().Zones().Of(inside(m).own.Load().raft.ID()) == nil ||
						servedField(m, dns.TypeTXT, 1) != note || servedField(m, dns.TypeSOA, 3) != inState()
				})
			})
			return inState()
		}
		edit := func(m *nodetest.Node) {
			t.Helper()
			notes.Store(m.Index, "new")
			if err := inside(m).reload(t.Context(), "a test"); err != nil {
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

// Neither the ConfigMap of a Lease nor the list of events gets large by static records.
func TestLargeZonesAreLeftOut(t *testing.T) {
	raft, err := cluster.Open(cluster.Options{Dir: t.TempDir(), Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	defer raft.Close()
	testhelp.Until(t, "the node leads", func() bool { return raft.State().Revision().KnowsZones() })
	zones := []rota.StaticZone{{Name: "large.test.", Hash: "1", Records: make([]byte, 200<<10)}, {Name: "small.test.", Hash: "2", Records: []byte{1}}}
	e, err := raft.Append(t.Context(), state.Event{Kind: state.EventSpec, Zones: &state.NodeZones{Zones: zones}})
	if err != nil {
		t.Fatal(err)
	}
	if z := raft.Records(e.Index-1, 0)[0].Event.Zones.Zones[0]; z.Records != nil {
		t.Error("the list of events has static records")
	}
	var b bytes.Buffer
	if err := raft.WriteState(&b, cluster.DetailAll); err != nil {
		t.Fatal(err)
	}
	st, _, err := cluster.ReadState(&b, state.ServiceList{})
	if err != nil {
		t.Fatal(err)
	}
	if got := st.Revision().Zones(); len(got) != 2 || got[0].Records != nil || got[1].Records == nil {
		t.Error("want both zones, and the records of only the small one")
	}
}
