package scenario

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Start is the time at which a scenario begins by default.
var Start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// ErrNoLeader says that an event cannot be ordered now.
var ErrNoLeader = errors.New("the nodes have no leader")

// Phase says when the first probe after a change comes. In a node that is a matter of chance.
type Phase int

// The phases.
const (
	Spread   Phase = iota // for each target and vantage at another time within the interval
	Latest                // after a whole interval
	Earliest              // at once
)

// Node is a member of the cluster, or the only node.
type Node struct {
	Name, Site string
	Nonvoter   bool // it takes no part in elections
}

// Options describe an installation and its surroundings.
type Options struct {
	Spec       rota.Spec // with its vantages
	Nodes      []Node    // the first voter leads at first; nil: those among the vantages
	Publishers []Publisher

	Start       time.Time // zero: Start
	Maintenance bool      // planned maintenance takes place
	Phase       Phase
	Seed        uint64 // for Spread

	// Probe returns the result of a probe that begins now. Took is how long it takes; At is set later.
	Probe func(vantage string, t rota.Target) rota.Observation

	// Uplink reports whether a vantage reaches its uplink now. Nil: vantages have no uplink checks.
	Uplink func(vantage string) bool

	// Accepts reports whether the DNS of a publisher takes a write from a node now. Nil: always.
	Accepts func(publisher, node string) bool

	// Refuses reports whether a DNS that takes no write says that it is not allowed. Nil: never.
	Refuses func(publisher string) bool

	// Unreachable returns the publishers whose DNS does not answer a node now. Nil: none.
	Unreachable func(node string) []string

	// Ordered is called for each event that was applied, with the state after it. It may be nil.
	Ordered func(state.Event, *state.State)

	// skipRepeats leaves out the probes that can change no opinion, so that a run costs what changes in it. The caller must then call vantage.wake whenever
	// the results of Probe change, and vantage.wakeUplink for Uplink.
	skipRepeats bool
}

// Run is an installation at one moment. Its methods must be called from one goroutine.
type Run struct {
	o          Options
	elapsed    time.Duration
	pending    timeline
	state      *state.State
	vantages   []*vantage // also nodes that do not vote, and rota.OwnAgent
	publishers []*publisher
	partitions int // how many were made

	term     *term // nil: there is no leader
	electing bool

	silenceCatalog *state.Catalog // for which downIfSilent was found
	downIfSilent   map[rota.TargetID]bool

	changedAtNodes map[rota.Name]bool // see noteAnswers
}

// New starts all vantages, with a first configuration and an empty state.
func New(o Options) (*Run, error) {
	r := newRun(o, &state.State{})
	for _, p := range o.Publishers {
		r.addPublisher(p, nil)
	}
	for _, v := range r.vantages {
		v.start()
	}
	if r.elect(); r.term == nil {
		return nil, errors.New("no node is a voter")
	}
	return r, r.Order(state.Event{Kind: state.EventSpec, Spec: &o.Spec})
}

// newRun returns a run whose vantages are not started yet.
func newRun(o Options, st *state.State) *Run {
	o.Start = cmp.Or(o.Start, Start)
	r := &Run{o: o, state: st}
	for _, n := range o.Nodes {
		r.addVantage(rota.Vantage{Name: n.Name, Site: n.Site}).voter = !n.Nonvoter
	}
	for _, v := range o.Spec.Vantages {
		if r.vantage(v.Name) == nil {
			r.addVantage(v)
		}
	}
	r.addVantage(rota.Vantage{Name: rota.OwnAgent, Agent: true})
	return r
}

func (r *Run) addVantage(of rota.Vantage) *vantage {
	v := &vantage{run: r, Vantage: of, voter: !of.Agent, state: r.state}
	r.vantages = append(r.vantages, v)
	return v
}

// vantage returns a node or an agent, or nil.
func (r *Run) vantage(name string) *vantage {
	if i := slices.IndexFunc(r.vantages, func(v *vantage) bool { return v.Name == name }); i >= 0 {
		return r.vantages[i]
	}
	return nil
}

// Now returns the present time.
func (r *Run) Now() time.Time { return r.o.Start.Add(r.elapsed) }

// Elapsed returns the time since the start.
func (r *Run) Elapsed() time.Duration { return r.elapsed }

// State returns the newest state.
func (r *Run) State() *state.State { return r.state }

// Order applies an event, as a person or a reload orders it. It fails without a leader, and if the state refuses the event.
func (r *Run) Order(e state.Event) error {
	if r.term == nil {
		return ErrNoLeader
	}
	if err := r.apply(e); err != nil {
		return err
	}
	r.lead()
	return nil
}

func (r *Run) apply(e state.Event) error {
	if r.term == nil || !r.canLead(r.term.node) { // a full disk
		r.term = nil
		r.checkLeader()
		return ErrNoLeader
	}
	e.Index, e.At = r.state.Index()+1, r.Now()
	before := r.state
	next, err := before.Apply(e)
	if err != nil {
		return cmp.Or(errors.Unwrap(err), err) // without the number of the event, which no log has
	}
	r.state = next
	r.replicate()
	if edit := r.state.TargetSet().Since(before.TargetSet()); len(edit.Set)+len(edit.Gone) > 0 {
		for _, v := range r.vantages {
			v.editTargets(edit)
		}
	}
	for _, v := range r.state.SpecWithoutServices().Vantages {
		if r.vantage(v.Name) == nil {
			r.addVantage(v).start()
		}
	}
	if r.o.Ordered != nil {
		r.o.Ordered(e, r.state)
	}
	return nil
}
