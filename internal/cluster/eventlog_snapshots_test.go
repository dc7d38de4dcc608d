package cluster

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The log grows until a snapshot is taken, and is opened with and without the state file.
func TestSnapshots(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		n, err := Open(Options{Dir: dir, Node: "a", History: 50})
		if err != nil {
			t.Fatal(err)
		}
		waitForLeader(t, n)
		mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		n.fsm.eventsSinceSnapshot.Store(snapshotEvents - 100)
		for i := range 200 {
			mustAppend(t, n, drainEvent(i, n.State()))
		}
		time.Sleep(time.Minute)
		s := n.Status()
		if s.Snapshot == 0 || !s.Healthy {
			t.Fatalf("no snapshot: %+v", s)
		}
		first, err := n.data.disk.FirstIndex()
		if err != nil || first+60 < s.Last || first > s.Last-49 {
			t.Errorf("log from %d to %d, %v", first, s.Last, err)
		}
		if got := n.Records(0, 0); len(got) != 50 {
			t.Errorf("%d records", len(got))
		}
		mustAppend(t, n, drainEvent(1000, n.State()))
		want := n.State()
		mustClose(t, n)
		for _, f := range []string{stateFile, previousFile} {
			if err := os.Remove(filepath.Join(dir, f)); err != nil {
				t.Fatal(err)
			}
		}
		cut := filepath.Join(dir, raftDir, "snapshots", "9-9-9.tmp")
		if err := os.Mkdir(cut, 0o700); err != nil {
			t.Fatal(err)
		}
		cutState := filepath.Join(dir, "."+stateFile+".123")
		if err := os.WriteFile(cutState, []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		n = mustOpen(t, dir)
		wantReopened(t, want, n)
		mustClose(t, n)
		for _, path := range []string{cut, cutState} {
			if _, err := os.Stat(path); err == nil {
				t.Errorf("%s was cut short, and is still there", path)
			}
		}
		if err := os.Remove(filepath.Join(dir, stateFile)); err != nil {
			t.Fatal(err)
		}
		_ = os.Remove(filepath.Join(dir, previousFile))
		snaps, _ := filepath.Glob(filepath.Join(dir, raftDir, "snapshots", "*", "state.bin"))
		for _, p := range snaps {
			edit(t, p, flipBit)
		}
		wantRefused(t, dir, "raft.db cannot be used", "begins at entry")
	})
}

// Large entries leave the log however few they are, and max_change still knows the removals before them.
func TestLogIsLimitedInBytes(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		n, err := Open(Options{Dir: dir, Node: "a", Disk: func(s Store) Store { return largeEntries{s} }})
		if err != nil {
			t.Fatal(err)
		}
		waitForLeader(t, n)
		set := rota.RRset{Name: "a.test.", Type: rota.TypeA, Data: []string{"192.0.2.1"}}
		mustAppend(t, n, state.Event{Kind: state.EventPublished, Published: &state.Published{Publisher: "p", Zone: "test.", Changes: []rota.Change{{Old: set}}}})
		for range 2 * snapshotBytes / largeEntry {
			n.fsm.bytesSinceSnapshot.Add(largeEntry)
			mustAppend(t, n, state.Event{Kind: state.EventTick})
			time.Sleep(2 * saveInterval)
		}
		first, _ := n.data.disk.FirstIndex()
		if kept := n.Status().Last - first + 1; kept != trailingBytes/largeEntry {
			t.Errorf("the log has %d entries after a snapshot", kept)
		}
		mustClose(t, n)
		n = mustOpen(t, dir)
		defer mustClose(t, n)
		if !slices.ContainsFunc(n.Records(0, 0), func(r Record) bool { return r.Event.Published != nil }) {
			t.Error("the removal is forgotten")
		}
	})
}

const largeEntry = 2 << 20

// largeEntries is a store whose events seem large when they are read again.
type largeEntries struct{ Store }

func (s largeEntries) GetLog(i uint64, l *raft.Log) error {
	err := s.Store.GetLog(i, l)
	if l.Type == raft.LogCommand {
		l.Data = make([]byte, largeEntry)
	}
	return err
}

// Earlier versions have appended a barrier for each read. The first start removes them, and the second one frees their
// space. max_change still knows the removal before them.
func TestLogFullOfBarriersIsCompacted(t *testing.T) {
	testhelp.Long(t)
	dir := t.TempDir()
	path := filepath.Join(dir, logFile)
	synctest.Test(t, func(t *testing.T) {
		n := mustOpen(t, dir)
		waitForLeader(t, n)
		set := rota.RRset{Name: "a.test.", Type: rota.TypeA, Data: []string{"192.0.2.1"}}
		mustAppend(t, n, state.Event{Kind: state.EventPublished, Published: &state.Published{Publisher: "p", Zone: "test.", Changes: []rota.Change{{Old: set}}}})
		end := n.Status()
		mustClose(t, n)
		appendBarriers(t, path, end.Last, end.Term)

		n = mustOpen(t, dir)
		waitForLeader(t, n)
		time.Sleep(3 * saveInterval)
		first, _ := n.data.disk.FirstIndex()
		if kept := n.Status().Last - first + 1; kept > DefaultHistory {
			t.Errorf("the log still has %d entries", kept)
		}
		mustClose(t, n)

		n = mustOpen(t, dir)
		defer mustClose(t, n)
		waitForLeader(t, n)
		mustAppend(t, n, state.Event{Kind: state.EventTick})
		if info, err := os.Stat(path); err != nil || info.Size() > 1<<20 {
			t.Errorf("the file is not small: %+v, %v", info, err)
		}
		if !slices.ContainsFunc(n.Records(0, 0), func(r Record) bool { return r.Event.Published != nil }) {
			t.Error("the removal is forgotten")
		}
	})
}

// appendBarriers makes the log of a stopped node longer than deleteAtOnce, and larger than shrinkFrom.
func appendBarriers(t *testing.T, path string, last, term uint64) {
	t.Helper()
	log, err := raftboltdb.NewBoltStore(path)
	if err != nil {
		t.Fatal(err)
	}
	const count = deleteAtOnce + 1000
	var barriers []*raft.Log
	for i := range uint64(count) {
		barriers = append(barriers, &raft.Log{Index: last + 1 + i, Term: term, Type: raft.LogBarrier, Extensions: make([]byte, shrinkFrom/count)})
	}
	if err := errors.Join(log.StoreLogs(barriers), log.Close()); err != nil {
		t.Fatal(err)
	}
}

// failingSync is a snapshot whose last step fails: the sync of its directory.
type failingSync struct {
	raft.SnapshotSink
	err error
}

func (s failingSync) Close() error { return errors.Join(s.SnapshotSink.Close(), s.err) }

// Snapshots work on a file system that cannot sync a directory. If the sync fails for another reason, the snapshot
// fails.
func TestSnapshotWithoutSync(t *testing.T) {
	dir := t.TempDir()
	store, err := raft.NewFileSnapshotStore(dir, keptSnapshots, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	for errno, taken := range map[syscall.Errno]bool{syscall.EINVAL: true, syscall.EIO: false} {
		sink, err := store.Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		failed := &fs.PathError{Op: "sync", Path: filepath.Join(dir, "snapshots"), Err: errno}
		if err := (&snapshotSink{failingSync{sink, failed}, snapshots{store}}).Close(); (err == nil) != taken {
			t.Errorf("%v: %v", errno, err)
		}
	}
}
