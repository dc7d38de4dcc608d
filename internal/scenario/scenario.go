package scenario

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// Start is the time at which each scenario begins.
var Start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// electionTime is how long nodes are without a leader after they have lost one.
const electionTime = 3 * time.Second

// Options describe an installation and its surroundings.
type Options struct {
	Spec   rota.Spec // with its vantages; the first node leads at first
	Format int       // of events; 0: the newest
	Seed   uint64    // for the times of probes
	Zones  []Zone

	// Probe returns the result of a probe that begins now. Took is how long it takes; At is set later.
	Probe func(vantage string, t rota.Target) rota.Observation

	// Uplink reports whether a vantage reaches its uplink now. Nil: vantages have no uplink checks.
	Uplink func(vantage string) bool

	// Ordered is called for each event that was applied, with the state after it. It may be nil.
	Ordered func(rota.Event, *rota.State)
}

// Run is an installation at one moment. Its methods must be called from one goroutine.
type Run struct {
	o        Options
	now      time.Time
	random   *rand.Rand
	pending  timeline
	state    *rota.State
	vantages []*vantage
	zones    []*zone

	term     *term // nil: there is no leader
	electing bool
}

// term is what a leader has only while it leads.
type term struct {
	node          *vantage
	leader        rota.Leader
	confirmations rota.Confirmations
	reports       map[string]*rota.Report
	wake          time.Time // when leader is asked again at the latest
}

// New starts all vantages at Start, with a first configuration and an empty state.
func New(o Options) (*Run, error) {
	r := &Run{o: o, now: Start, random: rand.New(rand.NewPCG(o.Seed, 0)), state: &rota.State{}}
	if r.o.Format == 0 {
		r.o.Format = rota.NewestFormat
	}
	for _, z := range o.Zones {
		r.zones = append(r.zones, newZone(r, z))
	}
	for _, v := range o.Spec.Vantages {
		r.vantages = append(r.vantages, &vantage{run: r, Vantage: v})
	}
	for _, v := range r.vantages {
		v.start()
	}
	if r.elect(); r.term == nil {
		return nil, fmt.Errorf("the spec has no node among its vantages")
	}
	return r, r.Order(rota.Event{Kind: rota.EventSpec, Spec: &o.Spec})
}

// Now returns the present time.
func (r *Run) Now() time.Time { return r.now }

// State returns the state of the nodes, from which rota's own name server answers.
func (r *Run) State() *rota.State { return r.state }

// Leader returns the name of the node that leads, or "".
func (r *Run) Leader() string {
	if r.term == nil {
		return ""
	}
	return r.term.node.Name
}

// Advance lets time pass.
func (r *Run) Advance(d time.Duration) {
	end := r.now.Add(d)
	for len(r.pending.all) > 0 && r.pending.all[0].at <= end.Sub(Start) {
		next := heap.Pop(&r.pending).(action)
		r.now = Start.Add(next.at)
		next.do()
	}
	r.now = end
}

// Order applies an event, as a person or a reload orders it. It fails without a leader, and if the state refuses the event.
func (r *Run) Order(e rota.Event) error {
	if r.term == nil {
		return fmt.Errorf("%s: there is no leader", e.Kind)
	}
	if err := r.apply(e); err != nil {
		return err
	}
	r.lead()
	return nil
}

func (r *Run) apply(e rota.Event) error {
	e.Index, e.At = r.state.Index()+1, r.now
	before := r.state
	var err error
	if r.state, err = before.Apply(e); err != nil {
		return err
	}
	if !r.state.SameServices(before) || e.Kind == rota.EventOverride || e.Kind == rota.EventLift || e.Kind == rota.EventTick && len(before.Overrides()) > 0 {
		targets := r.state.Targets()
		for _, v := range r.vantages {
			v.setTargets(targets)
		}
	}
	if r.o.Ordered != nil {
		r.o.Ordered(e, r.state)
	}
	return nil
}

