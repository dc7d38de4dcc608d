package config

import (
	"crypto"
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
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

// SigningKey is a private key of DNSSEC.
type SigningKey struct {
	Signer    crypto.Signer
	Algorithm uint8
	Public    string // as in a DNSKEY record
}

var (
	errKeyAlgorithm = errors.New("has another algorithm than ecdsap256sha256 (13) and ed25519 (15): change the algorithm at the present signer first")
	errKeyDamaged   = errors.New("is incomplete or damaged: copy it again")
	errSeveralKeys  = errors.New("has several keys: leave the one whose DS record the parent has")
)

// ParseSigningKey reads a key as BIND, ldns and PowerDNS write it, or as Knot does. Its errors repeat nothing of the text.
// miekg/dns would need the public key, and does not check that it fits.
func ParseSigningKey(text string) (SigningKey, error) {
	parse := parseBINDKey
	if strings.Contains(text, "-----BEGIN ") {
		parse = parsePKCS8Key
	}
	key, err := parse(text)
	if err != nil {
		return SigningKey{}, err
	}
	switch k := key.(type) {
	case ed25519.PrivateKey:
		return SigningKey{k, dns.ED25519, base64.StdEncoding.EncodeToString(k.Public().(ed25519.PublicKey))}, nil
	case *ecdsa.PrivateKey:
		if point, err := k.PublicKey.Bytes(); err == nil && k.Curve == elliptic.P256() {
			return SigningKey{k, dns.ECDSAP256SHA256, base64.StdEncoding.EncodeToString(point[1:])}, nil // RFC 6605 §4
		}
	}
	return SigningKey{}, errKeyAlgorithm
}

func parsePKCS8Key(text string) (any, error) {
	if err := notPEM([]byte(text)); err != nil {
		return nil, err
	}
	block, _ := pem.Decode([]byte(text))
	switch {
	case block == nil:
		return nil, errKeyDamaged
	case block.Type != "PRIVATE KEY":
		return nil, errors.New("is no private key in PKCS #8: convert it with `openssl pkey`")
	case strings.Count(text, "-----BEGIN ") > 1:
		return nil, errSeveralKeys
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("is damaged, or %w", errKeyAlgorithm)
	}
	return key, nil
}

func parseBINDKey(text string) (any, error) {
	values := map[string][]string{}
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' || r == '\r' }) {
		if words := strings.Fields(line); len(words) > 1 {
			values[words[0]] = append(values[words[0]], words[1])
		}
	}
	algorithm, private := values["Algorithm:"], values["PrivateKey:"]
	switch {
	case algorithm == nil && strings.Contains(text, "DNSKEY"):
		return nil, errors.New("is a public key: use the file that ends with .private")
	case algorithm == nil:
		return nil, errors.New("is no private key of DNSSEC: want the .private file of `dnssec-keygen -a ECDSAP256SHA256 -f KSK ZONE`")
	case len(algorithm) > 1 || len(private) > 1:
		return nil, errSeveralKeys
	case algorithm[0] != "13" && algorithm[0] != "15":
		return nil, errKeyAlgorithm
	case private == nil:
		return nil, errKeyDamaged
	}
	const size = 32
	raw, err := base64.StdEncoding.DecodeString(private[0])
	switch {
	case err != nil:
	case algorithm[0] == "15" && len(raw) == size:
		return ed25519.NewKeyFromSeed(raw), nil
	case algorithm[0] == "13" && (len(raw) == size || len(raw) == size-1): // BIND and ldns leave out a leading zero; a shorter text is more probably cut off
		if key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), append(make([]byte, size-len(raw)), raw...)); err == nil {
			return key, nil
		}
	}
	return nil, errKeyDamaged
}

// checkPublic compares the key with BIND's .key file. With other flags or another key, the DS record at the parent would not fit.
func (k SigningKey) checkPublic(text string) error {
	rr, _ := dns.NewZoneParser(strings.NewReader("$TTL 0\n"+text), ".", "").Next()
	switch public, ok := rr.(*dns.DNSKEY); {
	case !ok: // the file is not needed
	case public.PublicKey != k.Public:
		return errors.New("does not fit the .key file beside it: copy both again")
	case public.Flags != dns.ZONE|dns.SEP:
		return fmt.Errorf("has the flags %d in its .key file: use the key-signing key, which has 257 (`dnssec-keygen -f KSK`)", public.Flags)
	}
	return nil
}

// refusesType reports an error for the records of DNSSEC that a zone's text cannot have.
func (z *zone) refusesType(r *syntax.Report, at syntax.Place, t uint16) bool {
	switch t {
	case dns.TypeDNSKEY:
		if z.DNSSEC != nil {
			return false
		}
	case dns.TypeRRSIG, dns.TypeNXT, dns.TypeNSEC, dns.TypeNSEC3, dns.TypeNSEC3PARAM, dns.TypeCDS, dns.TypeCDNSKEY:
	default:
		return false
	}
	r.Fail(at, "use the unsigned zone file", "zone %s: %s cannot be a static record: with dnssec: true, rota signs the zone itself", z.Name.Short(), dns.Type(t))
	return true
}

