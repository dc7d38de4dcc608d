package state

import (
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/feature"
)

// Orders that have waited on a node take effect together, as Event.Following of the first one. Otherwise clients would get each answer
// between them again. Each still gets its own event afterwards, for people and scripts that read events, and that event changes nothing.

// MaxFollowing limits Event.Following. The state must remember the ids until the orders have their own events, so it is well below MaxSeen.
const MaxFollowing = 100

// CanWait reports whether a node without a leader can apply events of this kind to its copy, and keep them for the next leader.
func (k EventKind) CanWait() bool {
	return k == EventOverride || k == EventLift || k == EventFailback || k == EventHold
}

// AppliedAsFollowing reports whether the order with this id has taken effect with an earlier event.
func (s *State) AppliedAsFollowing(id string) bool {
	_, applied := s.AppliedAt(followingID(id))
	return applied && feature.LateOrders.In(s.Format()) // older nodes would apply it
}

func followingID(id string) string { return "+" + id }

func (e *Event) checkFollowing() error {
	if len(e.Following) > MaxFollowing {
		return fmt.Errorf("%d orders follow it, want at most %d", len(e.Following), MaxFollowing)
	}
	for i := range e.Following {
		if x := &e.Following[i]; !x.Kind.CanWait() || x.ID == "" || len(x.Following) > 0 {
			return fmt.Errorf("a %s follows it, want single orders with an id", x.Kind)
		}
	}
	return nil
}

// withFollowing applies the orders that follow e. It leaves out one that is refused: its node tries it again, or reports the refusal.
func (s *State) withFollowing(e Event) *State {
	for _, x := range e.Following {
		if _, applied := s.AppliedAt(x.ID); applied {
			continue
		}
		x.Index, x.At, x.ID = e.Index, e.At, followingID(x.ID)
		s, _ = s.applyOne(x, ServiceList{})
	}
	return s
}

// Subjects returns the endpoints that an order names. Those without an address stand for a service.
func (e *Event) Subjects() []rota.EndpointID {
	out := slices.Clone(e.Lift)
	for _, o := range e.Overrides {
		out = append(out, o.Endpoint)
	}
	for _, n := range e.Failback {
		out = append(out, rota.EndpointID{Service: n})
	}
	if e.Kind == EventHold {
		for _, f := range e.Failovers {
			out = append(out, rota.EndpointID{Service: f.Service})
		}
	}
	return out
}
