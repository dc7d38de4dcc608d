// Package property runs property tests with the seed of the run. By itself, the library rapid draws a new seed each time.
package property

import (
	"flag"
	"strconv"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// useSeedOfRun leaves the flag -rapid.seed alone if somebody has given it, because rapid advises that flag to repeat a failure.
var useSeedOfRun = sync.OnceValue(func() error {
	seed := flag.Lookup("rapid.seed").Value
	if seed.String() != "0" {
		return nil
	}
	return seed.Set(strconv.FormatUint(testhelp.Seed(), 10))
})

// Check is [rapid.Check] with inputs that depend only on [testhelp.Seed].
func Check(t testing.TB, property func(*rapid.T)) {
	t.Helper()
	if err := useSeedOfRun(); err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, property)
}
