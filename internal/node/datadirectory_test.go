package node

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// keptFiles returns the paths under which damaged versions of a file are kept.
func keptFiles(m *nodetest.Node, name string) []string {
	kept, err := filepath.Glob(filepath.Join(m.Dir, name+".damaged-*"))
	m.Cluster.Must(err)
	return kept
}

func warnsOf(m *nodetest.Node, path string) bool {
	return slices.ContainsFunc(m.Problems(), func(p problem.Problem) bool { return strings.Contains(p.Cause, path) })
}

func hasNotifiedOf(c *nodetest.Cluster, text string) bool {
	return slices.ContainsFunc(c.Messages(), func(x notify.Message) bool { return strings.Contains(x.Text, text) })
}

func TestDamagedFilesAreKeptAndReported(t *testing.T) {
	testhelp.Long(t)
	nodetest.InTwoSites(t, 3, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		const damage = `{"cut sho`
		last.End()
		for _, loss := range commandFiles {
			c.Must(os.WriteFile(filepath.Join(last.Dir, loss.File), []byte(damage), 0o600))
		}
		last.Start()
		time.Sleep(10 * time.Second)
		last.End()
		last.Start()
		time.Sleep(6 * time.Minute)
		for _, loss := range commandFiles {
			kept := keptFiles(last, loss.File)
			if len(kept) != 1 {
				t.Fatalf("%s is kept as %q", loss.File, kept)
			}
			if text, err := os.ReadFile(kept[0]); string(text) != damage {
				t.Errorf("%s has %q, %v", kept[0], text, err)
			}
			if !warnsOf(last, kept[0]) || !warnsOf(c.Leader(), kept[0]) {
				t.Errorf("no warning names %s: %+v", kept[0], c.Leader().Problems())
			}
			if !hasNotifiedOf(c, kept[0]) {
				t.Errorf("no notification names %s: %+v", kept[0], c.Messages())
			}
			c.Must(os.Remove(kept[0]))
		}
		time.Sleep(10 * time.Second)
		if warnsOf(last, ".damaged-") || warnsOf(c.Leader(), ".damaged-") {
			t.Errorf("the files are gone: %+v", last.Problems())
		}
	})
}

func TestDrainHereSurvivesDamage(t *testing.T) {
	testhelp.Long(t)
	nodetest.InTwoSites(t, 2, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		last.CutOff()
		time.Sleep(nodetest.UntilAlone)
		_, err := last.DrainMainSite("www", true)
		c.Must(err)
		path, spare := filepath.Join(last.Dir, localFileName), filepath.Join(last.Dir, localCopyName)
		replaced := func(old, text string) func([]byte) []byte {
			return func(b []byte) []byte { return bytes.Replace(b, []byte(old), []byte(text), 1) }
		}
		for i, x := range []struct {
			name      string
			damage    func(intact []byte) []byte
			needsCopy bool
		}{
			{"truncated", func(b []byte) []byte { return b[:100] }, true},
			{"empty", func([]byte) []byte { return nil }, true},
			{"filled with zeros", func(b []byte) []byte { return make([]byte, len(b)) }, true},
			{"zeros after the content", func(b []byte) []byte { return append(b[:len(b)-4096], make([]byte, 4096)...) }, false},
			{"a key of a newer version", replaced(`{`, `{"pins":["www"],`), false},
			{"a command of a newer version", replaced(`"orders":[`, `"orders":[{"kind":"pin","id":"1"},`), false},
		} {
			t.Log(x.name)
			last.End()
			intact, err := os.ReadFile(path)
			c.Must(err)
			c.Must(os.WriteFile(path, x.damage(intact), 0o600))
			if !x.needsCopy {
				c.Must(os.Remove(spare))
			}
			last.Start()
			last.WantAnswer("www", nodetest.StandbySite, 3*time.Second)
			if kept := keptFiles(last, localFileName); len(kept) != i+1 || !warnsOf(last, kept[0]) {
				t.Fatalf("kept as %q; problems: %+v", kept, last.Problems())
			}
		}

		// If both files are lost, the node goes by its checks and the committed state. It tells people, also without a leader.
		last.End()
		c.Must(os.Truncate(path, 0))
		c.Must(os.Truncate(spare, 0))
		last.Start()
		time.Sleep(6 * time.Minute)
		last.WantAnswer("www", nodetest.MainSite, 0)
		if !hasNotifiedOf(c, localFileName) {
			t.Errorf("no notification names the file: %+v", c.Messages())
		}
	})
}

// A node that was killed during any of its writes starts again, and removes what it has left.
func TestStartRemovesEachTemporaryFile(t *testing.T) {
	dir := t.TempDir()
	for _, pattern := range temporaryPatterns() {
		if err := os.WriteFile(filepath.Join(dir, strings.Replace(pattern, "*", "123", 1)), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	log := startAndClose(t, dir)
	if left, _ := filepath.Glob(filepath.Join(dir, "*123*")); len(left) > 0 || strings.Contains(log, "temporary") {
		t.Errorf("%q is left, and the log has:\n%s", left, log)
	}
}

func TestStartDespiteATemporaryFileThatStays(t *testing.T) {
	dir := t.TempDir()
	stays := filepath.Join(dir, "restore-123.tmp")
	if err := os.MkdirAll(filepath.Join(stays, "not-empty"), 0o700); err != nil {
		t.Fatal(err)
	}
	if log := startAndClose(t, dir); !strings.Contains(log, stays) {
		t.Errorf("the log does not name the file:\n%s", log)
	}
}

// startAndClose opens a node in a data directory, and returns its log.
func startAndClose(t *testing.T, dir string) string {
	t.Helper()
	var log testhelp.Buffer
	n, err := New(serviceOf(t, dir, 1), slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	if err := n.close(); err != nil {
		t.Fatal(err)
	}
	return log.String()
}
