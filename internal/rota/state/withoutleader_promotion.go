package state

import (
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// The last leader knew a database's replica as down, because only the primary passes the check. This file has the rules
// for a replica that is promoted while there is no leader.

// admitOwnStandbys is for a service that follows the committed verdicts in a local copy. If a person has sent the
// clients away, the endpoints that only this node finds up can take them.
//
// Such an endpoint stays up for as long as it serves, because only a person may move the clients again. Otherwise a
// restart of the new primary would send them back to the drained one.
func (t *transaction) admitOwnStandbys(p *packedService, endpoints []selection.EndpointState, prev *selection.Selection) {
	committed := t.state.Committed().Selection(p.name)
	if committed == nil || prev == nil || !needsStandby(committed, endpoints) {
		return
	}
	for i, own := range t.endpointStates(p, &t.state.health) {
		if endpoints[i].Health == rota.Up || own.Override.TakesOut() {
			continue
		}
		if m := prev.Candidate(own.Address); own.Health == rota.Up {
			endpoints[i] = own
		} else if m != nil && servesAndIsUp(*m) {
			endpoints[i].Health, endpoints[i].Unreachable = rota.Up, false
		}
	}
}

// needsStandby reports whether a person has taken out an endpoint of the committed answer, or any endpoint while
// nothing in that answer works. The drain of an idle endpoint is no order to move clients.
func needsStandby(committed *selection.Selection, endpoints []selection.EndpointState) bool {
	answerWorks := slices.ContainsFunc(committed.Candidates(), servesAndIsUp)
	return slices.ContainsFunc(endpoints, func(e selection.EndpointState) bool {
		if !e.Override.TakesOut() {
			return false
		}
		m := committed.Candidate(e.Address)
		return !answerWorks || m != nil && m.Serves()
	})
}

func servesAndIsUp(m selection.Candidate) bool { return m.Serves() && m.Health == rota.Up }

// upOnThisNode returns the endpoints of a service that a local copy finds up, whatever its selection says. It returns
// nil for a committed state.
func (s *State) upOnThisNode(n rota.Name) map[netip.Addr]bool {
	if !s.DecidesAlone() {
		return nil
	}
	p := serviceNamed(s.Catalog().services, n)
	if p == nil {
		return nil
	}
	up := map[netip.Addr]bool{}
	for _, e := range (&transaction{state: s}).endpointStates(p, &s.health) {
		up[e.Address] = e.Health == rota.Up
	}
	return up
}
