package scenario_test

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/scenario"
)

// fault is what is wrong with a host.
type fault int

const (
	healthy     fault = iota
	dead              // it refuses connections, or is silent
	failing           // it answers checks and clients with errors
	checkBroken       // its check gets an error, and it serves
	filtered          // its check gets no connection, and it serves
)

func (f fault) String() string {
	return [...]string{"healthy", "dead", "failing", "check broken", "filtered"}[f]
}

type host struct {
	rota.Endpoint
	fault            fault
	failures         int
	drained, removed bool
	offline          bool // its site has no uplink
}

func (h *host) serves() bool { return h.fault != dead && h.fault != failing && !h.offline }

type service struct {
	rota.Service
	hosts []*host

	rightAt          int // value of world.truths
	right, alsoRight []*host
	believable       bool
}

// setting is what an outage is tried with.
type setting struct {
	nodes, agents int
	size          int // addresses
	silent        bool
	seed          uint64
	placed        bool // see addPlaces

	spoil func(*rota.Service) // changes the services for rota, but not for the measure
}

func (s setting) String() string {
	return fmt.Sprintf("%d nodes, %d agents, %d addresses, silent %v, by place %v", s.nodes, s.agents, s.size, s.silent, s.placed)
}

// world has the truth, and an installation that tries to find it out.
type world struct {
	setting
	run       *scenario.Run
	byAddress map[netip.Addr]*host
	services  []*service
	measured  []*service
	vantages  []rota.Vantage
	quorum    rota.Quorum
	blind     map[string]bool     // vantages that reach no host
	cutFrom   map[string]string   // by vantage: a site that it does not reach
	regions   map[string][]string // as in Site.Vantages, by site
	uplink    bool                // vantages have uplink checks
	story     []string
	rotaFaults

	truths       int // grows with each change of the truth
	mostFailures int // of one host

	dns              []*dns // the committed state, which secondaries get; two publishers; the name server of each node
	measuring        bool
	watched, excused time.Duration
	excuse           func() bool // whether nobody could know the truth now; may be nil
	always           func()      // is called at each sample; may be nil
	failure          string
}

var testCheck = rota.Check{Name: "web", Kind: rota.KindHTTP, Port: 80, Timing: rota.DefaultTiming()}

func newWorld(s setting) *world {
	w := &world{setting: s, byAddress: map[netip.Addr]*host{}, blind: map[string]bool{}, truths: 1}
	w.rotaFaults = rotaFaults{stopped: map[string]bool{}, diskFull: map[string]bool{}, apart: map[string]bool{}}
	w.quorum.Dynamic = true
	for i := range s.nodes + s.agents {
		w.vantages = append(w.vantages, rota.Vantage{Name: fmt.Sprint("v", i+1), Agent: i >= s.nodes})
	}
	for _, p := range []string{rota.Embedded, "rfc2136", "provider"} {
		w.dns = append(w.dns, &dns{publisher: p})
	}
	for _, v := range w.vantages[:s.nodes] {
		w.dns = append(w.dns, &dns{publisher: rota.Embedded, node: v.Name})
	}
	return w
}

// hosts adds n hosts, at least one.
func (w *world) hosts(n int, site string, priority uint16) (out []*host) {
	for range max(n, 1) {
		i := len(w.byAddress) + 1
		h := &host{Endpoint: rota.Endpoint{
			Address: netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), Site: site, Priority: priority, Weight: 1, Checks: []rota.Use{{Check: &testCheck}},
		}}
		w.byAddress[h.Address], out = h, append(out, h)
	}
	return out
}

// withIPv6 adds an IPv6 address for each host.
func (w *world) withIPv6(hosts []*host) (out []*host) {
	for _, h := range hosts {
		six, a := *h, h.Address.As4()
		six.Address = netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 14: a[2], 15: a[3]})
		w.byAddress[six.Address], out = &six, append(out, &six)
	}
	return out
}

