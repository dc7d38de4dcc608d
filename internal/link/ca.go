package link

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/util/files"
)

// Lifetimes of certificates. A certificate is renewed after two thirds of its lifetime, so there are four months for
// further tries. It is valid from an hour before its creation, for nodes whose clock is behind.
const (
	caLifetime   = 10 * 365 * 24 * time.Hour
	certLifetime = 365 * 24 * time.Hour
	backdated    = time.Hour
	maxRoots     = 16 // trusted at once
)

// Files are the paths of a process's credentials.
type Files struct {
	CA    string // PEM of all trusted roots; several during a change of the CA
	CAKey string // the CA's key, on voters; missing on other nodes
	Cert  string // certificate of this process with its intermediates
	Key   string // key of this process
}

// FilesIn returns the default paths in a directory.
func FilesIn(dir string) Files {
	return Files{
		CA: filepath.Join(dir, "ca.crt"), CAKey: filepath.Join(dir, "ca.key"),
		Cert: filepath.Join(dir, "node.crt"), Key: filepath.Join(dir, "node.key"),
	}
}

// CA is the certificate authority of a cluster: ECDSA P-256, valid for ten years. It only signs certificates of its
// cluster.
type CA struct {
	cluster string
	cert    *x509.Certificate
	key     *ecdsa.PrivateKey
	bundle  []*x509.Certificate // all trusted roots, including cert
}

