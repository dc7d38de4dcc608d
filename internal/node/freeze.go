package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/rota-dns/rota/internal/rota"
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
	answers *rota.State // the name server answers from it
}

// ReadFreeze reads the file of a data directory, or returns nil if there is none. A file that cannot be read freezes
// the node too.
func ReadFreeze(dir string) *NodeFreeze {
	path := filepath.Join(dir, FreezeFile)
	unread := func(err error) *NodeFreeze {
		f := rota.Freeze{Actor: "the file " + path, Reason: rota.CleanReason("the file cannot be read: %v", err)}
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
	f.Actor, f.Reason = rota.CleanReason("%s", f.Actor), rota.CleanReason("%s", f.Reason)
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

// readFreezeFile freezes or thaws the node, as its file says.
func (n *Node) readFreezeFile() {
	n.freezing.Lock()
	defer n.freezing.Unlock()
	was, now := n.frozen.Load(), ReadFreeze(n.dir)
	st := n.raft.State()
	if now != nil && !now.Here && st.Frozen() != nil {
		if err := RemoveFreeze(n.dir); err != nil {
			n.log.Error("the cluster is frozen, and the file that freezes only this node cannot be removed", "file", filepath.Join(n.dir, FreezeFile), "err", err)
		} else {
			now = nil
		}
	}
	switch {
	case now == nil && was != nil:
		n.frozen.Store(nil)
		n.log.Warn("this node is no longer frozen by its file", "cluster_frozen", st.Frozen() != nil)
	case now != nil && was == nil:
		n.frozen.Store(&frozenNode{*now, st})
		n.log.Warn("this node is FROZEN: it writes to no DNS, and the answers of its name server do not change", "by", now.Actor, "since", now.At, "reason", now.Reason)
	case now != nil && was.NodeFreeze != *now:
		n.frozen.Store(&frozenNode{*now, was.answers})
	default:
		return
	}
	if n.dns != nil {
		n.dns.Refresh()
	}
	n.decisionsChanged.fire() // wakes the publishers
}

func (n *Node) watchFreezeFile(ctx context.Context) error {
	t := time.NewTicker(freezeEvery)
	defer t.Stop()
	for {
		changed := n.raft.Changed()
		n.readFreezeFile()
		if n.frozen.Load() == nil {
			changed = nil // a change of the state can only end a freeze
		}
		select {
		case <-ctx.Done():
			return nil
		case <-t.C:
		case <-changed:
		}
	}
}

// answeredState returns the state that the name server answers from. A node that was frozen before it had any services
// uses the current state: otherwise it would say that names do not exist, and resolvers would keep that.
func (n *Node) answeredState() *rota.State {
	if f := n.frozen.Load(); f != nil && f.answers.CountServices() > 0 {
		return f.answers
	}
	return n.raft.State()
}

// whyFrozen returns why this node may publish nothing, or "".
func (n *Node) whyFrozen() string {
	if f := n.frozen.Load(); f != nil {
		return "this node is " + f.String()
	}
	if r := n.otherCluster.Load(); r != nil && r.Yields {
		return "another cluster with the same id has " + r.String() + ": `rota cluster status` shows how this node can join it"
	}
	return ""
}

// freezeNode, thawNode and nodeFreeze are for the API: they freeze this node alone.
func (n *Node) freezeNode(f rota.Freeze, here bool) error {
	if err := WriteFreeze(n.dir, NodeFreeze{f, here}); err != nil {
		return fmt.Errorf("the file that freezes this node cannot be written: %w", err)
	}
	n.readFreezeFile()
	return nil
}

func (n *Node) thawNode(actor string) error {
	if n.frozen.Load() != nil {
		n.log.Warn("thawed", "by", actor)
	}
	if err := RemoveFreeze(n.dir); err != nil {
		return fmt.Errorf("the file that freezes this node cannot be removed: %w", err)
	}
	n.readFreezeFile()
	return nil
}

func (n *Node) nodeFreeze() *rota.Freeze {
	if f := n.frozen.Load(); f != nil {
		return &f.Freeze
	}
	return nil
}
