package sim

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/util/resolve"
)

// WebHost is the name of a WebServer. The certificate of httptest has it.
const WebHost = "example.com"

// WebServer is a server with TLS, HTTP/2 and three addresses, on a network of its own that can fail silently.
type WebServer struct {
	Certificate *x509.Certificate
	process     *Process

	mu       sync.Mutex // guards the fields below
	accepted int        // connections
	lost     int        // so many of the first ones are dead
	newest   string     // address of the newest connection
	faults   map[string]AddressFault
}

// AddressFault is a fault of one address, which still accepts connections.
type AddressFault int

// The faults of addresses.
const (
	NoData    AddressFault = iota + 1 // nothing passes, not even the handshake of TLS
	NoAnswer                          // TLS and pings work, but requests wait for ever
	HalfABody                         // an answer stops after its first byte
)

// NewWebServer starts a server that runs until the test ends.
func NewWebServer(t testing.TB, h http.Handler) *WebServer {
	s := &WebServer{process: NewNetwork(1).Process("192.0.2.1"), faults: map[string]AddressFault{}}
	l, err := s.process.Listen(t.Context(), "tcp", ":443")
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{
		Listener: webListener{l, s}, EnableHTTP2: true,
		TLS:    &tls.Config{NextProtos: []string{"h2", "http/1.1"}},
		Config: &http.Server{Handler: s.withFaults(h), ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)},
	}
	server.StartTLS()
	s.Certificate = server.Certificate()
	t.Cleanup(func() {
		s.process.Kill()
		l.Close()
		time.Sleep(time.Millisecond) // timers wake the goroutines of these sockets, and virtual time stops when the test ends
	})
	return s
}

// Hosts returns a resolver and a network with which every name leads to the server.
func (s *WebServer) Hosts() *resolve.Hosts {
	return &resolve.Hosts{Network: s.process, Lookup: func(_ context.Context, network, _ string) ([]netip.Addr, error) {
		if network == "ip6" {
			return []netip.Addr{netip.IPv6Loopback()}, nil
		}
		return []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")}, nil
	}}
}

// Transport returns a new client that trusts the server.
func (s *WebServer) Transport(http2 bool) *resolve.Transport {
	roots := x509.NewCertPool()
	roots.AddCert(s.Certificate)
	return s.Hosts().Transport(&http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: http2, MaxIdleConnsPerHost: 16})
}

// Connections returns how many the server has accepted.
func (s *WebServer) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.accepted
}

// LoseConnections drops all further data of the present connections, as a NAT does that has forgotten them. New ones work.
func (s *WebServer) LoseConnections() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lost = s.accepted
}

// BreakAddress gives a fault to the address of the newest connection.
func (s *WebServer) BreakAddress(f AddressFault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults[s.newest] = f
}

func (s *WebServer) withFaults(h http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		fault := s.faults[r.Context().Value(http.LocalAddrContextKey).(net.Addr).String()]
		s.mu.Unlock()
		if fault == 0 {
			h.ServeHTTP(w, r)
			return
		}
		_, _ = io.Copy(io.Discard, r.Body) // only then does net/http notice the end of a connection
		if fault == HalfABody {
			_, _ = io.WriteString(w, " ")
			_ = http.NewResponseController(w).Flush()
		}
		<-r.Context().Done()
		panic(http.ErrAbortHandler)
	}
}

type webListener struct {
	net.Listener
	server *WebServer
}

func (l webListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	s := l.server
	s.mu.Lock()
	defer s.mu.Unlock()
	s.accepted, s.newest = s.accepted+1, c.LocalAddr().String()
	return webConn{c, s, s.accepted}, nil
}

// webConn is the server's end of a connection.
type webConn struct {
	net.Conn
	server *WebServer
	number int
}

func (c webConn) dead() bool {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	return c.number <= c.server.lost || c.server.faults[c.LocalAddr().String()] == NoData
}

func (c webConn) Read(b []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(b); err != nil || !c.dead() {
			return n, err
		}
	}
}

func (c webConn) Write(b []byte) (int, error) {
	if c.dead() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}
