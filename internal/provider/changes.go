package provider

import "github.com/rota-dns/rota/internal/rota"

// ByName yields the changes of each name together.
func ByName(changes []rota.Change) func(func([]rota.Change) bool) {
	return GroupNeighbors(changes, func(c rota.Change) rota.Name { return c.Key().Name })
}

// GroupNeighbors yields neighboring changes with the same name together.
func GroupNeighbors(changes []rota.Change, name func(rota.Change) rota.Name) func(func([]rota.Change) bool) {
	return func(yield func([]rota.Change) bool) {
		for len(changes) > 0 {
			n := 1
			for n < len(changes) && name(changes[n]) == name(changes[0]) {
				n++
			}
			if !yield(changes[:n:n]) {
				return
			}
			changes = changes[n:]
		}
	}
}
