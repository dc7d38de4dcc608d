package status

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// A problem changes the level only of the names that it can harm. The level of the whole node counts every problem.

// troubleScope says which names a trouble of the answering node can harm. A trouble of another node harms none, because the
// remaining nodes do its work.
type troubleScope int

const (
	harmsAll           troubleScope = iota // the node probes, decides and writes for every name
	harmsNone                              // checks, decisions and answers work as before
	harmsOwnNameServer                     // the names that rota's own name server answers
	harmsSignedZones                       // those of them that are in a zone with DNSSEC
	harmsConcerned                         // the names that follow from rota.Trouble.Concerns
)

// maxHarmedServices limits the services that a trouble names, because brief lists show each of them. A trouble with
// more services counts for all.
const maxHarmedServices = 1000

// setHarm sets the scope of a problem to the names that a trouble of this node can harm.
func (p *Problem) setHarm(st *state.State, t rota.Trouble) {
	p.Scope = ScopeAll
	switch troubleRowOf(t.Kind).scope {
	case harmsNone:
		p.Scope = ScopeCluster
	case harmsOwnNameServer:
		p.Scope, p.Publisher = ScopePublisher, rota.Embedded
	case harmsSignedZones:
		p.Scope, p.Publisher = ScopePublisher, rota.Embedded
		for _, z := range st.Revision().Signed() {
			p.Zones = append(p.Zones, z.Name.Short())
		}
	case harmsConcerned:
		if t.Concerns != nil {
			p.setConcerned(st, t.Concerns)
		}
	}
}

func (p *Problem) setConcerned(st *state.State, c *rota.Concerned) {
	if c.Publisher != "" {
		p.Scope, p.Publisher, p.Zones = ScopePublisher, c.Publisher, ShortNames(c.Zones)
		return
	}
	switch names := concernedServices(st, c); {
	case len(names) == 0: // for example, a source that has not found a service yet
		p.Scope = ScopeCluster
	case len(names) <= maxHarmedServices:
		p.Scope, p.Services = ScopeServices, humanize.Distinct(ShortNames(names))
	}
}

// concernedServices returns the services that a trouble names, that its source has found, or that use its host names.
// It stops soon after maxHarmedServices.
func concernedServices(st *state.State, c *rota.Concerned) (names []rota.Name) {
	add := func(n rota.Name) {
		if len(names) <= maxHarmedServices && st.ServiceList().Has(n) {
			names = append(names, n)
		}
	}
	for _, n := range c.Services {
		add(n)
	}
	for _, found := range st.Catalog().Discovered() {
		if found.Source == c.Source {
			add(found.Service.Name)
		}
	}
	if len(c.HostNames) == 0 {
		return names
	}
	isConcerned := func(e rota.Endpoint) bool { return slices.Contains(c.HostNames, e.Name) }
	for svc := range st.ServiceList().Like(func(svc *rota.Service) bool { return slices.ContainsFunc(svc.ByName, isConcerned) }) {
		if add(svc.Name); len(names) > maxHarmedServices {
			break
		}
	}
	return names
}

// spareSubzones takes the zones out of a problem's scope that lie below its zones, and that the publisher writes
// separately. That does not apply to problems of name servers, because resolvers find a subzone through its parent.
func (p *Problem) spareSubzones(all publishers) {
	if p.Scope != ScopePublisher || len(p.Zones) == 0 {
		return
	}
	inScope := setOf(p.Zones)
	for _, z := range all.zonesOf(p.Publisher) {
		if z.Zone == "" || inScope[z.Zone.Short()] {
			continue
		}
		for above := z.Zone.Parent(); above != "."; above = above.Parent() {
			if inScope[above.Short()] {
				p.ExceptZones = append(p.ExceptZones, z.Zone.Short())
				break
			}
		}
	}
}
