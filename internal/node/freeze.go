package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/text"
)

// A node can be frozen by a file in its data directory, without a leader and without a network. While the file is
// there, the node publishes nothing, and its name server keeps its answers. This is meant for the time until the whole
// cluster can be frozen: then the file is removed, so that orders about endpoints count again.

// FreezeFile freezes the node if it is in its data directory, whatever it contains.
const FreezeFile = "frozen"

// maxFreeze limits how much of the file is read, in bytes.
const maxFreeze = 4 << 10

// freezeEvery is how often the node looks for the file.
const freezeEvery = time.Second

// NodeFreeze is the content of the file.
type NodeFreeze struct {
	rota.Freeze
	Here bool `json:"here,omitempty"` // only this node is meant: the file stays when the cluster is frozen too
}

// frozenNode is the freeze by the file, with the state at that time.
type frozenNode struct {
	NodeFreeze
	answers *state.State // the name server answers from it
}

// ReadFreeze reads the file of a data directory, or returns nil if there is none. A file that cannot be read freezes
// the node too.
func ReadFreeze(dir string) *NodeFreeze {
	path := filepath.Join(dir, FreezeFile)
	unread := func(err error) *NodeFreeze {
		f := rota.Freeze{Actor: "the file " + path, Reason: text.CleanReason("the file cannot be read: %v", err)}
		if info, err := os.Lstat(path); err == nil {
			f.At = info.ModTime().UTC()
		}
		return &NodeFreeze{f, true}
	}
	// A symbolic link to nothing freezes too. Only regular files are opened, since opening a pipe could block.
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	info, err := os.Stat(path)
	if err == nil && !info.Mode().IsRegular() {
		err = errors.New("it is not a regular file")
	}
	if err != nil {
		return unread(err)
	}
	file, err := os.Open(path)
	if err != nil {
		return unread(err)
	}
	defer file.Close()
	b, err := io.ReadAll(io.LimitReader(file, maxFreeze))
	if err != nil {
		return unread(err)
	}
	var f NodeFreeze
	if err := json.Unmarshal(b, &f); err != nil {
		return unread(err)
	}
	f.Actor, f.Reason = text.CleanReason("%s", f.Actor), text.CleanReason("%s", f.Reason)
	return &f
}

// WriteFreeze writes the file completely or not at all. It does not replace an existing one.
func WriteFreeze(dir string, f NodeFreeze) error {
	b, err := json.Marshal(f)
	if err != nil {
		return err
	}
	tmp, err := os.CreateTemp(dir, FreezeFile+"-*.tmp")
	if err != nil {
		return err
	}
	defer os.Remove(tmp.Name())
	_, err = tmp.Write(append(b, '\n'))
	// The node must be able to read the file even if another user wrote it. It has no secrets.
	if err = errors.Join(err, tmp.Chmod(0o644), tmp.Sync(), tmp.Close()); err != nil {
		return err
	}
	err = os.Link(tmp.Name(), filepath.Join(dir, FreezeFile))
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}

// RemoveFreeze removes the file. It is no error if there is none.
func RemoveFreeze(dir string) error {
	err := os.Remove(filepath.Join(dir, FreezeFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// freezer follows the file that freezes a node.
type freezer struct {
	log     *slog.Logger
	dir     string        // the data directory
	source  decidedSource // that the name server answers from without a freeze
	changed func()        // called after each change

	freezing sync.Mutex // held while the file is read
	frozen   atomic.Pointer[frozenNode]
}

// readFile freezes or thaws the node, as its file says.
func (z *freezer) readFile() {
	z.freezing.Lock()
	defer z.freezing.Unlock()
	was, now := z.frozen.Load(), ReadFreeze(z.dir)
	st := z.source.State()
	if now != nil && !now.Here && st.Frozen() != nil {
		if err := RemoveFreeze(z.dir); err != nil {
			z.log.Error("the cluster is frozen, and the file that freezes only this node cannot be removed", "file", filepath.Join(z.dir, FreezeFile), "err", err)
		} else {
			now = nil
		}
	}
	switch {
	case now == nil && was != nil:
		z.frozen.Store(nil)
		z.log.Warn("this node is no longer frozen by its file", "cluster_frozen", st.Frozen() != nil)
	case now != nil && was == nil:
		z.frozen.Store(&frozenNode{*now, st})
		z.log.Warn("this node is FROZEN: it changes no DNS answer", "by", now.Actor, "since", now.At, "reason", now.Reason)
	case now != nil && was.answers.ServiceList().Len() == 0 && lifecycle.CaughtUp(z.source.events) && hasAllAnswers(st): // it has started without its state
		z.frozen.Store(&frozenNode{*now, st})
	case now != nil && was.NodeFreeze != *now:
		z.frozen.Store(&frozenNode{*now, was.answers})
	default:
		return
	}
	z.changed()
}

func hasAllAnswers(st *state.State) bool {
	_, undecided := st.Undecided()
	return st.ServiceList().Len() > 0 && !undecided
}

func (z *freezer) watchFile(ctx context.Context) error {
	for {
		changed := z.source.Changed()
		z.readFile()
		if z.frozen.Load() == nil {
			changed = nil // no change of the state begins a freeze
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(clock.Aligned(freezeEvery)):
		case <-changed:
		}
	}
}

// freeze, thaw and current are for the API: they freeze this node alone.
func (z *freezer) freeze(f rota.Freeze, here bool) error {
	if err := WriteFreeze(z.dir, NodeFreeze{f, here}); err != nil {
		return fmt.Errorf("the file that freezes this node cannot be written: %w", err)
	}
	z.readFile()
	return nil
}

func (z *freezer) thaw(actor string) error {
	if z.frozen.Load() != nil {
		z.log.Warn("thawed", "by", actor)
	}
	if err := RemoveFreeze(z.dir); err != nil {
		return fmt.Errorf("the file that freezes this node cannot be removed: %w", err)
	}
	z.readFile()
	return nil
}

func (z *freezer) current() *rota.Freeze {
	if f := z.frozen.Load(); f != nil {
		return &f.Freeze
	}
	return nil
}

// refuseUpdates returns an error while the node is frozen.
func (z *freezer) refuseUpdates() error {
	if z.current() != nil {
		return errors.New("this node is frozen, so its answers cannot change: run `rota thaw` on it")
	}
	return nil
}
