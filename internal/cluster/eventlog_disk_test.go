package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/rota-dns/rota/internal/rota/state"
)

func TestDiskFull(t *testing.T) {
	for _, done := range []bool{false, true} {
		t.Run(fmt.Sprintf("but done %v", done), func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				f := &failingStore{}
				n, err := Open(Options{Dir: dir, Node: "a", Disk: func(s store) store { f.store = s; return f }})
				if err != nil {
					t.Fatal(err)
				}
				waitForLeader(t, n)
				mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
				good := mustAppend(t, n, drainEvent(1, n.State()))
				before := n.State()

				f.done.Store(done)
				f.fail.Store(true)
				if _, err := n.Append(t.Context(), drainEvent(2, before)); !errors.Is(err, errDisk) {
					t.Fatalf("Append on a full disk: %v", err)
				}
				time.Sleep(time.Minute) // elections are tried meanwhile, and their term cannot be saved
				if n.State() != before {
					t.Error("the state moved")
				}
				if s := n.Status(); s.Healthy || s.Leading || len(s.Trouble) != 1 || !strings.Contains(s.Trouble[0], errDisk.Error()) {
					t.Errorf("status %+v", s)
				}
				if _, err := n.Append(t.Context(), drainEvent(2, before)); err == nil {
					t.Error("appended without a disk")
				}

				f.fail.Store(false)
				time.Sleep(time.Minute)
				if s := n.Status(); !s.Healthy || !s.Leading {
					t.Errorf("healed, but status %+v", s)
				}
				last := mustAppend(t, n, drainEvent(3, n.State()))
				if last.Index <= good.Index {
					t.Errorf("index %d after %d", last.Index, good.Index)
				}
				want := n.State()

				f.fail.Store(true) // and it can be closed in the middle of it
				_, _ = n.Append(t.Context(), drainEvent(4, want))
				time.Sleep(time.Minute)
				if err := n.VerifyLeader(t.Context(), n.Status().Term); !errors.Is(err, ErrNotLeader) {
					t.Errorf("Confirm without a disk: %v", err)
				}
				n.fsm.eventsSinceSnapshot.Store(snapshotEvents)
				time.Sleep(time.Minute)
				mustClose(t, n)
				if done {
					return // the event that was not acknowledged may be in the log
				}
				n = mustOpen(t, dir)
				wantReopened(t, want, n)
				mustClose(t, n)
			})
		})
	}
}

type memoryStore struct{ *raft.InmemStore }

func (memoryStore) TestWrite() error { return nil }
func (memoryStore) Close() error     { return nil }

// When a vote could be stored, log entries may still fail: the trouble ends when they succeed.
func TestFullDiskStaysTroubleAfterAVote(t *testing.T) {
	f := &failingStore{store: memoryStore{raft.NewInmemStore()}}
	d := &disk{store: f, log: slog.New(slog.DiscardHandler), trouble: &trouble{}}
	for _, full := range []bool{true, false} {
		f.full.Store(full)
		_ = d.StoreLogs([]*raft.Log{{Index: 1}})
		if err := d.SetUint64([]byte("term"), 7); err != nil {
			t.Fatal(err)
		}
		if said := d.trouble.has(troubleLog); said != full {
			t.Errorf("full %v, and in trouble %v", full, said)
		}
	}
}

func TestSlowDisk(t *testing.T) { // L7
	f := &failingStore{}
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		a := m.nodes["a"]
		if m.leader() != a {
			if err := m.leader().Transfer(t.Context(), a.id.Node); err != nil {
				t.Fatal(err)
			}
		}
		m.stop("a")
		m.through["a"] = func(s store) store { f.store = s; return f }
		a = m.start("a")
		m.settle()
		for m.leader() != a {
			_ = m.leader().Transfer(t.Context(), a.id.Node)
			time.Sleep(time.Second)
		}
		f.fail.Store(true)
		if _, err := a.AppendLocal(t.Context(), drainEvent(0, a.State())); err == nil {
			t.Error("acknowledged without a disk")
		}
		delete(m.nodes, "a")
		b := m.leader()
		e := mustAppend(t, b, drainEvent(1, b.State()))
		if s := a.Status(); s.Healthy || len(s.Trouble) == 0 {
			t.Errorf("its disk fails, and it says %+v", s)
		}
		f.fail.Store(false)
		m.nodes["a"] = a
		if s := m.settle(); s.Index() < e.Index {
			t.Error("an acknowledged event is lost")
		}
	}, "a", "b", "c")
}

// A full disk often accepts a term. Its node does not lead, although its log is as long as any.
func TestFullDiskDoesNotLead(t *testing.T) {
	f := &failingStore{}
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		m.stop("a")
		m.through["a"] = func(s store) store { f.store = s; return f }
		a := m.start("a")
		m.settle()
		for range 10 {
			for m.leader() != a {
				_ = m.leader().Transfer(t.Context(), a.id.Node)
				time.Sleep(time.Second)
			}
			f.full.Store(true)
			full := time.Now()
			if _, err := a.AppendLocal(t.Context(), state.Event{Kind: state.EventTick}); err == nil {
				t.Error("acknowledged without a disk")
			}
			delete(m.nodes, "a")
			mustAppend(t, m.leader(), state.Event{Kind: state.EventTick})
			if took := time.Since(full); took > 8*time.Second {
				t.Errorf("nobody could decide for %v", took)
			}
			if s := a.Status(); len(s.Trouble) != 1 || !strings.HasPrefix(s.Trouble[0], troubleLog.text) {
				t.Errorf("its disk is full, and it says %+v", s)
			}
			f.full.Store(false)
			m.nodes["a"] = a
			m.settle()
		}
	}, "a", "b", "c")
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

// The test of the disk must reach the disk, but must not make a transaction, which writes several pages of the log.
func TestDiskTestLeavesTheLogAlone(t *testing.T) {
	dir := t.TempDir()
	b, err := raftboltdb.NewBoltStore(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	pagesWritten := func() int64 { return new(b.Stats().TxStats).GetWrite() }
	before, path := pagesWritten(), filepath.Join(dir, "test")
	s := boltStore{b, openTestFile(path)}
	err = errors.Join(os.Truncate(path, 0), s.TestWrite())
	if text, _ := os.ReadFile(path); err != nil || len(text) == 0 || pagesWritten() != before {
		t.Errorf("the test has written %q, and %d pages of the log: %v", text, pagesWritten()-before, err)
	}
	if s.testFile.Close(); s.TestWrite() == nil {
		t.Error("a write that fails passes the test")
	}

	s = boltStore{b, openTestFile(filepath.Join(dir, "missing", "test"))}
	if err := s.TestWrite(); err != nil || pagesWritten() == before {
		t.Errorf("without its file, the test must write to the log: %v", err)
	}
}
