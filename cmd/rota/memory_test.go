package main

import (
	"flag"
	"os"
	"runtime"
	"testing"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

func TestMain(m *testing.M) {
	peers.InMemory()
	cobra.EnableCommandSorting = false // as in main
	// The slow tests wait for TTLs and timeouts, so more of them can run than there are processors. -parallel replaces this.
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

// A node reaps the children of the main thread as orphans, so no test may start a program there. A lock during initialization keeps that thread
// for TestMain.
var _ = func() bool {
	runtime.LockOSThread()
	return true
}()