// names adds n names with default settings, which are measured.
func (w *world) names(n int, hosts ...[]*host) *service {
	for range n {
		s := &service{hosts: slices.Concat(hosts...), Service: rota.Service{
			Name: rota.MustParseName(fmt.Sprintf("s%d.example.org", len(w.services))), TTL: 30, Safety: rota.DefaultSafety(),
			Publish: []string{rota.Embedded, "rfc2136", "provider"},
		}}
		w.services, w.measured = append(w.services, s), append(w.measured, s)
	}
	return w.services[len(w.services)-1]
}

func (w *world) spec() rota.Spec {
	spec := rota.Spec{Vantages: w.vantages, Quorum: w.quorum}
	for _, s := range w.services {
		v := s.Service
		for _, h := range s.hosts {
			if !h.removed {
				v.Endpoints = append(v.Endpoints, h.Endpoint)
			}
		}
		if w.spoil != nil {
			w.spoil(&v)
		}
		spec.Services = append(spec.Services, v)
	}
	if w.placed {
		w.addPlaces(&spec)
	}
	return spec
}

// boot starts rota for the first time. The other DNS servers have the best priority of each name.
func (w *world) boot() {
	var records []rota.RRset
	for _, s := range w.services {
		set := rota.RRset{Name: s.Name, Type: rota.TypeA, TTL: s.TTL}
		for _, h := range s.hosts {
			if h.Priority == 1 && h.Address.Is4() && !h.removed && len(set.Data) < rota.MaxAnswer && (s.Policy.ExpectUp == 0 || h.serves()) {
				set.Data = append(set.Data, h.Address.String())
			}
		}
		slices.Sort(set.Data)
		records = append(records, set)
	}
	o := scenario.Options{Spec: w.spec(), Seed: w.seed, Probe: w.probe, Publishers: []scenario.Publisher{
		{Name: "rfc2136", Records: records, WriteTime: 20 * time.Millisecond},
		{Name: "provider", Records: records, WriteTime: time.Second}, // it has to read and compare first
	}}
	if w.uplink {
		o.Uplink = func(v string) bool { return !w.blind[v] && !w.isOffline(v) }
	}
	o.Accepts = func(_, node string) bool { return w.run == nil || !w.isOffline(node) }
	var err error
	if w.run, err = scenario.New(o); err != nil {
		panic(err)
	}
}

// start starts rota, and begins to measure when all is quiet.
func (w *world) start() {
	w.boot()
	w.wait(30 * time.Second)
	w.beginMeasuring()
	w.wait(time.Duration(w.seed%40) * sampleEvery)
}

func (w *world) beginMeasuring() {
	w.measuring = true
	for _, d := range w.dns {
		w.sharesAt(d)
		d.changes = 0
	}
}

func (w *world) probe(vantage string, t rota.Target) rota.Observation {
	switch h := w.byAddress[t.Address]; {
	case t.Address.Is6() && vantage == w.withoutIPv6:
		return rota.Observation{Class: rota.ClassUnroutable, Reason: "no route"}
	case w.blind[vantage], w.isHidden(h, vantage), h.Site != "" && w.cutFrom[vantage] == h.Site, w.silent && (h.fault == dead || h.fault == filtered):
		return rota.Observation{Status: rota.Down, Class: rota.ClassTimeout, Reason: "timeout", Took: t.Check.Timeout}
	case h.fault == dead, h.fault == filtered:
		return rota.Observation{Status: rota.Down, Class: rota.ClassRefused, Reason: "refused"}
	case h.fault != healthy:
		return rota.Observation{Status: rota.Down, Class: rota.ClassStatus, Reason: "status 500"}
	}
	return rota.Observation{Status: rota.Up, Class: rota.ClassOK}
}

func (w *world) sinceStart() time.Duration { return w.run.Now().Sub(scenario.Start) }

func (w *world) tell(format string, args ...any) {
	w.story = append(w.story, fmt.Sprintf("%v: ", w.sinceStart())+fmt.Sprintf(format, args...))
}

