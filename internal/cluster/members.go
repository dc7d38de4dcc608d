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

// Member is a node of the cluster.
type Member = ClusterMember

// ClusterMember is the name of Member in openapi.json.
type ClusterMember struct {
	ID      string `json:"id" doc:"Made once."`
	Name    string `json:"name" doc:"Empty until the node, or whoever added it, said it."`
	Site    string `json:"site,omitempty"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
	Self    bool   `json:"self" doc:"It is the node that answers."`
	Leader  bool   `json:"leader"`

	LastContact time.Duration `json:"last_contact_ns" doc:"Since it answered the leader; -1: never, or the leader has not told this node."`
	SilentSince time.Time     `json:"silent_since,omitzero" doc:"While it does not answer the node that is asked: since when."`
	Trailing    uint64        `json:"trailing" doc:"Entries of the log that it does not hold yet. Means nothing while last_contact_ns is -1."`
}

// Label returns the name, or the id if the name is unknown.
func (m ClusterMember) Label() string { return cmp.Or(m.Name, m.ID) }

// Members returns the members of the cluster as far as this node knows, sorted by name.
func (n *Node) Members() []Member { return n.consensus.members() }

func (c *consensus) members() []Member {
	r := c.raft.Load()
	_, leader := c.leaderWithID()
	leads := c.leading()
	last := r.LastIndex()
	var out []Member
	for _, s := range c.servers() {
		m := c.fsm.member(s)
		m.Leader = s.ID == leader
		m.LastContact = -1
		switch {
		case m.Self:
			m.LastContact = 0
		case leads:
			if contact := c.transport.contact(s.ID); !contact.at.IsZero() {
				m.LastContact = time.Since(contact.at)
				m.Trailing = last - min(last, contact.lastIndex)
			} else {
				m.Trailing = last
			}
		}
		out = append(out, m)
	}
	slices.SortFunc(out, func(a, b Member) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	return out
}

// Membership changes the members of the cluster, and keeps their names and addresses up to date. All methods may be called at any time from any goroutine.
type Membership struct {
	*local
	fsm       *fsm
	consensus *consensus
	appender  *appender
	role      *leaderRole

	changeLock chan struct{} // held while members are changed
}

// Errors when members are changed.
var (
	ErrNoMember    = errors.New("no such node in the cluster")
	ErrUnreachable = errors.New("the node does not answer")
	ErrBehind      = errors.New("the node is still catching up")
	ErrNoMajority  = errors.New("fewer than a majority of the voters would answer")
)

// ErrAlone means that a node without a Network was asked to do something with other nodes.
var ErrAlone = errors.New("this node runs alone, without a cluster port: write cluster: {election: raft} in the configuration")

// AddNonvoter adds a node without a vote: it gets all events, answers queries, probes and reports. It needs an ID and an
// Address. If the node is a member already, its address is changed. A removed node is refused with state.ErrRemoved. All
// changes of members return ErrNotLeader on a follower.
func (m *Membership) AddNonvoter(ctx context.Context, node Member) error {
	if node.ID == "" || node.Address == "" {
		return errors.New("a node needs an id and an address")
	}
	err := m.changeMembers(ctx, func(r *raft.Raft, servers []raft.Server) (raft.IndexFuture, error) {
		if m.fsm.state().Members().WasRemoved(node.ID) {
			return nil, state.ErrRemoved
		}
		suffrage := raft.Nonvoter
		for _, s := range servers {
			switch {
			case string(s.ID) == node.ID && string(s.Address) == node.Address:
				return nil, nil
			case string(s.ID) == node.ID && m.consensus.alive(s.ID) && !m.hasMoved(s, node.Address):
				return nil, fmt.Errorf("%w: node %s answers at %s; it cannot be at %s as well", ErrDuplicateID, node.ID, s.Address, node.Address)
			case string(s.ID) == node.ID:
				suffrage = s.Suffrage
			case string(s.Address) == node.Address:
				return nil, fmt.Errorf("the address %s is that of node %s: remove that one first (`rota cluster remove %s`), or give this one another", node.Address, m.fsm.member(s).Label(), m.fsm.member(s).Label())
			}
		}
		for _, x := range m.fsm.state().Members().Nodes() {
			if x.Name == node.Name && x.ID != node.ID {
				return nil, fmt.Errorf("the name %q is that of node %s: remove that one first (`rota cluster remove %s`), or give this one another", node.Name, x.ID, node.Name)
			}
		}
		for _, v := range m.fsm.state().SpecWithoutServices().Vantages {
			if v.Agent && v.Name == node.Name {
				return nil, fmt.Errorf("the name %q is that of an agent: give the node another", node.Name)
			}
		}
		if suffrage == raft.Voter {
			return r.AddVoter(raft.ServerID(node.ID), raft.ServerAddress(node.Address), expectedIndex(ctx), enqueueTimeout), nil
		}
		return r.AddNonvoter(raft.ServerID(node.ID), raft.ServerAddress(node.Address), expectedIndex(ctx), enqueueTimeout), nil
	})
	if err != nil {
		return fmt.Errorf("add %s: %w", node.Label(), err)
	}
	if node.Name == "" {
		return nil
	}
	_, err = m.appender.appendLocal(ctx, state.Event{Kind: state.EventNodes, Nodes: []state.Node{{ID: node.ID, Name: node.Name, Site: node.Site}}})
	return err
}

// AddVoter adds a node, waits until it has caught up, and gives it a vote. If the node does not answer before ctx ends,
// it is removed again: otherwise a wrong address could cost the majority.
func (m *Membership) AddVoter(ctx context.Context, node Member) error {
	return m.addVoter(ctx, node, func() error { return nil })
}

// AddJoiningVoter is AddVoter for a node that joins by itself and may soon be gone again. It gets its vote when all
// voters have answered once more, and after minJoinTime if its vote makes the majority larger. If a voter does not
// answer, the node is added without a vote and without an error.
func (m *Membership) AddJoiningVoter(ctx context.Context, node Member) error {
	return m.addVoter(ctx, node, (&joiningVoter{members: m, id: node.ID}).mayVote)
}

func (m *Membership) addVoter(ctx context.Context, node Member, may func() error) error {
	s, err := findServer(m.consensus.servers(), node.ID)
	fresh := err != nil
	if err := m.AddNonvoter(ctx, node); err != nil {
		return err
	}
	if fresh || string(s.Address) != node.Address {
		ctx = WithMembersIndex(ctx, 0) // the members have just been changed by this call
	}
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		err := may()
		if errors.Is(err, errVoterUnreachable) {
			return nil
		}
		if err == nil {
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), enqueueTimeout) // without a majority it would never return
			err = m.Promote(last, node.ID)
			cancel()
		}
		if err == nil || !errors.Is(err, ErrUnreachable) && !errors.Is(err, ErrBehind) {
			return err
		}
		select {
		case <-tick.C:
			continue
		case <-m.closing:
			return ErrClosed
		case <-ctx.Done():
		}
		if fresh && errors.Is(err, ErrUnreachable) {
			undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), enqueueTimeout)
			defer cancel()
			return errors.Join(fmt.Errorf("%w at %s: it was not added", err, node.Address), m.undoAdd(undo, node.ID))
		}
		return err
	}
}

// undoAdd removes a node that was added and never answered. The event must come first: it says that the node may be
// added again.
func (m *Membership) undoAdd(ctx context.Context, id string) error {
	_, err := m.appender.appendLocal(ctx, state.Event{Kind: state.EventNodes, Nodes: []state.Node{{ID: id, Gone: true, Unmet: true}}})
	if err != nil {
		return err
	}
	return m.removeServer(ctx, id)
}

// maxTrailing is how many entries a new voter may lack. It may be needed for a majority at once.
const maxTrailing = 256

// Promote gives a node a vote. The node must answer and have caught up.
func (m *Membership) Promote(ctx context.Context, id string) error {
	return m.changeMembers(ctx, func(r *raft.Raft, servers []raft.Server) (raft.IndexFuture, error) {
		s, err := findServer(servers, id)
		if err != nil || s.Suffrage == raft.Voter {
			return nil, err
		}
		if !m.consensus.alive(s.ID) {
			return nil, fmt.Errorf("%w: %s", ErrUnreachable, m.fsm.member(s).Label())
		}
		last := r.LastIndex()
		if behind := last - min(last, m.consensus.transport.contact(s.ID).lastIndex); behind > maxTrailing {
			return nil, fmt.Errorf("%w: %s lacks %d entries of the log", ErrBehind, m.fsm.member(s).Label(), behind)
		}
		return r.AddVoter(s.ID, s.Address, expectedIndex(ctx), enqueueTimeout), nil
	})
}

// Demote removes the vote of a node, which stays a member. The error is ErrNoMajority if too few voters would be left.
func (m *Membership) Demote(ctx context.Context, id string) error {
	return m.changeMembers(ctx, func(r *raft.Raft, servers []raft.Server) (raft.IndexFuture, error) {
		s, err := findServer(servers, id)
		if err != nil || s.Suffrage != raft.Voter {
			return nil, err
		}
		if err := m.checkRemovable(servers, s); err != nil {
			return nil, err
		}
		return r.DemoteVoter(s.ID, expectedIndex(ctx), enqueueTimeout), nil
	})
}

// Remove removes a node from the cluster. The state remembers its id (state.Members.WasRemoved): it can join again only as
// a new node with an empty data directory. The error is ErrNoMajority if too few voters would be left. The caller must
// revoke its certificate.
func (m *Membership) Remove(ctx context.Context, id string) error {
	if err := m.removeServer(ctx, id); err != nil {
		return err
	}
	if id == m.id.Node {
		return nil // the next leader does the rest
	}
	// This makes the name free at once. If this node cannot do it, the next leader does.
	_, err := m.appender.appendLocal(ctx, state.Event{Kind: state.EventNodes, Nodes: []state.Node{{ID: id, Gone: true}}})
	if errors.Is(err, ErrNotLeader) {
		err = nil
	}
	return err
}

// removeServer removes a node from the raft configuration.
func (m *Membership) removeServer(ctx context.Context, id string) error {
	err := m.changeMembers(ctx, func(r *raft.Raft, servers []raft.Server) (raft.IndexFuture, error) {
		s, err := findServer(servers, id)
		if err != nil {
			return nil, err
		}
		if err := m.checkRemovable(servers, s); err != nil {
			return nil, err
		}
		return r.RemoveServer(s.ID, expectedIndex(ctx), enqueueTimeout), nil
	})
	if err != nil {
		who := Member{ID: id}
		if s, ok := m.consensus.server(raft.ServerID(id)); ok {
			who = m.fsm.member(s)
		}
		return fmt.Errorf("remove %s: %w", who.Label(), err)
	}
	return nil
}

// checkMajority returns ErrNoMajority if fewer than a majority of voters answer: then nothing could be committed any
// more.
func (m *Membership) checkMajority(voters []raft.ServerID) error {
	up := 0
	for _, id := range voters {
		if m.consensus.alive(id) {
			up++
		}
	}
	if up < len(voters)/2+1 {
		return fmt.Errorf("%w: %d of %d", ErrNoMajority, up, len(voters))
	}
	return nil
}

// checkRemovable returns an error if too few voters would be left without a node.
func (m *Membership) checkRemovable(servers []raft.Server, s raft.Server) error {
	if s.Suffrage != raft.Voter {
		return nil
	}
	left := voters(servers, "", string(s.ID))
	if len(left) == 0 {
		return fmt.Errorf("%w: %s is the only voter", ErrNoMajority, m.fsm.member(s).Label())
	}
	return m.checkMajority(left)
}

// CheckRemovable returns nil if the cluster can continue without a node, ErrNoMember, or ErrNoMajority if too few
// voters would be left. The node must be the leader.
func (m *Membership) CheckRemovable(id string) error {
	servers := m.consensus.servers()
	s, err := findServer(servers, id)
	if err != nil {
		return err
	}
	return m.checkRemovable(servers, s)
}

// changeMembers makes one change of the raft configuration, on the leader. Only one runs at a time, so the servers that
// f gets are current.
func (m *Membership) changeMembers(ctx context.Context, f func(r *raft.Raft, servers []raft.Server) (raft.IndexFuture, error)) error {
	if m.alone {
		return ErrAlone
	}
	if !m.consensus.calls.enter() {
		return ErrClosed
	}
	select {
	case m.changeLock <- struct{}{}:
	case <-ctx.Done():
		m.consensus.calls.leave()
		return ctx.Err()
	}
	over := func() {
		<-m.changeLock
		m.consensus.calls.leave()
	}
	r := m.consensus.raft.Load()
	if !m.consensus.leading() {
		over()
		return ErrNotLeader
	}
	future, err := f(r, m.consensus.servers())
	if future == nil || err != nil {
		over()
		return err
	}
	done := make(chan error, 1)
	go func() { // ends when raft answers; Close waits for it
		defer over()
		done <- future.Error()
	}()
	select {
	case err := <-done:
		return raftError(err)
	case <-ctx.Done():
		return fmt.Errorf("not confirmed yet: %w", ctx.Err())
	}
}

func findServer(servers []raft.Server, id string) (raft.Server, error) {
	for _, s := range servers {
		if string(s.ID) == id {
			return s, nil
		}
	}
	return raft.Server{}, fmt.Errorf("%w: %s", ErrNoMember, id)
}

func voters(servers []raft.Server, with, without string) (out []raft.ServerID) {
	for _, s := range servers {
		if s.Suffrage == raft.Voter && string(s.ID) != without && string(s.ID) != with {
			out = append(out, s.ID)
		}
	}
	if with != "" {
		out = append(out, raft.ServerID(with))
	}
	return out
}

// MembersIndex returns the index of the last log entry that changed the members; 0: unknown.
func (n *Node) MembersIndex() uint64 { return n.fsm.membersIndex.Load() }

type membersIndexKey struct{}

// WithMembersIndex returns a context with which a change of members is refused if the members have changed since the
// log entry at index. So two people cannot overwrite each other's changes.
func WithMembersIndex(ctx context.Context, index uint64) context.Context {
	return context.WithValue(ctx, membersIndexKey{}, index)
}

// expectedIndex returns the index of WithMembersIndex; 0: there is none.
func expectedIndex(ctx context.Context) uint64 {
	index, _ := ctx.Value(membersIndexKey{}).(uint64)
	return index
}