// damagedKey knows only the algorithms that rota signs with.
func damagedKey(rr *dns.DNSKEY) bool {
	key, _ := base64.StdEncoding.DecodeString(rr.PublicKey)       // reading the record has checked it
	_, err := ecdh.P256().NewPublicKey(append([]byte{4}, key...)) // 4: the point is not compressed
	return rr.Algorithm == dns.ECDSAP256SHA256 && err != nil || rr.Algorithm == dns.ED25519 && len(key) != ed25519.PublicKeySize
}

// signed refuses what would make validators fail in a signed zone. byName has its static records.
func (x *crossChecker) signed(z *zone, byName map[rota.Name][]rota.Type) {
	n := z.node.Get("dnssec")
	if x.c.Cluster.Election == Kubernetes && !n.Has("key") {
		x.Fail(n.At, "make one with `dnssec-keygen -a ECDSAP256SHA256 -f KSK "+z.Name.Short()+"`, put it into a Secret, and write dnssec: {key: {file: PATH}}",
			"zone %s: dnssec needs a key, because replicas under a Lease have no disk to keep one", z.Name.Short())
	}
	for _, r := range z.records {
		name := rota.Name(r.rr.Header().Name)
		switch rr := r.rr.(type) {
		case *dns.DS:
			if name == z.Name || !slices.Contains(byName[name], rota.TypeNS) && !x.zones.has(name) {
				x.Fail(r.at, "a DS record belongs beside the NS records in the parent zone", "zone %s: %s has a DS record, but is not delegated here", z.Name.Short(), name.Short())
			}
		case *dns.DNSKEY:
			if name != z.Name {
				x.Fail(r.at, "write @ as its name", "zone %s: only the zone's own name can have DNSKEY records", z.Name.Short())
			} else if damagedKey(rr) {
				x.Fail(r.at, "copy it again from the other provider", "zone %s: this is no valid key of algorithm %d, and validators may refuse the whole zone", z.Name.Short(), rr.Algorithm)
			} else if own := z.DNSSEC.Algorithm; own != 0 && rr.Algorithm != own {
				x.Warn(r.at, "let all providers use one algorithm (RFC 8901 §4)", "zone %s: this key has algorithm %d, and rota signs with %d: some validators refuse that",
					z.Name.Short(), rr.Algorithm, own)
			}
		}
	}
	x.publishedElsewhere(z, byName)
}

// publishedElsewhere refuses other name servers for the names of a signed zone: their answers would lack signatures by its keys.
func (x *crossChecker) publishedElsewhere(z *zone, byName map[rota.Name][]rota.Type) {
	if slices.Contains(byName[z.Name], rota.Type(dns.TypeDNSKEY)) { // they sign, too
		return
	}
	other := func(name string) bool {
		return slices.ContainsFunc(x.c.Publishers, func(p Publisher) bool { return p.Name == name && !kindOfPublisher(x.kinds, p.Type).Unseen })
	}
	check := func(at syntax.Place, what string, publish []string) {
		if i := slices.IndexFunc(publish, other); i >= 0 {
			x.Fail(at, "make that server a secondary with transfer; or, if it signs too, add its DNSKEY records to the zone (RFC 8901)",
				"%s has publisher %q, but rota signs zone %s: validating resolvers would refuse the answers of the other server", what, publish[i], z.Name.Short())
		}
	}
	for v := range x.c.Services.Like(func(v *rota.Service) bool { return slices.ContainsFunc(v.Publish, other) }) {
		n := v.Name
		for n != "." && !x.zones.has(n) && !slices.Contains(byName[n], rota.TypeNS) {
			n = n.Parent()
		}
		if n == z.Name {
			at, _ := x.placeOf(v.Name)
			check(at, fmt.Sprintf("service %q", v.Name.Short()), v.Publish)
		}
	}
	block := func(name string, zone rota.Name, publish []string) {
		if zone == z.Name {
			check(z.node.Get("dnssec").At, fmt.Sprintf("discover %q", name), publish)
		}
	}
	for _, t := range x.c.Spec.Registers {
		block(t.Name, t.Service.Zone, t.Service.Publish)
		block(t.Name, t.HostZone, t.HostPublish)
	}
	for _, f := range x.c.TargetFiles {
		block(f.Name, f.Service.Zone, f.Service.Publish)
	}
	for _, k := range x.c.Kubernetes { // its names are not known here
		if i := slices.IndexFunc(k.Service.Publish, other); i >= 0 && answeredIn(&k.Service, z.Name) {
			x.Warn(z.node.Get("dnssec").At, "", "discover %q also has publisher %q: if that serves zone %s, validating resolvers refuse its answers", k.Name, k.Service.Publish[i], z.Name.Short())
		}
	}
}
