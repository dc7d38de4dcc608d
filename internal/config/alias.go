package config

import (
	"errors"
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// parseAlias reads the name that the CNAME of an endpoint points to.
func parseAlias(s string) (rota.Name, error) {
	n, err := parseEndpointHost(s)
	switch {
	case !errors.Is(err, errNoHost):
		return n, err
	case addressList(s) != "":
		return "", fmt.Errorf("%s is an address, and a CNAME points to a name: write address instead of alias", short(s))
	}
	return "", fmt.Errorf("%q is no host name: want one such as www.cdn.example.net, without scheme, port and path", short(s))
}

// addressOrAlias refuses the keys of an endpoint that do not fit together.
func (s *scope) addressOrAlias(n *syntax.Node) {
	switch {
	case !n.Has("alias"):
	case n.Has("address"):
		s.Fail(n.Get("alias").PlaceOr(n.At), "keep address to answer with addresses, or alias to answer with a CNAME", "%s: an endpoint has both address and alias", s.what)
	case n.Has("monitor"):
		s.Fail(n.Get("monitor").PlaceOr(n.At), "remove monitor", "%s: an alias cannot have a monitor: the addresses of its name are probed", s.what)
	}
}

func hasAlias(v *rota.Service) bool {
	return slices.ContainsFunc(v.ByName, func(e rota.Endpoint) bool { return e.Alias })
}

// cnameKey returns the key because of which a service may answer with a CNAME, or "".
func cnameKey(v *rota.Service) string {
	switch {
	case hasFallback(v):
		return "fallback"
	case hasAlias(v):
		return "alias"
	}
	return ""
}

// noCNAME is the hint for a name that cannot be a CNAME.
const noCNAME = "write an endpoint with address: HOST instead, and rota answers with the addresses of that name"

// aliases checks the aliases of a service against the endpoints that they would share an answer with. at says where each name stands.
func (b *serviceBuilder) aliases(v *rota.Service, at map[rota.Name]syntax.Place, what string) {
	if !hasAlias(v) {
		return
	}
	addresses, aliases := map[tier]bool{}, map[tier]int{}
	for _, e := range slices.Concat(v.Endpoints, v.ByName) {
		if !e.Alias && e.Address.Zone() == "" {
			addresses[tier{site: e.Site, priority: e.Priority}] = true
		}
	}
	for _, e := range v.ByName {
		if !e.Alias {
			continue
		}
		if addresses[tier{site: e.Site, priority: e.Priority}] {
			b.Fail(at[e.Name], "give it another priority, or write address instead of alias",
				"%s: alias %s has the same site and priority as addresses: an answer has a CNAME or addresses, never both", what, e.Name.Short())
		}
		if e.Weight == 0 {
			continue
		}
		together := tierOf(v, &e, rota.TypeCNAME)
		if aliases[together]++; aliases[together] != 2 {
			continue
		}
		for p := range b.publishers.of(v) {
			if p.routing() == nil || hasPlace(v) {
				b.Warn(at[e.Name], "give them different priorities, or let rota's own name server answer for it",
					"%s: of the aliases with priority %d, publisher %q gets only the one with the highest weight: a name has one CNAME", what, e.Priority, p.Name)
			}
		}
	}
}
