package publish

import (
	"maps"
	"slices"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// A protected RRset that has the wanted records causes no error until the outage. So rota compares the protections of a
// zone with what the failovers of each service can do. A protection that no failover would meet is not reported.

// addProtected returns the refusals, with those added that follow from the protections of a zone.
func (d desire) addProtected(
	refusals map[rota.Name]*provider.Reason, zone rota.Name, p provider.Protections,
) map[rota.Name]*provider.Reason {
	if len(p.NoChange) == 0 && p.NoDeletion == nil {
		return refusals
	}
	out := map[rota.Name]*provider.Reason{}
	for wants := range byService(d.wants) {
		v := d.state.Service(wants[0].Service)
		if v == nil { // Registered hosts and leftovers have no failover.
			continue
		}
		if r := protectionInTheWay(v, wants, zone, p); r != nil {
			out[v.Name] = r
		}
	}
	maps.Copy(out, refusals)
	return out
}

// protectionInTheWay returns why the DNS would refuse a failover of the service, or nil.
func protectionInTheWay(v *rota.Service, wants []selection.Want, zone rota.Name, p provider.Protections) *provider.Reason {
	for _, k := range keysOfFailovers(v, wants, zone) {
		if r := p.NoChange[k]; r != nil {
			return r
		}
	}
	mayLoseRRset := slices.ContainsFunc(rota.AnswerTypes, func(t rota.Type) bool { return failoverMayDelete(v, t) })
	if p.NoDeletion == nil || !mayLoseRRset {
		return nil
	}
	reason := *p.NoDeletion
	reason.Name = v.Name
	return &reason
}

// keysOfFailovers returns the RRsets that the failovers of a service can change.
func keysOfFailovers(v *rota.Service, wants []selection.Want, zone rota.Name) (keys []rota.Key) {
	for _, t := range rota.AnswerTypes {
		if countCandidates(v, t) > 1 || failoverMayDelete(v, t) {
			keys = append(keys, rota.Key{Name: v.Name, Type: t})
		}
	}
	if len(keys) == 0 {
		return nil
	}
	hasHints := v.Records != nil && v.Records.HTTPS != nil && v.Records.HTTPS.Hints
	for _, w := range wants {
		followsAddresses := w.Set.Type == rota.TypeSRV || w.Set.Type == rota.TypeHTTPS && hasHints
		if followsAddresses {
			keys = append(keys, w.Set.Key())
		}
	}
	return append(keys, provider.FenceKey(zone)) // Every write changes the fence.
}

// failoverMayDelete reports whether a change of health can leave the service without records of a type that it had.
func failoverMayDelete(v *rota.Service, t rota.Type) bool {
	hasIPv4 := countCandidates(v, rota.TypeA) > 0
	hasIPv6 := countCandidates(v, rota.TypeAAAA) > 0
	hasCNAME := countCandidates(v, rota.TypeCNAME) > 0
	switch {
	case countCandidates(v, t) == 0:
		return false
	case v.Safety.OnAllDown == rota.OnAllDownNone:
		return true
	case hasCNAME && (hasIPv4 || hasIPv6): // The CNAME and the addresses replace each other.
		return true
	case t == rota.TypeAAAA && hasIPv4 && v.Safety.LeavesOutDeadIPv6():
		return true
	}
	return t != rota.TypeCNAME && v.Policy.Failback.TakesPerson() && lastStandbyLacks(v, t)
}

// countCandidates returns how many different records of a type the configuration allows at the name of a service.
func countCandidates(v *rota.Service, t rota.Type) (n int) {
	if t == rota.TypeCNAME {
		return len(CNAMETargets(v))
	}
	for i := range v.Endpoints {
		if givesAddress(&v.Endpoints[i], t) {
			n++
		}
	}
	return n
}

// lastStandbyLacks reports whether no endpoint of the worst priority has an address of the type.
func lastStandbyLacks(v *rota.Service, t rota.Type) bool {
	var worst, worstOfType uint16
	for i := range v.Endpoints {
		e := &v.Endpoints[i]
		worst = max(worst, e.Priority)
		if givesAddress(e, t) {
			worstOfType = max(worstOfType, e.Priority)
		}
	}
	return worstOfType < worst
}

func givesAddress(e *rota.Endpoint, t rota.Type) bool {
	return !e.Alias && rota.AddressType(e.Address) == t
}
