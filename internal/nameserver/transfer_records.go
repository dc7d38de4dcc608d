package nameserver

import (
	"slices"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// zoneVersion is a zone as secondaries get it. It follows from a State alone, so all nodes have the same for a serial; but see dependsOnNode.
type zoneVersion struct {
	source *source
	view   *view
	signed *signedZone // nil: unsigned
	soa    *dns.SOA
}

// committed returns the source without what this node has decided alone, and then without prepared answers. A serial names the same records on all nodes.
func (s *source) committed() *source {
	if !s.state.IsLocal() {
		return s
	}
	st := s.state.Committed()
	index, changed, selected := s.index.update(s.state, st)
	index.followNames(s.index, st, append(changed, selected...))
	return &source{index: index, state: st}
}

// version returns a zone of a source, or why it must not be transferred.
func (s *source) version(zone rota.Name) (zoneVersion, *refusal) {
	v, signed := s.index.views[zone], immutable.Value(s.index.signed, zone)
	inState, _ := s.state.Revision().Zones().Zone(zone)
	var why string
	switch apex := s.state.Service(zone); {
	case v == nil || v.minSerial != 0 || !inState.Transferred || inState.Hash != v.source.Hash:
		why = "the cluster has not stored the zone with transfer: upgrade all nodes, and give them the same zone in their files"
	case s.state.Revision().Signed().Zone(zone).HoldsTransfers():
		why = "resolvers may expect a DNSSEC key that rota lacks: see `rota dnssec status`"
	case signed != nil && (signed.keyless || signed.partial):
		why = "this node lacks a private key of the zone"
	case signed != nil && signed.days != (dnssec.SigningDays{From: signed.of.Day, To: signed.of.Day}):
		why = "this node renews signatures by its own clock: the cluster has no leader, or a clock is wrong"
	case serves(apex) && apex.Unresolved():
		why = "the name of the zone would have no addresses, because the host names of its endpoints are not resolved"
	default:
		return zoneVersion{s, v, signed, s.index.reader(s.index.names(s.state)).currentSOA(v)}, nil
	}
	return zoneVersion{}, &refusal{dns.RcodeServerFailure, why}
}

// all yields the records of an AXFR.
func (z zoneVersion) all(yield func(dns.RR) bool) {
	for _, n := range z.source.zoneNames(z.view) {
		for _, rr := range slices.Concat(z.source.rrsets(z.view, n)...) {
			if !yield(rr) {
				return
			}
		}
	}
	yield(z.soa)
}

// zoneNames returns the names for which rrsets may have records, in canonical order.
func (s *source) zoneNames(v *view) (names []rota.Name) {
	for _, n := range s.index.sortedOwners(s.index.names(s.state), []*view{v})[v] {
		names = append(names, n.name)
	}
	return names
}

// rrsets returns all records of a name for a secondary, with the SOA record first. In a signed zone, which must not be keyless, the RRSIG records of each
// RRset follow it.
func (s *source) rrsets(v *view, n rota.Name) (sets [][]dns.RR) {
	for _, set := range s.zoneSets(v, n) {
		if sets = append(sets, set.rrs); set.signer != nil {
			sets = append(sets, set.signer.sign(n, set.rrs))
		}
	}
	return sets
}

// zoneSet is an RRset for a secondary.
type zoneSet struct {
	rrs    []dns.RR
	signer *zoneSigner // nil: it has no signatures
}

// zoneSets is rrsets before signing.
func (s *source) zoneSets(v *view, n rota.Name) (sets []zoneSet) {
	l, z := s.index.reader(fixedNames{liveNames{s.index, s.state}}), immutable.Value(s.index.signed, v.name)
	cut := v.delegation(n)
	add := func(set *rrset, authoritative bool) {
		if set == nil {
			return
		}
		if sets = append(sets, zoneSet{rrs: appendOwned(nil, set.rrs, n.String())}); z != nil && authoritative {
			sets[len(sets)-1].signer = z.zoneSigner
		}
	}
	if n == v.name {
		add(l.rrset(v, n, dns.TypeSOA, ""), true)
	}
	if l.isOwner(v, n) && !v.occludes(n) {
		for _, t := range l.types(v, n) {
			switch t {
			case dns.TypeSOA:
			case dns.TypeCNAME:
				add(l.alias(v, n), true)
			default:
				add(l.rrset(v, n, t, ""), cut == "" || t == dns.TypeDS)
			}
		}
		if z != nil {
			add(&rrset{rrs: []dns.RR{l.nsec(exactMatch(v, n))}}, true)
		}
	}
	if glue := v.nodes[n]; glue != nil && cut != "" && v.moved(n) == "" {
		add(glue.set(dns.TypeA), false)
		add(glue.set(dns.TypeAAAA), false)
	}
	return sets
}

// fixedNames is the nameData of a secondary: each service has one answer, for all clients.
type fixedNames struct{ liveNames }

func (f fixedNames) Service(n rota.Name) *rota.Service {
	s := f.liveNames.Service(n)
	if s == nil {
		return nil
	}
	return &rota.Service{Name: s.Name, TTL: s.TTL, Publish: s.Publish, Records: s.Records, Policy: rota.Policy{Pick: rota.PickRotate, Answers: rota.MaxAnswer}}
}

func (f fixedNames) Records(n rota.Name) selection.Records {
	return f.state.FixedRecords(n, f.views[n] != nil)
}

func (f fixedNames) answersOf(s *rota.Service) []selection.Records {
	return []selection.Records{f.Records(s.Name)}
}

func (f fixedNames) srvData(s *rota.Service, n rota.Name, p rota.Place) []string {
	return f.liveNames.srvData(f.liveNames.Service(s.Name), n, p)
}
