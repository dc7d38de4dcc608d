package scenario

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// endpointIndex finds the endpoints of one catalog. It never changes.
type endpointIndex struct {
	catalog   *state.Catalog
	byID      map[rota.EndpointID]*endpoint // also those of earlier catalogs: a DNS may still have their records
	byAddress map[netip.Addr][]*endpoint    // likewise
	byTarget  map[rota.TargetID][]*endpoint

	byFallback map[rota.Name][]rota.Name // services
}

type endpoint struct {
	rota.EndpointID
	site    string
	targets []rota.TargetID
	wasDown bool // at the start
	removed bool
	monitor bool // it is only probed for an endpoint
}

// endpoints returns the index for the present state.
func (env *environment) endpoints() *endpointIndex {
	old := env.endpointIndex
	if old != nil && old.catalog == env.run.state.Catalog() {
		return old
	}
	x := &endpointIndex{env.run.state.Catalog(), map[rota.EndpointID]*endpoint{}, map[netip.Addr][]*endpoint{}, map[rota.TargetID][]*endpoint{}, map[rota.Name][]rota.Name{}}
	add := func(e *endpoint) { x.byID[e.EndpointID], x.byAddress[e.Address] = e, append(x.byAddress[e.Address], e) }
	for v := range env.run.state.ServiceList().All() {
		if to := v.Safety.Fallback; to != "" {
			x.byFallback[to] = append(x.byFallback[to], v.Name)
		}
		for _, of := range v.Endpoints {
			e := &endpoint{EndpointID: rota.EndpointID{Service: v.Name, Address: of.Address}, site: of.Site}
			e.wasDown = old != nil && old.byID[e.EndpointID] != nil && old.byID[e.EndpointID].wasDown
			for _, u := range of.Checks {
				id := of.Target(u).ID
				if !of.IsDependency(u) {
					e.targets, x.byTarget[id] = append(e.targets, id), append(x.byTarget[id], e)
				}
				if at := of.Probed(u); at.IsValid() && at != of.Address {
					x.addMonitor(rota.EndpointID{Service: v.Name, Address: at}, id)
				}
			}
			for _, u := range env.first.Health().BestChecks(&of) {
				e.wasDown = e.wasDown || !u.Observe && env.first.Verdict(of.Target(u).ID).Status == rota.Down
			}
			add(e)
		}
	}
	if old != nil {
		for id, e := range old.byID {
			if x.byID[id] == nil {
				add(&endpoint{EndpointID: id, site: e.site, wasDown: e.wasDown, removed: true})
			}
		}
	}
	env.endpointIndex = x
	return x
}

// addMonitor lets the faults of a monitor's address count for its target.
func (x *endpointIndex) addMonitor(id rota.EndpointID, target rota.TargetID) {
	m := &endpoint{EndpointID: id, targets: []rota.TargetID{target}, monitor: true}
	x.byAddress[id.Address], x.byTarget[target] = append(x.byAddress[id.Address], m), append(x.byTarget[target], m)
}

// monitorsNamed returns the addresses of the monitor with a host name.
func (env *environment) monitorsNamed(host string) []netip.Addr {
	n, _ := rota.ParseName(host) // what is no name has no addresses
	return slices.DeleteFunc(slices.Clone(env.run.state.Resolved().AddressesOf(n)), func(a netip.Addr) bool {
		return !slices.ContainsFunc(env.endpoints().byAddress[a], func(e *endpoint) bool { return e.monitor })
	})
}

// withDependents adds to a sorted set the services whose fallbacks lead to it.
func (x *endpointIndex) withDependents(names []rota.Name) []rota.Name {
	for {
		var more []rota.Name
		for _, n := range names {
			more = append(more, x.byFallback[n]...)
		}
		all := sortedSet(slices.Concat(names, more))
		if len(all) == len(names) {
			return names
		}
		names = all
	}
}

// endpointsOf returns the endpoints that a pattern names.
func (env *environment) endpointsOf(pattern string) (ids []rota.EndpointID, err error) {
	if a, err := netip.ParseAddr(pattern); err == nil { // the matcher would read all services
		for _, e := range env.endpoints().byAddress[a] {
			if !e.removed && !e.monitor {
				ids = append(ids, e.EndpointID)
			}
		}
	} else {
		ids, _ = env.run.state.Matcher().Match(pattern) // Step.check has refused what is no pattern
	}
	if len(ids) == 0 {
		return nil, env.unknownTarget(pattern)
	}
	return ids, nil
}

// vantagesOf returns the names of the nodes and agents that a target stands for.
func (env *environment) vantagesOf(target string) (names []string) {
	for _, v := range env.run.vantages {
		if v.Name != rota.OwnAgent && (target == v.asTarget() || target == "vantage:"+v.Name || target == "site:"+v.Site) {
			names = append(names, v.Name)
		}
	}
	return names
}

func (v *vantage) asTarget() string {
	if v.Agent {
		return "agent:" + v.Name
	}
	return "node:" + v.Name
}

// unknownTarget returns the error for a target that matches nothing. It lists the targets of the same kind.
func (env *environment) unknownTarget(target string) error {
	var known []string
	what := "endpoint"
	switch kindOf(target) {
	case takesVantages:
		return env.unknownVantage(target)
	case takesPublishers:
		what = "publisher of another DNS"
		for _, p := range env.run.publishers {
			known = append(known, "publisher:"+p.Name)
		}
	default:
		for _, e := range env.endpoints().byID {
			switch {
			case e.removed:
			case e.site == target:
				return fmt.Errorf("%q is a site: write site:%[1]s", target)
			case !strings.HasPrefix(target, "site:"):
				known = append(known, e.String())
			case e.site != "":
				known = append(known, "site:"+e.site)
			}
		}
	}
	if len(known) == 0 {
		return fmt.Errorf("%q names no %s in the configuration", target, what)
	}
	return fmt.Errorf("%q names no %s; rota has %s", target, what, humanize.Names(sortedSet(known), 5))
}

func (env *environment) unknownVantage(target string) error {
	var known []string
	for _, v := range env.run.vantages {
		if v.Name != rota.OwnAgent {
			known = append(known, v.asTarget())
		}
	}
	return fmt.Errorf("%q names no node or agent; rota has %s", target, humanize.Names(known, 7))
}
