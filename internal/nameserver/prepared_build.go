package nameserver

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// prepareAll prepares the answers for all names.
func (s *source) prepareAll() {
	s.variants = map[variantsKey]packedVariants{}
	defer clear(s.variants)
	var zones []*preparedZone
	for _, v := range s.index.views {
		if v.name == "." {
			continue // lookup answers for all names of the root zone that are in no other zone
		}
		v.prepared = prepareZone(v)
		v.prepared.index = uint32(len(zones))
		zones = append(zones, v.prepared)
	}
	s.prepared, s.users = newPreparedTable(zones), newUsers()
	s.prepared.clients = s.index.clients
	if s.index.signed.Len() > 0 {
		s.prepared.signers = newPagedList[*preparedSigner](len(zones))
	}
	for _, v := range s.index.views {
		s.prepareSerial(v)
		for n := range v.nodes {
			if s.index.view(n) == v {
				s.prepareName(v, n, s.state.Service(n))
			}
		}
	}
	for service := range s.state.ServiceList().All() {
		if v := s.index.view(service.Name); v != nil && serves(service) && v.nodes[service.Name] == nil {
			s.prepareName(v, service.Name, service)
		}
	}
	for n := range immutable.All(s.index.claims) {
		s.prepareName(s.index.view(n), n, s.state.Service(n))
	}
	for n := range immutable.All(s.index.derived) {
		s.prepareName(s.index.view(n), n, s.state.Service(n))
	}
	for n := range immutable.All(s.index.above) {
		s.prepareName(s.index.view(n), n, s.state.Service(n))
	}
}

// prepareName prepares the answers for one name and puts them into the table. v is its longest zone, and service the one with this name, or nil.
func (s *source) prepareName(v *view, n rota.Name, service *rota.Service) {
	if v.prepared == nil {
		return
	}
	switch z := immutable.Value(s.index.signed, v.name); {
	case z == nil:
		s.put(s.prepare(v, n, service, nil))
	case z.keyless:
		s.put(&preparedName{name: wireName(n), zone: v.prepared.index}) // lookup answers
	default:
		p := s.prepare(v, n, service, nil)
		p.signed = s.signChanged(v, n, service)
		s.put(p)
	}
}

// put adds a name to the table, or replaces it.
func (s *source) put(n *preparedName) {
	packed := n.pack()
	for !s.prepared.put(packed) {
		s.prepared = s.prepared.doubled()
	}
}

// prepareSerial sets the serial in the negative answers of a zone.
func (s *source) prepareSerial(v *view) {
	if v.prepared == nil {
		return
	}
	now := serial(v.minSerial, s.state.ZoneSerial(v.name))
	s.prepared.serials.set(int(v.prepared.index), now)
	if z := immutable.Value(s.index.signed, v.name); z != nil {
		s.prepareSigner(v, z, now)
	}
}

// prepareAgain prepares the answers for some names in a clone of the table.
func (s *source) prepareAgain(names []rota.Name) {
	s.variants = map[variantsKey]packedVariants{}
	defer clear(s.variants)
	s.prepared = s.prepared.clone()
	s.prepared.clients = s.index.clients
	s.prepared.version++
	s.maySign, s.unsigned = signedInChange, false
	for _, n := range names {
		v := s.index.view(n)
		if v == nil {
			continue
		}
		s.prepareSerial(v)
		if service := s.state.Service(n); s.index.exists(v, n, service) {
			s.prepareName(v, n, service)
		} else {
			s.prepared.remove(n)
		}
	}
}

