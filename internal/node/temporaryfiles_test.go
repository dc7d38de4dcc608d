package node

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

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
