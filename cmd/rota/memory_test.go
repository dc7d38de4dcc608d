package main

import (
	"flag"
	"os"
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
