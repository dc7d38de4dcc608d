package publish

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
)

func (z *zone) Status() ZoneStatus {
	z.mu.Lock()
	defer z.mu.Unlock()
	s := z.status
	s.Reasons, s.Notes = slices.Clone(s.Reasons), slices.Concat(s.Notes, z.unmanagedNotes)
	s.Foreign = z.shownForeignChanges()
	if s.Damage != nil && z.o.Now().Sub(s.Damaged) > damageShownFor {
		s.Damage, s.Damaged = nil, time.Time{}
	}
	return s
}

// endWarningsAboutPast stops showing what rota has already repaired, because an operator has seen it. A further foreign
// change still counts as a repetition.
func (z *zone) endWarningsAboutPast() {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.foreignEnded = z.o.Now()
	z.status.Damage, z.status.Damaged = nil, time.Time{}
}

// setNotes replaces a list of notes, and logs the new ones. z.mu must be held.
func (z *zone) setNotes(list *[]string, notes []string) {
	for _, text := range notes {
		if !slices.Contains(*list, text) {
			z.o.Log.Info(text, "publisher", z.o.Name, "zone", z.name.Short())
		}
	}
	*list = notes
}

// updateHeldReasons replaces the texts about delayed changes. They contain times, which change even if the records do
// not.
func (z *zone) updateHeldReasons(p ZonePlan) {
	z.mu.Lock()
	defer z.mu.Unlock()
	held := func(r *provider.Reason) bool { return r.Code == provider.CodeHeld }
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
	z.status.Reasons, z.status.Held, z.status.Notes = []*provider.Reason{}, []HeldChange{}, nil
	z.status.Unmanaged, z.unmanagedNotes = nil, nil
}

// noteOutcome stores the result of a round in the status, and returns all reasons. It logs only new reasons.
func (z *zone) noteOutcome(d desire, whole *provider.Reason, names []*provider.Reason) []*provider.Reason {
	reasons := names
	if whole != nil {
		reasons = slices.Concat([]*provider.Reason{whole}, names)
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
		if !slices.ContainsFunc(was, func(o *provider.Reason) bool { return sameReason(r, o) }) {
			z.o.Log.Warn("the DNS is not as it should be", "publisher", z.o.Name, "zone", z.name.Short(), "code", string(r.Code), "reason", r.Error())
		}
	}
	if !slices.ContainsFunc(reasons, func(r *provider.Reason) bool { return !isIntended(r) }) {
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
	z.status.Reasons = []*provider.Reason{}
	z.status.Failures, z.status.LastSuccess, z.status.LastRight = 0, z.status.LastTry, z.status.LastTry
	z.lastDone = desire{wants: d.wants}
	clear(z.repairs)
	return nil
}
