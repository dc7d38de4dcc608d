package api

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// view is the data for one request, all from the same moment.
type view struct {
	*rota.State
	now        time.Time
	reports    []*rota.Report
	publishers []PublisherStatus
	probes     func(rota.TargetID) (TargetProbes, bool)
	node       string // name of this node
	traces     bool   // show traces of probes
	agreement  func(rota.Name) rota.Agreement

	hasAllReports bool   // this node receives the reports of all vantages
	leader        string // the node that does, if it is another one; empty: there is no leader
	removed       bool   // this node was removed from the cluster
	undecided     string // why no new verdict reaches this node, after "because"; empty: they do
	takesNoOrders bool   // with undecided: overrides do not reach it either

	nodeFreeze *rota.Freeze // of this node alone
	answered   *rota.State  // with nodeFreeze: the state from which its name server answers
}

func (s *Server) view() *view {
	v := &view{
		agreement: s.o.Agreement,
		State:     s.o.Source.State(), now: s.o.Now(), reports: s.o.Reports(), publishers: s.o.Publishers(), probes: s.o.Probes, node: s.o.Node,
	}
	v.readCluster(s.o.Cluster)
	if s.o.Frozen != nil && s.o.Answered != nil {
		v.nodeFreeze, v.answered = s.o.Frozen(), s.o.Answered()
	}
	return v
}

// readCluster sets whether this node receives the reports of all vantages: it does if it leads, or if it runs alone.
func (v *view) readCluster(cluster func() ClusterStatus) {
	if cluster == nil {
		v.hasAllReports = true
		return
	}
	c := cluster()
	v.hasAllReports, v.removed = c.Leading, c.Removed
	if c.Leader != c.Node {
		v.leader = c.Leader
	}
	p := nodeState(&c, nil, v.now)
	if p == nil || !p.StopsVerdicts() {
		return
	}
	switch v.takesNoOrders = !strings.Contains(p.Text, TroubleNoQuorum); {
	case !v.takesNoOrders:
		v.undecided = TroubleNoQuorum
	case p.Kind == problemOutdated:
		v.undecided = "this node receives no new decisions"
	case c.Leader == "":
		v.undecided = "no node leads"
	default:
		v.undecided = "the cluster cannot decide"
	}
}

// unknownReason says which node to ask for what this one does not know.
func (v *view) unknownReason() string {
	if v.leader == "" {
		return "there is no leader to ask"
	}
	return "only the leader " + v.leader + " knows this"
}

// votes returns the vote of each vantage on a target. If this node does not lead, it has only its own report, and
// returns the other votes as they were at the time of the verdict.
func (v *view) votes(id rota.TargetID) []rota.Vote {
	out := v.Votes(id, v.reports, v.now)
	if v.hasAllReports {
		return out
	}
	then := v.Verdict(id).Votes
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

func list[T any](v *view, items []T) *List[T] {
	if items == nil {
		items = []T{}
	}
	return &List[T]{Index: v.Index(), At: v.At(), Items: items}
}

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

func orEmptyStrings(s []string) []string {
	if s == nil {
		return []string{}
	}
	return s
}
