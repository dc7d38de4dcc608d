//go:build linux

package e2e

import (
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

// The results are those of the program as it is now.
func TestDependsOnTheProgram(t *testing.T) {
	peers.DependOn(t, "../../cmd", "../../internal", "../../go.mod", "../../terraform")
}
