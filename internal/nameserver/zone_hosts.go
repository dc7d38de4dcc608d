package nameserver

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// claim sets the records that registered hosts have for one name. It reports whether there are any for this server.
func (c *zoneIndex) claim(st *state.State, of []state.Claim) bool {
	name := of[0].Set.Name
	v := c.view(name)
	if v == nil {
		return false
	}
	records := &node{}
	for i := range of {
		if !slices.Contains(of[i].Publish, rota.Embedded) {
			continue
		}
		if set, others := v.pointer(of[i].Set, st.SpecWithoutServices().Registers); others {
			c.hidden = immutable.With(c.hidden, name, &of[i])
		} else {
			records.sets = append(records.sets, claimed(set))
		}
	}
	if len(records.sets) == 0 {
		return false
	}
	c.claims = immutable.With(c.claims, name, records)
	return true
}

// pointer returns the PTR record for a registered host if the zone has a static one with the same name. others is
// true if only the static one is used, because its target is not the name of a host.
func (v *view) pointer(s rota.RRset, templates []rota.RegisterTemplate) (next rota.RRset, others bool) {
	d := v.nodes[s.Name]
	if s.Type != rota.TypePTR || d == nil || d.set(dns.TypePTR) == nil {
		return s, false
	}
	var have []string
	for _, rr := range d.set(dns.TypePTR).rrs {
		have = append(have, dns.CanonicalName(rr.(*dns.PTR).Ptr))
	}
	data, stay := rota.MergePointers(templates, have, s.Data)
	if len(stay) == len(data) {
		return s, true
	}
	s.Data = data
	return s, false
}

// claimed returns the records of registered hosts, or of the target of an SRV record.
func claimed(s rota.RRset) rrset {
	set := rrset{}
	for _, d := range s.Data {
		if s.Type == rota.TypePTR {
			hdr := dns.RR_Header{Name: s.Name.String(), Rrtype: dns.TypePTR, Class: dns.ClassINET, Ttl: s.TTL}
			set.rrs = append(set.rrs, &dns.PTR{Hdr: hdr, Ptr: d})
		} else if a, err := netip.ParseAddr(d); err == nil {
			set.rrs = append(set.rrs, address(s.Name, s.TTL, a))
		}
	}
	return set
}

// StaticPointerStays reports whether a static PTR record is used instead of the one of a registered host.
func (s *Server) StaticPointerStays(pointer rota.Name) bool {
	return immutable.Value(s.source.Load().index.hidden, pointer) != nil
}

// byName yields the claims of each name. They are sorted by name.
func byName(all []state.Claim) func(func([]state.Claim) bool) {
	return func(yield func([]state.Claim) bool) {
		for len(all) > 0 {
			n := 1
			for n < len(all) && all[n].Set.Name == all[0].Set.Name {
				n++
			}
			if !yield(all[:n]) {
				return
			}
			all = all[n:]
		}
	}
}

func claimsOf(all []state.Claim, n rota.Name) []state.Claim {
	first, _ := slices.BinarySearchFunc(all, n, func(c state.Claim, n rota.Name) int { return cmp.Compare(c.Set.Name, n) })
	last := first
	for last < len(all) && all[last].Set.Name == n {
		last++
	}
	return all[first:last]
}

// changedClaims returns the names of which the records of hosts differ.
func changedClaims(prev, next []state.Claim) map[rota.Name]bool {
	out := map[rota.Name]bool{}
	if sameList(prev, next) {
		return out
	}
	for i, j := 0, 0; i < len(prev) || j < len(next); {
		order := 0
		switch {
		case i == len(prev):
			order = 1
		case j == len(next):
			order = -1
		default:
			order = cmp.Or(cmp.Compare(prev[i].Set.Name, next[j].Set.Name), cmp.Compare(prev[i].Set.Type, next[j].Set.Type))
		}
		switch {
		case order < 0:
			out[prev[i].Set.Name] = true
			i++
		case order > 0:
			out[next[j].Set.Name] = true
			j++
		default:
			a, b := &prev[i], &next[j]
			if a.Set.TTL != b.Set.TTL || !slices.Equal(a.Set.Data, b.Set.Data) || !slices.Equal(a.Publish, b.Publish) {
				out[a.Set.Name] = true
			}
			i, j = i+1, j+1
		}
	}
	return out
}
