package api

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// vantages returns all vantages, and which of them can vote now. Without d it does not compare their opinions.
func (v *evidence) vantages(stats []rota.VantageStats, d *dissentCache) VantageList {
	spec := v.state.SpecWithoutServices()
	out := VantageList{
		Index: v.state.Index(), At: v.state.At(), Of: cmp.Or(spec.Quorum.Of, "nodes"), Voices: spec.Quorum.VotesOf(spec.Vantages), Items: []VantageView{},
	}
	out.Need, _ = spec.Quorum.Needed(out.Voices)
	maxAge := cmp.Or(spec.Quorum.MaxAge, rota.DefaultMaxAge)
	var voting []rota.Vote
	for _, c := range spec.Vantages {
		x := VantageView{Vantage: c.Name, Site: c.Site, Kind: v.kind(c.Name), State: "silent", Reason: "no report was heard"}
		if !v.hasAllReports && c.Name != v.node {
			x.State, x.Reason = "unknown", v.unknownReason()
		}
		vote := rota.Vote{Vantage: c.Name, Site: c.Site}
		if i := slices.IndexFunc(v.reports, func(r *rota.Report) bool { return r != nil && r.Vantage == c.Name }); i >= 0 {
			r := v.reports[i]
			x.Report, x.Seq, x.Checks, x.State, x.Reason = r.At, r.Seq, len(r.Opinions), "voting", ""
			var held rota.StatusCounts
			for _, o := range r.Opinions {
				held.Add(o.Status)
				if o.Status == rota.Up && o.Class != rota.ClassOK && o.Class != rota.ClassNone {
					x.Failing++
				}
			}
			x.setCounts(held)
			x.Noisy = rota.NoisyVantage(x.Failing, x.Up)
			switch {
			case v.now.Sub(r.At) > maxAge:
				x.State, x.Reason = "stale", "its report is older than "+maxAge.String()
			case r.Abstain != "":
				x.State, x.Reason = "abstaining", rota.CleanReason("%s", r.Abstain)
			default:
				vote.Status = rota.Up
			}
		}
		voting = append(voting, vote)
		if i := slices.IndexFunc(stats, func(s rota.VantageStats) bool { return s.Vantage == c.Name }); i >= 0 && v.hasAllReports {
			s := stats[i]
			x.From, x.Offset, x.Bytes, x.Taken, x.Refused, x.Twice = s.From, s.Offset, s.LastBytes, s.Accepted, s.Refused, s.DuplicateSeen
			x.LastRefusal = rota.CleanReason("%s", s.LastRefusal)
		}
		out.Items = append(out.Items, x)
	}
	slices.SortFunc(out.Items, func(a, b VantageView) int { return cmp.Compare(a.Vantage, b.Vantage) })
	if !v.hasAllReports {
		out.Voting, out.Ask = -1, v.leader
		return out
	}
	out.Voting = spec.Quorum.CountVotes(voting, rota.Up)
	if d == nil {
		return out
	}
	for _, x := range d.get(v).Vantages {
		if i := slices.IndexFunc(out.Items, func(i VantageView) bool { return i.Vantage == x.Vantage }); i >= 0 {
			out.Items[i].Compared, out.Items[i].Against, out.Items[i].Outlier = x.Claims, x.Against, x.Outlier()
		}
	}
	return out
}

func (x *VantageView) setCounts(c rota.StatusCounts) {
	x.Up, x.Down, x.Draining, x.Unknown = c.Up, c.Down, c.Draining, c.Unknown
}

// kind returns whether a vantage is a node of the cluster or an agent.
func (v *evidence) kind(vantage string) string {
	if vantage == v.node || slices.ContainsFunc(v.state.Nodes(), func(n rota.Node) bool { return n.Name == vantage }) {
		return "node"
	}
	return "agent"
}

// countPastVotes sets the counts of vantages whose report this node does not have, from their votes at the time of the
// verdicts.
func (v *evidence) countPastVotes(items []VantageView) {
	if v.hasAllReports {
		return
	}
	votes := map[string]*rota.StatusCounts{}
	for _, x := range items {
		if x.Report.IsZero() {
			votes[x.Vantage] = &rota.StatusCounts{}
		}
	}
	for _, t := range v.state.Targets() {
		for _, vote := range v.state.Verdict(t.ID).Votes {
			if c := votes[vote.Vantage]; c != nil {
				c.Add(vote.Status)
			}
		}
	}
	for i := range items {
		if c := votes[items[i].Vantage]; c != nil {
			items[i].Checks = c.Total()
			items[i].setCounts(*c)
		}
	}
}

// dissentCache has the last result of State.CompareVantages, which compares all opinions of all vantages. It is computed again
// only when one of its inputs changed.
type dissentCache struct {
	mu     sync.Mutex  // guards the fields below
	state  *rota.State // nil: there is no result
	voices []reportInputs
	last   rota.VantageComparison
	forget *time.Timer // nil: nothing was compared yet
}

// dissentKept is how long the inputs are kept after the last question. With 100,000 services, old ones take tens of megabytes.
const dissentKept = 20 * time.Second

// reportInputs is the part of a report on which the result depends. It is immutable.
type reportInputs struct {
	vantage, abstain string
	stale            bool
	opinions         []*rota.Opinion
}

func (d *dissentCache) get(v *evidence) rota.VantageComparison {
	spec := v.state.SpecWithoutServices()
	maxAge := cmp.Or(spec.Quorum.MaxAge, rota.DefaultMaxAge)
	var voices []reportInputs
	for _, r := range v.reports {
		if r != nil {
			voices = append(voices, reportInputs{r.Vantage, r.Abstain, v.now.Sub(r.At) > maxAge, r.Opinions})
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.state == nil || !v.state.SameServices(d.state) || !slices.EqualFunc(d.voices, voices, reportInputs.equal) {
		d.last = v.state.CompareVantages(v.reports, v.now)
	}
	if d.state, d.voices = v.state.OnlyServices(), voices; d.forget == nil {
		d.forget = time.AfterFunc(dissentKept, func() {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.state, d.voices = nil, nil
		})
	}
	d.forget.Reset(dissentKept)
	return d.last
}

func (a reportInputs) equal(b reportInputs) bool {
	return a.vantage == b.vantage && a.abstain == b.abstain && a.stale == b.stale && (sameSlice(a.opinions, b.opinions) || slices.Equal(a.opinions, b.opinions))
}

// sameSlice reports whether a and b are the same slice. Neither may be modified.
func sameSlice[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }
