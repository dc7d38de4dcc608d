package nameserver

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// nsec returns the NSEC record of a name in a signed zone. It is the same for all clients.
func (s *source) nsec(v *view, n rota.Name) *dns.NSEC {
	return s.index.reader(s.index.names(s.state)).nsec(exactMatch(v, n))
}

// nsec returns the NSEC record with the types of the source of a match.
func (l *search) nsec(m match) *dns.NSEC {
	z, types := immutable.Value(l.signed, m.zone.name), []uint16{dns.TypeNXNAME}
	if l.exists(m.zone, m.source) {
		types = l.types(m.zone, m.source)
	}
	types = append(types, dns.TypeRRSIG, dns.TypeNSEC)
	slices.Sort(types)
	owner, next := m.source, rota.Name("")
	if z.compact {
		owner, next = m.name, successor(m.zone.name, m.name, m.zone.delegation(m.name) == "")
	} else {
		next = z.chain.after(owner)
	}
	hdr := dns.RR_Header{Name: owner.String(), Rrtype: dns.TypeNSEC, Class: dns.ClassINET, Ttl: negativeSOA(m.zone).Hdr.Ttl} // RFC 9077
	return &dns.NSEC{Hdr: hdr, NextDomain: next.String(), TypeBitMap: types}
}

// successor returns the first possible name of a zone after n (RFC 4471 §3.1.2). Names below n count only with below.
func successor(zone, n rota.Name, below bool) rota.Name {
	if below && len(wireName(n))+2 <= maxName {
		return withLabel([]byte{0}, n)
	}
	for ; n != zone; n = n.Parent() {
		wire := wireName(n)
		label := wire[1 : 1+wire[0]]
		if len(label) < maxLabel && len(wire) < maxName {
			return withLabel(append(label, 0), n.Parent())
		}
		for bytes.HasSuffix(label, []byte{0xff}) {
			label = label[:len(label)-1]
		}
		if last := len(label) - 1; last >= 0 {
			if label[last]++; label[last] == 'A' {
				label[last] = 'Z' + 1
			}
			return withLabel(label, n.Parent())
		}
	}
	return zone
}

// withLabel returns the name below another one. It must not be too long.
func withLabel(label []byte, n rota.Name) rota.Name {
	text, _, _ := dns.UnpackDomainName(slices.Concat([]byte{byte(len(label))}, label, wireName(n)), 0)
	return rota.MustParseName(text)
}

// deny proves that neither the name of a match nor its source has records of a type, or that they do not exist (RFC 4035 §3.1.3, RFC 9824 §3).
func (l *search) deny(z *signedZone, m match, t uint16) {
	if z.compact {
		l.addNSEC(z, m, t)
		return
	}
	at := z.chain.atOrBefore(m.source)
	if at != m.source {
		t = dns.TypeNone
	}
	l.addNSEC(z, exactMatch(m.zone, at), t)
	l.proveWildcard(z, m)
}

// proveWildcard proves that the name of a match does not exist, if its source is a wildcard. In a compact zone the name seems to exist.
func (l *search) proveWildcard(z *signedZone, m match) {
	if m.source != m.name && !z.compact {
		l.addNSEC(z, exactMatch(m.zone, z.chain.atOrBefore(m.name)), dns.TypeNone)
	}
}

// addNSEC adds an NSEC record to the authority section, unless it is there. It lacks the denied type, which clients in other places may get.
func (l *search) addNSEC(z *signedZone, m match, denied uint16) {
	m.owner = m.name.String()
	if slices.ContainsFunc(l.out.authority, func(rr dns.RR) bool {
		sig, ok := rr.(*dns.RRSIG)
		return ok && sig.TypeCovered == dns.TypeNSEC && sig.Hdr.Name == m.owner && sig.SignerName == m.zone.name.String()
	}) {
		return
	}
	nsec := l.nsec(m)
	if denied == dns.TypeA || denied == dns.TypeAAAA {
		nsec.TypeBitMap = slices.DeleteFunc(nsec.TypeBitMap, func(t uint16) bool { return t == denied })
	}
	l.out.authority = append(append(l.out.authority, nsec), l.signatures(z, m, []dns.RR{nsec})...)
}

