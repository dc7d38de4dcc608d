package nodetest

import (
	"context"
	"flag"
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/environment"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/util/files"
)

// Program is what the harness needs of a *node.Node.
type Program interface {
	Run(context.Context) error
	Leads() bool
	State() *state.State
	NameServer() *nameserver.Server
	Troubles() []rota.Trouble
}

// Setup is what a process of a node starts with.
type Setup struct {
	Environment environment.Environment
	Config      *config.Config
	Log         *slog.Logger
	Load        func() (*config.Config, error) // see node.Process
	Hangups     <-chan os.Signal               // see node.Process
}

// newProgram is set by Main.
var newProgram func(Setup) (Program, error)

// LogNodes is the flag -log.
var LogNodes = flag.Bool("log", false, "show the logs of nodes in virtual time")

// Seeds is the flag -seeds.
var Seeds = flag.Int("seeds", 0, "how many seeds a test of random faults tries in each setup; 0: as the run says")

// FirstSeed is the flag -seed.
var FirstSeed = flag.Uint64("seed", 1, "the first of these seeds")

// Main runs the tests of a package, and exits. open makes a node and does not run it.
func Main(m *testing.M, open func(Setup) (Program, error)) {
	peers.Offline()
	newProgram = open
	peers.InMemory()
	files.CreateTemp = createUnlessFull
	collectLessOften()
	os.Exit(m.Run())
}

// collectLessOften saves about a seventh of the processor time of simulations. It replaces no default of a node, because
// only the command rota tunes the garbage collector. Benchmarks keep Go's default, so that their figures stay comparable.
func collectLessOften() {
	flag.Parse()
	if flag.Lookup("test.bench").Value.String() == "" {
		debug.SetGCPercent(400)
	}
}

// A node reaps the children of the main thread as orphans, so no test may start a program there. A lock during
// initialization keeps that thread for TestMain.
var _ = func() bool {
	runtime.LockOSThread()
	return true
}()
