package leader

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// changedTargets returns the targets whose verdicts may have changed since the last call of Next, in sorted order.
func (l *Leader) changedTargets(s *state.State, reports seenReports) []rota.TargetID {
	isFirstCall := l.state == nil
	if isFirstCall || !sameVotingRules(l.state, s) || !sameAbsentVantages(s, l.reports, reports) {
		return allTargets(s)
	}
	targets := targetsOfChangedServices(l.state, s)
	for vantage, report := range reports {
		targets = appendChangedVotes(targets, l.reports[vantage], report)
	}
	slices.Sort(targets)
	return slices.Compact(targets)
}

// sameVotingRules reports whether two states count votes in the same way.
func sameVotingRules(a, b *state.State) bool {
	if a.Catalog() == b.Catalog() {
		return true
	}
	specA, specB := a.SpecWithoutServices(), b.SpecWithoutServices()
	sameSites := a.Catalog().SiteMap() == b.Catalog().SiteMap()
	return sameSites && specA.Quorum == specB.Quorum && slices.Equal(specA.Vantages, specB.Vantages)
}

// sameAbsentVantages reports whether the same vantages are absent as before. An absent vantage can lower the quorum
// for every target.
func sameAbsentVantages(s *state.State, before, after seenReports) bool {
	for _, v := range s.SpecWithoutServices().Vantages {
		if before[v.Name].isAbsent() != after[v.Name].isAbsent() {
			return false
		}
	}
	return true
}

func allTargets(s *state.State) (targets []rota.TargetID) {
	for _, target := range s.Targets() {
		targets = append(targets, target.ID)
	}
	return targets
}

func targetsOfChangedServices(before, after *state.State) []rota.TargetID {
	if after.SameServices(before) {
		return nil
	}
	var targets []rota.TargetID
	for name := range state.ChangedServices(before, after) {
		service := after.Service(name)
		if service == nil {
			continue
		}
		for i := range service.Endpoints {
			for target := range service.Endpoints[i].Targets() {
				targets = append(targets, target.ID)
			}
		}
	}
	return targets
}

// appendChangedVotes appends the targets on which the vote of one vantage may have changed between two reports.
func appendChangedVotes(targets []rota.TargetID, before, after seenReport) []rota.TargetID {
	if before == after {
		return targets
	}
	affectsAllVotes := before.fresh != after.fresh || !slices.Equal(before.starting(), after.starting())
	if affectsAllVotes {
		for _, opinion := range after.report.Opinions {
			targets = append(targets, opinion.Target)
		}
	}
	// If both reports are too old to count, their differences change no vote.
	if affectsAllVotes || after.fresh {
		// ChangedOpinions also finds the targets that the new report no longer contains.
		targets = append(targets, rota.ChangedOpinions(before.report, after.report)...)
	}
	return targets
}
