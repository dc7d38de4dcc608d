package cluster

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota"
)

// fsm is the state machine that raft calls.
type fsm Node

// ApplySteps returns a number that changes when the state machine begins to apply an event, and when it ends. It is odd between these, when the state
// machine waits for no disk and no other node. So it is stuck if the number stays odd and the same.
func (n *Node) ApplySteps() uint64 { return n.applySteps.Load() }

// applyResult is the response of Apply.
type applyResult struct {
	event rota.Event
	err   error
}

// Apply applies a log entry to the state.
func (m *fsm) Apply(l *raft.Log) any {
	n := (*Node)(m)
	n.applySteps.Add(1)
	defer n.applySteps.Add(1)
	v, _ := n.view.load()
	if l.Index <= v.state.Index() {
		return applyResult{err: rota.ErrStale} // replay has applied it before raft started
	}
	e, size, err := decodeEvent(l.Data)
	if err != nil {
		err = fmt.Errorf("entry %d of the log: %w", l.Index, err)
		n.log.Error("an event could not be read and was ignored", "index", l.Index, "err", err)
		e = rota.Event{At: v.state.At(), Reason: err.Error()}
	}
	e.Index = l.Index
	next, refused := applyEvent(v.state, e)
	r := Record{Event: e}
	if refused != nil {
		r.Refused = refused.Error()
	} else {
		r.Transitions = rota.Transitions(v.state, next)
	}
	r.Compact(next)
	n.history.add(r, size)
	n.appliedFile.set(l.Index, l.Term)
	n.view.store(view{next, l.Term})
	n.eventsSinceSnapshot.Add(1)
	n.bytesSinceSnapshot.Add(int64(len(l.Data)))
	return applyResult{e, errors.Join(err, refused)}
}

// StoreConfiguration stores the index of the last change of members.
func (m *fsm) StoreConfiguration(index uint64, _ raft.Configuration) {
	n := (*Node)(m)
	n.membersIndex.Store(index)
}

// applyEvent calls State.Apply and turns a panic into a refusal of the event, on all nodes alike. Otherwise the panic
// would happen again at each start.
func applyEvent(s *rota.State, e rota.Event) (next *rota.State, err error) {
	defer func() {
		if p := recover(); p != nil {
			next, _ = s.Apply(rota.Event{Index: e.Index, At: e.At}) // an event without a kind is refused, but its index counts
			err = fmt.Errorf("event %d (%s) cannot be applied, which is a bug in rota: %v", e.Index, e.Kind, p)
		}
	}()
	return s.Apply(e)
}

// Snapshot returns the state; raft then calls Persist.
func (m *fsm) Snapshot() (raft.FSMSnapshot, error) {
	n := (*Node)(m)
	v, _ := n.view.load()
	if r := n.recovering; r != nil { // called once, when the whole log has been applied
		n.recovering = nil
		v.state = v.state.AfterRecovery(n.id.Node, r.otherRecoveries)
		n.view.store(v)
	}
	return (*snapshot)(n.storedState(v)), nil
}

// Restore replaces the state by a snapshot of another node.
func (m *fsm) Restore(r io.ReadCloser) error {
	n := (*Node)(m)
	s, err := readSaved(r)
	if err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	if s.header.Cluster != n.id.Cluster {
		return fmt.Errorf("snapshot: %w: %s; this node is of %s", ErrOtherCluster, s.header.Cluster, n.id.Cluster)
	}
	n.view.store(view{s.state, s.header.Term})
	return nil
}

type snapshot storedState

func (s *snapshot) Persist(sink raft.SnapshotSink) error { return (*storedState)(s).write(sink) }

func (s *snapshot) Release() {}
