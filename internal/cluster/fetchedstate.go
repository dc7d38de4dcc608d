package cluster

import (
	"fmt"
	"io"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
)

// fetchedLasts is how long a node is current after a leader has said so.
const fetchedLasts = 2 * time.Second

// fetchedState is a committed state that did not come through the log. Raft and the state files never get it, so the node acknowledges
// nothing that it has not stored.
type fetchedState struct {
	state *state.State
	at    time.Time // when it was the newest one
}

// isPassedBy reports whether the state of the log is newer. After a recovery, or a return of the cluster to older disks, it is so with a lower index.
func (f *fetchedState) isPassedBy(own *state.State) bool {
	return own.Index() > f.state.Index() || own.Lead().Term > f.state.Lead().Term || own.Members().Recoveries() > f.state.Members().Recoveries()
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

// SendState writes the state for TakeState, without a second copy in memory.
func (n *Node) SendState(w io.Writer) error {
	v, _ := n.fsm.view.load()
	s := n.fsm.storedState(v)
	s.notes = nil
	return s.write(w)
}

// TakeState continues with the state of a leader that works, until the log has caught up. r is nil if that leader has nothing newer. It is for one goroutine.
func (n *Node) TakeState(r io.Reader) error {
	st := n.State()
	if r != nil {
		next, id, err := ReadState(r, st.Catalog().ConfiguredServices())
		switch {
		case err != nil:
			return err
		case id != n.id.Cluster:
			return fmt.Errorf("the state is %w: %s", ErrOtherCluster, id)
		case next.Index() > st.Index():
			st = next
			defer n.fsm.view.wake()
		}
	}
	n.fetched.Store(&fetchedState{st, time.Now()})
	return nil
}

// followsInMemory reports whether this node has the state and the heartbeats of a leader, whatever its log has, and when the state was the newest.
func (n *Node) followsInMemory(s *Status) (time.Time, bool) {
	f := n.fetched.Load()
	if f == nil {
		return time.Time{}, false
	}
	return f.at, s.Leader != "" && time.Since(f.at) < fetchedLasts
}
