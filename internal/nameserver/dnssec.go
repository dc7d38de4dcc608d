package nameserver

import (
	"context"
	"crypto"
	"encoding/base64"
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// PrivateKeys returns the *ecdsa.PrivateKey or ed25519.PrivateKey for the key in a DNSKEY record, or nil if this node lacks it. Call Refresh when one has arrived.
type PrivateKeys func(public []byte) crypto.Signer

// signedZone is what DNSSEC adds to a zone. It never changes.
type signedZone struct {
	*zoneSigner
	chain nsecChain // empty if the zone is compact
}

// zoneSigner signs the records of a zone. It stays the same pointer until the keys or the days change.
type zoneSigner struct {
	of      dnssec.SignedZone
	days    dnssec.SigningDays
	compact bool
	keyless bool // a private key is missing, so all answers are SERVFAIL
	partial bool // it signs without a key that no DS names, so other nodes may have other records
	keys    []signingKey

	kept     *keptSignatures
	passing  *passingSignatures
	counters *counters
}

type signingKey struct {
	dnssec.PublicKey
	tag     uint16
	private crypto.Signer
}

// signerOf returns the signer of a zone by the present clock. That is the one it had, if nothing has changed. was may be nil.
func (s *Server) signerOf(of *dnssec.SignedZone, was *signedZone) *zoneSigner {
	days, whole := of.DaysAt(time.Now()), of
	of, _ = of.OnNode(func(k dnssec.PublicKey) bool { return s.privateKey(k) != nil })
	partial := of != whole
	same := was != nil && was.partial == partial && was.days == days && was.of.SignsLike(of)
	if same && !was.keyless {
		return was.zoneSigner
	}
	z := &zoneSigner{of: *of, days: days, partial: partial, compact: of.Policy.Compact, kept: new(keptSignatures), passing: &s.passing, counters: s.counters}
	for _, k := range of.Signing() {
		key := signingKey{PublicKey: k, tag: k.Tag(), private: s.privateKey(k)}
		z.keys, z.keyless = append(z.keys, key), z.keyless || key.private == nil
	}
	if same && z.keyless {
		return was.zoneSigner
	}
	if was != nil && slices.Equal(was.of.Signing(), of.Signing()) {
		z.kept = was.kept
		z.kept.dropRenewed(days)
	}
	return z
}

func (s *Server) privateKey(k dnssec.PublicKey) crypto.Signer {
	public, err := base64.StdEncoding.DecodeString(k.Key)
	if err != nil || s.opts.PrivateKeys == nil {
		return nil
	}
	return s.opts.PrivateKeys(public)
}

// signZones makes the signed zones of a new index.
func (s *Server) signZones(c *zoneIndex, data nameData, all dnssec.SignedZones) {
	var before immutable.Map[rota.Name, *signedZone]
	if now := s.source.Load(); now != nil {
		before = now.index.signed
	}
	var chained []*view
	for i, z := range all {
		if v := c.views[z.Name]; v != nil && z.Signing() != nil {
			immutable.Put(&c.signed, z.Name, &signedZone{zoneSigner: s.signerOf(&all[i], immutable.Value(before, z.Name))})
			if !z.Policy.Compact {
				chained = append(chained, v)
			}
		}
	}
	for v, names := range c.sortedOwners(data, chained) {
		visible := slices.DeleteFunc(names, func(n sortedName) bool { return v.occludes(n.name) })
		immutable.Value(c.signed, v.name).chain = newChain(visible)
	}
}

// renewSigners returns the signed zones of an index with the present keys and days, and the names of those that have others than before. ok is false if more
// than their signatures and their apex differ, so that a new index is needed.
func (s *Server) renewSigners(c *zoneIndex, all dnssec.SignedZones) (signed immutable.Map[rota.Name, *signedZone], renewed []rota.Name, ok bool) {
	signed, count := c.signed, 0
	for i, of := range all {
		if c.views[of.Name] == nil || of.Signing() == nil {
			continue
		}
		count++
		was := immutable.Value(c.signed, of.Name)
		switch z := s.signerOf(&all[i], was); {
		case was == nil, z.keyless != was.keyless, z.compact != was.compact:
			return signed, nil, false
		case z == was.zoneSigner:
		case c.viewFor(of.Name, dns.TypeDS).name != of.Name && !slices.Equal(was.of.CDS(), of.CDS()): // the parent gets other DS records
			return signed, nil, false
		default:
			signed, renewed = immutable.With(signed, of.Name, &signedZone{z, was.chain}), append(renewed, of.Name)
		}
	}
	return signed, renewed, count == signed.Len()
}

// followClock renews signatures while no leader does, until ctx ends. The wall clock may jump, so no timer can be set for the day.
func (s *Server) followClock(ctx context.Context) {
	for tick := time.Tick(time.Minute); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
			if now := s.source.Load(); now.index.signed.Len() > 0 && now.index.stored == nil {
				s.Refresh()
			}
		}
	}
}

