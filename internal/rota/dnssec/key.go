package dnssec

import (
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// KeyFlags are those of every DNSKEY record that rota makes: one key signs both the zone and its keys (RFC 6781 §3.1).
const KeyFlags = 257

// PublicKey is the public part of a zone's key.
type PublicKey struct {
	Algorithm uint8  `json:"algorithm"`
	Key       string `json:"key"` // in base64, as in a DNSKEY record
}

// ZoneKey is a key with its step.
type ZoneKey struct {
	PublicKey
	Step KeyStep `json:"step"`
	NoDS bool    `json:"no_ds,omitempty"` // the parent was watched since the key was new, and never had its DS record
}

// needed reports whether a DS record or a trust anchor may name the key.
func (k ZoneKey) needed() bool { return k.Step == KeyActive || k.Step != KeyNew && !k.NoDS }

// DNSKEY is the data of a DNSKEY record, also of another signer.
type DNSKEY struct {
	PublicKey
	Flags uint16
}

// Record returns the key as rota publishes it.
func (k PublicKey) Record() DNSKEY { return DNSKEY{k, KeyFlags} }

// Tag is DNSKEY.Tag.
func (k PublicKey) Tag() uint16 { return k.Record().Tag() }

// In is DNSKEY.In.
func (k PublicKey) In(zone rota.Name, records []DS) bool { return k.Record().In(zone, records) }

// KeyStep says how a key is used.
type KeyStep string

// The steps of a key, in their order.
const (
	KeyNew       KeyStep = "new"       // the nodes fetch it; it is not in the zone
	KeyPublished KeyStep = "published" // it signs, but caches may have answers without its signature
	KeyActive    KeyStep = "active"    // the parent should have its DS
	KeyRetiring  KeyStep = "retiring"  // it signs until no cache has its DS
)

// ConfiguredKey returns the key of the configuration, and false if rota makes the keys.
func ConfiguredKey(p rota.DNSSECPolicy) (PublicKey, bool) {
	return PublicKey{p.Algorithm, p.PublicKey}, p.PublicKey != ""
}

// rdata returns the data of the DNSKEY record (RFC 4034 §2.1).
func (k DNSKEY) rdata() []byte {
	out, _ := base64.StdEncoding.AppendDecode([]byte{byte(k.Flags >> 8), byte(k.Flags), 3, k.Algorithm}, []byte(k.Key))
	return out
}

// Tag returns the key tag (RFC 4034, appendix B). Two keys may have the same.
func (k DNSKEY) Tag() uint16 {
	var sum uint32
	for i, b := range k.rdata() {
		sum += uint32(b) << (8 * (1 - i%2))
	}
	return uint16(sum + sum>>16)
}

// DS is the data of a DS record.
type DS struct {
	Tag        uint16
	Algorithm  uint8
	DigestType uint8
	Digest     string // in hexadecimal
}

const digestSHA256, digestSHA384 = 2, 4

// DS returns the record that the parent needs.
func (k PublicKey) DS(zone rota.Name) DS {
	return DS{k.Tag(), k.Algorithm, digestSHA256, strings.ToUpper(k.Record().digest(zone, digestSHA256))}
}

// digest is that of RFC 4034 §5.1.4, or empty if the type is unknown.
func (k DNSKEY) digest(zone rota.Name, digestType uint8) string {
	switch data := append(wireName(zone), k.rdata()...); digestType {
	case digestSHA256:
		return hex.EncodeToString(new(sha256.Sum256(data))[:])
	case digestSHA384:
		return hex.EncodeToString(new(sha512.Sum384(data))[:])
	}
	return ""
}

// In reports whether one of the records is for the key. With other digests than SHA-256 and SHA-384, tag and algorithm decide.
func (k DNSKEY) In(zone rota.Name, records []DS) bool {
	return slices.ContainsFunc(records, func(d DS) bool {
		digest := k.digest(zone, d.DigestType)
		return d.Tag == k.Tag() && d.Algorithm == k.Algorithm && (digest == "" || strings.EqualFold(digest, d.Digest))
	})
}

// wireName returns a name as in a DNS message.
func wireName(n rota.Name) []byte {
	out, length := []byte{0}, 0
	for i := 0; i < len(n) && n != "."; i++ {
		c := n[i]
		switch c {
		case '.':
			out, length = append(out, 0), len(out)
			continue
		case '\\':
			c, i, _ = rota.UnescapeOctet(string(n), i)
		}
		out = append(out, c)
		out[length]++
	}
	return out
}
