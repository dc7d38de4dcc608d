package link

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/util/sockets"
)

// PortOptions are the settings of a Port.
type PortOptions struct {
	DialerOptions

	Listen    string // host:port
	Advertise string // host:port for other nodes; empty: the address of the socket

	Peer http.Handler // handler of rota-peer/1; see PeerOf
	Join http.Handler // handler of rota-join/1; nil: no joins

	// MaxBody limits the body of a request to Peer; 0: 32 MiB.
	MaxBody int64

	max limits // the defaults when zero
}

// Limits of the port.
const (
	handshakeLimit     = 5 * time.Second
	memberCheckTimeout = 2 * time.Second // the part of handshakeLimit in which CheckRaftMember must answer
	defaultBody        = 32 << 20
	peerHeader         = 5 * time.Second
	peerRead           = 60 * time.Second
	peerWrite          = 60 * time.Second
	peerIdle           = 2 * time.Minute
	joinTime           = 15 * time.Second
	stopTimeout        = 3 * time.Second
	acceptPause        = 100 * time.Millisecond // when there are too many open files
)

// Port is the cluster port of a node, for raft, requests of peers, and joins.
type Port struct {
	*Dialer
	o        PortOptions
	limiter  *connLimiter
	accepted atomic.Uint64
	raft     atomic.Pointer[connQueue] // nil: raft does not run
	peer     *connQueue
	join     *connQueue

	listen sync.Mutex // guards the fields below
	socket net.Listener
	ran    bool
}

// CheckListen returns an error if the cluster port must not listen on an address. Without TLS it may listen only on the
// loopback interface, because everyone who reaches the port could control the cluster. key is the name of the setting.
func CheckListen(key, address string, withTLS bool) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("%s %q: it must be host:port", key, shorten(address))
	}
	if withTLS || host == "localhost" {
		return nil
	}
	if ip, err := netip.ParseAddr(host); err == nil && ip.Unmap().IsLoopback() {
		return nil
	}
	return fmt.Errorf("%s %q can be reached from other machines, and there is no TLS: anyone who reaches it could control the cluster; "+
		"run `rota cluster bootstrap` or `rota cluster join`, which make certificates, give cluster.tls, or listen on 127.0.0.1", key, shorten(address))
}

// NewPort returns a port that does not listen yet.
func NewPort(o PortOptions) (*Port, error) {
	if err := CheckListen("cluster.listen", o.Listen, o.Credentials != nil); err != nil {
		return nil, err
	}
	d, err := NewDialer(o.DialerOptions)
	if err != nil {
		return nil, err
	}
	if me := o.Credentials.Identity(); me.Role != Node {
		return nil, fmt.Errorf("cluster.listen: this process's certificate is of %s, and only nodes listen", me)
	}
	if o.Advertise != "" {
		if err := checkAddress(o.Advertise); err != nil {
			return nil, fmt.Errorf("cluster.advertise: %w", err)
		}
	}
	if o.MaxBody == 0 {
		o.MaxBody = defaultBody
	}
	if o.max == (limits{}) {
		o.max = defaultLimits
	}
	o.DialerOptions = d.o // with its defaults
	return &Port{Dialer: d, o: o, limiter: newConnLimiter(o.max), peer: newConnQueue(), join: newConnQueue()}, nil
}

// SetAdvertise replaces PortOptions.Advertise. Call it before Run.
func (p *Port) SetAdvertise(address string) { p.o.Advertise = address }

// Listen opens the socket. Run does it if necessary.
func (p *Port) Listen(ctx context.Context) error {
	p.listen.Lock()
	defer p.listen.Unlock()
	if p.socket != nil {
		return nil
	}
	l, err := sockets.Listen(ctx, p.o.Network, p.o.Listen)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("cluster.listen %s: address in use: another program, or another rota, uses it: stop that one, or choose another port", p.o.Listen)
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("cluster.listen %s: not allowed: choose a port of 1024 or above, or give rota CAP_NET_BIND_SERVICE", p.o.Listen)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("cluster.listen %s: no interface of this machine has that address; others reach it by cluster.advertise", p.o.Listen)
	case err != nil:
		return fmt.Errorf("cluster.listen: %w", err)
	}
	p.socket = l
	return nil
}

