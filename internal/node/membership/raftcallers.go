package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/text"
)

// Only members may send raft messages to this node, since raft itself checks nothing. This node may not know the newest
// member yet, which may lead already. Then it asks the other members and the nodes at the addresses of cluster.join and
// of the join token. A node that waits to become a member knows no others. It trusts the nodes that it asks, and while
// none of them answers it accepts every caller with a valid certificate: it has no data yet.

// mayCallRaft returns an error if a node may not send raft messages here. It may ask other nodes until ctx ends.
func (w *Network) mayCallRaft(ctx context.Context, caller link.Identity) error {
	n := w.node.Load()
	for ; n == nil; n = w.node.Load() { // the port opens a moment before the node is ready
		if clock.Pause(ctx, 10*time.Millisecond, nil) != nil {
			return errors.New("this node has not started yet")
		}
	}
	if err := w.checkRemoved(n.State(), caller); err != nil {
		return err
	}
	if slices.ContainsFunc(w.members(), func(m link.Member) bool { return m.Matches(caller) }) {
		w.unknownCallers.forget(caller)
		return nil
	}
	if w.unknownCallers.isMember(ctx, caller) {
		return nil
	}
	return fmt.Errorf("%s is not a member of the cluster, as far as this node and the nodes that it asked know. If it is one: add another node of the cluster "+
		"to cluster.join here, and restart this node", caller)
}

// checkRaftMessage returns an error if a connection may not be used for raft messages of the node with this id.
func (w *Network) checkRaftMessage(from net.Conn, id string) error {
	c, ok := from.(*link.Conn)
	if !ok {
		return errors.New("the connection has no certificate")
	}
	caller, err := w.callerAs(c.Peer, id)
	if err != nil {
		return err
	}
	return w.mayCallRaft(lifecycle.Ended, caller)
}

// isRaftPeer returns an error if a connection leads to another node than the one with this id.
func (w *Network) isRaftPeer(to net.Conn, id string) error {
	c, ok := to.(*link.Conn)
	if !ok {
		return errors.New("the connection has no certificate")
	}
	if _, err := w.callerAs(c.Peer, id); err != nil {
		return fmt.Errorf("%s answers instead of node %s", c.Peer, id)
	}
	return nil
}

// callerAs returns the identity of a caller that uses a node id, or an error if its certificate belongs to another
// node. Certificates that rota did not make may have only a name. The node with that name may have got a new id that
// this node does not know yet.
func (w *Network) callerAs(who link.Identity, id string) (link.Identity, error) {
	other := id == "" || w.ownCA && who.ID != id
	if who.ID != id && !other {
		other = slices.ContainsFunc(w.members(), func(m link.Member) bool { return m.ID == id && m.Name != "" && m.Name != who.Name })
	}
	if other {
		return who, fmt.Errorf("%s uses the id of node %s", who, text.CleanReason("%s", id))
	}
	who.ID = id
	return who, nil
}

// unknownCallers are the nodes that called and are no members as far as this node knows, with what other nodes say
// about them.
type unknownCallers struct {
	ask func(ctx context.Context, who link.Identity) (member, said bool)

	asking sync.WaitGroup
	mu     sync.Mutex // guards the fields below
	known  map[string]*unknownCaller
}

// unknownCaller is what other nodes said last about a caller.
type unknownCaller struct {
	member bool
	asked  time.Time
	done   chan struct{} // closed when the current questions are answered; nil: there are none
}

const (
	askMembersTimeout    = 2 * time.Second // for all answers
	askMembersAgain      = time.Second     // for a caller that is no member
	askKnownMembersAgain = 10 * time.Second
	maxUnknownCallers    = 64
)

func keyOf(who link.Identity) string { return who.ID + " " + who.Name }

// forget removes a caller that this node knows as a member by now.
func (s *unknownCallers) forget(who link.Identity) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.known) > 0 {
		delete(s.known, keyOf(who))
	}
}

