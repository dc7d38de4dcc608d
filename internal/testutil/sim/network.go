// Package sim simulates clusters in tests. Network connects the nodes in memory and can simulate faults: partitions in
// one or both directions, delays, lost requests or answers, and stopped machines. The tests of this package run real
// cluster nodes and publishers with a simulated DNS server in a synctest bubble. A seed decides which faults happen.
package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Network carries messages between addresses. Its methods may be called from any goroutine.
//
// The seed decides how long each message takes. So two events rarely happen at the same time, and the result depends on
// the seed, not on the order of goroutines.
type Network struct {
	// Timeout is how long a caller waits for an answer. Set it before the first message.
	Timeout time.Duration
	seed    uint64

	// Now is called when a message arrives or times out, with a random number that depends on the seed, the time and
	// the addresses. Set it before the first message. May be nil.
	Now func(uint64)

	mu        sync.Mutex // guards the fields below
	ends      map[string]*Transport
	cut       map[[2]string]bool   // from, to
	firewalls map[[2]string]bool   // who dials, whom
	isolated  map[string][]string  // addresses, with the only ones that they reach
	noLookups map[string]bool      // addresses that cannot resolve host names
	paused    map[string]time.Time // stopped addresses, and until when
	delay     time.Duration        // maximum additional delay in each direction
	loss      float64              // probability of losing a message in each direction
	lossAt    map[string]float64   // see SetLossAt
	listeners map[socketName]*listener
	ports     int        // how many ephemeral ones were used
	packets   *rand.Rand // for the delays and losses of connections
}

// goodDelay is the maximum delay in each direction without faults.
const goodDelay = time.Millisecond

// NewNetwork returns a network without faults. The seed decides about delays and lost messages.
func NewNetwork(seed uint64) *Network {
	return &Network{
		Timeout: time.Second, seed: seed, ends: map[string]*Transport{}, cut: map[[2]string]bool{}, noLookups: map[string]bool{}, paused: map[string]time.Time{},
		firewalls: map[[2]string]bool{}, isolated: map[string][]string{}, listeners: map[socketName]*listener{}, packets: rand.New(rand.NewPCG(seed, 1)),
		lossAt: map[string]float64{},
	}
}

// random returns the random numbers for a message that is sent now. They depend only on the seed, the time and the
// arguments, not on earlier messages.
func (n *Network) random(from, to, kind string) *rand.Rand {
	h := fnv.New64a()
	fmt.Fprintf(h, "%q %q %q %d", from, to, kind, time.Now().UnixNano())
	return rand.New(rand.NewPCG(n.seed, h.Sum64()))
}

// Cut blocks messages in one direction.
func (n *Network) Cut(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[[2]string{from, to}] = true
}

// Firewall drops the packets of the connections that a Process at one address opens or has opened to another. Those that the other opens still work.
func (n *Network) Firewall(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.firewalls[[2]string{from, to}] = true
}

// Isolate blocks all messages of an address, except those within its site.
func (n *Network) Isolate(addr string, site ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isolated[addr] = append([]string{addr}, site...)
}

// EndIsolation ends an Isolate.
func (n *Network) EndIsolation(addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.isolated, addr)
}

// blocks reports whether all messages in one direction are lost. n.mu is held.
func (n *Network) blocks(from, to string) bool {
	outside := func(a, b string) bool { return n.isolated[a] != nil && !slices.Contains(n.isolated[a], b) }
	return n.cut[[2]string{from, to}] || outside(from, to) || outside(to, from)
}

// FailLookups makes an address unable to resolve host names: its requests fail at once, but it still answers others.
func (n *Network) FailLookups(addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.noLookups[addr] = true
}

// Link is the state of a connection.
type Link int

// The kinds of links.
const (
	Broken     Link = iota // requests are never answered
	Unreliable             // messages may be lost or delayed
	Good
)

// Link returns the state of the connection between two addresses. An address reaches itself unless it is paused.
func (n *Network) Link(from, to string) Link {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case time.Until(n.paused[from]) > 0, time.Until(n.paused[to]) > 0:
		return Broken
	case from == to:
		return Good
	case n.noLookups[from], n.firewalls[[2]string{from, to}], n.blocks(from, to), n.blocks(to, from):
		return Broken
	case n.lossBetween(from, to) > 0, n.delay > 0:
		return Unreliable
	}
	return Good
}

// Partition blocks all messages between two groups of addresses.
func (n *Network) Partition(a, b []string) {
	for _, x := range a {
		for _, y := range b {
			n.Cut(x, y)
			n.Cut(y, x)
		}
	}
}

// Reconnect ends a Cut and a Firewall.
func (n *Network) Reconnect(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.cut, [2]string{from, to})
	delete(n.firewalls, [2]string{from, to})
}

// SetQuality sets the maximum delay and the probability of losing a message.
func (n *Network) SetQuality(delay time.Duration, loss float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delay, n.loss = delay, loss
}

