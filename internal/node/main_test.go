package node

import (
	"os"
	"runtime"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/util/files"
)

//rota:split these tests take longest, and most of them run in virtual time

func TestMain(m *testing.M) {
	peers.InMemory()
	files.CreateTemp = createUnlessFull
	os.Exit(m.Run())
}

// A node reaps the children of the main thread as orphans, so no test may start a program there. A lock during initialization keeps that thread
// for TestMain.
var _ = func() bool {
	runtime.LockOSThread()
	return true
}()
