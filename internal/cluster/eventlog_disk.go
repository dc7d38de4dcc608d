package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/rota-dns/rota/internal/util/files"
)

// Store is what raft stores on the disk: its log, its term and its vote.
type Store interface {
	raft.LogStore
	raft.StableStore
	io.Closer

	// TestWrite writes a few bytes that nothing reads, and waits until they are on the disk.
	TestWrite() error
}

type store = Store

// boltStore is the Store of a data directory.
type boltStore struct {
	*raftboltdb.BoltStore
	testFile *os.File // nil: the disk was read-only or full at the start
}

// openTestFile returns nil unless the file has its page on the disk. It stays open, so that a test needs neither a free
// descriptor nor free space, which the log does not need either.
func openTestFile(path string) *os.File {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return nil
	}
	if errors.Join(writeTime(f), files.GiveToOwnerOfDir(path)) != nil {
		_ = f.Close()
		return nil
	}
	return f
}

// writeTime writes a text that changes, which no file system can skip as a duplicate.
func writeTime(f *os.File) error {
	_, err := f.WriteAt(fmt.Appendln(nil, time.Now().Unix()), 0)
	return err
}

// TestWrite overwrites one page of a file beside the log. An idle node tests its disk every few seconds, and a
// transaction of bbolt writes six pages and syncs twice, which wears out an SD card.
func (s boltStore) TestWrite() error {
	if s.testFile == nil {
		return s.SetUint64([]byte("Tried"), uint64(time.Now().Unix()))
	}
	return errors.Join(writeTime(s.testFile), s.testFile.Sync())
}

func (s boltStore) Close() error {
	_ = s.testFile.Close() // Nothing reads the file, and a nil file only returns an error.
	return s.BoltStore.Close()
}

// disk is a store that reports failures and retries. raft panics when it cannot store its term; then a full disk would
// end the process, and this node could not answer queries.
type disk struct {
	store
	log          *slog.Logger
	trouble      *trouble
	closing      <-chan struct{}
	logFull      atomic.Bool               // the last write of log entries failed
	hangingSince atomic.Pointer[time.Time] // start of a write that does not end; nil: the disk answers. Set by watchStalls.
	testLock     chan struct{}             // held during testWrite

	mu       sync.Mutex // guards the fields below
	pending  int        // writes that have not ended
	finished uint64     // writes that have ended, with or without an error

	removed []*raft.Log // the removed end of the log, until new entries are written
}

// countWrite runs a write and counts it for writesPending. A write may never return, and raft waits for each.
func (d *disk) countWrite(write func() error) error {
	d.mu.Lock()
	d.pending++
	d.mu.Unlock()
	defer func() {
		d.mu.Lock()
		d.pending--
		d.finished++
		d.mu.Unlock()
	}()
	return write()
}

// writesPending reports whether a write has not ended yet, and how many have.
func (d *disk) writesPending() (open bool, ended uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.pending > 0, d.finished
}

// testWrite tests the disk, and reports the result as that of any other write.
func (d *disk) testWrite() error { return d.noteWrite(d.countWrite(d.store.TestWrite)) }

// openDisk opens the log. through is Options.Disk.
func (d *dataDir) openDisk(through func(store) store) error {
	return d.recoverPanics(d.stored, func() error {
		d.shrinkLog()
		b, err := raftboltdb.New(raftboltdb.Options{
			Path: filepath.Join(d.path, logFile),
			// FreelistMapType is fast for a freelist of any length. The timeout is for another process that holds the
			// file. The freelist must be synced: otherwise bbolt reads the whole file in its own goroutine, where we
			// cannot recover from a panic over a damaged page.
			BoltOptions: &bbolt.Options{Timeout: time.Second, FreelistType: bbolt.FreelistMapType, ReadOnly: d.readOnly != nil},
		})
		if errors.Is(err, bolterrors.ErrTimeout) {
			return errors.New("another process holds it")
		}
		if err != nil {
			return err
		}
		s := boltStore{BoltStore: b}
		if d.readOnly == nil {
			s.testFile = openTestFile(filepath.Join(d.path, diskTestFile))
		}
		d.disk = &disk{store: s, log: d.log, trouble: &d.trouble, closing: d.closing, testLock: make(chan struct{}, 1)}
		if through != nil {
			d.disk.store = through(s)
		}
		return nil
	})
}

