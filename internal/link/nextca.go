package link

import (
	"bytes"
	"crypto/ecdh"
	"crypto/hpke"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/rota-dns/rota/internal/util/files"
)

// String returns the hash in hexadecimal.
func (p Pin) String() string { return hex.EncodeToString(p[:]) }

// PinOf returns the hash of a CA certificate.
func PinOf(cert []byte) Pin { return sha256.Sum256(cert) }

// Bundle returns certificates as PEM.
func Bundle(certs [][]byte) []byte {
	var b []byte
	for _, c := range certs {
		b = append(b, encodeCerts(&x509.Certificate{Raw: c})...)
	}
	return b
}

// Roots returns the trusted CA certificates; none if this process has no usable certificate.
func (c *Credentials) Roots() [][]byte {
	m := c.current.Load()
	out := make([][]byte, 0, len(m.roots))
	for _, r := range m.roots {
		out = append(out, r.Raw)
	}
	return out
}

// Certificate returns the CA's certificate.
func (c *CA) Certificate() []byte { return c.cert.Raw }

// nextCASuffix is the suffix of the file with the next CA's key. It also contains the certificate, which may not be
// trusted yet.
const nextCASuffix = ".next"

// SaveNext stores this CA as the next one, beside the current one.
func (c *CA) SaveNext(f Files) error {
	key, err := marshalKey(c.key)
	if err != nil {
		return err
	}
	if err := writeFile(f.CAKey+nextCASuffix, append(key, encodeCerts(c.cert)...), 0o600); err != nil {
		return fmt.Errorf("key of the next CA: %w", err)
	}
	return nil
}

// LoadNextCA reads the CA that SaveNext has stored.
func LoadNextCA(f Files) (*CA, error) {
	b, err := readOwnKey(f.CAKey + nextCASuffix)
	if err != nil {
		return nil, fmt.Errorf("key of the next CA: %w", err)
	}
	return parseCA(b, b)
}

// ActivateNextCA replaces the current CA by the one that SaveNext has stored. The trusted roots must contain it
// already.
func ActivateNextCA(f Files) error {
	if err := os.Rename(f.CAKey+nextCASuffix, f.CAKey); err != nil {
		return err
	}
	return files.SyncDir(filepath.Dir(f.CAKey))
}

// RemoveCAKeys removes the keys of the current and the next CA.
func RemoveCAKeys(f Files) error {
	for _, path := range []string{f.CAKey, f.CAKey + nextCASuffix} {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return files.SyncDir(filepath.Dir(f.CAKey))
}

// CAKeyReceiver decrypts a CA key that another node has encrypted for this one.
type CAKeyReceiver struct{ key hpke.PrivateKey }

// NewCAKeyReceiver returns a receiver with a new key.
func NewCAKeyReceiver() (*CAKeyReceiver, error) {
	key, err := hpke.DHKEM(ecdh.X25519()).GenerateKey()
	if err != nil {
		return nil, err
	}
	return &CAKeyReceiver{key}, nil
}

// Public returns the public key for CA.SealKey.
func (o *CAKeyReceiver) Public() []byte { return o.key.PublicKey().Bytes() }

// Open returns the CA with a certificate and its encrypted key.
func (o *CAKeyReceiver) Open(cluster string, cert, sealed []byte) (*CA, error) {
	key, err := openCA(o.key, cluster, sealed)
	if err != nil {
		return nil, errors.New("the CA's key is not encrypted for this node")
	}
	ca, err := parseCA(key, Bundle([][]byte{cert}))
	if err == nil && ca.cluster != cluster {
		err = fmt.Errorf("the CA is of cluster %s", ca.cluster)
	}
	return ca, err
}

// SealKey encrypts the CA's key for a CAKeyReceiver.
func (c *CA) SealKey(public []byte) ([]byte, error) { return sealCA(c, public) }

// SaveKey writes the CA's key if its certificate is trusted.
func (c *CA) SaveKey(f Files) error {
	roots, err := readFile(f.CA)
	if err != nil {
		return fmt.Errorf("CA certificate: %w", err)
	}
	if !bytes.Contains(roots, encodeCerts(c.cert)) {
		return errors.New("the CA's certificate is not among the trusted ones")
	}
	key, err := marshalKey(c.key)
	if err != nil {
		return err
	}
	return writeFile(f.CAKey, key, 0o600)
}

// ErrOtherAuthority means that the other side has a certificate of a CA that is not trusted here.
var ErrOtherAuthority = errors.New("of a CA that is not trusted here")

type otherAuthority struct{ *Refusal }

func (o otherAuthority) Unwrap() error   { return o.Refusal }
func (o otherAuthority) Is(t error) bool { return t == ErrOtherAuthority }
