// Package standby connects the standbys under a Lease with its holder, so that they can pass requests on. Each process has a certificate that it has made
// itself, and both sides accept only one whose fingerprint is in a Directory.
package standby

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/rota-dns/rota/internal/util/clientlimit"
	"github.com/rota-dns/rota/internal/util/selfsigned"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// Directory is what only the replicas can write.
type Directory interface {
	SetContact(at netip.AddrPort, fingerprint string)
	AddStandby(ctx context.Context, fingerprint string) (leader netip.AddrPort, ofLeader string, err error)
	HasStandby(ctx context.Context, fingerprint string) (bool, error)
}

const (
	connectTimeout   = 3 * time.Second
	lookupsPerSecond = 5                // of unknown fingerprints, so that strangers cannot load the API server
	requestTimeout   = 30 * time.Second // as in the API
	stopTimeout      = time.Second
)

// Link is one end of the connections.
type Link struct {
	directory   Directory
	network     sockets.Network
	certificate tls.Certificate
	fingerprint string
	answered    atomic.Value // a contact: the leader that has answered the last request, and so knows this process
}

type contact struct {
	at          netip.AddrPort
	fingerprint string
}

// New returns a Link with a new certificate. network may be nil.
func New(d Directory, network sockets.Network) (*Link, error) {
	c, err := selfsigned.New()
	if err != nil {
		return nil, err
	}
	return &Link{directory: d, network: network, certificate: *c, fingerprint: fingerprintOf(c.Certificate[0])}, nil
}

func fingerprintOf(certificate []byte) string {
	sum := sha256.Sum256(certificate)
	return hex.EncodeToString(sum[:])
}

// config returns the TLS settings for either side.
func (l *Link) config(accepts func(fingerprint string) bool) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{l.certificate}, ClientAuth: tls.RequireAnyClientCert, SessionTicketsDisabled: true,
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection does it
		VerifyConnection: func(s tls.ConnectionState) error {
			if len(s.PeerCertificates) == 0 || !accepts(fingerprintOf(s.PeerCertificates[0].Raw)) {
				return errors.New("its certificate is not that of a replica")
			}
			return nil
		},
	}
}

// Listen opens a free port at an address, and puts it into the Directory.
func (l *Link) Listen(at netip.Addr) (net.Listener, error) {
	if !at.IsValid() {
		return nil, errors.New("the address of this replica is unknown")
	}
	listener, err := sockets.Listen(context.Background(), l.network, netip.AddrPortFrom(at, 0).String())
	if err != nil {
		return nil, err
	}
	l.directory.SetContact(listener.Addr().(*net.TCPAddr).AddrPort(), l.fingerprint)
	return listener, nil
}

// Serve answers the requests of standbys until ctx ends. notifies has the answer for Notifies.
func (l *Link) Serve(ctx context.Context, listener net.Listener, h http.Handler, notifies func() bool, log *slog.Logger) error {
	var accepted sync.Map
	lookups := rate.NewLimiter(lookupsPerSecond, lookupsPerSecond)
	config := l.config(func(fingerprint string) bool {
		if _, known := accepted.Load(fingerprint); known {
			return true
		}
		within, cancel := context.WithTimeout(ctx, connectTimeout)
		defer cancel()
		if lookups.Wait(within) != nil {
			return false
		}
		found, err := l.directory.HasStandby(within, fingerprint)
		if err != nil {
			log.Warn("a connection is refused, because it is unknown whether it is of a standby", "err", err)
		} else if found {
			accepted.Store(fingerprint, true)
		}
		return found
	})
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if !slices.Contains(hello.SupportedProtos, notifiesProtocol) {
			return nil, nil
		}
		answer := l.config(func(string) bool { return false }) // the client has its answer before it is refused
		if notifies() {
			answer.NextProtos = []string{notifiesProtocol}
		}
		return answer, nil
	}
	s := &http.Server{
		Handler: h, ReadHeaderTimeout: connectTimeout, ReadTimeout: requestTimeout, WriteTimeout: requestTimeout, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	s.SetKeepAlivesEnabled(false)
	ended := make(chan error, 1)
	go func() {
		ended <- s.Serve(tls.NewListener(clientlimit.NewListener(listener, clientlimit.Limits{All: 512, PerClient: 64}), config))
	}()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	if s.Shutdown(stop) != nil {
		_ = s.Close()
	}
	<-ended
	return nil
}

// Conn is a connection to the leader, for one request.
type Conn struct {
	conn net.Conn
	link *Link
	to   contact
}

// Connect connects to the leader. After an error it has got no request.
func (l *Link) Connect(ctx context.Context) (Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	at, fingerprint, err := l.directory.AddStandby(ctx, l.fingerprint)
	if err != nil {
		return Conn{}, err
	}
	c, err := l.dial(ctx, at, fingerprint)
	return Conn{c, l, contact{at, fingerprint}}, err
}

// Reconnect is Connect for requests that all standbys repeat. It uses the Directory only until the leader that the caller knows of has answered.
func (l *Link) Reconnect(ctx context.Context, at netip.AddrPort, fingerprint string) (Conn, error) {
	to := contact{at, fingerprint}
	if !at.IsValid() {
		return Conn{}, errors.New("the address of the leader is unknown")
	}
	if l.answered.Load() != to {
		return l.Connect(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	c, err := l.dial(ctx, at, fingerprint)
	return Conn{c, l, to}, err
}

// notifiesProtocol is the question of Notifies, and the answer "yes". Both are in the TLS handshake (ALPN, RFC 7301), because without the Directory only
// the client can check the other's certificate.
const notifiesProtocol = "rota-notifies/1"

// Notifies reports whether the replica at an address says that it tells people that nobody leads. It does not use the Directory.
func (l *Link) Notifies(ctx context.Context, at netip.AddrPort, fingerprint string) bool {
	if !at.IsValid() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	c, err := l.dial(ctx, at, fingerprint, notifiesProtocol)
	if err != nil {
		return false
	}
	defer c.Close()
	return c.ConnectionState().NegotiatedProtocol == notifiesProtocol
}

func (l *Link) dial(ctx context.Context, at netip.AddrPort, fingerprint string, protocols ...string) (*tls.Conn, error) {
	tcp, err := sockets.Dial(ctx, l.network, "tcp", at.String())
	if err != nil {
		advice := "a NetworkPolicy has to allow all ports between the replicas"
		if at.Addr().IsLoopback() {
			advice = "the leader listens at the address from which it reaches the API server, so its kubeconfig must not name a loopback address"
		}
		return nil, fmt.Errorf("%w; %s", err, advice)
	}
	config := l.config(func(got string) bool { return got == fingerprint })
	config.NextProtos = protocols
	c := tls.Client(tcp, config)
	if err := c.HandshakeContext(ctx); err != nil {
		_ = tcp.Close()
		return nil, fmt.Errorf("TLS with %s: %w", at, err)
	}
	return c, nil
}

// RoundTrip sends the request, whatever host its URL has.
func (c Conn) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme, r.URL.Host = "https", c.conn.RemoteAddr().String()
	t := &http.Transport{DisableKeepAlives: true, DisableCompression: true, DialTLSContext: func(context.Context, string, string) (net.Conn, error) { return c.conn, nil }}
	answer, err := t.RoundTrip(r)
	if err != nil { // in TLS 1.3, a client learns only now that its certificate was refused
		c.link.answered.Store(contact{})
		return nil, err
	}
	c.link.answered.Store(c.to)
	return answer, nil
}

// Close closes the connection.
func (c Conn) Close() { _ = c.conn.Close() }
