package status

import (
	"cmp"
	"slices"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

// Vantages returns all vantages, and which of them can vote now. It does not read their opinions.
func (v *evidence) Vantages(stats []cluster.VantageStats) VantageList {
	spec := v.State.SpecWithoutServices()
	out := VantageList{
		Index: v.State.Index(), At: v.State.At(), Of: cmp.Or(spec.Quorum.Of, "nodes"), Voices: spec.Quorum.VotesOf(spec.Vantages), Items: []VantageView{},
	}
	count := leader.NewBallot(v.State, v.reports, v.Now).CountVantages()
	out.Need, _ = count.Needed(count.Voices)
	maxAge := cmp.Or(spec.Quorum.MaxAge, rota.DefaultMaxAge)
	for _, c := range spec.Vantages {
		x := VantageView{Vantage: c.Name, Site: c.Site, Kind: v.kind(c.Name), State: "silent", Reason: "no report was received"}
		if !v.HasAllReports && c.Name != v.node {
			x.State, x.Reason = "unknown", v.unknownReason()
		}
		if r := v.reportOf(c.Name); r != nil {
			x.Report, x.Seq, x.Checks, x.State, x.Reason = r.At, r.Seq, len(r.Opinions), "voting", ""
			switch {
			case r.OutOfContact && r.At.IsZero():
				x.State, x.Reason = "silent", leader.OutOfContactReason
			case r.OutOfContact:
				x.State, x.Reason = "stale", leader.OutOfContactReason
			case v.Now.Sub(r.At) > maxAge:
				x.State, x.Reason = "stale", "its report is older than "+maxAge.String()
			case r.Abstain != "":
				x.State, x.Reason = "abstaining", text.CleanReason("%s", r.Abstain)
			}
		}
		if i := slices.IndexFunc(stats, func(s cluster.VantageStats) bool { return s.Vantage == c.Name }); i >= 0 && v.HasAllReports {
			s := stats[i]
			x.From, x.Offset, x.Bytes, x.Taken, x.Refused, x.Twice = s.From, s.Offset, s.LastBytes, s.Accepted, s.Refused, s.DuplicateSeen
			x.LastRefusal = text.CleanReason("%s", s.LastRefusal)
		}
		out.Items = append(out.Items, x)
	}
	slices.SortFunc(out.Items, func(a, b VantageView) int { return cmp.Compare(a.Vantage, b.Vantage) })
	if !v.HasAllReports {
		out.Voting, out.Ask = -1, v.leader
		return out
	}
	out.Voting = count.CountVotes(count.Votes, rota.Up)
	return out
}

// CountOpinions sets what the vantages hold, and how often they contradict each other. It returns the services on which they do.
func (v *evidence) CountOpinions(items []VantageView) []leader.ServiceDisagreement {
	var compared leader.VantageComparison
	if v.HasAllReports && len(items) > 1 {
		compared = leader.NewBallot(v.State, v.reports, v.Now).CompareVantages()
	}
	for i, d := range compared.Vantages { // both are sorted by name
		items[i].Compared, items[i].Against, items[i].Outlier = d.Claims, d.Against, d.Outlier()
	}
	for i := range items {
		x := &items[i]
		var held rota.StatusCounts
		for _, o := range cmp.Or(v.reportOf(x.Vantage), &rota.Report{}).Opinions {
			held.Add(o.Status)
			if o.Status == rota.Up && o.Class != rota.ClassOK && o.Class != rota.ClassNone {
				x.Failing++
			}
		}
		x.setCounts(held)
		x.Noisy = leader.NoisyVantage(x.Failing, x.Up)
	}
	return compared.Services
}

// reportOf returns the report of a vantage, or nil.
func (v *evidence) reportOf(vantage string) *rota.Report {
	if i := slices.IndexFunc(v.reports, func(r *rota.Report) bool { return r != nil && r.Vantage == vantage }); i >= 0 {
		return v.reports[i]
	}
	return nil
}

func (x *VantageView) setCounts(c rota.StatusCounts) {
	x.Up, x.Down, x.Draining, x.Unknown = c.Up, c.Down, c.Draining, c.Unknown
}

// kind returns whether a vantage is a node of the cluster or an agent.
func (v *evidence) kind(vantage string) string {
	if vantage == v.node || slices.ContainsFunc(v.State.Members().Nodes(), func(n state.Node) bool { return n.Name == vantage }) {
		return "node"
	}
	return "agent"
}

// CountPastVotes sets the counts of vantages whose report this node does not have, from their votes at the time of the
// verdicts.
func (v *evidence) CountPastVotes(items []VantageView) {
	if v.HasAllReports {
		return
	}
	votes := map[string]*rota.StatusCounts{}
	for _, x := range items {
		if x.Report.IsZero() {
			votes[x.Vantage] = &rota.StatusCounts{}
		}
	}
	for _, id := range v.State.TargetIDs() {
		for _, vote := range v.State.Verdict(id).Votes {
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