func prepareZone(v *view) *preparedZone {
	apex := len(wireName(v.name))
	z := &preparedZone{apex: apex, pointers: []namePointer{{}}, soaTTL: v.soa.Hdr.Ttl, counts: v.counts}
	soa := negativeSOA(v)
	b := []byte{0xc0, 0, 0, byte(dns.TypeSOA), 0, byte(dns.ClassINET)}
	b = binary.BigEndian.AppendUint32(b, soa.Hdr.Ttl)
	b = append(b, 0, 0)
	data := len(b)
	for _, name := range []string{soa.Ns, soa.Mbox} {
		wire := make([]byte, 256)
		size, err := dns.PackDomainName(name, wire, 0, nil, false)
		if err != nil {
			return z // lookup answers SERVFAIL
		}
		n, err := rota.ParseName(name)
		if err != nil {
			return z
		}
		common := v.name // the longest end of the zone's name that this name has, too
		for common != "." && !n.In(common) {
			common = common.Parent()
		}
		if common == "." {
			b = append(b, wire[:size]...)
			continue
		}
		rest := len(wireName(common))
		b = append(b, wire[:size-rest]...)
		z.pointers = append(z.pointers, namePointer{at: len(b), to: z.apex - rest})
		b = append(b, 0xc0, 0)
	}
	for _, x := range []uint32{0, soa.Refresh, soa.Retry, soa.Expire, soa.Minttl} {
		b = binary.BigEndian.AppendUint32(b, x)
	}
	binary.BigEndian.PutUint16(b[data-2:], uint16(len(b)-data))
	z.soa = string(b)
	return z
}

// prepare returns the answers for one name. Its first arguments are those of prepareName.
func (s *source) prepare(v *view, n rota.Name, service *rota.Service, g *signing) *preparedName {
	p := &preparedName{name: wireName(n), zone: v.prepared.index, apex: n == v.name}
	if v.prepared.soa == "" || v.delegation(n) != "" || v.moved(n) != "" || s.index.serviceName(n) != n {
		return p
	}
	d := v.nodes[n]
	switch {
	case d != nil && d.set(dns.TypeDNAME) != nil:
	case s.index.exists(v, n.Wildcard(), s.state.Service(n.Wildcard())):
		p.below = belowWildcard
	default:
		p.below = belowNothing
	}
	types := map[uint16]bool{}
	for _, d := range []*node{d, immutable.Value(s.index.claims, n)} {
		if d != nil {
			for i := range d.sets {
				types[d.sets[i].rrs[0].Header().Rrtype] = true
			}
		}
	}
	if d := immutable.Value(s.index.derived, n); d != nil {
		types[d.rtype()] = true
	}
	if len(types) > maxFixed {
		return p // lookup answers
	}
	if serves(service) {
		if !s.prepareService(p, v, service, g) {
			return p
		}
		for t := range types {
			if replacedByService(service, t) {
				delete(types, t)
			}
		}
	} else if types[dns.TypeCNAME] {
		types = map[uint16]bool{dns.TypeA: true, dns.TypeAAAA: true, dns.TypeCNAME: true}
	}
	p.others = !types[dns.TypeCNAME]
	if serves(service) || immutable.Value(s.index.claims, n) != nil || immutable.Value(s.index.derived, n) != nil {
		delete(types, dns.TypeCNAME) // their records come before a static one, which writeFollowed would follow
	}
	for t := range types {
		p.fixed = append(p.fixed, s.prepareAnswer(n, t, g))
	}
	return p
}

// prepareService adds the answers of a service to its name. It returns false if lookup has to answer.
func (s *source) prepareService(p *preparedName, v *view, service *rota.Service, g *signing) bool {
	if service.Unresolved() || s.index.doubts.Concern(service) {
		return false
	}
	p.ttl = service.TTL
	var records selection.Records
	if !steered(service) {
		records = s.state.Records(service.Name)
	}
	if steered(service) || hasHTTPS(service) || records.Alias() != "" || records.ShiftPercent() > 0 {
		p.variants = s.sharedVariants(v, service, g)
		return p.variants != nil
	}
	for family, t := range addressTypes {
		all := candidates(addressesOf(records.Of(t), p.apex), service.Policy.Pick)
		if len(all) > maxPackedSet {
			return false
		}
		p.sets[family] = s.prepareSet(service, all, t, g)
	}
	p.service = true
	return true
}

