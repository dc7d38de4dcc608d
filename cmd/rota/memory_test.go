package main

import (
	"os"
	"testing"

	"github.com/spf13/cobra"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

func TestMain(m *testing.M) {
	peers.InMemory()
	cobra.EnableCommandSorting = false // as in main
	os.Exit(m.Run())
}
