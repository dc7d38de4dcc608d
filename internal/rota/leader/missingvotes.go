package leader

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// UnheardAfter is how long the reports of a node that answers the leader must be missing before it is unheard.
const UnheardAfter = rota.ReportInterval + ContactTimeout

// UndeliveredAfter is the same for a report that a node says it has sent. The leader then need not wait for the next regular one.
const UndeliveredAfter = 4 * time.Second

// LacksVotes reports whether no verdict is possible only because nodes are unheard. They run, so they stay in the total: a leader behind a firewall must
// not decide for all by its own vote.
func LacksVotes(s *state.State, reports []*rota.Report, unheard []string, now time.Time) bool {
	enough := func(reports []*rota.Report) bool {
		c := NewBallot(s, reports, now).CountVantages()
		need, err := c.Needed(c.Voices)
		return err == nil && c.CountVotes(c.Votes, rota.Up) >= need
	}
	heard := slices.DeleteFunc(slices.Clone(reports), func(r *rota.Report) bool { return slices.Contains(unheard, r.Vantage) })
	all := slices.Clone(heard)
	for _, name := range unheard {
		all = append(all, &rota.Report{Vantage: name, At: now})
	}
	return !enough(heard) && enough(all)
}
