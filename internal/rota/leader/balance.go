package leader

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// The loop that evens out load. Clients follow a share only as their caches expire, so a faster loop would swing.
const (
	loadSampleInterval = 10 * time.Second
	loadSmoothing      = time.Minute      // time constant of the moving average
	loadStepInterval   = 30 * time.Second // all services move together, and none more often, however short its TTL is
	loadDamping        = 0.25             // exponent of the ratio of two loads
	maxLoadStep        = 0.10             // of a share
	minLoadStep        = 0.01             // less is not worth an event
	idlePercent        = 5                // loads below it count as equal: they say nothing about capacity

	maxSharesInEvent = 10_000 // after so many, another event begins
)

// balancer is the part of a Leader that calculates shares. Only the leader does, so it may use floating point.
type balancer struct {
	sampled, stepped time.Time
	services         map[rota.Name]*serviceLoad
}

// serviceLoad has the smoothed loads of a service.
type serviceLoad struct {
	service state.BalancedService
	gauges  []state.EndpointGauge
	loads   map[rota.TargetID]measuredLoad // without those that have no measurement now
	stepped time.Time                      // at first, when the leader found the service: the one before may just have moved its shares
	full    map[string]fullPlace           // by name: the places with a site that was above Policy.SpillAbove at the last step
}

// measuredLoad is a moving average, and the last measurement in it.
type measuredLoad struct{ load, latest float64 }

// next returns the events for shares that have moved, and when to call it again; zero: when the state changes.
func (b *balancer) next(s *state.State, reports []*rota.Report, now time.Time) (events []state.Event, wake time.Time) {
	if !s.MeasuresLoad() {
		*b = balancer{}
		return nil, time.Time{}
	}
	if now.Before(b.sampled) { // the clock went back
		*b = balancer{}
	}
	if now.Sub(b.sampled) >= loadSampleInterval {
		b.sample(s.Catalog(), NewLoadReports(s, reports, now), now)
		if now.Sub(b.stepped) >= loadStepInterval && s.Frozen() == nil {
			events = b.step(s, now)
		}
	}
	return events, b.sampled.Add(loadSampleInterval)
}

// sample adds the measurements of now to the moving averages.
func (b *balancer) sample(c *state.Catalog, reports LoadReports, now time.Time) {
	kept := math.Exp(-now.Sub(b.sampled).Seconds() / loadSmoothing.Seconds())
	services := make(map[rota.Name]*serviceLoad, len(b.services))
	for p := range c.Balanced() {
		v := b.services[p.Name()]
		if v == nil || v.service.Settings().Policy.Balance != p.Settings().Policy.Balance {
			v = &serviceLoad{stepped: now}
		}
		if v.service != p {
			v.service, v.gauges = p, c.Gauges(p.Name())
		}
		loads := make(map[rota.TargetID]measuredLoad, len(v.loads))
		for _, g := range v.gauges {
			if load, ok := reports.Load(g); ok {
				x := measuredLoad{load, load}
				if last, known := v.loads[g.Target]; known {
					x.load += kept * (last.load - load)
				}
				loads[g.Target] = x
			}
		}
		v.loads, services[p.Name()] = loads, v
	}
	b.services, b.sampled = services, now
}

// step moves the shares of the services that are due.
func (b *balancer) step(s *state.State, now time.Time) (events []state.Event) {
	b.stepped = now
	room := 0
	for p := range s.Catalog().Balanced() {
		v := b.services[p.Name()]
		if now.Sub(v.stepped) < v.period() {
			continue
		}
		v.stepped = now
		next, moved := v.balance(s)
		if !moved {
			continue
		}
		if room <= 0 {
			events, room = append(events, state.Event{Kind: state.EventLoad}), maxSharesInEvent
		}
		e := &events[len(events)-1]
		e.Balances, room = append(e.Balances, next), room-1-len(next.Shares)-len(next.Spills)
	}
	return events
}

// period returns how long it takes until the effect of a step can be measured.
func (v *serviceLoad) period() time.Duration {
	longest := time.Duration(v.service.Settings().TTL) * time.Second
	for _, g := range v.gauges {
		switch {
		case g.Check == nil:
		case g.Check.Kind == rota.KindAgent:
			longest = max(longest, cmp.Or(g.Check.MaxAge, rota.DefaultMaxAge)/2)
		default:
			longest = max(longest, g.Check.Interval)
		}
	}
	return longest
}

