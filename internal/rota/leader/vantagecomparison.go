package leader

import (
	"maps"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// VantageComparison is how often the vantages contradict each other now. Only opinions of up and down count, from configured vantages with a fresh
// report that do not abstain. Draining counts as down.
type VantageComparison struct {
	Services []ServiceDisagreement `json:"services"` // those with split targets, sorted by name
	Vantages []VantageDisagreement `json:"vantages"` // every configured vantage, sorted by name
}

// ServiceDisagreement is how often the vantages contradict each other about one service.
type ServiceDisagreement struct {
	Service rota.Name `json:"service"`
	Split   int       `json:"split"` // targets that are up for one vantage and down for another
}

// VantageDisagreement is how often one vantage contradicts the others.
type VantageDisagreement struct {
	Vantage string `json:"vantage"`
	Site    string `json:"site"`
	Why     string `json:"why,omitempty"` // why it has no vote now: silent, old report, abstains
	Claims  int    `json:"claims"`        // targets that are up or down for this vantage and for at least one other
	Against int    `json:"against"`       // of these, targets for which more than half of the others say the opposite
}

// Share returns the share of its opinions in which the vantage contradicts most others, 0 to 1.
func (d VantageDisagreement) Share() float64 { return share(d.Against, d.Claims) }

const (
	// Fewer disagreements are normal: network paths differ, and vantages do not see the end of a fault at the same time.
	outlierShare = 0.2
	outlierLeast = 3
)

// Outlier reports whether the vantage contradicts the others so often that it is probably wrong: for at least 3 targets and a fifth of its
// opinions.
func (d VantageDisagreement) Outlier() bool {
	return d.Against >= outlierLeast && d.Share() >= outlierShare
}

const (
	// Some failed probes that do not change the opinion are normal. This many at the same time are not.
	noisyShare = 0.2
	noisyLeast = 3
)

// NoisyVantage reports whether so many targets of a vantage fail now and then that its own network is probably the reason: at least 3 and a
// fifth of the targets that are up for it. failing counts those that failed recently.
func NoisyVantage(failing, up int) bool {
	return failing >= noisyLeast && float64(failing) >= noisyShare*float64(up)
}

func share(part, whole int) float64 {
	if whole == 0 {
		return 0
	}
	return float64(part) / float64(whole)
}

// CompareVantages compares the reports.
func (b *Ballot) CompareVantages() VantageComparison {
	voters := b.vantages
	opinions := make([]rota.Status, len(voters))
	vantages := make([]VantageDisagreement, len(voters))
	for i, v := range voters {
		vantages[i] = VantageDisagreement{Vantage: v.Name, Site: v.Site, Why: v.whyNoVote}
	}
	split := map[rota.Name]int{}
	for id := range b.state.TargetSet().IDs() {
		up, down := 0, 0
		for i := range voters {
			opinions[i] = rota.Unknown
			if o := voters[i].opinion(id); o != nil {
				if opinions[i] = o.Status; opinions[i] == rota.Draining {
					opinions[i] = rota.Down
				}
			}
			switch opinions[i] {
			case rota.Up:
				up++
			case rota.Down:
				down++
			}
		}
		if up > 0 && down > 0 {
			for _, n := range b.state.Catalog().ServicesWith(id) {
				split[n]++
			}
		}
		if up+down < 2 {
			continue
		}
		for i, opinion := range opinions {
			against := 0
			switch opinion {
			case rota.Up:
				against = down
			case rota.Down:
				against = up
			default:
				continue
			}
			vantages[i].Claims++
			if 2*against > up+down-1 {
				vantages[i].Against++
			}
		}
	}
	out := VantageComparison{Vantages: vantages}
	for _, n := range slices.Sorted(maps.Keys(split)) {
		out.Services = append(out.Services, ServiceDisagreement{n, split[n]})
	}
	return out
}
