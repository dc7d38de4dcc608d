package cluster

import (
	"bytes"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/rota/state"
)

// closedDirectory returns a data directory with some events, and its state.
func closedDirectory(t *testing.T) (dir string, st *state.State) {
	t.Helper()
	dir = t.TempDir()
	for life := range 2 { // twice, so that there is a previous state file
		n := mustOpen(t, dir)
		waitForLeader(t, n)
		if life == 0 {
			mustAppend(t, n, state.Event{Kind: state.EventSpec, Spec: spec(20, 2)})
		}
		for i := range 30 {
			mustAppend(t, n, drainEvent(life*30+i, n.State()))
		}
		mustClose(t, n)
		st = n.State()
	}
	return dir, st
}

func edit(t *testing.T, path string, f func([]byte) []byte) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, f(b), 0o600); err != nil {
		t.Fatal(err)
	}
}

func rename(t *testing.T, dir, from, to string) {
	t.Helper()
	if err := os.Rename(filepath.Join(dir, from), filepath.Join(dir, to)); err != nil {
		t.Fatal(err)
	}
}

func truncateHalf(b []byte) []byte { return b[:len(b)/2] }
func emptyFile([]byte) []byte      { return nil }
func garbage(b []byte) []byte      { return bytes.Repeat([]byte("garbage "), len(b)/8) }
func flipBit(b []byte) []byte      { b[len(b)/3] ^= 4; return b }
func changeText(b []byte) []byte   { return bytes.ReplaceAll(b, []byte("number "), []byte("numbeR ")) }
func truncateEnd(b []byte) []byte  { return b[:len(b)-3] }

func TestDamagedStateFile(t *testing.T) {
	for name, damage := range map[string]func([]byte) []byte{"half": truncateHalf, "empty": emptyFile, "garbage": garbage, "flip": flipBit, "forge": changeText, "no tail": truncateEnd} {
		t.Run(name, func(t *testing.T) {
			dir, want := closedDirectory(t)
			prev, err := loadState(filepath.Join(dir, previousFile), state.ServiceList{})
			if err != nil {
				t.Fatal(err)
			}
			edit(t, filepath.Join(dir, stateFile), damage)

			n := mustOpen(t, dir)
			if n.State().Index() < want.Index() {
				t.Fatalf("at index %d, want %d", n.State().Index(), want.Index())
			}
			if d := cmp.Diff(want.Overrides(), n.State().Overrides(), cmp.Comparer(func(a, b netip.Addr) bool { return a == b })); d != "" {
				t.Fatalf("overrides (-want +got):\n%s", d)
			}
			mustClose(t, n)
			// The damaged file has not replaced the good copy, and was written again.
			if s, err := loadState(filepath.Join(dir, previousFile), state.ServiceList{}); err != nil || s.header.Index < prev.header.Index {
				t.Fatalf("the previous file: %+v, %v", s, err)
			}
			if _, err := loadState(filepath.Join(dir, stateFile), state.ServiceList{}); err != nil {
				t.Fatal(err)
			}
			// Without the raft log, the previous state file is used.
			edit(t, filepath.Join(dir, stateFile), damage)
			rename(t, dir, raftDir, "aside")
			n = mustOpen(t, dir)
			if n.State().Index() < prev.header.Index {
				t.Fatalf("at index %d, want at least %d", n.State().Index(), prev.header.Index)
			}
			mustClose(t, n)
			// If no file is usable, the node does not start with an empty state.
			edit(t, filepath.Join(dir, stateFile), damage)
			edit(t, filepath.Join(dir, previousFile), damage)
			rename(t, dir, raftDir, "aside2")
			wantRefused(t, dir, "restore the data directory from a backup")
		})
	}
}

func wantRefused(t *testing.T, dir string, words ...string) {
	t.Helper()
	n, err := Open(Options{Dir: dir, Node: "a"})
	if err == nil {
		_ = n.Close()
		t.Fatalf("opened, want an error that says %q", words)
	}
	for _, w := range words {
		if !strings.Contains(err.Error(), w) {
			t.Errorf("error %q does not say %q", err, w)
		}
	}
}

