package cluster

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/files"
)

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
