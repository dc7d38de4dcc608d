package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

// VantageState says whether the votes of a vantage count.
//
//rota:enum
type VantageState string

const (
	// VantageVoting means that its votes count.
	VantageVoting VantageState = "voting"

	// VantageAbstaining means that it reports, but does not trust its own probes.
	VantageAbstaining VantageState = "abstaining"

	// VantageStale means that its last report is too old to count.
	VantageStale VantageState = "stale"

	// VantageSilent means that no report was received.
	VantageSilent VantageState = "silent"

	// VantageUnknown means that its reports go to the leader, and this node has no answer from the leader.
	VantageUnknown VantageState = "unknown"
)

// VantageView is the current state of a vantage.
type VantageView struct {
	Vantage string       `json:"vantage"`
	Site    string       `json:"site"`
	Kind    string       `json:"kind" enum:"node,agent"`
	State   VantageState `json:"state"`
	Reason  string       `json:"reason,omitempty"`
	Report  time.Time    `json:"last_report,omitzero" doc:"When its last report was taken in; absent: none was, or it is not known here."`
	Seq     uint64       `json:"seq,omitempty"`
	Checks  int          `json:"checks" doc:"Targets that it speaks of. While its state is unknown, this and the other counts are 0."`
	Up      int          `json:"up"`
	Down    int          `json:"down"`
	Unknown int          `json:"unknown"`

	Draining int  `json:"draining"`
	Failing  int  `json:"failing" doc:"Of those up, the targets that failed and are not forgiven yet; 0 where its report is not known."`
	Noisy    bool `json:"noisy" doc:"So many are failing, at least 3 and a fifth of those up, that the way from this vantage is more likely bad than they are."`

	Compared int  `json:"compared" doc:"Targets that it and another vantage claim something of."`
	Against  int  `json:"against" doc:"Of these, those of which more than half of the others claim the opposite."`
	Outlier  bool `json:"outlier" doc:"It contradicts the others so often that it is more likely wrong than they are."`

	From        string            `json:"from,omitempty" doc:"Where its last report came from."`
	Offset      time.Duration     `json:"clock_offset_ns,omitempty" doc:"How far its clock is behind the leader's, with the way there."`
	Bytes       int               `json:"last_bytes,omitempty" doc:"Of its last report."`
	Taken       uint64            `json:"taken,omitempty" doc:"Reports that were taken since the leader started."`
	Refused     map[string]uint64 `json:"refused,omitempty" doc:"Reports that were refused, by kind."`
	LastRefusal string            `json:"last_refusal,omitempty" doc:"Why its newest report was refused; absent: it was taken."`
	Twice       time.Time         `json:"twice,omitzero" doc:"When two processes were last heard to report under its name."`
}

// VantageList is the vantages, and how many votes a verdict needs.
type VantageList struct {
	Index  uint64        `json:"index"`
	At     time.Time     `json:"at"`
	Of     string        `json:"of" enum:"nodes,sites" doc:"What has a vote."`
	Voting int           `json:"voting" doc:"Votes that count now; -1: unknown here."`
	Need   int           `json:"need" doc:"Votes that a change of verdict needs."`
	Voices int           `json:"voices" doc:"All votes."`
	Ask    string        `json:"ask,omitempty" doc:"While unknown here: the leader, which hears the reports; absent: there is none."`
	Items  []VantageView `json:"items" nullable:"false"`
}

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
		x := VantageView{Vantage: c.Name, Site: c.Site, Kind: v.kind(c.Name), State: VantageSilent, Reason: "no report was received"}
		if !v.HasAllReports && c.Name != v.node {
			x.State, x.Reason = VantageUnknown, v.unknownReason()
		}
		if r := v.reportOf(c.Name); r != nil {
			x.Report, x.Seq, x.Checks, x.State, x.Reason = r.At, r.Seq, len(r.Opinions), VantageVoting, ""
			switch {
			case r.OutOfContact && r.At.IsZero():
				x.State, x.Reason = VantageSilent, leader.OutOfContactReason
			case r.OutOfContact:
				x.State, x.Reason = VantageStale, leader.OutOfContactReason
			case v.Now.Sub(r.At) > maxAge:
				x.State, x.Reason = VantageStale, "its report is older than "+maxAge.String()
			case r.Abstain != "":
				x.State, x.Reason = VantageAbstaining, text.CleanReason("%s", r.Abstain)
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
		x.Up, x.Down, x.Draining, x.Unknown = held.Up, held.Down, held.Draining, held.Unknown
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

// kind returns whether a vantage is a node of the cluster or an agent.
func (v *evidence) kind(vantage string) string {
	if vantage == v.node || vantage == v.leader || slices.ContainsFunc(v.State.Members().Nodes(), func(n state.Node) bool { return n.Name == vantage }) {
		return "node"
	}
	return "agent"
}
