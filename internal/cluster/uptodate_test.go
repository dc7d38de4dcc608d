package cluster

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/state"
)

// After its disk hung or it was disconnected, a node gets heartbeats some seconds before it gets the missing entries.
// Until then it is not healthy.
func TestFollowerIsOutdatedUntilItHasTheLog(t *testing.T) {
	for name, away := range map[string]func(m *testCluster, d *slowStore, f *Node) (back func()){
		"its disk hung": func(_ *testCluster, d *slowStore, _ *Node) func() {
			d.takes.Store(-1)
			return func() {
				d.takes.Store(0)
				close(d.free)
			}
		},
		"it was cut off": func(m *testCluster, _ *slowStore, f *Node) func() {
			m.net.Partition([]string{f.name}, []string{"a", "b", "c"})
			return m.net.RepairAll
		},
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, func(m *testCluster) {
				t := m.T
				mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
				disks := startOnSlowDisks(m, "a", "b", "c")
				a, c := m.nodes["a"], m.nodes["c"]
				back := away(m, disks["c"], c)
				for i := range 20 {
					mustAppend(t, a, drainEvent(i, a.State()))
					time.Sleep(time.Second)
				}
				back()
				for last := a.State().Index(); c.State().Index() < last; time.Sleep(time.Millisecond) {
					if s := c.Status(); s.Healthy {
						t.Fatalf("it lacks events up to %d and says %+v", last, s)
					}
				}
				time.Sleep(time.Second)
				if s := c.Status(); !s.Healthy {
					t.Errorf("it lacks nothing and says %+v", s)
				}
			}, "a", "b", "c")
		})
	}
}

// A new leader does not know what is committed until an entry of its term is. Until then its followers are not healthy,
// and a joining node has not caught up.
func TestFollowerOfNewLeaderIsOutdated(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		disks := map[string]*failingStore{"d": {}, "e": {}}
		for x, d := range disks {
			m.stop(x)
			m.through[x] = func(s store) store { d.store = s; return d }
			m.start(x)
		}
		m.settle()
		a, n := m.nodes["a"], m.start("spare")
		m.net.Partition([]string{"spare"}, []string{"a"})
		if err := a.Membership.AddNonvoter(t.Context(), Member{ID: n.id.Node, Name: "spare", Address: "spare"}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		for _, d := range disks {
			d.full.Store(true)
		}
		last := mustAppend(t, a, drainEvent(1, a.State())).Index
		m.kill("a")
		time.Sleep(decisionTime)
		for _, x := range []string{"b", "c"} {
			if s := m.nodes[x].Status(); s.Applied >= last || s.Healthy || s.StaleSince.IsZero() {
				t.Errorf("%s may lack event %d and says %+v", x, last, s)
			}
		}
		select {
		case <-n.CaughtUp():
			t.Errorf("a new node has arrived at event %d of %d", n.State().Index(), last)
		default:
		}
		for _, d := range disks {
			d.full.Store(false)
		}
		<-n.CaughtUp()
		if got := n.State().Index(); got < last {
			t.Errorf("a new node has arrived at event %d of %d", got, last)
		}
		time.Sleep(decisionTime)
		for _, x := range m.nodes {
			if s := x.Status(); !s.Healthy {
				t.Errorf("%s lacks nothing and says %+v", x.name, s)
			}
		}
	}, "a", "b", "c", "d", "e")
}

// A new leader is not healthy until an event was committed.
func TestNewLeaderIsNotHealthy(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		disks := startOnSlowDisks(m, "a", "b", "c")
		m.stop("a")
		for _, x := range []string{"b", "c"} { // slow enough to be seen
			disks[x].takes.Store(int64(300 * time.Millisecond))
		}
		seen := 0
		for led := false; !led; time.Sleep(10 * time.Millisecond) {
			for _, x := range m.nodes {
				s := x.Status()
				led = led || s.Leading
				if s.Leader == x.name && !s.Leading {
					seen++
					if s.Healthy || s.StaleSince.IsZero() {
						t.Fatalf("%s leads nobody yet and says %+v", x.name, s)
					}
				}
			}
		}
		if seen == 0 {
			t.Error("nothing was seen of the election")
		}
	}, "a", "b", "c")
}

// After two failed transfers a node can lead again.
func TestLeadsAgainAfterFailedTransfers(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		disks := startOnSlowDisks(m, "a", "b", "c")
		a, b := m.nodes["a"], m.nodes["b"]
		disks["b"].takes.Store(-1)
		mustAppend(t, a, drainEvent(0, a.State()))
		time.Sleep(20 * time.Second) // raft sends b nothing now for seconds at a time
		for range 3 {
			if err := a.Transfer(t.Context(), b.id.Node); err == nil {
				t.Fatal("b took over, and its disk hangs")
			}
		}
		m.net.Partition([]string{"a"}, []string{"b", "c"})
		for a.consensus.leading() {
			time.Sleep(100 * time.Millisecond)
		}
		m.net.RepairAll()
		disks["b"].takes.Store(0)
		close(disks["b"].free)
		for m.leader() != a {
			_ = m.leader().Transfer(t.Context(), a.id.Node)
			time.Sleep(time.Second)
		}
		ctx, cancel := context.WithTimeout(t.Context(), decisionTime)
		defer cancel()
		if _, err := a.AppendLocal(ctx, drainEvent(1, a.State())); err != nil {
			t.Errorf("it leads again, and takes nothing: %v", err)
		}
	}, "a", "b", "c")
}

