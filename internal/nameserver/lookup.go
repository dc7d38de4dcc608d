package nameserver

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// maxAliases limits how many CNAME records are followed for one answer.
const maxAliases = 16

// question is the question of a query with class IN.
type question struct {
	asked  string    // the name as it was sent; the answer has the same upper and lower case
	name   rota.Name // the canonical name
	qtype  uint16
	client client
	do     bool // the client wants signatures (RFC 3225)
	co     bool // it accepts NXDOMAIN with a compact denial (RFC 9824 §5.1)
	udp    bool
}

// answer is the result of lookup. Its records are shared, so do not change them.
type answer struct {
	rcode      int
	aa         bool
	co         bool      // the flag CO is returned, because the answer has signed records of a compact zone
	zone       *view     // zone of the question; nil: none
	source     rota.Name // whose records answer the question: its name, or the wildcard, delegation or DNAME record above it
	answer     []dns.RR
	authority  []dns.RR
	additional []dns.RR
	glue       bool        // additional has addresses without which the referral cannot be used
	varies     bool        // has records of another name's service or registered host, of another zone that is signed, or the serial
	unsigned   bool        // a signature is missing, because of the limit of compact zones
	steered    bool        // depends on the client
	scope      int         // for the client subnet
	uses       []rota.Name // other names whose records, or their absence, are part of the answer
	counted    countedEndpoints
}

// draw returns a random number from 0 to n-1, for n > 0. All random choices of an answer use it.
type draw func(n uint64) uint64

// lookup finds the answer to q (RFC 1034 §4.3.2). All its data is from this index and this State.
func lookup(c *zoneIndex, st *state.State, q question, rnd draw) answer {
	l := &search{zoneIndex: c, data: c.names(st), draw: rnd, asked: q, client: q.client}
	v := c.viewFor(q.name, q.qtype)
	if v == nil {
		l.out.rcode = dns.RcodeRefused
		return l.out
	}
	l.out.zone, l.out.aa = v, true
	if !l.enters(v) {
		return answer{zone: v, rcode: dns.RcodeServerFailure}
	}
	if q.qtype == dns.TypeNXNAME && immutable.Value(c.signed, v.name) != nil {
		return answer{zone: v, rcode: dns.RcodeFormatError} // RFC 9824 §3.5
	}
	var visited []rota.Name
	for owner := q.asked; v != nil && l.enters(v); {
		visited = append(visited, q.name)
		next := l.answerName(v, q.name, owner)
		if next == "" || l.out.steered || slices.Contains(visited, next) || len(visited) > maxAliases {
			break
		}
		q.name, owner = next, next.String()
		v = c.viewFor(next, q.qtype)
	}
	switch {
	case l.out.unsigned && q.udp:
		return answer{zone: l.out.zone, aa: true, unsigned: true} // the client has to ask by TCP
	case l.out.unsigned:
		return answer{zone: l.out.zone, rcode: dns.RcodeServerFailure}
	case l.out.steered:
		l.out.scope = l.client.scope
	}
	return l.out
}

// search is the state of one lookup.
type search struct {
	*zoneIndex
	data   nameData
	draw   draw
	asked  question
	client client
	out    answer

	last struct { // the result of the last call of service
		name    rota.Name
		service *rota.Service
		records selection.Records // of that service; nil: not read yet
	}
}

// match is a name that is looked up, with the name that has its records.
type match struct {
	zone   *view
	name   rota.Name
	source rota.Name // name if that exists, otherwise the wildcard that would answer for it
	owner  string    // name as it appears in the answer
}

func exactMatch(v *view, n rota.Name) match { return match{v, n, n, n.String()} }

// enters is asked before an answer gets records of a zone. It reports whether it may: a signed zone is never answered without its keys.
func (l *search) enters(v *view) bool {
	z := immutable.Value(l.signed, v.name)
	l.out.varies = l.out.varies || z != nil && v != l.out.zone
	return z == nil || !z.keyless
}

