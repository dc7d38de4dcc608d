package state

import (
	"reflect"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// WithKeptAnswers returns a local copy in which services keep their earlier answers while a vote is withheld on an endpoint that would get new clients.
// What arrives after a trouble may be older than the node's last failed probe: an order, a verdict that is committed late, the end of min_hold.
// The result is only for answering: apply events to s. It is nil if no answer is kept.
func (s *State) WithKeptAnswers(earlier *State, r *rota.Report) (out *State) {
	for _, n := range ChangedSelections(earlier, s) {
		v, old := s.Service(n), earlier.Service(n)
		if v == nil || !s.awaitsProbe(v, earlier.Selection(n), r) || !reflect.DeepEqual(v, old) || s.Catalog().sitesOf(v) != earlier.Catalog().sitesOf(old) {
			continue
		}
		if out == nil {
			out = new(*s)
		}
		out.selections, out.local.services = out.selections.With(n, earlier.selections.Value(n)), out.local.services.With(n, struct{}{})
	}
	return out
}

// awaitsProbe reports whether the report has nothing against the endpoints that served before, and a withheld vote on one that begins to serve.
func (s *State) awaitsProbe(v *rota.Service, before *selection.Selection, r *rota.Report) (awaits bool) {
	after := s.Selection(v.Name)
	if before == nil || after == nil {
		return false
	}
	isWithheld := func(id rota.TargetID) bool { return r.Opinion(id).IsWithheld() }
	isDown := func(id rota.TargetID) bool { return r.Opinion(id) != nil && r.Opinion(id).Status == rota.Down }
	for i, targets := range s.Catalog().RequiredOf(v.Name) {
		serves := func(sel *selection.Selection) bool {
			m := sel.Candidate(v.Endpoints[i].Address)
			return m != nil && m.Serves()
		}
		withheld := slices.ContainsFunc(targets, isWithheld)
		if serves(before) && (withheld || slices.ContainsFunc(targets, isDown)) {
			return false
		}
		awaits = awaits || withheld && serves(after)
	}
	return awaits
}
