package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/state"
)

var errNotMember = errors.New("this node is not a member of the cluster")

// memberInfoInterval is how often a node checks what the cluster knows about it.
const memberInfoInterval = 10 * time.Second

// memberInfoLoop keeps the name, site and address of this node in the cluster up to date. On the leader it also removes
// nodes from the state that are no longer members.
func (m *Membership) memberInfoLoop(ctx context.Context) {
	for {
		err := m.updateMemberInfo(ctx)
		wait := memberInfoInterval
		switch {
		case err == nil:
			m.trouble.clear(m.log, troubleMember)
			if r, _ := m.role.leadership.load(); r != nil {
				wait = time.Second // the address of a member may have changed
			}
		case errors.Is(err, errAddressChanged):
			wait = time.Second // the leader may correct it soon
			m.trouble.set(m.log, troubleMember, err)
		case errors.Is(err, errNotMember) && m.consensus.removed(m.consensus.servers()):
			m.trouble.set(m.log, troubleMember, m.rejoinError(errors.New("it was removed")))
		case errors.Is(err, errNotMember), errors.Is(err, ErrNoLeader), errors.Is(err, ErrNotLeader), errors.Is(err, ErrNoAnswer), errors.Is(err, ErrClosed), ctx.Err() != nil:
			wait = time.Second
		default:
			m.trouble.set(m.log, troubleMember, err)
		}
		m.consensus.transport.clearDuplicate()
		_, changed := m.role.leadership.load()
		select {
		case <-changed:
		case <-time.After(wait):
		case <-ctx.Done():
			return
		}
	}
}

// rejection is the refusal of this node by another one.
type rejection struct {
	err error
	at  time.Time
}

// noteRejection stores a refusal. Of several in a row it keeps the first error, because their texts differ.
func (g *raftTransport) noteRejection(err error) {
	if before := g.lastRejection(); before != nil {
		err = before
	}
	g.rejection.Store(&rejection{err, time.Now()})
}

// lastRejection returns why another node refused this one lately, or nil. A node that was removed while it was down
// learns it only in this way.
func (g *raftTransport) lastRejection() error {
	if r := g.rejection.Load(); r != nil && time.Since(r.at) < 2*memberInfoInterval {
		return r.err
	}
	return nil
}

// rejoinError returns what a removed node still does, and how it can join again.
func (m *Membership) rejoinError(removed error) error {
	how := cmp.Or(m.net.RejoinHint, "give it an empty data directory")
	return fmt.Errorf("%w. It answers from the state of that time. To let it join again as a new node: %s", removed, how)
}

// newKeys returns the keys of members that are not in the state yet.
func (m *Membership) newKeys(st *state.State) (out []state.NodeKey) {
	if m.net.MemberKeys == nil {
		return nil
	}
	for _, k := range m.net.MemberKeys() {
		if !st.Members().HasKey(k) && slices.ContainsFunc(st.Members().Nodes(), func(x state.Node) bool { return x.ID == k.Node }) {
			out = append(out, k)
		}
	}
	return out
}

func (m *Membership) updateMemberInfo(ctx context.Context) error {
	if _, led := m.consensus.leader(); !led {
		if err := m.consensus.transport.lastRejection(); err != nil {
			return m.rejoinError(err)
		}
	}
	st := m.fsm.state() // must be read before the servers, so that it is not newer
	servers := m.consensus.servers()
	me, err := findServer(servers, m.id.Node)
	if err != nil {
		return errNotMember
	}
	round, _ := m.role.leadership.load()
	if round == nil && m.consensus.leading() {
		return ErrNotLeader // the EventLead of this term comes first
	}
	if round != nil {
		if err := m.updateAddresses(ctx, servers); err != nil {
			return err
		}
	} else if me.Address != m.address() {
		if me.Suffrage == raft.Voter && len(voters(servers, "", m.id.Node)) == 0 {
			return ErrNotLeader // it will lead soon and then correct the address itself
		}
		return m.addressError(me)
	}
	if want := (state.Node{ID: m.id.Node, Name: m.name, Site: m.net.Site}); !slices.Contains(st.Members().Nodes(), want) {
		if _, err := m.appender.append(ctx, state.Event{Kind: state.EventNodes, Nodes: []state.Node{want}}); err != nil {
			return err
		}
	}
	if round == nil {
		return nil
	}
	var gone []state.Node
	for _, x := range st.Members().Nodes() {
		if _, err := findServer(servers, x.ID); err != nil {
			gone = append(gone, state.Node{ID: x.ID, Gone: true})
		}
	}
	keys := m.newKeys(st)
	if len(gone) == 0 && len(keys) == 0 {
		return nil
	}
	_, err = m.appender.appendLocal(ctx, state.Event{Kind: state.EventNodes, Nodes: gone, Keys: keys})
	return err
}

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
