package config

import (
	"crypto"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// DNSSEC says how a zone is signed.
type DNSSEC struct {
	rota.DNSSECPolicy
	Key Secret // the text of a private key; zero: rota makes one
}

// Signer returns the configured key, an *ecdsa.PrivateKey or an ed25519.PrivateKey, or nil.
func (d *DNSSEC) Signer() crypto.Signer {
	k, _ := ParseSigningKey(d.Key.Reveal())
	return k.Signer
}

var dnssecKeys = []field{
	{
		key: "algorithm", doc: "Default: that of key, or ecdsap256sha256.", shape: word("ecdsap256sha256", "ed25519"),
		bind: by(func(_ *scope, n *syntax.Node, d *DNSSEC) {
			d.Algorithm = dns.StringToAlgorithm[strings.ToUpper(n.Text)]
		},
			func(d *DNSSEC) any { return algorithmWord(d.Algorithm) }),
	},
	{
		key: "nsec", doc: "chain (default): everybody can list the names. compact (RFC 9824): they cannot, but each unknown name costs a signature.", shape: word("chain", "compact"),
		bind: by(func(_ *scope, n *syntax.Node, d *DNSSEC) { d.Compact = n.Text == "compact" }, func(d *DNSSEC) any {
			if d.Compact {
				return "compact"
			}
			return "chain"
		}),
	},
	{
		key: "key", doc: "Private key: BIND's K….private file, or PKCS #8 in PEM. Default: rota makes one.",
		shape: elsewhere("a private key does not belong in the configuration"), bind: byHand(func(d *DNSSEC) any { return d.Key }),
	},
}

func algorithmWord(algorithm uint8) string { return strings.ToLower(dns.AlgorithmToString[algorithm]) }

func (b *zoneBuilder) dnssec(z *zone, n *syntax.Node) *DNSSEC {
	if !turnsOn(b.Report, n, "dnssec", "true") && textOr(n, "") != "true" {
		return nil
	}
	d := &DNSSEC{}
	b.readMap(dnssecKeys, n, d)
	if key := n.Get("key"); key != nil {
		b.signingKey(z.Name, key, d)
	} else if d.Algorithm == 0 {
		d.Algorithm = dns.ECDSAP256SHA256
	}
	if d.Compact && z.Transfer != nil {
		b.Fail(n.Get("nsec").At, "remove nsec or transfer", "zone %s: nsec: compact signs when a name is asked, which a secondary cannot do", z.Name.Short())
	}
	return d
}

// signingKey reads the configured key into d.
func (b *zoneBuilder) signingKey(zone rota.Name, n *syntax.Node, d *DNSSEC) {
	var ok bool
	if d.Key, ok = b.secret(n); !ok || b.o.NoSecrets {
		return
	}
	k, err := ParseSigningKey(d.Key.Reveal())
	path, isFile := strings.CutPrefix(d.Key.Source(), "file:")
	if base, paired := strings.CutSuffix(path, ".private"); err == nil && isFile && paired {
		if public, _, missing := b.o.filesystem.Read(base+".key", maxSecret); missing == nil {
			err = k.checkPublic(public)
		}
	}
	switch {
	case err != nil:
		b.Fail(n.At, "", "zone %s: dnssec: key %s %v", zone.Short(), d.Key.Source(), err)
	case d.Algorithm != 0 && d.Algorithm != k.Algorithm:
		b.Fail(n.At, "remove algorithm", "zone %s: dnssec: key %s has the algorithm %s, but the configuration says %s",
			zone.Short(), d.Key.Source(), algorithmWord(k.Algorithm), algorithmWord(d.Algorithm))
	}
	d.Algorithm, d.PublicKey = k.Algorithm, k.Public
}