// prepareSet prepares the addresses of a service for one type.
func (s *source) prepareSet(service *rota.Service, cs []candidate, t rota.Type, g *signing) preparedSet {
	policy, room := service.Policy, s.index.clients.room()
	if g != nil {
		set := preparedSet{addresses: cs, count: min(len(cs), g.zone.fit(service, t, room)), weighted: len(cs) > 1 && weighted(cs, policy.Pick)}
		set.subsets = g.signSubsets(set, service.TTL)
		return set
	}
	if len(cs) < 2 {
		return preparedSet{addresses: cs, count: len(cs)}
	}
	fewest := policy.FitInAnswer(t, headerSize+maxName+questionSize+rota.MaxOPTSize+room) // in an answer of a wildcard to the longest name
	return preparedSet{
		addresses: cs, count: min(len(cs), policy.FitInAnswer(t, rota.AnswerOverhead(service.Name)+room)),
		fills: fewest < len(cs) && policy.Answers == 0, weighted: weighted(cs, policy.Pick),
	}
}

// prepareAnswer packs what lookup answers. It has no records if that is not always the same, because it depends on the client, or has addresses of a
// service or the serial.
func (s *source) prepareAnswer(n rota.Name, t uint16, g *signing) preparedAnswer {
	none := preparedAnswer{qtype: t}
	drawn := false
	ask := func(do bool) answer {
		return lookup(s.index, s.state, question{asked: n.String(), name: n, qtype: t, do: do}, func(uint64) uint64 { drawn = true; return 0 })
	}
	a := ask(false)
	if g == nil { // the signed answer uses the same names
		for _, used := range a.uses {
			s.users.add(used, n)
		}
	}
	if drawn || a.steered || a.varies || a.rcode != dns.RcodeSuccess || !a.aa || len(a.answer) == 0 || len(a.authority) > 0 {
		return none
	}
	if isWildcard(n) && (len(a.additional) > 0 || slices.ContainsFunc(a.answer, func(rr dns.RR) bool { return leadsBeyond(rr, n) })) {
		return none // further owners would need compression pointers, which depend on the question
	}
	if g != nil {
		if !g.allows(1 + len(a.uses)) {
			return none
		}
		a = ask(true)
		g.note(a.answer)
		g.note(a.additional)
	}
	m := dns.Msg{Compress: true, Question: []dns.Question{{Name: n.String(), Qtype: t, Qclass: dns.ClassINET}}, Answer: a.answer, Extra: a.additional}
	p, err := m.Pack()
	if err != nil || len(p) > ednsSize-optSize {
		return none
	}
	records := p[headerSize+len(wireName(n))+questionSize:]
	if isWildcard(n) {
		if records = appendRecords(nil, a.answer)[recordsStart:]; len(records) > ednsSize {
			return none
		}
	}
	return preparedAnswer{qtype: t, answer: uint16(len(a.answer)), additional: uint16(len(a.additional)), records: records}
}

// leadsBeyond reports whether a record in the answer of a wildcard gives it another owner than the name of the question.
func leadsBeyond(rr dns.RR, wildcard rota.Name) bool {
	cname, isCNAME := rr.(*dns.CNAME)
	return rr.Header().Name != wildcard.String() || isCNAME && strings.EqualFold(cname.Target, wildcard.String())
}

// users has the prepared names by the other names that their answers depend on.
type users struct {
	of    map[rota.Name][]rota.Name
	known map[[2]rota.Name]bool // all pairs in of, because thousands of names may be aliases of one
}

func newUsers() *users { return &users{map[rota.Name][]rota.Name{}, map[[2]rota.Name]bool{}} }

func (u *users) add(used, by rota.Name) {
	if pair := [2]rota.Name{used, by}; !u.known[pair] {
		u.known[pair] = true
		u.of[used] = append(u.of[used], by)
	}
}

// take removes the users of some names and returns them. Those that still are users are added when they are prepared again.
func (u *users) take(used []rota.Name) (all []rota.Name) {
	for _, n := range used {
		for _, by := range u.of[n] {
			all = append(all, by)
			delete(u.known, [2]rota.Name{n, by})
		}
		delete(u.of, n)
	}
	return all
}
