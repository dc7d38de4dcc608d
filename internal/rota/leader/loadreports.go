package leader

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// LoadReports are the reports whose measurements count: those that would have a vote.
type LoadReports struct{ vantages, agent []*rota.Report }

// NewLoadReports chooses those that count. Its arguments are as for NewBallot.
func NewLoadReports(s *state.State, reports []*rota.Report, now time.Time) (out LoadReports) {
	votes := map[string]bool{}
	for _, v := range newVoters(s.SpecWithoutServices(), reports, now, false) {
		votes[v.Name] = v.canVote()
	}
	for _, r := range reports {
		if r.Vantage == rota.OwnAgent {
			out.agent = append(out.agent, r)
		} else if votes[r.Vantage] {
			out.vantages = append(out.vantages, r)
		}
	}
	return out
}

// Load returns the lower median of the measurements, and false if there is none.
func (l LoadReports) Load(g state.EndpointGauge) (float64, bool) {
	reports := l.vantages
	if g.Target.IsReported() {
		reports = l.agent
	}
	var found []float32
	for _, r := range reports {
		if i, ok := slices.BinarySearchFunc(r.Loads, rota.Measurement{Target: g.Target, Rule: uint8(g.Rule)}, rota.Measurement.Compare); ok {
			found = append(found, r.Loads[i].Load)
		}
	}
	if len(found) == 0 {
		return 0, false
	}
	slices.Sort(found)
	return float64(found[(len(found)-1)/2]), true
}