// signer returns nil unless records of the zone get signatures in this answer.
func (l *search) signer(v *view) *signedZone {
	if !l.asked.do {
		return nil
	}
	z := immutable.Value(l.signed, v.name)
	l.out.co = l.out.co || l.asked.co && z != nil && z.compact
	return z
}

// signatures returns the RRSIG records for an RRset of a match, or none if z is nil.
func (l *search) signatures(z *signedZone, m match, rrs []dns.RR) (rrsigs []dns.RR) {
	switch {
	case z == nil:
	case z.compact && (m.name != m.source || !l.exists(m.zone, m.name)):
		rrsigs = z.signPassing(m.name, rrs, l.asked.udp)
		l.out.unsigned = l.out.unsigned || rrsigs == nil
	default:
		rrsigs = z.sign(m.source, rrs)
	}
	for _, rr := range rrsigs {
		rr.Header().Name = m.owner
	}
	return rrsigs
}

// viewFor returns the longest zone that has the name n. For DS records this is the parent zone (RFC 4035 §3.1.4.1).
func (c *zoneIndex) viewFor(n rota.Name, qtype uint16) *view {
	v := c.view(n)
	if v != nil && qtype == dns.TypeDS && n == v.name && n != "." {
		if parent := c.view(n.Parent()); parent != nil {
			return parent
		}
	}
	return v
}

// answerName answers for one name in one zone. For a CNAME it returns the target, which has to be looked up next.
// owner is the name as it appears in the answer.
func (l *search) answerName(v *view, n rota.Name, owner string) (next rota.Name) {
	cut, moved := v.delegation(n), v.moved(n)
	if moved != "" && (cut == "" || cut.In(moved) && cut != moved) {
		l.out.source = cmp.Or(l.out.source, moved)
		return l.follow(v, moved, owner)
	}
	if cut != "" && (cut != n || l.asked.qtype != dns.TypeDS) {
		l.out.source = cmp.Or(l.out.source, cut)
		l.addReferral(v, cut)
		return ""
	}
	m := match{v, n, n, owner}
	if !l.exists(v, n) {
		if n != l.asked.name {
			l.out.varies, l.out.uses = true, append(l.out.uses, n)
		}
		encloser := n.Parent()
		for !l.exists(v, encloser) {
			encloser = encloser.Parent()
		}
		if m.source = encloser.Wildcard(); !l.exists(v, m.source) {
			l.answerMissing(m)
			return ""
		}
	}
	l.out.source = cmp.Or(l.out.source, m.source)
	return l.answerExisting(m)
}

// answerMissing answers for a name that does not exist. A compact denial says that it has only an NSEC record.
func (l *search) answerMissing(m match) {
	if z := l.signer(m.zone); z == nil || !z.compact || l.asked.co {
		l.out.rcode = dns.RcodeNameError
	} else if l.answerNSEC(m) {
		return
	}
	l.addNegative(m)
}

// follow answers for a name below a DNAME record, with a CNAME record for resolvers that do not know DNAME (RFC 6672 §3.1).
func (l *search) follow(v *view, moved rota.Name, owner string) (next rota.Name) {
	set := v.nodes[moved].set(dns.TypeDNAME)
	l.add(exactMatch(v, moved), set.rrs)
	dname := set.rrs[0].(*dns.DNAME)
	labels := dns.Split(owner)
	below := owner[:labels[len(labels)-dns.CountLabel(moved.String())]] // in the upper and lower case of the question
	target := below + strings.TrimPrefix(dname.Target, ".")
	next, err := rota.ParseName(target)
	if err != nil {
		l.out.rcode = dns.RcodeYXDomain // the name would be too long
		return ""
	}
	hdr := dns.RR_Header{Name: owner, Rrtype: dns.TypeCNAME, Class: dns.ClassINET, Ttl: dname.Hdr.Ttl}
	l.out.answer = append(l.out.answer, &dns.CNAME{Hdr: hdr, Target: target})
	if l.asked.qtype == dns.TypeCNAME || l.asked.qtype == dns.TypeANY {
		return ""
	}
	return next
}

