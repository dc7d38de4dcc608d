package exporter

import (
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

func TestMain(m *testing.M) {
	peers.Offline()
	m.Run()
}