// Addr returns the address for other nodes. It is nil before Listen unless PortOptions.Advertise is set.
func (p *Port) Addr() net.Addr {
	if p.o.Advertise != "" {
		return address(p.o.Advertise)
	}
	p.listen.Lock()
	defer p.listen.Unlock()
	if p.socket == nil {
		return nil
	}
	return p.socket.Addr()
}

// address is a host and port that may not belong to this machine.
type address string

func (a address) Network() string { return "tcp" }
func (a address) String() string  { return string(a) }

// Run accepts connections until ctx ends; then it closes them all and returns nil. It can be called once. Stop raft
// before, so that it can transfer its leadership.
func (p *Port) Run(ctx context.Context) error {
	if err := p.Listen(ctx); err != nil {
		return err
	}
	p.listen.Lock()
	l, again := p.socket, p.ran
	p.ran = true
	p.listen.Unlock()
	if again {
		return errors.New("cluster port: Run was called twice")
	}
	p.o.Log.Info("cluster port listens", "address", l.Addr().String(), "as", p.o.Credentials.Identity().String())
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	servers := []*http.Server{
		{
			Handler: http.MaxBytesHandler(orNotFound(p.o.Peer), p.o.MaxBody),
			ConnContext: func(ctx context.Context, c net.Conn) context.Context {
				return WithCallerFormat(WithPeer(ctx, c.(*Conn).Peer), c.(*Conn).CallerFormat)
			},
			ReadHeaderTimeout: peerHeader, ReadTimeout: peerRead, WriteTimeout: peerWrite, IdleTimeout: peerIdle,
			MaxHeaderBytes: 32 << 10,
		},
		{
			Handler:           http.MaxBytesHandler(orNotFound(p.o.Join), maxJoinRequest+1),
			ReadHeaderTimeout: peerHeader, ReadTimeout: joinTime, WriteTimeout: joinTime, IdleTimeout: peerHeader,
			MaxHeaderBytes: 8 << 10,
		},
	}
	servers[1].SetKeepAlivesEnabled(false)
	var wg sync.WaitGroup
	failed := make(chan error, 3)
	for i, q := range []*connQueue{p.peer, p.join} {
		s := servers[i]
		s.ErrorLog = slog.NewLogLogger(p.o.Log.Handler(), slog.LevelDebug)
		wg.Go(func() {
			if err := s.Serve(q); !errors.Is(err, http.ErrServerClosed) {
				failed <- fmt.Errorf("cluster port: %w", err)
			}
		})
	}
	wg.Go(func() { p.watchConnections(ctx) })
	wg.Go(func() {
		if err := p.accept(ctx, l); err != nil {
			failed <- fmt.Errorf("cluster port: %w", err)
		}
	})
	var err error
	select {
	case <-ctx.Done():
	case err = <-failed:
	}
	cancel()
	_ = l.Close()
	stop, end := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer end()
	for _, s := range servers {
		if e := s.Shutdown(stop); e != nil {
			_ = s.Close()
		}
	}
	p.peer.close()
	p.join.close()
	if q := p.raft.Swap(nil); q != nil {
		q.close()
	}
	p.Dialer.close()
	wg.Wait()
	return err
}

func orNotFound(h http.Handler) http.Handler {
	if h == nil {
		return http.NotFoundHandler()
	}
	return h
}

// accept accepts connections until the listener is closed, and then waits for running handshakes.
func (p *Port) accept(ctx context.Context, l net.Listener) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		raw, err := l.Accept()
		if err != nil {
			if ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return nil
			}
			p.refusals.refuse(LimitReached, slog.LevelError, "the cluster port cannot accept connections", "err", err)
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(acceptPause):
			}
			continue
		}
		p.accepted.Add(1)
		slot, evicted := p.limiter.add(raw)
		if evicted {
			p.refusals.refuse(LimitReached, slog.LevelWarn, "too many handshakes at once on the cluster port; the oldest was ended", "bound", p.o.max.handshakes)
		}
		if slot == nil {
			_ = raw.Close()
			p.refusals.refuse(LimitReached, slog.LevelWarn, "too many connections from one address on the cluster port", "from", raw.RemoteAddr().String())
			continue
		}
		wg.Go(func() {
			if err := p.serveConn(ctx, raw, slot); err != nil {
				slot.release()
				_ = raw.Close()
				if ctx.Err() == nil {
					p.refusals.refuse(classify(err), slog.LevelWarn, "refused a connection on the cluster port", "from", raw.RemoteAddr().String(), "err", err)
				}
			}
		})
	}
}

