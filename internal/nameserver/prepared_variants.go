package nameserver

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/clients"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// packedVariants has the prepared answers of a service that is steered, is shifted or answers with a CNAME record. Its parts, with numbers in little-endian order:
//
//   - its size (2 octets), flags, the StickyID of the service (8 octets)
//   - for each place, or once without flagPlaced: the offset of its variant (2 octets); with flagSpills also the percentage that spills, and the offset
//     of its spills. Each of those has a percentage and the offset of a variant
//   - the spills and the variants; places with the same answers share one
//
// A variant has a packedChoice for CNAME. If that is empty, a packedSet for A and one for AAAA follow (with flagSticky two packedChoices), and with
// flagHTTPS a packedChoice for HTTPS, which is empty if lookup has to answer.
type packedVariants []byte

const (
	variantsStart = 11 // offset of the first place

	flagPlaced  = 1 << 0
	flagSticky  = 1 << 1
	flagSpills  = 1 << 2
	flagHTTPS   = 1 << 3
	flagRRSIG   = 1 << 4
	flagShifted = 1 << 5 // see sidesHeader
)

// packedChoice has records of which an answer has one: their size together (2 octets), and for each its weight and StickyID (8 octets each), its site and
// the size of its data (2 octets each), and the data. With flagRRSIG the data begins with its signatures, as packedRecords.
type packedChoice []byte

const (
	spillSize = 3

	choiceStart = 2  // offset of the first record
	choiceSite  = 16 // offset of the site in a record
	choiceData  = 20 // offset of the data in a record

	recordHeader = 12 // octets of a record in an answer before its data, if its name is compressed
)

// variantsKey is equal for services whose packedVariants differ only in the StickyID.
type variantsKey struct {
	steering state.Steering
	zone     *view
	size     int // of the name, which leaves room for more or fewer addresses
}

// sharedVariants is prepareVariants, but does the work for each place only once for services that are steered alike.
func (s *source) sharedVariants(v *view, service *rota.Service, g *signing) packedVariants {
	steering, shares := s.state.Steering(service.Name)
	if !shares || g != nil || service.Name == v.name {
		return s.prepareVariants(v, service, g)
	}
	key := variantsKey{steering, v, len(wireName(service.Name))}
	if own := slices.Clone(s.variants[key]); own != nil {
		binary.LittleEndian.PutUint64(own[3:], uint64(selection.StickyIDOf(service.Name)))
		return own
	}
	own := s.prepareVariants(v, service, nil)
	if len(s.variants) < maxSteerings {
		s.variants[key] = own
	}
	return own
}

// prepareVariants returns nil if lookup has to answer for the service.
func (s *source) prepareVariants(v *view, service *rota.Service, g *signing) packedVariants {
	places := rota.Place(1)
	if placed(service) {
		places = s.state.Catalog().SiteMap().Places()
	}
	b := packedVariants{0, 0, flag(placed(service), flagPlaced) | flag(sticky(service), flagSticky) | flag(hasHTTPS(service), flagHTTPS) |
		flag(placed(service) && service.Policy.SpillAbove > 0, flagSpills) | flag(g != nil, flagRRSIG) |
		flag(s.state.IsShifted(service.Name), flagShifted)}
	b = binary.LittleEndian.AppendUint64(b, uint64(selection.StickyIDOf(service.Name)))
	b = append(b, make([]byte, b.entry(places)-variantsStart)...)
	offsets := map[string]int{}
	prepare := s.prepareVariant
	if b.has(flagShifted) {
		prepare = s.prepareSides
	}
	add := func(at int, records selection.Records) bool {
		variant := prepare(v, service, records, g)
		if offsets[string(variant)] == 0 {
			offsets[string(variant)] = len(b)
			b = append(b, variant...)
		}
		binary.LittleEndian.PutUint16(b[at:], uint16(offsets[string(variant)]))
		return variant != nil && len(b) <= math.MaxUint16 // then all sizes within it fit into their two octets
	}
	for place := range places {
		at := b.entry(place)
		if !add(at, s.state.RecordsFor(service.Name, place)) {
			return nil
		}
		if !b.has(flagSpills) {
			continue
		}
		spills, list := s.state.SpillsFor(service.Name, place), len(b)
		binary.LittleEndian.PutUint16(b[at+3:], uint16(list))
		b = append(b, make([]byte, spillSize*len(spills))...)
		for i, to := range spills {
			b[at+2], b[list+spillSize*i] = byte(to.Percent), byte(to.Percent)
			if !add(list+spillSize*i+1, to.Records) {
				return nil
			}
		}
	}
	binary.LittleEndian.PutUint16(b, uint16(len(b)))
	return b
}

