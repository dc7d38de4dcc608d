package selection

import (
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// People switch off the servers that a shift of 100 % has emptied. These servers must therefore not count as the last
// good answer of a panic, neither during the shift nor after its end.

// FullShift is the running or last shift of a service, if that shift has reached 100 %.
type FullShift struct {
	Target map[netip.Addr]bool
	Ended  time.Time // The time is zero while the shift runs.
}

// withAliases returns a copy of the shift that also recognizes its aliases by their aliasID. x may be nil.
func (x *FullShift) withAliases(endpoints []EndpointState) *FullShift {
	if x == nil {
		return nil
	}
	out := &FullShift{Target: map[netip.Addr]bool{}, Ended: x.Ended}
	for _, s := range endpoints {
		if !x.Target[s.Address] {
			continue
		}
		out.Target[s.Address] = true
		if s.Endpoint.Alias {
			out.Target[aliasID(s.Endpoint.Name)] = true
		}
	}
	return out
}

// findFullShift returns the shift that has moved all clients of this family, or nil. A shift does not affect a family
// in which its target has no endpoint.
func (f *family) findFullShift() *FullShift {
	inTarget := func(m Candidate) bool { return f.FullShift.Target[m.Address] }
	if f.FullShift == nil || !slices.ContainsFunc(f.candidates, inTarget) {
		return nil
	}
	return f.FullShift
}

// wasDownBeforeEnd reports whether an endpoint failed before the shift ended, and is still down. x may be nil. While
// the shift runs, every failure counts.
func (x *FullShift) wasDownBeforeEnd(m *Candidate) bool {
	return x != nil && m.Health == rota.Down && (x.Ended.IsZero() || !m.Fell.After(x.Ended))
}

// failedWithoutClients reports whether an endpoint was already down while the shift kept all clients away from it.
func (x *FullShift) failedWithoutClients(m *Candidate) bool {
	return x.wasDownBeforeEnd(m) && !x.Target[m.Address]
}

// shiftedPriorityBefore returns the priority of the shift's target that served before a trouble. It returns false unless
// the trouble began during a full shift.
func (f *family) shiftedPriorityBefore(t *trouble) (best uint16, beganInShift bool) {
	shift := f.facts.fullShift
	if shift == nil {
		return 0, false
	}
	best = math.MaxUint16
	for m := range f.kept {
		if shift.Target[m.Address] && t.includes(m) {
			best = min(best, m.Priority)
			beganInShift = beganInShift || shift.wasDownBeforeEnd(m)
		}
	}
	return best, beganInShift
}
