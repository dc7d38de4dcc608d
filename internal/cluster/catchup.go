package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// catchUpInterval is how often a joining node checks whether it has caught up. It also checks at each change of the
// state, but the last committed entry may be no event.
const catchUpInterval = 50 * time.Millisecond

// watchCatchUp closes caughtUp once the node has caught up for the first time.
func (n *Node) watchCatchUp(ctx context.Context) {
	for {
		changed := n.Changed()
		if n.hasCaughtUp() {
			close(n.data.caughtUp)
			return
		}
		select {
		case <-changed:
		case <-time.After(catchUpInterval):
		case <-ctx.Done():
			return
		}
	}
}

// hasCaughtUp reports whether this node leads, or its state contains every event that a leader has said is committed.
// It is false until such a leader was heard.
func (n *Node) hasCaughtUp() bool {
	if r, _ := n.role.leadership.load(); r != nil {
		return true
	}
	i := n.consensus.raft.Load().AppliedIndex() // raft counts an entry as applied before the state contains it
	if n.consensus.transport.lastUpToDate(i).IsZero() || i < n.consensus.transport.committed() {
		return false
	}
	for ; i > n.State().Index(); i-- {
		var l raft.Log
		switch err := n.data.disk.GetLog(i, &l); {
		case errors.Is(err, raft.ErrLogNotFound):
			return true // it is part of a snapshot that the state contains
		case err != nil || l.Type == raft.LogCommand:
			return false
		}
	}
	return true
}

// saveCaughtUp stores in the identity file that the node has joined. From then on an empty log is an error, and the
// node starts with the state on its disk.
func (d *dataDir) saveCaughtUp() error {
	id := d.id
	id.Joining, id.Format = false, d.neededFormat
	if err := writeIdentity(d.path, id); err != nil {
		d.trouble.set(d.log, troubleIdentity, err)
		return fmt.Errorf("identity: %w", err)
	}
	d.trouble.clear(d.log, troubleIdentity)
	d.joining = false
	return nil
}

// CaughtUp returns a channel that is closed when State is recent enough to answer from. It is closed at once, except on
// a node that has just joined: that one first receives the history of the cluster, and its state is outdated meanwhile.
func (n *Node) CaughtUp() <-chan struct{} { return n.data.caughtUp }
