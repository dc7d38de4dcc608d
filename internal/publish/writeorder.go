package publish

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// writeOrder divides the changes into batches. Names that were refused before come last, in separate batches.
// Among these names, the oldest refusal comes first, so that every name gets its turn despite searchLimit.
func (z *zone) writeOrder(g registry, changes []rota.Change, batchSize int) (batches [][]rota.Change) {
	wasRefused := func(c rota.Change) bool { return z.refusalOf(g, c) != nil }
	ordinary, refused := partition(changes, wasRefused)
	slices.SortStableFunc(refused, func(a, b rota.Change) int {
		return z.refusalOf(g, a).until.Compare(z.refusalOf(g, b).until)
	})
	if len(ordinary) > 0 {
		batches = g.portions(ordinary, batchSize)
	}
	if len(refused) > 0 {
		batches = append(batches, g.portions(refused, batchSize)...)
	}
	return batches
}

// portions divides the changes into batches of at most limit changes, where 0 means no limit. The changes of a name
// stay together, even if they exceed the limit.
func (g registry) portions(changes []rota.Change, limit int) (batches [][]rota.Change) {
	if limit <= 0 {
		return [][]rota.Change{changes}
	}
	rest := changes
	batchSize := 0
	for ofName := range g.bySubject(changes) {
		if batchSize > 0 && batchSize+len(ofName) > limit {
			batches = append(batches, slices.Clip(rest[:batchSize]))
			rest = rest[batchSize:]
			batchSize = 0
		}
		batchSize += len(ofName)
	}
	return append(batches, rest)
}

// halve divides the changes into two batches of about the same size. The changes of a name stay together, so the second
// batch is empty if there is only one name.
func (g registry) halve(changes []rota.Change) (first, second []rota.Change) {
	half := (len(changes) + 1) / 2
	size := 0
	for ofName := range g.bySubject(changes) {
		if size > 0 && size+len(ofName) > half {
			break
		}
		size += len(ofName)
	}
	return changes[:size], changes[size:]
}
