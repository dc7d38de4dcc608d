package node

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
)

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