// answerNSEC answers a question for NSEC or RRSIG in a signed zone, and reports whether it did. All signatures of a name could be used for attacks, so the answer
// has only those of its NSEC record (RFC 8482 §7).
func (l *search) answerNSEC(m match) bool {
	if l.asked.qtype != dns.TypeNSEC && l.asked.qtype != dns.TypeRRSIG {
		return false
	}
	z := immutable.Value(l.signed, m.zone.name)
	if z == nil || !z.compact && !l.isOwner(m.zone, m.source) {
		return false
	}
	if rrs := []dns.RR{l.nsec(m)}; l.asked.qtype == dns.TypeNSEC {
		l.add(m, rrs)
	} else {
		l.out.answer = append(l.out.answer, l.signatures(z, m, rrs)...)
	}
	return true
}

// sortedName is a name with a key, whose order is the canonical order of names (RFC 4034 §6.1).
type sortedName struct {
	key  string
	wire string // as in wireName, so that no answer has to pack it
	name rota.Name
}

func sortedNameOf(n rota.Name) sortedName {
	wire := wireName(n)
	key := appendSortKey(make([]byte, 0, 256), wire)
	all := string(append(append(key, wire...), n...))
	return sortedName{all[:len(key)], all[len(key):][:len(wire)], rota.Name(all[len(key)+len(wire):])}
}

// appendSortKey appends the key of a name as in a message, in any letter case: its labels from the right, each with a 0 at its end. The key is at most twice as long.
func appendSortKey(key, wire []byte) []byte {
	size := int(wire[0])
	if size == 0 {
		return key
	}
	key = appendSortKey(key, wire[1+size:])
	for _, c := range wire[1 : 1+size] {
		if c <= 1 { // these come after the end of a label, too
			key = append(key, 1)
		}
		key = append(key, lowerOctet(c))
	}
	return append(key, 0)
}

// nsecChain has the owners of a zone's NSEC records in canonical order, so the apex is first. A changed chain shares all pages but one with the old one.
// No page is empty. Its methods take only names of the zone.
type nsecChain []chainPage

// chainPage is a part of a chain. Its keys lie far apart in memory, so a search reads them only where their hints do not decide.
type chainPage struct {
	names  []sortedName
	first  string   // the key of names[0]
	shared int      // octets at the beginning that all keys have in common
	hints  []uint32 // for each name, the next four octets of its key
}

func newPage(names []sortedName) chainPage {
	p := chainPage{names: names, first: names[0].key, hints: make([]uint32, len(names))}
	for last := names[len(names)-1].key; p.shared < len(p.first) && p.first[p.shared] == last[p.shared]; {
		p.shared++
	}
	for i, n := range names {
		p.hints[i] = hintOf(n.key[p.shared:])
	}
	return p
}

func hintOf[T string | []byte](rest T) uint32 {
	var hint [4]byte
	copy(hint[:], rest)
	return binary.BigEndian.Uint32(hint[:])
}

// find is that of nsecChain, for a key that is not before the first one.
func (p *chainPage) find(key []byte) int {
	if len(key) < p.shared || string(key[:p.shared]) != p.first[:p.shared] {
		return len(p.names) - 1
	}
	hint := hintOf(key[p.shared:])
	return sort.Search(len(p.hints), func(i int) bool { return p.hints[i] > hint || p.hints[i] == hint && p.names[i].key > string(key) }) - 1
}

const namesInPage = 256 // a page with twice as many is split

func newChain(sorted []sortedName) (c nsecChain) {
	for page := range slices.Chunk(sorted, namesInPage) {
		c = append(c, newPage(slices.Clone(page)))
	}
	return c
}

// find returns the place of the last name whose key is not after this one.
func (c nsecChain) find(key []byte) (page, i int) {
	page = sort.Search(len(c), func(p int) bool { return c[p].first > string(key) }) - 1
	return page, c[page].find(key)
}

func (c nsecChain) findName(n rota.Name) (page, i int) {
	return c.find(appendSortKey(make([]byte, 0, 128), wireName(n)))
}

