package link

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/util/resolve"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// The protocols of the cluster port (ALPN). Each connection uses one of them.
const (
	ProtocolRaft = "rota-raft/1" // raft messages; only nodes
	ProtocolPeer = "rota-peer/1" // HTTP/1.1; nodes and agents
	ProtocolJoin = "rota-join/1" // HTTP/1.1; joining nodes and agents with a token and without a certificate
)

// DialerOptions are the settings of a Dialer.
type DialerOptions struct {
	Credentials *Credentials

	// Members returns the members of the cluster. A call to the address or id of a member must reach that node. It is
	// called often and must be quick. Nil: any node of the cluster may answer at any address.
	Members func() []Member

	// Allowed returns an error for a peer that is refused although its certificate is valid, for instance a removed
	// node. It is called for each connection in both directions, and regularly while a connection exists. The peer gets
	// the text of the error. It must be quick. Nil: all are allowed.
	Allowed func(Identity) error

	// CheckRaftMember returns an error for a node that may not send raft messages, because it is not a member. It may
	// ask other nodes until ctx ends. It is called again while the connection exists. Nil: every node may.
	CheckRaftMember func(ctx context.Context, caller Identity) error

	// LastAddressesFile is the path of a file with the last known IP addresses of nodes that are configured by host
	// name. They are used at the start if no resolver answers. Empty: there is no file.
	LastAddressesFile string

	// Format is the newest event format that this process knows. Those that it calls learn it.
	Format int

	// Timeout is the time for a request of Client, including the answer; 0: 60 s.
	Timeout time.Duration

	Network sockets.Network // nil: that of the operating system
	Log     *slog.Logger
}

// Limits of outgoing connections and requests.
const (
	dialTimeout      = 5 * time.Second
	nextAddressDelay = time.Second // until the next IP address of the node is tried at the same time; a connection needs three round trips
	defaultTimeout   = 60 * time.Second
	headerWait       = 30 * time.Second
	idlePooled       = 90 * time.Second
	recheckInterval  = 10 * time.Second
	maxAnswerText    = 512
)

// Dialer connects to nodes with TLS 1.3 and verifies them. Run regularly checks existing connections.
type Dialer struct {
	o             DialerOptions
	refusals      *refusalCounter
	client        *http.Client
	pool          *resolve.Transport
	hosts         resolve.Hosts   // nodes with a host name
	lastAddresses lastAddresses   // their last known IP addresses
	ctx           context.Context // ends with close
	cancel        context.CancelFunc

	mu     sync.Mutex // guards the fields below
	conns  map[*Conn]struct{}
	closed bool
}

// NewDialer returns a Dialer for an agent. A Port contains its own.
func NewDialer(o DialerOptions) (*Dialer, error) {
	if o.Credentials == nil {
		return nil, errors.New("cluster: connections to other nodes need TLS credentials")
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Timeout == 0 {
		o.Timeout = defaultTimeout
	}
	d := &Dialer{o: o, refusals: newRefusalCounter(o.Log), conns: map[*Conn]struct{}{}}
	d.hosts.Network = o.Network
	d.lastAddresses = lastAddresses{path: o.LastAddressesFile, log: o.Log}
	for host, at := range d.lastAddresses.load() {
		d.hosts.Learn(host, at)
	}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	d.pool = d.hosts.Transport(&http.Transport{
		DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			to, _ := ctx.Value(urlHostKey{}).(string)
			return d.Dial(ctx, ProtocolPeer, to)
		},
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			return nil, errors.New("peers are called over https only")
		},
		DisableCompression: true, MaxIdleConnsPerHost: 4, MaxConnsPerHost: 16, MaxIdleConns: 256,
		IdleConnTimeout: idlePooled, ResponseHeaderTimeout: headerWait, MaxResponseHeaderBytes: 32 << 10,
	})
	d.client = &http.Client{
		Transport: peerTransport{d.pool}, Timeout: o.Timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return d, nil
}

// peerTransport passes the host of a URL on to the dialer as it is written. net/http adds port 443 to an id, so that of a node which has just been
// removed would be looked up as a host name.
type peerTransport struct{ *resolve.Transport }

type urlHostKey struct{}

