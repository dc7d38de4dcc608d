package node

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func saysFileDiffers(m *nodetest.Node) bool {
	return slices.ContainsFunc(m.Troubles(), func(t rota.Trouble) bool { return t.Kind == "config_differs" })
}

// Neither a reload, nor a restart, nor an election brings an older file back.
func TestOnlyEditedFileIsApplied(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.BeginThree(c)
		edited, other := c.Nodes[1], c.Nodes[2]
		nodetest.WriteAndReload(edited, withEndpoints(3))
		expectEndpoints(c, 3)
		for _, m := range c.Nodes {
			if err := m.Reload(); err != nil {
				t.Fatal(err)
			}
			if got := saysFileDiffers(m); got != (m != edited) {
				t.Errorf("%s says that its file differs: %v", m.Name, got)
			}
		}
		expectEndpoints(c, 3)
		other.End()
		other.Start()
		expectEndpoints(c, 3)
		transferTo(c, other)
		expectEndpoints(c, 3)
	})
}

func TestFileEditedWhileNodeWasStopped(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.BeginThree(c)
		expectEndpoints(c, 2)
		m := c.AwaitFollower()
		m.End()
		m.SetText(withEndpoints(4))
		m.Start()
		expectEndpoints(c, 4)
		nodetest.WriteAndReload(c.AwaitLeader(), withEndpoints(3))
		m.End()
		m.Start() // its edit counts only once
		expectEndpoints(c, 3)
	})
}

func TestDamagedMarkOfFileIsNoEdit(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.BeginThree(c)
		m := c.AwaitFollower()
		m.End()
		m.SetText(withEndpoints(1))
		if err := os.WriteFile(filepath.Join(m.Dir, membership.ConfigMarkFile), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		m.Start()
		expectEndpoints(c, 2)
		m.End()
		m.SetText(withEndpoints(3))
		m.Start() // the mark was repaired
		expectEndpoints(c, 3)
	})
}

func TestFileOfNewNodeIsNotApplied(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.BeginThree(c)
		m := c.Add()
		m.SetText(withEndpoints(1))
		c.Admit(m)
		expectEndpoints(c, 2)
		if !saysFileDiffers(m) {
			t.Error("it does not say that its file is another one")
		}
	})
}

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

func TestAccessChangesWhileAnEditWaits(t *testing.T) {
	nodetest.InModes(t, "two", nodetest.FaultsText, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		n := inside(last)
		c.Leader().Room.Store(nodetest.DiskHangs)
		defer c.Leader().Room.Store(0)
		last.EditFile(nodetest.FirstEdited, "192.0.2.77")
		last.Process().HangUp()
		time.Sleep(100 * time.Millisecond)
		// Each node of these tests has the same api block, so the reading is changed.
		n.file.Between(func() {
			read := n.Load
			n.Load = func() (*config.Config, error) {
				cfg, err := read()
				cfg.API.AnonymousRead = !cfg.API.AnonymousRead
				return cfg, err
			}
		})
		was := n.current.config().API.AnonymousRead
		last.Process().HangUp()
		time.Sleep(100 * time.Millisecond)
		if now := n.current.Load(); now.cfg.API.AnonymousRead == was || now.file.EditWaitsSince.IsZero() {
			t.Errorf("the access is unchanged, or no edit waits: %+v", now.file)
		}
	})
}

// A cluster whose services are all discovered has no services of a file, so each new leader applies its file.
func TestLeaderOfDiscoveredServicesStartsAtOnce(t *testing.T) {
	zone, _, _ := strings.Cut(nodetest.FaultsText, "services:")
	nodetest.InModes(t, "three", "discover: ["+nodetest.TargetsBlock(t, "192.0.2.8")+"]\n"+zone, func(t *testing.T, c *nodetest.Cluster, _ *nodetest.Node) {
		first := c.Leader()
		first.EditFile("discover:", "vantage: {quorum: all}\ndiscover:")
		c.Must(first.Reload())
		next := inside(first.Others()[0])
		term, end := context.WithCancel(t.Context())
		defer end()
		began := time.Now()
		if next.file.BeginTerm(term); time.Since(began) > time.Second {
			t.Errorf("the term has waited %v for the file", time.Since(began))
		}
	})
}
