package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// programs has the builds of rota that the tests run.
var programs struct {
	dir string // set by TestMain

	mu sync.Mutex // held during a build: two at the same time would both compile what they have in common
}

// program returns the path of a variant of rota. A shell script builds it at the first call, as the file $0, unless the
// environment variable ROTA_E2E_BINARY_<variant> names it. For the empty variant that is ROTA_E2E_BINARY.
func program(variant, script string, args ...string) (string, error) {
	if built := os.Getenv(strings.TrimSuffix("ROTA_E2E_BINARY_"+variant, "_")); built != "" {
		return built, nil
	}
	programs.mu.Lock()
	defer programs.mu.Unlock()
	path := filepath.Join(programs.dir, variant, "rota")
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	if out, err := exec.Command("sh", append([]string{"-ec", script, path}, args...)...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("building %s: %w\n%s", path, err, out)
	}
	return path, nil
}

// buildWithRaceDetector returns the command under test, built with the race detector.
func buildWithRaceDetector(t testing.TB) string {
	t.Helper()
	path, err := program("RACE", `CGO_ENABLED=1 go build -race -o "$0" ../../cmd/rota`)
	if err != nil {
		t.Fatal(err)
	}
	return path
}
