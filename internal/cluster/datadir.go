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
	diskTestFile = "raft/disk-test"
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

// lock opens the data directory, read-only if it cannot be written.
func (d *dataDir) lock() error {
	unlock, err := openDir(d.path)
	if files.IsReadOnly(err) {
		d.readOnly = fmt.Errorf("%w; make it writable (mount -o remount,rw, chown) and restart rota", err)
		unlock, err = lockReadOnly(d.path, err)
	}
	if err != nil {
		return err
	}
	d.unlock = unlock
	if d.readOnly != nil {
		d.trouble.set(d.log, troubleReadOnly, d.readOnly)
	}
	return nil
}

// openDir creates the data directory if it is missing, and locks it.
func openDir(dir string) (unlock func() error, err error) {
	if err := files.MakeDataDir(dir); err != nil {
		return nil, err
	}
	return lock(filepath.Join(dir, lockFile))
}

// ErrRunning means that another process uses the data directory.
var ErrRunning = errors.New("rota is already running")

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

// troubleReadOnly means that a node answers from its disk, but cannot change anything.
var troubleReadOnly = troubleKind{"read_only", "the data directory cannot be written, so this node answers from its last state"}

// lockReadOnly locks a data directory on a read-only disk, if it contains a raft log. A disk becomes read-only after
// errors or by mistake; its content is still the best answer. why is the error of the normal lock.
func lockReadOnly(dir string, why error) (unlock func() error, err error) {
	if _, err := os.Stat(filepath.Join(dir, logFile)); err != nil {
		return nil, why
	}
	f, err := os.Open(filepath.Join(dir, lockFile))
	if errors.Is(err, fs.ErrNotExist) {
		return func() error { return nil }, nil // no other process can create the lock file
	}
	if err != nil {
		return nil, why
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("%w, with the data directory %s: %w", ErrRunning, dir, err), f.Close())
	}
	return func() error { return files.UnlockAndClose(f) }, nil
}

func damagedError(path string, err error) error { return fmt.Errorf("%s is damaged: %w", path, err) }

func exists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
