package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/rota-dns/rota/internal/util/files"
)

// The files of a data directory.
const (
	lockFile     = "lock"
	identityFile = files.IdentityFile
	stateFile    = StateFile
	previousFile = PreviousStateFile
	fetchedFile  = "fetched-state"
	raftDir      = "raft"
	logFile      = "raft/raft.db"
	appliedPath  = "raft/applied"
)

// The state files, for InspectBackup: the newest one and the one before.
const (
	StateFile         = "state.json"
	PreviousStateFile = "state.json.prev"
)

// dataDir is the open data directory of a node. It builds the state at the start, and writes the state file afterwards.
type dataDir struct {
	*local
	fsm *fsm

	// Immutable after load.
	path      string
	unlock    func() error
	readOnly  error // why it cannot be written; nil: it can
	disk      *disk
	stored    *storedState  // content of the state files; nil after load
	onlyVoter bool          // no other node has a vote, according to the log
	caughtUp  chan struct{} // see Node.CaughtUp

	// Used by saveLoop, and after it ended by Close.
	savedIndex   uint64 // index of the state in the state file
	savedNodes   int    // nodes in the state file
	keepPrevious bool   // the state file is good and will be kept as the previous one
	joining      bool   // the identity file says that the node waits to be added
	neededFormat int    // identity.Format in the file
}

func newDataDir(o Options) *dataDir {
	l := newLocal(o)
	h := &history{limit: cmp.Or(max(o.History, 0), DefaultHistory)}
	return &dataDir{local: l, fsm: &fsm{local: l, history: h, known: o.Services}, path: o.Dir, caughtUp: make(chan struct{})}
}

// close closes the files that are open, and unlocks the directory.
func (d *dataDir) close() (err error) {
	if d.disk != nil {
		err = d.disk.Close()
	}
	return errors.Join(err, d.fsm.appliedFile.f.Close(), d.unlock()) // a file that was not opened returns os.ErrInvalid
}

// openDir creates the data directory if it is missing, and locks it.
func openDir(dir string) (unlock func() error, err error) {
	if err := files.MakeDataDir(dir); err != nil {
		return nil, err
	}
	return lock(filepath.Join(dir, lockFile))
}

// lock locks a file until the process ends, however it ends.
func lock(path string) (unlock func() error, err error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock: %w", err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		defer f.Close()
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("lock %s: %w", path, err)
		}
		who := "in another process"
		b, _ := io.ReadAll(io.LimitReader(f, 32)) // only for the error message
		if pid, err := strconv.Atoi(strings.TrimSpace(string(b))); err == nil {
			who = fmt.Sprintf("as pid %d", pid)
		}
		return nil, fmt.Errorf("%w %s, with the data directory %s: stop it, or give this one another data directory",
			ErrRunning, who, filepath.Dir(path))
	}
	if err := f.Truncate(0); err == nil {
		_, _ = f.WriteAt([]byte(strconv.Itoa(os.Getpid())+"\n"), 0)
	}
	return func() error { return files.UnlockAndClose(f) }, nil
}

// Join prepares an empty data directory for a node that waits until the leader of a cluster adds it. It refuses a
// directory that contains a node.
func Join(dir string, id Identity) error {
	if id.Cluster == "" || id.Node == "" || id.Name == "" {
		return errors.New("join: the id of the cluster, the id of the node or its name is missing")
	}
	unlock, err := openDir(dir)
	if err != nil {
		return err
	}
	defer unlock()
	for _, f := range []string{identityFile, stateFile, previousFile, raftDir} {
		if has, err := exists(filepath.Join(dir, f)); err != nil || has {
			return errors.Join(err, fmt.Errorf("join: %s already belongs to a node: give the new node an empty data directory", dir))
		}
	}
	return writeIdentity(dir, identity{Format: identityFormat, Cluster: id.Cluster, Node: id.Node, Name: id.Name, Initialized: true, Joining: true})
}

func damagedError(path string, err error) error { return fmt.Errorf("%s is damaged: %w", path, err) }

func exists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