func (d *disk) StoreLogs(logs []*raft.Log) error {
	logs = append(d.removedBefore(logs), logs...)
	err := d.countWrite(func() error { return d.store.StoreLogs(logs) })
	if err == nil {
		d.mu.Lock()
		d.removed = nil
		d.mu.Unlock()
	}
	return d.noteLogWrite(err)
}

// removedBefore returns the removed entries before logs. The new leader has the same entries, so raft believes that
// they are still in this log.
func (d *disk) removedBefore(logs []*raft.Log) (out []*raft.Log) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, l := range d.removed {
		if len(logs) > 0 && l.Index < logs[0].Index {
			out = append(out, l)
		}
	}
	return out
}

func (d *disk) StoreLog(l *raft.Log) error { return d.StoreLogs([]*raft.Log{l}) }

// reserveKey is the key to which reserveSpace writes. It is empty afterwards.
var reserveKey = []byte("Room")

const reserveSize = 256 << 10

// reserveSpace makes sure that the log's file has free pages.
func (d *disk) reserveSpace() error {
	err := d.countWrite(func() error {
		return errors.Join(d.store.Set(reserveKey, make([]byte, reserveSize)), d.store.Set(reserveKey, nil))
	})
	if err != nil {
		return d.noteLogWrite(err)
	}
	return nil
}

// DeleteRange removes entries. raft removes the end of the log to replace it, and ignores an error of the write that
// follows. On a full disk it would then request the removed entries for ever, and forget the members if an entry with
// them was removed. So nothing is removed unless there is space for new entries, and the removed ones are kept in
// memory until something is written.
func (d *disk) DeleteRange(first, last uint64) error {
	var end []*raft.Log
	if from, err := d.store.FirstIndex(); err == nil && first > from {
		if to, err := d.store.LastIndex(); err == nil && last >= to {
			for i := first; i <= to; i++ {
				var l raft.Log
				if d.store.GetLog(i, &l) == nil {
					end = append(end, &l)
				}
			}
		}
	}
	if len(end) > 0 {
		if err := d.reserveSpace(); err != nil {
			return err
		}
		d.mu.Lock()
		d.removed = end
		d.mu.Unlock()
	} else if from, err := d.store.FirstIndex(); err == nil && first == from {
		return d.deleteOldest(first, last)
	}
	return d.countWrite(func() error { return d.store.DeleteRange(first, last) })
}

// deleteAtOnce limits the entries that one transaction removes. bbolt keeps all pages of a transaction in memory, and
// no event can be stored until it ends.
const deleteAtOnce = 2 * snapshotEvents

// deleteOldest removes the beginning of the log in steps.
func (d *disk) deleteOldest(first, last uint64) error {
	for ; first <= last; first += deleteAtOnce {
		upTo := min(first+deleteAtOnce-1, last)
		if err := d.countWrite(func() error { return d.store.DeleteRange(first, upTo) }); err != nil {
			return err
		}
	}
	return nil
}

func (d *disk) GetLog(i uint64, l *raft.Log) error {
	err := d.store.GetLog(i, l)
	if errors.Is(err, raft.ErrLogNotFound) {
		d.mu.Lock()
		defer d.mu.Unlock()
		for _, x := range d.removed {
			if x.Index == i {
				*l = *x
				return nil
			}
		}
	}
	return err
}

func (d *disk) noteLogWrite(err error) error {
	d.logFull.Store(err != nil)
	return d.noteWrite(err)
}

// noteWrite reports the begin and the end of write errors. A full disk may accept a term but no entry, so the trouble
// ends only when an entry was written.
func (d *disk) noteWrite(err error) error {
	if err != nil {
		d.trouble.set(d.log, troubleLog, err)
	} else if !d.logFull.Load() {
		d.trouble.clear(d.log, troubleLog)
	}
	return err
}

func (d *disk) Set(k, v []byte) error { return d.retry(func() error { return d.store.Set(k, v) }) }

// SetUint64 writes only changes: raft stores its term again at each start, and a read-only disk must not prevent the
// start.
func (d *disk) SetUint64(k []byte, v uint64) error {
	if now, err := d.store.GetUint64(k); err == nil && now == v {
		return nil
	}
	return d.retry(func() error { return d.store.SetUint64(k, v) })
}

