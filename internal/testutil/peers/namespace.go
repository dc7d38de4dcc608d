package peers

import (
	"bytes"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Namespace is a network namespace without a name. Only its file and the processes in it keep it, so nothing is left when the process of
// the test ends.
type Namespace struct{ File *os.File }

// NewNamespace returns a namespace that ends with the test.
func NewNamespace(t testing.TB) Namespace {
	t.Helper()
	n, err := OpenNamespace()
	if err != nil {
		testhelp.Missing(t, "a network of its own: %v (these tests run as root)", err)
	}
	t.Cleanup(func() { n.File.Close() })
	return n
}

// OpenNamespace returns a new namespace, whose file the caller closes.
func OpenNamespace() (Namespace, error) {
	defer stay()()
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return Namespace{}, err
	}
	f, err := os.Open(thisNetwork)
	return Namespace{f}, err
}

const thisNetwork = "/proc/thread-self/ns/net"

// stay locks the goroutine to its thread. The returned function returns the thread to its network and unlocks the goroutine.
func stay() func() {
	runtime.LockOSThread()
	back, err := os.Open(thisNetwork)
	if err != nil {
		panic(err)
	}
	return func() {
		enter(back)
		back.Close()
		runtime.UnlockOSThread()
	}
}

func enter(f *os.File) {
	if err := unix.Setns(int(f.Fd()), unix.CLONE_NEWNET); err != nil {
		panic(err) // the thread would continue in the wrong network
	}
}

// Within runs f on a thread in the namespace. Processes and sockets of f stay there; goroutines that it starts do not.
func (n Namespace) Within(f func()) {
	defer stay()()
	enter(n.File)
	f()
}

// Run runs a command in the namespace and returns its output.
func (n Namespace) Run(t testing.TB, stdin, name string, args ...string) string {
	t.Helper()
	c := exec.Command(name, args...)
	var out bytes.Buffer
	c.Stdin, c.Stdout, c.Stderr = strings.NewReader(stdin), &out, &out
	var err error
	n.Within(func() { err = c.Start() })
	if err == nil {
		err = c.Wait()
	}
	if err != nil {
		t.Fatalf("%s %s: %v\n%s\n%s", name, strings.Join(args, " "), err, stdin, &out)
	}
	return out.String()
}
