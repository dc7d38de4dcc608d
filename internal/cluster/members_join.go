package cluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
)

// Join prepares an empty data directory for a node that waits until the leader of a cluster adds it. It refuses a
// directory that contains a node.
func Join(dir string, id Identity) error {
	if id.Cluster == "" || id.Node == "" || id.Name == "" {
		return errors.New("join: the id of the cluster, the id of the node or its name is missing")
	}
	unlock, err := openDir(dir)
	if err != nil {
		return err
	}
	defer unlock()
	for _, f := range []string{identityFile, stateFile, previousFile, raftDir} {
		if has, err := exists(filepath.Join(dir, f)); err != nil || has {
			return errors.Join(err, fmt.Errorf("join: %s already belongs to a node: give the new node an empty data directory", dir))
		}
	}
	return writeIdentity(dir, identity{Format: identityFormat, Cluster: id.Cluster, Node: id.Node, Name: id.Name, Initialized: true, Joining: true})
}

// minJoinTime is how long a new node must be reachable before it gets a vote that makes the majority larger.
const minJoinTime = 3 * time.Second

var errVoterUnreachable = errors.New("a voter does not answer")

// UnreachableVoters returns the voters, except one, that do not answer the leader.
func (m *Membership) UnreachableVoters(beside string) (out []Member) {
	for _, s := range m.consensus.servers() {
		if s.Suffrage == raft.Voter && string(s.ID) != beside && !m.consensus.alive(s.ID) {
			out = append(out, m.fsm.member(s))
		}
	}
	return out
}

// joiningVoter is a node that waits for its vote, on the leader.
type joiningVoter struct {
	members *Membership
	id      string
	call    uint64 // all voters must answer a later call than this; 0: another condition is not met yet
}

// mayVote returns why the node gets no vote yet, or nil. One more voter can make the majority larger. If the new node
// then fails while another voter is dead, the cluster stops, although it would have continued without the new node. A
// voter that has just died may not be noticed yet, so each must answer once more.
func (c *joiningVoter) mayVote() error {
	m := c.members
	servers := m.consensus.servers()
	s, err := findServer(servers, c.id)
	if err != nil || s.Suffrage == raft.Voter {
		return err
	}
	before := c.call
	c.call = 0
	if silent := m.UnreachableVoters(c.id); len(silent) > 0 {
		return fmt.Errorf("%w: %s", errVoterUnreachable, silent[0].Label())
	}
	others := voters(servers, "", c.id)
	larger := len(others)%2 == 1 // the new vote makes the majority larger
	switch {
	case !m.consensus.alive(s.ID):
		return fmt.Errorf("%w: %s", ErrUnreachable, m.fsm.member(s).Label())
	case larger && time.Since(m.consensus.transport.contact(s.ID).reachableSince) < minJoinTime:
		return fmt.Errorf("%w: %s has just joined", ErrBehind, m.fsm.member(s).Label())
	}
	if c.call = before; before == 0 {
		c.call = m.consensus.transport.lastCall()
	}
	for _, id := range append(others, s.ID) {
		if id != raft.ServerID(m.id.Node) && m.consensus.transport.contact(id).call <= c.call {
			return fmt.Errorf("%w: a vote for %s waits until all voters have answered once more", ErrBehind, m.fsm.member(s).Label())
		}
	}
	return nil
}

// CaughtUp returns a channel that is closed when State is recent enough to answer from. It is closed at once, except on
// a node that has just joined: that one first receives the history of the cluster, and its state is outdated meanwhile.
func (n *Node) CaughtUp() <-chan struct{} { return n.data.caughtUp }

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
