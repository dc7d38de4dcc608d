package status

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/witness"
)

// Impact is what clients of a service notice. The status of a service does not say it: a degraded one works, unless a DNS keeps its dead address.
// It chooses the words of a headline: from Served, or else from the doubts about it.
type Impact int

// The impacts, the worst first.
const (
	ImpactDown       Impact = iota // they get no address that works, or their zone fails
	ImpactDead                     // they get dead addresses beside healthy ones
	ImpactFamilyDown               // no endpoint of one address family is up
	ImpactMaybeDead                // an endpoint is down, and a DNS that is not in sync may still have it; the name was never written; or a region cannot reach its answer
	ImpactFallback                 // they get the fallback, which nobody checks
	ImpactPanic                    // health is ignored, but they get no address that is known to fail
	ImpactNotInSync                // a DNS has other records than wanted, or cannot be read
	ImpactUnknown                  // they get an address on which no check has a current result
	ImpactUpdating                 // a change is being written
	ImpactUnchecked                // the service is disabled, or has no checks
	ImpactNone
)

// Harms reports whether requests of clients may fail.
func (i Impact) Harms() bool { return i <= ImpactMaybeDead }

// dnsFaults is what the propagation check has found that can reach clients.
type dnsFaults struct {
	stale    []rota.Name     // zones
	disputed map[string]bool // services whose publishers disagree
}

// findDNSFaults reads the findings themselves: a problem stands for all zones of a name server, and names only some.
func findDNSFaults(st *state.State, p *Proof) dnsFaults {
	out := dnsFaults{disputed: map[string]bool{}}
	if p == nil {
		return out
	}
	for i := range p.Zones {
		z := &p.Zones[i]
		if slices.ContainsFunc(z.Findings, func(f witness.ProofFinding) bool {
			return f.Code == "stuck-secondary" || st.Service(rota.Name(f.Name+".")) != nil
		}) {
			out.stale = append(out.stale, rota.Name(z.Zone+"."))
		}
	}
	for _, d := range p.Disagreements {
		out.disputed[d.Service] = true
	}
	return out
}

// isStale reports whether a name server of a service has wrong records of it, or of other names in its zone.
func (f dnsFaults) isStale(n rota.Name) bool {
	return f.disputed[n.Short()] || slices.ContainsFunc(f.stale, n.In)
}

// unresolvable reports whether a finding with this code leaves resolvers without an answer from a zone. If only some of
// its servers are lame, they ask the others.
func unresolvable(z *witness.ProofZone, code string) bool {
	public, lame := 0, 0
	for _, s := range z.Servers {
		if s.Origin {
			continue
		}
		if public++; s.State == "lame" || s.State == "silent" {
			lame++
		}
	}
	return code == "missing-zone" || code == "wrong-ds" || code == "lame" && lame > 0 && lame == public
}

// impact returns the impact on a service, of which s is the view.
func (v *View) impact(svc *rota.Service, s *ServiceView, faults dnsFaults) Impact {
	out := impactOf(s, v.checked(svc), faults.isStale(svc.Name))
	unwritten := s.Blocked == "failing" && slices.ContainsFunc(v.outlets(svc), func(o outlet) bool { return o.known && len(o.has) == 0 })
	unreachable := len(s.Unreachable) > 0 && slices.ContainsFunc(v.brokenPaths(svc), func(b brokenPath) bool { return b.inUse })
	if unwritten || unreachable {
		return min(out, ImpactMaybeDead)
	}
	return out
}

// impactOf returns the impact on a service whose name is answered. checked is what evidence.checked returns; stale means that a name server of its zone has wrong records.
func impactOf(s *ServiceView, checked Impact, stale bool) Impact {
	inSync := s.Blocked == "" || s.Blocked == "standby" || s.Blocked == "pending"
	stale = stale && s.Agreeing < s.Servers
	usesFallback := s.ModeA == selection.ModeFallback || s.ModeAAAA == selection.ModeFallback
	switch served := &s.Served; {
	case served.Gets == GetsNothing && usesFallback && len(s.Dead) == 0 && inSync && !stale:
		return ImpactFallback
	case served.Gets == GetsNothing && served.Family != "":
		return ImpactFamilyDown
	case served.Gets == GetsNothing && served.Place == "":
		return ImpactDown
	case served.Gets.IsOutage():
		return ImpactDead
	case len(s.Replaced) > 0:
		return ImpactUnknown
	case s.Down > s.ExpectedDown && (stale || s.Blocked == "failing" && len(s.Clients) == 0):
		return ImpactMaybeDead
	case s.Status == "panic" && !served.IsLastResort():
		return ImpactPanic
	case s.Status == "warmup", s.Blocked == "unread":
		return ImpactUnknown
	case !inSync, stale:
		return ImpactNotInSync
	case s.Status == "disabled":
		return ImpactUnchecked
	case len(s.Undecided)+len(s.Trials) > 0:
		return ImpactUnknown
	case s.Blocked == "pending":
		return min(checked, ImpactUpdating)
	}
	return checked
}

// checked returns ImpactNone if some vantage votes on each check of the endpoints in the answer. Verdicts do not tell, because they stay when votes end.
func (v *evidence) checked(svc *rota.Service) Impact {
	sel := v.State.Selection(svc.Name)
	if sel == nil || !v.HasAllReports && v.leader == "" && !v.alone {
		return ImpactUnknown
	}
	out := ImpactUnchecked
	for i := range svc.Endpoints {
		e := &svc.Endpoints[i]
		if m := sel.Candidate(e.Address); m == nil || !m.Serves() {
			continue
		}
		for _, c := range v.votesByCheck(e) {
			if !slices.ContainsFunc(c.votes, func(x rota.Vote) bool { return x.Status != rota.Unknown }) {
				return ImpactUnknown
			}
			out = ImpactNone
		}
	}
	return out
}

// unvotedServices returns those with a target on which no vantage with a report here votes.
func (in *situation) unvotedServices() map[rota.Name]bool {
	var lists [][]*rota.Opinion
	for _, x := range in.vantages.Items {
		if x.State == "voting" {
			lists = append(lists, in.view.reportOf(x.Vantage).Opinions)
		}
	}
	out := map[rota.Name]bool{}
	for id := range in.state.TargetSet().IDs() { // sorted, as the opinions are
		voted := false
		for i := 0; i < len(lists) && !voted; i++ {
			for len(lists[i]) > 0 && lists[i][0].Target < id {
				lists[i] = lists[i][1:]
			}
			if len(lists[i]) > 0 && lists[i][0].Target == id {
				voted, lists[i] = lists[i][0].Status != rota.Unknown, lists[i][1:]
			}
		}
		if !voted {
			for _, n := range in.state.Catalog().ServicesWith(id) {
				out[n] = true
			}
		}
	}
	return out
}
