package leader

import "slices"

// ReachesMore reports whether another node should lead instead of this one: it reaches the DNS of all publishers that this node reaches, and
// of at least one more. The arguments are the publishers whose DNS the other node and this node do not reach.
func ReachesMore(unreachable, unreachableHere []string) bool {
	both := 0
	for _, p := range unreachable {
		if !slices.Contains(unreachableHere, p) {
			return false
		}
		both++
	}
	return both < len(unreachableHere)
}
