package failures

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/scenario"
)

// Class says what fails.
type Class string

// The classes.
const (
	Endpoint  Class = "endpoint" // an address, in all services that have it
	Site      Class = "site"     // with its nodes and agents
	Node      Class = "node"
	Agent     Class = "agent"
	Publisher Class = "publisher" // its DNS refuses writes, and still answers
	Pair      Class = "pair"
)

var classes = []Class{Endpoint, Site, Node, Agent, Publisher, Pair}

// manyEndpoints is the size of a name up to which all its endpoints are tried. Each trial costs time for each of them, so the larger a name is beyond that, the
// fewer are tried.
const manyEndpoints = 1000

// part is something that can fail.
type part struct {
	class    Class
	target   string          // in a step
	sites    []*part         // it fails with each of them
	names    []rota.Name     // of an endpoint: the services that have it
	vantages int             // nodes and agents that fail with it
	faults   []scenario.Verb // that are tried besides the first one
	early    bool            // of an endpoint: a name has it among those that are tried
}

// applicationFaults are the ways in which a service fails on a machine that runs.
var applicationFaults = []scenario.Verb{scenario.Refuse, scenario.Error}

func (p *part) leftOut() bool { return p.class == Endpoint && !p.early }

// inventory has the parts of an installation.
type inventory struct {
	parts     []*part // sorted by class
	byAddress map[netip.Addr]*part
	byService [][]*part // the endpoints, sites and publishers of each
	endpoints int       // of all services together
}

func newInventory(st *state.State, nodes []scenario.Node) *inventory {
	x := &inventory{byAddress: map[netip.Addr]*part{}}
	named := map[string]*part{}
	find := func(class Class, name string) *part {
		target := string(class) + ":" + name
		if named[target] == nil {
			named[target] = &part{class: class, target: target}
			x.parts = append(x.parts, named[target])
		}
		return named[target]
	}
	for v := range st.ServiceList().All() {
		x.addService(v, find)
	}
	bySite := map[string][]*part{}
	for _, n := range nodes {
		bySite[n.Site] = append(bySite[n.Site], find(Node, n.Name))
	}
	for _, v := range st.SpecWithoutServices().Vantages {
		if v.Agent {
			bySite[v.Site] = append(bySite[v.Site], find(Agent, v.Name))
		}
	}
	for _, site := range slices.Sorted(maps.Keys(bySite)) {
		for _, p := range bySite[site] {
			p.vantages = 1
			if hasMore := len(bySite[site]) > 1 || named["site:"+site] != nil; hasMore && site != "" {
				p.sites = []*part{find(Site, site)}
				p.sites[0].vantages++
				p.sites[0].faults = appendNew(slices.Clip(p.sites[0].faults), scenario.LoseUplink)
			}
		}
	}
	slices.SortStableFunc(x.parts, func(a, b *part) int { return slices.Index(classes, a.class) - slices.Index(classes, b.class) })
	return x
}

func (x *inventory) addService(v *rota.Service, find func(Class, string) *part) {
	var endpoints, others []*part
	for i, e := range v.Endpoints {
		p := x.byAddress[e.Address]
		if p == nil {
			p = &part{class: Endpoint, target: e.Address.String()}
			if e.Name != "" {
				p.target = e.Name.Short()
			}
			x.byAddress[e.Address], x.parts = p, append(x.parts, p)
		}
		p.names, endpoints = append(p.names, v.Name), append(endpoints, p)
		p.early = p.early || i < manyEndpoints*manyEndpoints/len(v.Endpoints)
		if e.Site != "" {
			site := find(Site, e.Site)
			p.sites, others = appendNew(p.sites, site), appendNew(others, site)
			site.faults = applicationFaults
		}
		for _, fault := range applicationFaults { // one that a check finds has the same result as silence, only sooner
			if !slices.ContainsFunc(e.Checks, func(u rota.Use) bool { return !u.Observe && !e.IsDependency(u) && fault.Fails(u.Check) }) {
				p.faults = appendNew(p.faults, fault)
			}
		}
	}
	for _, name := range v.Publish {
		if name != rota.Embedded {
			others = append(others, find(Publisher, name))
		}
	}
	x.byService, x.endpoints = append(x.byService, append(endpoints, others...)), x.endpoints+len(endpoints)
}

func appendNew[T comparable](list []T, x T) []T {
	if slices.Contains(list, x) {
		return list
	}
	return append(list, x)
}

// part returns the part with the target of one from another inventory, or nil.
func (x *inventory) part(like *part) *part {
	if i := slices.IndexFunc(x.parts, func(p *part) bool { return p.target == like.target }); i >= 0 {
		return x.parts[i]
	}
	return nil
}

// failure is one part, or two that fail at the same time.
type failure []*part

func (f failure) class() Class {
	if len(f) > 1 {
		return Pair
	}
	return f[0].class
}

// includes reports whether a part fails, by itself or with its site.
func (f failure) includes(p *part) bool {
	return slices.ContainsFunc(f, func(q *part) bool { return q == p || slices.Contains(p.sites, q) })
}

// faults returns the ways in which the failure is tried.
func (f failure) faults() []scenario.Verb {
	if len(f) > 1 {
		return []scenario.Verb{scenario.Down}
	}
	return append([]scenario.Verb{scenario.Down}, f[0].faults...)
}

// steps returns the steps for one of its faults. A publisher always refuses.
func (f failure) steps(fault scenario.Verb) []scenario.Step {
	down, refuse := scenario.Step{Verb: fault}, scenario.Step{Verb: scenario.Refuse}
	for _, p := range f {
		if p.class == Publisher {
			refuse.Targets = append(refuse.Targets, p.target)
		} else {
			down.Targets = append(down.Targets, p.target)
		}
	}
	return slices.DeleteFunc([]scenario.Step{down, refuse}, func(s scenario.Step) bool { return len(s.Targets) == 0 })
}