// answerExisting answers from the records of an existing name.
func (l *search) answerExisting(m match) (next rota.Name) {
	v, source := m.zone, m.source
	if len(l.out.answer) > 0 && l.leavesOut(source) || l.answerNSEC(m) {
		return ""
	}
	if l.withholds(v, source, l.asked.qtype) {
		l.out.rcode, l.out.aa = dns.RcodeServerFailure, false
		return ""
	}
	if set := l.alias(v, source); set != nil {
		l.add(m, set.rrs)
		if l.asked.qtype == dns.TypeCNAME || l.asked.qtype == dns.TypeANY {
			return ""
		}
		return set.target
	}
	if l.asked.qtype == dns.TypeANY {
		l.answerAny(m)
		return ""
	}
	set := l.rrset(v, source, l.asked.qtype, m.owner)
	if set == nil {
		if asksForAddress(l.asked.qtype) && l.service(source).Unresolved() {
			l.out.rcode, l.out.aa = dns.RcodeServerFailure, false
		} else {
			l.addNegative(m)
		}
		return ""
	}
	l.add(m, set.rrs)
	for _, host := range set.hosts {
		l.addresses(v, host, false)
	}
	return ""
}

// leavesOut is asked before an answer gets the records of another name. It reports whether they depend on the client: an answer has only one scope, so
// the resolver has to ask for them separately (RFC 7871 §7.2.1).
func (l *search) leavesOut(n rota.Name) bool {
	if n != l.asked.name {
		l.out.uses = append(l.out.uses, n)
	}
	d := l.data.derivedAt(n)
	return d != nil && d.address == nil && placed(l.service(d.service)) || steered(l.service(n))
}

// add adds an RRset of a match to the answer.
func (l *search) add(m match, rrs []dns.RR) {
	l.out.answer = appendOwned(l.out.answer, rrs, m.owner)
	l.noteEndpoint(m, rrs)
	if z := l.signer(m.zone); z != nil {
		l.out.answer = append(l.out.answer, l.signatures(z, m, rrs)...)
		l.proveWildcard(z, m)
	}
}

// appendOwned appends records with another owner.
func appendOwned(to, rrs []dns.RR, owner string) []dns.RR {
	for _, rr := range rrs {
		to = append(to, withOwner(rr, owner))
	}
	return to
}

func withOwner(rr dns.RR, owner string) dns.RR {
	if rr.Header().Name == owner {
		return rr
	}
	rr = dns.Copy(rr)
	rr.Header().Name = owner
	return rr
}

// alias returns the CNAME record of a name: a static one, or one of a service.
func (l *search) alias(v *view, n rota.Name) *rrset {
	if d := v.nodes[n]; d != nil && d.delegated {
		return nil
	}
	s, claims := l.service(n), l.data.claimsAt(n)
	if n != l.asked.name {
		l.out.varies = l.out.varies || s != nil || claims != nil
	}
	if s != nil {
		return l.serviceAlias(v, s)
	}
	if claims != nil {
		return claims.set(dns.TypeCNAME)
	}
	if d := v.nodes[n]; d != nil && l.data.derivedAt(n) == nil {
		return d.set(dns.TypeCNAME)
	}
	return nil
}

// service returns the service with this name, if this server publishes it.
func (l *search) service(n rota.Name) *rota.Service {
	if l.last.name != n {
		l.last.name, l.last.service, l.last.records = n, l.data.Service(n), nil
		if !serves(l.last.service) {
			l.last.service = nil
		}
	}
	return l.last.service
}

// records returns what the client gets of the service that the last call of service has returned.
func (l *search) records() selection.Records {
	if l.last.records == nil {
		l.last.records = l.client.records(l.data, l.last.service, l.clients.places)
		if percent := l.last.records.ShiftPercent(); percent > 0 {
			l.last.records = l.last.records.OfSide(drawSide(percent, l.draw))
		}
	}
	return l.last.records
}