// prepareVariant packs the answers for the clients that get these records. It returns nil if lookup has to answer.
func (s *source) prepareVariant(v *view, service *rota.Service, records selection.Records, g *signing) []byte {
	aliases := aliasesOf(v.name, service, records)
	for _, rr := range aliases {
		if !steered(service) && s.index.view(rr.Target) != nil {
			return nil // the answer goes on with the records of the target
		}
	}
	b := appendChoice(make([]byte, 0, 64), aliases, func(rr selection.RR) []byte { return g.signData(dns.TypeCNAME, service.TTL, wireName(rr.Target)) })
	if len(aliases) > 0 {
		return b
	}
	for _, t := range addressTypes {
		if rrs := addressesOf(records.Of(t), service.Name == v.name); sticky(service) {
			b = appendChoice(b, selection.PreferredRRs(rrs), func(rr selection.RR) []byte { return g.signData(uint16(t), service.TTL, rr.Address.AsSlice()) })
		} else {
			set := s.prepareSet(service, candidates(rrs, service.Policy.Pick), t, g)
			b = set.appendTo(b)
		}
	}
	if !hasHTTPS(service) {
		return b
	}
	data := recordData(httpsRecord(service, records))
	if data == nil || sticky(service) && service.Records.HTTPS.Hints { // each pair of addresses would need a record
		return appendChoice(b, nil, nil)
	}
	return appendChoice(b, []selection.RR{{}}, func(selection.RR) []byte { return g.signData(dns.TypeHTTPS, service.TTL, data) })
}

// recordData returns the data of a record as in a message, or nil. rr may be nil.
func recordData(rr dns.RR) []byte {
	if rr == nil {
		return nil
	}
	message, err := (&dns.Msg{Answer: []dns.RR{rr}}).Pack() // dns.PackRR would write to a record that queries read
	if err != nil {
		return nil
	}
	_, r, _ := skipRecord(message, headerSize)
	return r.data
}

func appendChoice(b []byte, rrs []selection.RR, dataOf func(selection.RR) []byte) []byte {
	start := len(b)
	b = append(b, 0, 0)
	for _, rr := range rrs {
		data := dataOf(rr)
		b = binary.LittleEndian.AppendUint64(b, rr.Weight)
		b = binary.LittleEndian.AppendUint64(b, uint64(rr.StickyID()))
		b = binary.LittleEndian.AppendUint16(b, rr.Site)
		b = append(binary.LittleEndian.AppendUint16(b, uint16(len(data))), data...)
	}
	binary.LittleEndian.PutUint16(b[start:], uint16(len(b)-start-choiceStart))
	return b
}

func (v packedVariants) size() int          { return int(binary.LittleEndian.Uint16(v)) }
func (v packedVariants) has(flag byte) bool { return v[2]&flag != 0 }

// entry returns the offset of a place.
func (v packedVariants) entry(p rota.Place) int {
	if v.has(flagSpills) {
		return variantsStart + 5*int(p)
	}
	return variantsStart + 2*int(p)
}

func (v packedVariants) rendezvous(c *client) selection.Rendezvous {
	return selection.NewRendezvous(selection.StickyID(binary.LittleEndian.Uint64(v[3:])), c.network())
}

// variant returns the variant for a client.
func (v packedVariants) variant(c *client, places *clients.Map) []byte {
	at := variantsStart
	if v.has(flagPlaced) {
		at = v.entry(c.place(places))
	}
	if v.has(flagSpills) && v[at+2] > 0 {
		if r := v.rendezvous(c); r.Spills(int(v[at+2])) {
			spill := int(binary.LittleEndian.Uint16(v[at+3:]))
			for !r.Spills(int(v[spill])) {
				spill += spillSize
			}
			at = spill + 1
		}
	}
	return v[binary.LittleEndian.Uint16(v[at:]):]
}

