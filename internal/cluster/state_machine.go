package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
)

// fsm is the state machine that raft calls.
type fsm struct {
	*local
	history     *history
	appliedFile appliedFile
	own         ownEvent
	recovering  *recovery // set while Recover runs

	// Written by raft's apply goroutine, and before raft runs by replay.
	view                latest[view]
	known               state.ServiceList // Options.Services, until the state has services
	applySteps          atomic.Uint64     // see Node.ApplySteps
	membersIndex        atomic.Uint64     // log index of the last change of members
	eventsSinceSnapshot atomic.Int64      // number of events since the last snapshot
	bytesSinceSnapshot  atomic.Int64      // their size
}

// view is a state and the term of its last event.
type view struct {
	state *state.State
	term  uint64 // of the log entry at state.Index()

	// oldestRules is the oldest format that was in force since the log began, or since its last checkpoint.
	oldestRules int
}

// apply returns the view after an event. If the event is refused, only its index counts.
func (v view) apply(e state.Event, term uint64, known state.ServiceList) (_ view, refused error) {
	var unusable error
	if isCheckpoint(&e) && e.Backup != nil {
		v, unusable = v.continueFrom(e.Backup)
	}
	v.state, refused = applyEvent(v.state, e, known)
	v.term = term
	if e.Kind == state.EventLead {
		v.oldestRules = min(v.oldestRules, v.state.Format())
	}
	return v, cmp.Or(refused, unusable)
}

// State returns the newest state; never nil. All its events are committed.
func (n *Node) State() *state.State {
	f := n.fetched.Load() // first, since it is dropped only after the log has passed it
	own := n.fsm.state()
	switch {
	case f == nil:
	case f.isPassedBy(own):
		n.fetched.CompareAndSwap(f, nil)
	case f.state.Index() > own.Index():
		return f.state
	}
	return own
}

// Changed returns a channel that is closed when the state changes after this call. Call it before State, so that no
// change is missed.
func (n *Node) Changed() <-chan struct{} { return n.fsm.changed() }

func (f *fsm) changed() <-chan struct{} {
	_, changed := f.view.load()
	return changed
}

func (f *fsm) state() *state.State {
	v, _ := f.view.load()
	return v.state
}

// ApplySteps returns a number that changes when the state machine begins to apply an event, and when it ends. It is odd between these, when the state
// machine waits for no disk and no other node. So it is stuck if the number stays odd and the same.
func (n *Node) ApplySteps() uint64 { return n.fsm.applySteps.Load() }

// applyResult is the response of Apply.
type applyResult struct {
	event state.Event
	err   error
}

// Apply applies a log entry to the state.
func (f *fsm) Apply(l *raft.Log) any {
	f.applySteps.Add(1)
	defer f.applySteps.Add(1)
	v, _ := f.view.load()
	if l.Index <= v.state.Index() {
		return applyResult{err: state.ErrStale} // replay has applied it before raft started
	}
	e, size, err := f.own.decode(l.Data)
	if err != nil {
		err = fmt.Errorf("entry %d of the log: %w", l.Index, err)
		f.log.Error("an event could not be read and was ignored", "index", l.Index, "err", err)
		e = state.Event{At: v.state.At(), Reason: err.Error()}
	}
	e.Index = l.Index
	after, refused := v.apply(e, l.Term, f.known)
	next := after.state
	if next.Catalog().ConfiguredServices().Len() > 0 {
		f.known = state.ServiceList{}
	}
	r := Record{Event: e}
	if refused != nil {
		r.Refused = refused.Error()
	} else {
		r.Transitions, r.Refused = explain.Transitions(v.state, next), next.Updates().Refusal(e.Update)
	}
	r.Compact(next)
	f.history.add(r, size)
	f.appliedFile.set(l.Index, l.Term)
	f.view.store(after)
	f.eventsSinceSnapshot.Add(1)
	f.bytesSinceSnapshot.Add(int64(len(l.Data)))
	return applyResult{e, errors.Join(err, refused)}
}

// StoreConfiguration stores the index of the last change of members.
func (f *fsm) StoreConfiguration(index uint64, _ raft.Configuration) {
	f.membersIndex.Store(index)
}

// applyEvent calls State.Apply and turns a panic into a refusal of the event, on all nodes alike. Otherwise the panic
// would happen again at each start.
func applyEvent(s *state.State, e state.Event, known state.ServiceList) (next *state.State, err error) {
	defer func() {
		if p := recover(); p != nil {
			next, _ = s.Apply(state.Event{Index: e.Index, At: e.At}) // an event without a kind is refused, but its index counts
			err = fmt.Errorf("event %d (%s) cannot be applied, which is a bug in rota: %v", e.Index, e.Kind, p)
		}
	}()
	return s.ApplySharing(e, known)
}

// Snapshot returns the state; raft then calls Persist.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	v, _ := f.view.load()
	if r := f.recovering; r != nil { // called once, when the whole log has been applied
		f.recovering = nil
		v.state = v.state.AfterRecovery(f.id.Node, r.otherRecoveries)
		f.view.store(v)
	}
	return (*snapshot)(f.storedState(v)), nil
}

// Restore replaces the state by a snapshot of another node.
func (f *fsm) Restore(r io.ReadCloser) error {
	s, err := readSaved(r, f.known)
	if err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	if s.header.Cluster != f.id.Cluster {
		return fmt.Errorf("snapshot: %w: %s; this node is of %s", ErrOtherCluster, s.header.Cluster, f.id.Cluster)
	}
	f.view.store(s.view())
	return nil
}

type snapshot storedState

func (s *snapshot) Persist(sink raft.SnapshotSink) error { return (*storedState)(s).write(sink) }

func (s *snapshot) Release() {}

func (f *fsm) member(s raft.Server) Member {
	m := Member{ID: string(s.ID), Address: string(s.Address), Voter: s.Suffrage == raft.Voter, Self: string(s.ID) == f.id.Node}
	nodes := f.state().Members().Nodes()
	if i, ok := slices.BinarySearchFunc(nodes, m.ID, func(x state.Node, id string) int { return cmp.Compare(x.ID, id) }); ok {
		m.Name, m.Site = nodes[i].Name, nodes[i].Site
	}
	if m.Self {
		m.Name, m.Site = f.name, f.net.Site
	}
	return m
}

// isVantage reports whether a vantage is configured.
func (f *fsm) isVantage(name string) bool {
	return slices.ContainsFunc(f.state().SpecWithoutServices().Vantages, func(v rota.Vantage) bool { return v.Name == name })
}

func (f *fsm) storedState(v view) *storedState {
	return &storedState{
		header: header{Cluster: f.id.Cluster, Node: f.id.Node, Index: v.state.Index(), Term: v.term, OldestRules: v.oldestRules},
		state:  v.state, notes: f.history.notes(v.state.Index()),
	}
}