// exists reports whether the zone has the name or a name below it.
func (l *search) exists(v *view, n rota.Name) bool { return l.data.exists(v, n, l.service(n)) }

// serviceAlias selects the CNAME record of a service for this answer, if it has any now.
func (l *search) serviceAlias(v *view, s *rota.Service) *rrset {
	aliases := aliasesOf(v.name, s, l.records())
	if len(aliases) == 0 {
		return nil
	}
	shares := make([]share, len(aliases))
	for i, rr := range aliases {
		shares[i] = share{i, rr.Weight}
	}
	target := aliases[drawOne(shares, l.draw)].Target
	l.out.steered = l.out.steered || steered(s)
	hdr := dns.RR_Header{Name: s.Name.String(), Rrtype: dns.TypeCNAME, Class: dns.ClassINET, Ttl: cmp.Or(l.records().Of(rota.TypeCNAME).TTL, s.TTL)}
	return &rrset{rrs: []dns.RR{&dns.CNAME{Hdr: hdr, Target: target.String()}}, target: target}
}

// rrset returns the records of a name and type, or nil. owner is the name as it appears in the answer section; empty:
// the records are for the additional section.
func (l *search) rrset(v *view, n rota.Name, t uint16, owner string) *rrset {
	if n == v.name && t == dns.TypeSOA {
		return &rrset{rrs: []dns.RR{l.currentSOA(v)}}
	}
	if t == dns.TypeDS && v.delegation(n) == n {
		return l.delegationSigners(v, n)
	}
	if n == v.name && slices.Contains(keyTypes, t) && immutable.Value(l.signed, n) != nil {
		return l.keySet(v, immutable.Value(l.signed, n), t)
	}
	if s := l.service(n); s != nil && replacedByService(s, t) {
		set := l.serviceRecords(v, s, t, owner)
		l.out.steered = l.out.steered || set != nil && steered(s)
		return set
	}
	if d := l.data.derivedAt(n); d != nil && d.rtype() == t {
		if d.address != nil {
			return d.address
		}
		return l.srvRecords(l.service(d.service), n)
	}
	if d := l.data.claimsAt(n); d != nil {
		if set := d.set(t); set != nil {
			return set
		}
	}
	if d := v.nodes[n]; d != nil {
		return d.set(t)
	}
	return nil
}

// serviceRecords returns the records of a service that has no CNAME record now, or nil.
func (l *search) serviceRecords(v *view, s *rota.Service, t uint16, owner string) *rrset {
	switch t {
	case dns.TypeA, dns.TypeAAAA:
		return l.serviceAddresses(v, s, t, owner)
	case dns.TypeHTTPS:
		records := l.records()
		if sticky(s) && l.signer(v) != nil && len(records.Addresses()) > 1 {
			records = records[:1] // with hints of both families, each pair of addresses would need a signature
		}
		if rr := httpsRecord(s, records); rr != nil {
			return &rrset{rrs: []dns.RR{rr}}
		}
	}
	return nil
}

// serviceAddresses selects the addresses of a service for this answer.
func (l *search) serviceAddresses(v *view, s *rota.Service, t uint16, owner string) *rrset {
	cs, policy := candidates(addressesOf(l.records().Of(rota.Type(t)), s.Name == v.name), s.Policy.Pick), s.Policy
	if z := l.signer(v); z != nil {
		policy.Answers = z.fit(s, rota.Type(t), l.clients.room())
	} else if len(cs) > 1 {
		policy.Answers = policy.FitInAnswer(rota.Type(t), l.otherOctets(s.Name, owner)+l.clients.room())
	}
	addrs := pick(cs, policy, l.draw)
	if len(addrs) == 0 {
		return nil
	}
	set := &rrset{rrs: make([]dns.RR, len(addrs))}
	for i, a := range addrs {
		set.rrs[i] = address(s.Name, s.TTL, a)
	}
	return set
}

