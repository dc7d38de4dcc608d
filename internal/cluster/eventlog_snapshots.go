package cluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/util/files"
)

// A snapshot is taken after snapshotEvents or snapshotBytes. Then the log keeps at most trailingBytes, for Records and for followers that are a little behind.
const (
	snapshotEvents = 8192
	snapshotBytes  = 16 << 20
	trailingBytes  = 8 << 20
)

// snapshotIfNeeded takes a snapshot and shortens the log when that has grown enough.
func (n *Node) snapshotIfNeeded() {
	grown := n.fsm.eventsSinceSnapshot.Load() >= snapshotEvents || n.fsm.bytesSinceSnapshot.Load() >= snapshotBytes
	if grown || n.hasLongLog() {
		n.takeSnapshot()
	}
}

// Compact takes a snapshot of the state and removes older entries from the log. The node does it regularly by itself.
func (n *Node) Compact(ctx context.Context) error {
	err := n.consensus.wait(ctx, func(r *raft.Raft) raft.Future { return r.Snapshot() })
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil
	}
	return err
}

// hasLongLog reports whether the log has more applied entries than events alone would leave in it. Entries of raft
// itself are no events, and there can be any number of them: leaders of earlier releases appended a barrier for each read.
func (n *Node) hasLongLog() bool {
	first, err := n.data.disk.FirstIndex()
	longest := uint64(snapshotEvents + n.fsm.history.limit)
	return err == nil && first > 0 && n.fsm.state().Index() > first+longest
}

// takeSnapshot also shortens the log, and reports a failure as trouble.
func (n *Node) takeSnapshot() {
	n.snapshotLock <- struct{}{}
	defer func() { n.snapshotAt = time.Now(); <-n.snapshotLock }()
	time.Sleep(time.Until(n.snapshotAt.Add(time.Millisecond))) // raft names a snapshot by index and millisecond
	events, size := n.fsm.eventsSinceSnapshot.Load(), n.fsm.bytesSinceSnapshot.Load()
	r := n.consensus.raft.Load()
	last, records := r.LastIndex(), uint64(max(n.fsm.history.len(), 1))
	keep, keptEvents := trailingEntries(n.data.disk, last, records)
	if keptEvents < records {
		n.fsm.history.noteGap(last) // not last-keep: raft counts from the end of the log, which may grow meanwhile
	}
	err := n.consensus.reconfigure(func(config *raft.ReloadableConfig) { config.TrailingLogs = keep })
	if err == nil {
		err = r.Snapshot().Error()
	}
	switch {
	case err == nil:
		n.trouble.clear(n.log, troubleSnapshot)
		n.fsm.eventsSinceSnapshot.Add(-events)
		n.fsm.bytesSinceSnapshot.Add(-size)
	case errors.Is(err, raft.ErrNothingNewToSnapshot), errors.Is(err, raft.ErrRaftShutdown):
	default:
		n.trouble.set(n.log, troubleSnapshot, fmt.Errorf("no snapshot could be taken: %w", err))
	}
}

// trailingEntries returns how many of the entries up to last fit into trailingBytes: at least one, at most limit. It also
// returns how many of them are events.
func trailingEntries(log raft.LogStore, last, limit uint64) (entries, events uint64) {
	for size := 0; entries < limit; entries++ {
		var l raft.Log
		err := log.GetLog(last-entries, &l)
		if size += len(l.Data); err != nil || size > trailingBytes {
			break
		}
		if l.Type == raft.LogCommand {
			events++
		}
	}
	return max(entries, 1), events
}

// The directory of raft's snapshots, and the files of each snapshot.
const (
	snapshotsDir  = "raft/snapshots"
	snapshotMeta  = "meta.json"
	snapshotState = "state.bin"
)

const keptSnapshots = 2

func (d *dataDir) openSnapshots() (raft.SnapshotStore, error) {
	if d.readOnly != nil {
		return readOnlySnapshots(filepath.Join(d.path, snapshotsDir)), nil
	}
	s, err := raft.NewFileSnapshotStoreWithLogger(filepath.Join(d.path, raftDir), keptSnapshots, newRaftLogger(d.log))
	if err != nil {
		return nil, err
	}
	return snapshots{s}, nil
}

// snapshots is raft's store, which also works on file systems that cannot sync a directory.
type snapshots struct{ *raft.FileSnapshotStore }

func (s snapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(v, index, term, c, at, t)
	if err != nil {
		return nil, err
	}
	return &snapshotSink{sink, s}, nil
}

type snapshotSink struct {
	raft.SnapshotSink
	store snapshots
}

// Close completes the snapshot. raft syncs the directory as the last step before it removes old snapshots, so an error
// of that sync alone can be ignored.
func (s *snapshotSink) Close() error {
	err := s.SnapshotSink.Close()
	if at := (*fs.PathError)(nil); files.IsSyncUnsupported(err) && errors.As(err, &at) && filepath.Base(at.Path) == filepath.Base(snapshotsDir) {
		return s.store.ReapSnapshots()
	}
	return err
}

// readOnlySnapshots reads the snapshots on a read-only disk. raft's own store needs to write.
type readOnlySnapshots string

// Create always fails.
func (readOnlySnapshots) Create(raft.SnapshotVersion, uint64, uint64, raft.Configuration, uint64, raft.Transport) (raft.SnapshotSink, error) {
	return nil, fs.ErrPermission
}

type storedSnapshot struct {
	raft.SnapshotMeta
	CRC []byte // CRC-64 of the state's file
}

// List returns the readable snapshots, newest first.
func (s readOnlySnapshots) List() ([]*raft.SnapshotMeta, error) {
	found, err := filepath.Glob(filepath.Join(string(s), "*", snapshotMeta))
	if err != nil {
		return nil, err
	}
	var out []*raft.SnapshotMeta
	for _, path := range found {
		if m, err := readSnapshotMeta(path); err == nil && !strings.HasSuffix(filepath.Dir(path), ".tmp") {
			out = append(out, &m.SnapshotMeta)
		}
	}
	slices.SortFunc(out, func(a, b *raft.SnapshotMeta) int {
		return cmp.Or(cmp.Compare(b.Term, a.Term), cmp.Compare(b.Index, a.Index))
	})
	return out, nil
}

func readSnapshotMeta(path string) (m storedSnapshot, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return m, err
	}
	return m, json.Unmarshal(b, &m)
}

// Open returns a snapshot after it has checked its checksum.
func (s readOnlySnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	m, err := readSnapshotMeta(filepath.Join(string(s), id, snapshotMeta))
	if err != nil {
		return nil, nil, err
	}
	f, err := os.Open(filepath.Join(string(s), id, snapshotState))
	if err != nil {
		return nil, nil, err
	}
	sum := crc64.New(crc64.MakeTable(crc64.ECMA))
	_, err = io.Copy(sum, f)
	if err == nil && !bytes.Equal(sum.Sum(nil), m.CRC) {
		err = errors.New("it does not match its checksum")
	}
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return &m.SnapshotMeta, f, nil
}
