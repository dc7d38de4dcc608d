package leader

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// A vantage doubts itself only against others: what a quorum sees alike is true, however much it is. With a majority, one vantage changes no verdict
// anyway. But with a smaller quorum, a vantage whose network is broken could keep every endpoint from coming back.

const (
	loneFailuresShare = 0.8 // of the targets that another vantage sees up
	loneFailuresLeast = 10  // targets; with fewer, the way to some hosts may be broken for clients too
)

// LoneFailuresReason is why a vantage has no vote on a target.
const LoneFailuresReason = "it alone sees most targets fail, so the fault may be its own"

// discountLoneVote takes the vote from a vantage that is the only one to see the target down, if it alone sees most targets fail. The vantage keeps
// its vote on all others.
func (b *Ballot) discountLoneVote(votes []rota.Vote) {
	if need, _ := b.quorum.Needed(b.voices); need != 1 { // otherwise one vote counts for nothing, and this would only cost time
		return
	}
	isDown := func(v rota.Vote) bool { return v.Status == rota.Down }
	i := slices.IndexFunc(votes, isDown)
	if i < 0 || slices.ContainsFunc(votes[i+1:], isDown) || !slices.ContainsFunc(votes, func(v rota.Vote) bool { return v.Status == rota.Up }) {
		return
	}
	v := &votes[i]
	alone, known := b.failsAlone[v.Vantage]
	if !known {
		if alone = aloneSeesMostFail(slices.Clone(b.vantages), i); b.failsAlone == nil {
			b.failsAlone = map[string]bool{}
		}
		b.failsAlone[v.Vantage] = alone
	}
	if alone {
		*v = rota.Vote{Vantage: v.Vantage, Site: v.Site, Reason: LoneFailuresReason}
	}
}

// aloneSeesMostFail reports whether the vantage at a position sees most of the targets down that others see up.
func aloneSeesMostFail(all []voter, at int) bool {
	upElsewhere, downHere := 0, 0
	for _, o := range all[at].opinions {
		for i := range all {
			if i == at {
				continue
			}
			if other := all[i].opinion(o.Target); other != nil && other.Status == rota.Up {
				upElsewhere++
				downHere += rota.OneIf(o.Status == rota.Down)
				break
			}
		}
	}
	return downHere >= loneFailuresLeast && float64(downHere) >= loneFailuresShare*float64(upElsewhere)
}
