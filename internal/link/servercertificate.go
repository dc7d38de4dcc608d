package link

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/util/files"
)

// MaxHosts limits the names and addresses in a server certificate.
const MaxHosts = 64

// SignServer creates a certificate for an HTTPS server with these host names and addresses. It has no rota:// name and
// is only for servers, so the cluster port does not accept it.
func (c *CA) SignServer(csr []byte, hosts []string) ([]byte, error) {
	req, err := parseRequest(csr)
	if err != nil {
		return nil, err
	}
	if len(hosts) == 0 || len(hosts) > MaxHosts {
		return nil, fmt.Errorf("a server's certificate is for 1 to %d names and addresses, not %d", MaxHosts, len(hosts))
	}
	now := time.Now()
	if now.After(c.cert.NotAfter) {
		return nil, fmt.Errorf("the CA expired on %s: create a new one", c.cert.NotAfter.Format(time.DateOnly))
	}
	t := &x509.Certificate{
		SerialNumber:          newSerial(),
		Subject:               pkix.Name{CommonName: "rota API"},
		NotBefore:             now.Add(-backdated),
		NotAfter:              now.Add(certLifetime),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	if t.NotAfter.After(c.cert.NotAfter) {
		t.NotAfter = c.cert.NotAfter
	}
	for _, h := range hosts {
		ip, err := netip.ParseAddr(h)
		switch {
		case err == nil:
			t.IPAddresses = append(t.IPAddresses, ip.Unmap().WithZone("").AsSlice())
		case isName(h, 253):
			t.DNSNames = append(t.DNSNames, h)
		default:
			return nil, fmt.Errorf("a certificate cannot contain the host name %q", shorten(h))
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, t, c.cert, req.PublicKey, c.key)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: pemCert, Bytes: der}), nil
}

// ServerCertificateOptions are the settings of a ServerCertificate.
type ServerCertificateOptions struct {
	File  string          // PEM of the certificate and its key, in one file so that they always belong together
	Roots string          // PEM of the trusted CAs, as Files.CA
	Hosts func() []string // returns the names and addresses of the server

	// Sign requests a certificate for these hosts. It may leave out hosts that the CA cannot verify.
	Sign func(ctx context.Context, csr []byte, hosts []string) ([]byte, error)
}

// ServerCertificate is a server certificate that rota issues itself. Call Renew regularly.
type ServerCertificate struct {
	o        ServerCertificateOptions
	renewing sync.Mutex
	current  atomic.Pointer[serverState]
}

// serverState is the certificate and the error of the last Renew.
type serverState struct {
	cert *tls.Certificate
	err  error
}

// NewServerCertificate returns a ServerCertificate without a certificate; call Renew.
func NewServerCertificate(o ServerCertificateOptions) *ServerCertificate {
	s := &ServerCertificate{o: o}
	s.current.Store(&serverState{err: errors.New("it was not created yet")})
	return s
}

// Get returns the certificate, or an error if there is none.
func (s *ServerCertificate) Get() (*tls.Certificate, error) {
	now := s.current.Load()
	if now.cert == nil {
		return nil, now.err
	}
	return now.cert, nil
}

// RenewalError returns why the certificate is not renewed although it expires soon, or nil.
func (s *ServerCertificate) RenewalError() error {
	now := s.current.Load()
	if now.cert == nil || now.err == nil || !ExpiresSoon(now.cert.Leaf.NotBefore, now.cert.Leaf.NotAfter, time.Now()) {
		return nil
	}
	return fmt.Errorf("the certificate that rota makes for its API ends on %s and is not renewed: %w", formatTime(now.cert.Leaf.NotAfter), now.err)
}

// Renew requests a new certificate if there is none, two thirds of its lifetime are over, its CA is no longer trusted,
// or the hosts have changed. renewed is true if there is a new one. After an error the old one stays in use.
func (s *ServerCertificate) Renew(ctx context.Context) (renewed bool, err error) {
	s.renewing.Lock()
	defer s.renewing.Unlock()
	cert := s.current.Load().cert
	defer func() { s.current.Store(&serverState{cert, err}) }()
	if cert == nil {
		if kept, e := s.read(); e == nil {
			cert = kept
		}
	}
	hosts := s.o.Hosts()
	if cert != nil && s.isGood(cert.Leaf, hosts) {
		return false, nil
	}
	key, csr, err := newRequest()
	if err != nil {
		return false, err
	}
	chain, err := s.o.Sign(ctx, csr, hosts)
	if err != nil {
		return false, err
	}
	keyPEM, err := marshalKey(key)
	if err != nil {
		return false, err
	}
	next, err := tls.X509KeyPair(chain, keyPEM)
	if err != nil {
		return false, fmt.Errorf("the signed certificate: %w", err)
	}
	if !s.isGood(next.Leaf, nil) {
		return false, fmt.Errorf("the signed certificate is not of a CA in %s", s.o.Roots)
	}
	cert = &next
	return true, writeFile(s.o.File, append(chain, keyPEM...), 0o600)
}

func (s *ServerCertificate) read() (*tls.Certificate, error) {
	b, err := readOwnKey(s.o.File)
	if err != nil {
		return nil, err
	}
	cert, err := tls.X509KeyPair(b, b)
	return &cert, err
}

// isGood reports whether clients accept a certificate for all hosts, and it need not be renewed yet.
func (s *ServerCertificate) isGood(leaf *x509.Certificate, hosts []string) bool {
	now := time.Now()
	if now.Before(leaf.NotBefore) || !now.Before(renewAt(leaf)) || slices.ContainsFunc(hosts, func(h string) bool { return leaf.VerifyHostname(h) != nil }) {
		return false
	}
	b, err := readFile(s.o.Roots)
	if errors.Is(err, fs.ErrNotExist) {
		return false
	}
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(files.DecodePEM(bytes.TrimSpace(b))) {
		return true // an error of the disk says nothing about the certificate
	}
	_, err = leaf.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: now})
	return err == nil
}
