package node

import (
	"context"
	"time"
)

// leaderTroubleEvery is how often the leader looks for what it has to tell the other nodes.
const leaderTroubleEvery = 3 * time.Second

// watchLeaderTrouble keeps what api.Server.LeaderTrouble returns, for the health of this node. Other nodes ask for that together with its clock, so
// the answer must not wait for a look at all services.
func (n *Node) watchLeaderTrouble(ctx context.Context) error {
	wait := leaderTroubleEvery
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(wait):
		}
		var found []string
		began := time.Now()
		if n.Leads() && n.net != nil {
			found = n.api.LeaderTrouble()
		}
		n.leaderTrouble.Store(&found)
		wait = max(leaderTroubleEvery, 20*time.Since(began)) // with very many services, it takes a small part of the time
	}
}
