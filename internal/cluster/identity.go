package cluster

import (
	"bufio"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/files"
)

// identity is the content of the identity file. The ids never change; the name may.
type identity struct {
	Format      int       `json:"format"` // identityFormat, or the event format that the state needs
	Cluster     string    `json:"cluster"`
	Node        string    `json:"node"`              // id of this node in raft
	Name        string    `json:"name"`              // as configured
	FormerNames []string  `json:"names,omitempty"`   // oldest first
	Initialized bool      `json:"begun"`             // the raft log was created: if it is empty, it was lost
	Joining     bool      `json:"waiting,omitempty"` // the node waits until a leader adds it
	CreatedAt   time.Time `json:"made,omitzero"`     // zero: created by an old release

	fileErr error // why the identity was read from the state file; nil: it was not
}

// Identity identifies a node. The ids never change; the name may.
type Identity struct {
	Cluster string // id of the cluster
	Node    string // id of the node
	Name    string
}

// NewID returns a random id for a node or a cluster.
func NewID() string { return strings.ToLower(rand.Text()) }

// ReadIdentity returns the identity of a data directory. The error is fs.ErrNotExist, wrapped or not, if it contains no
// node.
func ReadIdentity(dir string) (Identity, error) {
	id, err := readIdentity(dir)
	return Identity{id.Cluster, id.Node, id.Name}, err
}

// HasJoined reports whether a data directory contains a node that is a member of its cluster.
func HasJoined(dir string) (bool, error) {
	id, err := readIdentity(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return id.Initialized && !id.Joining, err
}

const identityFormat = 1

// maxNames limits the former names: a container may have a new name at each start.
const maxNames = 32

// rename changes the name and keeps the former one.
func (id *identity) rename(name string) {
	id.FormerNames = slices.DeleteFunc(append(slices.Clone(id.FormerNames), id.Name), func(x string) bool { return x == name })
	id.FormerNames = id.FormerNames[max(0, len(id.FormerNames)-maxNames):]
	id.Name = name
}

// Cluster returns the id of the cluster. A single node has one, too.
func (n *Node) Cluster() string { return n.id.Cluster }

// ID returns the id of this node.
func (n *Node) ID() string { return n.id.Node }

// CreatedAt returns when the node was created; zero: by an old release that did not store it.
func (n *Node) CreatedAt() time.Time { return n.id.CreatedAt }

// FormerNames returns the former names of the node, oldest first.
func (n *Node) FormerNames() []string { return n.id.FormerNames }

// readIdentity reads the identity of a data directory. If its file is missing or damaged, the identity is read from the
// state file, but only if there is a raft log: that belongs to the same node. The error is fs.ErrNotExist when the
// directory contains no node.
func readIdentity(dir string) (identity, error) {
	id, err := readIdentityFile(dir)
	if err == nil || errors.As(err, new(*newerVersionError)) {
		return id, err
	}
	if has, e := exists(filepath.Join(dir, raftDir)); e != nil || !has {
		return identity{}, err
	}
	if found, ok := identityFromState(dir); ok {
		found.fileErr = err
		return found, nil
	}
	return identity{}, err
}

// identityFromState reads the identity from the state file, or from the previous one.
func identityFromState(dir string) (identity, bool) {
	for _, name := range []string{stateFile, previousFile} {
		f, err := os.Open(filepath.Join(dir, name))
		if err != nil {
			continue
		}
		var h header
		info, err := f.Stat()
		if err == nil {
			err = checkSum(f, info.Size())
		}
		if err == nil {
			err = json.NewDecoder(bufio.NewReader(f)).Decode(&h)
		}
		_ = f.Close()
		if err == nil && h.Cluster != "" && h.Node != "" {
			return identity{Format: identityFormat, Cluster: h.Cluster, Node: h.Node, Initialized: true}, true
		}
	}
	return identity{}, false
}

// RestoreIdentity writes the identity of a data directory that has a raft log but no readable identity, and reports
// whether it did. The caller must know the identity from elsewhere, such as a certificate.
func RestoreIdentity(dir string, id Identity) (bool, error) {
	if has, err := exists(filepath.Join(dir, raftDir)); err != nil || !has {
		return false, err
	}
	if _, err := readIdentity(dir); err == nil || errors.As(err, new(*newerVersionError)) {
		return false, err
	}
	unlock, err := openDir(dir)
	if err != nil {
		return false, err
	}
	defer unlock()
	err = writeIdentity(dir, identity{Format: identityFormat, Cluster: id.Cluster, Node: id.Node, Name: id.Name, Initialized: true})
	return err == nil, err
}

// rewriteIdentity writes the identity file again if it was missing or damaged.
func (d *dataDir) rewriteIdentity() error {
	if d.id.fileErr == nil {
		return nil
	}
	d.log.Warn("the identity file was missing or damaged; it is restored from the state file", "cluster", d.id.Cluster, "node", d.id.Node, "err", d.id.fileErr)
	d.id.Name, d.id.fileErr = d.name, nil
	return d.writeIdentity()
}

// writeIdentity writes the identity file, except on a read-only disk.
func (d *dataDir) writeIdentity() error {
	if d.readOnly != nil {
		return nil
	}
	if err := writeIdentity(d.path, d.id); err != nil {
		return fmt.Errorf("identity: %w", err)
	}
	return nil
}

// missingIdentityError is the error for a directory with a raft log whose identity is unknown.
func missingIdentityError(dir string, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%s is missing", filepath.Join(dir, identityFile))
	}
	return fmt.Errorf("%w, and no state file contains the identity of this node: restore the data directory %s from a backup, or give this node an empty one", err, dir)
}

func readIdentityFile(dir string) (id identity, err error) {
	path := filepath.Join(dir, identityFile)
	b, err := os.ReadFile(path)
	if err != nil {
		return id, err
	}
	if err := json.Unmarshal(b, &id); err != nil {
		return id, damagedError(path, err)
	}
	if id.Format > rota.NewestFormat {
		return id, &newerVersionError{path}
	}
	if id.Cluster == "" || id.Node == "" {
		return id, damagedError(path, errors.New("no id in it"))
	}
	return id, nil
}

func writeIdentity(dir string, id identity) error {
	return files.WriteFunc(filepath.Join(dir, identityFile), 0o600, func(w io.Writer) error {
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		return e.Encode(id)
	})
}