// loadedEndpoint is an endpoint during a step.
type loadedEndpoint struct {
	selection.Candidate
	measuredLoad
	site     string // only with PlaceNearest
	measured bool
	idle     float64 // see idlePercent
	serves   bool    // also if it has only spilled clients

	share      rota.LoadShare
	calculated bool // as in Balance.share
}

// follows reports whether its share follows its load. The loop must not undo a slow start, or a weight that the endpoint asks for.
func (e *loadedEndpoint) follows() bool {
	return e.measured && e.serves && e.Weight > 0 && e.Asks == 0 && e.Back.IsZero() && e.Takes == 0
}

// balance returns the next balance of the service, and whether anything has moved.
func (v *serviceLoad) balance(s *state.State) (next rota.Balance, moved bool) {
	n, like := v.service.Name(), v.service.Settings()
	sel, last := s.Selection(n), s.Balance(n)
	if sel == nil || like.Disabled || like.HasAliases() || sel.HasPanicMode() || sel.WarmingUp() {
		return next, false
	}
	next = rota.Balance{Service: n, By: like.Policy.Balance}
	endpoints := v.endpoints(sel, last)
	if like.HasSpill() {
		next.Spills, moved = v.nextSpills(s, endpoints)
	}
	type tier struct {
		site     string
		priority uint16
		is4      bool
		shifted  bool // a shift fixes the ratio between its sides
	}
	tiers := map[tier][]*loadedEndpoint{}
	for _, e := range endpoints {
		t := tier{e.site, e.Priority, e.Address.Is4(), e.Shift != 0}
		tiers[t] = append(tiers[t], e)
	}
	for _, together := range tiers {
		moved = evenOut(together) || moved
	}
	for _, e := range endpoints {
		if e.calculated {
			next.Shares = append(next.Shares, e.share)
		}
	}
	slices.SortFunc(next.Shares, func(a, b rota.LoadShare) int { return a.Address.Compare(b.Address) })
	return next, moved
}

func (v *serviceLoad) endpoints(sel *selection.Selection, last *rota.Balance) (out []*loadedEndpoint) {
	like := v.service.Settings()
	for i, a := range v.service.Addresses() {
		m := sel.Candidate(a)
		if m == nil {
			continue
		}
		e := &loadedEndpoint{Candidate: *m, serves: m.Serves()}
		e.measuredLoad, e.measured = v.loads[v.gauges[i].Target]
		e.share, e.calculated = last.Share(a)
		if like.IsPlaced() {
			e.site = like.Endpoints[i].Site
		}
		if v.gauges[i].Percent {
			e.idle = idlePercent
		}
		out = append(out, e)
	}
	return out
}

// damped returns the factor for the clients of something that has one load and should have another.
func damped(want, have float64) float64 {
	if want == have { // both may be 0
		return 1
	}
	return math.Pow(want/have, loadDamping)
}

func limitStep(factor float64) float64 { return min(max(factor, 1-maxLoadStep), 1+maxLoadStep) }

// evenOut moves the shares of endpoints that have the same clients, and reports whether it did.
func evenOut(tier []*loadedEndpoint) (moved bool) {
	following := slices.DeleteFunc(slices.Clone(tier), func(e *loadedEndpoint) bool { return !e.follows() })
	mean := 0.0
	for _, e := range following {
		mean += max(e.load, e.idle) / float64(len(following))
	}
	factor := func(e *loadedEndpoint) float64 {
		if !e.follows() {
			return 1
		}
		return limitStep(damped(mean, max(e.load, e.idle)))
	}
	// Only the ratios count, so all are scaled until the largest share is whole.
	scale := 1 + maxLoadStep/2
	for _, e := range tier {
		scale = min(scale, rota.WholeShare/(float64(e.share.Permille)*factor(e)))
	}
	next := make([]int, len(following))
	for i, e := range following {
		was := e.share.Permille
		most := int(maxLoadStep * float64(was))
		next[i] = min(max(int(math.Round(float64(was)*factor(e)*scale)), was-most, rota.MinShare), was+most, rota.WholeShare)
		moved = moved || math.Abs(float64(next[i]-was)) > minLoadStep*float64(was)
	}
	for i, e := range following {
		if moved {
			e.share.Permille, e.share.Load, e.calculated = next[i], rota.RoundLoad(e.load), true
		}
	}
	return moved
}
