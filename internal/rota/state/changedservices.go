package state

import (
	"iter"
	"maps"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// ChangedServices yields each service whose definition, selection or spill differs between two states, sorted; also new and removed ones.
func ChangedServices(prev, next *State) iter.Seq[rota.Name] {
	var changed []rota.Name
	add := func(n rota.Name) { changed = append(changed, n) }
	immutable.ChangedKeys(prev.selections, next.selections, add)
	immutable.ChangedKeys(prev.load.balances, next.load.balances, add)
	if was, is := prev.Catalog(), next.Catalog(); was != is {
		was.eachDifferent(is, add)
	}
	slices.Sort(changed)
	return slices.Values(slices.Compact(changed))
}

// ChangedSelections returns the services whose selection differs between two states, sorted.
func ChangedSelections(prev, next *State) (changed []rota.Name) {
	immutable.ChangedKeys(prev.selections, next.selections, func(n rota.Name) { changed = append(changed, n) })
	slices.Sort(changed)
	return changed
}

// ChangedVerdicts returns the targets whose verdict may differ between two states, sorted.
func ChangedVerdicts(prev, next *State) (changed []rota.TargetID) {
	immutable.ChangedKeys(prev.health.verdicts, next.health.verdicts, func(id rota.TargetID) { changed = append(changed, id) })
	slices.Sort(changed)
	return changed
}

// eachDifferent calls visit for the services that only one of two configurations has, or that they define otherwise.
func (c *Catalog) eachDifferent(o *Catalog, visit func(rota.Name)) {
	immutable.EachDifference(c.services, o.services, func(a, b *packedService) {
		switch {
		case a == nil:
			visit(b.name)
		case b == nil || *a != *b:
			visit(a.name)
		}
	})
}

// AffectedServices lists the services of which a verdict, an override, the required checks, their trials or the selection differ between two states, sorted. Also
// listed are new and removed ones. The cost depends on the number of changes.
func AffectedServices(prev, next *State) []rota.Name {
	changed := map[rota.Name]bool{}
	add := func(n rota.Name) { changed[n] = true }
	immutable.ChangedKeys(prev.selections, next.selections, add)
	if prev.health.trials != next.health.trials {
		for _, x := range [][2]*State{{prev, next}, {next, prev}} {
			for n, keys := range immutable.All(x[0].health.trials) {
				if !slices.Equal(keys, x[1].health.Trials(n)) {
					add(n)
				}
			}
		}
	}
	immutable.ChangedKeys(prev.overrides.strictest, next.overrides.strictest, func(id rota.EndpointID) { add(id.Service) })
	states := []*State{prev, next}
	if prev.Catalog() == next.Catalog() {
		states = states[1:]
	}
	immutable.ChangedKeys(prev.health.verdicts, next.health.verdicts, func(id rota.TargetID) {
		for _, s := range states {
			for _, n := range s.Catalog().ServicesWith(id) {
				add(n)
			}
		}
	})
	if was := prev.Catalog(); was != next.Catalog() {
		was.eachDifferent(next.Catalog(), func(n rota.Name) {
			if serviceNamed(next.Catalog().services, n) != nil && !slices.EqualFunc(next.Catalog().RequiredOf(n), was.RequiredOf(n), slices.Equal[[]rota.TargetID]) {
				add(n)
			}
		})
	}
	return slices.Sorted(maps.Keys(changed))
}
