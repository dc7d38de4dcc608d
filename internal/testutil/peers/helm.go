package peers

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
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

// `go tool` ignores -trimpath and -tags in GOFLAGS, and would compile the libraries of Kubernetes a second time. The
// program stays in the user's cache, so that Go links it only after a change.
var helm = sync.OnceValues(func() (string, error) {
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("go env: %w", err)
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	path := filepath.Join(cache, "rota-tests", "helm")
	cmd := exec.Command("go", "build", "-modfile=tools/helm.mod", "-ldflags=-s -w", "-o", path, "helm.sh/helm/v3/cmd/helm")
	cmd.Dir = filepath.Dir(string(module))
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("building helm: %w\n%s", err, out)
	}
	return path, nil
})
