package nameserver

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"encoding/asn1"
	"encoding/base64"
	"encoding/binary"
	"math/big"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/time/rate"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
)

// Sizes in octets.
const (
	recordFields  = 10 // type, class, TTL and length
	rrsigFields   = 18 // of the data of an RRSIG record, before the name of the zone
	signatureSize = 64 // with both algorithms
	maxLabel      = 63
)

// sign returns the RRSIG records of an RRset, one for each key. The owner in the records does not count, nor does their order. Any goroutine may call it,
// unless the zone is keyless.
func (z *zoneSigner) sign(owner rota.Name, rrs []dns.RR) []dns.RR {
	c := z.canonical(owner, rrs)
	signatures := z.kept.get(c)
	if signatures == nil {
		signatures = z.compute(c)
		z.kept.put(c, signatures)
	}
	return z.rrsigs(c, signatures)
}

// signPassing is sign for a name that is only in a question, and not in the zone. It returns nil above the limit.
func (z *zoneSigner) signPassing(owner rota.Name, rrs []dns.RR, udp bool) []dns.RR {
	c := z.canonical(owner, rrs)
	signatures := z.passing.get(c.id)
	if signatures == nil {
		if !z.passing.allows(len(z.keys), udp) {
			z.counters.signaturesLimited.Add(1)
			return nil
		}
		signatures = z.compute(c)
		z.passing.put(c.id, signatures)
	}
	return z.rrsigs(c, signatures)
}

// canonicalSet is an RRset as it is signed (RFC 4034 §3.1.8.1).
type canonicalSet struct {
	rrsig   dns.RRSIG // without what depends on the key
	records []byte
	id      contentID
}

// contentID is a hash of all that signatures depend on: records, times and keys.
type contentID [16]byte

func (z *zoneSigner) canonical(owner rota.Name, rrs []dns.RR) *canonicalSet {
	h, name, be := rrs[0].Header(), wireName(owner), binary.BigEndian
	c := &canonicalSet{rrsig: dns.RRSIG{
		Hdr:         dns.RR_Header{Name: owner.String(), Rrtype: dns.TypeRRSIG, Class: dns.ClassINET, Ttl: h.Ttl},
		TypeCovered: h.Rrtype, Labels: uint8(owner.Labels()), OrigTtl: h.Ttl, SignerName: z.of.Name.String(),
	}}
	if isWildcard(owner) {
		c.rrsig.Labels--
	}
	c.rrsig.Inception, c.rrsig.Expiration = z.days.Validity(owner)
	b := make([]byte, 0, 256)
	for _, data := range canonicalData(rrs) {
		b = be.AppendUint16(be.AppendUint16(append(b, name...), h.Rrtype), dns.ClassINET)
		b = append(be.AppendUint16(be.AppendUint32(b, h.Ttl), uint16(len(data))), data...)
	}
	c.records = b
	b = append(be.AppendUint32(be.AppendUint32(b, c.rrsig.Inception), c.rrsig.Expiration), z.of.Name...)
	for _, k := range z.keys {
		b = append(b, k.Key...)
	}
	sum := sha256.Sum256(b)
	c.id = contentID(sum[:])
	return c
}

// canonicalData returns the data of records in canonical form and order, each once (RFC 4034 §6.2, §6.3).
func canonicalData(rrs []dns.RR) [][]byte {
	message, _ := (&dns.Msg{Answer: rrs}).Pack() // after an error no answer has these records either
	all := make([][]byte, 0, len(rrs))
	for off, r, ok := skipRecord(message, headerSize); ok; off, r, ok = skipRecord(message, off) {
		names := namesInData(r.rtype, r.data)
		for i, c := range names {
			names[i] = lowerOctet(c)
		}
		all = append(all, r.data)
	}
	slices.SortFunc(all, bytes.Compare)
	return slices.CompactFunc(all, bytes.Equal)
}

// namesInData returns the part of a record's data that is signed in lower case. The library cannot find it, because most static records are only octets.
func namesInData(t uint16, data []byte) []byte {
	begin, count := 0, 1
	switch t {
	case dns.TypeNS, dns.TypeMD, dns.TypeMF, dns.TypeCNAME, dns.TypeMB, dns.TypeMG, dns.TypeMR, dns.TypePTR, dns.TypeNXT, dns.TypeDNAME:
	case dns.TypeSOA, dns.TypeMINFO, dns.TypeRP:
		count = 2
	case dns.TypeMX, dns.TypeAFSDB, dns.TypeRT, dns.TypeKX:
		begin = 2
	case dns.TypePX:
		begin, count = 2, 2
	case dns.TypeSRV:
		begin = 6
	case dns.TypeSIG:
		begin = rrsigFields
	case dns.TypeNAPTR:
		begin = 4
		for texts := 0; texts < 3 && begin < len(data); texts++ {
			begin += 1 + int(data[begin])
		}
	default:
		return nil
	}
	end, ok := begin, false
	for range count {
		if end, ok = skipName(data, end, false); !ok {
			return nil
		}
	}
	return data[begin:end]
}

// compute returns the signatures of all keys, one after the other.
func (z *zoneSigner) compute(c *canonicalSet) []byte {
	out, r, be := make([]byte, len(z.keys)*signatureSize), &c.rrsig, binary.BigEndian
	for i, k := range z.keys {
		b := append(be.AppendUint16(make([]byte, 0, rrsigFields), r.TypeCovered), k.Algorithm, r.Labels)
		b = be.AppendUint16(be.AppendUint32(be.AppendUint32(be.AppendUint32(b, r.OrigTtl), r.Expiration), r.Inception), k.tag)
		if err := k.sign(out[i*signatureSize:], slices.Concat(b, wireName(z.of.Name), c.records)); err != nil {
			panic("bug: a key of " + z.of.Name.String() + " cannot sign: " + err.Error()) // the keys that PrivateKeys names never fail
		}
	}
	z.counters.signatures.Add(uint64(len(z.keys)))
	return out
}