func (t peerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	return t.Transport.RoundTrip(r.WithContext(context.WithValue(r.Context(), urlHostKey{}, r.URL.Host)))
}

// Client returns an HTTP client for rota-peer/1. The host of a URL is the id or the name of a member, or an address
// with a port. It uses no proxy and follows no redirects.
func (d *Dialer) Client() *http.Client { return d.client }

// Conn is a connection with a verified peer.
type Conn struct {
	net.Conn
	Peer     Identity
	Protocol string

	// CallerFormat is DialerOptions.Format of the peer, if that has called; 0: it did not say.
	CallerFormat int

	certs    []*x509.Certificate
	use      x509.ExtKeyUsage
	expected *Member // the member that was called; nil: any
	release  func()

	verifiedWith *certificates // the last verification; guarded by Dialer.mu
	validUntil   time.Time
}

// Close ends the connection.
func (c *Conn) Close() error {
	c.release()
	return c.Conn.Close()
}

// abort closes the connection without a TLS message, which could block if the peer does not read.
func (c *Conn) abort() {
	c.release()
	if t, ok := c.Conn.(*tls.Conn); ok {
		_ = t.NetConn().Close()
	}
}

func (d *Dialer) find(to string) (Member, bool) {
	if d.o.Members == nil {
		return Member{}, false
	}
	all := d.o.Members()
	for _, is := range []func(Member) bool{
		func(m Member) bool { return m.ID == to },
		func(m Member) bool { return m.Address == to },
		func(m Member) bool { return m.Name == to },
	} {
		if i := slices.IndexFunc(all, is); i >= 0 && !slices.ContainsFunc(all[i+1:], is) {
			return all[i], true
		}
	}
	return Member{}, false
}

// Dial connects to a member by id, name or address, or to any node at an address. It returns when both sides have
// verified each other.
func (d *Dialer) Dial(ctx context.Context, protocol, to string) (*Conn, error) {
	if member, known := d.find(to); known {
		return d.dialAt(ctx, protocol, to, cmp.Or(member.CurrentAddress, member.Address), &member)
	}
	return d.dialAt(ctx, protocol, to, to, nil)
}

// dialAt connects to an address. Only the expected member may answer; nil: any node of the cluster.
func (d *Dialer) dialAt(ctx context.Context, protocol, to, address string, want *Member) (*Conn, error) {
	if err := checkAddress(address); err != nil {
		return nil, fmt.Errorf("call %s: neither a member of the cluster nor an address with a port", shorten(to))
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	defer context.AfterFunc(d.ctx, cancel)()
	c, err := resolve.DialVerified(ctx, &d.hosts, address, nextAddressDelay, func(ctx context.Context, raw net.Conn) (*Conn, error) {
		c, err := d.handshake(ctx, raw, protocol, want)
		if err != nil {
			_ = raw.Close()
		}
		return c, err
	}, (*Conn).abort)
	if err != nil {
		if r := (*Refusal)(nil); errors.As(err, &r) {
			d.refusals.refuse(r.Reason, slog.LevelWarn, "a call to another node was refused", "to", to, "address", address, "protocol", protocol, "err", r.Text)
		}
		return nil, fmt.Errorf("call %s at %s: %w", to, address, err)
	}
	d.lastAddresses.remember(address, c.RemoteAddr())
	return c, nil
}

// handshake does the TLS handshake as the caller, verifies the peer, and waits until the peer has accepted the
// connection.
func (d *Dialer) handshake(ctx context.Context, raw net.Conn, protocol string, want *Member) (conn *Conn, err error) {
	stop := context.AfterFunc(ctx, func() { _ = raw.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	m := d.o.Credentials.current.Load()
	if m.unusable != nil {
		return nil, fmt.Errorf("this node has no certificate that can be used: %w", m.unusable)
	}
	c := &Conn{Protocol: protocol, use: x509.ExtKeyUsageServerAuth, expected: want, verifiedWith: m}
	c.release = func() { d.untrack(c) }
	t := tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocol}, ServerName: fmt.Sprintf(formatName, d.o.Format),
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &m.cert, nil },
		InsecureSkipVerify:   true, // VerifyConnection checks the identity instead of a host name
		VerifyConnection: func(cs tls.ConnectionState) (err error) {
			if cs.NegotiatedProtocol != protocol {
				return &Refusal{WrongProtocol, "the other side does not support " + protocol + ": is it the cluster port of rota?"}
			}
			if c.Peer, c.validUntil, err = m.verify(cs.PeerCertificates, c.use, time.Now()); err != nil {
				return err
			}
			c.certs = cs.PeerCertificates
			return d.authorise(c)
		},
	})
	if err := t.HandshakeContext(ctx); err != nil {
		return nil, explainError(err)
	}
	c.Conn = t
	if !d.track(c) { // tracked before it is used, so that Recheck also finds it if the peer is removed now
		return nil, net.ErrClosed
	}
	defer func() {
		if err != nil {
			c.release()
		}
	}()
	// In TLS 1.3 the handshake ends for the caller before the other side has checked its certificate. So it waits for
	// an answer.
	hello := append([]byte{byte(len(m.id.Cluster))}, m.id.Cluster...)
	if _, err := t.Write(hello); err != nil {
		return nil, explainError(err)
	}
	var head [3]byte
	if _, err := io.ReadFull(t, head[:]); err != nil {
		return nil, explainError(err)
	}
	text := make([]byte, int(head[1])<<8|int(head[2]))
	if len(text) > maxAnswerText {
		return nil, &Refusal{BadHandshake, "the answer is not from rota"}
	}
	if _, err := io.ReadFull(t, text); err != nil {
		return nil, explainError(err)
	}
	if head[0] != answerAccepted {
		return nil, &Refusal{NotAllowed, refusedBy + c.Peer.String() + ": " + printable(string(text))}
	}
	if string(text) != m.id.Cluster {
		return nil, &Refusal{OtherCluster, fmt.Sprintf("%s is of cluster %s, this is cluster %s", c.Peer, printable(string(text)), m.id.Cluster)}
	}
	if !stop() {
		return nil, ctx.Err()
	}
	return c, nil
}

