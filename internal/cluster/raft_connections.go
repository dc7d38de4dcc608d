package cluster

import (
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Address is the address of a node in raft.
type Address = raft.ServerAddress

// StreamLayer opens and accepts raft's connections.
type StreamLayer = raft.StreamLayer

// Transport sends and receives raft's messages.
type Transport = raft.Transport

// Limits of raft's connections.
const (
	maxPooledConns = 3                // open connections to each node
	streamTimeout  = 10 * time.Second // for a message and its answer; more for a large snapshot
)

// NewTransport returns a function for Network.Transport. check returns an error if the node with an id may not send
// over a connection. It is called for each message and must be quick. isPeer returns an error if another node than the
// one with this id is at the other end of a connection. mayLead returns an error if a sender may get no vote; it may wait.
func NewTransport(open func() StreamLayer, check, isPeer, mayLead func(c net.Conn, id string) error) func(Identity) (Transport, error) {
	return func(Identity) (Transport, error) {
		s := open()
		t := &peerTransport{check: check, mayLead: mayLead, consumer: make(chan raft.RPC), closed: make(chan struct{})}
		t.NetworkTransport = newNetworkTransport(&dialOnly{StreamLayer: s, isPeer: isPeer, closed: make(chan struct{})})
		t.serving.Go(func() { t.accept(s) })
		return t, nil
	}
}

func newNetworkTransport(s StreamLayer) *raft.NetworkTransport {
	return raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: s, MaxPool: maxPooledConns, Timeout: streamTimeout, Logger: hclog.NewNullLogger(), MsgpackUseNewTimeFormat: true,
	})
}

var errNotYet = errors.New("raft has not started here yet")

// peerTransport is raft's transport, and also checks the sender of each message. raft's own transport does not return
// the connection of a message, so each accepted connection gets its own one.
type peerTransport struct {
	*raft.NetworkTransport // for outgoing calls
	check, mayLead         func(from net.Conn, id string) error
	consumer               chan raft.RPC
	heartbeat              atomic.Pointer[func(raft.RPC)]
	closed                 chan struct{}
	once                   sync.Once
	serving                sync.WaitGroup
}

func (t *peerTransport) Consumer() <-chan raft.RPC { return t.consumer }

func (t *peerTransport) SetHeartbeatHandler(f func(raft.RPC)) { t.heartbeat.Store(&f) }

func (t *peerTransport) Close() error {
	var err error
	t.once.Do(func() {
		close(t.closed)
		err = t.NetworkTransport.Close()
		t.serving.Wait()
	})
	return err
}

func (t *peerTransport) accept(s StreamLayer) {
	for {
		c, err := s.Accept()
		if err != nil { // it is closed
			return
		}
		t.serving.Go(func() { t.serve(c) })
	}
}

// serve passes on the messages of one connection until it ends.
func (t *peerTransport) serve(c net.Conn) {
	one := &singleConn{Conn: c, closed: make(chan struct{}), conn: make(chan net.Conn, 1)}
	one.conn <- one
	from := newNetworkTransport(one)
	defer from.Close()
	from.SetHeartbeatHandler(func(rpc raft.RPC) {
		f := t.heartbeat.Load()
		switch {
		case f == nil:
			rpc.Respond(nil, errNotYet)
		case t.allow(c, rpc):
			(*f)(rpc)
		}
	})
	for {
		select {
		case rpc := <-from.Consumer():
			if !t.allow(c, rpc) {
				continue
			}
			select {
			case t.consumer <- rpc:
			case <-t.closed:
				return
			}
		case <-one.closed:
			return
		case <-t.closed:
			return
		}
	}
}

// allow reports whether the sender of a message is right; otherwise it answers with the error.
func (t *peerTransport) allow(c net.Conn, rpc raft.RPC) bool {
	id := ""
	if h, ok := rpc.Command.(raft.WithRPCHeader); ok {
		id = string(h.GetRPCHeader().ID)
	}
	err := t.check(c, id)
	switch rpc.Command.(type) {
	case *raft.RequestPreVoteRequest, *raft.RequestVoteRequest:
		if err == nil {
			err = t.mayLead(c, id)
		}
	}
	if err != nil {
		rpc.Respond(nil, err)
		return false
	}
	return true
}

// withID adds the id of a node to its address. raft keeps open connections by address. When nodes exchange their
// addresses, it would send the messages for one node to the other, and count the answers as those of the first.
func withID(id raft.ServerID, at Address) Address { return Address(id) + "@" + at }

func (t *peerTransport) AppendEntries(id raft.ServerID, at Address, a *raft.AppendEntriesRequest, r *raft.AppendEntriesResponse) error {
	return t.NetworkTransport.AppendEntries(id, withID(id, at), a, r)
}

func (t *peerTransport) RequestVote(id raft.ServerID, at Address, a *raft.RequestVoteRequest, r *raft.RequestVoteResponse) error {
	return t.NetworkTransport.RequestVote(id, withID(id, at), a, r)
}

func (t *peerTransport) RequestPreVote(id raft.ServerID, at Address, a *raft.RequestPreVoteRequest, r *raft.RequestPreVoteResponse) error {
	return t.NetworkTransport.RequestPreVote(id, withID(id, at), a, r)
}

func (t *peerTransport) InstallSnapshot(id raft.ServerID, at Address, a *raft.InstallSnapshotRequest, r *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.NetworkTransport.InstallSnapshot(id, withID(id, at), a, r, data)
}

func (t *peerTransport) TimeoutNow(id raft.ServerID, at Address, a *raft.TimeoutNowRequest, r *raft.TimeoutNowResponse) error {
	return t.NetworkTransport.TimeoutNow(id, withID(id, at), a, r)
}

// dialOnly is a StreamLayer that never accepts a connection. It connects to addresses made by withID.
type dialOnly struct {
	StreamLayer
	isPeer func(to net.Conn, id string) error
	closed chan struct{}
	once   sync.Once
}

func (s *dialOnly) Dial(to Address, timeout time.Duration) (net.Conn, error) {
	id, at, _ := strings.Cut(string(to), "@")
	c, err := s.StreamLayer.Dial(Address(at), timeout)
	if err != nil {
		return nil, err
	}
	if err := s.isPeer(c, id); err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

func (s *dialOnly) Accept() (net.Conn, error) {
	<-s.closed
	return nil, net.ErrClosed
}

func (s *dialOnly) Close() error {
	s.once.Do(func() { close(s.closed) })
	return s.StreamLayer.Close()
}

// singleConn is a StreamLayer that accepts one given connection.
type singleConn struct {
	net.Conn
	conn   chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (c *singleConn) Accept() (net.Conn, error) {
	select {
	case x := <-c.conn:
		return x, nil
	case <-c.closed:
		return nil, net.ErrClosed
	}
}

func (c *singleConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

func (c *singleConn) Addr() net.Addr { return c.LocalAddr() }

func (c *singleConn) Dial(Address, time.Duration) (net.Conn, error) { return nil, net.ErrClosed }
