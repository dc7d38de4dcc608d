package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/rota-dns/rota/internal/util/files"
)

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
