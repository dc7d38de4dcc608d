package sandbox

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	landlocksys "github.com/landlock-lsm/go-landlock/landlock/syscall"
	"golang.org/x/sys/unix"
	"kernel.org/pub/linux/libs/security/libcap/cap"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// insideDir names the directory for TestMain to work in, in a process of its own: nothing that Enter does can be undone.
const insideDir = "ROTA_TEST_SANDBOX"

// entered is the line that this process prints after Enter.
const entered = "entered"

func TestMain(m *testing.M) {
	if dir := os.Getenv(insideDir); dir != "" {
		if err := workInside(dir, os.Getenv("ROTA_TEST_PROGRAMS") != ""); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// workInside does what rota does with files, on several threads, and what it must not do.
func workInside(dir string, programs bool) error {
	commonDirs = []string{"/dev/shm"} // the test's directory is below /tmp
	systemFolders = []string{dir}
	in := func(parts ...string) string { return filepath.Join(append([]string{dir}, parts...)...) }
	n := Needs{DataDir: in("lib/data"), Files: []string{in("srv/dns/zones/example.org"), in("opt/current/example.net"), in("log/rota/log")}}
	if programs {
		n.Programs = []string{"a test"}
	}
	limits := Enter(n, slog.New(slog.NewTextHandler(os.Stdout, &slog.HandlerOptions{Level: slog.LevelDebug})))
	// The test replaces the directories now, and then closes the standard input.
	fmt.Println(entered)
	if _, err := io.ReadAll(os.Stdin); err != nil {
		return err
	}
	var errs []error
	check := func(what string, err error, allowed bool) {
		if allowed && err != nil || !allowed && !errors.Is(err, fs.ErrPermission) {
			errs = append(errs, fmt.Errorf("%s: got %v, want it allowed: %v", what, err, allowed))
		}
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for i := range 20 {
		wg.Go(func() {
			name := fmt.Sprint("file", i)
			results := map[string]error{
				"write":                os.WriteFile(in("lib/data", name), []byte("x"), 0o600),
				"make a directory":     os.MkdirAll(in("lib/data", "raft", name), 0o700),
				"write a zone file":    os.WriteFile(in("srv/dns/zones", name), nil, 0o600),
				"write in a release":   os.WriteFile(in("opt/current", name), nil, 0o600),
				"write a log":          os.WriteFile(in("log/rota", name), nil, 0o600),
				"write through a link": os.WriteFile(in("lib/data", "moved", name), nil, 0o600),
			}
			results["rename to another directory"] = os.Rename(in("lib/data", name), in("lib/data", "raft", name, "snapshot"))
			results["link to another directory"] = os.Link(in("lib/data", "raft", name, "snapshot"), in("lib/data", name))
			results["truncate"] = os.Truncate(in("lib/data", name), 0)
			results["remove"] = os.RemoveAll(in("lib/data", "raft", name))
			_, results["read elsewhere"] = os.ReadFile(in("other", "secret"))
			forbidden := map[string]error{
				"write elsewhere":     os.WriteFile(in("other", name), nil, 0o600),
				"change a file":       os.WriteFile(in("other", "secret"), nil, 0o600),
				"remove elsewhere":    os.Remove(in("other", fmt.Sprint("old", i))),
				"rename to elsewhere": os.Rename(in("lib/data", name), in("other", name)),
			}
			mu.Lock()
			defer mu.Unlock()
			for what, err := range results {
				check(what, err, true)
			}
			for what, err := range forbidden {
				check(what, err, programs)
			}
		})
	}
	wg.Wait()
	if limits.LimitsPrograms() == programs {
		errs = append(errs, errors.New("LimitsPrograms is wrong"))
	}
	noNew, err := unix.PrctlRetInt(unix.PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0)
	if err != nil || noNew == 0 != programs {
		errs = append(errs, fmt.Errorf("no_new_privs is %d (%v)", noNew, err))
	}
	now := cap.GetProc()
	for c := range cap.MaxBits() {
		if on, err := now.GetFlag(cap.Permitted, c); err != nil || on && !slices.Contains(kept, c) {
			errs = append(errs, fmt.Errorf("it still has %v (%v)", c, err))
		}
	}
	return errors.Join(errs...)
}

// program returns the path of this test as a program without cgo.
func program(t *testing.T) string {
	t.Helper()
	if !withCgo {
		return os.Args[0]
	}
	testhelp.Long(t)
	path := filepath.Join(t.TempDir(), "sandbox.test")
	c := exec.CommandContext(t.Context(), "go", "test", "-c", "-o", path, ".")
	c.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return path
}

// With cgo, rota keeps its rights.
func TestEnterWithCgo(t *testing.T) {
	testhelp.Race(t) // the only pass with cgo
	if !withCgo {
		t.Skip("built without cgo")
	}
	if l := Enter(Needs{}, slog.New(slog.DiscardHandler)); l != nil {
		t.Errorf("limited: %+v", l)
	}
}

// A real process can write in its directories, with all that rota does there, and not in other parts of the system. This holds for their paths, also
// after somebody has put other directories there.
func TestEnter(t *testing.T) {
	if abi, err := landlocksys.LandlockGetABIVersion(); err != nil || abi < minimumABI {
		t.Skipf("the kernel has no usable Landlock (version %d, %v)", abi, err)
	}
	self := program(t)
	for _, programs := range []string{"", "yes"} {
		t.Run("programs="+programs, func(t *testing.T) {
			dir := t.TempDir()
			shell := func(script string) {
				t.Helper()
				c := exec.CommandContext(t.Context(), "sh", "-ec", script)
				c.Dir = dir
				if out, err := c.CombinedOutput(); err != nil {
					t.Fatalf("%v\n%s", err, out)
				}
			}
			shell(`mkdir -p lib/data disk/part srv/dns/zones opt/1 opt/2 log/rota other
				ln -s ../../disk/part lib/data/moved; ln -s 1 opt/current
				touch other/secret; for i in $(seq 0 19); do touch other/old$i; done`)
			c := exec.CommandContext(t.Context(), self)
			c.Env = append(os.Environ(), insideDir+"="+dir, "ROTA_TEST_PROGRAMS="+programs)
			stdin, err1 := c.StdinPipe()
			stdout, err2 := c.StdoutPipe()
			if err := errors.Join(err1, err2, c.Start()); err != nil {
				t.Fatal(err)
			}
			lines := bufio.NewScanner(stdout)
			for lines.Scan() {
				t.Log(lines.Text())
				if lines.Text() == entered {
					shell(`for d in lib/data disk/part srv/dns log/rota; do mv $d $d.old; cp -a $d.old $d; done; ln -sfn 2 opt/current`)
					_ = stdin.Close()
				}
			}
			if err := c.Wait(); err != nil {
				t.Error(err)
			}
		})
	}
}
