package progress

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/witness"
)

// Missing returns the addresses and aliases among the wants of a publisher that have lacks.
func Missing(wants []selection.Want, have []string) []string {
	var wanted []string
	for _, w := range wants {
		if !w.Derived {
			wanted = append(wanted, w.Set.Data...)
		}
	}
	return without(wanted, have)
}

// Visible is done when all name servers of a publisher answer for a service as the state says. In a hidden zone it relies
// on the read-back, which the caller must have confirmed.
func Visible(st *state.State, svc *rota.Service, publisher string, wants []selection.Want, seen []witness.Propagation) Step {
	p := seenOf(seen, publisher)
	if p == nil || !expectsState(st, svc, wants, p) {
		return Waiting("rota has not asked the name servers of publisher %s for the change yet", publisher)
	}
	if p.Everywhere {
		return Reached("all name servers have the change")
	}
	if p.Hidden {
		step := Reached("the publisher has read the change back")
		step.NotTried = reliesOnReadBack(p)
		return step
	}
	var causes []string
	for _, v := range p.Views {
		if v.Trouble != "" {
			causes = append(causes, v.Server+" does not answer")
		} else if !v.Agrees && !v.Cut {
			causes = append(causes, v.Server+" has other records")
		}
	}
	causes = append(causes, p.Blind...)
	for _, f := range p.Findings {
		causes = append(causes, f.Text)
	}
	causes = append(slices.Compact(causes), "see `rota propagation`")
	return Waiting("not all name servers of publisher %s have confirmed the change: %s",
		publisher, humanize.Few(causes, "; "))
}

// reliesOnReadBack returns the Step.NotTried of a hidden zone.
func reliesOnReadBack(p *witness.Propagation) string {
	return "rota has relied on the records that publisher " + p.Publisher + " has read back, and on the TTL, because " +
		witness.HiddenText(p.Zone)
}

// expectsState reports whether the name servers were compared with this state. The witness follows the state with a
// delay, in which it finds the old records correct.
func expectsState(st *state.State, svc *rota.Service, wants []selection.Want, p *witness.Propagation) bool {
	var expected []string
	for _, w := range p.Want {
		if slices.Contains(rota.AnswerTypes, w.Type) {
			expected = append(expected, w.Data...)
		}
	}
	outdated := without(expected, Answer(st, svc))
	return len(outdated) == 0 && len(Missing(wants, expected)) == 0
}

// CachedFor returns how much longer resolvers may have records that the name servers were seen to drop.
func CachedFor(seen []witness.Propagation) (longest time.Duration) {
	for _, p := range seen {
		for _, l := range p.Leaving {
			if l.Proven {
				longest = max(longest, l.Until.Sub(p.At))
			} else {
				longest = max(longest, time.Duration(l.TTL)*time.Second)
			}
		}
	}
	return longest
}

// CachedAfterWrites returns how much longer resolvers may have the addresses and aliases that publishers have removed
// from a name. A write has the TTL that the provider had stored, which can exceed the service's TTL. It is the only
// source for a deleted service and with `proof: off`, because nobody watches the name servers then.
func CachedAfterWrites(history []explain.Record, name rota.Name, now time.Time) (longest time.Duration) {
	for _, r := range history {
		if r.Event.Published == nil {
			continue
		}
		for _, c := range r.Event.Published.Changes {
			if c.Key().Name == name && slices.Contains(rota.AnswerTypes, c.Key().Type) && len(c.Removed()) > 0 {
				expires := r.Event.At.Add(time.Duration(c.Old.TTL) * time.Second)
				longest = max(longest, expires.Sub(now))
			}
		}
	}
	return longest
}

// seenOf returns nil if the name servers of a publisher were not asked.
func seenOf(seen []witness.Propagation, publisher string) *witness.Propagation {
	for i := range seen {
		if seen[i].Publisher == publisher {
			return &seen[i]
		}
	}
	return nil
}