// isMember reports whether another node lists the caller as a member. It has others asked if needed, and waits for them
// until ctx ends.
func (s *unknownCallers) isMember(ctx context.Context, who link.Identity) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := keyOf(who)
	x := s.known[key]
	if x == nil {
		if len(s.known) >= maxUnknownCallers || s.known == nil {
			s.known = map[string]*unknownCaller{}
		}
		x = &unknownCaller{}
		s.known[key] = x
	}
	again := askMembersAgain
	if x.member {
		again = askKnownMembersAgain
	}
	if x.done == nil && time.Since(x.asked) > again {
		x.done = make(chan struct{})
		s.asking.Go(func() { s.find(x, who) })
	}
	if done := x.done; done != nil && !x.member {
		s.mu.Unlock()
		select {
		case <-done:
		case <-ctx.Done():
		}
		s.mu.Lock()
	}
	return x.member
}

func (s *unknownCallers) find(x *unknownCaller, who link.Identity) {
	ctx, cancel := context.WithTimeout(context.Background(), askMembersTimeout)
	defer cancel()
	member, said := s.ask(ctx, who)
	s.mu.Lock()
	defer s.mu.Unlock()
	if said {
		x.member = member
	}
	x.asked = time.Now()
	close(x.done)
	x.done = nil
}

// askOthers asks other nodes whether somebody is a member. said is false if none answered.
func (w *Network) askOthers(ctx context.Context, who link.Identity) (member, said bool) {
	n := w.node.Load()
	newcomer := !lifecycle.CaughtUp(n)
	var ask []string
	for _, m := range n.Members() {
		if !m.Self && m.ID != who.ID {
			ask = append(ask, m.ID)
		}
	}
	named, _ := w.pendingJoin() // an error of the file is reported by requestMembership
	for _, at := range named.Addresses {
		if at != w.Address && !slices.Contains(ask, at) {
			ask = append(ask, at)
		}
	}
	var asked sync.WaitGroup
	defer asked.Wait()
	ctx, end := context.WithCancel(ctx)
	defer end()
	type answer struct {
		by      link.Identity
		members []link.Member
	}
	answers := make(chan answer, len(ask))
	for _, at := range ask {
		asked.Go(func() {
			by, members := w.membersAt(ctx, at)
			answers <- answer{by, members}
		})
	}
	for range ask {
		a := <-answers
		own := a.by.ID != "" && a.by.ID == who.ID || a.by.Name == who.Name
		if len(a.members) == 0 || own && !newcomer {
			continue // it is in no cluster, or it is the caller itself
		}
		if said = true; slices.ContainsFunc(a.members, func(m link.Member) bool { return m.Matches(who) }) {
			return true, true
		}
	}
	return newcomer && !said, newcomer || said || len(ask) == 0
}

// membersAt returns the members that another node knows, and the identity of that node. at is its address or its id.
func (w *Network) membersAt(ctx context.Context, at string) (by link.Identity, members []link.Member) {
	traced, answered := answeredBy(ctx)
	_ = w.Call(traced, at, http.MethodGet, membersPath, nil, &members) // after an error, no members are known
	return answered(), members
}

// answeredBy returns a context for a request, and a function that returns afterwards who answered.
func answeredBy(ctx context.Context) (context.Context, func() link.Identity) {
	var by atomic.Pointer[link.Identity]
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(i httptrace.GotConnInfo) {
		if c, ok := i.Conn.(*link.Conn); ok {
			by.Store(&c.Peer)
		}
	}})
	return traced, func() link.Identity {
		if who := by.Load(); who != nil {
			return *who
		}
		return link.Identity{}
	}
}

// serveMembers returns the members that this node knows.
func (ms *Members) serveMembers(context.Context, link.Identity, struct{}) ([]link.Member, error) {
	return append([]link.Member{}, ms.net.members()...), nil
}
