package auth

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/util/clientlimit"
	"github.com/rota-dns/rota/internal/util/files"
)

// Admission says who may use the API over TCP, and which certificate the server has. Server.Admit replaces it while the
// server runs.
type Admission struct {
	Tokens        []Token
	Proxy         *Proxy // nil: no proxy signs people in
	AnonymousRead bool   // all requests without a token may read
	LocalRole     Role   // role of requests without a token on loopback that name this machine and are not forwarded
	LocalMetrics  bool   // such requests may read the metrics, whatever their role is

	// A certificate turns TLS on. It is read from PEM files, and again when they change, or a function returns it at
	// each handshake.
	CertFile, KeyFile string
	Certificate       func() (*tls.Certificate, error)
}

// admission is an Admission in use. It is immutable.
type admission struct {
	guard
	certificate func() (*tls.Certificate, error) // nil: no TLS
}

func newAdmission(a Admission, log *slog.Logger) (*admission, error) {
	if (a.CertFile == "") != (a.KeyFile == "") {
		return nil, errors.New("api.tls: cert and key are both needed")
	}
	g, err := newGuard(a)
	if err != nil {
		return nil, err
	}
	out := &admission{guard: g, certificate: a.Certificate}
	if a.CertFile != "" {
		out.certificate = files.KeyPair(a.CertFile, a.KeyFile, func(err error) {
			if err != nil {
				log.Warn("api certificate cannot be read again; the old one stays", "cert", a.CertFile, "err", err)
			}
		}).Get
	}
	return out, nil
}

// ErrNoCertificate means that the server does not listen on its TCP address because it has no certificate.
var ErrNoCertificate = errors.New("api.tls cannot be used")

func (a *admission) tryCertificate() (*tls.Certificate, error) {
	if a.certificate == nil {
		return nil, nil
	}
	c, err := a.certificate()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoCertificate, err)
	}
	return c, nil
}

// Replace replaces the Admission, and ends the long requests of callers that lost their token or some of its rights. If
// the certificate cannot be used, it returns an error and keeps the old TLS settings; all else is replaced.
func (s *Gate) Replace(a Admission) error {
	next, err := newAdmission(a, s.log)
	if err != nil {
		return err
	}
	if _, err = next.tryCertificate(); err != nil {
		next.certificate = s.admission.Load().certificate
	}
	s.admission.Store(next)
	s.endRequests(func(l *longRequest) bool { return !next.stillAdmits(l) })
	return err
}

// Certificate returns the certificate that clients get now, or why no client can connect by TLS. Without TLS both are
// nil.
func (s *Gate) Certificate() (*tls.Certificate, error) { return s.admission.Load().tryCertificate() }

// ErrNotAdmitted ends requests whose caller is no longer allowed to make them.
var ErrNotAdmitted = errors.New("the caller's token, or its role, is not what it was, or its session is over")

// ConnState closes a connection that becomes idle if it was accepted under an Admission that has been replaced since. Connections with HTTP/2 stay open,
// because they become idle before the end of the last response is sent.
func (s *Gate) ConnState(c net.Conn, state http.ConnState) {
	clientlimit.ConnState(c, state)
	switch state {
	case http.StateNew:
		s.acceptedUnder.Store(c, s.admission.Load())
	case http.StateIdle:
		secure, ok := c.(*tls.Conn)
		http2 := ok && secure.ConnectionState().NegotiatedProtocol == "h2"
		if a, ok := s.acceptedUnder.Load(c); ok && a != s.admission.Load() && !http2 {
			_ = c.Close()
		}
	case http.StateClosed, http.StateHijacked:
		s.acceptedUnder.Delete(c)
	}
}

// longRequest is a request that may take long: an event stream or a snapshot.
type longRequest struct {
	caller Caller
	plain  bool // without TLS
	end    context.CancelCauseFunc
}

// stillAdmits reports whether the caller has the same rights as when the request began.
func (a *admission) stillAdmits(l *longRequest) bool {
	c := l.caller
	switch {
	case c.Unix, c.viaStandby: // a standby ends its requests after half a minute
		return true
	case l.plain && a.certificate != nil:
		return false
	case c.session != nil:
		return a.roleOf(c.session) >= c.SessionRole // WhileAdmitted ends it with the session
	case c.person != nil:
		return a.proxy.stillTrusts(c.person) && a.proxy.roleOf(c.person.groups) >= c.Role
	case c.token == [sha256.Size]byte{}:
		return a.anonymous(c.reach) >= c.Role
	}
	return slices.ContainsFunc(a.tokens, func(t Token) bool {
		return t.hash == c.token && "token:"+t.Name == c.Actor && t.Names == nil && (t.Role == c.Role || t.Role > c.Role && c.Role != RoleAgent)
	})
}

// WhileAdmitted returns a context that ends with ErrNotAdmitted when the caller loses a right that it had, or its session
// is over. The handler calls done at its end.
func (s *Gate) WhileAdmitted(r *http.Request) (ctx context.Context, done func()) {
	ctx, end := context.WithCancelCause(r.Context())
	l := &longRequest{CallerOf(ctx), r.TLS == nil, end}
	over := func() bool { return true }
	if x := l.caller.session; x != nil {
		over = time.AfterFunc(x.ends.Sub(s.now()), func() { end(ErrNotAdmitted) }).Stop
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lasting[l] = struct{}{}
	if !s.admission.Load().stillAdmits(l) { // replaced since the request arrived
		end(ErrNotAdmitted)
	}
	return ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.lasting, l)
		over()
		end(nil)
	}
}

// endRequests ends the long requests for which lost returns true.
func (s *Gate) endRequests(lost func(*longRequest) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := range s.lasting {
		if lost(l) {
			l.end(ErrNotAdmitted)
		}
	}
}

// tcpListener is the TCP listener, with or without TLS as the current admission says.
type tcpListener struct {
	net.Listener
	auth *Gate
	tls  *tls.Config
}

// Listener adds TLS to a listener, whenever the Admission has a certificate.
func (s *Gate) Listener(l net.Listener) net.Listener {
	return &tcpListener{l, s, &tls.Config{
		MinVersion: tls.VersionTLS12, NextProtos: []string{"h2", "http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			if get := s.admission.Load().certificate; get != nil {
				return get()
			}
			return nil, errors.New("TLS was switched off")
		},
	}}
}

func (f *tcpListener) Accept() (net.Conn, error) {
	c, err := f.Listener.Accept()
	if err != nil || f.auth.admission.Load().certificate == nil {
		return c, err
	}
	return tls.Server(c, f.tls), nil
}
