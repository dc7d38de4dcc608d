package rota

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// DerivedRecords says which records a service has beside its addresses.
type DerivedRecords struct {
	HTTPS *HTTPSRecord `json:"https,omitempty"`
	SRV   []SRVRecord  `json:"srv,omitempty"`
}

// HTTPSRecord is a record of type HTTPS (RFC 9460) at the name of a service, with priority 1 and the target ".".
type HTTPSRecord struct {
	ALPN  []string `json:"alpn,omitempty"`
	Port  uint16   `json:"port,omitempty"`  // 0: the record has none
	Hints bool     `json:"hints,omitempty"` // it has the addresses that the client gets
}

// SRVRecord is an RRset of type SRV (RFC 2782) with the endpoints of a service.
type SRVRecord struct {
	Name string `json:"name"` // labels before the name of the service, in lower case, such as _sip._tcp
	Port uint16 `json:"port"`

	Domain  Name `json:"domain,omitempty"`   // follows Name instead of the name of the service
	ToHosts bool `json:"to_hosts,omitempty"` // the targets are the host names of the endpoints that have one
}

// Owner returns the name of the RRset.
func (r SRVRecord) Owner(service Name) Name { return Name(r.Name) + "." + cmp.Or(r.Domain, service) }

// NamesHost reports whether the target for an endpoint is its host name.
func (r SRVRecord) NamesHost(e *Endpoint) bool { return r.ToHosts && e.Name != "" }

// Target returns the target for an endpoint of a service.
func (r SRVRecord) Target(service Name, e *Endpoint) Name {
	if r.NamesHost(e) {
		return e.Name
	}
	return SRVTarget(service, e.Address)
}

// HasSRVDomain reports whether some SRV records have a Domain. r may be nil.
func (r *DerivedRecords) HasSRVDomain() bool {
	return r != nil && slices.ContainsFunc(r.SRV, func(x SRVRecord) bool { return x.Domain != "" })
}

// SRVTarget returns the name that has only one address of a service. IPv6 is written in full, so that no label begins or ends with a hyphen.
func SRVTarget(service Name, a netip.Addr) Name {
	return Name(hyphens.Replace(a.StringExpanded())) + "." + service
}

var hyphens = strings.NewReplacer(".", "-", ":", "-")

// HasSRV reports whether there are SRV records. r may be nil.
func (r *DerivedRecords) HasSRV() bool { return r != nil && len(r.SRV) > 0 }

// HasSRVNames reports whether a service has SRV records and can have their names. The name of a discovered one may be a wildcard, or too long.
func (v *Service) HasSRVNames() bool {
	return v.Records.HasSRV() && !strings.HasPrefix(string(v.Name), "*.") &&
		!slices.ContainsFunc(v.Records.SRV, func(r SRVRecord) bool { return r.Owner(v.Name).octets() > maxName }) &&
		!slices.ContainsFunc(v.Endpoints, func(e Endpoint) bool {
			return !e.Alias && SRVTarget(v.Name, e.Address.WithZone("")).octets() > maxName
		})
}

// SRVTargets returns the address records of the targets. They stay while their endpoints are down, because clients have the SRV records in their caches.
func (v *Service) SRVTargets() []RRset {
	var out []RRset
	for _, e := range v.Endpoints {
		if e.Address.Zone() == "" && !e.Alias && slices.ContainsFunc(v.Records.SRV, func(r SRVRecord) bool { return !r.NamesHost(&e) }) {
			out = append(out, RRset{Name: SRVTarget(v.Name, e.Address), Type: AddressType(e.Address), TTL: v.TTL, Data: []string{e.Address.String()}})
		}
	}
	return out
}

// DerivedNames returns the names of the SRV records of the service, and of those targets that rota makes.
func (v *Service) DerivedNames() []Name {
	if !v.HasSRVNames() {
		return nil
	}
	var out []Name
	for _, r := range v.Records.SRV {
		out = append(out, r.Owner(v.Name))
	}
	for _, set := range v.SRVTargets() {
		out = append(out, set.Name)
	}
	return out
}

// Data returns the data of the record for a client that gets these addresses.
func (r *HTTPSRecord) Data(addresses []netip.Addr) string {
	text := "1 ."
	if len(r.ALPN) > 0 {
		text += " alpn=" + strings.Join(r.ALPN, ",")
	}
	if r.Port != 0 {
		text += fmt.Sprint(" port=", r.Port)
	}
	if !r.Hints {
		return text
	}
	addresses = slices.SortedFunc(slices.Values(addresses), netip.Addr.Compare)
	for _, t := range AddressTypes {
		var hints []string
		for _, a := range addresses {
			if AddressType(a) == t && len(hints) < MaxAnswer {
				hints = append(hints, a.String())
			}
		}
		if len(hints) > 0 {
			text += " " + strings.ToLower(FamilyName(t)) + "hint=" + strings.Join(hints, ",")
		}
	}
	return text
}
