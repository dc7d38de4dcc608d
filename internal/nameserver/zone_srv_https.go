package nameserver

import (
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// derivedName is a name of a service with SRV records: it has these, or is one of their targets.
type derivedName struct {
	service rota.Name
	address *rrset // of a target; nil: the name has the SRV records, which lookup reads from the State
}

func (d *derivedName) rtype() uint16 {
	if d.address == nil {
		return dns.TypeSRV
	}
	return d.address.rrs[0].Header().Rrtype
}

// derive replaces the derived names of the service n, which is s or nil. It returns the names whose answers may have changed.
func (c *zoneIndex) derive(st *state.State, n rota.Name, s *rota.Service) (changed []rota.Name) {
	before, next := immutable.Value(c.derivedBy, n), []rota.Name(nil)
	if serves(s) && s.Records != nil && len(s.Records.SRV) > 0 {
		n = copied(n)
		for _, set := range selection.DerivedRecords(s, st.RecordsFor(n, rota.DefaultPlace), st.SelectionFor(n, rota.DefaultPlace)) {
			if _, err := rota.ParseName(set.Name.String()); err != nil || set.Name == n || c.view(set.Name) == nil { // the error: it is too long
				continue
			}
			next = append(next, set.Name)
			changed = append(changed, c.putDerived(n, set)...)
		}
	}
	slices.Sort(next)
	for _, gone := range before {
		_, stays := slices.BinarySearch(next, gone)
		if !stays && immutable.Value(c.derived, gone).service == n { // or another service has taken the name
			c.derived = immutable.Without(c.derived, gone)
			changed = append(changed, c.changeName(gone, -1)...)
		}
	}
	if next != nil {
		c.derivedBy = immutable.With(c.derivedBy, n, slices.Compact(next))
	} else if before != nil {
		c.derivedBy = immutable.Without(c.derivedBy, n)
	}
	return changed
}

// putDerived adds or replaces the name of one RRset. It returns the same as derive.
func (c *zoneIndex) putDerived(service rota.Name, set rota.RRset) (changed []rota.Name) {
	was, d := immutable.Value(c.derived, set.Name), &derivedName{service: service}
	if set.Type != rota.TypeSRV {
		if was != nil && was.address.rrs[0].Header().Ttl == set.TTL { // a target has its address in its name
			return nil
		}
		d.address = new(claimed(set))
	}
	c.derived = immutable.With(c.derived, set.Name, d)
	if was == nil {
		return c.changeName(set.Name, 1)
	}
	return []rota.Name{set.Name}
}

// srvRecords returns the SRV records with the name n. They depend on the place of the client but not on its network, because it chooses by itself.
func (l *search) srvRecords(s *rota.Service, n rota.Name) *rrset {
	place := rota.DefaultPlace
	if placed(s) {
		place, l.out.steered = l.client.place(l.clients.places), true
	}
	out := &rrset{}
	for _, data := range l.data.srvData(s, n, place) {
		out.add(parseSRV(dns.RR_Header{Name: n.String(), Rrtype: dns.TypeSRV, Class: dns.ClassINET, Ttl: s.TTL}, data))
	}
	return out
}

// parseSRV reads the data that rota.Service.Derived writes. The library's parser of zone files is too slow for a query.
func parseSRV(hdr dns.RR_Header, data string) dns.RR {
	var numbers [3]uint16
	for i := range numbers {
		var text string
		text, data, _ = strings.Cut(data, " ")
		n, _ := strconv.ParseUint(text, 10, 16)
		numbers[i] = uint16(n)
	}
	return &dns.SRV{Hdr: hdr, Priority: numbers[0], Weight: numbers[1], Port: numbers[2], Target: data}
}

func hasHTTPS(s *rota.Service) bool { return s.Records != nil && s.Records.HTTPS != nil }

// httpsRecord returns the HTTPS record of a service for a client that gets these records, or nil.
func httpsRecord(s *rota.Service, records selection.Records) dns.RR {
	rr, err := dns.NewRR(". HTTPS " + s.Records.HTTPS.Data(records.Addresses()))
	if err != nil {
		return nil // the configuration refuses such protocols
	}
	rr.Header().Name, rr.Header().Ttl = s.Name.String(), s.TTL
	return rr
}
