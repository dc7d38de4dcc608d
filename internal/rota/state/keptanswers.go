package state

import (
	"reflect"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// WithKeptAnswers returns a local copy in which services keep their earlier answers while a vote is withheld on an endpoint that would get new clients.
// What arrives after a trouble may be older than the node's last failed probe: an order, a verdict that is committed late, the end of min_hold.
// With alsoDown, a vote for down that the selection does not know has the same effect.
// The result is only for answering: apply events to s. It is nil if no answer is kept.
func (s *State) WithKeptAnswers(earlier *State, r *rota.Report, alsoDown bool) (out *State) {
	for _, n := range ChangedSelections(earlier, s) {
		v, old := s.Service(n), earlier.Service(n)
		if v == nil || !s.movesToFailed(v, earlier.Selection(n), r, alsoDown) || !reflect.DeepEqual(v, old) || s.Catalog().sitesOf(v) != earlier.Catalog().sitesOf(old) {
			continue
		}
		if out == nil {
			out = new(*s)
		}
		out.selections, out.local.services = out.selections.With(n, earlier.selections.Value(n)), out.local.services.With(n, struct{}{})
	}
	return out
}

// movesToFailed reports whether clients would get an endpoint whose last probe has failed, and have no reason to leave those that served before.
func (s *State) movesToFailed(v *rota.Service, before *selection.Selection, r *rota.Report, alsoDown bool) bool {
	after := s.Selection(v.Name)
	if before == nil || after == nil {
		return false
	}
	isWithheld := func(id rota.TargetID) bool { return r.Opinion(id).IsWithheld() }
	isDown := func(id rota.TargetID) bool { return r.Opinion(id) != nil && r.Opinion(id).Status == rota.Down }
	var failedJoins, drainedLeaves, workingServes bool
	for i, targets := range s.Catalog().RequiredOf(v.Name) {
		was, is := before.Candidate(v.Endpoints[i].Address), after.Candidate(v.Endpoints[i].Address)
		if was == nil || is == nil {
			continue
		}
		withheld, down := slices.ContainsFunc(targets, isWithheld), slices.ContainsFunc(targets, isDown)
		switch leaves, joins := was.Serves() && !is.Serves(), !was.Serves() && is.Serves(); {
		case leaves && (withheld || down), joins && is.Cause == selection.CauseForcedUp:
			return false
		case leaves && (is.Cause.Origin() == selection.ByPerson || is.Cause == selection.CauseAnnounced):
			drainedLeaves = true
		case joins && (withheld || alsoDown && down && is.Health != rota.Down):
			failedJoins = true
		case is.Serves() && !withheld && !down:
			workingServes = true
		}
	}
	return failedJoins && (!drainedLeaves || !workingServes)
}
