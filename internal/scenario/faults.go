package scenario

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// restartTime is how long a node that is restarted answers no queries.
const restartTime = time.Second

// fault is what a step has said about an address.
type fault struct {
	verb    Verb
	address netip.Addr
	service rota.Name // empty: all that have the address, also later ones
	vantage string    // empty: all, and the clients
	named   bool      // the step names this host, not a group

	onlyServices bool // the machine still runs, with a node or a primary
}

// appliesTo takes an empty service for the machine.
func (f fault) appliesTo(service rota.Name, vantage string) bool {
	return (service != "" || !f.onlyServices) && (f.service == "" || f.service == service) && (f.vantage == "" || f.vantage == vantage)
}

// affected is what the targets of a step stand for.
type affected struct {
	faults                      []fault
	vantages, sites, publishers []string
}

// setFault changes what works. After an error nothing has changed.
func (env *environment) setFault(s Step) error {
	var x affected
	for _, target := range s.Targets {
		if err := env.addAffected(&x, s, target); err != nil {
			return err
		}
	}
	var from []string
	for _, target := range s.From {
		names := env.vantagesOf(target)
		if from = append(from, names...); len(names) == 0 {
			return env.unknownVantage(target)
		}
	}
	if len(from) == 0 {
		from = []string{""}
		env.setSiteFaults(s)
	}
	targets := env.setEndpointFaults(x.faults, from)
	for _, name := range x.publishers {
		for _, node := range from {
			env.setPublisherFault(s.Verb, name, node)
		}
	}
	networkChanged := env.setIsolation(s.Verb, x)
	env.setVantageFault(s.Verb, x.vantages)
	nodesChanged := env.followMachines()
	for _, p := range env.run.publishers {
		p.retryIfAccepted()
	}
	env.allChanged = env.allChanged || networkChanged || nodesChanged || len(x.vantages)+len(x.publishers) > 0
	if networkChanged {
		targets = env.run.state.Targets()
	}
	for _, v := range env.run.vantages {
		for _, t := range targets {
			v.wake(t)
		}
		if networkChanged {
			v.wakeUplink()
		}
	}
	env.wakePorts(s.Verb, x.faults)
	return nil
}

func (env *environment) addAffected(x *affected, s Step, target string) error {
	kind := kindOf(target) & s.takes()
	if name := strings.TrimPrefix(target, "publisher:"); kind == takesPublishers && env.run.publisher(name) != nil {
		x.publishers = append(x.publishers, name)
		return nil
	}
	if a, err := netip.ParseAddr(target); err == nil && env.endpoints().byAddress[a] != nil {
		x.faults = append(x.faults, fault{verb: s.Verb, address: a, named: true})
		return nil
	}
	site, isSite := strings.CutPrefix(target, "site:")
	var vantages []string
	if kind&takesVantages != 0 {
		vantages = env.vantagesOf(target)
		if x.vantages = append(x.vantages, vantages...); isSite {
			x.sites = append(x.sites, site)
		}
	}
	if kind == takesVantages && (!isSite || !s.Verb.cutsNetwork()) {
		if len(vantages) == 0 {
			return env.unknownVantage(target)
		}
		return nil
	}
	monitors := env.monitorsNamed(target)
	ids, err := env.endpointsOf(target)
	if err != nil && len(vantages)+len(monitors) == 0 {
		return err
	}
	if s.Verb.cutsNetwork() {
		return nil
	}
	for _, a := range monitors {
		x.faults = append(x.faults, fault{verb: s.Verb, address: a, named: true})
	}
	seen := map[rota.EndpointID]bool{}
	for _, id := range ids {
		isGroup := !strings.Contains(target, "/") && (strings.ContainsAny(target, ":*?[") || strings.EqualFold(strings.TrimSuffix(target, "."), id.Service.Short()))
		if isHost := !isGroup && !strings.Contains(target, "/"); isHost || isSite || target == "*" {
			id.Service = ""
		}
		if !seen[id] {
			f := fault{verb: s.Verb, address: id.Address, service: id.Service, named: !isGroup, onlyServices: target == "*" && s.Verb != Up}
			seen[id], x.faults = true, append(x.faults, f)
		}
	}
	return nil
}

// setEndpointFaults returns the targets whose probes may now have other results.
func (env *environment) setEndpointFaults(faults []fault, from []string) (targets []rota.Target) {
	var ids []rota.TargetID
	for _, f := range faults {
		for _, f.vantage = range from {
			older := slices.DeleteFunc(slices.Clone(env.faults[f.address]), func(old fault) bool { return f.appliesTo(old.service, old.vantage) })
			env.faults[f.address] = append(older, f)
		}
		for _, e := range env.endpoints().byAddress[f.address] {
			if f.appliesTo(e.Service, f.vantage) {
				ids, env.changed = append(ids, e.targets...), append(env.changed, e.Service)
			}
		}
	}
	for _, id := range sortedSet(ids) {
		if t, ok := env.run.state.Target(id); ok {
			targets = append(targets, t)
		}
	}
	return targets
}

func (env *environment) setSiteFaults(s Step) {
	for _, target := range s.Targets {
		switch site, isSite := strings.CutPrefix(target, "site:"); {
		case !isSite:
		case s.Verb == Up:
			delete(env.siteFaults, site)
		case s.takes()&takesEndpoints != 0:
			env.siteFaults[site] = s.Verb
		}
	}
}

// setIsolation reports whether somebody has lost the network, or has it again.
func (env *environment) setIsolation(verb Verb, x affected) (changed bool) {
	set := func(isolated map[string]bool, names []string) {
		for _, name := range names {
			if verb.cutsNetwork() || verb == Up && isolated[name] {
				isolated[name], changed = verb != Up, true
			}
		}
	}
	set(env.isolated, x.vantages)
	set(env.isolatedSites, x.sites)
	return changed
}

func (env *environment) setVantageFault(verb Verb, names []string) {
	if verb == Partition {
		env.run.Partition(names...)
	}
	if verb == Up && len(names) > 0 {
		env.run.Reconnect(names...)
	}
	for _, name := range names {
		switch v := env.run.vantage(name); {
		case verb == Isolate && env.isolatedSites[v.Site]:
			env.run.Partition(env.vantagesOf("site:" + v.Site)...)
		case verb == Isolate:
			env.run.Partition(name)
		case verb == Restart:
			env.run.Restart(name)
			v.starting = true
			v.after(env.run.upTo(restartTime), func() { v.starting, env.allChanged = false, true })
		case verb == Up && v.process == nil:
			env.run.Restart(name)
		case verb == Down:
			delete(env.startsWithMachine, name)
			env.run.Stop(name)
			env.run.after(env.lease, func() {
				if env.hasReplica(v) {
					env.setVantageFault(Up, []string{name})
				}
			})
		}
	}
}
