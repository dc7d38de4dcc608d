package peers

import (
	"bytes"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Helm returns the path of the Helm of tools/helm.mod. Go builds it if it is not in its cache.
func Helm(t testing.TB) string {
	t.Helper()
	testhelp.Uses(t, "helm")
	path, err := helm()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

var helm = sync.OnceValues(func() (string, error) {
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("go env: %w", err)
	}
	cmd := exec.Command("go", "tool", "-modfile=tools/helm.mod", "-n", "helm")
	cmd.Dir = filepath.Dir(string(module))
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go tool helm: %w\n%s", err, stderr.Bytes())
	}
	return strings.TrimSpace(string(out)), nil
})
