package nameserver

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// One key of each algorithm.
var (
	p256Private, _ = ecdsa.ParseRawPrivateKey(elliptic.P256(), bytes.Repeat([]byte{1}, 32))
	p256Point, _   = p256Private.PublicKey.Bytes()
	edPrivate      = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

	p256Key = dnssec.PublicKey{Algorithm: dns.ECDSAP256SHA256, Key: base64.StdEncoding.EncodeToString(p256Point[1:])}
	edKey   = dnssec.PublicKey{Algorithm: dns.ED25519, Key: base64.StdEncoding.EncodeToString(edPrivate[ed25519.SeedSize:])}
)

func bothKeys(public []byte) crypto.Signer {
	if len(public) == ed25519.PublicKeySize {
		return edPrivate
	}
	return p256Private
}

func dnskeyOf(zone string, k dnssec.PublicKey) *dns.DNSKEY {
	return &dns.DNSKEY{Hdr: dns.RR_Header{Name: zone, Rrtype: dns.TypeDNSKEY, Class: dns.ClassINET}, Flags: 257, Protocol: 3, Algorithm: k.Algorithm, PublicKey: k.Key}
}

func afterEvent(t rapid.TB, st *state.State, e state.Event) *state.State {
	t.Helper()
	if e.Index, e.At = st.Index()+1, st.At(); e.At.IsZero() {
		e.At = epoch
	}
	next, err := st.Apply(e)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// withSignedZones returns the state with these zones, signed by a key unless their name begins with "plain".
func withSignedZones(t rapid.TB, st *state.State, key dnssec.PublicKey, compact bool, zones ...Zone) *state.State {
	t.Helper()
	file := &state.NodeZones{Edited: true}
	for _, z := range zones {
		z.SOA.Serial = 0
		static := rota.StaticZone{Name: z.Name, Hash: fmt.Sprintf("%x", sha256.Sum256(wireOf(z))), Records: wireOf(z)}
		if z.Name.Label() != "plain" {
			static.DNSSEC = &rota.DNSSECPolicy{Algorithm: key.Algorithm, PublicKey: key.Key, Compact: compact}
		}
		file.Zones = append(file.Zones, static)
	}
	st = afterEvent(t, st, state.Event{Kind: state.EventSpec, Zones: file})
	return withSigning(t, st, func(z *dnssec.SignedZone) { z.Keys = []dnssec.ZoneKey{{PublicKey: key, Step: dnssec.KeyActive}} })
}

// withSigning returns the state after a change of all signed zones.
func withSigning(t rapid.TB, st *state.State, change func(*dnssec.SignedZone)) *state.State {
	t.Helper()
	all := slices.Clone(st.Revision().Signed())
	for i := range all {
		change(&all[i])
	}
	return afterEvent(t, st, state.Event{Kind: state.EventDNSSEC, Signed: all})
}

// signingServer returns a server that answers from what a variable has at each Refresh.
func signingServer(t rapid.TB, st **state.State) *Server {
	return serverOf(t, Options{ECS: true, State: func() *state.State { return *st }, PrivateKeys: bothKeys, Draw: seeded(1)})
}

func queryWithDO(name string, qtype uint16, edit ...func(*dns.Msg)) []byte {
	m := new(dns.Msg).SetQuestion(name, qtype).SetEdns0(ednsSize, true)
	for _, f := range edit {
		f(m)
	}
	p, _ := m.Pack()
	return p
}

// askWithDO returns the answer that a socket would get, prepared or not.
func askWithDO(t rapid.TB, s *Server, via transport, name string, qtype uint16, edit ...func(*dns.Msg)) *dns.Msg {
	t.Helper()
	w, b, m := worker{server: s, picker: picker{draw: s.opts.Draw}, via: via}, make([]byte, udpRoomForTest), new(dns.Msg)
	now, n := s.source.Load(), copy(b, queryWithDO(name, qtype, edit...))
	q := readPrepared(b, n, via == viaUDP)
	if err := m.Unpack(w.answer(now, b, n, &q, now.find(b, &q), netip.AddrPortFrom(resolver(true).addr, 53))); err != nil {
		t.Fatal(err)
	}
	return m
}

// askSecure returns an answer whose signatures and proofs are right.
func askSecure(t rapid.TB, s *Server, name string, qtype uint16, edit ...func(*dns.Msg)) *dns.Msg {
	t.Helper()
	m, c := askWithDO(t, s, viaTCP, name, qtype, edit...), s.source.Load().index
	if err := errors.Join(checkSignatures(c, m), checkProofs(c, m)); err != nil || s.counters.panics.Load() > 0 {
		t.Fatalf("%v\n%v", err, m)
	}
	return m
}

var verifiedSets sync.Map // verifying takes most of the time

// checkSignatures checks with the library that each key of a zone has signed each RRset that needs it, and no other.
func checkSignatures(c *zoneIndex, m *dns.Msg) error {
	for section, rrs := range [][]dns.RR{m.Answer, m.Ns, m.Extra} {
		for _, rr := range rrs {
			n, t := hostName(rr.Header().Name), rr.Header().Rrtype
			if t == dns.TypeRRSIG || t == dns.TypeOPT {
				continue
			}
			v := c.viewFor(n, t)
			if nsec, ok := rr.(*dns.NSEC); ok && !slices.Contains(nsec.TypeBitMap, dns.TypeSOA) {
				v = c.viewFor(n, dns.TypeDS)
			}
			var keys []dnssec.PublicKey
			if z := immutable.Value(c.signed, v.name); z != nil && v.moved(n) == "" && (v.delegation(n) == "" || t == dns.TypeDS || t == dns.TypeNSEC) && (section != 1 || t != dns.TypeNS) {
				keys = z.of.Signing()
			}
			var set []dns.RR
			signatures := map[uint16]*dns.RRSIG{}
			for _, other := range rrs {
				if coveredType(other) != t || other.Header().Name != rr.Header().Name {
					continue
				}
				if sig, ok := other.(*dns.RRSIG); ok && hostName(sig.SignerName) == v.name {
					signatures[sig.KeyTag] = sig
				} else if !ok && (t != dns.TypeNSEC || other == rr) { // parent and child each have one
					set = append(set, other)
				}
			}
			if len(signatures) != len(keys) {
				return fmt.Errorf("%d signatures for %v", len(signatures), rr)
			}
			for _, k := range keys {
				sig := signatures[k.Tag()]
				if !sig.ValidityPeriod(time.Now()) || !sig.ValidityPeriod(time.Now().AddDate(0, 0, 6)) || sig.Hdr.Ttl != rr.Header().Ttl {
					return fmt.Errorf("wrong times: %v", sig)
				}
				text := fmt.Sprint(sig, set)
				if _, known := verifiedSets.Load(text); !known {
					if err := sig.Verify(dnskeyOf(v.name.String(), k), set); err != nil {
						return fmt.Errorf("%w: %v", err, sig)
					}
					verifiedSets.Store(text, true)
				}
			}
		}
	}
	return nil
}

// precedes is the canonical order, as RFC 4034 §6.1 words it.
func precedes(a, b rota.Name) bool {
	labels := func(n rota.Name) (out []string) {
		for wire := wireName(n); wire[0] > 0; wire = wire[1+wire[0]:] {
			out = slices.Insert(out, 0, string(wire[1:1+wire[0]]))
		}
		return out
	}
	return slices.Compare(labels(a), labels(b)) < 0
}

// proofs are the NSEC records of an answer.
type proofs []*dns.NSEC

// encloser returns the closest encloser of a name that a record covers, or no name. That of an empty non-terminal is the name itself.
func (p proofs) encloser(zone, n rota.Name) rota.Name {
	for _, r := range p {
		from, to, has := hostName(r.Hdr.Name), hostName(r.NextDomain), func(t uint16) bool { return slices.Contains(r.TypeBitMap, t) }
		if n.In(from) && (has(dns.TypeDNAME) || has(dns.TypeNS) && !has(dns.TypeSOA)) { // RFC 6840 §4.1
			continue
		}
		if from.In(zone) && precedes(from, n) && (precedes(n, to) || to == zone) {
			for !from.In(n) && !to.In(n) {
				n = n.Parent()
			}
			return n
		}
	}
	return ""
}

// lacks reports whether they prove that a name exists without a type.
func (p proofs) lacks(zone, n rota.Name, t uint16) bool {
	return p.encloser(zone, n) == n || slices.ContainsFunc(p, func(r *dns.NSEC) bool {
		return hostName(r.Hdr.Name) == n && !slices.Contains(r.TypeBitMap, t) && !slices.Contains(r.TypeBitMap, dns.TypeCNAME)
	})
}

// checkProofs checks wildcards, referrals and denials (RFC 4035 §5.2 to §5.4).
func checkProofs(c *zoneIndex, m *dns.Msg) error {
	var p proofs
	for _, rr := range m.Ns {
		if nsec, ok := rr.(*dns.NSEC); ok {
			p = append(p, nsec)
		}
	}
	n, t := hostName(m.Question[0].Name), m.Question[0].Qtype
	for _, rr := range m.Answer {
		switch rr := rr.(type) {
		case *dns.CNAME:
			n = hostName(rr.Target)
		case *dns.RRSIG:
			if t == dns.TypeRRSIG || int(rr.Labels) >= dns.CountLabel(strings.TrimPrefix(rr.Hdr.Name, "*.")) {
				continue
			}
			if at := p.encloser(hostName(rr.SignerName), hostName(rr.Hdr.Name)); at == "" || at.Labels() != int(rr.Labels) {
				return errors.New("no proof for a wildcard")
			}
		}
	}
	v := c.viewFor(n, t)
	if v == nil || immutable.Value(c.signed, v.name) == nil {
		return nil
	}
	has := func(t uint16) bool {
		return slices.ContainsFunc(m.Ns, func(rr dns.RR) bool { return rr.Header().Rrtype == t })
	}
	proven := true
	switch at := p.encloser(v.name, n); {
	case has(dns.TypeNS):
		proven = has(dns.TypeDS) || p.lacks(v.name, v.delegation(n), dns.TypeDS) && !p.lacks(v.name, v.delegation(n), dns.TypeNS)
	case m.Rcode == dns.RcodeNameError:
		proven = at != "" && at != n && p.encloser(v.name, at.Wildcard()) == at
	case has(dns.TypeSOA):
		proven = p.lacks(v.name, n, t) || at != "" && p.lacks(v.name, at.Wildcard(), t)
	}
	if !proven {
		return errors.New("no proof")
	}
	return nil
}
