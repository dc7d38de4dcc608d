package selection

import "github.com/rota-dns/rota/internal/rota"

func (m Mode) withholdsAddresses() bool { return m == ModeFallback || m == ModeNone }

// CanFailOver reports whether in one address family clients get an endpoint that fails, or none at all, while another one is
// up; or one that a person took out, while another one can serve.
func (s *Selection) CanFailOver(endpoints []EndpointState) bool {
	if s == nil {
		return false
	}
	for _, t := range rota.AddressTypes {
		fails := s.Family(t).Mode.withholdsAddresses()
		var up, drainedUp, servesTakenOut bool
		for i := range endpoints {
			e := &endpoints[i]
			if e.Family != t && !e.Endpoint.Alias {
				continue
			}
			m := s.Candidate(e.Address)
			switch serves := m != nil && m.Serves(); {
			case e.Health == rota.Up && e.Override.TakesOut():
				drainedUp, servesTakenOut = drainedUp || e.ServesAsLast, servesTakenOut || serves
			case e.Health == rota.Up:
				up = true
			case e.Health != rota.Unknown:
				fails = fails || serves && m.Cause != CauseForcedUp
			}
		}
		if fails && (up || drainedUp) || servesTakenOut && up {
			return true
		}
	}
	return false
}
