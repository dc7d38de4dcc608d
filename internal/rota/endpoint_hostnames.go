package rota

import (
	"cmp"
	"net/netip"
	"slices"
)

// MaxResolved is how many addresses one host name may have.
const MaxResolved = 100

// ResolvedName has the addresses of a host name that endpoints are configured by.
type ResolvedName struct {
	Name      Name         `json:"name"`
	Addresses []netip.Addr `json:"addresses"` // sorted; at least one, unless the name is or was failing

	// Failing means that the name does not resolve while others do. Its addresses stay, but as an alias it is down, since clients must look it up themselves.
	Failing bool `json:"failing,omitempty"`
}

// ResolvedNames are the host names of endpoints that have addresses or are failing, sorted by name.
type ResolvedNames []ResolvedName

// AddressesOf returns the addresses that a host name has in the state, sorted; nil: it was never resolved. The slice must not be changed.
func (all ResolvedNames) AddressesOf(n Name) []netip.Addr { return all.Of(n).Addresses }

// Of returns what the state has of a host name.
func (all ResolvedNames) Of(n Name) ResolvedName {
	i, ok := slices.BinarySearchFunc(all, n, func(r ResolvedName, n Name) int { return cmp.Compare(r.Name, n) })
	if !ok {
		return ResolvedName{Name: n}
	}
	return all[i]
}

// AddressesFor returns the addresses of an endpoint that is configured by name. The slice must not be changed.
func (all ResolvedNames) AddressesFor(e *Endpoint) []netip.Addr {
	if e.OnlyMonitored() {
		return []netip.Addr{Placeholder(e.Name)}
	}
	return all.AddressesOf(e.Name)
}

// WithLookup returns an endpoint that is configured by name, with the conditions that follow from its lookups.
func (all ResolvedNames) WithLookup(e Endpoint) Endpoint {
	e.Conditions.NameFails = e.Alias && !e.OnlyMonitored() && all.Of(e.Name).Failing
	return e
}

// Unresolved returns the host names of a service that were never resolved.
func (all ResolvedNames) Unresolved(v *Service) []Name {
	return slices.DeleteFunc(v.HostNames(), func(n Name) bool { return all.AddressesOf(n) != nil })
}
