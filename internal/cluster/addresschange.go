package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// updateAddresses brings the addresses of members up to date on the leader: its own, and those of members that have
// moved. raft accepts one change at a time.
func (m *Membership) updateAddresses(ctx context.Context, servers []raft.Server) error {
	now := map[raft.ServerID]raft.ServerAddress{}
	for _, s := range servers {
		if s.ID == raft.ServerID(m.id.Node) {
			now[s.ID] = m.address()
		} else if at := m.consensus.transport.contact(s.ID).address; m.consensus.alive(s.ID) && at != "" && m.hasMoved(s, at) {
			now[s.ID] = raft.ServerAddress(at)
		}
	}
	for {
		id, to, more := nextAddressChange(servers, now)
		if !more {
			return nil
		}
		err := m.changeMembers(ctx, func(r *raft.Raft, servers []raft.Server) (raft.IndexFuture, error) {
			s, err := findServer(servers, string(id))
			if err != nil {
				return nil, err
			}
			m.log.Info("the address of a node has changed", "node", m.fsm.member(s).Label(), "was", s.Address, "is", to)
			if s.Suffrage == raft.Voter {
				return r.AddVoter(id, to, 0, enqueueTimeout), nil
			}
			return r.AddNonvoter(id, to, 0, enqueueTimeout), nil
		})
		if err != nil {
			return err
		}
		servers = m.consensus.servers()
	}
}

func (m *Membership) hasMoved(s raft.Server, at string) bool {
	if s.ID == raft.ServerID(m.id.Node) {
		return m.address() == raft.ServerAddress(at)
	}
	if m.net.HasMoved == nil || string(s.Address) == at {
		return false
	}
	yes, _ := m.net.HasMoved(m.fsm.member(s), at)
	return yes
}

// nextAddressChange returns the next server to change and its new address. raft allows no two servers at one address,
// so when two servers have exchanged their addresses, one of them first gets an address that does not exist (RFC 6761
// reserves .invalid).
func nextAddressChange(servers []raft.Server, now map[raft.ServerID]raft.ServerAddress) (id raft.ServerID, to raft.ServerAddress, more bool) {
	for _, s := range servers {
		want, ok := now[s.ID]
		if !ok || want == s.Address {
			continue
		}
		i := slices.IndexFunc(servers, func(o raft.Server) bool { return o.Address == want })
		if i < 0 {
			return s.ID, want, true
		}
		if now[servers[i].ID] != want {
			id, to, more = servers[i].ID, raft.ServerAddress(string(servers[i].ID)+".invalid:1"), true
		}
	}
	return id, to, more
}

var errAddressChanged = errors.New("this node has moved")

// addressError returns what to do when the cluster knows this node at another address.
func (m *Membership) addressError(me raft.Server) error {
	if _, led := m.consensus.leader(); led {
		return fmt.Errorf("%w from %s to %s: run on another node: `rota cluster add %s %s`", errAddressChanged, me.Address, m.address(), m.name, m.address())
	}
	return fmt.Errorf("%w from %s to %s, and no node leads. This node finds the others, and they find it, if cluster.join names their addresses; "+
		"or run on another node: `rota cluster add %s %s`", errAddressChanged, me.Address, m.address(), m.name, m.address())
}
