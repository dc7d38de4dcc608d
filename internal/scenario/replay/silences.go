package replay

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/scenario"
)

// Contact says whether a vantage could vote at a time.
type Contact struct {
	At      time.Time
	Vantage string
	Silent  bool // or it abstains
}

// addSilences stops vantages while they had no vote. A node that abstains still takes part in elections, and a test without a leader could not follow
// the orders. So a majority of the nodes always runs.
func (r *replay) addSilences() {
	stopped := map[string]bool{}
	for _, c := range r.contacts() {
		i := slices.IndexFunc(r.spec.Vantages, func(v rota.Vantage) bool { return v.Name == c.Vantage })
		if i < 0 || c.At.After(r.Until) || stopped[c.Vantage] == c.Silent {
			continue
		}
		target, verb := r.vantageTarget(r.spec.Vantages[i]), scenario.Up
		if stopped[c.Vantage] = c.Silent; c.Silent {
			verb = scenario.Down
		}
		if r.hasMajority(stopped) {
			r.addStep(line{at: c.At, subject: target}, scenario.Step{Verb: verb, Targets: []string{target}})
		} else if stopped[c.Vantage] = false; r.covers(c.At) {
			r.note("For some time %s had no vote. This is left out, because the test would have no leader.", target)
		}
	}
}

// contacts adds what verdicts say to Past.Contacts, oldest first: only the leader sees silences itself.
func (r *replay) contacts() []Contact {
	all := slices.Clone(r.Contacts)
	for _, x := range r.Records {
		silent := map[string]bool{}
		for _, vote := range x.Event.VotesWithCauses() {
			if vote.Status != rota.Unknown || isAbsent(vote) {
				silent[vote.Vantage] = vote.Status == rota.Unknown
			}
		}
		for _, v := range r.spec.Vantages {
			if is, known := silent[v.Name]; known {
				all = append(all, Contact{r.causeOf(x.Event.At), v.Name, is})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b Contact) int {
		if !a.At.Equal(b.At) || a.Silent == b.Silent {
			return a.At.Compare(b.At)
		}
		if a.Silent { // one returns before the next one stops
			return 1
		}
		return -1
	})
	return all
}

// isAbsent reports whether a vote is unknown because of its vantage, not because of the target.
func isAbsent(v rota.Vote) bool {
	return v.Cause.Has(rota.CauseSilent | rota.CauseExpired | rota.CauseOutOfContact | rota.CauseAbstains)
}

// causeOf returns a time before the steps that lead to a verdict, but not before a contact that the node has seen itself.
func (r *replay) causeOf(verdict time.Time) time.Time {
	var early time.Duration
	for _, v := range r.services {
		early = max(early, v.early)
	}
	at := verdict.Add(-early)
	for _, c := range r.Contacts {
		if !c.At.After(verdict) {
			at = rota.Later(c.At, at)
		}
	}
	return at
}

func (r *replay) hasMajority(stopped map[string]bool) bool {
	lead := 0 // of voters that run over those that do not
	for _, n := range r.Nodes {
		switch {
		case n.Nonvoter:
		case stopped[n.Name]:
			lead--
		default:
			lead++
		}
	}
	return lead > 0
}

func (r *replay) vantageTarget(v rota.Vantage) string {
	if v.Agent {
		return "agent:" + r.names.vantage(v.Name)
	}
	return "node:" + r.names.vantage(v.Name)
}
