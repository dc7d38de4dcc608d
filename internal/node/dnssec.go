package node

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/state"
)

// keepKeys runs the Keeper. The old events that a new node applies first name keys that nobody has any more.
func (n *Node) keepKeys(ctx context.Context) error {
	select {
	case <-ctx.Done():
	case <-n.mode.CaughtUp():
	}
	return n.keys.Run(ctx)
}

func (n *Node) keyTroubles() []rota.Trouble { return n.keys.Troubles(n.State()) }

// leadKeys renews signatures and changes keys while this node leads.
func (own *ownLog) leadKeys(ctx context.Context) error {
	n := own.node
	l := zonekeys.Leader{
		Keeper: n.keys, Name: n.name, Log: n.log.With("component", "dnssec"), Append: own.raft.Append,
		Parent: own.parentForLeader, Lagging: n.dnsWatch.Lagging,
		Frozen: func() bool { return n.freeze.current() != nil },
	}
	return l.Run(ctx)
}

// refreshed returns zonekeys.Keeper.Answers. s may be nil.
func refreshed(s *nameserver.Server, current func() *state.State) func() *state.State {
	return func() *state.State {
		st := current()
		if s != nil {
			s.Refresh()
		}
		return st
	}
}

// keyPeers returns the other nodes, also those without a vote: they answer queries, too.
func (n *Node) keyPeers() (out []zonekeys.Peer) {
	own := n.own.Load()
	if own == nil || own.net == nil {
		return nil
	}
	for _, m := range own.raft.Members() {
		if !m.Self {
			out = append(out, zonekeys.Peer{Name: m.Label(), Ask: func(ctx context.Context, r zonekeys.Request) (reply zonekeys.Reply, err error) {
				err = own.net.Call(ctx, m.ID, http.MethodPost, zonekeys.Path, r, &reply)
				return reply, err
			}})
		}
	}
	return out
}

// serveKeys answers nodes that are members, and no agent.
func serveKeys(members *membership.Members, k *zonekeys.Keeper) http.HandlerFunc {
	return members.MembersOnly(membership.NodeHandler(zonekeys.MaxRequest, func(_ context.Context, _ link.Identity, r zonekeys.Request) (zonekeys.Reply, error) {
		return k.Reply(r), nil
	}))
}

// parentPath is where the leader lets another node ask the parent of a zone.
const parentPath = "/v1/zone-parent"

// parentForLeader is dnswatch.Watch.ParentDS, by a node that serves the zone: only its file says whom to ask.
func (own *ownLog) parentForLeader(ctx context.Context, zone rota.Name) (view dnssec.ParentView) {
	for _, z := range own.raft.State().Revision().Zones() {
		if z.Name != zone || own.net == nil || slices.Contains(z.Nodes, own.raft.ID()) {
			continue
		}
		for _, id := range z.Nodes {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			err := own.net.Call(ctx, id, http.MethodPost, parentPath, zone, &view)
			if cancel(); err == nil {
				return view
			}
		}
	}
	return own.node.dnsWatch.ParentDS(ctx, zone)
}

func (n *Node) serveParent(ctx context.Context, _ link.Identity, zone rota.Name) (dnssec.ParentView, error) {
	return n.dnsWatch.ParentDS(ctx, zone), nil
}