// NewCA creates the CA of a cluster.
func NewCA(cluster string) (*CA, error) {
	if !isClusterID(cluster, maxName) {
		return nil, fmt.Errorf("cluster id %q: 1 to %d letters, digits, hyphens", shorten(cluster), maxName)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	t := &x509.Certificate{
		SerialNumber:          newSerial(),
		Subject:               pkix.Name{CommonName: caName(cluster)},
		NotBefore:             now.Add(-backdated),
		NotAfter:              now.Add(caLifetime),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	der, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	return &CA{cluster: cluster, cert: cert, key: key, bundle: []*x509.Certificate{cert}}, nil
}

func caName(cluster string) string { return "rota cluster " + cluster }

// newSerial returns 127 random bits, RFC 5280 section 4.1.2.2.
func newSerial() *big.Int {
	b := make([]byte, 16)
	_, _ = rand.Read(b) // never fails
	b[0] &= 0x7f
	b[15] |= 1
	return new(big.Int).SetBytes(b)
}

// LoadCA reads the CA's key, and its certificate from the trusted roots. It refuses a key that other users may read.
func LoadCA(f Files) (*CA, error) {
	b, err := readOwnKey(f.CAKey)
	if err != nil {
		return nil, fmt.Errorf("CA key: %w", err)
	}
	roots, err := readFile(f.CA)
	if err != nil {
		return nil, fmt.Errorf("CA certificate: %w", err)
	}
	ca, err := parseCA(b, roots)
	if err != nil {
		return nil, fmt.Errorf("CA in %s and %s: %w", f.CAKey, f.CA, err)
	}
	return ca, nil
}

func parseCA(keyPEM, bundlePEM []byte) (*CA, error) {
	k, err := parseKey(keyPEM)
	if err != nil {
		return nil, err
	}
	key, ok := k.(*ecdsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("the key is a %T, but rota's own CA has an ECDSA key", k)
	}
	bundle, err := parseRoots(bundlePEM)
	if err != nil {
		return nil, err
	}
	for _, c := range bundle {
		pub, ok := c.PublicKey.(*ecdsa.PublicKey)
		if !ok || !pub.Equal(key.Public()) {
			continue
		}
		cluster := c.Subject.CommonName[min(len(caName("")), len(c.Subject.CommonName)):]
		if caName(cluster) != c.Subject.CommonName || !isClusterID(cluster, maxName) {
			return nil, fmt.Errorf("the certificate %q does not belong to a CA of rota", shorten(c.Subject.CommonName))
		}
		return &CA{cluster: cluster, cert: c, key: key, bundle: bundle}, nil
	}
	return nil, errors.New("no certificate belongs to this key")
}

// Save writes the CA's key with mode 0600, and all trusted roots.
func (c *CA) Save(f Files) error {
	key, err := marshalKey(c.key)
	if err != nil {
		return err
	}
	// The roots come first: a key without its certificate could not be loaded.
	if err := writeFile(f.CA, c.Bundle(), 0o644); err != nil {
		return fmt.Errorf("CA certificate: %w", err)
	}
	if err := writeFile(f.CAKey, key, 0o600); err != nil {
		return fmt.Errorf("CA key: %w", err)
	}
	return nil
}

// Cluster returns the id of the CA's cluster.
func (c *CA) Cluster() string { return c.cluster }

// Bundle returns the PEM of all trusted roots, the CA's own certificate first.
func (c *CA) Bundle() []byte {
	out := encodeCerts(c.cert)
	for _, r := range c.bundle {
		if !r.Equal(c.cert) {
			out = append(out, encodeCerts(r)...)
		}
	}
	return out
}

// Pin returns the hash of the CA's certificate for join tokens.
func (c *CA) Pin() Pin { return sha256.Sum256(c.cert.Raw) }

// Expires returns when the CA's certificate expires.
func (c *CA) Expires() time.Time { return c.cert.NotAfter }

// Grant is a new certificate with the roots to trust.
type Grant struct {
	Cert   []byte // PEM
	Bundle []byte // PEM of the roots to trust
}

// Sign creates a certificate for the key in a certificate request. Everything else in the request is ignored: the
// identity is id.
func (c *CA) Sign(csr []byte, id Identity) (Grant, error) {
	if err := id.Check(); err != nil {
		return Grant{}, err
	}
	if id.Cluster != c.cluster {
		return Grant{}, fmt.Errorf("this CA is of cluster %s, not of %s", c.cluster, id.Cluster)
	}
	req, err := parseRequest(csr)
	if err != nil {
		return Grant{}, err
	}
	now := time.Now()
	if now.After(c.cert.NotAfter) {
		return Grant{}, fmt.Errorf("the CA expired on %s: create a new one", c.cert.NotAfter.Format(time.DateOnly))
	}
	end := now.Add(certLifetime)
	if end.After(c.cert.NotAfter) {
		end = c.cert.NotAfter
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		SerialNumber:          newSerial(),
		Subject:               pkix.Name{CommonName: id.Name},
		NotBefore:             now.Add(-backdated),
		NotAfter:              end,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
		URIs:                  id.uris(),
	}, c.cert, req.PublicKey, c.key)
	if err != nil {
		return Grant{}, err
	}
	return Grant{Cert: pem.EncodeToMemory(&pem.Block{Type: pemCert, Bytes: der}), Bundle: c.Bundle()}, nil
}

// Issue creates a key and a certificate for this process, and writes them with the trusted roots.
func (c *CA) Issue(f Files, id Identity) error {
	key, csr, err := newRequest()
	if err != nil {
		return err
	}
	g, err := c.Sign(csr, id)
	if err != nil {
		return err
	}
	return saveGrant(f, key, g)
}

// saveGrant writes a new key and its certificate. The new key is first written beside the old one. If this is
// interrupted, the certificate's key is in one of the two files, and load finds it.
func saveGrant(f Files, key *ecdsa.PrivateKey, g Grant) error {
	b, err := marshalKey(key)
	if err != nil {
		return err
	}
	defer lockFiles(f)()
	if err := writeFile(f.CA, g.Bundle, 0o644); err != nil {
		return err
	}
	if err := writeFile(f.Key+nextKeySuffix, b, 0o600); err != nil {
		return err
	}
	if err := writeFile(f.Cert, g.Cert, 0o644); err != nil {
		return err
	}
	if err := os.Rename(f.Key+nextKeySuffix, f.Key); err != nil {
		return err
	}
	return files.SyncDir(filepath.Dir(f.Key))
}

const nextKeySuffix = ".next"

// lockFiles locks these files against other processes and returns the unlock function: a command may restore a
// certificate while the node renews it. Without support of the file system there is no lock.
func lockFiles(f Files) (unlock func()) {
	dir, err := os.Open(filepath.Dir(f.Key))
	if err != nil {
		return func() {} // the error is returned when the files are written
	}
	_ = syscall.Flock(int(dir.Fd()), syscall.LOCK_EX)
	return func() { _ = dir.Close() }
}

func newRequest() (*ecdsa.PrivateKey, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	return key, csr, err
}

// parseRequest reads a certificate request, and checks its signature and the type of its key.
func parseRequest(der []byte) (*x509.CertificateRequest, error) {
	req, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return nil, fmt.Errorf("certificate request: %w", err)
	}
	switch k := req.PublicKey.(type) {
	case *ecdsa.PublicKey:
		if k.Curve != elliptic.P256() && k.Curve != elliptic.P384() {
			return nil, errors.New("certificate request: its key is not of P-256, P-384 or Ed25519")
		}
	case ed25519.PublicKey:
	default: // also RSA keys, because a very large one takes a second to verify
		return nil, errors.New("certificate request: its key is not of P-256, P-384 or Ed25519")
	}
	if err := req.CheckSignature(); err != nil {
		return nil, fmt.Errorf("certificate request: %w", err)
	}
	return req, nil
}