// lead does what the leader does after a change of the state or of a report.
func (r *Run) lead() {
	t := r.term
	var reports []*rota.Report
	for _, v := range r.vantages {
		if report := t.reports[v.Name]; report != nil {
			reports = append(reports, report)
		}
	}
	for {
		events, wake := t.leader.Next(r.state, reports, r.now, r.now)
		for _, e := range events {
			_ = r.apply(e) // verdicts and ticks are never refused
		}
		if len(events) > 0 {
			continue
		}
		if !t.wake.After(r.now) || wake.Before(t.wake) {
			t.wake = wake
			r.after(wake.Sub(r.now), func() {
				if r.term == t && t.wake.Equal(wake) {
					r.lead()
				}
			})
		}
		break
	}
	t.confirmations.Update(r.state, reports, r.now)
	for _, z := range r.zones {
		z.changed()
	}
}

// Stop ends the process of a vantage. The nodes keep the state.
func (r *Run) Stop(name string) {
	r.vantage(name).stop()
	r.checkLeader()
}

// Restart starts the process of a vantage, after it has ended it if it runs. The vantage has no opinions then.
func (r *Run) Restart(name string) {
	r.Stop(name)
	v := r.vantage(name)
	v.start()
	v.setTargets(r.state.Targets())
	r.checkLeader()
}

// Partition cuts a vantage from all nodes, or connects it again. It goes on probing.
func (r *Run) Partition(name string, cut bool) {
	r.vantage(name).cut = cut
	r.checkLeader()
}

func (r *Run) vantage(name string) *vantage {
	for _, v := range r.vantages {
		if v.Name == name {
			return v
		}
	}
	panic("scenario: there is no vantage " + name)
}

// electable returns the first node of a majority that runs and is connected, or nil.
func (r *Run) electable() *vantage {
	var first *vantage
	nodes, connected := 0, 0
	for _, v := range r.vantages {
		if v.Agent {
			continue
		}
		if nodes++; v.connected() {
			if connected++; first == nil {
				first = v
			}
		}
	}
	if 2*connected <= nodes {
		return nil
	}
	return first
}

// checkLeader ends the term of a leader that has lost its majority, and begins an election.
func (r *Run) checkLeader() {
	if r.term != nil && (!r.term.node.connected() || r.electable() == nil) {
		r.term = nil
	}
	if r.term == nil && !r.electing {
		r.electing = true
		r.after(electionTime, r.elect)
	}
}

func (r *Run) elect() {
	r.electing = false
	v := r.electable()
	if v == nil {
		return
	}
	r.term = &term{node: v, reports: map[string]*rota.Report{}}
	lead := rota.Lead{Node: v.Name, Term: r.state.Lead().Term + 1, Format: r.o.Format}
	_ = r.Order(rota.Event{Kind: rota.EventLead, Lead: &lead}) // a higher term is never refused
	for _, v := range r.vantages {
		v.reportSoon()
	}
}

// after plans an action. Those for the same time happen in the order in which they were planned.
func (r *Run) after(d time.Duration, do func()) {
	r.pending.planned++
	heap.Push(&r.pending, action{r.now.Sub(Start) + max(d, 0), r.pending.planned, do})
}

type action struct {
	at     time.Duration // since Start
	number uint64
	do     func()
}

// timeline is a heap of actions, the next one first.
type timeline struct {
	all     []action
	planned uint64
}

func (t *timeline) Len() int      { return len(t.all) }
func (t *timeline) Swap(i, j int) { t.all[i], t.all[j] = t.all[j], t.all[i] }
func (t *timeline) Push(x any)    { t.all = append(t.all, x.(action)) }

func (t *timeline) Less(i, j int) bool {
	a, b := &t.all[i], &t.all[j]
	return a.at < b.at || a.at == b.at && a.number < b.number
}

func (t *timeline) Pop() any {
	last := t.all[len(t.all)-1]
	t.all = t.all[:len(t.all)-1]
	return last
}
