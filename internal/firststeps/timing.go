package firststeps

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// With these, clients lose about a third as many requests in an outage as with the defaults.
const (
	fastInterval = 2 * time.Second
	lowTTL       = 5
)

// hostedTTL is for a DNS that may charge for each query.
const hostedTTL = 60

// SetTiming chooses interval and TTL. servers are the name servers of the zone, the primary first, and minTTL is the
// lowest that the DNS allows.
func (s *Service) SetTiming(servers []string, minTTL uint32) {
	s.Interval, s.TTL = fastInterval, lowTTL
	if s.Slow {
		s.Interval = 0
	}
	ownServer := s.Server != "" || s.ProviderURL != ""
	if ownServer && hasHostedSecondary(s.Zone, servers) || !ownServer && s.Provider != "" {
		s.TTL = max(hostedTTL, minTTL)
	}
}

// hasHostedSecondary reports whether a name server seems to be somebody else's: it is neither in the zone nor in the domain of the primary.
func hasHostedSecondary(zone rota.Name, servers []string) bool {
	return slices.ContainsFunc(servers, func(server string) bool {
		primary, err := rota.ParseName(servers[0])
		n, err2 := rota.ParseName(server)
		return err != nil || err2 != nil || !n.In(zone) && n.Parent() != primary.Parent()
	})
}
