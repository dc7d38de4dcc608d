package peers

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Helm returns the path of Helm. The full run builds the version of tools/helm.mod, which packages the chart of a
// release. That takes minutes with empty caches, so the short run prefers the program that scripts/helm installs.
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
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	if !testhelp.FullRun() {
		if path, err := Online(exec.Command(filepath.Join(root, "scripts/helm")).Output); err == nil {
			return strings.TrimSpace(string(path)), nil
		}
	}
	return buildHelm(root)
})

// moduleRoot returns the root folder of the repository.
func moduleRoot() (string, error) {
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("go env: %w", err)
	}
	return filepath.Dir(string(module)), nil
}

// buildHelm does not use `go tool`, which ignores -trimpath and -tags in GOFLAGS, and would compile the libraries of
// Kubernetes a second time. The program stays in the user's cache, so that Go links it only after a change.
func buildHelm(root string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	path := filepath.Join(cache, "rota-tests", "helm")
	cmd := exec.Command("go", "build", "-modfile=tools/helm.mod", "-ldflags=-s -w", "-o", path, "helm.sh/helm/v3/cmd/helm")
	cmd.Dir = root
	if out, err := Online(cmd.CombinedOutput); err != nil {
		return "", fmt.Errorf("building helm: %w\n%s", err, out)
	}
	return path, nil
}
