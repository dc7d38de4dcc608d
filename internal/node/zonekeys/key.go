package zonekeys

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
)

// key is a private key. Its public part is always computed from it, so neither a file nor another node can give a wrong one.
type key struct {
	public dnssec.PublicKey
	signer crypto.Signer
}

func keyOf(private any) (key, error) {
	encode := base64.StdEncoding.EncodeToString
	switch p := private.(type) {
	case *ecdsa.PrivateKey:
		if point, err := p.PublicKey.Bytes(); err == nil && p.Curve == elliptic.P256() {
			return key{dnssec.PublicKey{Algorithm: dns.ECDSAP256SHA256, Key: encode(point[1:])}, p}, nil // RFC 6605 §4
		}
	case ed25519.PrivateKey:
		return key{dnssec.PublicKey{Algorithm: dns.ED25519, Key: encode(p[ed25519.SeedSize:])}, p}, nil
	}
	return key{}, errors.New("a key is neither ECDSA P-256 nor Ed25519")
}

func generate(algorithm uint8) (key, error) {
	var private any
	var err error
	switch algorithm {
	case dns.ECDSAP256SHA256:
		private, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	case dns.ED25519:
		_, private, err = ed25519.GenerateKey(rand.Reader)
	}
	if err != nil {
		return key{}, err
	}
	return keyOf(private)
}

// MarshalText returns the private key as PKCS #8 in base64.
func (k key) MarshalText() ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(k.signer)
	return base64.StdEncoding.AppendEncode(nil, der), err
}

// UnmarshalText undoes MarshalText.
func (k *key) UnmarshalText(text []byte) error {
	der, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil {
		return err
	}
	private, err := x509.ParsePKCS8PrivateKey(der)
	if err == nil {
		*k, err = keyOf(private)
	}
	return err
}

// File is a key file as BIND's dnssec-keygen writes it.
type File struct{ Name, Text string }

// fileName returns the name of a key's files without ".key" or ".private".
func fileName(zone rota.Name, ds dnssec.DS) string {
	return fmt.Sprintf("K%s+%03d+%05d", url.PathEscape(zone.String()), ds.Algorithm, ds.Tag)
}

// Export returns the public and the private file of each key of a zone in a data directory, the newest last.
func Export(dir string, zone rota.Name) ([]File, error) {
	return export(filepath.Join(dir, KeysFile), zone)
}

// ExportRetired is Export for the keys that sign no more.
func ExportRetired(dir string, zone rota.Name) ([]File, error) {
	return export(filepath.Join(dir, RetiredFile), zone)
}

func export(path string, zone rota.Name) (out []File, err error) {
	s, err := openFile(path)
	if err != nil {
		return nil, err
	}
	for _, k := range s.onDisk()[zone] {
		name, record := fileName(zone, k.public.DS(zone)), dns.DNSKEY{Algorithm: k.public.Algorithm}
		out = append(out,
			File{name + ".key", fmt.Sprintf("%s IN DNSKEY %d 3 %d %s\n", zone, dnssec.KeyFlags, k.public.Algorithm, k.public.Key)},
			File{name + ".private", record.PrivateKeyString(k.signer)})
	}
	if out == nil {
		return nil, fmt.Errorf("%s has no key of zone %s: run this on a node that signs it", s.path, zone.Short())
	}
	return out, nil
}
