package peers

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Rota returns the program in ROTA_E2E_BINARY, or builds it from the repository at root.
func Rota(t testing.TB, root string) string {
	t.Helper()
	binary := os.Getenv("ROTA_E2E_BINARY")
	if binary == "" {
		binary = filepath.Join(t.TempDir(), "rota")
		if out, err := Online(exec.Command(filepath.Join(root, "scripts/build"), binary).CombinedOutput); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	return binary
}
