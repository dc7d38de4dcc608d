package cluster

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestJoin(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "x")
	if _, err := ReadIdentity(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("nobody's directory: %v", err)
	}
	if err := Join(dir, Identity{Cluster: "c"}); err == nil {
		t.Error("joined as nobody")
	}
	want := Identity{"c", NewID(), "x"}
	if err := Join(dir, want); err != nil {
		t.Fatal(err)
	}
	if got, err := ReadIdentity(dir); err != nil || got != want {
		t.Errorf("%+v, %v", got, err)
	}
	if err := Join(dir, want); err == nil || !strings.Contains(err.Error(), "empty") {
		t.Errorf("joined twice: %v", err)
	}
}

// A new node beside a dead voter gets no vote, so that the cluster continues if the new node fails, too. It gets one
// when the dead voter was removed or is back.
func TestNewVoterBesideDeadVoter(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		m.stop("c")
		time.Sleep(10 * time.Second)
		l := m.leader()
		n := m.start("spare")
		x := Member{ID: n.id.Node, Name: "spare", Address: "spare"}
		for range 2 { // it asks again and again
			if err := l.Membership.AddJoiningVoter(t.Context(), x); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Second)
			if n.Status().Voter {
				t.Fatal("it has a vote beside a dead voter")
			}
		}
		m.stop("spare")
		mustAppend(t, m.leader(), state.Event{Kind: state.EventTick})
		n = m.start("spare")
		m.start("c")
		l = m.leader()
		time.Sleep(10 * time.Second)
		if err := l.Membership.AddJoiningVoter(t.Context(), x); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // it hears of it
		if !n.Status().Voter {
			t.Error("every voter answers, and it still has no vote")
		}
	}, "a", "b", "c")
}

// With two voters both are needed for a majority, so the second one must be reachable for a moment first.
func TestSecondVoterWaits(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		l := m.leader()
		n := m.start("spare")
		begun := time.Now()
		if err := l.Membership.AddJoiningVoter(t.Context(), Member{ID: n.id.Node, Name: "spare", Address: "spare"}); err != nil {
			t.Fatal(err)
		}
		took := time.Since(begun)
		time.Sleep(time.Second) // it hears of it
		if !n.Status().Voter || took < minJoinTime {
			t.Errorf("a vote after %v: %v", took, n.Status().Voter)
		}
	}, "a")
}

// A voter that has just died may not be noticed yet. A new node gets no vote then, even if it has been a member for
// long.
func TestNewVoterBesideVoterThatJustDied(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		for _, stayed := range []bool{false, true} {
			l, n := m.leader(), m.nodes["spare"]
			if n == nil {
				n = m.start("spare")
			}
			x := Member{ID: n.id.Node, Name: "spare", Address: "spare"}
			victim := "c"
			if l.name == victim {
				victim = "b"
			}
			m.kill(victim)
			if err := l.Membership.AddJoiningVoter(t.Context(), x); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			if n.Status().Voter {
				t.Fatalf("it has a vote beside a voter that died before it asked; stayed: %v", stayed)
			}
			m.start(victim)
			m.leader()
			time.Sleep(10 * time.Second)
		}
	}, "a", "b", "c")
}

// Only votes that make the majority larger have to wait: a cluster grows to three nodes within seconds.
func TestClusterGrowsWithinSeconds(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		for _, c := range []struct {
			name        string
			least, most time.Duration
		}{{"spare", 0, time.Second}, {"other", minJoinTime, minJoinTime + time.Second}} {
			n := m.start(c.name)
			begun := time.Now()
			if err := m.nodes["a"].Membership.AddJoiningVoter(t.Context(), Member{ID: n.id.Node, Name: c.name, Address: c.name}); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(begun); took < c.least || took > c.most {
				t.Errorf("%s has its vote after %v, want %v to %v", c.name, took, c.least, c.most)
			}
		}
	}, "a", "b")
}

// L9: a node joins a cluster whose log begins after a snapshot, is not current until it has caught up, and restarts.
func TestNewNode(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		l := m.leader()
		mustAppend(t, l, state.Event{Kind: state.EventSpec, Spec: spec(50, 2)})
		for i := range 300 {
			mustAppend(t, l, drainEvent(i, l.State()))
		}
		c := l.consensus.raft.Load().ReloadableConfig()
		c.TrailingLogs = 10
		if err := errors.Join(l.consensus.raft.Load().ReloadConfig(c), l.consensus.raft.Load().Snapshot().Error()); err != nil {
			t.Fatal(err)
		}
		n := m.start("spare")
		if s := n.Status(); s.Healthy || s.Voters != 0 || s.Removed || s.StaleSince.IsZero() {
			t.Errorf("a node that nobody knows says %+v", s)
		}
		if _, err := n.Append(t.Context(), state.Event{Kind: state.EventTick}); !errors.Is(err, ErrNoLeader) {
			t.Errorf("Append there: %v", err)
		}
		if err := l.Membership.AddNonvoter(t.Context(), Member{ID: n.id.Node, Name: "spare", Address: "spare"}); err != nil {
			t.Fatal(err)
		}
		m.settle()
		if s := n.Status(); !s.Healthy || s.Voters != 1 || s.Voter || s.Behind != 0 {
			t.Errorf("caught up, it says %+v", s)
		}
		mustAppend(t, n, drainEvent(301, n.State()))
		// Entries are missing in its log where the snapshot was installed.
		for range 2 {
			m.settle()
			<-n.CaughtUp()
			want := n.State()
			m.stop("spare")
			n = m.start("spare")
			if n.State().Index() < want.Index() {
				t.Fatalf("restarted at event %d, want %d", n.State().Index(), want.Index())
			}
			if n.id.Joining {
				t.Error("it still counts as never fed, so a lost log would not be seen")
			}
			m.settle()
		}
		if err := l.Membership.Promote(t.Context(), n.id.Node); err != nil {
			t.Error(err)
		}
		if got := names(m.leader().Members()); got != "a spare" {
			t.Errorf("members %s", got)
		}
	}, "a")
}

