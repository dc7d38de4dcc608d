package rota

// OneIf returns 1 for true and 0 for false, to count and to sort by conditions.
func OneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}