// after returns what follows the CNAME records and so many address families in a variant.
func (v packedVariants) after(variant []byte, families int) []byte {
	rest := variant[choiceStart:]
	for family := range families {
		if v.has(flagSticky) {
			rest = rest[packedChoice(rest).size():]
		} else {
			rest = rest[packedSet(rest).size(family):]
		}
	}
	return rest
}

// choose returns the offset of the record that a client gets. It prefers those of a site, unless that is 0.
func (v packedVariants) choose(from packedChoice, site uint16, c *client, p *picker) int {
	p.rest = p.rest[:0]
	for at := choiceStart; at < from.size(); at += choiceData + len(from.data(at)) {
		if site == 0 || from.site(at) == site {
			p.rest = append(p.rest, share{at, binary.LittleEndian.Uint64(from[at:])})
		}
	}
	switch {
	case len(p.rest) == 0:
		return v.choose(from, 0, c, p)
	case !v.has(flagSticky):
		return p.rest[drawOne(p.rest, p.draw)].index
	}
	r, best := v.rendezvous(c), 0
	for _, s := range p.rest {
		if r.Add(selection.StickyID(binary.LittleEndian.Uint64(from[s.index+8:])), s.weight) {
			best = s.index
		}
	}
	return best
}

func (c packedChoice) size() int   { return choiceStart + int(binary.LittleEndian.Uint16(c)) }
func (c packedChoice) empty() bool { return c.size() == choiceStart }

func (c packedChoice) site(at int) uint16 { return binary.LittleEndian.Uint16(c[at+choiceSite:]) }

// data returns that of the record at an offset.
func (c packedChoice) data(at int) []byte {
	return c[at+choiceData:][:binary.LittleEndian.Uint16(c[at+choiceData-2:])]
}

// writeVariant is write for a name with variants. ok is false if these say nothing about the type.
func (t *preparedTable) writeVariant(b []byte, q *preparedQuery, found packedName, p *picker) (size int, ok bool) {
	v, c := found.variants(), client{}
	if v.has(flagPlaced | flagSticky) {
		c = newClient(q.from, &q.subnet)
	}
	variant := v.variant(&c, t.clients.places)
	if v.has(flagShifted) {
		variant = v.chooseSide(variant, &c, p)
	}
	choice, rtype, site := packedChoice(variant), q.qtype, uint16(0)
	switch {
	case !choice.empty():
		rtype = dns.TypeCNAME
	case rtype == dns.TypeHTTPS && v.has(flagHTTPS):
		if choice = v.after(variant, len(addressTypes)); choice.empty() {
			return 0, true
		}
	case rtype != dns.TypeA && rtype != dns.TypeAAAA:
		return 0, false
	case v.has(flagSticky):
		if choice = v.after(variant, q.family()); choice.empty() {
			return 0, false
		}
		if ipv4 := packedChoice(v.after(variant, 0)); rtype == dns.TypeAAAA && !ipv4.empty() { // as in selection.Stick
			site = ipv4.site(v.choose(ipv4, 0, &c, p))
		}
	default:
		set := packedSet(v.after(variant, q.family()))
		if set.count() == 0 {
			return 0, false
		}
		q.subnet.setScope(c.scope)
		return set.write(b, q, found, p), true
	}
	data, rrsigs := choice.data(v.choose(choice, site, &c, p)), noRecords
	if v.has(flagRRSIG) {
		rrsigs = data
		data = data[rrsigs.size():]
	}
	if q.end+recordHeader+len(data)+len(rrsigs.octets())+q.optSize() > min(q.limit, len(b)) {
		return 0, true
	}
	q.subnet.setScope(c.scope)
	q.noteEndpoint(rtype, data)
	out := append(appendRecord(b[:q.end], rtype, found.ttl(), data), rrsigs.octets()...)
	return writeRest(b, q, len(out), dns.RcodeSuccess, uint64(1+rrsigs.count())<<32), true
}

// appendRecord appends a record with the name of the question.
func appendRecord(b []byte, rtype uint16, ttl uint32, data []byte) []byte {
	for _, x := range [...]uint16{0xc000 | headerSize, rtype, dns.ClassINET, uint16(ttl >> 16), uint16(ttl), uint16(len(data))} {
		b = binary.BigEndian.AppendUint16(b, x)
	}
	return append(b, data...)
}
