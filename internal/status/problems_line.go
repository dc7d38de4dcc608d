package status

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Two nodes that have lost each other cannot tell a dead server from a broken line, unless the other node writes to a DNS
// that both can read. Then an address that this node finds down is only unreachable, and nobody is advised to fail over.

// signsOfLife returns the signs that count now. A sign outlasts its wait for a moment, because this node then removes the
// address, and the other node needs some seconds to put it back.
func (v *View) signsOfLife() (out []rota.SignOfLife) {
	for _, p := range v.Publishers {
		for i := 0; p.Alone && i < len(p.Zones); i++ {
			for _, sign := range p.Zones[i].SignsOfLife {
				if v.Now.Before(sign.Until.Add(passingFor)) {
					out = append(out, sign)
				}
			}
		}
	}
	return out
}

// isBehindBrokenLine reports whether the other node has written the address of an endpoint, or an address at its site.
// An endpoint that the last leader had found down is dead, whatever happened to the line since.
func (v *View) isBehindBrokenLine(svc *rota.Service, e *rota.Endpoint) bool {
	if !v.State.DecidesAlone() {
		return false
	}
	if committed, _, _ := v.State.Committed().DecidingVerdict(svc.Name, e); committed.Status == rota.Down {
		return false
	}
	return slices.ContainsFunc(v.signsOfLife(), func(sign rota.SignOfLife) bool {
		return sign.Address == e.Address || sign.Site != "" && sign.Site == e.Site
	})
}

// isOnlyUnreachable reports whether all failing endpoints of a service are behind a broken line.
func (v *View) isOnlyUnreachable(t *serviceTrouble) bool {
	for _, e := range t.failing {
		if !v.isBehindBrokenLine(t.Service, e) {
			return false
		}
	}
	return len(t.failing) > 0
}

// lineProblems says that only the connection between two nodes has failed, if there is a sign of that.
func (v *View) lineProblems() []Finding {
	signs := v.signsOfLife()
	if len(signs) == 0 {
		return nil
	}
	newest := slices.MaxFunc(signs, func(a, b rota.SignOfLife) int { return a.Seen.Compare(b.Seen) })
	var addresses []netip.Addr
	for _, sign := range signs {
		addresses = append(addresses, sign.Address)
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	names := stringsOf(slices.Compact(addresses))
	clock := func(t time.Time) string { return t.UTC().Format(time.TimeOnly) + " UTC" }

	p := Problem{Kind: problemUnreachable, Subject: "the other node's site from " + v.node, Node: v.node, Next: "rota cluster status"}
	p.addCause(fmt.Sprintf("Probably only the connection between the nodes is down. %s cannot reach %s, but the other node "+
		"could at %s, as its write to the DNS shows.", v.node, humanize.Names(names, maxNamed), clock(newest.Seen)))
	p.addEffect(fmt.Sprintf("rota keeps such addresses in the DNS until %s, even if that server dies.", clock(newest.Until)))
	p.addAdvice(fmt.Sprintf("Repair the connection, and do not fail over a database while the other server may be running. "+
		"If that server is really down, `%s` ends the wait, and moves all services away from it.", selection.DrainHere(names[0])))
	return []Finding{{Problem: p}}
}