// SetLossAt sets the probability of losing a packet on the path to one address, in each direction.
func (n *Network) SetLossAt(addr string, loss float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lossAt[addr] = loss
}

// lossBetween returns the probability of losing a packet, which is that of the worst part of its path. n.mu is held.
func (n *Network) lossBetween(from, to string) float64 {
	return max(n.loss, n.lossAt[from], n.lossAt[to])
}

// Pause stops an address for a while, like a stopped machine: its messages are sent later, arriving ones wait, and its
// timeouts are extended.
func (n *Network) Pause(addr string, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.paused[addr] = time.Now().Add(d)
}

// RepairAll ends all faults. Messages that are already sent are still affected.
func (n *Network) RepairAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cut)
	clear(n.firewalls)
	clear(n.isolated)
	clear(n.noLookups)
	clear(n.paused)
	clear(n.lossAt)
	n.delay, n.loss = 0, 0
}

// Errors of calls.
var (
	errSilence = errors.New("no answer")
	errRefused = errors.New("connection refused")
	errUnknown = errors.New("no such host")
)

// call is a request with its answer.
type call struct {
	net      *Network
	from, to string
	kind     string
	stop     <-chan struct{}
	deadline time.Time // of the caller's timeout
}

// newCall begins a call. Timeouts of calls that begin at the same time differ a little.
func (n *Network) newCall(from, to, kind string, stop <-chan struct{}) *call {
	patience := n.Timeout + time.Duration(n.random(from, to, kind).Int64N(int64(goodDelay)))
	return &call{n, from, to, kind, stop, time.Now().Add(patience)}
}

// sendRequest and sendAnswer wait until the message arrives, or until the timeout if it is lost.
func (c *call) sendRequest() error {
	c.net.mu.Lock()
	lost := c.net.noLookups[c.from]
	c.net.mu.Unlock()
	if lost {
		if err := c.sleep(1 + time.Duration(c.net.random(c.from, c.to, c.kind).Int64N(int64(goodDelay)))); err != nil {
			return err
		}
		return fmt.Errorf("%s: %w", c.to, errUnknown)
	}
	return c.travel(c.from, c.to)
}

func (c *call) sendAnswer() error { return c.travel(c.to, c.from) }

func (c *call) travel(from, to string) error {
	if err := c.sleep(c.pause(from)); err != nil {
		return err
	}
	n := c.net
	r := n.random(from, to, c.kind)
	n.mu.Lock()
	d, storm, luck := 1+time.Duration(r.Int64N(int64(goodDelay))), r.Float64(), r.Float64()
	d += time.Duration(storm * float64(n.delay))
	lost := n.blocks(from, to) || luck < n.lossBetween(from, to)
	n.mu.Unlock()
	if !lost && time.Until(c.deadline) >= d {
		if err := c.sleep(d); err != nil {
			return err
		}
		d = c.pause(to)
	}
	if lost || time.Until(c.deadline) < d {
		if err := c.sleep(time.Until(c.deadline)); err != nil {
			return err
		}
		return fmt.Errorf("%s to %s: %w", from, to, errSilence)
	}
	return c.sleep(d)
}

// pause returns how long an address is still paused, and extends the timeout by that time.
func (c *call) pause(addr string) time.Duration {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	d := max(0, time.Until(c.net.paused[addr]))
	if addr == c.from {
		c.deadline = c.deadline.Add(d)
	}
	return d
}

func (c *call) sleep(d time.Duration) error {
	if d <= 0 {
		return nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		c.reportTime()
		return nil
	case <-c.stop:
		return c.cancelError()
	}
}

// reportTime calls Network.Now.
func (c *call) reportTime() {
	if c.net.Now != nil {
		c.net.Now(c.net.random(c.from, c.to, c.kind).Uint64())
	}
}

// cancelError returns the error of a canceled call, after a short random delay.
func (c *call) cancelError() error {
	time.Sleep(1 + time.Duration(c.net.random(c.from, c.to, c.kind).Int64N(int64(goodDelay))))
	c.reportTime()
	return errSilence
}

// Call runs f as a request between two addresses. If it returns an error, f may have been run or not.
func (n *Network) Call(ctx context.Context, from, to string, f func(context.Context) error) error {
	return n.CallWithin(ctx, 0, from, to, f)
}

// CallWithin is Call with a longer timeout.
func (n *Network) CallWithin(ctx context.Context, more time.Duration, from, to string, f func(context.Context) error) error {
	c := n.newCall(from, to, "call", ctx.Done())
	c.deadline = c.deadline.Add(more)
	if d, ok := ctx.Deadline(); ok && d.Before(c.deadline) {
		c.deadline = d
	}
	if err := c.sendRequest(); err != nil {
		return err
	}
	ctx, cancel := context.WithDeadline(ctx, c.deadline)
	defer cancel()
	if err := f(ctx); err != nil {
		return err
	}
	return c.sendAnswer()
}

