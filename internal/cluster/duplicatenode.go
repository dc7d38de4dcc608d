package cluster

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// duplicateNode is a node that uses the id of another one.
type duplicateNode struct {
	id   string
	seen time.Time
}

// clearDuplicate clears the trouble of a duplicate id a minute after it was last seen, or when that id was removed.
func (g *raftTransport) clearDuplicate() {
	t := g.duplicate.Load()
	if t != nil && (time.Since(t.seen) > time.Minute || g.fsm.state().Members().WasRemoved(t.id)) && g.duplicate.CompareAndSwap(t, nil) {
		g.trouble.clear(g.log, troubleDuplicateID)
	}
}

// checkDuplicate returns an error for a node that uses the id of this node, or that of another node at another address.
func (g *raftTransport) checkDuplicate(id raft.ServerID, at raft.ServerAddress) error {
	var err error
	switch known, ok := g.consensus.server(id); {
	case id == raft.ServerID(g.id.Node):
		err = fmt.Errorf("%w: %s has the id %s of this node; was its disk copied?", ErrDuplicateID, at, id)
	case ok && known.Address != at:
		if g.net.HasMoved != nil {
			yes, certain := g.net.HasMoved(g.fsm.member(known), string(at))
			if yes {
				return nil
			}
			if !certain {
				return fmt.Errorf("node %s is at %s, but says that it has moved to %s: this is being checked", id, known.Address, at)
			}
		}
		err = fmt.Errorf("%w: node %s is at %s, but %s uses the same id; was its disk copied? if the node has moved: `rota cluster add %s %s`",
			ErrDuplicateID, id, known.Address, at, g.fsm.member(known).Label(), at)
	default:
		return nil
	}
	g.trouble.set(g.log, troubleDuplicateID, errors.New(strings.TrimPrefix(err.Error(), ErrDuplicateID.Error()+": ")))
	g.duplicate.Store(&duplicateNode{string(id), time.Now()})
	return err
}

// fromElectedLeader reports whether a message comes from another node as leader. A majority has elected it and knows
// its address; this node may have missed a change of address and learns it only from the leader. A copied disk gets no
// votes from others, so the cluster must have more than one voter.
func (g *raftTransport) fromElectedLeader(rpc raft.RPC, id raft.ServerID) bool {
	switch rpc.Command.(type) {
	case *raft.AppendEntriesRequest, *raft.InstallSnapshotRequest:
	default:
		return false
	}
	s, ok := g.consensus.server(id)
	return ok && s.Suffrage == raft.Voter && id != raft.ServerID(g.id.Node) && len(voters(g.consensus.servers(), "", "")) > 1
}
