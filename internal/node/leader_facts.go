package node

import (
	"context"

	"github.com/rota-dns/rota/internal/node/leaderfacts"
	"github.com/rota-dns/rota/internal/status"
)

// ownView returns what this node knows without a copy of the leader's facts. All parts of the node use this view,
// because the copy exists only while somebody asks.
func (n *Node) ownView() *status.View { return n.api.Reader.OwnView() }

func (n *Node) askForFacts(ctx context.Context, q leaderfacts.Request) (leaderfacts.Reply, error) {
	return factsCall.ask(ctx, n.mode.leader(), q)
}
