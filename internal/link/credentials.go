package link

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/util/files"
)

// CredentialOptions are the settings of Credentials.
type CredentialOptions struct {
	Files Files

	// External returns identities for certificates of an external CA. Nil: certificates need a rota:// name.
	External *Mapping

	// Known is the identity of this process, as stored on its disk. If it is set, LoadCredentials returns no error for
	// files that cannot be used. Instead CertificateError returns that error, no connection is possible, and Run loads
	// the files as soon as they can be used.
	Known Identity

	// Renew requests a new certificate from the CA of this process, or with RequestRenewal. Nil: the files are replaced
	// from outside.
	Renew func(ctx context.Context, csr []byte) (Grant, error)

	Log *slog.Logger
}

// How often files are read, and the pauses after a failed renewal.
const (
	reloadInterval = 5 * time.Second
	minRenewPause  = time.Minute
	maxRenewPause  = time.Hour
	renewTimeout   = 30 * time.Second
	warnInterval   = 24 * time.Hour
)

// Credentials are the certificate of this process and the trusted roots. They are read again when the files change.
// Unusable files are reported and change nothing.
type Credentials struct {
	o       CredentialOptions
	current atomic.Pointer[certificates]

	interval time.Duration // reloadInterval, except in tests

	mu     sync.Mutex        // held while files are read or written
	hash   [sha256.Size]byte // of the files that were read last
	change chan struct{}     // closed when the credentials change; guarded by mu

	reloadError atomic.Pointer[error] // why the newest files are not used; nil: they are
}

// certificates are the parsed files. They are immutable.
type certificates struct {
	cert     tls.Certificate // with intermediates
	withRoot tls.Certificate // also with the root, for joining nodes, which only know its hash
	pool     *x509.CertPool
	roots    []*x509.Certificate // in pool
	root     *x509.Certificate   // root of cert
	id       Identity
	mapping  *Mapping

	unusable error // why there is no certificate; then only id and mapping are set
}

// LoadCredentials reads the files. The identity of this process is that of its certificate.
func LoadCredentials(o CredentialOptions) (*Credentials, error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	c := &Credentials{o: o, interval: reloadInterval, change: make(chan struct{})}
	m, seen, err := c.load(nil, true)
	if err != nil {
		if o.Known.Cluster == "" {
			return nil, err
		}
		m = &certificates{id: o.Known, pool: x509.NewCertPool(), mapping: o.External, unusable: err}
	}
	c.hash = seen
	c.current.Store(m)
	return c, nil
}

// Identity returns the identity of this process.
func (c *Credentials) Identity() Identity { return c.current.Load().id }

// Pin returns the hash of the root of this process's certificate, for join tokens; zero without a certificate.
func (c *Credentials) Pin() Pin {
	m := c.current.Load()
	if m.unusable != nil {
		return Pin{}
	}
	return sha256.Sum256(m.root.Raw)
}

// load reads the files and checks that they belong together. If they are the same as in tried, it returns nil without
// an error. At the start it accepts a certificate that is not valid now: the clock may be wrong, and a node with the
// CA's key can renew it.
func (c *Credentials) load(tried *[sha256.Size]byte, atStart bool) (*certificates, [sha256.Size]byte, error) {
	f := c.o.Files
	cert, err1 := readFile(f.Cert)
	key, err2 := c.readKey(f.Key)
	ca, err3 := readFile(f.CA)
	seen := sha256.Sum256(fmt.Appendf(nil, "%d %d %d %s%s%s %v %v %v", len(cert), len(key), len(ca), cert, key, ca, err1, err2, err3))
	if tried != nil && seen == *tried {
		return nil, seen, nil
	}
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, seen, fmt.Errorf("TLS of the cluster: %w", err)
	}
	build := buildValid
	if atStart && c.o.Known.Cluster != "" {
		build = buildAnyTime
	}
	m, err := build(cert, key, ca, c.o.External)
	if errors.Is(err, errOtherKey) {
		// Another process writes them, or a renewal was interrupted between the two files.
		defer lockFiles(f)()
		cert, _ = readFile(f.Cert)
		key, _ = c.readKey(f.Key)
		ca, _ = readFile(f.CA)
		if m, e := build(cert, key, ca, c.o.External); e == nil {
			return m, [sha256.Size]byte{}, nil
		}
		next, e := c.readKey(f.Key + nextKeySuffix)
		if e == nil {
			if m2, e := build(cert, next, ca, c.o.External); e == nil {
				if e := errors.Join(os.Rename(f.Key+nextKeySuffix, f.Key), files.SyncDir(filepath.Dir(f.Key))); e != nil {
					return nil, seen, fmt.Errorf("TLS of the cluster: %w", e)
				}
				return m2, [sha256.Size]byte{}, nil
			}
		}
	}
	if err != nil {
		return nil, seen, fmt.Errorf("TLS of the cluster: %s with %s and %s: %w", f.Cert, f.Key, f.CA, err)
	}
	return m, seen, nil
}

