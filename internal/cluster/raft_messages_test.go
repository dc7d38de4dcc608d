package cluster

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/state"
)

// These messages would make raft panic, or accept a wrong sender.
func TestInvalidRaftMessages(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		l, f := m.leader(), m.follower()
		outsider := m.net.Transport("outsider")
		defer outsider.Close()
		header := raft.RPCHeader{ProtocolVersion: 3, ID: []byte(l.id.Node), Addr: []byte(l.name)}
		to := raft.ServerAddress(f.name)
		if err := outsider.InstallSnapshot("", to, &raft.InstallSnapshotRequest{
			RPCHeader: header, SnapshotVersion: 1, Term: l.Status().Term, Configuration: []byte("nope"),
		}, &raft.InstallSnapshotResponse{}, strings.NewReader("")); err == nil {
			t.Error("a snapshot with a broken configuration was taken")
		}
		if err := outsider.AppendEntries("", to, &raft.AppendEntriesRequest{
			RPCHeader: header, Term: l.Status().Term, Entries: []*raft.Log{{Type: raft.LogConfiguration, Data: []byte("nope")}},
		}, &raft.AppendEntriesResponse{}); err == nil {
			t.Error("a broken configuration was taken")
		}
		header.ID, header.Addr = []byte(f.id.Node), []byte("outsider")
		if err := outsider.RequestVote("", to, &raft.RequestVoteRequest{RPCHeader: header, Term: 1 << 40}, &raft.RequestVoteResponse{}); !strings.Contains(fmt.Sprint(err), "copied") {
			t.Errorf("its own id: %v", err)
		}
		term := l.Status().Term
		time.Sleep(10 * time.Second)
		if m.leader() != l || l.Status().Term != term {
			t.Error("the pokes had an effect")
		}
	}, "a", "b", "c")
}

// The first heartbeat of a new leader arrives while the disk hangs, and that leader dies. When the disk answers again,
// the node must vote for another one.
func TestVotesAfterDiskHungDuringNewTerm(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		disks := startOnSlowDisks(m, "a", "b", "c")
		a, b, c := m.nodes["a"], m.nodes["b"], m.nodes["c"]
		term := c.Status().Term
		m.net.Partition([]string{"c"}, []string{"a", "b"})
		disks["c"].takes.Store(-1)
		peer := m.net.Transport("peer")
		defer peer.Close()
		_ = peer.AppendEntries("", "c", &raft.AppendEntriesRequest{
			RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte(b.id.Node), Addr: []byte("b")}, Term: term + 1,
		}, &raft.AppendEntriesResponse{})
		time.Sleep(2 * c.timing.Heartbeat)
		disks["c"].takes.Store(0)
		close(disks["c"].free)
		time.Sleep(time.Minute)
		var vote raft.RequestPreVoteResponse
		if err := peer.RequestPreVote("", "c", &raft.RequestPreVoteRequest{
			RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte(a.id.Node), Addr: []byte("a")}, Term: term + 2, LastLogIndex: 1000, LastLogTerm: term + 1,
		}, &vote); err != nil || !vote.Granted {
			t.Errorf("c does not vote: %+v, %v; it says %+v", vote, err, c.Status())
		}
	}, "a", "b", "c")
}

// raft itself would tell the followers only after Timing.Commit.
func TestFollowersLearnOfCommitsAtOnce(t *testing.T) {
	for _, nodes := range [][]string{{"a", "b"}, {"a", "b", "c", "d", "e"}} {
		runCluster(t, func(m *testCluster) {
			for range 5 {
				time.Sleep(time.Second)
				e, err := m.leader().Append(m.Context(), state.Event{Kind: state.EventTick})
				if err != nil {
					m.Fatal(err)
				}
				time.Sleep(50 * time.Millisecond)
				for _, name := range nodes {
					if got := m.nodes[name].State().Index(); got < e.Index {
						m.Errorf("50 ms after the commit of event %d, %s has only event %d", e.Index, name, got)
					}
				}
			}
		}, nodes...)
	}
}

// The follower has missed a single event, so no later event makes raft send again.
func TestReturningFollowerGetsEventAtOnce(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		for range 5 {
			follower := m.follower()
			m.net.Partition([]string{follower.name}, []string{"a", "b", "c"})
			e, err := m.leader().Append(m.Context(), state.Event{Kind: state.EventTick})
			if err != nil {
				m.Fatal(err)
			}
			time.Sleep(time.Second)
			m.net.RepairAll()
			for repaired := time.Now(); follower.consensus.transport.leaderHeard().Before(repaired); {
				time.Sleep(time.Millisecond)
			}
			time.Sleep(200 * time.Millisecond)
			if got := follower.State().Index(); got < e.Index {
				m.Errorf("200 ms after the first heartbeat, the follower has event %d instead of %d", got, e.Index)
			}
			m.settle()
		}
	}, "a", "b", "c")
}

// L10: a node with a copied disk is refused and named, at its own address or another one.
func TestDuplicateID(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		m.settle()
		f := m.follower()
		m.stop(f.name)
		if err := os.CopyFS(m.dirs["spare"], os.DirFS(m.dirs[f.name])); err != nil {
			t.Fatal(err)
		}
		m.start(f.name)
		l := m.leader()
		m.settle()
		twin, err := m.open("spare", func(o *Options) { o.Node = f.name })
		if err != nil {
			t.Fatal(err)
		}
		// Without a leader, the copy might get votes for an id that already has one.
		m.stop(l.name)
		next := m.leader()
		time.Sleep(time.Minute)
		if twin.consensus.raft.Load().State() == raft.Leader || m.leader() != next {
			t.Error("the copy took part")
		}
		named := false
		for _, n := range m.nodes {
			for _, x := range n.Status().Trouble {
				named = named || strings.Contains(x, "copied") && strings.Contains(x, f.id.Node)
			}
		}
		if !named {
			t.Error("nobody says that there is a copy")
		}
		mustClose(t, twin)
		time.Sleep(2 * time.Minute)
		for _, n := range m.nodes {
			if ts := n.Status().Trouble; len(ts) != 0 {
				t.Errorf("the copy is gone, and %s still says %v", n.name, ts)
			}
		}
	}, "a", "b", "c")
}
