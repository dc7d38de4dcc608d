package selection

import (
	"math"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// SpillingPlace finds other sites for the clients of a place.
type SpillingPlace struct {
	*placeChooser
	place rota.Place
	own   *Selection
	From  []string // the nearest sites that serve it; farther ones only add an address family, or hand back
	order int      // of these
}

// Spilling returns where the clients of a place could go.
func (r *Routing) Spilling(p rota.Place) SpillingPlace {
	c := r.chooser
	x := SpillingPlace{placeChooser: c, place: p, own: r.current.OfPlace(p), order: math.MaxInt}
	for _, site := range c.servingSites(x.own) {
		switch order, _ := c.sites.Order(p, site, c.service.Policy.Stay); {
		case order < x.order:
			x.From, x.order = []string{site}, order
		case order == x.order:
			x.From = append(x.From, site)
		}
	}
	return x
}

// Among returns the next of some sites that work, and the answer with them; nil if there is none. An address family that they lack stays where it is.
func (x SpillingPlace) Among(such func(site string) bool) (to []string, sel *Selection) {
	var others []string
	for i := range x.endpoints {
		site := x.endpoints[i].Endpoint.Site
		if order, allowed := x.sites.Order(x.place, site, x.service.Policy.Stay); (!allowed || order <= x.order || !such(site)) && !slices.Contains(others, site) {
			others = append(others, site)
		}
	}
	sel = x.without(x.place, x.own, others)
	for _, t := range rota.AddressTypes {
		if sel.Family(t).Mode != ModeNormal || x.own.Family(t).Mode != ModeNormal {
			*sel.Family(t) = *x.own.Family(t)
		}
	}
	if to = slices.DeleteFunc(x.servingSites(sel), func(site string) bool { return slices.Contains(others, site) }); len(to) == 0 {
		return nil, nil
	}
	return to, sel
}

// InForce returns the spill of the place and what its clients get, or nil. Health counts at once: a spill ends with the
// failure of its sites, without the leader's next step.
func (x SpillingPlace) InForce(b *rota.Balance) (spill rota.Spill, sel *Selection) {
	if stored := b.Spill(x.sites.Name(x.place)); stored.Percent > 0 && slices.Equal(stored.From, x.From) {
		spill = stored
		if spill.To, sel = x.Among(func(site string) bool { return slices.Contains(stored.To, site) }); sel != nil {
			return spill, sel
		}
	}
	return rota.Spill{}, nil
}
