package failures

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/scenario"
)

// cure is a change that may end a finding: as a person reads it, and as the simulation tries it.
type cure struct {
	text  string
	apply func(*cureInput)
}

// circumstances say how a finding was shown, as far as its cures need that.
type circumstances struct {
	failure failure
	fault   scenario.Verb
	name    rota.Name // that has shown it; empty: none
	lost    float64   // of the clients of that name, in the end
	client  scenario.Client
	family  rota.Type
	sites   []string // of the clients that have no endpoint left, or the one that is overloaded
}

// cureInput is a copy of an installation that a cure changes for one finding.
type cureInput struct {
	*scenario.Installation
	circumstances
	services []*rota.Service // that of the finding, or else all
	added    *int            // endpoints so far
}

// ofServices returns a cure that changes services.
func ofServices(text string, change func(*cureInput, *rota.Service)) *cure {
	return &cure{text, func(x *cureInput) {
		for _, v := range x.services {
			v.Endpoints, v.ByName = slices.Clone(v.Endpoints), slices.Clone(v.ByName)
			change(x, v)
		}
	}}
}

// ofEndpoints returns a cure that changes each endpoint of services.
func ofEndpoints(text string, change func(*cureInput, *rota.Endpoint)) *cure {
	return ofServices(text, func(x *cureInput, v *rota.Service) {
		for _, list := range [][]rota.Endpoint{v.Endpoints, v.ByName} {
			for i := range list {
				change(x, &list[i])
			}
		}
	})
}

// otherSite stands for a site that the configuration does not have yet.
const otherSite = "another-site"

// Cures for nodes and votes.
var (
	threeNodes = &cure{"run three nodes in three sites", func(x *cureInput) {
		sites := []string{x.Nodes[0].Site}
		for _, site := range append(x.Sites(), otherSite+"-1", otherSite+"-2") {
			sites = appendNew(sites, site)
		}
		nodes := x.Nodes[:min(len(x.Nodes), 3)]
		for len(nodes) < 3 {
			nodes = append(nodes, scenario.Node{Name: fmt.Sprint("another-node-", len(nodes))})
		}
		for i := range nodes {
			nodes[i].Site, nodes[i].Nonvoter = sites[i], false
		}
		x.Lease = 0
		x.setNodes(nodes)
	}}
	moveNode = &cure{"run rota on a machine of its own, outside the sites of the endpoints", func(x *cureInput) {
		x.setNodes([]scenario.Node{{Name: x.Nodes[0].Name, Site: otherSite}})
	}}
	defaultQuorum = &cure{"remove `vantage.quorum`, so that a node can decide alone", func(x *cureInput) {
		x.Spec.Quorum = rota.Quorum{MaxAge: x.Spec.Quorum.MaxAge, Dynamic: true}
	}}
	spreadVotes = &cure{"use the default quorum, with less than half of the vantages in each site", func(x *cureInput) {
		defaultQuorum.apply(x)
		for i := range x.Spec.Vantages {
			if v := &x.Spec.Vantages[i]; v.Agent {
				v.Site = v.Name
			}
		}
		threeNodes.apply(x)
	}}
	checkUplink = &cure{"let each node check its connection with `vantage.uplink`", func(x *cureInput) { x.Uplink = true }}

	writeAlone = &cure{"remove the publisher's `without_leader: keep`", func(x *cureInput) {
		for i := range x.Publishers {
			x.Publishers[i].WritesAlone = x.Publishers[i].AloneReadGap > 0
		}
	}}
	failOverWithoutLeader = ofServices("write `policy: {without_leader: failover}`, if they may run at two sites and return without a person",
		func(_ *cureInput, v *rota.Service) { v.Policy.WithoutLeader = rota.WithoutLeaderFailover })
)

// setNodes replaces the nodes by some on machines of their own.
func (x *cureInput) setNodes(nodes []scenario.Node) {
	all := len(x.Spec.Vantages)
	x.Nodes, x.Addresses = nodes, nil
	if x.Spec.Vantages = slices.DeleteFunc(x.Spec.Vantages, func(v rota.Vantage) bool { return !v.Agent }); len(x.Spec.Vantages) < all {
		x.AddNodesAsVantages()
	}
}

