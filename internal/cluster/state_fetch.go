package cluster

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/files"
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

// fetchedRoom is reserved in fetchedFile at all times, because a full disk is one reason to fetch the state.
const fetchedRoom = 256 << 10

// resumeFetched continues with the state that the last process has fetched. The log alone would bring back older answers, such as a host that waits
// for a failback. It reports whether the file exists and has no state.
func (n *Node) resumeFetched() (blank bool) {
	s, err := readFetched(filepath.Join(n.data.path, fetchedFile), n.State().Catalog().ConfiguredServices())
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		n.log.Warn("the state that was fetched from a leader is damaged; this node answers from its log", "file", fetchedFile, "err", err)
	case s == nil:
		return true
	case s.header.Cluster == n.id.Cluster && s.header.Node == n.id.Node:
		n.fetched.Store(&fetchedState{state: s.state})
	}
	return false
}

// readFetched returns nil if the file has no state.
func readFetched(path string, known state.ServiceList) (*storedState, error) {
	content, err := os.ReadFile(path)
	if err != nil || len(bytes.TrimSpace(content)) == 0 {
		return nil, err
	}
	r, err := gzip.NewReader(bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	r.Multistream(false) // spaces follow
	s, err := readSaved(r, known)
	if err == nil {
		_, err = io.Copy(io.Discard, r) // compares the checksum
	}
	return s, err
}

// saveFetched keeps the fetched state in its file while the log lacks it, until ctx ends. blank is the result of resumeFetched.
func (n *Node) saveFetched(ctx context.Context, blank bool) {
	var saved uint64 // the index in the file, if known; 0: it has no state
	for known, failed, last := blank, false, false; !last; {
		last = ctx.Err() != nil
		changed, begun := n.Changed(), time.Now()
		st := n.State()
		if st.Index() <= n.fsm.state().Index() {
			st = new(state.State)
		}
		if !known || st.Index() != saved {
			err := n.writeFetched(st)
			if err != nil && !failed && st.Index() > 0 {
				n.log.Warn("the state that was fetched from the leader cannot be stored, so a restart would begin with older answers", "err", err)
			}
			saved, known, failed = st.Index(), err == nil, err != nil
			_ = clock.Pause(ctx, savePauseFactor*time.Since(begun), nil) // the end of ctx leads to the last write
		}
		wait := time.Hour
		if failed {
			wait = 10 * saveInterval
		}
		_ = clock.Pause(ctx, wait, changed)
	}
}

func (n *Node) writeFetched(st *state.State) error {
	var content bytes.Buffer
	if st.Index() > 0 {
		w := gzip.NewWriter(&content)
		s := storedState{header: header{Cluster: n.id.Cluster, Node: n.id.Node}, state: st}
		if err := cmp.Or(s.write(w), w.Close()); err != nil {
			return err
		}
	}
	return files.WritePadded(filepath.Join(n.data.path, fetchedFile), content.Bytes(), fetchedRoom)
}
