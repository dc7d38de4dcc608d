package scenario

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/probe"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/patience"
)

// The targets of a port share their refused connections, so a server with many names loses them together, and even a
// short failure is noticed. A node finds that in the probes of all targets. The model probes the port itself instead,
// beginning when the first of these probes would come. It shares no timeouts, so its times for silent servers are limits.

// sharedPort is a port with several targets that each need a new connection. It never changes.
type sharedPort struct {
	key     string
	targets []rota.Target
	gap     time.Duration // the longest time without a probe
}

// watchedPort is a port that refuses the connections of one vantage, or has done so until a moment ago.
type watchedPort struct {
	*sharedPort
	record  patience.ClosedPort
	planned bool // a probe is
}

// wakePorts lets the vantages notice that the ports of these addresses have closed or opened.
func (env *environment) wakePorts(verb Verb, faults []fault) {
	watches := func(v *vantage) bool { return v.process != nil && len(v.ports) > 0 }
	if verb != Refuse && !slices.ContainsFunc(env.run.vantages, watches) {
		return
	}
	done := map[netip.Addr]bool{}
	for _, f := range faults {
		if done[f.address] {
			continue
		}
		done[f.address] = true
		for _, port := range sharedPorts(env.regularTargetsAt(f.address)) {
			for _, v := range env.run.vantages {
				v.wakePort(port)
			}
		}
	}
}

// regularTargetsAt returns the targets of an address that are probed at their normal interval.
func (env *environment) regularTargetsAt(address netip.Addr) (targets []rota.Target) {
	var ids []rota.TargetID
	for _, e := range env.endpoints().byAddress[address] {
		ids = append(ids, e.targets...)
	}
	for _, id := range sortedSet(ids) {
		if t, ok := env.run.state.Target(id); ok && t.Address == address && !t.Lazy {
			targets = append(targets, t)
		}
	}
	return targets
}

// sharedPorts returns the ports that several of the targets of one address use.
func sharedPorts(targets []rota.Target) (ports []*sharedPort) {
	byKey := map[string][]rota.Target{}
	for _, t := range targets {
		if probe.NeedsNewConnection(t.Check) {
			key := portKeyOf(t)
			byKey[key] = append(byKey[key], t)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		if len(byKey[key]) > 1 {
			ports = append(ports, &sharedPort{key, byKey[key], longestGap(byKey[key], targets)})
		}
	}
	return ports
}

func portKeyOf(t rota.Target) string {
	return fmt.Sprint(netip.AddrPortFrom(t.Address, t.Check.Port), t.Check.Source)
}

// longestGap returns how long a port can go without a probe. The targets of an address that have the same interval divide
// it evenly, and at worst the slots of the other ports follow each other.
func longestGap(ofPort, ofAddress []rota.Target) time.Duration {
	countByInterval := func(targets []rota.Target) map[time.Duration]time.Duration {
		counts := map[time.Duration]time.Duration{}
		for _, t := range targets {
			counts[t.Check.Interval]++
		}
		return counts
	}
	slots, gap := countByInterval(ofAddress), ofPort[0].Check.Interval
	for interval, own := range countByInterval(ofPort) {
		others := slots[interval] - own
		gap = min(gap, interval*(others+1)/slots[interval])
	}
	return gap
}

func (v *vantage) wakePort(port *sharedPort) {
	if v.process == nil || v.Name == rota.OwnAgent {
		return
	}
	w := v.ports[port.key]
	if w == nil {
		if _, refuses := v.refusalOf(port); !refuses {
			return
		}
		w = &watchedPort{}
		v.ports[port.key] = w
	}
	w.sharedPort = port
	if !w.planned {
		v.planPortProbe(w, v.run.upTo(port.gap))
	}
}

func (v *vantage) planPortProbe(w *watchedPort, in time.Duration) {
	w.planned = true
	v.after(in, func() {
		w.planned = false
		v.probePort(w)
	})
}

// refusalOf returns the result of a probe, and whether all targets of the port get it. A step may fail a single service.
func (v *vantage) refusalOf(port *sharedPort) (o rota.Observation, refuses bool) {
	for _, t := range port.targets {
		if o = v.run.o.Probe(v.Name, t); o.Status != rota.Down || o.Class != rota.ClassRefused {
			return o, false
		}
	}
	return o, true
}

// probePort goes on at the fast interval until all targets are down, or the port has opened.
func (v *vantage) probePort(w *watchedPort) {
	o, refuses := v.refusalOf(w.sharedPort)
	if !refuses {
		v.reopenPort(w)
		return
	}
	failed := patience.Connect{Result: o, Fall: w.targets[0].Check.Fall, Began: v.run.elapsed, Ended: v.run.elapsed}
	if slices.ContainsFunc(w.targets, v.findsUp) {
		failed.Before.Status = rota.Up
	}
	allowance := v.allowances[w.key]
	w.record.Add(failed, &allowance)
	v.setAllowance(w.key, allowance)

	var waiting *probed
	for _, t := range w.targets {
		p := v.probing[t.ID]
		switch {
		case p == nil || p.OwnProbes || p.streak.Status == rota.Down:
		case w.record.ProofFor(t.Check.Timing) == nil:
			waiting = p
		default:
			v.shareFailure(p, o, w.record.Repeated())
		}
	}
	if waiting != nil {
		v.planPortProbe(w, waiting.Check.FastInterval)
	}
}

func (v *vantage) findsUp(t rota.Target) bool {
	i, known := v.position(t.ID)
	return known && v.opinions[i].Status == rota.Up
}

// shareFailure marks a target down without a probe of its own.
func (v *vantage) shareFailure(p *probed, o rota.Observation, repeated bool) {
	o.At, o.Sure = v.run.Now(), true
	if p.sharedFailure = !repeated; p.sharedFailure {
		o = explain.AsShared(o)
	}
	was := p.streak
	p.streak = was.Observe(o, p.Check.Timing)
	i, _ := v.position(p.ID)
	v.setOpinion(i, v.opinions[i].Next(was, p.streak))
}

// reopenPort probes the targets early that were down with the port.
func (v *vantage) reopenPort(w *watchedPort) {
	delete(v.ports, w.key)
	for _, t := range w.targets {
		p := v.probing[t.ID]
		staysDown := p != nil && p.streak.Status == rota.Down && p.streak.Successes == 0
		if staysDown && !p.OwnProbes && w.record.ProofFor(t.Check.Timing) != nil {
			v.probeSoon(p)
		}
	}
}

// forkPorts takes over the ports of another run.
func (v *vantage) forkPorts(old map[string]*watchedPort) {
	for _, key := range slices.Sorted(maps.Keys(old)) {
		w := &watchedPort{sharedPort: old[key].sharedPort, record: old[key].record.Clone()}
		v.ports[key] = w
		if old[key].planned {
			v.planPortProbe(w, 0)
		}
	}
}