// Cures for name servers.
var (
	ownNameServer = ofServices("move the names or their whole zones to rota's own name server", func(_ *cureInput, v *rota.Service) { v.Publish = []string{rota.Embedded} })
	addSecondary  = &cure{"give the zone a secondary, with `transfer`", func(x *cureInput) { x.setTransferred(true) }}
	noSecondaries = &cure{"use a zone without `transfer`, which only nodes answer", func(x *cureInput) { x.setTransferred(false) }}

	movePrimary = &cure{"run the primary on a machine of its own, outside the sites of the endpoints", func(x *cureInput) { x.publisher().Primaries = nil }}
	lowerMinTTL = &cure{"ask the provider for a lower `min_ttl`", func(x *cureInput) { x.publisher().MinTTL = rota.UsualTTL }}
	lowerTTL    = ofServices(LongTTL.risk().Cure, func(_ *cureInput, v *rota.Service) { v.TTL = rota.UsualTTL })
)

func (x *cureInput) setTransferred(transferred bool) {
	for zone := range x.Zones {
		x.Zones[zone] = transferred
	}
}

func (x *cureInput) publisher() *scenario.Publisher {
	return &x.Publishers[slices.IndexFunc(x.Publishers, func(p scenario.Publisher) bool { return p.Name == x.client.Publisher })]
}

// Cures for endpoints and their checks.
var (
	addStandby = ofServices("add an endpoint in another place; with `priority: 2` it is a standby", func(x *cureInput, v *rota.Service) {
		x.addEndpoint(v, x.workingSite(v)).Priority++
	})
	addEndpoints = ofServices("add endpoints in another place", func(x *cureInput, v *rota.Service) {
		for range 3 * (len(v.Endpoints) + len(v.ByName)) {
			x.addEndpoint(v, x.workingSite(v))
		}
	})
	moreEndpoints = ofServices("add more endpoints there", func(x *cureInput, v *rota.Service) {
		all := slices.Concat(v.Endpoints, v.ByName)
		like := slices.MaxFunc(all, func(a, b rota.Endpoint) int { // the standby, if the site has one
			return cmp.Or(cmp.Compare(count(a.Site == x.sites[0]), count(b.Site == x.sites[0])), cmp.Compare(a.Priority, b.Priority))
		})
		for _, e := range all {
			added := x.addEndpoint(v, like.Site)
			added.Priority, added.Weight = like.Priority, e.Weight
		}
	})
	higherWeight = ofEndpoints("give the endpoints there a higher `weight`, if they can take the clients", func(x *cureInput, e *rota.Endpoint) {
		if e.Site == x.sites[0] {
			e.Weight *= 2 * overloadFactor
		}
	})
	addNextSite = ofServices("name another site in `next` of their site", func(x *cureInput, v *rota.Service) {
		for i := range x.Spec.Sites {
			for _, e := range slices.Concat(v.Endpoints, v.ByName) {
				if s := &x.Spec.Sites[i]; slices.Contains(x.sites, s.Name) && e.Site != s.Name {
					s.Next = appendNew(slices.Clip(s.Next), e.Site)
				}
			}
		}
	})
	nameSites   = ofEndpoints("give each endpoint its `site`", func(_ *cureInput, e *rota.Endpoint) { e.Site = cmp.Or(e.Site, otherSite) })
	ownMonitors = ofEndpoints("give each endpoint a `monitor` of its own", func(_ *cureInput, e *rota.Endpoint) {
		checks := slices.Clone(e.Checks)
		for i, u := range checks {
			if !e.IsDependency(u) {
				checks[i] = rota.Use{Check: u.Check, Observe: u.Observe}
			}
		}
		e.Monitor, e.MonitorName, e.Checks = netip.Addr{}, "", checks
	})
	addCheck       = ofEndpoints(Unnoticed.risk().Cure, addHTTPSCheck)
	addDeeperCheck = ofEndpoints(rota.RiskInDoctor(string(readiness.OnlyMachine)).Cure, addHTTPSCheck)
	failIfSilent   = ofEndpoints("remove `on_error: unknown`", func(_ *cureInput, e *rota.Endpoint) {
		e.Checks = slices.Clone(e.Checks)
		for i, u := range e.Checks {
			check := *u.Check
			check.UnknownIfSilent = false
			e.Checks[i].Check = &check
		}
	})
	drainInstead = ofEndpoints("write `state: drain` for an endpoint that may serve when no other endpoint is up",
		func(_ *cureInput, e *rota.Endpoint) {
			if e.State == rota.ActionMaintenance {
				e.State = rota.ActionDrain
			}
		})
	enable = ofServices(Disabled.risk().Cure, func(_ *cureInput, v *rota.Service) { v.Disabled = false })
)