func (c *Credentials) readKey(path string) ([]byte, error) {
	if c.o.External != nil {
		return readKey(path)
	}
	return readOwnKey(path)
}

var errOtherKey = errors.New("the certificate belongs to another key")

// buildValid parses the files of a certificate that must be valid now.
func buildValid(certPEM, keyPEM, caPEM []byte, mapping *Mapping) (*certificates, error) {
	return build(certPEM, keyPEM, caPEM, mapping, time.Now())
}

// buildAnyTime is buildValid, but also accepts an expired or future certificate.
func buildAnyTime(certPEM, keyPEM, caPEM []byte, mapping *Mapping) (*certificates, error) {
	m, err := buildValid(certPEM, keyPEM, caPEM, mapping)
	if certs, e := parseCerts(certPEM, maxChain); err != nil && e == nil {
		for _, at := range []time.Time{certs[0].NotBefore, certs[0].NotAfter} { // its CA was valid at one of them
			if m, e := build(certPEM, keyPEM, caPEM, mapping, at); e == nil {
				return m, nil
			}
		}
	}
	return m, err
}

func build(certPEM, keyPEM, caPEM []byte, mapping *Mapping, at time.Time) (*certificates, error) {
	certs, err := parseCerts(certPEM, maxChain)
	if err != nil {
		return nil, fmt.Errorf("certificate: %w", err)
	}
	key, err := parseKey(keyPEM)
	if err != nil {
		return nil, fmt.Errorf("key: %w", err)
	}
	pub, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool })
	if !ok || !pub.Equal(certs[0].PublicKey) {
		return nil, errOtherKey
	}
	roots, err := parseRoots(caPEM)
	if err != nil {
		return nil, fmt.Errorf("CA: %w", err)
	}
	m := &certificates{pool: x509.NewCertPool(), roots: roots, mapping: mapping}
	for _, r := range roots {
		m.pool.AddCert(r)
	}
	// The certificate must be valid as a server's and as a client's, because a node accepts connections and opens them.
	for _, use := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		id, chain, err := m.verifyChain(certs, use, at)
		if err != nil {
			return nil, err
		}
		m.id, m.root = id, chain[len(chain)-1]
	}
	m.cert = tls.Certificate{PrivateKey: key, Leaf: certs[0]}
	for _, c := range certs {
		if !c.Equal(m.root) {
			m.cert.Certificate = append(m.cert.Certificate, c.Raw)
		}
	}
	m.withRoot = m.cert
	m.withRoot.Certificate = append(m.cert.Certificate[:len(m.cert.Certificate):len(m.cert.Certificate)], m.root.Raw)
	return m, nil
}

// maxChain limits the certificates of one side, because each takes time to verify.
const maxChain = 6

