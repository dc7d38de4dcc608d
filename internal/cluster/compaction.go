package cluster

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// A snapshot is taken after snapshotEvents or snapshotBytes. Then the log keeps at most trailingBytes, for Records and for followers that are a little behind.
const (
	snapshotEvents = 8192
	snapshotBytes  = 16 << 20
	trailingBytes  = 8 << 20
)

// snapshotIfNeeded takes a snapshot and shortens the log when that has grown enough, or the format has fallen.
func (n *Node) snapshotIfNeeded() {
	if n.fsm.eventsSinceSnapshot.Load() >= snapshotEvents || n.fsm.bytesSinceSnapshot.Load() >= snapshotBytes || n.fsm.lastFall.Load().inLog() {
		_, _ = n.takeSnapshot()
	}
}

// takeSnapshot also shortens the log, and reports a failure as trouble.
func (n *Node) takeSnapshot() (taken raft.SnapshotFuture, err error) {
	n.snapshotLock <- struct{}{}
	defer func() { n.snapshotAt = time.Now(); <-n.snapshotLock }()
	time.Sleep(time.Until(n.snapshotAt.Add(time.Millisecond))) // raft names a snapshot by index and millisecond
	events, size, fall := n.fsm.eventsSinceSnapshot.Load(), n.fsm.bytesSinceSnapshot.Load(), n.fsm.lastFall.Load()
	r := n.consensus.raft.Load()
	last, records := r.LastIndex(), uint64(max(n.fsm.history.len(), 1))
	keep := trailingEntries(n.data.disk, last, records)
	if fall.inLog() {
		keep = 1
	}
	if keep < records {
		n.fsm.history.noteGap(last) // not last-keep: raft counts from the end of the log, which may grow meanwhile
	}
	err = n.consensus.reconfigure(func(config *raft.ReloadableConfig) { config.TrailingLogs = keep })
	if err == nil {
		taken = r.Snapshot()
		err = taken.Error()
	}
	switch {
	case err == nil:
		n.trouble.clear(n.log, troubleSnapshot)
		n.fsm.eventsSinceSnapshot.Add(-events)
		n.fsm.bytesSinceSnapshot.Add(-size)
		if fall != nil {
			fall.compacted.Store(true)
		}
	case errors.Is(err, raft.ErrNothingNewToSnapshot), errors.Is(err, raft.ErrRaftShutdown):
	default:
		n.trouble.set(n.log, troubleSnapshot, fmt.Errorf("no snapshot could be taken: %w", err))
	}
	return taken, err
}

// trailingEntries returns how many of the entries up to last fit into trailingBytes: at least one, at most limit.
func trailingEntries(log raft.LogStore, last, limit uint64) uint64 {
	count, size := uint64(0), 0
	for ; count < limit; count++ {
		var l raft.Log
		err := log.GetLog(last-count, &l)
		if size += len(l.Data); err != nil || size > trailingBytes {
			break
		}
	}
	return max(count, 1)
}
