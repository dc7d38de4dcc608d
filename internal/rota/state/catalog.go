package state

import (
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Catalog has the configuration, all services and their targets, with indexes. It never changes. The next one shares everything that belongs to services with the same
// definition, so that a change costs what it changes, also with 100,000 services.
type Catalog struct {
	configuration
	found []DiscoveredService // by sources, sorted by name
	hosts []*registered

	services  immutable.List[packedService] // of the configuration, of sources and of registered hosts, sorted by name
	targets   immutable.List[usedTarget]    // all, sorted by id
	targetIDs *version                      // changes when a target is added or removed
	endpoints int                           // of all services

	ownProbes immutable.Map[rota.TargetID, bool] // the targets with Target.OwnProbes

	siteMap *rota.SiteMap

	sources   []string                  // that have found services, sorted
	aliases   map[rota.Name][]rota.Name // by service: the services with SameAs, sorted
	hostNames []rota.Name               // of endpoints and monitors, sorted
	families  rota.HostFamilies         // of those host names
	inCNAMEs  []rota.Name               // those host names that are alias endpoints, sorted
	srvOwners map[rota.Name]rota.Name   // the services of the SRV records that have a Domain
}

// configuration is a Spec in little memory. It never changes.
type configuration struct {
	spec       rota.Spec                     // without its services
	configured immutable.List[packedService] // its services, sorted by name
	twice      []rota.Name                   // names of several services; compile refuses them
	added      AddedList                     // by requests; the next configuration has the same
}

var noSpec = &Catalog{}

// service returns a service by name, or nil. It must not be changed.
func (c *Catalog) service(n rota.Name) *rota.Service {
	p := serviceNamed(c.services, n)
	if p != nil && p.whole != nil {
		return p.whole
	}
	return p.unpack()
}

// CountAllEndpoints returns how many endpoints all services have.
func (c *Catalog) CountAllEndpoints() int { return c.endpoints }

// Publishes reports whether there is a service with this name that has this publisher.
func (c *Catalog) Publishes(n rota.Name, publisher string) bool {
	p := serviceNamed(c.services, n)
	return p != nil && slices.Contains(p.kind.like.Publish, publisher)
}

// RequiredOfEndpoint returns a target for each required check of one endpoint, which has this position and address
// in its service. status is as in Endpoint.BestChecks.
func (c *Catalog) RequiredOfEndpoint(n rota.Name, position int, a netip.Addr, status func(rota.TargetID) rota.Status) []rota.TargetID {
	return serviceNamed(c.services, n).kind.deciding(nil, position, a, status)
}

// InternName returns the catalog's own copy of the name of a service, so that equal names share their memory.
func (c *Catalog) InternName(n rota.Name) rota.Name {
	if p := serviceNamed(c.services, n); p != nil {
		return p.name
	}
	return n
}

// InternTarget is InternName for the id of a target.
func (c *Catalog) InternTarget(id rota.TargetID) rota.TargetID {
	if t := c.usedTarget(id); t != nil {
		return t.id
	}
	return id
}

// RequiredOf returns for each endpoint of a service the targets of its required checks.
func (c *Catalog) RequiredOf(n rota.Name) [][]rota.TargetID {
	return serviceNamed(c.services, n).asked()
}

// keys returns the keys of the required checks of a service, sorted.
func (c *Catalog) keys(n rota.Name) []string {
	if p := serviceNamed(c.services, n); p != nil {
		return p.kind.keys
	}
	return nil
}

// HasEndpoint reports whether the service exists and has this endpoint.
func (c *Catalog) HasEndpoint(id rota.EndpointID) bool {
	v := c.service(id.Service)
	return v != nil && slices.ContainsFunc(v.Endpoints, func(e rota.Endpoint) bool { return e.Address == id.Address })
}

// sitesOf returns the sites that count for a service.
func (c *Catalog) sitesOf(v *rota.Service) *rota.SiteMap {
	if v.IsPlaced() {
		return c.SiteMap()
	}
	return rota.NoSites
}

// SiteMap returns the sites in force. It is the same pointer until they change, and never nil.
func (c *Catalog) SiteMap() *rota.SiteMap {
	if c.siteMap == nil {
		return rota.NoSites
	}
	return c.siteMap
}
