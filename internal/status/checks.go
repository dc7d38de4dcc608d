package status

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/util/text"
)

// Check returns a target and the services that use it.
func (v *View) Check(t rota.Target, traces bool) CheckView {
	d := v.State.Verdict(t.ID)
	votes := v.votes(t.ID)
	count := leader.Recount(v.State.Catalog(), t.ID, votes)
	out := CheckView{
		Target: t.ID, Check: t.Check.Name, Kind: t.Check.Kind, Address: t.Address, Services: []string{},
		Interval: t.Check.Interval, Timeout: t.Check.Timeout, Verdict: d.Status, Since: d.Since,
		Votes: v.voteViews(t.ID, votes), Voices: count.Voices, Lazy: t.Lazy,
	}
	out.Need, _ = count.Needed(count.Voices)
	for _, n := range v.State.Catalog().ServicesWith(t.ID) {
		out.Services = append(out.Services, n.Short())
		if v.State.Health().OnTrial(n, t.Check) {
			out.Trials = append(out.Trials, n.Short())
		}
	}
	if p, ok := v.probes(t.ID); ok {
		if !traces {
			p.Recent = withoutTraces(p.Recent)
		}
		out.Probes = &p
	}
	return out
}

// voteViews returns the votes on a target, and how long the probes take of the vantages whose reports this node has.
func (v *evidence) voteViews(id rota.TargetID, votes []rota.Vote) []VoteView {
	out := make([]VoteView, len(votes))
	for i, vote := range votes {
		vote.Reason = text.CleanReason("%s", vote.Reason)
		out[i].Vote = vote
		if r := v.reportOf(vote.Vantage); r != nil && vote.Status == rota.Up {
			_, took := r.Find(id)
			out[i].Took = took.Milliseconds()
		}
	}
	return out
}

// withoutTraces returns probes without sent and received data and certificates: these are most of the size of a probe.
func withoutTraces(probes []Probe) []Probe {
	out := slices.Clone(probes)
	for i := range out {
		out[i].Sent, out[i].Received, out[i].TLS = "", "", nil
	}
	return out
}
