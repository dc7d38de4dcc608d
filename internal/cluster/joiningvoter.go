package cluster

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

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