func TestRaftMovedAside(t *testing.T) {
	dir, want := closedDirectory(t)
	old := readID(t, dir)
	rename(t, dir, raftDir, "aside")
	for range 2 {
		n := mustOpen(t, dir)
		if n.State().Index() < want.Index() {
			t.Fatalf("at index %d, want at least %d", n.State().Index(), want.Index())
		}
		waitForLeader(t, n)
		e := mustAppend(t, n, drainEvent(7, n.State()))
		if e.Index <= want.Index() {
			t.Fatalf("new event at index %d, not after %d", e.Index, want.Index())
		}
		mustClose(t, n)
		want = n.State()
	}
	if now := readID(t, dir); !reflect.DeepEqual(now, old) {
		t.Fatalf("identity %+v, was %+v", now, old)
	}
	// Without identity and log, the cluster keeps its id and the node gets a new one.
	rename(t, dir, raftDir, "aside2")
	rename(t, dir, identityFile, "aside3")
	n := mustOpen(t, dir)
	mustClose(t, n)
	got := mustLoad(t, dir).state
	wantEqual(t, n.State(), got) // it may have led before it was closed
	if !reflect.DeepEqual(got.Overrides(), want.Overrides()) {
		t.Errorf("the overrides are %v, were %v", got.Overrides(), want.Overrides())
	}
	if now := readID(t, dir); now.Cluster != old.Cluster || now.Node == old.Node {
		t.Fatalf("identity %+v, was %+v", now, old)
	}
}

func mustLoad(t *testing.T, dir string) *storedState {
	t.Helper()
	s, err := loadState(filepath.Join(dir, stateFile), state.ServiceList{})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func readID(t *testing.T, dir string) identity {
	t.Helper()
	id, err := readIdentity(dir)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func TestDamagedDirectoryIsRefused(t *testing.T) {
	newer := func(t *testing.T, dir string) {
		edit(t, filepath.Join(dir, stateFile), func(b []byte) []byte {
			return bytes.Replace(b, []byte(`"format":1`), []byte(`"format":2`), 1)
		})
	}
	for name, c := range map[string]struct {
		break_ func(t *testing.T, dir string)
		words  []string
	}{
		"log garbage": {
			func(t *testing.T, dir string) { edit(t, filepath.Join(dir, logFile), garbage) },
			[]string{"raft.db cannot be used"},
		},
		"log cut off": {
			func(t *testing.T, dir string) {
				edit(t, filepath.Join(dir, logFile), func(b []byte) []byte { return b[:8192] })
			},
			[]string{"raft.db cannot be used"},
		},
		"log empty": {
			func(t *testing.T, dir string) { edit(t, filepath.Join(dir, logFile), emptyFile) },
			[]string{"raft.db cannot be used", "contains no entries", "move it away", "continues from the state file"},
		},
		"log missing": {
			func(t *testing.T, dir string) { rename(t, dir, logFile, "aside") },
			[]string{"raft.db cannot be used", "contains no entries"},
		},
		"log flipped": {func(t *testing.T, dir string) {
			edit(t, filepath.Join(dir, logFile), func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("number 41"), []byte("number 99")) })
		}, []string{"raft.db cannot be used", "checksum"}},
		"raft and state gone": {func(t *testing.T, dir string) {
			rename(t, dir, raftDir, "1")
			rename(t, dir, stateFile, "2")
			rename(t, dir, previousFile, "3")
		}, []string{"are gone", "start anew"}},
		"identity and state gone": {func(t *testing.T, dir string) {
			rename(t, dir, identityFile, "1")
			rename(t, dir, stateFile, "2")
			rename(t, dir, previousFile, "3")
		}, []string{"identity.json is missing", "restore the data directory", "an empty one"}},
		"identity newer": {func(t *testing.T, dir string) {
			edit(t, filepath.Join(dir, identityFile), func(b []byte) []byte { return bytes.Replace(b, []byte(`"format": 1`), []byte(`"format": 99`), 1) })
		}, []string{"newer version"}},
		"state newer": {newer, []string{"state.json was written by a newer version of rota"}},
		"another cluster": {func(t *testing.T, dir string) {
			other, _ := closedDirectory(t)
			edit(t, filepath.Join(dir, stateFile), func([]byte) []byte {
				b, _ := os.ReadFile(filepath.Join(other, stateFile))
				return b
			})
		}, []string{"two data directories were mixed"}},
		"world-writable": {func(t *testing.T, dir string) {
			if err := os.Chmod(dir, 0o777); err != nil {
				t.Fatal(err)
			}
		}, []string{"is writable for everyone", "chmod 700"}},
	} {
		t.Run(name, func(t *testing.T) {
			dir, _ := closedDirectory(t)
			c.break_(t, dir)
			wantRefused(t, dir, c.words...)
		})
	}
	wantRefused(t, "", "no data directory")
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	wantRefused(t, file, "not a directory")
}