// fit returns how many addresses a signed answer of a service holds, if room octets stay free. The question has no part in it, because each number needs
// signatures of its own.
func (z *zoneSigner) fit(s *rota.Service, t rota.Type, room int) int {
	signatures := len(z.keys) * (recordHeader + rrsigFields + len(z.of.Name) + 1 + signatureSize)
	if room += signatures; isWildcard(s.Name) {
		room += 3*maxLabel + len(s.Name) + signatures // a longer question, and the NSEC record
	}
	return s.Policy.FitInAnswer(t, rota.AnswerOverhead(s.Name)+room)
}

func isWildcard(n rota.Name) bool { return strings.HasPrefix(string(n), "*.") }

// keyTypes are those that a signed zone may have at its apex.
var keyTypes = []uint16{dns.TypeDNSKEY, dns.TypeCDS, dns.TypeCDNSKEY}

// keySet returns the records of a signed zone that have one of keyTypes, or its DS records, or nil. v is the zone that has them, and its static ones are among them.
func (c *zoneIndex) keySet(v *view, z *signedZone, t uint16) *rrset {
	hdr := dns.RR_Header{Name: z.of.Name.String(), Rrtype: t, Class: dns.ClassINET, Ttl: v.soa.Hdr.Ttl}
	var rrs []dns.RR
	if static := v.nodes[z.of.Name].set(t); static != nil {
		rrs, hdr.Ttl = slices.Clone(static.rrs), static.rrs[0].Header().Ttl
	}
	keys := z.of.CDS()
	if t == dns.TypeDNSKEY {
		keys = z.of.Signing()
	} else if keys != nil {
		keys = append(keys, c.views[z.of.Name].otherProviders()...)
	}
	for _, k := range keys {
		var rr dns.RR = &dns.DNSKEY{Hdr: hdr, Flags: dnssec.KeyFlags, Protocol: 3, Algorithm: k.Algorithm, PublicKey: k.Key}
		if t == dns.TypeDS || t == dns.TypeCDS {
			ds := k.DS(z.of.Name)
			rr = &dns.DS{Hdr: hdr, KeyTag: ds.Tag, Algorithm: ds.Algorithm, DigestType: ds.DigestType, Digest: ds.Digest}
		}
		if !slices.ContainsFunc(rrs, func(other dns.RR) bool { return len(canonicalData([]dns.RR{rr, other})) == 1 }) {
			rrs = append(rrs, rr)
		}
	}
	if rrs == nil {
		return nil
	}
	return &rrset{rrs: rrs}
}

// otherProviders returns the static keys that need a DS record. A parent that reads CDS records would remove it if they were not among them (RFC 8901 §8).
func (v *view) otherProviders() (keys []dnssec.PublicKey) {
	if static := v.nodes[v.name].set(dns.TypeDNSKEY); static != nil {
		for _, data := range canonicalData(static.rrs) {
			if len(data) > 4 && binary.BigEndian.Uint16(data) == dnssec.KeyFlags {
				keys = append(keys, dnssec.PublicKey{Algorithm: data[3], Key: base64.StdEncoding.EncodeToString(data[4:])})
			}
		}
	}
	return keys
}
