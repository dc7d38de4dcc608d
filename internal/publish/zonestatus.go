package publish

import (
	"slices"
	"time"
)

func (z *zone) Status() ZoneStatus {
	z.mu.Lock()
	defer z.mu.Unlock()
	s := z.status
	s.Reasons = slices.Clone(s.Reasons)
	if s.Damage != nil && z.o.Now().Sub(s.Damaged) > damageShownFor {
		s.Damage, s.Damaged = nil, time.Time{}
	}
	return s
}

// updateHeldReasons replaces the texts about delayed changes. They contain times, which change even if the records do
// not.
func (z *zone) updateHeldReasons(p ZonePlan) {
	z.mu.Lock()
	defer z.mu.Unlock()
	held := func(r *Reason) bool { return r.Code == CodeHeld }
	if !slices.ContainsFunc(z.status.Reasons, held) {
		return
	}
	now := slices.DeleteFunc(slices.Clone(z.status.Reasons), held)
	for _, r := range p.Reasons {
		if held(r) {
			now = append(now, r)
		}
	}
	z.status.Reasons = now
}

// clearStatus resets the status of a zone without wanted records.
func (z *zone) clearStatus() {
	z.dns.forget()
	z.mu.Lock()
	defer z.mu.Unlock()
	z.status.RRsets, z.status.Drift, z.status.Failures, z.status.FailingSince = 0, 0, 0, time.Time{}
	z.status.Reasons, z.status.Held, z.status.Notes = []*Reason{}, []HeldChange{}, nil
}

// noteOutcome stores the result of a round in the status, and returns all reasons. It logs only new reasons.
func (z *zone) noteOutcome(d desire, whole *Reason, names []*Reason) []*Reason {
	reasons := names
	if whole != nil {
		reasons = slices.Concat([]*Reason{whole}, names)
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	was := z.status.Reasons
	z.status.LastTry = time.Now()
	z.status.RRsets = len(d.wants)
	z.status.Fence = ""
	if z.ownsFence {
		z.status.Fence = z.fence.String()
	}
	z.status.Reasons = reasons
	for _, r := range reasons {
		if !slices.ContainsFunc(was, r.same) {
			z.o.Log.Warn("the DNS is not as it should be", "publisher", z.o.Name, "zone", z.name.Short(), "code", string(r.Code), "reason", r.Error())
		}
	}
	if !slices.ContainsFunc(reasons, func(r *Reason) bool { return !r.ours() }) {
		z.status.FailingSince = time.Time{}
	} else if z.status.FailingSince.IsZero() {
		z.status.FailingSince = z.o.Now()
	}
	if len(reasons) > 0 {
		if z.status.Failures++; z.status.FailingSince.IsZero() {
			z.status.Failures = 0
		}
		return reasons
	}
	if len(was) > 0 {
		z.o.Log.Info("the DNS is as it should be again", "publisher", z.o.Name, "zone", z.name.Short(), "failures", z.status.Failures)
	}
	z.status.Reasons = []*Reason{}
	z.status.Failures, z.status.LastSuccess, z.status.LastRight = 0, z.status.LastTry, z.status.LastTry
	z.lastDone = desire{wants: d.wants}
	clear(z.repairs)
	return nil
}
