package probe

import (
	"maps"
	"net/netip"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/patience"
)

// allowanceSweep is the time between two searches for allowances that are whole again.
const allowanceSweep = time.Minute

// allowanceKey identifies a target or a port. It has a fixed size, because it is stored.
type allowanceKey struct {
	Address [16]byte
	Hash    uint64 // of the target's id, or of the port and the source
}

func (s *scheduler) targetAllowance(e *entry) allowanceKey {
	return allowanceKey{s.list.addresses.at(int(e.place)).As16(), textHash(string(e.id()))}
}

func (k portKey) allowance() allowanceKey {
	return allowanceKey{k.to.Addr().As16(), textHash(k.source) + uint64(k.to.Port())}
}

func allowanceKeys(t rota.Target) (own, ofPort allowanceKey) {
	port := portKey{netip.AddrPortFrom(t.Address, t.Check.Port), strings.Join(t.Check.Source, " ")}
	return allowanceKey{t.Address.As16(), textHash(string(t.ID))}, port.allowance()
}

// allowances has the targets and ports that have failed recently. They are kept apart from the entries, so that a target
// that is up again needs no entry. The prober's mu guards them.
type allowances struct {
	base    time.Time // of the offsets
	byKey   map[allowanceKey]patience.Allowance
	sweptAt time.Duration

	// failedInRow counts the failed probes of each port since its last success. It leaves out targets that are down.
	failedInRow map[portKey]int
}

// setAllowance stores an allowance that may have changed. The caller holds mu.
func (p *Prober) setAllowance(key allowanceKey, a patience.Allowance) {
	all := &p.allowances
	old := all.byKey[key]
	if old == a {
		return
	}
	if all.byKey == nil {
		all.byKey = map[allowanceKey]patience.Allowance{}
	}
	all.byKey[key] = a
	if old.Expiries != a.Expiries {
		p.failuresFile.wantStored()
	}
}

// sweep removes the allowances without a recent failure, if that is due.
func (all *allowances) sweep(now time.Duration) {
	if len(all.byKey) == 0 || now-all.sweptAt < allowanceSweep {
		return
	}
	all.sweptAt = now
	maps.DeleteFunc(all.byKey, func(_ allowanceKey, a patience.Allowance) bool { return a.Unused(now) })
	if len(all.byKey) == 0 {
		all.byKey, all.failedInRow = nil, nil // a map keeps the memory of a large outage
	}
}

// observeWithAllowance adds the result of e's own probe to a streak. The caller holds the prober's mu.
func (s *scheduler) observeWithAllowance(e *entry, was rota.Streak, o rota.Observation, t rota.Timing) rota.Streak {
	failedAtPort := s.countAtPort(e, was, o)
	if o.Status != rota.Down { // nearly all probes, so they are spared the hash
		return was.Observe(o, t)
	}
	key := s.targetAllowance(e)
	allowance := s.p.allowances.byKey[key]
	is := allowance.Observe(was, o, t, o.At.Sub(s.base))
	if failedAtPort >= t.Fall {
		allowance.Confirm()
	}
	s.p.setAllowance(key, allowance)
	return is
}

// countAtPort returns how many probes in a row have failed at e's port, or 0 if this probe is not among them.
//
// A target with a long interval often sees only the end of a short failure, which looks like a stray error. The other
// targets of the port tell the two apart. Without them, such a target would stay twice as long in a crash loop.
func (s *scheduler) countAtPort(e *entry, was rota.Streak, o rota.Observation) int {
	all := &s.p.allowances
	if o.Status == rota.Up && len(all.failedInRow) > 0 {
		delete(all.failedInRow, s.list.port(int(e.place)))
	}
	if was.Status != rota.Up || !patience.LooksLikeRestart(o) {
		return 0
	}
	if all.failedInRow == nil {
		all.failedInRow = map[portKey]int{}
	}
	port := s.list.port(int(e.place))
	all.failedInRow[port]++
	return all.failedInRow[port]
}

// atEndOfWait returns the time for a fast probe of e that is wanted at a time. If the wait for a forgiven failure ends
// about then, the probe starts at that end, or just after another target's slot. Otherwise the jitter could delay a
// failover by a whole fast interval. The caller holds the prober's mu.
func (s *scheduler) atEndOfWait(e *entry, wanted, now int64) int64 {
	t := e.plan.check.Timing
	end, waits := s.p.allowances.byKey[s.targetAllowance(e)].WaitsUntil(t, time.Duration(now))
	if waits && (end-time.Duration(wanted)).Abs() <= t.FastInterval*3/5 {
		return s.afterSlot(e, int64(end), int64(t.FastInterval))
	}
	return wanted
}

// FailingRepeatedly returns the addresses at which a target or a port has failed more often than this vantage forgives.
func (p *Prober) FailingRepeatedly() map[netip.Addr]bool {
	out := map[netip.Addr]bool{}
	for key := range p.allowancesWith(patience.Allowance.UsedUp) {
		out[netip.AddrFrom16(key.Address).Unmap()] = true
	}
	return out
}

// StillFailing returns a function that tells whether a target or its port has failed once more after its allowance was
// used up. That function returns when the oldest of these failures began, or else the zero time. StillFailing returns
// nil if no target has failed so often.
func (p *Prober) StillFailing() func(rota.Target) time.Time {
	exceeded := p.allowancesWith(patience.Allowance.Exceeded)
	if len(exceeded) == 0 {
		return nil
	}
	now := time.Now()
	return func(t rota.Target) (began time.Time) {
		own, ofPort := allowanceKeys(t)
		for _, key := range []allowanceKey{own, ofPort} {
			if a, ok := exceeded[key]; ok && now.Add(a.ExcessBegan()).After(began) {
				began = now.Add(a.ExcessBegan())
			}
		}
		return began
	}
}

// allowancesWith returns the allowances for which holds is true, with times that count from now.
func (p *Prober) allowancesWith(holds func(patience.Allowance, time.Duration) bool) map[allowanceKey]patience.Allowance {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, out := time.Since(p.allowances.base), map[allowanceKey]patience.Allowance{}
	for key, a := range p.allowances.byKey {
		if holds(a, now) {
			out[key] = a.From(now)
		}
	}
	return out
}

// RecentFailures is a copy of a prober's allowances. Their times count from the moment of the copy.
type RecentFailures struct {
	byKey map[allowanceKey]patience.Allowance
}

// RecentFailures returns the failures that count now, so that a simulation can continue from them.
func (p *Prober) RecentFailures() RecentFailures {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Since(p.allowances.base)
	byKey := map[allowanceKey]patience.Allowance{}
	for key, a := range p.allowances.byKey {
		byKey[key] = a.From(now)
	}
	return RecentFailures{byKey}
}

// Of returns the allowances of a target and of its port.
func (f RecentFailures) Of(t rota.Target) (own, ofPort patience.Allowance) {
	target, port := allowanceKeys(t)
	return f.byKey[target], f.byKey[port]
}
