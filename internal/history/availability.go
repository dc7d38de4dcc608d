package history

import (
	"net/netip"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Uptime is the availability of a name or of an endpoint in some period.
type Uptime struct {
	Observed    time.Duration
	Unavailable time.Duration // for a name, each moment counts with the share of the clients that it affects
	Assumed     bool          // Unavailable may be too small, because this node did not read the DNS during a failure
	Inexact     bool          // the period begins or ends within a time whose losses are stored only as a sum
}

// Availability has an Uptime for each period that was asked for.
type Availability struct {
	Endpoint netip.Addr // zero: the name
	Periods  []Uptime
}

// Availability returns the availability of a name in periods that end now, and if endpoints is set, also that of its
// present endpoints. The name is first and always there.
func (s *Store) Availability(name rota.Name, endpoints bool, periods ...time.Duration) []Availability {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock()
	spans := make([]span, len(periods))
	for i, length := range periods {
		spans[i] = span{now - min(seconds(length), now), now}
	}
	return s.availability(name, endpoints, now, spans)
}

// AvailabilityBetween is Availability with the endpoints, for one period that may have ended earlier.
func (s *Store) AvailabilityBetween(name rota.Name, from, until time.Time) []Availability {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock()
	return s.availability(name, true, now, []span{{within(from, 0, now), within(until, 0, now)}})
}

// span is a period, in seconds since 1970.
type span struct{ from, to uint32 }

// availability needs its caller to hold mu.
func (s *Store) availability(name rota.Name, endpoints bool, now uint32, periods []span) []Availability {
	x := s.service(name)
	if x == nil {
		x = &service{}
	}
	sums := func(m meter, assumedUntil uint32) []Uptime {
		out := make([]Uptime, len(periods))
		for i, p := range periods {
			out[i] = m.between(p.from, p.to, s.observed)
			out[i].Assumed = assumedUntil > p.from // only the last doubt is stored, and it may have begun in the period
		}
		return out
	}
	out := []Availability{{Periods: sums(x.meterUntil(now, s.observed), x.account.lastAssumed(now))}}
	for i := range x.endpoints {
		if e := &x.endpoints[i]; endpoints && e.states.last() != None {
			out = append(out, Availability{e.address, sums(e.account.meterUntil(now, s.observed), 0)})
		}
	}
	return out
}

// SetBlind says whether all vantages have lost their votes. The verdicts then stay as they are, but that time does not
// count as observed.
func (s *Store) SetBlind(blind bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.clock()
	s.blind = blind
	s.updateObserved(at)
}

// updateObserved is called after a change of running or blind. The caller holds mu.
func (s *Store) updateObserved(at uint32) {
	state := s.running.last()
	if s.blind {
		state = None
	}
	s.observed.set(at, state)
	s.observed = s.observed[max(len(s.observed)-maxObservedChanges, 0):]
}

// meterUntil returns the meter of an endpoint with the time since its last change.
func (e *endpointAccount) meterUntil(at uint32, observed series) meter {
	m := e.Meter
	if m.Start == 0 {
		return m
	}
	m.extend(at, func(from, to uint32) piece {
		switch {
		case e.Health == Up, e.Health == Down && e.isExcused(at):
			return piece{End: to}
		case e.Health == Down:
			return piece{End: to, Lost: 1000 * uint64(observed.secondsUp(from, to))}
		}
		return piece{End: to, Unknown: observed.secondsUp(from, to)}
	})
	return m
}

// meterUntil returns the meter of a name with the time since its last change. Clients at an address without a verdict
// are neither served nor lost, so their share of the time is not observed.
func (x *service) meterUntil(at uint32, observed series) meter {
	m := x.account.Meter
	if m.Start == 0 || at <= m.end() {
		return m
	}
	failing := x.sharesWhere(func(health State) bool { return health == Down })
	checked := x.sharesWhere(func(health State) bool { return health != None })
	sums := func(from, to uint32) piece {
		running := observed.secondsUp(from, to)
		known := uint32((x.clientTime(checked, from, to, observed) + 999) / 1000) // rounded up, so that it covers the loss
		return piece{End: to, Unknown: running - min(known, running), Lost: x.clientTime(failing, from, to, observed)}
	}
	cachesExpire := x.account.Changed + x.account.TTL
	m.extend(min(cachesExpire, at), sums)
	m.extend(at, sums)
	return m
}

// sharesWhere adds up the shares of some endpoints, and that of the clients that get no address.
func (x *service) sharesWhere(wanted func(health State) bool) share {
	sum := x.account.Nothing
	for i := range x.endpoints {
		if e := &x.endpoints[i].account; wanted(e.Health) {
			sum.add(e.Share)
		}
	}
	return sum
}

func (x *service) allShares() share {
	sum := x.sharesWhere(func(State) bool { return true })
	sum.add(x.account.Unlisted)
	return sum
}

// clientTime returns the observed milliseconds between two times, each multiplied by a share of the clients.
func (x *service) clientTime(of share, from, to uint32, observed series) uint64 {
	if of == (share{}) {
		return 0
	}
	all := x.allShares()
	now := float64(of.Now) / float64(max(all.Now, 1))
	before := float64(of.Before) / float64(max(all.Before, 1))
	sum := 0.0
	observed.eachUp(from, to, func(from, to uint32) {
		cached := x.account.cachedUntil(to) - x.account.cachedUntil(from)
		sum += before*cached + now*(float64(to-from)-cached)
	})
	return milliseconds(sum)
}

// cachedAt returns the part of the clients that still have the answer from before the last change.
func (a *nameAccount) cachedAt(at uint32) float64 {
	if at >= a.Changed+a.TTL {
		return 0
	}
	return 1 - float64(at-a.Changed)/float64(a.TTL)
}

// cachedUntil returns the integral of cachedAt from the last change to a time. It is negative for an earlier time.
func (a *nameAccount) cachedUntil(at uint32) float64 {
	passed := min(float64(at)-float64(a.Changed), float64(a.TTL))
	if passed <= 0 {
		return passed
	}
	return passed - passed*passed/(2*float64(a.TTL))
}
