package node

import (
	"os"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

func TestMain(m *testing.M) {
	peers.InMemory()
	os.Exit(m.Run())
}
