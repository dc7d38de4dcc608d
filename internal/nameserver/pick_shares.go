package nameserver

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// RecordShare is a record with the share of clients that use it.
type RecordShare struct {
	selection.RR
	First    float64 // if resolvers keep the order of an answer
	Shuffled float64 // if they do not
}

// Shares returns the records of a type that a service's answers can have.
func Shares(s *rota.Service, records selection.Records, t rota.Type) []RecordShare {
	if records.ShiftPercent() > 0 {
		return sharesOfSides(s, records, t)
	}
	if t == rota.TypeCNAME {
		return sharesOf(aliasesOf(s.Zone, s, records), 1)
	}
	cs := candidates(addressesOf(records.Of(t), s.Name == s.Zone), s.Policy.Pick)
	preferred := slices.DeleteFunc(slices.Clone(cs), func(c candidate) bool { return c.last })
	if sticky(s) || s.Policy.Answers > 0 && s.Policy.Answers <= len(preferred) {
		cs = preferred
	}
	rrs, byWeight := make([]selection.RR, len(cs)), len(cs) > 1 && weighted(cs, s.Policy.Pick)
	for i, c := range cs {
		if rrs[i] = (selection.RR{Address: c.addr, Weight: 1}); byWeight {
			rrs[i].Weight = c.weight
		}
	}
	switch {
	case !sticky(s):
		return sharesOf(rrs, min(s.Policy.MaxInAnswer(), len(rrs)))
	case t == rota.TypeAAAA:
		return followIPv4(sharesOf(rrs, 1), Shares(s, records, rota.TypeA), records)
	}
	return sharesOf(rrs, 1)
}

// followIPv4 corrects the shares of sticky IPv6 addresses: selection.Stick chooses among those at the site of the client's IPv4 address, if it has any.
func followIPv4(v6, v4 []RecordShare, records selection.Records) []RecordShare {
	siteOf := map[netip.Addr]uint16{}
	for _, rr := range slices.Concat(records.Of(rota.TypeA).RRs, records.Of(rota.TypeAAAA).RRs) {
		siteOf[rr.Address] = rr.Site
	}
	weights, clients, anySite := map[uint16]float64{}, map[uint16]float64{}, 1.0
	for _, s := range v6 {
		weights[siteOf[s.Address]] += s.First
	}
	for _, s := range v4 {
		if site := siteOf[s.Address]; site != 0 && weights[site] > 0 {
			clients[site] += s.First
			anySite -= s.First
		}
	}
	const rounding = 1e-9
	if anySite < rounding {
		anySite = 0
	}
	for i, s := range v6 {
		site := siteOf[s.Address]
		v6[i].First = s.First * (anySite + clients[site]/cmp.Or(weights[site], 1))
		v6[i].Shuffled = v6[i].First
	}
	return slices.DeleteFunc(v6, func(s RecordShare) bool { return s.First == 0 })
}

// sharesOf returns the shares in answers with k records, which are drawn as in drawMembers.
func sharesOf(rrs []selection.RR, k int) []RecordShare {
	out, sum := make([]RecordShare, len(rrs)), uint64(0)
	for i, rr := range rrs {
		out[i].RR, sum = rr, sum+rr.Weight
	}
	part := func(weight, of uint64, among int) float64 {
		if of == 0 {
			return 1 / float64(among)
		}
		return float64(weight) / float64(of)
	}
	slices.SortStableFunc(out, func(a, b RecordShare) int { return cmp.Compare(b.Weight, a.Weight) })
	places, rest, among := k, sum, len(out) // without the records that are in each answer
	for i := range out {
		s := &out[i]
		inAnswer := min(1, float64(places)*part(s.Weight, rest, among))
		if s.First, s.Shuffled = part(s.Weight, sum, len(out)), inAnswer/float64(k); inAnswer == 1 {
			places, rest, among = places-1, rest-s.Weight, among-1
		}
	}
	return out
}
