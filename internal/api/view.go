package api

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// evidence is what this node knows of the health of endpoints at one moment: the verdicts, and the votes of the vantages.
type evidence struct {
	state   *rota.State
	now     time.Time
	reports []*rota.Report
	node    string // name of this node

	hasAllReports bool   // this node receives the reports of all vantages
	leader        string // the node that does, if it is another one; empty: there is no leader
	removed       bool   // this node was removed from the cluster
	undecided     string // why no new verdict reaches this node, after "because"; empty: they do
	alone         bool   // this node decides alone, so the former votes of others do not count
	takesNoOrders bool   // with undecided: overrides do not reach it either
}

// view compares the evidence with what is in the DNS. It is made for one request.
type view struct {
	evidence
	publishers publishers
	probes     func(rota.TargetID) (TargetProbes, bool)
	agreement  func(rota.Name) rota.Agreement
	ordersHere bool // this node takes orders with --here

	nodeFreeze *rota.Freeze // of this node alone
	answered   *rota.State  // with nodeFreeze: the state from which its name server answers
}

func (s *Reader) view() *view {
	v := &view{
		evidence:   evidence{state: s.o.LocalState(), now: s.o.Now(), reports: s.o.Reports(), node: s.o.Node},
		publishers: s.o.Publishers(), probes: s.o.Probes, agreement: s.o.Agreement, ordersHere: s.o.AppendHere != nil,
	}
	v.readCluster(s.o.Cluster)
	if s.o.Frozen != nil && s.o.Answered != nil {
		v.nodeFreeze, v.answered = s.o.Frozen(), s.o.Answered()
	}
	return v
}

// tooFewVotes is a reason why there is no new verdict.
const tooFewVotes = "too few vantages vote"

// readCluster sets whether this node receives the reports of all vantages: it does if it leads, or if it runs alone.
func (v *evidence) readCluster(cluster func() ClusterStatus) {
	if cluster == nil {
		v.hasAllReports = true
		return
	}
	c := cluster()
	v.hasAllReports, v.removed = c.Leading, c.Removed
	v.alone = !c.AloneSince.IsZero()
	if c.Leader != c.Node {
		v.leader = c.Leader
	}
	p, noQuorum := nodeState(&c, nil, v.now)
	if p == nil || !p.StopsVerdicts() {
		return
	}
	switch v.takesNoOrders = !noQuorum; {
	case noQuorum:
		v.undecided = tooFewVotes
	case p.Kind == problemOutdated:
		v.undecided = "this node receives no new decisions"
	case c.Leader == "":
		v.undecided = "no node leads"
	default:
		v.undecided = "the cluster cannot decide"
	}
}

// unknownReason says which node to ask for what this one does not know.
func (v *evidence) unknownReason() string {
	if v.leader == "" {
		return "there is no leader to ask"
	}
	return "only the leader " + v.leader + " knows this"
}

// hearsFrom reports whether this node receives the reports of a vantage.
func (v *evidence) hearsFrom(vantage string) bool { return v.hasAllReports || vantage == v.node }

// votes returns the vote of each vantage on a target. If this node does not lead, it has only its own report, and
// returns the other votes as they were at the time of the verdict.
func (v *evidence) votes(id rota.TargetID) []rota.Vote {
	out := v.state.Ballot(v.reports, v.now).Votes(id)
	if v.hasAllReports || v.alone {
		return out
	}
	then := v.state.Verdict(id).Votes
	for i := range out {
		if out[i].Vantage == v.node {
			continue
		}
		if j := slices.IndexFunc(then, func(x rota.Vote) bool { return x.Vantage == out[i].Vantage }); j >= 0 {
			out[i] = then[j]
			continue
		}
		out[i] = rota.Vote{Vantage: out[i].Vantage, Site: out[i].Site, Reason: v.unknownReason()}
	}
	return out
}

// unusual returns the services that may have a problem: rota.UnusualServices, and those of which a vantage finds an endpoint down or draining, or cannot
// read an exporter. It may also have names of removed services.
func (v *evidence) unusual() map[rota.Name]bool {
	out := rota.UnusualServices(v.state)
	for _, r := range v.reports {
		if r == nil {
			continue
		}
		for _, o := range r.Opinions {
			if o.Status == rota.Down || o.Status == rota.Draining || o.Status == rota.Unknown && o.Class == rota.ClassExporter {
				for _, n := range v.state.Catalog().ServicesWith(o.Target) {
					out[n] = true
				}
			}
		}
	}
	return out
}

// servicesAmong yields the services with these names, sorted.
func servicesAmong(st *rota.State, names map[rota.Name]bool) iter.Seq[*rota.Service] {
	return func(yield func(*rota.Service) bool) {
		for _, n := range slices.Sorted(maps.Keys(names)) {
			if svc := st.Service(n); svc != nil && !yield(svc) {
				return
			}
		}
	}
}

func list[T any](st *rota.State, items []T) *List[T] { return page(st, items, "") }

func stringsOf[T fmt.Stringer](in []T) []string {
	out := make([]string, len(in))
	for i, x := range in {
		out[i] = x.String()
	}
	return out
}

func shortName(n rota.Name) string {
	if n == "" {
		return ""
	}
	return n.Short()
}