// classify returns the reason of an error before a connection was accepted.
func classify(err error) Reason {
	switch h := (tls.RecordHeaderError{}); {
	case errors.As(err, new(*Refusal)):
		return reasonOf(err, BadHandshake)
	case errors.As(err, &h) && h.Conn != nil:
		return NotTLS
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return HandshakeTimeout
	}
	return BadHandshake
}

// serveConn does the TLS handshake, verifies the caller and passes the connection to its protocol.
func (p *Port) serveConn(ctx context.Context, raw net.Conn, slot *connSlot) (err error) {
	_ = raw.SetDeadline(time.Now().Add(handshakeLimit))
	m := p.o.Credentials.current.Load()
	if m.unusable != nil {
		return &Refusal{NoCertificate, "this node has no certificate that can be used"}
	}
	c := &Conn{use: x509.ExtKeyUsageClientAuth, verifiedWith: m}
	c.release = func() {
		p.untrack(c)
		slot.release()
	}
	t := tls.Server(raw, &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if !slices.Contains(hello.SupportedVersions, tls.VersionTLS13) {
				return nil, &Refusal{OldTLS, "the caller does not offer TLS 1.3"}
			}
			c.CallerFormat = formatIn(hello.ServerName)
			return p.config(c, m, hello.SupportedProtos)
		},
	})
	if err := t.HandshakeContext(ctx); err != nil {
		return err
	}
	c.Conn = t
	if !p.track(c) { // tracked before it is used, so that Recheck also finds it if the peer is removed now
		return net.ErrClosed
	}
	defer func() {
		if err != nil {
			c.release()
		}
	}()
	if got := t.ConnectionState().NegotiatedProtocol; got != c.Protocol {
		return &Refusal{WrongProtocol, fmt.Sprintf("negotiated %q", got)}
	}
	if c.Protocol == ProtocolJoin {
		if !slot.setPhase(phaseJoining, "") {
			return &Refusal{LimitReached, "too many joins at the same time"}
		}
		return p.enqueue(c, p.join)
	}
	if c.Peer.Role == "" {
		return &Refusal{NoCertificate, "the caller sent no certificate"}
	}
	var n [1]byte
	if _, err := io.ReadFull(t, n[:]); err != nil {
		return err
	}
	cluster := make([]byte, n[0])
	if _, err := io.ReadFull(t, cluster); err != nil {
		return err
	}
	raft := p.raft.Load()
	switch {
	case string(cluster) != m.id.Cluster:
		err = &Refusal{OtherCluster, fmt.Sprintf("%s calls for cluster %s, this is cluster %s", c.Peer, printable(string(cluster)), m.id.Cluster)}
	case c.Protocol == ProtocolRaft && raft == nil:
		err = &Refusal{NotServed, "raft does not run here now"}
	default:
		err = p.authorise(c)
		if err == nil {
			within, end := context.WithTimeout(ctx, memberCheckTimeout)
			err = p.checkRaftMember(within, c)
			end()
		}
		if err == nil && !slot.setPhase(phaseOpen, agentName(c.Peer)) {
			err = &Refusal{LimitReached, "too many connections"}
		}
	}
	if err != nil {
		// The caller is verified, so it gets the reason.
		text := err.Error()
		text = text[:min(len(text), maxAnswerText)]
		_, _ = t.Write(append([]byte{answerRefused, byte(len(text) >> 8), byte(len(text))}, text...))
		_ = t.Close()
		return fmt.Errorf("%s on %s: %w", c.Peer, c.Protocol, err)
	}
	id := m.id.Cluster
	if _, err := t.Write(append([]byte{answerAccepted, 0, byte(len(id))}, id...)); err != nil {
		return err
	}
	if c.Protocol == ProtocolRaft {
		return p.enqueue(c, raft)
	}
	return p.enqueue(c, p.peer)
}

// agentName returns the name of an agent; empty for a node.
func agentName(i Identity) string {
	if i.Role != Agent {
		return ""
	}
	return i.Name
}

// enqueue passes a connection to the server of its protocol.
func (p *Port) enqueue(c *Conn, q *connQueue) error {
	_ = c.SetDeadline(time.Time{})
	if !q.put(c, handshakeLimit) {
		return &Refusal{NotServed, c.Protocol + " is not served now"}
	}
	return nil
}