// With an older copy of the raft log, new events would get the indexes of applied ones.
func TestOlderLog(t *testing.T) {
	dir, _ := closedDirectory(t)
	old, err := os.ReadFile(filepath.Join(dir, logFile))
	if err != nil {
		t.Fatal(err)
	}
	n := mustOpen(t, dir)
	waitForLeader(t, n)
	mustAppend(t, n, drainEvent(1, n.State()))
	mustClose(t, n)
	edit(t, filepath.Join(dir, logFile), func([]byte) []byte { return old })
	wantRefused(t, dir, "raft.db cannot be used", "older copy")
}

// The first start is interrupted after each of its steps.
func TestInterruptedFirstStart(t *testing.T) {
	for name, files := range map[string][]string{"nothing in raft": {}, "an empty log": {logFile}} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.Mkdir(filepath.Join(dir, raftDir), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := writeIdentity(dir, identity{Format: identityFormat, Cluster: "c", Node: "n", Name: "a"}); err != nil {
				t.Fatal(err)
			}
			for _, f := range files {
				if err := os.WriteFile(filepath.Join(dir, f), nil, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			n := mustOpen(t, dir)
			waitForLeader(t, n)
			if n.Status().Cluster != "c" {
				t.Error("another cluster id")
			}
			mustClose(t, n)
		})
	}
}

// blockFiles makes it impossible to replace or remove files, even for root, by directories in their place. unblock puts
// the files back.
//
// Both first wait until the node is idle. A test that sleeps for a minute wakes at the same instant as the node's next
// attempt to write, which would otherwise create a file between two steps of the test.
func blockFiles(t *testing.T, dir string, names ...string) (unblock func()) {
	t.Helper()
	synctest.Wait()
	aside := t.TempDir()
	move := func(name, from, to string) {
		t.Helper()
		if err := os.Rename(filepath.Join(from, name), filepath.Join(to, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
	}
	for _, name := range names {
		move(name, dir, aside)
		if err := os.MkdirAll(filepath.Join(dir, name, "not empty"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return func() {
		t.Helper()
		synctest.Wait()
		for _, name := range names {
			if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
				t.Fatal(err)
			}
			move(name, aside, dir)
		}
	}
}

// L8: a node with a damaged log names the file and what to do; that works.
func TestDamagedLog(t *testing.T) {
	runCluster(t, func(m *testCluster) {
		t := m.T
		mustAppend(t, m.leader(), state.Event{Kind: state.EventSpec, Spec: spec(3, 2)})
		m.settle()
		f := m.follower()
		id := f.id.Node
		m.stop(f.name)
		path := filepath.Join(m.dirs[f.name], logFile)
		whole, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		edit(t, path, garbage)
		if _, err := m.open(f.name); err == nil || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), "rota cluster remove "+id) {
			t.Errorf("a damaged log: %v", err)
		}
		edit(t, path, func([]byte) []byte { return whole })
		rename(t, m.dirs[f.name], raftDir, "aside")
		if _, err := m.open(f.name); err == nil || !strings.Contains(err.Error(), "rota cluster remove "+id) {
			t.Errorf("a lost log: %v", err) // it would vote a second time in a term
		}
		l := m.leader()
		if err := l.Membership.Remove(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		m.dirs[f.name] = m.dirs["spare"]
		n := m.start(f.name)
		if err := l.Membership.AddVoter(t.Context(), Member{ID: n.id.Node, Name: f.name, Address: f.name}); err != nil {
			t.Fatal(err)
		}
		if s := m.settle(); len(s.Members().Nodes()) != 3 {
			t.Errorf("nodes %v", s.Members().Nodes())
		}
	}, "a", "b", "c")
}
