package scenario

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// A DNS such as Route 53 chooses among the variants of an RRset itself. The publisher's own code makes the variants, so
// only this choice is modelled: a client gets the variant of the smallest area that it is in, or one variant by weight.

// answersByArea reports whether the DNS of a publisher gets a variant for each area of a service. p may be nil.
func (p *publisher) answersByArea(v *rota.Service) bool { return p != nil && p.AnswersByArea(v) }

// AnswersByArea reports whether the DNS of the publisher tells the clients of a service apart by their area.
func (p Publisher) AnswersByArea(v *rota.Service) bool {
	return p.Routes != nil && v.Policy.Place != ""
}

// areasAround returns an area and those that contain it, the smallest first: US-CA, US, north-america, default.
func areasAround(a rota.Area) []rota.Area {
	if continent := a.Continent(); continent != "" {
		return []rota.Area{a, a[:2], continent, rota.AreaDefault}
	}
	return []rota.Area{a, rota.AreaDefault}
}

// ClientIn returns a client in an area, at a publisher whose DNS answers by area. Its place is the one whose answer it
// gets. That is not its own place if the DNS does not know its area.
func (o *Outage) ClientIn(publisher string, area rota.Area) Client {
	c, sites := Client{Publisher: publisher, Area: area}, o.state.Catalog().SiteMap()
	for _, a := range areasAround(area) {
		if place, served := sites.OfArea(a); served && o.publisher(publisher).Routes.HasArea(a) {
			c.Place = place
			break
		}
	}
	return c
}

// routableAreas returns the default area, and then those of the sites that the DNS of a publisher can tell apart.
func (o *Outage) routableAreas(publisher string) []rota.Area {
	areas, limits := []rota.Area{rota.AreaDefault}, o.publisher(publisher).Routes
	for _, site := range o.state.Catalog().SiteMap().Sites() {
		for _, a := range site.Areas {
			if limits != nil && limits.HasArea(a) {
				areas = append(areas, a)
			}
		}
	}
	return areas
}

// clientsByArea returns one client for each place and answer, beginning with the default area. The areas of one place
// have different records if the DNS cannot hold all records for each area.
func (o *Outage) clientsByArea(n rota.Name, publisher string) (out []Client) {
	areas := o.routableAreas(publisher)
	var sets []rota.RRset
	for _, t := range rota.AnswerTypes {
		set := o.Published(publisher, rota.Key{Name: n, Type: t})
		sets = append(sets, set)
		for _, v := range set.Variants { // the DNS may still have areas that an edit has removed
			areas = append(areas, cmp.Or(v.Area, rota.AreaDefault))
		}
	}
	seen := map[string]bool{}
	for _, area := range areas {
		c := o.ClientIn(publisher, area)
		key := fmt.Sprint(c.Place)
		for _, set := range sets {
			key += fmt.Sprint(dataIn(set, area))
		}
		if !seen[key] {
			seen[key], out = true, append(out, c)
		}
	}
	return out
}

func hasAreas(set rota.RRset) bool { return len(set.Variants) > 0 && set.Variants[0].Area != "" }

// dataIn returns the records of an RRset that the clients in an area can get.
func dataIn(set rota.RRset, area rota.Area) []string {
	if !hasAreas(set) {
		return set.Data
	}
	for _, a := range areasAround(area) {
		if i := slices.IndexFunc(set.Variants, func(v rota.Variant) bool { return v.Area == a }); i >= 0 {
			return set.Variants[i].Data
		}
	}
	return nil
}

// addPublished adds the records that a client gets from an RRset in the DNS of a publisher.
func (o *Outage) addPublished(a *Answer, c Client, set rota.RRset) {
	switch {
	case hasAreas(set):
		set.Data = dataIn(set, o.areaOf(c))
		o.addEqualShares(a, c, set)
	case slices.ContainsFunc(set.Variants, func(v rota.Variant) bool { return v.Weight > 0 }):
		o.addWeighted(a, c, set)
	default: // weights that are all 0 count as equal
		o.addEqualShares(a, c, set)
	}
}

// areaOf returns where a client is. One that comes from another DNS, by a CNAME or because that is down, has only a place.
func (o *Outage) areaOf(c Client) rota.Area {
	if c.Area != "" {
		return c.Area
	}
	for _, area := range o.routableAreas(c.Publisher) {
		if place, _ := o.state.Catalog().SiteMap().OfArea(area); place == c.Place {
			return area
		}
	}
	return rota.AreaDefault
}

// addWeighted adds the records of a DNS that gives one of them to each query. A record with weight 0 is never given.
func (o *Outage) addWeighted(a *Answer, c Client, set rota.RRset) {
	var sum float64
	for _, v := range set.Variants {
		sum += float64(v.Weight)
	}
	a.TTL = max(a.TTL, set.TTL)
	for _, v := range set.Variants {
		if v.Weight == 0 {
			continue
		}
		share := float64(v.Weight) / sum / float64(len(v.Data))
		for _, data := range v.Data {
			r := Record{Type: set.Type, Data: data, Share: share, Shuffled: share}
			a.Records = append(a.Records, o.withTruth(set.Name, c.Place, r))
		}
	}
}

// isUnroutable reports whether a site serves an area that the DNS of a publisher cannot tell from others.
func (o *Outage) isUnroutable(p *publisher, area rota.Area) bool {
	_, served := o.state.Catalog().SiteMap().OfArea(area)
	return served && p.Routes != nil && !p.Routes.HasArea(area)
}