// otherOctets returns how many bytes of an answer are not for the addresses of the service. For the additional
// section it returns the same as for a direct question, so that the RRset always has the same size.
func (l *search) otherOctets(service rota.Name, owner string) int {
	switch {
	case owner == "":
		return rota.AnswerOverhead(service)
	case len(l.out.answer) == 0:
		return rota.AnswerOverhead(l.asked.name)
	}
	// There are CNAME records before the addresses. The library knows the size of their compressed names.
	one := address(rota.Name(owner), 0, netip.IPv4Unspecified())
	m := dns.Msg{Compress: true, Question: []dns.Question{{Name: l.asked.asked}}, Answer: append(slices.Clip(l.out.answer), one)}
	return m.Len() + rota.MaxOPTSize - rota.AddressSize(rota.TypeA)
}

func address(n rota.Name, ttl uint32, a netip.Addr) dns.RR {
	hdr := dns.RR_Header{Name: n.String(), Class: dns.ClassINET, Ttl: ttl}
	if a.Is4() {
		hdr.Rrtype = dns.TypeA
		return &dns.A{Hdr: hdr, A: a.AsSlice()}
	}
	hdr.Rrtype = dns.TypeAAAA
	return &dns.AAAA{Hdr: hdr, AAAA: a.AsSlice()}
}

// answerAny answers a query for type ANY with a short record (RFC 8482 §4.2).
func (l *search) answerAny(m match) {
	if !l.isOwner(m.zone, m.source) {
		l.addNegative(m)
		return
	}
	hdr := dns.RR_Header{Name: m.owner, Rrtype: dns.TypeHINFO, Class: dns.ClassINET, Ttl: m.zone.soa.Minttl}
	l.add(m, []dns.RR{&dns.HINFO{Hdr: hdr, Cpu: "RFC8482"}})
}

// addNegative adds the SOA record, which says how long resolvers may remember that there are no records (RFC 2308 §3,
// §5).
func (l *search) addNegative(m match) {
	v := m.zone
	soa := negativeSOA(v)
	soa.Serial = l.serial(v)
	l.out.authority = append(l.out.authority, soa)
	if z := l.signer(v); z != nil {
		for _, rrsig := range z.sign(v.name, []dns.RR{l.currentSOA(v)}) {
			rrsig.Header().Ttl = soa.Hdr.Ttl
			l.out.authority = append(l.out.authority, rrsig)
		}
		l.deny(z, m, l.asked.qtype)
	}
}

func negativeSOA(v *view) *dns.SOA {
	soa := v.soa
	soa.Hdr.Ttl = min(soa.Hdr.Ttl, soa.Minttl)
	return &soa
}

// currentSOA returns the SOA record with the present serial.
func (l *search) currentSOA(v *view) *dns.SOA {
	soa := v.soa
	soa.Serial = l.serial(v)
	return &soa
}

func (l *search) serial(v *view) uint32 {
	l.out.varies = true
	return l.data.serialOf(v)
}

// addReferral adds the name servers of a delegated zone (RFC 1034 §4.3.2 step 3b), with their addresses if this zone
// has them.
func (l *search) addReferral(v *view, cut rota.Name) {
	set := v.nodes[cut].set(dns.TypeNS)
	// AA is about the first name in the answer (RFC 1035 §4.1.1), so a referral after a CNAME does not change it.
	l.out.aa = len(l.out.answer) > 0
	l.out.authority = append(l.out.authority, set.rrs...)
	if z := l.signer(v); z != nil { // RFC 4035 §3.1.4
		if ds := l.delegationSigners(v, cut); ds != nil {
			l.out.authority = slices.Concat(l.out.authority, ds.rrs, z.sign(cut, ds.rrs))
		} else {
			l.deny(z, exactMatch(v, cut), dns.TypeDS)
		}
	}
	for _, host := range set.hosts {
		before := len(l.out.additional)
		l.addresses(v, host, true)
		l.out.glue = l.out.glue || (host.In(cut) && len(l.out.additional) > before)
	}
}

