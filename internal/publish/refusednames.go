package publish

import (
	"fmt"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// refusal remembers that the server has refused the changes of a name. rota skips these changes for a while, so that
// the other names can be written.
type refusal struct {
	reason  *provider.Reason
	changes string // the refused changes as text, for comparison with later plans
	until   time.Time
}

// refusalPause returns how long rota skips changes that the server has refused.
func (o *Options) refusalPause() time.Duration { return o.MaxBackoff / 2 }

// refuse makes later rounds skip the changes until the pause is over.
func (z *zone) refuse(u unit, changes []rota.Change, r *provider.Reason, pause time.Duration) {
	z.refused[u] = &refusal{reason: r, changes: fmt.Sprint(changes), until: time.Now().Add(pause)}
}

// refusalOf returns the last refusal of the addresses of the service that a change belongs to, or nil.
func (z *zone) refusalOf(g registry, c rota.Change) *refusal {
	return z.refused[addressUnit(g.unitOf(c).service)]
}

// appliesTo reports whether the changes must still be skipped. The refusal may be nil. Changes that differ from the
// refused changes are tried at once, because the server may accept them.
func (r *refusal) appliesTo(changes []rota.Change, now time.Time) bool {
	return r != nil && now.Before(r.until) && r.changes == fmt.Sprint(changes)
}

// withoutRefused returns the changes of a plan, except those that the server has refused recently. It also returns the
// reasons of the plan, followed by the reasons of these refusals.
func (z *zone) withoutRefused(plan ZonePlan, g registry) (changes []rota.Change, names []*provider.Reason) {
	if len(z.refused) == 0 {
		return plan.Changes, plan.Reasons
	}
	now := time.Now()
	names = plan.Reasons
	changes = make([]rota.Change, 0, len(plan.Changes))
	planned := map[unit]bool{}
	skipped := map[unit]bool{}
	for ofService := range g.bySubject(plan.Changes) {
		for u, ofUnit := range g.byUnit(ofService) {
			planned[u] = true
			skipped[u] = z.refused[u].appliesTo(ofUnit, now)
			if skipped[u] {
				names = append(names, z.refused[u].reason)
			}
		}
		for _, c := range ofService {
			u := g.unitOf(c)
			addresses := addressUnit(u.service) // Derived records also wait for the addresses of their service.
			if !skipped[u] && !skipped[addresses] {
				changes = append(changes, c)
			}
		}
	}
	z.forgetExpiredRefusals(planned, now)
	return changes, names
}

// forgetExpiredRefusals forgets the expired refusals of names that no longer need a change. The other refusals stay,
// because writeOrder uses them to put the refused names last.
func (z *zone) forgetExpiredRefusals(planned map[unit]bool, now time.Time) {
	for u, r := range z.refused {
		if !planned[u] && !now.Before(r.until) {
			delete(z.refused, u)
		}
	}
}
