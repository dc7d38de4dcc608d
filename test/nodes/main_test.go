package nodes

import (
	"testing"

	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/node/nodetest"
)

func TestMain(m *testing.M) { nodetest.Main(m, open) }

func open(s nodetest.Setup) (nodetest.Program, error) {
	n, err := node.NewIn(s.Environment, s.Config, s.Log)
	if err != nil {
		return nil, err
	}
	n.Load, n.Hangups = s.Load, s.Hangups
	return n, nil
}