// sign writes a signature (RFC 6605 §4, RFC 8080 §4). Without a source of random numbers ECDSA is deterministic (RFC 6979), so all nodes make the same.
func (k signingKey) sign(to, data []byte) error {
	if k.Algorithm == dns.ED25519 {
		signature, err := k.private.Sign(nil, data, crypto.Hash(0))
		copy(to, signature)
		return err
	}
	der, err := crypto.SignMessage(k.private, nil, data, crypto.SHA256)
	if err != nil {
		return err
	}
	var numbers struct{ R, S *big.Int }
	if _, err := asn1.Unmarshal(der, &numbers); err != nil {
		return err
	}
	numbers.R.FillBytes(to[:signatureSize/2])
	numbers.S.FillBytes(to[signatureSize/2 : signatureSize])
	return nil
}

// rrsigs returns new records for the result of compute.
func (z *zoneSigner) rrsigs(c *canonicalSet, signatures []byte) []dns.RR {
	out := make([]dns.RR, len(z.keys))
	for i, k := range z.keys {
		r := c.rrsig
		r.Algorithm, r.KeyTag, r.Signature = k.Algorithm, k.tag, base64.StdEncoding.EncodeToString(signatures[i*signatureSize:][:signatureSize])
		out[i] = &r
	}
	return out
}

// keptSignatures has the signatures of the names of a zone. They are found by content, so an outdated one is never used; the name only says when they go.
// A name has a fixed table of answers, which limits their number whatever is asked.
type keptSignatures struct {
	mu     sync.Mutex
	byName map[rota.Name][]keptSignature
}

type keptSignature struct {
	id         contentID
	signatures []byte
	expiration uint32
	unused     bool // since the last change of its name
}

// soaName stands for the SOA record, which changes more often than the rest of the apex.
const soaName rota.Name = ""

func (c *canonicalSet) keptAt() rota.Name {
	if c.rrsig.TypeCovered == dns.TypeSOA {
		return soaName
	}
	return rota.Name(c.rrsig.Hdr.Name)
}

func (k *keptSignatures) get(c *canonicalSet) []byte {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := k.byName[c.keptAt()]
	for i := range all {
		if all[i].id == c.id {
			all[i].unused = false
			return all[i].signatures
		}
	}
	return nil
}

func (k *keptSignatures) put(c *canonicalSet, signatures []byte) {
	n := c.keptAt()
	if n == soaName {
		k.changed(n, true)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.set(n, append(k.byName[n], keptSignature{id: c.id, signatures: signatures, expiration: c.rrsig.Expiration}))
}

// changed drops the signatures of a name that were not used since its last change, or all if it is gone.
func (k *keptSignatures) changed(n rota.Name, exists bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := slices.DeleteFunc(k.byName[n], func(s keptSignature) bool { return s.unused || !exists })
	for i := range all {
		all[i].unused = true
	}
	k.set(n, all)
}

// dropRenewed drops the signatures of other days. So those that the method changed misses, as after an edit of static records, stay for a week at most.
func (k *keptSignatures) dropRenewed(days dnssec.SigningDays) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for n, all := range k.byName {
		_, expiration := days.Validity(n)
		if rest := slices.DeleteFunc(all, func(s keptSignature) bool { return s.expiration != expiration }); len(rest) < len(all) {
			k.set(n, rest)
		}
	}
}

// set replaces the signatures of a name. The caller holds mu.
func (k *keptSignatures) set(n rota.Name, all []keptSignature) {
	switch {
	case len(all) == 0:
		delete(k.byName, n)
	case k.byName == nil:
		k.byName = map[rota.Name][]keptSignature{copied(n): all}
	default:
		k.byName[copied(n)] = all
	}
}

// Limits of passingSignatures.
const (
	passingPerSecond = 2000   // for UDP, and again for the other transports; about a tenth of a processor each
	passingKept      = 20_000 // RRsets; about 3 MiB
)

// passingSignatures has the latest signatures of names that are only in questions, for all compact zones of a server.
type passingSignatures struct {
	mu           sync.Mutex
	newer, older map[contentID][]byte
	limits       map[bool]*rate.Limiter // by whether the query came by UDP, so that forged queries take nothing from TCP
}

func (p *passingSignatures) get(id contentID) []byte {
	p.mu.Lock()
	newer, older := p.newer[id], p.older[id]
	p.mu.Unlock()
	if newer == nil && older != nil {
		p.put(id, older)
		return older
	}
	return newer
}

func (p *passingSignatures) put(id contentID, signatures []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.newer == nil || len(p.newer) >= passingKept/2 {
		p.newer, p.older = map[contentID][]byte{}, p.newer
	}
	p.newer[id] = signatures
}

// allows reports whether so many signatures may be made now, and counts them.
func (p *passingSignatures) allows(n int, udp bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.limits == nil {
		p.limits = map[bool]*rate.Limiter{true: rate.NewLimiter(passingPerSecond, passingPerSecond), false: rate.NewLimiter(passingPerSecond, passingPerSecond)}
	}
	return p.limits[udp].AllowN(time.Now(), n)
}
