package peers

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Raftadmin returns the path of the original command raftadmin, in the version of tools/go.mod.
func Raftadmin(t testing.TB) string {
	t.Helper()
	testhelp.Uses(t, "raftadmin")
	path, err := raftadmin()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

var raftadmin = sync.OnceValues(func() (string, error) {
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	var complaints strings.Builder
	build := exec.Command(filepath.Join(root, "scripts/tool"), "-n", "raftadmin")
	build.Stderr = &complaints
	path, err := Online(build.Output)
	if err != nil {
		return "", fmt.Errorf("building raftadmin: %w\n%s", err, &complaints)
	}
	return strings.TrimSpace(string(path)), nil
})
