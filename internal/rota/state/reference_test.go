package state_test

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/testutil/statetest"
)

// referenceFamily is what the reference implementation remembers of one address family of a service.
type referenceFamily struct {
	began  bool      // it has given an answer
	warm   time.Time // when the warm-up began, or zero
	served []netip.Addr
	health map[netip.Addr]rota.Status
	normal bool      // health decided the answer
	still  time.Time // when the service was disabled, or zero
}

// TestReference compares the answers with those of a second implementation, of the rules of format 1, which a cluster with older nodes needs. It has no steps,
// priorities, weights, holds, limits and fallbacks.
func TestReference(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		s, now := &state.State{}, statetest.Epoch
		books := map[rota.Key]*referenceFamily{}
		verdicts := map[rota.TargetID]rota.Status{}
		tried := map[rota.Name]bool{} // services whose check is on trial
		for range rapid.IntRange(1, 40).Draw(t, "events") {
			now = now.Add(rapid.SampledFrom([]time.Duration{0, time.Second, 20 * time.Second}).Draw(t, "later"))
			e := randomstate.Event(t, s, true)
			e.Index, e.At = s.Index()+1, now
			for i := range e.Overrides {
				e.Overrides[i].Set, e.Overrides[i].Expires = now, now.Add(time.Minute)
			}
			was := s
			s, _ = s.Apply(e)
			if e.Spec != nil {
				for _, v := range e.Spec.Services {
					had := was.Service(v.Name)
					same := had != nil && len(had.Endpoints) > 0 && len(v.Endpoints) > 0 && had.Endpoints[0].Checks[0].Check.Path == v.Endpoints[0].Checks[0].Check.Path
					a, b := books[rota.Key{Name: v.Name, Type: rota.TypeA}], books[rota.Key{Name: v.Name, Type: rota.TypeAAAA}]
					decided := had != nil && (a.normal || b.normal)
					passed := slices.ContainsFunc(v.Endpoints, func(e rota.Endpoint) bool { return verdicts[e.Target(e.Checks[0]).ID] == rota.Up })
					tried[v.Name] = len(v.Endpoints) > 0 && !passed && (same && tried[v.Name] || !same && decided)
				}
			}
			if d := s.Deadline(); !d.IsZero() && !d.After(now) {
				s, _ = s.Apply(state.Event{Index: s.Index() + 1, At: now, Kind: state.EventTick})
			}
			for _, v := range e.Verdicts {
				if _, asked := s.Target(v.Target); asked {
					verdicts[v.Target] = v.Status
					for _, x := range s.ServiceList().Services() {
						if v.Status == rota.Up && slices.ContainsFunc(x.Endpoints, func(e rota.Endpoint) bool { return e.Target(e.Checks[0]).ID == v.Target }) {
							tried[x.Name] = false
						}
					}
				}
			}
			for id := range verdicts {
				if _, asked := s.Target(id); !asked {
					delete(verdicts, id)
				}
			}
			for k := range books {
				if s.Service(k.Name) == nil {
					delete(books, k)
				}
			}
			for i := range s.ServiceList().Services() {
				v := &s.ServiceList().Services()[i]
				for _, typ := range []rota.Type{rota.TypeA, rota.TypeAAAA} {
					k := rota.Key{Name: v.Name, Type: typ}
					if books[k] == nil {
						books[k] = &referenceFamily{health: map[netip.Addr]rota.Status{}}
					}
					believed := map[netip.Addr]rota.Status{}
					for _, e := range v.Endpoints {
						believed[e.Address] = verdicts[e.Target(e.Checks[0]).ID]
						if v.Disabled || tried[v.Name] && believed[e.Address] == rota.Down {
							believed[e.Address] = rota.Unknown
						}
					}
					want := books[k].answer(s, v, typ, believed, now)
					got := s.Selection(v.Name).Family(typ)
					if !slices.Equal(got.Serving(), want) || (got.Mode == selection.ModeWarmup) != !books[k].warm.IsZero() {
						t.Fatalf("%v answers %v (%v), want %v, warming up: %v", k, got.Serving(), got.Mode, want, !books[k].warm.IsZero())
					}
				}
			}
		}
	})
}