// verifyChain verifies a certificate chain and returns its identity.
func (m *certificates) verifyChain(certs []*x509.Certificate, use x509.ExtKeyUsage, now time.Time) (Identity, []*x509.Certificate, error) {
	if len(certs) == 0 {
		return Identity{}, nil, &Refusal{NoCertificate, "no certificate"}
	}
	bad := func(format string, a ...any) (Identity, []*x509.Certificate, error) {
		return Identity{}, nil, &Refusal{BadCertificate, fmt.Sprintf("certificate of %q: ", shorten(certs[0].Subject.CommonName)) + fmt.Sprintf(format, a...)}
	}
	if len(certs) > maxChain {
		return bad("a chain of %d, more than %d", len(certs), maxChain)
	}
	if certs[0].IsCA {
		return bad("it is a CA certificate, not one of a node or an agent")
	}
	between := x509.NewCertPool()
	for _, c := range certs[1:] {
		between.AddCert(c)
	}
	chains, err := certs[0].Verify(x509.VerifyOptions{Roots: m.pool, Intermediates: between, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{use}})
	switch invalid := (x509.CertificateInvalidError{}); {
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired && invalid.Cert != nil:
		return bad("valid from %s to %s, but the time here is %s: renew it, or correct the wrong clock",
			formatTime(invalid.Cert.NotBefore), formatTime(invalid.Cert.NotAfter), formatTime(now))
	case errors.As(err, new(x509.UnknownAuthorityError)):
		_, _, err = bad("%v: it belongs to another cluster, or one of the two processes did not run while the cluster's CA was changed", ErrOtherAuthority)
		return Identity{}, nil, otherAuthority{err.(*Refusal)}
	case err != nil:
		return bad("%v", err)
	}
	id, err := identify(certs[0], m.mapping)
	if err != nil {
		return bad("%v", err)
	}
	return id.withCertificateData(certs[0]), chains[0], nil
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05Z") }

// verify checks the certificate of the other side and returns its identity and how long it is valid.
func (m *certificates) verify(certs []*x509.Certificate, use x509.ExtKeyUsage, now time.Time) (Identity, time.Time, error) {
	id, chain, err := m.verifyChain(certs, use, now)
	if err != nil {
		return Identity{}, time.Time{}, err
	}
	if id.Cluster != m.id.Cluster {
		return Identity{}, time.Time{}, &Refusal{OtherCluster, fmt.Sprintf("%s is of cluster %s, this is cluster %s", id, id.Cluster, m.id.Cluster)}
	}
	until := chain[0].NotAfter
	for _, c := range chain {
		if c.NotAfter.Before(until) {
			until = c.NotAfter
		}
	}
	return id, until, nil
}

// Reload reads the files. If they are unusable or contain another identity, it returns an error and changes nothing.
func (c *Credentials) Reload() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, err := c.reload(true)
	return err
}

// reload reads the files if they have changed, or in any case if again is true. The caller holds mu.
func (c *Credentials) reload(again bool) (changed bool, err error) {
	tried := &c.hash
	if again {
		tried = nil
	}
	m, seen, err := c.load(tried, false)
	if err == nil && (m == nil || seen == c.hash && c.current.Load().unusable == nil) {
		return false, nil
	}
	c.hash = seen
	defer func() {
		if err == nil {
			c.reloadError.Store(nil)
		} else {
			c.reloadError.Store(&err)
		}
	}()
	if err != nil {
		return false, err
	}
	if old := c.current.Load(); !old.id.same(m.id) {
		return false, fmt.Errorf("TLS of the cluster: %s is now of %s of cluster %s, and this process is %s of cluster %s: restart it if this is intended",
			c.o.Files.Cert, m.id, m.id.Cluster, old.id, old.id.Cluster)
	}
	c.current.Store(m)
	close(c.change)
	c.change = make(chan struct{})
	return true, nil
}

// Changed returns a channel that is closed when the certificate or the trusted roots change.
func (c *Credentials) Changed() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.change
}

