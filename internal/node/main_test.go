package node

import (
	"testing"

	"github.com/rota-dns/rota/internal/node/nodetest"
)

func TestMain(m *testing.M) { nodetest.Main(m, openForTest) }

func openForTest(s nodetest.Setup) (nodetest.Program, error) {
	n, err := NewIn(s.Environment, s.Config, s.Log)
	if err != nil {
		return nil, err
	}
	n.Load, n.Hangups = s.Load, s.Hangups
	return n, nil
}

// inside returns the Node in the process that runs, or else in the last one. A test that needs no private names
// belongs in test/nodes.
func inside(m *nodetest.Node) *Node { return m.Process().Program.(*Node) }