// set gives hosts a fault, or takes it away.
func (w *world) set(f fault, hosts ...*host) {
	if len(hosts) == 0 {
		return
	}
	w.tell("%d hosts from %v (%s) are %v", len(hosts), hosts[0].Address, hosts[0].Site, f)
	w.change(func() {
		for _, h := range hosts {
			if h.fault == healthy && f != healthy {
				h.failures++
			}
			h.fault, w.mostFailures = f, max(w.mostFailures, h.failures)
		}
	})
	if f == healthy {
		w.expectMissing(w.returnTime())
	}
}

// oneByOne gives hosts a fault one after the other, evenly over a time.
func (w *world) oneByOne(f fault, over time.Duration, hosts []*host) {
	steps := min(len(hosts), int(over/time.Second))
	for i := range steps {
		w.set(f, hosts[i*len(hosts)/steps:(i+1)*len(hosts)/steps]...)
		w.wait(over / time.Duration(steps))
	}
}

func (w *world) order(e state.Event) {
	w.tell("a person orders %s", e.Kind)
	if err := w.run.Order(e); err != nil {
		w.failf("%v", err)
	}
}

// drain drains hosts under all their names, or ends that.
func (w *world) drain(on bool, hosts []*host) {
	e := state.Event{Kind: state.EventLift}
	if on {
		e.Kind = state.EventOverride
	}
	for _, s := range w.services {
		for _, h := range hosts {
			switch id := (rota.EndpointID{Service: s.Name, Address: h.Address}); {
			case !slices.Contains(s.hosts, h):
			case on:
				e.Overrides = append(e.Overrides, rota.Override{
					Endpoint: id, Action: rota.ActionDrain, Author: "operator", Reason: "work", Set: w.run.Now(), Expires: w.run.Now().Add(24 * time.Hour),
				})
			default:
				e.Lift = append(e.Lift, id)
			}
		}
	}
	w.change(func() {
		for _, h := range hosts {
			h.drained = on
		}
		w.order(e)
	})
	w.expectMissing(w.returnTime())
}

// edit reloads the configuration after a change of it.
func (w *world) edit(do func()) {
	w.change(func() {
		do()
		w.order(state.Event{Kind: state.EventSpec, Spec: new(w.spec())})
	})
}

// restartAll restarts all nodes and agents.
func (w *world) restartAll() {
	w.tell("rota restarts")
	for _, v := range w.vantages {
		w.run.Restart(v.Name)
	}
}

// own returns the addresses of the first name in rota's own name server.
func (w *world) own() []netip.Addr {
	return sortedAddresses(w.answer(w.dns[0], w.measured[0].Name, rota.TypeA))
}

func addresses(hosts ...[]*host) (out []netip.Addr) {
	for _, h := range slices.Concat(hosts...) {
		out = append(out, h.Address)
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}

// expectOnly fails unless each DNS has only these hosts for the first name, and all of them if it has room.
func (w *world) expectOnly(hosts ...[]*host) {
	want := addresses(hosts...)
	for _, d := range w.dns {
		if !w.isReached(d) || w.needsLeader(d) {
			continue
		}
		got, room := sortedAddresses(w.answer(d, w.measured[0].Name, rota.TypeA)), len(want)
		if d.publisher != rota.Embedded {
			room = min(room, rota.MaxAnswer)
		}
		foreign := slices.ContainsFunc(got, func(a netip.Addr) bool {
			_, ok := slices.BinarySearchFunc(want, a, netip.Addr.Compare)
			return !ok
		})
		if foreign || len(got) != room {
			w.failf("%s has %d addresses, want %d; others than wanted: %v", d, len(got), room, foreign)
		}
	}
}

func (w *world) expectNoChange() {
	for _, d := range w.dns {
		if d.changes > 0 {
			w.failf("%s: the answer changed %d times", d, d.changes)
		}
	}
}

// expectSums fails if a DNS has lost or missed more seconds.
func (w *world) expectSums(lost, missing float64) {
	for _, d := range w.dns {
		if d.lost > lost || d.missing > missing {
			w.failf("%s: %.1f lost and %.1f missing seconds, want at most %.1f and %.1f", d, d.lost, d.missing, lost, missing)
		}
	}
}
