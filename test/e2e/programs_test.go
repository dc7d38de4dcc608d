//go:build linux

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

// programs has the builds of rota that the tests run.
var programs struct {
	dir string // set by TestMain

	mu sync.Mutex // held during a build: two at the same time would both compile what they have in common
}

// program returns the path of a variant of rota below dir. If it is missing, a shell script builds it as the file $0, unless the
// environment variable ROTA_E2E_BINARY_<variant> names it. For the empty variant that is ROTA_E2E_BINARY.
func program(dir, variant, script string, args ...string) (string, error) {
	if built := os.Getenv(strings.TrimSuffix("ROTA_E2E_BINARY_"+variant, "_")); built != "" {
		return built, nil
	}
	programs.mu.Lock()
	defer programs.mu.Unlock()
	path := filepath.Join(dir, variant, "rota")
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	build := exec.Command("sh", append([]string{"-ec", script, path}, args...)...)
	if out, err := peers.Online(build.CombinedOutput); err != nil {
		return "", fmt.Errorf("building %s: %w\n%s", path, err, out)
	}
	return path, nil
}

// buildWithRaceDetector returns the command under test, built with the race detector.
func buildWithRaceDetector(t testing.TB) string {
	t.Helper()
	path, err := program(programs.dir, "RACE", `CGO_ENABLED=1 go build -race -o "$0" ../../cmd/rota`)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// buildReleased is peers.Released while no other build runs.
func buildReleased(t *testing.T, commit string) string {
	t.Helper()
	programs.mu.Lock()
	defer programs.mu.Unlock()
	return peers.Released(t, commit)
}