// The first byte of the answer. Then follow the length of a text in two bytes and the text: the id of the cluster, or
// the reason for the refusal.
const (
	answerAccepted = 0
	answerRefused  = 1
)

// explainError adds the probable reasons to an error of the handshake. The other side does not send its reason to a
// caller that it has not verified.
func explainError(err error) error {
	if op := (*net.OpError)(nil); errors.As(err, &op) && op.Op == "remote error" || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return fmt.Errorf("the other side closed the connection: it refuses this process's certificate, or has too many connections; see its log: %w", err)
	}
	if h := (tls.RecordHeaderError{}); errors.As(err, &h) {
		return fmt.Errorf("the other side does not use TLS: is it the cluster port? %w", err)
	}
	return err
}

// authorise returns an error if a verified peer may not use the protocol.
func (d *Dialer) authorise(c *Conn) error {
	me := d.o.Credentials.Identity()
	calls := c.use == x509.ExtKeyUsageServerAuth
	switch {
	case c.Peer.Role != Node && (calls || c.Protocol != ProtocolPeer):
		return &Refusal{WrongRole, fmt.Sprintf("%s: only a node may use %s", c.Peer, c.Protocol)}
	case me.Role != Node && c.Protocol != ProtocolPeer:
		return &Refusal{WrongRole, fmt.Sprintf("this process is %s: only nodes may use %s", me, c.Protocol)}
	case c.Peer.Role == Node && c.Peer.same(me):
		return &Refusal{OwnID, fmt.Sprintf("%s is this node's own identity: it called itself, or its data directory was copied; use an empty one for the copy", c.Peer)}
	case c.expected != nil && !c.expected.Matches(c.Peer):
		return &Refusal{UnexpectedNode, fmt.Sprintf("%s answers where node %s (%s) should", c.Peer, c.expected.Name, c.expected.ID)}
	}
	if d.o.Allowed != nil {
		if err := d.o.Allowed(c.Peer); err != nil {
			return &Refusal{NotAllowed, err.Error()}
		}
	}
	return nil
}

