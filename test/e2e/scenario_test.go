//go:build linux

package e2e

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/scenario"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Large outages are tested in internal/scenario, which replaces the waiting parts of a node by a model. Those tests count only if real nodes
// order the same verdicts, and give the same answers, as the model.
func TestScenarioAgreesWithNodes(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	c := newCluster(t, clusterOptions{
		sites: threeSites, endpoints: 6,
		keys: []string{"site: ams", "site: ams", "site: ams", "site: fra", "site: fra", "site: nyc, priority: 2"},
		pace: "interval: 2s, timeout: 2s, fast_interval: 250ms, fall: 3, rise: 2, ok: 2", // a busy machine causes no verdict
	})
	c.bootstrap()
	for _, n := range c.nodes[1:] {
		c.join(n)
	}
	ams, fra, active, standby := c.endpoints[:3], c.endpoints[3:5], c.endpoints[:5], c.endpoints[5:]
	o := newComparedOutage(c)
	o.compare("at the start", active)

	o.set(rota.ClassRefused, ams...)
	o.compare("the larger site is dead", fra)
	o.set(rota.ClassOK, ams...)
	o.compare("the larger site is back", active)

	o.cutFromEndpoints(c.nodes[2], true)
	o.compare("one node reaches no host", active)
	o.set(rota.ClassStatus, fra[1])
	o.compare("a host answers with errors", active[:4])
	o.set(rota.ClassRefused, fra[1])
	o.compare("that host refuses connections", active[:4])
	o.cutFromEndpoints(c.nodes[2], false)
	o.compare("the node reaches the hosts again", active[:4])

	o.set(rota.ClassRefused, active...)
	o.stop(c.nodes[0])
	o.compare("both sites and the first leader are dead", standby)
	o.set(rota.ClassOK, active...)
	o.compare("both sites are back", active)
}

// comparedOutage lets the same things happen to a cluster and to a scenario.
type comparedOutage struct {
	c       *cluster
	run     *scenario.Run
	results map[string]rota.Class // of checks, by address
	cutOff  map[string]bool       // nodes that reach no endpoint
	ordered verdictSequences      // in the scenario
}

// verdictSequences has the verdicts on each target, the oldest first.
type verdictSequences map[rota.TargetID][]string

func (s verdictSequences) add(e state.Event) {
	for _, v := range e.Verdicts {
		text := v.Status.String()
		if v.Unreachable {
			text += "+unreachable"
		}
		s[v.Target] = append(s[v.Target], text)
	}
}

// newComparedOutage starts a scenario with the spec of a running cluster.
func newComparedOutage(c *cluster) *comparedOutage {
	c.t.Helper()
	var spec rota.Spec
	eventually(c.t, "all nodes are vantages", func() bool {
		state := &state.State{}
		for _, e := range appliedEvents(c.nodes[0]) {
			var err error
			if state, err = state.Apply(e); err != nil {
				c.t.Fatalf("event %d: %v", e.Index, err)
			}
		}
		spec = state.Spec()
		return len(spec.Vantages) == len(c.nodes) && state.Format() == rota.NewestFormat
	})
	o := &comparedOutage{c: c, results: map[string]rota.Class{}, cutOff: map[string]bool{}, ordered: verdictSequences{}}
	for _, e := range c.endpoints {
		o.results[e.addr] = rota.ClassOK
	}
	var err error
	o.run, err = scenario.New(scenario.Options{Spec: spec, Probe: o.probe, Ordered: func(e state.Event, _ *state.State) { o.ordered.add(e) }})
	if err != nil {
		c.t.Fatal(err)
	}
	return o
}

func appliedEvents(n *node) (out []state.Event) {
	n.t.Helper()
	var list struct{ Items []explain.Record }
	if err := n.get("/api/v1/events?limit=10000", &list); err != nil {
		n.t.Fatal(err)
	}
	for _, r := range list.Items {
		if r.Refused == "" {
			out = append(out, r.Event)
		}
	}
	return out
}

