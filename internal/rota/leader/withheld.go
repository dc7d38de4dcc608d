package leader

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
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
	return slices.DeleteFunc(all, func(v rota.Verdict) bool {
		t, _ := s.Target(v.Target)
		return r.Opinion(v.Target).IsWithheld() && !slices.ContainsFunc(s.Catalog().ServicesWith(v.Target), func(n rota.Name) bool {
			return s.Service(n).IsPlaced() || !slices.Contains(s.Records(n).Addresses(), t.Address) // a place may have left an address that others get
		})
	})
}

// keepAnswers applies State.WithKeptAnswers, and reports whether the report has votes that may keep an answer.
//
// Directly after a stall, votes for down do so, too: the report may not withhold them yet, and after a new failure the leader needs time for its verdict.
// If the node is stalled again before that, the answers stay.
func (l *Local) keepAnswers() bool {
	in := l.input
	afterStall, wasKept := in.StalledSince.IsZero() && in.Now.Before(l.stallEnded.Add(maxFirstProbes)), map[rota.Name]bool{}
	if l.kept != nil && !in.StalledSince.IsZero() {
		for _, n := range state.ChangedSelections(l.keptFrom, l.kept) {
			wasKept[n] = true
		}
	}
	// A standby under a Lease does not probe while it has a leader, so the lack of an opinion does not show that it has restarted.
	mayHaveRestarted := in.Replica == nil || l.begun.Before(in.Started.Add(maxFirstProbes))
	firstProbe := mayHaveRestarted && in.Now.Before(l.begun.Add(maxFirstProbes))
	also := state.KeepFor{Down: func(n rota.Name) bool { return afterStall || wasKept[n] }, FirstProbe: firstProbe}
	mayKeep := slices.ContainsFunc(in.Report.Opinions, func(o *rota.Opinion) bool { return o.IsWithheld() || afterStall && o.Status == rota.Down })
	var next *state.State
	if (mayKeep || also.FirstProbe || len(wasKept) > 0) && l.answered != nil {
		next = l.state.WithKeptAnswers(l.answered, in.Report, also)
	}
	// Equal answers are not replaced: each new result of State leads to another call of Next.
	if next == nil || l.kept == nil || l.keptFrom != l.state || len(state.ChangedSelections(l.kept, next)) > 0 {
		l.kept, l.keptFrom = next, l.state
	}
	l.answered = l.State()
	return mayKeep
}