// A node that joins receives the history before it reports that its state is current, also if it is stopped meanwhile.
// After that it reports it at once at each start, with or without other nodes.
func TestCaughtUp(t *testing.T) {
	testhelp.Long(t)
	runCluster(t, func(m *testCluster) {
		t := m.T
		l := m.leader()
		mustAppend(t, l, state.Event{Kind: state.EventSpec, Spec: spec(50, 2)})
		for i := range 999 {
			mustAppend(t, l, drainEvent(i, l.State()))
		}
		last := mustAppend(t, l, drainEvent(999, l.State())).Index
		arrived := func(n *Node) bool {
			select {
			case <-n.CaughtUp():
				return true
			default:
				return false
			}
		}
		if !arrived(l) {
			t.Error("who leads has not arrived")
		}
		n := m.start("spare")
		time.Sleep(time.Minute)
		if arrived(n) {
			t.Error("it has arrived where nobody took it in")
		}
		m.net.SetQuality(200*time.Millisecond, 0)
		if err := l.Membership.AddNonvoter(t.Context(), Member{ID: n.id.Node, Name: "spare", Address: "spare"}); err != nil {
			t.Fatal(err)
		}
		for n.State().Index() == 0 {
			time.Sleep(time.Millisecond)
		}
		time.Sleep(5 * time.Millisecond) // for its state file
		m.net.Partition([]string{"a"}, []string{"spare"})
		m.stop("spare")
		n = m.start("spare")
		if got := n.State().Index(); got == 0 || got >= last {
			t.Fatalf("it has event %d of %d; the test wants it in the middle", got, last)
		}
		time.Sleep(time.Minute)
		if arrived(n) {
			t.Error("it has arrived with half of the history")
		}
		m.net.RepairAll()
		m.net.SetQuality(200*time.Millisecond, 0)
		for seen := n.State().Index(); !arrived(n); seen = n.State().Index() {
			if seen >= last+100 {
				t.Fatal("it never arrives")
			}
			time.Sleep(time.Millisecond)
		}
		if got := n.State().Index(); got < last {
			t.Errorf("arrived at event %d of %d", got, last)
		}
		time.Sleep(5 * time.Second)
		m.net.Partition([]string{"a"}, []string{"spare"})
		m.stop("spare")
		if n = m.start("spare"); !arrived(n) {
			t.Error("what it has on disk is not served")
		}
	}, "a")
}

// A node has not joined until its state and its identity file are on the disk. It reports which of them cannot be
// written.
func TestCaughtUpIsStored(t *testing.T) {
	for file, blocked := range map[string][]string{
		stateFile:    {stateFile, previousFile}, // otherwise the obstacle would be renamed to previousFile
		identityFile: {identityFile},            // the state may be saved twice, which needs previousFile
	} {
		t.Run(file, func(t *testing.T) {
			runCluster(t, func(m *testCluster) {
				t := m.T
				l := m.leader()
				mustAppend(t, l, state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
				n := m.start("spare")
				dir := m.dirs["spare"]
				unblock := blockFiles(t, dir, blocked...)
				if err := l.Membership.AddNonvoter(t.Context(), Member{ID: n.id.Node, Name: "spare", Address: "spare"}); err != nil {
					t.Fatal(err)
				}
				<-n.CaughtUp()
				time.Sleep(time.Minute)
				if s := n.Status(); len(s.Trouble) != 1 || !strings.Contains(s.Trouble[0], "file cannot be written") {
					t.Errorf("status %+v", s)
				}
				if err := n.Close(); err == nil {
					t.Error("it closes as if all were on disk")
				}
				unblock()
				if id, err := readIdentity(dir); err != nil || !id.Joining {
					t.Errorf("identity %+v, %v", id, err)
				}
				n = m.start("spare")
				<-n.CaughtUp()
				m.stop("spare")
				if id, err := readIdentity(dir); err != nil || id.Joining {
					t.Errorf("afterwards: identity %+v, %v", id, err)
				}
			}, "a")
		})
	}
}
