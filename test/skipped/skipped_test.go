// Package skipped tells who runs `go test ./...` that these were not all tests.
package skipped

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Go hides the output of a package that passes, so the note goes to the terminal if there is one. Without m.Run, Go does not cache the result, and
// the note appears each time.
func TestMain(*testing.M) {
	flag.Parse()
	if !testhelp.Quick() {
		return
	}
	out := os.Stdout
	if terminal, err := os.OpenFile("/dev/tty", os.O_WRONLY, 0); err == nil && !testing.Verbose() {
		out = terminal
	}
	fmt.Fprintln(out, "Skipped: long tests, tests with real servers, and test/e2e. `make test` lists them, and `./test/all --full` runs them.")
}