// Transport is a raft transport for one address.
type Transport struct {
	// ID is the id of the node. Requests for another id are refused. Set it before the first message. Empty: all ids
	// are accepted.
	ID raft.ServerID

	net       *Network
	addr      string
	consumer  chan raft.RPC
	closed    chan struct{}
	once      sync.Once
	mu        sync.Mutex // guards heartbeat
	heartbeat func(raft.RPC)
}

var _ interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
} = (*Transport)(nil)

// Transport returns a new transport for an address. It replaces the last one.
func (n *Network) Transport(addr string) *Transport {
	t := &Transport{net: n, addr: addr, consumer: make(chan raft.RPC), closed: make(chan struct{})}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ends[addr] = t
	return t
}

// Close closes the transport and cancels its calls.
func (t *Transport) Close() error {
	t.once.Do(func() { close(t.closed) })
	return nil
}

// Consumer returns the incoming messages.
func (t *Transport) Consumer() <-chan raft.RPC { return t.consumer }

// LocalAddr returns the address of the transport.
func (t *Transport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(t.addr) }

// EncodePeer encodes an address.
func (t *Transport) EncodePeer(_ raft.ServerID, a raft.ServerAddress) []byte { return []byte(a) }

// DecodePeer decodes an address.
func (t *Transport) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

// SetHeartbeatHandler sets the function that answers heartbeats.
func (t *Transport) SetHeartbeatHandler(f func(raft.RPC)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.heartbeat = f
}

// AppendEntriesPipeline is not supported.
func (t *Transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// AppendEntries sends a request of raft.
func (t *Transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, a *raft.AppendEntriesRequest, r *raft.AppendEntriesResponse) error {
	return ask(t, id, to, a, nil, r)
}

// RequestVote sends a request of raft.
func (t *Transport) RequestVote(id raft.ServerID, to raft.ServerAddress, a *raft.RequestVoteRequest, r *raft.RequestVoteResponse) error {
	return ask(t, id, to, a, nil, r)
}

// RequestPreVote sends a request of raft.
func (t *Transport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, a *raft.RequestPreVoteRequest, r *raft.RequestPreVoteResponse) error {
	return ask(t, id, to, a, nil, r)
}

// TimeoutNow sends a request of raft.
func (t *Transport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, a *raft.TimeoutNowRequest, r *raft.TimeoutNowResponse) error {
	return ask(t, id, to, a, nil, r)
}

// InstallSnapshot sends a request of raft.
func (t *Transport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, a *raft.InstallSnapshotRequest, r *raft.InstallSnapshotResponse, data io.Reader) error {
	b, err := io.ReadAll(data)
	if err != nil {
		return err
	}
	return ask(t, id, to, a, b, r)
}

func ask[R any](t *Transport, id raft.ServerID, to raft.ServerAddress, command any, data []byte, out *R) error {
	kind := fmt.Sprintf("%T", command)
	if isHeartbeat(command) {
		kind = "heartbeat"
	}
	c := t.net.newCall(t.addr, string(to), kind, t.closed)
	if err := c.sendRequest(); err != nil {
		return err
	}
	t.net.mu.Lock()
	peer := t.net.ends[string(to)]
	t.net.mu.Unlock()
	if peer == nil || peer.ID != "" && peer.ID != id {
		return errRefused
	}
	answer := make(chan raft.RPCResponse, 1)
	rpc := raft.RPC{Command: command, RespChan: answer}
	if data != nil {
		rpc.Reader = bytes.NewReader(data)
	}
	timer := time.NewTimer(time.Until(c.deadline))
	defer timer.Stop()
	if f := peer.heartbeatHandler(command); f != nil {
		select {
		case <-peer.closed:
			return errRefused
		default:
			go f(rpc) // ends when raft has answered; raft answers heartbeats at once
		}
	} else {
		select {
		case peer.consumer <- rpc:
		case <-peer.closed:
			return errRefused
		case <-t.closed:
			return c.cancelError()
		case <-timer.C:
			return errSilence
		}
	}
	select {
	case r := <-answer:
		if r.Error != nil {
			return r.Error
		}
		if err := c.sendAnswer(); err != nil {
			return err
		}
		v, ok := r.Response.(*R)
		if !ok {
			return fmt.Errorf("an answer of type %T", r.Response)
		}
		*out = *v
		return nil
	case <-peer.closed:
		return errRefused
	case <-t.closed:
		return c.cancelError()
	case <-timer.C:
		return errSilence
	}
}

// heartbeatHandler returns the function for a heartbeat; nil for other messages.
func (t *Transport) heartbeatHandler(command any) func(raft.RPC) {
	if !isHeartbeat(command) {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.heartbeat
}

// isHeartbeat reports whether raft treats a message as a heartbeat.
func isHeartbeat(command any) bool {
	a, ok := command.(*raft.AppendEntriesRequest)
	return ok && a.Term != 0 && a.PrevLogEntry == 0 && a.PrevLogTerm == 0 && len(a.Entries) == 0 && a.LeaderCommitIndex == 0
}
