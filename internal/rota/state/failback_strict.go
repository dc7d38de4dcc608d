package state

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// A strict failback must move the clients at once. Otherwise it would only end the hold, and the clients would later go
// to whatever starts on the main server. Whoever takes the order asks RefusedFailbacks first. State.Apply does not
// repeat the check, because an order from a node without a leader must count although the leader's verdicts are old.

// MaxFailbackWait is how long a strict failback waits for verdicts before it is refused. A script may give the order
// directly after the promotion, before any probe has found the new primary.
const MaxFailbackWait = 20 * time.Second

// FailbackObstacle is the reason why a strict failback is refused.
type FailbackObstacle int

// The obstacles.
const (
	MainIsDown      FailbackObstacle = iota // No held endpoint could take all clients.
	MainIsTakenOut                          // An override keeps the clients from a held endpoint.
	SecondPrimaryUp                         // More endpoints are up than expect_up allows.
)

// RefusedFailback says why a service must not fail back now.
type RefusedFailback struct {
	Service   rota.Name
	Obstacle  FailbackObstacle
	Endpoints []netip.Addr   // These are the held endpoints that are down or taken out, or the standbys that are up.
	Override  *rota.Override // It is set for MainIsTakenOut.
}

// RefusedFailbacks returns those of the services whose strict failback would not move the clients at once.
func (s *State) RefusedFailbacks(services []rota.Name, now time.Time) (refused []RefusedFailback) {
	for _, n := range services {
		v, before := s.Service(n), s.Selection(n)
		if v == nil || before == nil {
			continue
		}
		hasStrictHold := v.Policy.Failback.IsStrict() && before.FailedOverTo() != 0
		if !hasStrictHold {
			continue
		}
		// Such a service follows the last leader's verdicts, which cannot show that the main server has been promoted.
		if s.DecidesAlone() && !v.Policy.FailsOverLocally() {
			continue
		}
		if r, isRefused := s.judgeFailback(v, before.FailedOverTo(), now); isRefused {
			refused = append(refused, r)
		}
	}
	return refused
}

// judgeFailback tries the failback of a service whose hold is at the priority standby.
func (s *State) judgeFailback(v *rota.Service, standby uint16, now time.Time) (r RefusedFailback, isRefused bool) {
	after := s.selectionAfterFailback(v, now)
	r.Service = v.Name
	var mainServes, standbyStays bool
	var down, takenOut, standbysUp []netip.Addr
	for i := range v.Endpoints {
		e := &v.Endpoints[i]
		m := after.Candidate(e.Address)
		if m == nil {
			continue
		}
		isUp := m.Cause == selection.CauseForcedUp || s.PresentHealth(v.Name, e, m.Health) == rota.Up
		isMain := m.Priority < standby
		switch {
		case !isMain:
			standbyStays = standbyStays || m.Serves() && m.Until.IsZero()
			if isUp && m.Cause != selection.CauseForcedDown {
				standbysUp = append(standbysUp, e.Address)
			}
		case m.Cause.Origin() == selection.ByPerson:
			takenOut = append(takenOut, e.Address)
		case !isUp || m.EffectiveHealth() != rota.Up: // During a freeze, the selection has an earlier health.
			down = append(down, e.Address)
		case m.Serves():
			mainServes = true
		}
	}
	moves := mainServes && !standbyStays
	switch {
	case !moves && len(takenOut) > 0:
		r.Obstacle, r.Endpoints = MainIsTakenOut, takenOut
		r.Override = s.Override(rota.EndpointID{Service: v.Name, Address: takenOut[0]})
	case !moves && len(down) > 0:
		r.Obstacle, r.Endpoints = MainIsDown, down
	case v.Policy.HasOnePrimary() && len(standbysUp) > 0: // A drained standby counts too, because it may have the clients.
		r.Obstacle, r.Endpoints = SecondPrimaryUp, standbysUp
	case len(after.Unexpected()) > 0:
		r.Obstacle, r.Endpoints = SecondPrimaryUp, after.Unexpected()
	case !moves:
		r.Obstacle = MainIsDown
	default:
		return r, false
	}
	return r, true
}

// selectionAfterFailback returns the selection that a failback would make. It costs nothing for other services.
func (s *State) selectionAfterFailback(v *rota.Service, now time.Time) *selection.Selection {
	t := &transaction{state: s, now: rota.Later(now.Round(0).UTC(), s.at), failingBack: map[rota.Name]bool{v.Name: true}}
	service := serviceNamed(s.Catalog().services, v.Name)
	input := t.input(v, t.endpointStates(service, &s.health))
	input.KeptHolds = nil // A failback ends them too.
	return input.Select(s.Selection(v.Name), input.Sites)
}

// WithoutRefused returns the services that are not among the refused ones. A failback of one name applies to all names
// of its service, but these names have the same endpoints, and are therefore refused together.
func WithoutRefused(services []rota.Name, refused []RefusedFailback) []rota.Name {
	isRefused := make(map[rota.Name]bool, len(refused))
	for _, r := range refused {
		isRefused[r.Service] = true
	}
	return slices.DeleteFunc(slices.Clone(services), func(n rota.Name) bool { return isRefused[n] })
}
