package peers

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"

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
