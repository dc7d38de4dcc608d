package selection

import (
	"encoding/binary"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// A service usually has endpoints at a few sites, while its clients come from many places. If a service is at three
// sites, the clients of fifty places can rank these sites in only a few ways, so most places need no selection of their
// own.

// chooseForPlaces returns the result of choose for each place. A place copies the selection of an earlier place if both
// rank the endpoints alike and had the same previous selection.
func (c *placeChooser) chooseForPlaces(previous func(rota.Place) *Selection) []*Selection {
	type choice struct{ prev, next *Selection }
	out := make([]*Selection, c.sites.Places())
	mayCopy := len(out) > 1 && c.placesDifferOnlyInRanking()
	byRanking := map[string]choice{}
	for p := range c.sites.Places() {
		prev := previous(p)
		if !mayCopy {
			out[p] = c.choose(c.service, p, prev)
			continue
		}
		ranking := c.rankingOf(p)
		earlier, found := byRanking[ranking]
		if found && isSamePrevious(prev, earlier.prev) {
			out[p] = earlier.next.copyOfPlace()
			continue
		}
		out[p] = c.choose(c.service, p, prev)
		byRanking[ranking] = choice{prev, out[p]}
	}
	return out
}

// placesDifferOnlyInRanking returns false if choose needs to know more about a place than its ranking. Each place has
// its own holds, and its own vantages may be unable to reach an endpoint.
func (c *placeChooser) placesDifferOnlyInRanking() bool {
	isUnreachableSomewhere := func(s EndpointState) bool { return len(s.UnreachableFrom) > 0 }
	return !c.service.Policy.Failback.TakesPerson() && !slices.ContainsFunc(c.endpoints, isUnreachableSomewhere)
}

// rankingOf returns a key that two places share if they may use the same endpoints, and prefer them in the same order.
// The distances do not matter: the orders 0, 4, 4 and 2, 3, 3 give the same key.
func (c *placeChooser) rankingOf(p rota.Place) string {
	p = c.sites.PlaceIn(c.service, p)
	var key []byte
	orders := make([]int, len(c.endpoints))
	for i := range c.endpoints {
		order, allowed := c.sites.Order(p, c.endpoints[i].Endpoint.Site, c.service.Policy.Stay)
		orders[i] = order
		key = append(key, byte(rota.OneIf(allowed)))
	}
	distinct := slices.Clone(orders)
	slices.Sort(distinct)
	distinct = slices.Compact(distinct)
	for _, order := range orders {
		rank, _ := slices.BinarySearch(distinct, order)
		key = binary.AppendUvarint(key, uint64(rank))
	}
	return string(key)
}

// isSamePrevious compares the previous selections of two places, which may be nil.
func isSamePrevious(a, b *Selection) bool {
	return a == b || a != nil && b != nil && a.Equal(b)
}

// copyOfPlace returns a copy of a selection that choose has just returned. The copy may be changed.
func (s *Selection) copyOfPlace() *Selection {
	out := *s
	for _, list := range out.candidates() {
		*list = slices.Clone(*list)
	}
	return &out
}
