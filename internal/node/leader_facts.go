package node

import (
	"context"

	"github.com/rota-dns/rota/internal/node/leaderfacts"
	"github.com/rota-dns/rota/internal/status"
)

func (n *Node) ownView() status.OwnView { return n.api.Reader.OwnView() }

func (n *Node) askForFacts(ctx context.Context, q leaderfacts.Request) (leaderfacts.Reply, error) {
	return factsCall.ask(ctx, n.mode.leader(), q)
}
