package state

import (
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// What the tests in package state_test need to see or to damage.

var (
	CompareUpdated = compareUpdated
	HasMarks       = hasMarks
)

func EqualServices(a, b *rota.Service) bool { return new(definitions).equal(a, b) }

func EqualChecks(a, b *rota.Check) bool { return new(definitions).equalChecks(a, b) }

func (c *Catalog) CheckKeys(n rota.Name) []string { return c.keys(n) }

func (s *State) PackedSelection(n rota.Name) selection.Packed {
	return immutable.Value(s.selections, n)
}

func (s *State) PackedVerdict(id rota.TargetID) *rota.Verdict {
	return immutable.Value(s.health.verdicts, id)
}

func (s *State) WithoutSelection(n rota.Name) *State {
	out := *s
	out.selections = immutable.Without(s.selections, n)
	return &out
}

// ApplyDecidingAll is Apply, but a whole configuration decides every service again.
func (s *State) ApplyDecidingAll(e Event) *State {
	all := *s
	for n := range immutable.All(s.selections) {
		if e.Spec != nil {
			all.waiting = immutable.With(all.waiting, n, s.at)
		}
	}
	next, err := all.Apply(e)
	if err != nil {
		return s
	}
	return next
}
