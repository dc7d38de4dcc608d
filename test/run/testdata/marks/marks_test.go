package marks

import (
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/test/run/testdata/record"
)

func TestSteps(t *testing.T) {
	if testhelp.Continues(t, "later") {
		record.Ran(t)
	}
}

func TestUnmarked(t *testing.T) { record.Ran(t) }
func TestRace(t *testing.T)     { testhelp.Race(t); record.Ran(t) }
func TestNoRace(t *testing.T)   { testhelp.NoRace(t); record.Ran(t) }
func TestFull(t *testing.T)     { testhelp.Full(t); record.Ran(t) }
func TestLarge(t *testing.T)    { testhelp.Full(t); testhelp.NoRace(t); record.Ran(t) }
func TestSize(t *testing.T)     { t.Run(testhelp.Size("few", "many"), record.Ran) }
func TestSkipped(t *testing.T)  { t.Skip("a file is missing") }
func TestWhole(t *testing.T)    { testhelp.Full(t); nodetest.Run(t) }

var nodetest = struct{ Run func(*testing.T) }{record.Ran}
