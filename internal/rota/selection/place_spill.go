package selection

import (
	"math"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// SpillingPlace finds other sites for the clients of a place.
type SpillingPlace struct {
	*placeChooser
	place    rota.Place
	ordering rota.Place // see rota.SiteMap.PlaceIn
	own      *Selection
	From     []string // the nearest sites that serve it; farther ones only add an address family, or hand back
	order    int      // of these
}

// Spilling returns where the clients of a place could go.
func (r *Routing) Spilling(p rota.Place) SpillingPlace {
	c := r.chooser
	x := SpillingPlace{placeChooser: c, place: p, ordering: c.sites.PlaceIn(c.service, p), own: r.current.Usual().OfPlace(p), order: math.MaxInt}
	for _, site := range c.servingSites(x.own) {
		switch order, _ := c.sites.Order(x.ordering, site, c.service.Policy.Stay); {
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
		if (!x.mayTake(site) || !such(site)) && !slices.Contains(others, site) {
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

// mayTake reports whether clients may spill to a site: a farther one, or one that shares them with others.
func (x SpillingPlace) mayTake(site string) bool {
	if slices.Contains(x.From, site) {
		return len(x.From) > 1
	}
	order, allowed := x.sites.Order(x.ordering, site, x.service.Policy.Stay)
	return allowed && order > x.order
}

// SpillInForce is a spill with what its clients get.
type SpillInForce struct {
	rota.Spill
	Selection *Selection
}

// InForce returns the spills of the place. Health counts at once: a spill ends with the failure of its sites, without the leader's next step. Its clients then
// belong to the next spill, or stay.
func (x SpillingPlace) InForce(b *rota.Balance) (out []SpillInForce) {
	for _, stored := range b.SpillsOf(x.sites.Name(x.place)) {
		if !slices.Equal(stored.From, x.From) {
			continue
		}
		if to, sel := x.Among(func(site string) bool { return slices.Contains(stored.To, site) }); sel != nil {
			stored.To = to
			out = append(out, SpillInForce{stored, sel})
		}
	}
	return out
}

// Spilled is what some of the client networks of a place get because of load.
type Spilled struct {
	Percent int // as in rota.Spill
	Records Records
}

// SpilledClient returns the position of the spill to which a client belongs, or -1.
func SpilledClient(service rota.Name, client netip.Addr, spills []Spilled) int {
	return slices.IndexFunc(spills, func(x Spilled) bool { return Spills(service, client, x.Percent) })
}
