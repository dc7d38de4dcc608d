package cluster

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/files"
)

func TestRestart(t *testing.T) {
	dir := t.TempDir()
	n := mustOpen(t, dir)
	if n.State().ServiceList().Len() != 0 { // its index may have grown already: it elects itself at once
		t.Fatal("a new node has services")
	}
	waitForLeader(t, n)
	id := n.Status().Cluster
	mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
	for i := range 5 {
		mustAppend(t, n, drainEvent(i, n.State()))
	}
	if _, err := n.Append(t.Context(), state.Event{Kind: "nonsense"}); err == nil || !strings.Contains(err.Error(), "kind") {
		t.Fatalf("an event of no kind: %v", err)
	}
	want, records := n.State(), n.Records(0, 0)
	mustClose(t, n)
	for _, lost := range []string{"", stateFile, stateFile + " " + previousFile} {
		for _, f := range strings.Fields(lost) {
			if err := os.Remove(filepath.Join(dir, f)); err != nil {
				t.Fatal(err)
			}
		}
		n = mustOpen(t, dir) // no election has been waited for
		got := n.State()
		if got.Index() < want.Index() {
			t.Fatalf("without %q: index %d, want at least %d", lost, got.Index(), want.Index())
		}
		old := n.Records(0, 0)
		if len(old) < len(records) {
			t.Fatalf("without %q: %d records, want %d", lost, len(old), len(records))
		}
		if d := cmp.Diff(records, old[:len(records)], cmp.Comparer(func(a, b netip.Addr) bool { return a == b })); d != "" {
			t.Fatalf("without %q: records differ (-want +got):\n%s", lost, d)
		}
		waitForLeader(t, n)
		if n.Status().Cluster != id {
			t.Fatal("the cluster id changed")
		}
		mustClose(t, n)
	}
	// After a restart the state is the same.
	n = mustOpen(t, dir)
	waitForLeader(t, n)
	want = n.State()
	mustClose(t, n)
	wantEqual(t, want, n.State())
	s, err := loadState(filepath.Join(dir, stateFile), state.ServiceList{})
	if err != nil {
		t.Fatal(err)
	}
	wantEqual(t, want, s.state)
}

// On a disk that takes almost a second for each write, a single node needs only one election.
func TestLeaderWithSlowDisk(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		n := mustOpen(t, dir)
		waitForLeader(t, n)
		for range 10 {
			term := n.Status().Term
			mustClose(t, n)
			var err error
			n, err = Open(Options{Dir: dir, Node: "a", Disk: func(s store) store {
				slow := &slowStore{store: s}
				slow.takes.Store(int64(900 * time.Millisecond))
				return slow
			}})
			if err != nil {
				t.Fatal(err)
			}
			waitForLeader(t, n)
			if now := n.Status().Term; now != term+1 {
				t.Errorf("%d elections", now-term)
			}
		}
		mustClose(t, n)
	})
}

func TestLeaderSoon(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		n := mustOpen(t, dir)
		waitForLeader(t, n)
		if took := time.Since(begun); took > 100*time.Millisecond {
			t.Errorf("leading after %v", took)
		}
		if s := n.Status(); !s.Healthy || !s.Leading || s.Raft != "leader" || s.Voters != 1 || s.LastContact != 0 || s.Leader != "a" {
			t.Errorf("status %+v", s)
		}
		if err := n.VerifyLeader(t.Context(), n.Status().Term); err != nil {
			t.Errorf("Confirm: %v", err)
		}
		mustClose(t, n)
		if err := n.VerifyLeader(t.Context(), n.Status().Term); !errors.Is(err, ErrClosed) {
			t.Errorf("Confirm after Close: %v", err)
		}
		if _, err := n.Append(t.Context(), state.Event{Kind: state.EventTick}); !errors.Is(err, ErrClosed) {
			t.Errorf("Append after Close: %v", err)
		}
		if n.State() == nil || n.Status().Raft != "shutdown" {
			t.Error("a closed node does not answer")
		}
	})
}

// L11 and L10: bootstrap does nothing on a node that belongs to a cluster, and a node of another cluster is refused.
func TestBootstrap(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		on := func(o *Options) { o.Network.Bootstrap = true }
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		want := m.settle()
		for _, x := range []string{"a", "b", "c"} { // the flag is left on for ever, on every node
			m.stop(x)
			m.start(x, on)
		}
		if s := m.settle(); s.Index() < want.Index() || len(s.ServiceList().Services()) != 3 || len(m.leader().Members()) != 3 {
			t.Error("bootstrap with a state began something new")
		}
		// A node with its own new cluster cannot join this one.
		other, err := m.open("other", on, func(o *Options) { o.Network.Cluster = "" })
		if err != nil {
			t.Fatal(err)
		}
		waitForLeader(t, other)
		if other.id.Cluster == m.cluster {
			t.Fatal("two clusters with one id")
		}
		mustClose(t, other)
		if _, err := m.open("other"); !errors.Is(err, ErrOtherCluster) {
			t.Errorf("a directory of another cluster: %v", err)
		}
		if _, err := m.open("spare", func(o *Options) { o.Network.Cluster = "" }); err == nil || !strings.Contains(err.Error(), "rota cluster join") {
			t.Errorf("an empty directory of nobody: %v", err)
		}
		// A snapshot of another cluster is refused.
		f := m.follower()
		stray := f.fsm.storedState(view{state: f.State(), term: 1})
		stray.header.Cluster = "stray"
		path := filepath.Join(m.dirs["spare"], "stray")
		if err := errors.Join(os.MkdirAll(m.dirs["spare"], 0o700), files.WriteFunc(path, 0o600, stray.write)); err != nil {
			t.Fatal(err)
		}
		r, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := f.fsm.Restore(r); !errors.Is(err, ErrOtherCluster) {
			t.Errorf("a snapshot of another cluster: %v", err)
		}
		_ = r.Close()
		// A member of a cluster does not start without a Network.
		m.stop(f.name)
		if _, err := Open(Options{Dir: m.dirs[f.name], Node: f.name}); err == nil || !strings.Contains(err.Error(), "election: raft") {
			t.Errorf("one of many, alone: %v", err)
		}
	}, "a", "b", "c")
}