func (b *referenceFamily) answer(s *state.State, v *rota.Service, typ rota.Type, verdicts map[netip.Addr]rota.Status, now time.Time) []netip.Addr {
	var all, in, up, leave []netip.Addr
	known, anything := 0, false
	health := map[netip.Addr]rota.Status{}
	for _, e := range v.Endpoints {
		a := e.Address
		if a.Zone() != "" || a.Is4() != (typ == rota.TypeA) {
			continue
		}
		all = append(all, a)
		if health[a] = verdicts[a]; health[a] == rota.Unknown {
			health[a] = b.health[a]
		}
		anything = anything || health[a] != rota.Unknown
		o := s.Override(rota.EndpointID{Service: v.Name, Address: a})
		switch held := o.ActiveAt(now); {
		case held && o.Action != rota.ActionForceUp:
			continue
		case held || health[a] == rota.Up:
			up, known = append(up, a), known+1
		case health[a] == rota.Down:
			known++
		case health[a] == rota.Draining:
			leave = append(leave, a)
			continue
		}
		in = append(in, a)
	}
	switch {
	case !v.Disabled:
		b.still = time.Time{}
	case b.still.IsZero():
		b.still = now
	default:
		now = b.still
	}
	b.normal = false
	if len(all) == 0 {
		b.began, b.warm, b.served, b.health = false, time.Time{}, nil, nil
		return nil
	}
	b.health = health
	last := func(of []netip.Addr) []netip.Addr {
		return slices.DeleteFunc(slices.Clone(of), func(a netip.Addr) bool { return !slices.Contains(b.served, a) })
	}
	b.served = b.pick(v, all, in, up, leave, known, anything, last, now)
	return b.served
}

func (b *referenceFamily) pick(v *rota.Service, all, in, up, leave []netip.Addr, known int, anything bool, last func([]netip.Addr) []netip.Addr, now time.Time) []netip.Addr {
	rule := v.Safety.OnAllDown
	if len(in) == 0 { // all are taken out by hand or draining
		if !b.began && !anything && rule != rota.OnAllDownNone {
			b.warmSince(now)
		} else {
			b.began, b.warm = true, time.Time{}
		}
		if len(leave) > 0 {
			all = leave
		}
		switch kept := last(all); {
		case rule == rota.OnAllDownNone:
			return nil
		case len(kept) > 0:
			return kept
		}
		return all
	}
	if !b.began && known < len(in) {
		grace := 22 * time.Second // interval 10 s and three rounds of 3 s and 1 s
		if known+len(leave) == 0 || b.warm.IsZero() || now.Sub(b.warm) < grace {
			b.warmSince(now)
			return in
		}
	}
	b.began, b.warm = true, time.Time{}
	b.normal = true
	if known == 0 {
		return in
	}
	few := float64(len(up)) < v.Safety.FailOpenBelow*float64(known)-1e-9
	if len(up) > 0 && !few && (len(up) >= v.Safety.MinPublished || len(up) == known) {
		return up
	}
	b.normal = rule == rota.OnAllDownNone && len(up) > 0
	alive := up
	if len(up) == 0 { // draining endpoints still work
		alive = leave
		in = slices.DeleteFunc(all, func(a netip.Addr) bool { return !slices.Contains(in, a) && !slices.Contains(leave, a) })
	}
	switch kept := last(in); {
	case rule == rota.OnAllDownNone:
		return up
	case rule == rota.OnAllDownAll:
		return in
	case len(kept)+len(up) > 0:
		return slices.DeleteFunc(slices.Clone(in), func(a netip.Addr) bool { return !slices.Contains(kept, a) && !slices.Contains(alive, a) })
	}
	return in
}

func (b *referenceFamily) warmSince(now time.Time) {
	if b.warm.IsZero() {
		b.warm = now
	}
}
