package cluster

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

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