// A node that has missed a change of the leader's address follows it and learns the address.
func TestFollowsLeaderWithNewAddress(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		a := m.nodes["a"]
		m.stop("b")
		m.stop("c")
		full := &failingStore{}
		full.full.Store(true)
		m.through["c"] = func(s store) store { full.store = s; return full }
		c := m.start("c") // and takes in nothing
		m.dirs["spare"] = m.dirs["b"]
		b := m.start("spare", func(o *Options) { o.Node = "b" })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for a.Membership.AddVoter(ctx, Member{ID: b.id.Node, Name: "b", Address: "spare"}) != nil {
			time.Sleep(time.Second)
		}
		for !b.consensus.leading() {
			_ = a.Transfer(ctx, b.id.Node)
			time.Sleep(time.Second)
		}
		full.full.Store(false)
		time.Sleep(decisionTime)
		if s := c.Status(); s.Leader != "b" || !s.StaleSince.IsZero() || c.State().Index() != b.State().Index() {
			t.Errorf("the leader is at event %d, and c says %+v", b.State().Index(), s)
		}
		time.Sleep(2 * time.Minute)
		if s := c.Status(); !s.Healthy {
			t.Errorf("after a while c says %+v", s)
		}
	}, "a", "b", "c")
}

// AddVoter returns an error when no majority stores the change.
func TestAddVoterEndsWithoutMajority(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		disks := startOnSlowDisks(m, "a", "b", "c", "d")
		a, d := m.nodes["a"], m.nodes["d"].id.Node
		if err := a.Membership.Demote(t.Context(), d); err != nil {
			t.Fatal(err)
		}
		m.settle()
		for _, x := range []string{"b", "c"} {
			disks[x].takes.Store(-1)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		done := make(chan error, 1)
		go func() { done <- a.Membership.AddVoter(ctx, Member{ID: d, Address: "d"}) }()
		select {
		case err := <-done:
			if err == nil {
				t.Error("it has a vote, and nobody knows")
			}
		case <-time.After(decisionTime):
			t.Error("no answer")
		}
		for _, x := range []string{"b", "c"} {
			disks[x].takes.Store(0)
			close(disks[x].free)
		}
		m.settle()
	}, "a", "b", "c", "d")
}

// Entries that could not be replaced on a full disk are still there for raft.
func TestFullDiskKeepsTheEndOfTheLog(t *testing.T) {
	f := &failingStore{store: memoryStore{raft.NewInmemStore()}}
	d := &disk{store: f, log: slog.New(slog.DiscardHandler), trouble: &trouble{}}
	entries := func(term uint64, from, to uint64) (out []*raft.Log) {
		for i := from; i <= to; i++ {
			out = append(out, &raft.Log{Index: i, Term: term})
		}
		return out
	}
	if err := errors.Join(d.StoreLogs(entries(1, 1, 9)), d.DeleteRange(7, 9)); err != nil {
		t.Fatal(err)
	}
	f.full.Store(true)
	var l raft.Log
	if err := d.StoreLogs(entries(2, 7, 7)); err == nil || d.GetLog(9, &l) != nil || l.Term != 1 {
		t.Errorf("%v, and entry 9 is %+v", err, l)
	}
	f.full.Store(false)
	if err := d.StoreLogs(entries(2, 7, 7)); err != nil || !errors.Is(d.GetLog(9, &l), raft.ErrLogNotFound) {
		t.Errorf("%v, and entry 9 is still there", err)
	}
}

// On a full disk the end of the log is not removed, because new entries could not be written.
func TestFullDiskRemovesNothing(t *testing.T) {
	f := &failingStore{store: memoryStore{raft.NewInmemStore()}}
	d := &disk{store: f, log: slog.New(slog.DiscardHandler), trouble: &trouble{}}
	if err := d.StoreLogs([]*raft.Log{{Index: 1}, {Index: 2}, {Index: 3}}); err != nil {
		t.Fatal(err)
	}
	f.fail.Store(true)
	err := d.DeleteRange(2, 3)
	if last, _ := f.LastIndex(); err == nil || last != 3 || !d.trouble.has(troubleLog) {
		t.Errorf("%v, the log ends at %d", err, last)
	}
	f.fail.Store(false)
	err = d.DeleteRange(2, 3)
	if last, _ := f.LastIndex(); err != nil || last != 1 {
		t.Errorf("%v, the log ends at %d", err, last)
	}
}

// After a full disk, a new leader may have the removed entries. raft then only stores the following ones, and no entry
// is missing.
func TestFullDiskLeavesNoGapInTheLog(t *testing.T) {
	f := &failingStore{store: memoryStore{raft.NewInmemStore()}}
	d := &disk{store: f, log: slog.New(slog.DiscardHandler), trouble: &trouble{}}
	entry := func(i, term uint64) *raft.Log { return &raft.Log{Index: i, Term: term} }
	if err := errors.Join(d.StoreLogs([]*raft.Log{entry(1, 1), entry(2, 1), entry(3, 1)}), d.DeleteRange(2, 3)); err != nil {
		t.Fatal(err)
	}
	f.full.Store(true)
	if d.StoreLog(entry(2, 2)) == nil {
		t.Fatal("the disk is not full")
	}
	f.full.Store(false)
	if err := d.StoreLog(entry(4, 3)); err != nil {
		t.Fatal(err)
	}
	for i := range uint64(4) {
		if err := f.GetLog(i+1, new(raft.Log)); err != nil {
			t.Errorf("entry %d: %v", i+1, err)
		}
	}
}

type memoryStore struct{ *raft.InmemStore }

func (memoryStore) Close() error { return nil }