func (o *comparedOutage) probe(vantage string, t rota.Target) rota.Observation {
	if o.cutOff[vantage] {
		return rota.Observation{Status: rota.Down, Class: rota.ClassTimeout, Cause: rota.CauseConnectTimeout, Took: t.Check.Timeout}
	}
	if class := o.results[t.Address.String()]; class != rota.ClassOK {
		return rota.Observation{Status: rota.Down, Class: class}
	}
	return rota.Observation{Status: rota.Up, Class: rota.ClassOK}
}

// set lets endpoints work (ClassOK), answer with errors (ClassStatus) or refuse connections (ClassRefused).
func (o *comparedOutage) set(result rota.Class, endpoints ...*endpoint) {
	for _, e := range endpoints {
		switch result {
		case rota.ClassRefused:
			e.kill()
		case rota.ClassStatus:
			e.failEvery.Store(1)
		default:
			e.failEvery.Store(0)
		}
		if o.results[e.addr] == rota.ClassRefused && result != rota.ClassRefused {
			e.start()
		}
		o.results[e.addr] = result
	}
}

func (o *comparedOutage) cutFromEndpoints(n *node, cut bool) {
	var ways []way
	for _, e := range o.c.endpoints {
		ways = append(ways, both(n.machine, e.machine)...)
	}
	o.c.set(func(f fault) fault { f.cut = cut; return f }, ways...)
	o.cutOff[n.name] = cut
}

func (o *comparedOutage) stop(n *node) {
	n.kill()
	o.run.Stop(n.name)
}

// compare runs the scenario until nothing changes any more, and waits until each running node has come as far.
func (o *comparedOutage) compare(phase string, answer []*endpoint) {
	t := o.c.t
	t.Helper()
	o.run.Advance(30 * time.Second)
	var want, simulated []string
	for _, e := range answer {
		want = append(want, e.addr)
	}
	for _, rr := range o.run.State().Records(rota.MustParseName(www)).Of(rota.TypeA).RRs {
		simulated = append(simulated, rr.String())
	}
	slices.Sort(want)
	if slices.Sort(simulated); !slices.Equal(simulated, want) {
		t.Fatalf("%s: the scenario answers %v, want %v", phase, simulated, want)
	}
	for _, n := range o.c.nodes {
		if n.process == nil {
			continue
		}
		o.awaitVotes(phase, n)
		o.awaitVerdicts(phase, n)
		eventually(t, phase+": "+n.name+" answers as the scenario does", func() bool {
			got, err := askFrom(o.c.client, n.dns, www, dns.TypeA)
			return err == nil && slices.Equal(got, want)
		})
	}
}

// awaitVotes waits until the leader knows that a node has noticed what happened. This also ends a phase that must change no verdict.
func (o *comparedOutage) awaitVotes(phase string, n *node) {
	o.c.t.Helper()
	for _, target := range o.run.State().Targets() {
		e := o.c.endpoints[slices.IndexFunc(o.c.endpoints, func(e *endpoint) bool { return e.addr == target.Address.String() })]
		want := o.probe(n.name, target).Status.String()
		eventually(o.c.t, phase+": "+n.name+" sees "+e.name+" "+want, func() bool { return o.c.votes(e)[n.name] == want })
	}
}

// awaitVerdicts waits until a node has the verdicts of the scenario, and fails as soon as it has another one.
func (o *comparedOutage) awaitVerdicts(phase string, n *node) {
	t := o.c.t
	t.Helper()
	var got verdictSequences
	defer func() {
		if t.Failed() {
			for _, target := range o.run.State().Targets() {
				t.Logf("%v: %s has %v, the scenario %v", target.Address, n.name, got[target.ID], o.ordered[target.ID])
			}
		}
	}()
	eventually(t, phase+": "+n.name+" has the verdicts of the scenario", func() bool {
		got = verdictSequences{}
		for _, e := range appliedEvents(n) {
			got.add(e)
		}
		for id, verdicts := range got {
			if want := o.ordered[id]; len(verdicts) > len(want) || !slices.Equal(verdicts, want[:len(verdicts)]) {
				t.Fatalf("%s: %s has other verdicts on %s than the scenario", phase, n.name, id)
			}
		}
		return maps.EqualFunc(got, o.ordered, slices.Equal)
	})
}
