package state

import (
	"net/netip"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// With expect_up, a replica fails the required checks even while it works. Only its observing checks show whether it runs.

// ReplicaHealth returns Down if all observing checks of an endpoint fail, and Up if any of them passes. Otherwise the
// result is Unknown. A single failing check is not enough, because it may watch something else, such as the lag.
func (s *State) ReplicaHealth(e *rota.Endpoint) rota.Status {
	var found rota.StatusCounts
	for _, u := range s.health.BestChecks(e) {
		if u.Observe {
			found.Add(s.Verdict(e.Target(u).ID).Status)
		}
	}
	switch {
	case found.Up > 0:
		return rota.Up
	case found.Down > 0 && found.Down == found.Total():
		return rota.Down
	}
	return rota.Unknown
}

// observedUpSince returns since when all observing checks of an endpoint have passed. The time is zero if the endpoint
// has no such check, or if one of them does not pass. Services share their endpoints, so e may lack its address.
func (h *Health) observedUpSince(e rota.Endpoint, address netip.Addr) (since time.Time) {
	e.Address = address
	for _, u := range e.BestChecks(h.StatusInForce) {
		if !u.Observe {
			continue
		}
		v := h.VerdictInForce(e.Target(u).ID)
		if v.Status != rota.Up {
			return time.Time{}
		}
		since = rota.Later(v.Since, since)
	}
	return since
}

// ExpectationOf compares a service with its expect_up. A stopped replica is not down as expected.
func (s *State) ExpectationOf(v *rota.Service, sel *selection.Selection) selection.Expectation {
	x := selection.ExpectationOf(v, sel)
	if v.Policy.ExpectUp == 0 {
		return x
	}
	x.Stopped = map[netip.Addr]bool{}
	for i := range v.Endpoints {
		if e := &v.Endpoints[i]; s.ReplicaHealth(e) == rota.Down {
			x.Stopped[e.Address] = true
		}
	}
	return x
}

// stopOfReplica returns the verdict that says since when a replica is stopped, and false if the endpoint is no stopped
// replica. required is the verdict of its required checks, which may have been down for months.
//
// If a primary dies, all its checks fail within one round of probes. Its required check then stays the reason, so that
// the failure does not change its time and its text when a replica takes over.
func (s *State) stopOfReplica(n rota.Name, e *rota.Endpoint, required rota.Verdict) (stop rota.Verdict, found bool) {
	if required.Status != rota.Down || s.ReplicaHealth(e) != rota.Down {
		return stop, false
	}
	if p := serviceNamed(s.Catalog().services, n); p == nil || p.kind.like.Policy.ExpectUp == 0 {
		return stop, false
	}
	for _, u := range s.health.BestChecks(e) {
		v := s.Verdict(e.Target(u).ID)
		timing := u.Check.Timing
		failedLater := v.Since.Sub(required.Since) > timing.Interval+timing.Timeout
		if u.Observe && failedLater && v.Since.After(stop.Since) {
			stop, found = v, true
		}
	}
	return stop, found
}
