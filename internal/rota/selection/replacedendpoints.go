package selection

import "github.com/rota-dns/rota/internal/rota"

// If an edit replaces all working endpoints, the old endpoints continue to serve until a new endpoint is up. A mistyped
// address, or a host that is not running yet, therefore causes no outage.

// replacedEndpoints returns the endpoints that continue to serve although an edit has removed them.
func (f *family) replacedEndpoints() (replaced []Candidate) {
	if f.joint.standbyIsGone {
		return f.removedStandbys()
	}
	mayKeepOld := !f.Released && !f.prev.hasNoAnswerYet()
	if !mayKeepOld || f.anyWorks() || !f.awaitsNewEndpoint() {
		return nil
	}
	configured := indexOf(f.candidates)
	for _, old := range f.prev.Candidates {
		if f.Frozen && old.Cause != CauseReplaced {
			continue // No new endpoint can become up during a freeze, so an edit takes effect at once.
		}
		worked := old.Serves() && old.Health == rota.Up
		if !worked || f.hold.bars(&old) {
			continue
		}
		if wasRemoved := configured.Find(old.Address) == nil; wasRemoved {
			replaced = append(replaced, asReplaced(old))
		}
	}
	return replaced
}

// awaitsNewEndpoint reports whether an edit has added an endpoint that has not been up yet.
func (f *family) awaitsNewEndpoint() bool {
	alreadyWaits := f.prev.ServesReplaced()
	for i := range f.candidates {
		m := &f.candidates[i]
		if m.proven() || f.hold.bars(m) {
			continue
		}
		// An endpoint that has been down since an earlier edit starts no wait, but it continues a running wait.
		justAdded := m.Health == rota.Unknown || f.previous(i) == nil
		if justAdded || alreadyWaits {
			return true
		}
	}
	return false
}

func asReplaced(m Candidate) Candidate {
	return Candidate{
		Address: m.Address, Alias: m.Alias, Weight: m.Weight, Priority: m.Priority,
		Health: rota.Up, Cause: CauseReplaced,
	}
}

// serveReplaced answers with the replaced endpoints. This counts as a panic once a configured endpoint is down.
func (f *family) serveReplaced() Mode {
	for m := range f.kept {
		if m.Health == rota.Down {
			m.drop(StepEligible, CauseDown)
		} else {
			m.drop(StepEligible, CauseWaiting)
		}
	}
	firstReplaced := len(f.candidates)
	f.candidates = append(f.candidates, f.facts.replaced...)
	f.dropOverLimit()
	for i := firstReplaced; i < len(f.candidates); i++ {
		f.candidates[i].Cause = CauseReplaced // The limit may have overwritten the cause.
	}
	if f.count.down > 0 {
		return ModeKeep
	}
	return ModeNormal
}

// ServesReplaced reports whether the answer consists of addresses that an edit has removed.
func (p *FamilyPick) ServesReplaced() bool {
	n := len(p.Candidates)
	return n > 0 && p.Candidates[n-1].Cause == CauseReplaced // Replaced endpoints are always at the end of the list.
}

// withoutReplaced returns an answer with the new endpoints of the best priority. Publishers write this answer if a
// person releases the name. Until then, the other DNS keeps the old addresses that it already has.
func (p *FamilyPick) withoutReplaced(service rota.Name, policy rota.Policy) *FamilyPick {
	configured := *p
	configured.Candidates = make([]Candidate, 0, len(p.Candidates))
	for _, m := range p.Candidates {
		if m.Cause == CauseReplaced {
			continue
		}
		mayServe := m.Cause.Origin() != ByPerson && !p.bars(&m, policy)
		if mayServe && !m.proven() {
			m.Step = StepKept // serveReplaced has dropped this new endpoint, because it has not been up yet.
		}
		configured.Candidates = append(configured.Candidates, m)
	}
	best := configured.bestPriority()
	var serving []*Candidate
	for i := range best.Candidates {
		if m := &best.Candidates[i]; m.Serves() {
			serving = append(serving, m)
		}
	}
	dropByHash(service, serving, policy.MaxInAnswer())
	return best
}
