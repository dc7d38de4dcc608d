package sim

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/cluster"
)

// disk is a store whose file can hang or be full.
type disk struct {
	cluster.Store

	mu      sync.Mutex    // guards the fields below; also held during a write
	unblock chan struct{} // closed when the disk answers again; nil: it does not hang
	full    bool          // it accepts no log entries; a new term replaces the old one and still fits
	refused bool          // it has refused an entry, so its node can know that it is full
}

var errFull = errors.New("no space left on device")

// write waits while the disk hangs.
func (d *disk) write(entries bool, do func() error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for d.unblock != nil {
		free := d.unblock
		d.mu.Unlock()
		<-free
		d.mu.Lock()
	}
	if d.full && entries {
		d.refused = true
		return errFull
	}
	return do()
}

func (d *disk) StoreLog(l *raft.Log) error { return d.StoreLogs([]*raft.Log{l}) }

func (d *disk) StoreLogs(l []*raft.Log) error {
	return d.write(true, func() error { return d.Store.StoreLogs(l) })
}

func (d *disk) DeleteRange(first, last uint64) error {
	return d.write(false, func() error { return d.Store.DeleteRange(first, last) })
}

func (d *disk) Set(k, v []byte) error {
	return d.write(false, func() error { return d.Store.Set(k, v) })
}

func (d *disk) TestWrite() error { return d.write(false, d.Store.TestWrite) }

func (d *disk) SetUint64(k []byte, v uint64) error {
	return d.write(false, func() error { return d.Store.SetUint64(k, v) })
}

// hang makes all writes wait.
func (d *disk) hang() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.unblock == nil {
		d.unblock = make(chan struct{})
	}
}

func (d *disk) fill() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.full = true
}

// repair ends all faults of the disk.
func (d *disk) repair() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mend()
}

// finish copies the data on the disk to another directory, without waiting writes. Later writes go to the old
// directory, which nobody reads again.
func (d *disk) finish(from, to string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	defer d.mend()
	return copyDir(from, to)
}

func (d *disk) mend() {
	d.full, d.refused = false, false
	if d.unblock != nil {
		close(d.unblock)
		d.unblock = nil
	}
}

// knownBad reports whether the node can know that its disk is faulty.
func (d *disk) knownBad() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.unblock != nil || d.refused
}

func (d *disk) healthy() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.unblock == nil && !d.full
}

// copyDir copies a data directory while its files may be replaced.
func copyDir(from, to string) error {
	return filepath.WalkDir(from, func(path string, e fs.DirEntry, err error) error {
		name, _ := filepath.Rel(from, path)
		if err == nil && e.IsDir() {
			return os.MkdirAll(filepath.Join(to, name), 0o700)
		}
		var b []byte
		if err == nil {
			b, err = os.ReadFile(path)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(to, name), b, 0o600)
	})
}
