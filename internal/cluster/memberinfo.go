package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/feature"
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
	if m.net.MemberKeys == nil || !feature.MemberKeys.In(st.Format()) {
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
