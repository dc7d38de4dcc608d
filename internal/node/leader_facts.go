package node

import (
	"context"
	"net/http"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/leaderfacts"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/status"
)

// ownView returns what this node knows without a copy of the leader's facts. All parts of the node use this view,
// because the copy exists only while somebody asks.
func (n *Node) ownView() *status.View { return n.api.Reader.OwnView() }

func (n *Node) askForFacts(ctx context.Context, q leaderfacts.Request) (leaderfacts.Reply, error) {
	return n.mode.leader().facts(ctx, q)
}

func (n *Node) serveFacts(ctx context.Context, _ link.Identity, q leaderfacts.Request) (leaderfacts.Reply, error) {
	return n.factsServer.Answer(ctx, q)
}

func (own *ownLog) facts(ctx context.Context, q leaderfacts.Request) (out leaderfacts.Reply, err error) {
	to, ok := own.raft.Leader()
	if !ok || to.Self {
		return out, cluster.ErrNoLeader
	}
	err = own.net.Call(ctx, to.ID, http.MethodPost, membership.FactsPath, q, &out)
	return out, err
}

func (c leaderClient) facts(ctx context.Context, q leaderfacts.Request) (out leaderfacts.Reply, err error) {
	err = c.poll(ctx, standbyFactsPath, q, &out)
	return out, err
}
