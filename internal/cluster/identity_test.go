package cluster

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A node with a missing or damaged identity file keeps its identity.
func TestLostIdentity(t *testing.T) {
	for name, damage := range map[string]func(t *testing.T, dir string){
		"gone":  func(t *testing.T, dir string) { rename(t, dir, identityFile, "1") },
		"half":  func(t *testing.T, dir string) { edit(t, filepath.Join(dir, identityFile), truncateHalf) },
		"empty": func(t *testing.T, dir string) { edit(t, filepath.Join(dir, identityFile), emptyFile) },
		"gone with a damaged state": func(t *testing.T, dir string) {
			rename(t, dir, identityFile, "1")
			edit(t, filepath.Join(dir, stateFile), flipBit)
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir, want := closedDirectory(t)
			was := readID(t, dir)
			damage(t, dir)
			if id, err := ReadIdentity(dir); err != nil || id.Node != was.Node || id.Cluster != was.Cluster {
				t.Errorf("%+v, %v, want %+v", id, err, was)
			}
			n := mustOpen(t, dir)
			waitForLeader(t, n)
			if n.State().Index() < want.Index() {
				t.Errorf("at event %d, was at %d", n.State().Index(), want.Index())
			}
			mustClose(t, n)
			was.CreatedAt = time.Time{} // nothing else says when that was
			if id, err := readIdentityFile(dir); err != nil || !reflect.DeepEqual(id, was) {
				t.Errorf("%+v, %v, want %+v", id, err, was)
			}
		})
	}
}

// makeReadOnly makes a directory read-only.
func makeReadOnly(t *testing.T, dir string) {
	t.Helper()
	if os.Geteuid() == 0 { // whom modes do not hold back
		testhelp.MountReadOnly(t, dir)
		return
	}
	mode := func(file, folder fs.FileMode) {
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				return os.Chmod(path, folder)
			}
			return errors.Join(err, os.Chmod(path, file))
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	mode(0o400, 0o500)
	t.Cleanup(func() { mode(0o600, 0o700) })
}

// A node with a read-only disk answers from its state, and reports that it cannot do more.
func TestReadOnlyDisk(t *testing.T) {
	for name, before := range map[string]func(t *testing.T, dir string){
		"as it was":        func(*testing.T, string) {},
		"without a lock":   func(t *testing.T, dir string) { rename(t, dir, lockFile, "1") },
		"without identity": func(t *testing.T, dir string) { rename(t, dir, identityFile, "1") },
		"killed":           func(t *testing.T, dir string) { rename(t, dir, previousFile, stateFile) }, // the log knows more
		"with a snapshot": func(t *testing.T, dir string) {
			n := mustOpen(t, dir)
			waitForLeader(t, n)
			c := n.consensus.raft.Load().ReloadableConfig()
			c.TrailingLogs = 1
			if err := errors.Join(n.consensus.raft.Load().ReloadConfig(c), n.consensus.raft.Load().Snapshot().Error()); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
				t.Fatal(err)
			}
			mustClose(t, n)
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir, want := closedDirectory(t)
			before(t, dir)
			makeReadOnly(t, dir)
			for range 2 {
				n, err := Open(Options{Dir: dir, Node: "another name"})
				if err != nil {
					t.Fatal(err)
				}
				if got := n.State(); got.Index() < want.Index() || len(got.ServiceList().Services()) != len(want.ServiceList().Services()) {
					t.Errorf("at event %d, was at %d", got.Index(), want.Index())
				}
				if said := strings.Join(n.Status().Trouble, "\n"); !strings.Contains(said, troubleReadOnly.text) || !strings.Contains(said, "restart rota") {
					t.Errorf("it says %q", said)
				}
				mustClose(t, n)
			}
		})
	}
	t.Run("empty", func(t *testing.T) {
		dir := t.TempDir()
		makeReadOnly(t, dir)
		wantRefused(t, dir, "lock")
	})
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