// Trust replaces the trusted roots. It returns an error if the certificate of this process, or its CA, would not be
// trusted any more. To change the CA: add the new root, renew all certificates, then remove the old root.
func (c *Credentials) Trust(bundle []byte) error {
	roots, err := parseRoots(bundle)
	if err != nil {
		return fmt.Errorf("CA bundle: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	cert, err := readFile(c.o.Files.Cert)
	if err != nil {
		return err
	}
	key, err := c.readKey(c.o.Files.Key)
	if err != nil {
		return err
	}
	clean := encodeCerts(roots...)
	if _, err := buildValid(cert, key, clean, c.o.External); err != nil {
		return fmt.Errorf("CA bundle does not fit this process's own certificate: %w", err)
	}
	if f := c.o.Files.CAKey; f != "" {
		if k, err := readOwnKey(f); err == nil {
			if _, err := parseCA(k, clean); err != nil {
				return fmt.Errorf("CA bundle does not fit %s: %w", f, err)
			}
		}
	}
	if err := writeFile(c.o.Files.CA, clean, 0o644); err != nil {
		return err
	}
	_, err = c.reload(true)
	return err
}

// Renew creates a new key, requests a certificate for it, and uses both. Existing connections continue.
func (c *Credentials) Renew(ctx context.Context) error {
	if c.o.Renew == nil {
		return errors.New("rota cannot renew certificates of an external CA: replace the files; they are read automatically")
	}
	key, csr, err := newRequest()
	if err != nil {
		return err
	}
	g, err := c.o.Renew(ctx, csr)
	if err != nil {
		return fmt.Errorf("renew certificate: %w", err)
	}
	if err := c.checkGrant(key, g); err != nil {
		return fmt.Errorf("renew certificate: the answer is unusable: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current.Load().unusable != nil { // a command may have restored the files meanwhile
		if changed, err := c.reload(true); changed && err == nil {
			return nil
		}
	}
	if err := saveGrant(c.o.Files, key, g); err != nil {
		return fmt.Errorf("renew certificate: %w", err)
	}
	_, err = c.reload(true)
	return err
}

// checkGrant checks a new certificate before it is saved.
func (c *Credentials) checkGrant(key *ecdsa.PrivateKey, g Grant) error {
	k, err := marshalKey(key)
	if err != nil {
		return err
	}
	m, err := buildValid(g.Cert, k, g.Bundle, c.o.External)
	if err != nil {
		return err
	}
	if old := c.Identity(); !old.same(m.id) {
		return fmt.Errorf("a certificate of %s, and this is %s", m.id, old)
	}
	return nil
}

// Run reads changed files and renews the certificate in time. It returns nil when ctx ends.
func (c *Credentials) Run(ctx context.Context) error {
	look := time.NewTicker(c.interval)
	defer look.Stop()
	var next, warned time.Time
	pause := minRenewPause
	for {
		c.mu.Lock()
		changed, err := c.reload(false)
		c.mu.Unlock()
		switch {
		case err != nil:
			c.o.Log.Error("new TLS files of the cluster cannot be used; the old certificate stays in use", "err", err)
		case changed:
			c.o.Log.Info("new TLS files of the cluster are in use", "certificate", c.Identity().String(), "until", formatTime(c.Expires()))
		}
		now := time.Now()
		switch m := c.current.Load(); {
		case c.o.Renew != nil && m.renewalDue(now) && !now.Before(next):
			limited, cancel := context.WithTimeout(ctx, renewTimeout)
			err := c.Renew(limited)
			cancel()
			if err == nil {
				c.o.Log.Info("renewed this process's certificate", "until", formatTime(c.Expires()))
				pause = minRenewPause
			} else if ctx.Err() == nil {
				c.o.Log.Warn("certificate not renewed; trying again", "until", formatTime(c.Expires()), "again_in", pause, "err", err)
				next = now.Add(pause/2 + rand.N(pause))
				pause = min(2*pause, maxRenewPause)
			}
		case c.o.Renew == nil && m.unusable == nil && ExpiresSoon(m.cert.Leaf.NotBefore, m.cert.Leaf.NotAfter, now) && now.Sub(warned) >= warnInterval:
			warned = now
			c.o.Log.Warn("the cluster's certificate expires soon and was not replaced", "file", c.o.Files.Cert, "until", formatTime(c.Expires()))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-look.C:
		}
	}
}
