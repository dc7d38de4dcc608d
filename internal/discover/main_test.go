package discover

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

func TestMain(m *testing.M) {
	peers.Offline()
	goleak.VerifyTestMain(m)
}
