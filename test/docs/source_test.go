package docs_test

import (
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

// This reads the source files, so that Go does not use cached results for another version of the program.
func TestDependsOnTheProgram(t *testing.T) {
	peers.DependOn(t, "../../cmd", "../../internal", "../../go.mod")
}