// The types of PEM blocks.
const (
	pemCert = "CERTIFICATE"
	pemKey  = "PRIVATE KEY"
)

func marshalKey(key crypto.Signer) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: pemKey, Bytes: der}), nil
}

// parseKey returns the first private key in a PEM file.
func parseKey(b []byte) (crypto.Signer, error) {
	b = files.DecodePEM(b)
	for {
		var block *pem.Block
		if block, b = pem.Decode(b); block == nil {
			return nil, errors.New("the file has no private key")
		}
		var key any
		var err error
		switch block.Type {
		case pemKey:
			key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
		case "EC PRIVATE KEY":
			key, err = x509.ParseECPrivateKey(block.Bytes)
		case "RSA PRIVATE KEY":
			key, err = x509.ParsePKCS1PrivateKey(block.Bytes)
		case "ENCRYPTED PRIVATE KEY":
			return nil, errors.New("the key is encrypted, but rota starts without a password: store it unencrypted with mode 0600")
		default:
			continue
		}
		if err != nil {
			return nil, err
		}
		switch k := key.(type) {
		case *ecdsa.PrivateKey:
			return k, nil
		case ed25519.PrivateKey:
			return k, nil
		case *rsa.PrivateKey:
			return k, nil
		}
		return nil, fmt.Errorf("a %T cannot sign", key)
	}
}

// parseCerts returns all certificates in a PEM file, in order.
func parseCerts(b []byte, most int) ([]*x509.Certificate, error) {
	var out []*x509.Certificate
	b = files.DecodePEM(b)
	for {
		var block *pem.Block
		if block, b = pem.Decode(b); block == nil {
			break
		}
		if block.Type != pemCert {
			continue
		}
		if len(out) == most {
			return nil, fmt.Errorf("more than %d certificates", most)
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		out = append(out, c)
	}
	if len(out) == 0 {
		return nil, errors.New("the file has no certificate")
	}
	return out, nil
}

// parseRoots returns the CA certificates in a PEM file, without duplicates.
func parseRoots(b []byte) ([]*x509.Certificate, error) {
	certs, err := parseCerts(b, maxRoots)
	if err != nil {
		return nil, err
	}
	var out []*x509.Certificate
	for _, c := range certs {
		if !c.IsCA {
			return nil, fmt.Errorf("%q is not a CA certificate", shorten(c.Subject.String()))
		}
		if !slices.ContainsFunc(out, c.Equal) {
			out = append(out, c)
		}
	}
	return out, nil
}

func encodeCerts(certs ...*x509.Certificate) []byte {
	var b bytes.Buffer
	for _, c := range certs {
		_ = pem.Encode(&b, &pem.Block{Type: pemCert, Bytes: c.Raw}) // a buffer returns no error
	}
	return b.Bytes()
}