// retry calls f until it succeeds. When the node closes before, it ends raft's goroutine, which must not continue as if
// its term were stored.
func (d *disk) retry(f func() error) error {
	pause := 100 * time.Millisecond
	for {
		err := d.countWrite(f)
		if d.noteWrite(err) == nil {
			return nil
		}
		select {
		case <-time.After(pause):
			pause = min(2*pause, 5*time.Second)
		case <-d.closing:
			runtime.Goexit()
		}
	}
}

// reportHanging reports a write that does not end, or clears that.
func (d *disk) reportHanging(hangs bool, since time.Time, ended uint64) {
	if !hangs {
		d.hangingSince.Store(nil)
		return
	}
	d.hangingSince.Store(&since)
	d.trouble.set(d.log, troubleLog, fmt.Errorf("the disk does not answer: a write to %s began at %s and has not ended", logFile, since.UTC().Format("15:04:05Z")))
	if _, now := d.writesPending(); now != ended { // the write has ended meanwhile
		d.hangingSince.Store(nil)
		d.trouble.clear(d.log, troubleLog)
	}
}

// test reports whether the log accepts a write within abilityTimeout. Only one test runs at a time.
func (d *disk) test(ctx context.Context, calls *runningCalls) bool {
	ctx, cancel := context.WithTimeout(ctx, abilityTimeout)
	defer cancel()
	select {
	case d.testLock <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	if !calls.enter() {
		<-d.testLock
		return false
	}
	done := make(chan error, 1)
	go func() { // ends when the disk answers; Close waits for it
		defer calls.leave()
		err := d.testWrite()
		<-d.testLock
		done <- err
	}()
	select {
	case err := <-done:
		return err == nil && !d.logFull.Load()
	case <-ctx.Done():
		return false
	}
}

// bbolt reuses the pages of removed entries, but never makes its file smaller. So a start rewrites a file that is
// mostly empty. The log of a healthy node keeps a third of its largest size, and its free pages help on a full disk,
// so such a file stays as it is.
const (
	shrinkFrom      = 16 << 20 // bytes of the file
	shrinkBelowPart = 4        // at most one in so many bytes is in use
	shrinkBatch     = 4 << 20  // bytes that one transaction copies
)

// shrinkLog gives the unused space of the log's file back to the disk. The file must not be open. After an error it is
// as it was, and the next start tries again.
func (d *dataDir) shrinkLog() {
	path := filepath.Join(d.path, logFile)
	before, err := os.Stat(path)
	if err != nil || before.Size() < shrinkFrom || d.readOnly != nil {
		return
	}
	shrunk, err := rewriteIfSparse(path)
	if err != nil {
		d.log.Warn("the unused space in the file of the event log could not be freed", "file", path, "err", err)
	} else if shrunk {
		d.log.Info("the unused space in the file of the event log was freed", "file", path, "bytes_before", before.Size())
	}
}

// rewriteIfSparse replaces a file of bbolt by a copy without free pages, if most of its pages are free.
func rewriteIfSparse(path string) (rewritten bool, err error) {
	old, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: time.Second, ReadOnly: true, PreLoadFreelist: true})
	if err != nil {
		return false, err
	}
	defer old.Close()
	var size int64
	if err := old.View(func(tx *bbolt.Tx) error { size = tx.Size(); return nil }); err != nil {
		return false, err
	}
	used := size - int64(old.Stats().FreePageN)*int64(old.Info().PageSize)
	if used > size/shrinkBelowPart {
		return false, nil
	}
	next := path + ".tmp"
	if err := os.Remove(next); err != nil && !errors.Is(err, fs.ErrNotExist) { // left by a process that was killed
		return false, err
	}
	defer os.Remove(next)
	small, err := bbolt.Open(next, 0o600, &bbolt.Options{Timeout: time.Second})
	if err != nil {
		return false, err
	}
	copied := bbolt.Compact(small, old, shrinkBatch) // each transaction is synced
	if err := errors.Join(copied, small.Close(), files.GiveToOwnerOfDir(next)); err != nil {
		return false, err
	}
	if err := os.Rename(next, path); err != nil {
		return false, err
	}
	return true, files.SyncDir(filepath.Dir(path))
}
