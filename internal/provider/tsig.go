package provider

import (
	"cmp"
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"hash"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
)

// TSIGKey is a TSIG key (RFC 8945). It never prints its secret.
type TSIGKey struct {
	Name      string // a domain name
	Algorithm string // hmac-sha256, hmac-sha384, hmac-sha512; hmac-sha1 and hmac-md5 with Weak; empty: hmac-sha256
	Secret    string // base64
	Weak      bool   // accept hmac-sha1 and hmac-md5, which must not be used for new keys (RFC 8945 §6)
}

func (k TSIGKey) String() string {
	return "key " + k.Name + " (" + cmp.Or(k.Algorithm, "hmac-sha256") + ")"
}

// GoString hides the secret from %#v.
func (k TSIGKey) GoString() string { return k.String() }

// MarshalText hides the secret from encoders.
func (k TSIGKey) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// CanonicalName returns the name of the key as messages have it.
func (k *TSIGKey) CanonicalName() string { return dns.CanonicalName(k.Name) }

// CanonicalAlgorithm returns the name of the algorithm as messages have it.
func (k *TSIGKey) CanonicalAlgorithm() string {
	a := dns.CanonicalName(cmp.Or(k.Algorithm, "hmac-sha256"))
	if a == "hmac-md5." {
		return hmacMD5
	}
	return a
}

// hmacMD5 is the full name of the algorithm (RFC 8945 §6). The DNS library does not support it any more.
const hmacMD5 = "hmac-md5.sig-alg.reg.int."

// Generate computes the MAC of a message, for the DNS library.
func (k *TSIGKey) Generate(msg []byte, _ *dns.TSIG) ([]byte, error) {
	secret, err := base64.StdEncoding.DecodeString(k.Secret)
	if err != nil {
		return nil, dns.ErrSecret
	}
	var h func() hash.Hash
	switch k.CanonicalAlgorithm() {
	case dns.HmacSHA256:
		h = sha256.New
	case dns.HmacSHA384:
		h = sha512.New384
	case dns.HmacSHA512:
		h = sha512.New
	case dns.HmacSHA1:
		h = sha1.New
	case hmacMD5:
		h = md5.New
	default:
		return nil, dns.ErrKeyAlg
	}
	mac := hmac.New(h, secret)
	mac.Write(msg)
	return mac.Sum(nil), nil
}

// Verify compares the MAC of a message, for the DNS library. Truncated MACs are not accepted.
func (k *TSIGKey) Verify(msg []byte, t *dns.TSIG) error {
	want, err := k.Generate(msg, t)
	if err != nil {
		return err
	}
	got, err := hex.DecodeString(t.MAC)
	if err != nil || !hmac.Equal(want, got) {
		return dns.ErrSig
	}
	return nil
}

// Validate returns an error if the key cannot be used.
func (k *TSIGKey) Validate() error {
	if _, err := rota.ParseName(k.Name); err != nil {
		return fmt.Errorf("key: %w", err)
	}
	switch k.CanonicalAlgorithm() {
	case dns.HmacSHA256, dns.HmacSHA384, dns.HmacSHA512:
	case dns.HmacSHA1, hmacMD5:
		if !k.Weak {
			return fmt.Errorf("key %s: %s is weak; make a key with hmac-sha256, or allow weak algorithms", k.Name, k.Algorithm)
		}
	default:
		return fmt.Errorf("key %s: unknown algorithm %q, want hmac-sha256, hmac-sha384 or hmac-sha512", k.Name, k.Algorithm)
	}
	if b, err := base64.StdEncoding.DecodeString(k.Secret); err != nil || len(b) == 0 {
		return fmt.Errorf("key %s: the secret is not base64", k.Name) // the error would show parts of it
	}
	return nil
}
