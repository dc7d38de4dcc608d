package probe

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// After any change the items that stay are in their order at the places that after names, and the new ones at those that ofAdded names.
func TestChangePlaces(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	var list []int
	number := 0
	for range 2000 {
		var c placeChange
		for i := range list {
			if r.IntN(5) == 0 {
				c.removed = append(c.removed, i)
			}
		}
		for range r.IntN(6) {
			c.added = append(c.added, r.IntN(len(list)-len(c.removed)+1))
		}
		slices.Sort(c.added)
		before := slices.Clone(list)
		list = changePlaces(list, c, -1)
		want := slices.Repeat([]int{-1}, len(before)-len(c.removed)+len(c.added))
		for i, x := range before {
			if !slices.Contains(c.removed, i) {
				want[c.after(uint32(i))] = x
			}
		}
		if !slices.Equal(list, want) {
			t.Fatalf("%v with %+v is %v, want %v", before, c, list, want)
		}
		for n := range c.added {
			if number++; list[c.ofAdded(n)] != -1 {
				t.Fatalf("%v with %+v is %v: the place of new item %d is taken", before, c, list, n)
			}
			list[c.ofAdded(n)] = number
		}
	}
}
