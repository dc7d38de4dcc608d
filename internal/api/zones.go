package api

import (
	"cmp"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// zoneViews returns the zones of rota's own name server and of each publisher.
func zoneViews(st *rota.State, pubs publishers, ns *NameServer) []ZoneView {
	var out []ZoneView
	if ns != nil {
		for _, z := range ns.Zones {
			n := 0
			for s := range st.AllServices() {
				if s.Zone == z && slices.Contains(s.Publish, rota.Embedded) {
					n++
				}
			}
			out = append(out, ZoneView{
				Zone: z.Short(), Publisher: rota.Embedded, Services: n, Serial: st.ZoneSerial(z), Servers: ns.Addresses, State: "serving",
			})
		}
	}
	for _, p := range pubs {
		for _, z := range p.Zones {
			n := 0
			for s := range st.AllServices() {
				if best := pubs.zoneOf(p.Publisher, s); slices.Contains(s.Publish, p.Publisher) && best != nil && best.Zone == z.Zone {
					n++
				}
			}
			out = append(out, ZoneView{
				Zone: shortName(z.Zone), Publisher: p.Publisher, Services: n, State: z.State, Written: z.Written,
				Error: rota.CleanText(z.Error),
			})
		}
	}
	slices.SortFunc(out, func(a, b ZoneView) int {
		return cmp.Or(cmp.Compare(a.Zone, b.Zone), cmp.Compare(a.Publisher, b.Publisher))
	})
	return out
}

func (z *PublishedZone) holds(k rota.Key, data string) bool {
	return slices.ContainsFunc(z.Records, func(s rota.RRset) bool { return s.Key() == k && slices.Contains(s.Data, data) })
}

// publishers is the status of all publishers, sorted by name.
type publishers []PublisherStatus

func (pubs publishers) has(name string) bool {
	return slices.ContainsFunc(pubs, func(p PublisherStatus) bool { return p.Publisher == name })
}

// zonesOf returns the zones of a publisher.
func (pubs publishers) zonesOf(name string) []PublishedZone {
	for i := range pubs {
		if pubs[i].Publisher == name {
			return pubs[i].Zones
		}
	}
	return nil
}

// zoneOf returns the zone in which a publisher writes the records of a service, or nil if it is not known yet.
func (pubs publishers) zoneOf(publisher string, svc *rota.Service) (best *PublishedZone) {
	zones := pubs.zonesOf(publisher)
	for i := range zones {
		if z := &zones[i]; z.Zone != "" && svc.Name.In(z.Zone) && (best == nil || z.Zone.Labels() > best.Zone.Labels()) {
			best = z
		}
	}
	return best
}

// withoutZone returns the obstacle of a publisher that has not found the zone of a service.
func (pubs publishers) withoutZone(publisher string) (state, why string) {
	for _, z := range pubs.zonesOf(publisher) {
		if z.State == "failing" {
			return "failing", cannotWrite(publisher, &z)
		}
	}
	return "unread", publisher + " has not been read yet"
}

// writesNot reports whether a publisher does not write what is wanted to the zone of a name: it fails, or a limit or a person stops it.
func (pubs publishers) writesNot(publisher, name string) bool {
	return slices.ContainsFunc(pubs.zonesOf(publisher), func(z PublishedZone) bool {
		return rota.Name(name+".").In(z.Zone) && (z.State == "failing" || z.State == "frozen" || len(z.Held) > 0)
	})
}
