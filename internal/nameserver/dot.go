package nameserver

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/selfsigned"
)

// Encrypted configures DNS over TLS (RFC 7858) or over HTTPS (RFC 8484).
type Encrypted struct {
	Listen   []string `json:"listen"` // as in Options
	CertFile string   `json:"cert"`   // PEM, read again when it changes; empty: a self-signed certificate (RFC 9539 §3.2)
	KeyFile  string   `json:"key"`
	Path     string   `json:"path"` // of the URL for HTTPS; empty: DNS over TLS
}

// block returns the name of e in the configuration.
func (e Encrypted) block() string {
	if e.Path != "" {
		return "dns.doh"
	}
	return "dns.dot"
}

const alpnDoT = "dot"

type tlsListener struct {
	*net.TCPListener
	Encrypted
}

// bindEncrypted listens on the addresses of e.
func (s *Server) bindEncrypted(e Encrypted) error {
	key := e.block()
	return s.bind(e.Listen, func(a netip.AddrPort) (uint16, error) {
		if slices.Contains(append(s.Addrs(), s.EncryptedAddrs()...), a) { // Sockets would return the same socket again
			return 0, fmt.Errorf("%s.listen: %s is in the dns block twice: choose another port", key, a)
		}
		_, l, err := s.opts.Sockets.getOrBind(a, func(a netip.AddrPort) ([]*net.UDPConn, *net.TCPListener, error) {
			l, err := listenTCP(a)
			if err != nil {
				err = listenError(key, a, "tcp", err)
			}
			return nil, l, err
		})
		if l == nil {
			return 0, err
		}
		s.encrypted = append(s.encrypted, tlsListener{l, e})
		return addrOf(l).Port(), err
	})
}

// EncryptedAddrs returns the listening addresses of Options.Encrypted, in their order.
func (s *Server) EncryptedAddrs() (out []netip.AddrPort) {
	for _, l := range s.encrypted {
		out = append(out, addrOf(l.TCPListener))
	}
	return out
}

func (e Encrypted) tlsConfig(s *Server, protocols ...string) *tls.Config {
	get := e.certificate(s)
	_, _ = get() // reads the files while they are known to be good
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: protocols, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return get() }}
}

// certificate returns a function for each handshake. Files that cannot be used stop nothing, because most resolvers accept any certificate.
func (e Encrypted) certificate(s *Server) func() (*tls.Certificate, error) {
	own := sync.OnceValues(selfsigned.New)
	if e.CertFile == "" {
		return own
	}
	warn := func(err error) {
		if err != nil && s.logLimit.Allow() {
			s.log.Warn("the certificate cannot be read; clients get the last one, or a self-signed one", "of", e.block(), "cert", e.CertFile, "err", err)
		}
	}
	pair := files.KeyPair(e.CertFile, e.KeyFile, warn)
	return func() (*tls.Certificate, error) {
		c, err := pair.Get()
		if err != nil {
			warn(err)
			return own()
		}
		return c, nil
	}
}

// serveTLS is serveConn after a handshake.
func (s *Server) serveTLS(ctx context.Context, conn *tcpConn, from netip.AddrPort, config *tls.Config) {
	secure := tls.Server(conn.Conn, config)
	s.conns.beforeRead(conn, s.opts.IOTimeout, true) // as idle, so that slow handshakes keep no other clients out
	s.conns.beforeWrite(conn, s.opts.IOTimeout)
	if secure.HandshakeContext(context.WithoutCancel(ctx)) != nil {
		return
	}
	conn.stream, conn.via = secure, viaOtherTLS
	if st := secure.ConnectionState(); st.Version >= tls.VersionTLS13 && st.NegotiatedProtocol == alpnDoT {
		conn.via = viaTLS
	}
	s.serveConn(ctx, conn, from, nil)
	defer time.AfterFunc(lastWriteTime, func() { conn.Close() }).Stop() // crypto/tls would wait five seconds for a client that does not read
	secure.Close()
}
