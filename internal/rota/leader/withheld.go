package leader

import (
	"cmp"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
)

// A node that was cut off may have found all endpoints down. If these verdicts stayed in its copy, the first endpoint to pass again would get the clients.

// withholdsMore reports whether a report withholds a vote that the one before did not.
func withholdsMore(before, r *rota.Report) bool {
	return r != nil && slices.ContainsFunc(rota.ChangedOpinions(before, r), func(id rota.TargetID) bool { return r.Opinion(id).IsWithheld() })
}

// lastingVerdicts returns the verdicts that pass to the next copy. One whose vote is withheld does so only if it has taken the address out of an answer:
// that must not return before a probe has passed.
func (l *Local) lastingVerdicts(r *rota.Report) []rota.Verdict {
	all, s := l.Decisions().Verdicts, l.state
	if s == nil || r == nil {
		return all
	}
	all = slices.DeleteFunc(all, func(v rota.Verdict) bool {
		return r.Opinion(v.Target).IsWithheld() && !slices.ContainsFunc(s.Catalog().ServicesWith(v.Target), func(n rota.Name) bool { return mayBeLeftOut(s, n, v.Target) })
	})
	return append(all, l.awaitingProbe(r)...)
}

// awaitingProbe returns the copy's verdicts with a withheld vote on endpoints that a leader has taken out for a failure. The next leader may bring these back
// with no new probe: min_hold has ended, or it commits an entry from before the trouble. With manual failback, such a verdict would begin a hold.
func (l *Local) awaitingProbe(r *rota.Report) (out []rota.Verdict) {
	s := l.state
	holdsAlone := func(n rota.Name) bool {
		p := s.Service(n).Policy
		return p.Failback == rota.FailbackManual && p.FailsOverLocally()
	}
	for _, o := range r.Opinions {
		if !o.IsWithheld() || s.Verdict(o.Target).Status != rota.Down {
			continue
		}
		t, _ := s.Target(o.Target)
		services := s.Catalog().ServicesWith(o.Target)
		if !slices.ContainsFunc(services, holdsAlone) && slices.ContainsFunc(services, func(n rota.Name) bool {
			m := cmp.Or(s.Committed().Selection(n), new(selection.Selection)).Candidate(t.Address)
			return m != nil && (m.Cause == selection.CauseDown || m.Cause == selection.CauseHeld)
		}) {
			out = append(out, s.Verdict(o.Target))
		}
	}
	return out
}

// mayBeLeftOut reports whether some clients of a service may not get the address of a target. A place may have left an address that others get.
func mayBeLeftOut(s *state.State, n rota.Name, id rota.TargetID) bool {
	t, _ := s.Target(id)
	return s.Service(n).IsPlaced() || !slices.Contains(s.Records(n).Addresses(), t.Address)
}