func count(is bool) int {
	if is {
		return 1
	}
	return 0
}

var httpsCheck = rota.Check{Name: "another-check", Kind: rota.KindHTTPS, Port: 443, Timing: rota.DefaultTiming()}

func addHTTPSCheck(_ *cureInput, e *rota.Endpoint) {
	e.Checks = append(slices.Clip(e.Checks), rota.Use{Check: &httpsCheck})
}

// addEndpoint adds an endpoint like the first one, with an address for benchmarks (RFC 2544, RFC 5180).
func (x *cureInput) addEndpoint(v *rota.Service, site string) *rota.Endpoint {
	*x.added++
	e, high, low := slices.Concat(v.Endpoints[:min(len(v.Endpoints), 1)], v.ByName)[0], byte(*x.added>>8), byte(*x.added)
	e = rota.Endpoint{Address: netip.AddrFrom4([4]byte{198, 19, high, low}), Site: site, Weight: e.Weight, Priority: e.Priority, Checks: e.Checks}
	if x.family == rota.TypeAAAA {
		e.Address = netip.AddrFrom16([16]byte{0x20, 0x01, 0, 2, 14: high, 15: low})
	}
	v.Endpoints = append(v.Endpoints, e)
	return &v.Endpoints[len(v.Endpoints)-1]
}

// workingSite returns a site for a new endpoint of a service that does not fail. With places it is one to which clients go.
func (x *cureInput) workingSite(v *rota.Service) string {
	if !v.IsPlaced() {
		return otherSite
	}
	sites := slices.Concat(v.Endpoints, v.ByName)
	for _, s := range x.Spec.Sites {
		sites = append(sites, rota.Endpoint{Site: s.Name})
	}
	for _, e := range sites {
		if !slices.ContainsFunc(x.failure, func(p *part) bool { return p.target == "site:"+e.Site }) {
			return e.Site
		}
	}
	return otherSite
}

// Cures for safety limits.
var (
	defaultMinPublished = ofSafety("remove `min_published`", func(s *rota.Safety) { s.MinPublished = rota.DefaultSafety().MinPublished })
	defaultFailOpen     = ofSafety("remove `fail_open_below`: by default half of the endpoints or a whole site may fail", func(s *rota.Safety) {
		s.FailOpenBelow, s.FailOpenBelowSet = rota.DefaultSafety().FailOpenBelow, false
	})
	neverFailOpen = ofSafety("write `safety: {fail_open_below: 0%}` if the rest can take all clients", func(s *rota.Safety) {
		s.FailOpenBelow, s.FailOpenBelowSet = 0, true
	})
	defaultMaxChange = ofSafety("remove `max_change`: by default, failed endpoints may leave", func(s *rota.Safety) {
		s.MaxChange, s.MaxChangeSet = rota.DefaultMaxChange(), false
	})
	noMaxChange   = ofSafety("write `safety: {max_change: {records: 100%}}`", func(s *rota.Safety) { s.MaxChange.Share, s.MaxChangeSet = 1, true })
	raiseMaxSites = ofSafety("raise `max_sites`", func(s *rota.Safety) { s.MaxSites++ })
)

func ofSafety(text string, change func(*rota.Safety)) *cure {
	return ofServices(text, func(_ *cureInput, v *rota.Service) { change(&v.Safety) })
}
