package api

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// LeaderTrouble returns what only the leader can know and the other nodes must not deny: that too few vantages vote, and that another DNS keeps a
// dead address. The texts are for ClusterHealth.Others of those nodes. It is cheap while nothing is wrong.
func (s *Reader) LeaderTrouble() []string {
	v := s.view()
	if !v.hasAllReports {
		return nil
	}
	var out []string
	in := s.situation(v)
	if found := in.vantageProblems(); len(found) > 0 && found[0].Kind == problemUndecided {
		out = append(out, fmt.Sprintf("%s: %s, %d of the %d that are needed", rota.TroubleUndecided, TroubleNoQuorum, in.vantages.Voting, in.vantages.Need))
	}
	stopped := func(p PublisherStatus) bool {
		return slices.ContainsFunc(p.Zones, func(z PublishedZone) bool { return z.Drift+len(z.Held) > 0 || z.State == "failing" })
	}
	if !slices.ContainsFunc(v.publishers, stopped) {
		return out
	}
	for _, f := range in.serviceProblems() {
		if f.inDNS {
			p := f.complete()
			first, _, _ := strings.Cut(p.Text, ". ")
			return append(out, fmt.Sprintf("%s: %s: %s; on this node, %s", TroubleDead, p.Subject, first, NextText(p.Next, p.Ends)))
		}
	}
	return out
}