// config returns the TLS configuration for the protocol that the caller offers.
func (p *Port) config(c *Conn, m *certificates, offered []string) (*tls.Config, error) {
	if len(offered) != 1 {
		return nil, &Refusal{WrongProtocol, fmt.Sprintf("the caller offers %d protocols by ALPN, not one", len(offered))}
	}
	c.Protocol = offered[0]
	conf := &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{c.Protocol},
		SessionTicketsDisabled: true, // a resumed session would skip the verification
	}
	switch {
	case c.Protocol == ProtocolJoin && p.o.Join == nil:
		return nil, &Refusal{NotServed, "joins are not possible: the certificates of this cluster come from an external CA"}
	case c.Protocol == ProtocolJoin:
		conf.Certificates = []tls.Certificate{m.withRoot}
	case c.Protocol == ProtocolRaft, c.Protocol == ProtocolPeer:
		conf.Certificates = []tls.Certificate{m.cert}
		conf.ClientAuth = tls.RequestClientCert // VerifyConnection returns a better error if it is missing
		conf.VerifyConnection = func(cs tls.ConnectionState) (err error) {
			c.certs = cs.PeerCertificates
			c.Peer, c.validUntil, err = m.verify(cs.PeerCertificates, c.use, time.Now())
			return err
		}
	default:
		return nil, &Refusal{WrongProtocol, fmt.Sprintf("the caller offers the unknown protocol %q", shorten(c.Protocol))}
	}
	return conf, nil
}

// PortStats are the statistics of a port.
type PortStats struct {
	Accepted  uint64            // including refused ones
	Handshake int               // now
	Open      int               // accepted and still open
	Refused   map[Reason]uint64 // in both directions
}

// Stats returns the current statistics.
func (p *Port) Stats() PortStats {
	s := PortStats{Accepted: p.accepted.Load(), Refused: p.refusals.counts()}
	s.Handshake, s.Open = p.limiter.counts()
	return s
}

// connQueue is a net.Listener that gets its connections from the port.
type connQueue struct {
	conns  chan *Conn
	closed chan struct{}
	once   sync.Once
}

func newConnQueue() *connQueue {
	return &connQueue{conns: make(chan *Conn), closed: make(chan struct{})}
}

func (q *connQueue) put(c *Conn, within time.Duration) bool {
	t := time.NewTimer(within)
	defer t.Stop()
	select {
	case q.conns <- c:
		return true
	case <-q.closed:
	case <-t.C:
	}
	return false
}

func (q *connQueue) Accept() (net.Conn, error) {
	select {
	case c := <-q.conns:
		return c, nil
	case <-q.closed:
		return nil, net.ErrClosed
	}
}

func (q *connQueue) close() { q.once.Do(func() { close(q.closed) }) }

func (q *connQueue) Close() error {
	q.close()
	return nil
}

func (q *connQueue) Addr() net.Addr { return address("cluster port") }

// StreamLayer is a raft.StreamLayer over a port, as StreamLayer[raft.ServerAddress].
type StreamLayer[Address ~string] struct {
	p *Port
	q *connQueue
}

// NewStreamLayer returns a StreamLayer that receives the raft connections of a port until it is closed. A port has only
// one: a new StreamLayer closes the one before.
func NewStreamLayer[Address ~string](p *Port) *StreamLayer[Address] {
	s := &StreamLayer[Address]{p, newConnQueue()}
	if old := p.raft.Swap(s.q); old != nil {
		old.close()
	}
	return s
}

// Accept returns the next connection of another node's raft.
func (s *StreamLayer[Address]) Accept() (net.Conn, error) { return s.q.Accept() }

// Close refuses further raft connections. Other protocols continue.
func (s *StreamLayer[Address]) Close() error {
	s.p.raft.CompareAndSwap(s.q, nil)
	return s.q.Close()
}

// Addr returns the address for other nodes.
func (s *StreamLayer[Address]) Addr() net.Addr { return s.p.Addr() }

// Dial connects to another node's raft.
func (s *StreamLayer[Address]) Dial(to Address, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	c, err := s.p.Dialer.Dial(ctx, ProtocolRaft, string(to))
	if err != nil {
		return nil, err // a nil *Conn in an interface would not be nil
	}
	return c, nil
}
