package scenario

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// environment knows what really works around a run: endpoints, networks and other DNS servers.
type environment struct {
	run    *Run
	uplink bool
	lease  time.Duration

	addresses map[string][]netip.Addr // as in Facts
	zones     map[rota.Name]bool      // as in Installation

	// These are never changed, only replaced.
	first         *state.State
	firstReports  map[string]*rota.Report // by vantage: what probes find until a step changes it
	hasStandbys   bool                    // what is down at first is so because of expect_up
	endpointIndex *endpointIndex

	faults            map[netip.Addr][]fault // the newest last; the slices are never changed
	siteFaults        map[string]Verb        // for what comes to a site later: a new endpoint, or another replica
	publisherFaults   map[string]Verb
	pathFaults        map[path]Verb
	isolated          map[string]bool // vantages
	isolatedSites     map[string]bool
	downWithMachine   map[string]bool // nodes
	startsWithMachine map[string]bool // those that nothing else has stopped

	changed    []rota.Name // by steps, since Outage.Next has returned them
	allChanged bool
}

// newEnvironment returns one in which probes find what the leader's reports say.
func newEnvironment(r *Run, in Installation) *environment {
	env := &environment{
		run: r, uplink: in.Uplink, lease: in.Lease, first: r.state, firstReports: maps.Clone(r.term.reports),
		faults: map[netip.Addr][]fault{}, publisherFaults: map[string]Verb{}, pathFaults: map[path]Verb{},
		isolated: map[string]bool{}, isolatedSites: map[string]bool{}, siteFaults: map[string]Verb{},
		addresses: in.Addresses, zones: in.Zones, downWithMachine: map[string]bool{}, startsWithMachine: map[string]bool{},
	}
	env.endpoints() // once for all clones
	env.connect()
	return env
}

func (env *environment) cloneFor(r *Run) *environment {
	out := *env
	out.run, out.changed = r, slices.Clone(env.changed)
	out.faults, out.publisherFaults, out.pathFaults = maps.Clone(env.faults), maps.Clone(env.publisherFaults), maps.Clone(env.pathFaults)
	out.isolated, out.isolatedSites, out.siteFaults = maps.Clone(env.isolated), maps.Clone(env.isolatedSites), maps.Clone(env.siteFaults)
	out.downWithMachine, out.startsWithMachine = maps.Clone(env.downWithMachine), maps.Clone(env.startsWithMachine)
	out.connect()
	return &out
}

// connect lets the run ask this environment what works.
func (env *environment) connect() {
	env.run.o.Probe, env.run.o.Unreachable = env.probe, env.unreachableFrom
	env.run.o.Accepts = func(publisher, node string) bool {
		return env.publisherFaults[publisher] == "" && env.pathFaults[path{node, publisher}] == "" && !env.isolated[node] &&
			!env.lacksPrimary(env.run.publisher(publisher), node)
	}
	env.run.o.Refuses = func(publisher string) bool {
		return cmp.Or(env.pathFaults[path{env.run.Leader(), publisher}], env.publisherFaults[publisher]) == Refuse && !env.isolated[env.run.Leader()]
	}
	if env.uplink || env.run.o.Uplink != nil { // after a reload without them, planned probes still run
		env.run.o.Uplink = func(name string) bool { return !env.uplink || !env.isolated[name] || env.run.vantage(name).Agent }
	}
}

// hasReplica reports whether another replica can take the place of a node. All replicas are in its site.
func (env *environment) hasReplica(v *vantage) bool {
	return env.lease > 0 && !v.Agent && env.siteFaults[v.Site] != Down && !env.isolatedSites[v.Site]
}
