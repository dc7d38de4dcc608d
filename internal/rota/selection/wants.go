package selection

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Want is what a publisher has to do with one RRset: make it equal to Set (without data: delete it), or if Drop is set, only remove these
// records.
type Want struct {
	Service rota.Name // or the name of the RRset, if it has no service
	Zone    rota.Name // as configured; empty: the publisher finds it
	Set     rota.RRset
	Drop    []string
	Empty   Empty // whether the RRset may lose all records

	// Unproven means that no endpoint of the RRset was ever up. The publisher writes such a set only if the name has no address and no CNAME.
	Unproven bool

	// Derived means that the RRset is one of the DerivedRecords of the service. Its name is in the zone of the service.
	Derived bool
}

// Drops reports whether Drop means a record. A DNS that is behind may have other hints in an HTTPS record, and other endpoints in SRV records.
func (w Want) Drops(data string) bool {
	switch w.Set.Type {
	case rota.TypeHTTPS:
		data = withoutHints(data)
	case rota.TypeSRV:
		target := TargetOfSRV(data)
		return isSRVTarget(w.Service, target) || slices.ContainsFunc(w.Drop, func(d string) bool { return TargetOfSRV(d) == target })
	}
	return slices.Contains(w.Drop, data)
}

// WithinLimit returns the records that other name servers get. Without weights they cannot follow a shift below 100 %.
func (s RecordSet) WithinLimit(p rota.Policy) []RR {
	s = s.OfSide(SideRest)
	out := immutable.WithoutFunc(s.RRs, func(rr RR) bool { return rr.overLimit })
	for _, rr := range s.RRs { // in a panic the limit may have chosen aliases, which do not answer
		if rr.overLimit && s.Type != rota.TypeCNAME && len(out) < p.MaxInAnswer() {
			out = append(out, rr)
		}
	}
	return out
}

// DerivedWants returns the DerivedRecords for those of the records that other name servers get.
func DerivedWants(v *rota.Service, records Records, sel *Selection) []Want {
	serves := func(b Basis) bool {
		return slices.ContainsFunc(records, func(s RecordSet) bool { return s.Basis == b && len(s.RRs) > 0 })
	}
	proven := serves(BasisProven)
	if !proven && !serves(BasisNeverUp) && serves(BasisWarmup) {
		return nil
	}
	var all, limited Records // SRV has all addresses, and the hints have those of the name
	for _, set := range records {
		if set.Basis == BasisWarmup || set.Basis == BasisNeverUp && proven {
			continue
		}
		part := set
		if part.RRs = set.WithinLimit(v.Policy); set.Type == rota.TypeCNAME {
			set = part
		}
		all, limited = append(all, set), append(limited, part)
	}
	var out []Want
	for _, set := range DerivedRecords(v, all, sel) {
		if set.Type == rota.TypeHTTPS && len(set.Data) > 0 {
			set.Data = []string{v.Records.HTTPS.Data(limited.Addresses())}
		}
		out = append(out, Want{Service: v.Name, Zone: v.Zone, Set: set, Unproven: !proven && serves(BasisNeverUp), Derived: true})
	}
	return out
}
