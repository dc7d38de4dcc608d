package selection

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// In a service with `place`, equally near sites have the same priority, but are judged one by one. Otherwise, two dead
// sites out of three would cause a panic.

// failedSites returns the sites that have too few endpoints up, while another site of the same priority has enough.
func (f *family) failedSites(health healthView, lost map[siteKey]bool) map[siteKey]bool {
	if f.policy.Place == "" || !slices.ContainsFunc(f.candidates, Candidate.isDownOrReturning) {
		return nil
	}
	uncounted := f.uncounted(health, lost)
	sites := map[siteKey]rota.StatusCounts{}
	for i := range f.candidates {
		count := sites[f.siteKey(i)]
		if !uncounted[i] {
			count.Add(f.countsAs(i, health, lost))
		}
		sites[f.siteKey(i)] = count
	}
	hasWorkingSite := map[uint16]bool{}
	for key, count := range sites {
		if f.safety.EnoughUp(count.Up, count.Down) {
			hasWorkingSite[key.priority] = true
		}
	}
	failed := map[siteKey]bool{}
	for key, count := range sites {
		failed[key] = hasWorkingSite[key.priority] && !f.safety.EnoughUp(count.Up, count.Down)
	}
	return failed
}

// dropFailedSites is the step "place". It drops the surviving endpoints of failed sites.
func (f *family) dropFailedSites() {
	if f.policy.Place == "" || !f.plan.priorityKnown {
		return
	}
	serving := f.plan.choice.priority
	health := (*Candidate).EffectiveHealth
	if findPriority(f.priorities, serving).stable {
		// The next step drops the endpoints that min_hold delays, so a site must be able to serve without them.
		health = f.healthWithDelays
	}
	failed := f.failedSites(health, f.lostSites(health))
	for i := range f.candidates {
		m := &f.candidates[i]
		wouldServe := m.isKept() && m.Priority == serving && health(m) == rota.Up
		if wouldServe && failed[f.siteKey(i)] {
			m.drop(StepPlace, CausePriorityLost)
		}
	}
}
