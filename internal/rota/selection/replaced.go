package selection

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// replacedEndpoints returns the endpoints that serve on although they were removed from the configuration: they were up, no configured endpoint
// works, and some have just been added and were never up. So an edit to wrong addresses, or to hosts that are not running yet, costs no clients.
//
// While health cannot change, no new endpoint can become up, so an edit counts at once.
func (f *family) replacedEndpoints() []Candidate {
	if f.joint.standbyIsGone {
		return f.removedStandbys()
	}
	if !f.rules.replacedEndpointsServe || f.Released || f.count.up > 0 || f.prev.hasNoAnswerYet() || f.hasLastResort() {
		return nil
	}
	awaited := false
	for i := range f.candidates {
		m := &f.candidates[i]
		if f.hold.bars(m) {
			continue
		}
		added := m.Health == rota.Unknown || f.prev.byAddress.FindAt(i, m.Address) == nil
		awaited = awaited || !m.proven() && (added || f.prev.ServesReplaced())
	}
	if !awaited {
		return nil
	}
	var out []Candidate
	configured := (&FamilyPick{Candidates: f.candidates}).Index()
	for _, m := range f.prev.Candidates {
		if f.hold.bars(&m) {
			continue
		}
		if m.Serves() && m.Health == rota.Up && (!f.Frozen || m.Cause == CauseReplaced) && configured.Find(m.Address) == nil {
			out = append(out, asReplaced(m))
		}
	}
	return out
}

func asReplaced(m Candidate) Candidate {
	return Candidate{Address: m.Address, Health: rota.Up, Cause: CauseReplaced, Weight: m.Weight, Priority: m.Priority, Alias: m.Alias}
}

// serveReplaced makes the answer of the replaced endpoints. It is a panic once a configured endpoint is down.
func (f *family) serveReplaced() Mode {
	f.eachKept(func(m *Candidate) {
		if m.Step, m.Cause = StepEligible, CauseWaiting; m.Health == rota.Down {
			m.Cause = CauseDown
		}
	})
	f.candidates = append(f.candidates, f.facts.replaced...)
	f.dropOverLimit()
	for i := len(f.endpoints); i < len(f.candidates); i++ {
		f.candidates[i].Cause = CauseReplaced
	}
	if f.count.down > 0 {
		return ModeKeep
	}
	return ModeNormal
}

// ServesReplaced reports whether the answer has only addresses that were removed from the configuration, because no configured endpoint is up yet.
func (p *FamilyPick) ServesReplaced() bool {
	n := len(p.Candidates)
	return n > 0 && p.Candidates[n-1].Cause == CauseReplaced // they are the last ones
}

// withoutReplaced returns the pick for other name servers: the configured endpoints of the best priority. Those servers have the old addresses
// already, and keep them (BasisNeverUp) unless a person releases the name.
func (p *FamilyPick) withoutReplaced(service rota.Name, policy rota.Policy) *FamilyPick {
	out := *p
	out.Candidates = slices.DeleteFunc(slices.Clone(p.Candidates), func(m Candidate) bool { return m.Cause == CauseReplaced })
	for i := range out.Candidates {
		if m := &out.Candidates[i]; m.Cause.Origin() != ByPerson && !m.proven() && !p.bars(m, policy) {
			m.Step = StepKept
		}
	}
	best := out.bestPriority()
	var in []*Candidate
	for i := range best.Candidates {
		if m := &best.Candidates[i]; m.Serves() {
			in = append(in, m)
		}
	}
	dropByHash(service, in, policy.MaxInAnswer())
	return best
}