// checkRaftMember returns an error if the caller may not send raft messages.
func (d *Dialer) checkRaftMember(ctx context.Context, c *Conn) error {
	if c.Protocol != ProtocolRaft || c.use != x509.ExtKeyUsageClientAuth || d.o.CheckRaftMember == nil {
		return nil
	}
	if err := d.o.CheckRaftMember(ctx, c.Peer); err != nil {
		return &Refusal{NotAllowed, err.Error()}
	}
	return nil
}

// track adds a connection to those that Recheck checks. It returns false after close.
func (d *Dialer) track(c *Conn) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return false
	}
	d.conns[c] = struct{}{}
	return true
}

func (d *Dialer) untrack(c *Conn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.conns, c)
}

// Recheck closes connections that would be refused now: the certificate has expired, its CA is no longer trusted, or
// the peer was removed. Run does it every few seconds. Call it after a node was removed.
func (d *Dialer) Recheck() {
	now := time.Now()
	ended, end := context.WithCancel(context.Background())
	end()
	m := d.o.Credentials.current.Load()
	d.mu.Lock()
	conns := make([]*Conn, 0, len(d.conns))
	stale := map[*Conn]bool{}
	for c := range d.conns {
		if c.Protocol == ProtocolJoin {
			continue // has no verified peer, and lasts only seconds
		}
		conns = append(conns, c)
		if c.verifiedWith != m || now.After(c.validUntil) {
			stale[c] = true
		}
	}
	d.mu.Unlock()
	for _, c := range conns {
		var err error
		if stale[c] {
			var id Identity
			var until time.Time
			if id, until, err = m.verify(c.certs, c.use, now); err == nil && !id.same(c.Peer) {
				err = &Refusal{BadCertificate, fmt.Sprintf("%s is now %s", c.Peer, id)}
			}
			if err == nil {
				d.mu.Lock()
				c.verifiedWith, c.validUntil = m, until
				d.mu.Unlock()
			}
		}
		if err == nil {
			// The address may belong to another member by now, so only the peer is checked, not the expected member.
			err = d.authorise(&Conn{Peer: c.Peer, Protocol: c.Protocol, use: c.use})
		}
		if err == nil {
			err = d.checkRaftMember(ended, c)
		}
		if err != nil {
			d.refusals.refuse(reasonOf(err, BadCertificate), slog.LevelWarn, "closed a connection that is no longer allowed",
				"peer", c.Peer.String(), "protocol", c.Protocol, "address", c.RemoteAddr().String(), "err", err)
			c.abort()
		}
	}
}

// Run checks the connections until ctx ends, then closes them all and returns nil.
func (d *Dialer) Run(ctx context.Context) error {
	d.watchConnections(ctx)
	d.close()
	return nil
}

func (d *Dialer) watchConnections(ctx context.Context) {
	tick := time.NewTicker(recheckInterval)
	defer tick.Stop()
	for {
		changed := d.o.Credentials.Changed()
		select {
		case <-ctx.Done():
			return
		case <-changed:
			d.pool.CloseIdleConnections() // they still use the old certificate
		case <-tick.C:
		}
		d.Recheck()
	}
}

// close closes all connections, and prevents new ones.
func (d *Dialer) close() {
	d.mu.Lock()
	d.closed = true
	conns := d.conns
	d.conns = map[*Conn]struct{}{}
	d.mu.Unlock()
	for c := range conns {
		c.abort()
	}
	d.cancel()
	d.pool.CloseIdleConnections()
}

type peerKey struct{}

// PeerOf returns the sender of a request to PortOptions.Peer; false: the request did not come from the cluster port.
func PeerOf(ctx context.Context) (Identity, bool) {
	i, ok := ctx.Value(peerKey{}).(Identity)
	return i, ok
}

// WithPeer returns a context with an identity for PeerOf.
func WithPeer(ctx context.Context, i Identity) context.Context {
	return context.WithValue(ctx, peerKey{}, i)
}

// IdentityAt returns the verified identity of the node that answers at an address, even if the address belongs to
// another member.
func (d *Dialer) IdentityAt(ctx context.Context, address string) (Identity, error) {
	c, err := d.dialAt(ctx, ProtocolPeer, address, address, nil)
	if err != nil {
		return Identity{}, err
	}
	defer c.Close()
	return c.Peer, nil
}
