package firststeps

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Server is a server that the user has named.
type Server struct {
	Host      rota.Name // empty: it was named by its address
	Addresses []netip.Addr
}

// addressesOf returns the addresses of servers, and notes their host names. It refuses an address that belongs to two
// of the servers in seen, unless both are that plain address: the file could not tell the two endpoints apart.
func (s *Service) addressesOf(servers []Server, seen map[netip.Addr]bool) ([]netip.Addr, error) {
	var out []netip.Addr
	for _, server := range servers {
		for _, a := range server.Addresses {
			if seen[a] && s.Hosts[a] != server.Host {
				host := cmp.Or(server.Host, s.Hosts[a])
				return nil, fmt.Errorf("%s has the address %s, which another --endpoint or --standby has too: name each server once", host.Short(), a)
			}
			if seen[a] = true; server.Host != "" {
				s.Hosts[a] = server.Host
			}
			out = append(out, a)
		}
	}
	return out, nil
}

func without(list, others []netip.Addr) (out []netip.Addr) {
	for _, a := range list {
		if !slices.Contains(others, a) && !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	return out
}

// SetEndpoints gives a service its main addresses and standbys. Without main ones, it takes the other addresses in the DNS. It returns what the user should know.
func (s *Service) SetEndpoints(inDNS []netip.Addr, mainServers, standbyServers []Server) (notes []string, err error) {
	s.Hosts = map[netip.Addr]rota.Name{}
	seen := map[netip.Addr]bool{}
	main, err := s.addressesOf(mainServers, seen)
	if err != nil {
		return nil, err
	}
	standbys, err := s.addressesOf(standbyServers, seen)
	if err != nil {
		return nil, err
	}
	if len(main) == 0 {
		main = inDNS
	}
	s.Addresses, s.Standbys = without(main, standbys), without(standbys, nil)
	switch {
	case len(main) == 0:
		return nil, fmt.Errorf("%s has no address in the DNS: name its servers with --endpoint ADDRESS", s.Name.Short())
	case len(s.Addresses) == 0:
		return nil, fmt.Errorf("%s would have only standbys: name its main server with --endpoint ADDRESS", s.Name.Short())
	}
	notes = append(s.familyNotes("IPv4", netip.Addr.Is6, inDNS), s.familyNotes("IPv6", netip.Addr.Is4, inDNS)...)
	if s.mayPanic() {
		notes = append(notes, "If most servers respond with errors, rota keeps some of them in the DNS. This protects the remaining servers from overload. See fail_open_below in the file.")
	}
	return notes, nil
}

// mayPanic reports whether less than half of an address family can be up.
func (s *Service) mayPanic() bool {
	v4 := len(slices.DeleteFunc(slices.Clone(s.Addresses), netip.Addr.Is6))
	return max(v4, len(s.Addresses)-v4) > 2
}

// familyNotes looks at one address family, because each fails over by itself.
func (s *Service) familyNotes(family string, isOther func(netip.Addr) bool, inDNS []netip.Addr) (notes []string) {
	only := func(list []netip.Addr) []netip.Addr { return slices.DeleteFunc(slices.Clone(list), isOther) }
	main, all := only(s.Addresses), only(slices.Concat(s.Addresses, s.Standbys))
	if left := without(only(inDNS), all); len(left) > 0 {
		text := "Clients will no longer be sent to %s."
		if len(all) == 0 {
			text = "rota does not manage %s, because no endpoint has " + family + ": add the servers' " + family + " addresses, or remove these records."
		}
		notes = append(notes, fmt.Sprintf(text, humanize.Names(humanize.Addresses(left), 8)))
	}
	switch {
	case len(main) == 0 && len(all) > 0:
		notes = append(notes, fmt.Sprintf("Only the standby has %s, so %[1]s clients never reach the main server. Use --endpoint to add the main server's address.", family))
	case len(all) == 1:
		notes = append(notes, fmt.Sprintf("With one %s address, there is no failover for %[1]s clients. Use --standby to add a second address.", family))
	}
	return notes
}
