package state

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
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

// PromotionsSince returns the promotions that a local copy follows. before has the node's previous answers, and known
// is the previous result.
//
// A promotion begins when clients of a service with expect_up move to an endpoint that the leader does not know as up.
// It ends when they leave that endpoint. A move to a surplus primary that the leader already knew is no promotion: the
// node may only be cut off from the right one.
func (s *State) PromotionsSince(before *State, known []Failover) []Failover {
	var out []Failover
	begins := map[rota.Name]bool{}
	for _, n := range ChangedSelections(before, s) {
		if !s.followsPromotion(n, before.Selection(n)) {
			continue
		}
		f := Failover{Service: n, Began: s.at}
		for _, m := range immutable.Filter(s.Selection(n).Candidates(), servesAndIsUp) {
			f.Primaries = append(f.Primaries, m.Address)
		}
		out, begins[n] = append(out, f), true
	}
	for _, f := range known {
		f.Primaries = candidatesWhere(s.Selection(f.Service), f.Primaries, selection.Candidate.Serves)
		if len(f.Primaries) > 0 && !begins[f.Service] {
			out = append(out, f)
		}
	}
	slices.SortFunc(out, func(a, b Failover) int { return cmp.Compare(a.Service, b.Service) })
	return out
}

// followsPromotion reports whether a promotion of a service begins with the step from an earlier selection to s.
func (s *State) followsPromotion(n rota.Name, earlier *selection.Selection) bool {
	if !s.DecidedLocally(n) || earlier == nil {
		return false
	}
	v, committed := s.Service(n), s.Committed().Selection(n)
	if v == nil || committed == nil || v.Policy.ExpectUp == 0 || !v.Policy.FailsOverLocally() {
		return false
	}
	return slices.ContainsFunc(s.Selection(n).Candidates(), func(m selection.Candidate) bool {
		was, atLeader := earlier.Candidate(m.Address), committed.Candidate(m.Address)
		joins := servesAndIsUp(m) && was != nil && !was.Serves()
		return joins && atLeader != nil && !isUp(*atLeader)
	})
}

// DuePromotions returns the promotions that the leader of a committed state needs now, and those that it may need
// later. A promotion is due when the leader finds the endpoint up, but leaves it out as surplus. Earlier, the report
// would have no effect, because the state does not remember it.
func (s *State) DuePromotions(all []Failover) (due, later []Failover) {
	for _, f := range all {
		sel := s.Selection(f.Service)
		isSurplus := func(m selection.Candidate) bool { return m.Cause == selection.CauseUnexpected }
		if len(candidatesWhere(sel, f.Primaries, isSurplus)) == 0 {
			later = append(later, f)
			continue
		}
		if !s.knowsBetterThan(f) {
			due = append(due, f)
		}
		// The verdict for the other address family may come later.
		f.Primaries = candidatesWhere(sel, f.Primaries, func(m selection.Candidate) bool { return !isUp(m) })
		if len(f.Primaries) > 0 {
			later = append(later, f)
		}
	}
	return due, later
}

// knowsBetterThan reports whether the cluster's answer counts more than a node's promotion. That is so if the leader
// already worked at that time, so that only this node was cut off, or if the promoted endpoint has failed since.
func (s *State) knowsBetterThan(f Failover) bool {
	hadLeader := s.hosts.leasesSince.Before(f.Began) // each election begins the leases anew
	failedSince := func(m selection.Candidate) bool { return m.Fell.After(f.Began) }
	return hadLeader || len(candidatesWhere(s.Selection(f.Service), f.Primaries, failedSince)) > 0
}

// learnPromotion lets the next decision of a service prefer the endpoints that a node reports.
func (t *transaction) learnPromotion(f Failover) {
	if !t.state.ServiceList().Has(f.Service) {
		return
	}
	if t.primaries == nil {
		t.primaries = map[rota.Name][]netip.Addr{}
	}
	t.primaries[f.Service] = f.Primaries
	t.mustDecide(f.Service)
}

// candidatesWhere returns those addresses whose candidate in a selection is wanted. The selection may be nil.
func candidatesWhere(sel *selection.Selection, addresses []netip.Addr, want func(selection.Candidate) bool) []netip.Addr {
	if sel == nil {
		return nil
	}
	return immutable.Filter(addresses, func(a netip.Addr) bool {
		m := sel.Candidate(a)
		return m != nil && want(*m)
	})
}

func isUp(m selection.Candidate) bool { return m.Health == rota.Up }
