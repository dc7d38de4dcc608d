package selection

import (
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// A panic keeps the last good answer. Under a shift of 100 % that is not the usual answer, because no client gets it, and
// people switch off the servers that the clients have left. These rules keep such servers out of the panic, both in the
// usual selection below the shift and after the end of the shift.

// FullShift is the running or last shift of a service, if it has reached 100 %.
type FullShift struct {
	Target map[netip.Addr]bool
	Ended  time.Time // zero: it still runs
}

// withAliases returns the shift with the candidates that stand for the aliases of its target. x may be nil.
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

// findFullShift returns the shift that has had all clients of this family, or nil. A shift moves no client of a family or
// a place in which its target has no endpoint.
func (f *family) findFullShift() *FullShift {
	inTarget := func(m Candidate) bool { return f.FullShift.Target[m.Address] }
	if f.FullShift == nil || !slices.ContainsFunc(f.candidates, inTarget) {
		return nil
	}
	return f.FullShift
}

// wasDownBeforeEnd reports whether an endpoint is down, and has been since before the shift ended. x may be nil.
func (x *FullShift) wasDownBeforeEnd(m *Candidate) bool {
	return x != nil && m.Health == rota.Down && (x.Ended.IsZero() || !m.Fell.After(x.Ended))
}

// failedWithoutClients reports whether an endpoint has been down since a time when the shift kept all clients away from it.
func (x *FullShift) failedWithoutClients(m *Candidate) bool {
	return x.wasDownBeforeEnd(m) && !x.Target[m.Address]
}

// shiftedAnswerBefore returns the answer from before a trouble that began while the shift had all clients: the best
// priority of the target. It returns nil for any other trouble.
func (f *family) shiftedAnswerBefore(inTrouble func(*Candidate) bool) func(*Candidate) bool {
	x := f.facts.fullShift
	if x == nil {
		return nil
	}
	isFailedTarget := func(m *Candidate) bool { return x.Target[m.Address] && inTrouble(m) }
	best, beganInShift := uint16(math.MaxUint16), false
	f.eachKept(func(m *Candidate) {
		if isFailedTarget(m) {
			best = min(best, m.Priority)
			beganInShift = beganInShift || x.wasDownBeforeEnd(m)
		}
	})
	if !beganInShift {
		return nil
	}
	return func(m *Candidate) bool { return m.Priority == best && isFailedTarget(m) }
}
