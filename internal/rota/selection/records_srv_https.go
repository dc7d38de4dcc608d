package selection

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// TargetOfSRV returns the target in the data of an SRV record.
func TargetOfSRV(data string) rota.Name { return rota.Name(data[strings.LastIndexByte(data, ' ')+1:]) }

// isSRVTarget reports whether a service may have this target with some endpoints.
func isSRVTarget(service, target rota.Name) bool {
	label, _, _ := strings.Cut(string(target), ".")
	for _, separator := range []string{".", ":"} {
		if a, err := netip.ParseAddr(strings.ReplaceAll(label, "-", separator)); err == nil {
			return target == rota.SRVTarget(service, a)
		}
	}
	return target == service || target == "."
}

// withoutHints returns the data of an HTTPS record without addresses.
func withoutHints(data string) string {
	return strings.Join(slices.DeleteFunc(strings.Fields(data), func(f string) bool {
		return strings.HasPrefix(f, "ipv4hint=") || strings.HasPrefix(f, "ipv6hint=")
	}), " ")
}

// DerivedRecords returns the RRsets that follow from the records and the selection of one place: HTTPS, then SRV, then the targets of SRV.
func DerivedRecords(v *rota.Service, records Records, sel *Selection) []rota.RRset {
	if v.Records == nil {
		return nil
	}
	var out []rota.RRset
	if https := v.Records.HTTPS; https != nil {
		set := rota.RRset{Name: v.Name, Type: rota.TypeHTTPS, TTL: v.TTL}
		if records.Alias() == "" {
			set.Data = []string{https.Data(records.Addresses())}
		}
		out = append(out, set)
	}
	if !v.HasSRVNames() || sel == nil {
		return out
	}
	for _, r := range v.Records.SRV {
		set := rota.RRset{Name: r.Owner(v.Name), Type: rota.TypeSRV, TTL: v.TTL}
		for _, e := range srvEntries(v, r, records, sel) {
			set.Data = append(set.Data, fmt.Sprintf("%d %d %d %s", e.priority, e.weight, r.Port, e.target))
		}
		out = append(out, set.Normalized())
	}
	return append(out, v.SRVTargets()...)
}

// srvEntry is an SRV record without its port.
type srvEntry struct {
	priority uint16
	weight   uint64
	target   rota.Name
}

// srvEntries lists the endpoints that serve, and those that are up with a worse priority or weight 0. One that is up with a better priority is missing,
// because clients would prefer it. A host is listed once, by its IPv4 addresses if it has any: many vantages and clients lack IPv6.
func srvEntries(v *rota.Service, r rota.SRVRecord, records Records, sel *Selection) []srvEntry {
	switch {
	case records.Alias() != "":
		return []srvEntry{{target: records.OfSide(SideRest).Alias()}}
	case len(sel.Replaced()) > 0, len(v.Endpoints) == 0: // these addresses have no names of their own
		return []srvEntry{{target: v.Name}}
	}
	var out []srvEntry
	endpoints, hasIPv4, listed := v.Indexed().ByAddress, map[rota.Name]bool{}, map[rota.Name]bool{}
	unit, most := uint64(100), uint64(0) // weights count in hundredths
	for _, t := range rota.AddressTypes {
		serving, inUse := srvWeights(v, records.Of(t)), sel.Family(t).priorityBeforeShift()
		for _, m := range sel.Answered(t).Candidates {
			weight, serves := serving[m.Address]
			standsBy := m.Cause == CauseLowerPriority || m.Cause == CauseFartherSite || m.Cause == CauseNoWeight
			if sel.Family(t).Mode != ModeNormal { // no step has dropped it for its health
				standsBy = standsBy && m.Health == rota.Up
			}
			target := r.Target(v.Name, cmp.Or(endpoints.Find(m.Address), &rota.Endpoint{Address: m.Address}))
			if t == rota.TypeA {
				hasIPv4[target] = true
			}
			if !serves && !standsBy || m.IsAlias() || listed[target] || t == rota.TypeAAAA && hasIPv4[target] && len(records.Of(rota.TypeA).RRs) > 0 {
				continue
			}
			listed[target] = true
			if weight = cmp.Or(weight, m.Counts()); weight%100 != 0 {
				unit = 1
			}
			if m.Shift != 0 { // clients use the weights only within a priority
				m.Priority = inUse
			}
			out, most = append(out, srvEntry{m.Priority, weight, target}), max(most, weight)
		}
	}
	if len(out) == 0 {
		return []srvEntry{{target: "."}} // the service is not available (RFC 2782)
	}
	unit = max(unit, (most+math.MaxUint16-1)/math.MaxUint16)
	for i := range out {
		out[i].weight = (out[i].weight + unit - 1) / unit
	}
	slices.SortStableFunc(out, func(a, b srvEntry) int { return cmp.Compare(a.priority, b.priority) })
	return out[:min(len(out), rota.MaxAnswer)]
}

// srvWeights returns the weights of the addresses that serve, in hundredths.
func srvWeights(v *rota.Service, set RecordSet) map[netip.Addr]uint64 {
	const perPercent = 100 * 100
	rrs := set.RRs
	if set.ShiftPercent() > 0 {
		rrs = set.Apportioned(perPercent, v.Policy.Pick)
	}
	out := map[netip.Addr]uint64{}
	for _, rr := range rrs {
		out[rr.Address] = rr.Weight
	}
	return out
}

// priorityBeforeShift returns the best priority from which a shift takes clients.
func (p *FamilyPick) priorityBeforeShift() uint16 {
	best := uint16(math.MaxUint16)
	for i := range p.Candidates {
		if m := &p.Candidates[i]; m.Serves() && m.Shift == 0 || m.Cause == CauseShiftedAway {
			best = min(best, m.Priority)
		}
	}
	return best
}
