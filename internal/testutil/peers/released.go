package peers

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
)

// Released returns the program of a commit from the history of this repository. It stays in the user's cache, because a
// commit never changes. The environment variable ROTA_E2E_BINARY_<commit> can name a program that is built already.
func Released(t testing.TB, commit string) string {
	t.Helper()
	if built := os.Getenv("ROTA_E2E_BINARY_" + commit); built != "" {
		return built
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(cache, "rota-tests", "releases", runtime.GOARCH, commit, "rota")
	if _, err := os.Stat(path); err == nil {
		return path
	}
	skipWithout(t, commit)
	// With -trimpath, Go can use the packages that it has compiled in another folder. The program gets its name when it
	// is complete: a build may be interrupted, and other runs use the same cache.
	const script = `git -C "$(git rev-parse --show-toplevel)" archive "$1" | tar -x -C "$2"
		CGO_ENABLED=0 go build -C "$2" -trimpath -ldflags='-s -w' -o "$0.$$" ./cmd/rota
		mv "$0.$$" "$0"`
	if out, err := Online(exec.Command("sh", "-ec", script, path, commit, t.TempDir()).CombinedOutput); err != nil {
		t.Fatalf("building %s: %v\n%s", path, err, out)
	}
	return path
}

// ReleasedScript returns an executable copy of a script as it was in a commit. name is its path in the repository.
func ReleasedScript(t testing.TB, commit, name string) string {
	t.Helper()
	skipWithout(t, commit)
	script, err := exec.Command("git", "show", commit+":"+name).Output()
	if err != nil {
		t.Fatalf("reading %s of %s: %v", name, commit, err)
	}
	path := filepath.Join(t.TempDir(), filepath.Base(name))
	if err := os.WriteFile(path, script, 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

func skipWithout(t testing.TB, commit string) {
	t.Helper()
	if exec.Command("git", "cat-file", "-e", commit+"^{commit}").Run() != nil {
		t.Skipf("this checkout lacks the released commit %s", commit)
	}
}