// addresses adds the addresses of a host to the additional section. For hosts in other zones than v, it adds only
// authoritative ones. Below a delegation in v, it adds them only as glue for a referral.
func (l *search) addresses(v *view, host rota.Name, glue bool) {
	hv := l.view(host)
	if hv == nil || !l.enters(hv) {
		return
	}
	z := l.signer(hv)
	if hv.delegation(host) != "" {
		if !glue || hv != v {
			return
		}
		z = nil
	}
	if l.leavesOut(host) || l.alias(hv, host) != nil || hv.moved(host) != "" || l.withholds(hv, host, dns.TypeA) {
		return
	}
	for _, t := range []uint16{dns.TypeA, dns.TypeAAAA} {
		if set := l.rrset(hv, host, t, ""); set != nil {
			l.out.additional = append(appendOwned(l.out.additional, set.rrs, host.String()), l.signatures(z, exactMatch(hv, host), set.rrs)...)
		}
	}
}

// nameData is all that lookup reads besides the static records. liveNames computes it, and storedNames has its results from the last process.
type nameData interface {
	// As in state.State. Service may return a wildcard (see keepWildcard), so the others take the name of its result.
	Service(n rota.Name) *rota.Service
	Records(n rota.Name) selection.Records
	RecordsFor(n rota.Name, p rota.Place) selection.Records
	SpillsFor(n rota.Name, p rota.Place) []selection.Spilled

	exists(v *view, n rota.Name, service *rota.Service) bool // as in zoneIndex
	claimsAt(n rota.Name) *node
	derivedAt(n rota.Name) *derivedName
	srvData(s *rota.Service, n rota.Name, p rota.Place) []string
	serialOf(v *view) uint32
	answersOf(s *rota.Service) []selection.Records // for the clients of all places
	owners() []rota.Name                           // that have a service, claims or derived records; in any order, some twice
}

// names returns the data for a lookup.
func (c *zoneIndex) names(st *state.State) nameData {
	if c.stored != nil {
		return c.stored
	}
	return liveNames{c, st}
}

// liveNames is a State with its index.
type liveNames struct {
	*zoneIndex
	state *state.State
}

func (l liveNames) Service(n rota.Name) *rota.Service     { return l.state.Service(l.serviceName(n)) }
func (l liveNames) Records(n rota.Name) selection.Records { return l.state.Records(n) }

func (l liveNames) RecordsFor(n rota.Name, p rota.Place) selection.Records {
	return l.state.RecordsFor(n, p)
}

func (l liveNames) SpillsFor(n rota.Name, p rota.Place) []selection.Spilled {
	return l.state.SpillsFor(n, p)
}

func (l liveNames) claimsAt(n rota.Name) *node         { return immutable.Value(l.claims, n) }
func (l liveNames) derivedAt(n rota.Name) *derivedName { return immutable.Value(l.derived, n) }
func (l liveNames) serialOf(v *view) uint32            { return serial(v.minSerial, l.state.ZoneSerial(v.name)) }

func (l liveNames) srvData(s *rota.Service, n rota.Name, p rota.Place) []string {
	for _, set := range selection.DerivedRecords(s, l.RecordsFor(s.Name, p), l.state.SelectionFor(s.Name, p)) {
		if set.Name == n {
			return set.Data
		}
	}
	return nil
}

func (l liveNames) answersOf(s *rota.Service) (all []selection.Records) {
	if !placed(s) {
		return []selection.Records{l.Records(s.Name)}
	}
	for p := range l.state.Catalog().SiteMap().Places() {
		all = append(all, l.RecordsFor(s.Name, p))
		for _, to := range l.SpillsFor(s.Name, p) {
			all = append(all, to.Records)
		}
	}
	return all
}

func (l liveNames) owners() []rota.Name {
	names := namesIn(l.derived)
	for s := range l.state.ServiceList().All() {
		if serves(s) {
			names = append(names, s.Name)
		}
	}
	for n, claims := range immutable.All(l.claims) {
		if len(claims.sets) > 0 || serves(l.Service(n)) {
			names = append(names, n)
		}
	}
	return names
}
