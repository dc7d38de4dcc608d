package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestLock(t *testing.T) {
	dir := t.TempDir()
	n := mustOpen(t, dir)
	defer n.Close()
	if _, err := Open(Options{Dir: dir, Node: "b"}); !errors.Is(err, ErrRunning) || !strings.Contains(err.Error(), fmt.Sprintf("pid %d", os.Getpid())) {
		t.Fatalf("second Open: %v", err)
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
