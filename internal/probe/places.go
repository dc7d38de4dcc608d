package probe

import (
	"slices"
	"sort"
)

// placeChange says how the places in a list change when some items are removed and then others are added. All lists that have something for each target
// are changed in the same way, in their own memory: a new copy for one more of 200,000 targets would be ten megabytes of garbage.
type placeChange struct {
	removed []int // places before the change, ascending
	added   []int // for each new item, how many of the remaining ones are before it; ascending
}

func (c placeChange) isEmpty() bool { return len(c.removed)+len(c.added) == 0 }

// after returns the new place of an item that is not removed.
func (c placeChange) after(place uint32) uint32 {
	remaining := int(place) - sort.SearchInts(c.removed, int(place))
	return uint32(remaining + sort.SearchInts(c.added, remaining+1))
}

// ofAdded returns the place of the new item with this number.
func (c placeChange) ofAdded(n int) int { return c.added[n] + n }

// changePlaces changes a list in its memory, if that has room. New items have the value fresh.
func changePlaces[T any](list []T, c placeChange, fresh T) []T {
	for n, from := range c.removed {
		to := len(list)
		if n+1 < len(c.removed) {
			to = c.removed[n+1]
		}
		copy(list[from-n:], list[from+1:to])
	}
	end := len(list) - len(c.removed)
	clear(list[end:])
	size := end + len(c.added)
	if size > cap(list) || size < cap(list)/2 {
		list = append(make([]T, 0, size+size/64), list[:end]...) // append alone would leave a quarter unused
	}
	list = list[:size]
	for n, from := range slices.Backward(c.added) {
		copy(list[from+n+1:], list[from:end])
		list[from+n], end = fresh, from
	}
	return list
}