// atOrBefore returns the owner of the NSEC record that says what a name has, or that it has nothing.
func (c nsecChain) atOrBefore(n rota.Name) rota.Name {
	page, i := c.findName(n)
	return c[page].names[i].name
}

// deniesWildcard reports whether the NSEC record of a name proves that there is no wildcard directly below it.
func (c nsecChain) deniesWildcard(n rota.Name) bool {
	page, i := c.find(appendSortKey(make([]byte, 0, 128), append([]byte{1, '*'}, wireName(n)...)))
	return c[page].names[i].name == n
}

// after returns the next name, and the apex after the last one.
func (c nsecChain) after(n rota.Name) rota.Name {
	page, i := c.findName(n)
	if i+1 < len(c[page].names) {
		return c[page].names[i+1].name
	}
	return c[(page+1)%len(c)].names[0].name
}

// changed returns the chain in which some names are or are not. It copies each page once at most.
func (c nsecChain) changed(names []rota.Name, belongs func(rota.Name) bool) nsecChain {
	differs, added, gone := map[int]bool{}, map[int][]sortedName{}, map[rota.Name]bool{}
	for _, n := range names {
		switch page, i := c.findName(n); {
		case belongs(n) == (c[page].names[i].name == n):
		case c[page].names[i].name == n:
			differs[page], gone[n] = true, true
		default:
			differs[page], added[page] = true, append(added[page], sortedNameOf(n))
		}
	}
	if len(differs) == 0 {
		return c
	}
	next := make(nsecChain, 0, len(c))
	for i, page := range c {
		if !differs[i] {
			next = append(next, page)
			continue
		}
		sorted := sortNames(slices.DeleteFunc(slices.Concat(page.names, added[i]), func(n sortedName) bool { return gone[n.name] }))
		if len(sorted) >= 2*namesInPage {
			next = append(next, newChain(sorted)...)
		} else if len(sorted) > 0 {
			next = append(next, newPage(sorted))
		}
	}
	return next
}

// sortNames sorts names, and leaves each once.
func sortNames(names []sortedName) []sortedName {
	slices.SortFunc(names, func(a, b sortedName) int { return cmp.Compare(a.key, b.key) })
	return slices.Compact(names)
}

// followNames updates the chains and the kept signatures of an index that no query reads yet. It returns the result of nsecAffected.
func (c *zoneIndex) followNames(before *zoneIndex, st *state.State, changed []rota.Name) []rota.Name {
	if c.signed.Len() == 0 {
		return nil
	}
	l, byZone := c.reader(c.names(st)), map[*view][]rota.Name{}
	for _, n := range changed {
		if v := c.view(n); v != nil && immutable.Value(c.signed, v.name) != nil {
			byZone[v] = append(byZone[v], n)
		}
	}
	var affected []rota.Name
	for v, names := range byZone {
		z := *immutable.Value(c.signed, v.name)
		if !z.compact {
			z.chain = z.chain.changed(names, func(n rota.Name) bool { return l.isOwner(v, n) && !v.occludes(n) })
			c.signed = immutable.With(c.signed, v.name, &z)
		}
		others := c.nsecAffected(before, names)
		for _, n := range slices.Compact(slices.Sorted(slices.Values(append(names, others...)))) {
			z.kept.changed(n, l.exists(v, n))
		}
		affected = append(affected, others...)
	}
	return affected
}

// nsecAffected returns the names whose NSEC record has another next name, because some of the changed names have come or gone. Both indexes have the same zones.
func (c *zoneIndex) nsecAffected(before *zoneIndex, changed []rota.Name) (affected []rota.Name) {
	for _, n := range changed {
		v := c.view(n)
		if v == nil {
			continue
		}
		was, is := immutable.Value(before.signed, v.name), immutable.Value(c.signed, v.name)
		if was == nil || is == nil || was.compact || is.compact {
			continue
		}
		switch old, now := was.chain.atOrBefore(n), is.chain.atOrBefore(n); {
		case old == n && now != n:
			affected = append(affected, now)
		case old != n && now == n:
			affected = append(affected, is.chain.atOrBefore(old))
		}
	}
	return affected
}
