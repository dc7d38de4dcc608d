package cluster

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
)

func TestStateFileCannotBeWritten(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		n := mustOpen(t, dir)
		waitForLeader(t, n)
		mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		time.Sleep(time.Minute)
		good, err := os.ReadFile(filepath.Join(dir, stateFile))
		if err != nil {
			t.Fatal(err)
		}
		unblock := blockFiles(t, dir, previousFile) // a part of each write of the state file
		mustAppend(t, n, drainEvent(1, n.State()))
		time.Sleep(time.Minute)
		if s := n.Status(); s.Healthy || len(s.Trouble) != 1 || !strings.Contains(s.Trouble[0], "state file") {
			t.Errorf("status %+v", s)
		}
		if now, _ := os.ReadFile(filepath.Join(dir, stateFile)); !bytes.Equal(good, now) {
			t.Error("the good file was touched")
		}
		unblock()
		time.Sleep(time.Minute)
		if s := n.Status(); !s.Healthy {
			t.Errorf("status %+v", s)
		}
		wantEqual(t, n.State(), mustLoad(t, dir).state)
		mustClose(t, n)
	})
}

// The state file is not written during an hour without changes, and rarely during many changes.
func TestStateFileIsWrittenRarely(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		n := mustOpen(t, dir)
		waitForLeader(t, n)
		mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		time.Sleep(time.Minute)
		path := filepath.Join(dir, stateFile)
		inode := func() os.FileInfo {
			i, err := os.Stat(path)
			if err != nil {
				t.Fatal(err)
			}
			return i
		}
		was, last := inode(), n.Status().Last
		time.Sleep(time.Hour)
		if !os.SameFile(was, inode()) {
			t.Error("the state file was written at rest")
		}
		if now := n.Status().Last; now != last {
			t.Errorf("the log grew from %d to %d at rest", last, now)
		}
		writes := 0
		for i := range 100 { // ten seconds
			mustAppend(t, n, drainEvent(i, n.State()))
			time.Sleep(100 * time.Millisecond)
			if now := inode(); !os.SameFile(was, now) {
				was = now
				writes++
			}
		}
		if writes < 5 || writes > 11 {
			t.Errorf("%d writes in ten seconds of changes", writes)
		}
		mustClose(t, n)
	})
}

// A large state file is written ten minutes after a change or when the node closes, also after a restart. Meanwhile the log has the changes.
func TestLargeStateFileIsWrittenSeldom(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		large := spec(3, 2)
		large.Services[0].Labels = map[string]string{"note": strings.Repeat("x", largeState)}
		n := mustOpen(t, dir)
		waitForLeader(t, n)
		mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: large})
		time.Sleep(time.Minute)
		wantEqual(t, n.State(), mustLoad(t, dir).state) // there was no large file before
		mustClose(t, n)
		n = mustOpen(t, dir)
		waitForLeader(t, n)
		first := mustLoad(t, dir).state
		mustAppend(t, n, drainEvent(0, n.State()))
		time.Sleep(saveDelay / 2)
		wantEqual(t, first, mustLoad(t, dir).state)
		if got := AppliedIndex(dir); got != n.State().Index() {
			t.Errorf("the log counts up to entry %d, want %d", got, n.State().Index())
		}
		time.Sleep(saveDelay)
		wantEqual(t, n.State(), mustLoad(t, dir).state)
		mustAppend(t, n, state.Event{Kind: state.EventNodes, Nodes: []state.Node{{ID: "1", Name: "x"}, {ID: "2", Name: "y"}}})
		time.Sleep(time.Minute)
		wantEqual(t, n.State(), mustLoad(t, dir).state) // it has to know all nodes
		mustAppend(t, n, drainEvent(1, n.State()))
		mustClose(t, n)
		wantEqual(t, n.State(), mustLoad(t, dir).state)
	})
}

func FuzzReadSaved(f *testing.F) {
	s, _ := new(state.State).Apply(state.Event{Index: 1, Kind: state.EventSpec, Spec: spec(1, 2)})
	var b bytes.Buffer
	_ = (&storedState{state: s}).write(&b)
	f.Add(b.Bytes())
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, err := readSaved(bytes.NewReader(b), state.ServiceList{}); err == nil {
			_ = s.write(io.Discard)
		}
	})
}
