package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// saveInterval is the minimum time between two writes of the state file.
const saveInterval = time.Second

// savePauseFactor limits the time spent on large state files: after a write that took t, the next begins after
// savePauseFactor times t. Newer events are in the log.
const savePauseFactor = 10

// With 100,000 services a write takes seconds. So a state file of largeState bytes or more is written only after saveEvents events or saveDelay, and when the node
// closes. The log has the newer events, and a start applies them in less time than the write takes. saveDelay limits what is lost if the log cannot be read any more.
const (
	largeState = 8 << 20
	saveEvents = 1000
	saveDelay  = 10 * time.Minute
)

// saveLoop writes the state file after changes, and takes snapshots.
func (d *dataDir) saveLoop(ctx context.Context, snapshotIfNeeded func()) {
	failed := false     // the last write did
	var since time.Time // of the first change after the last write; zero: there is none
	var synced uint64   // index of the state in appliedFile on the disk
	for {
		changed := d.fsm.changed()
		if index := d.fsm.state().Index(); index != d.savedIndex && !failed && d.canWait(index) {
			if since.IsZero() {
				since = time.Now()
			}
			if wait := saveDelay - time.Since(since); wait > 0 {
				if synced != index {
					d.fsm.appliedFile.sync()
					synced, changed, wait = index, nil, saveInterval
				}
				select {
				case <-changed:
				case <-time.After(wait):
				case <-ctx.Done():
					return
				}
				continue
			}
		}
		since = time.Time{}
		if d.fsm.state().Index() == d.savedIndex {
			var arrival chan struct{}
			if d.joining {
				arrival = d.caughtUp
			}
			select {
			case <-changed:
				continue
			case <-arrival:
			case <-ctx.Done():
				return
			}
		}
		begun := time.Now()
		snapshotIfNeeded() // first, because the state file must have the notes of what leaves the log
		rest := saveInterval
		if failed = d.saveIfChanged() != nil; failed {
			rest = 10 * saveInterval
		}
		select {
		case <-time.After(max(rest, savePauseFactor*time.Since(begun))):
		case <-ctx.Done():
			return
		}
	}
}

// canWait reports whether there is a good state file that takes long to write again, and the log has only a few newer events up to index. The file must know all nodes:
// if the log is lost, it says whether this one may continue alone.
func (d *dataDir) canWait(index uint64) bool {
	if d.joining || d.fsm.lastFall.Load().inLog() || !d.keepPrevious || len(d.fsm.state().Members().Nodes()) != d.savedNodes || index-d.savedIndex >= saveEvents || d.fsm.bytesSinceSnapshot.Load() >= snapshotBytes {
		return false
	}
	info, err := os.Stat(filepath.Join(d.path, stateFile))
	return err == nil && info.Size() >= largeState
}

// saveIfChanged writes the state file if the state has changed. Once the file contains the state with which a joining
// node has caught up, it also stores that the node has joined.
func (d *dataDir) saveIfChanged() error {
	arrived := false
	if d.joining {
		select {
		case <-d.caughtUp: // checked before the state is read
			arrived = true
		default:
		}
	}
	v, _ := d.fsm.view.load()
	if v.state.Index() != d.savedIndex {
		if err := d.saveState(v); err != nil {
			return err
		}
	}
	if err := d.lockOutOlderVersions(); err != nil {
		return err
	}
	if arrived {
		return d.saveCaughtUp()
	}
	return nil
}

func (d *dataDir) saveState(v view) error {
	if d.readOnly != nil { // it was reported at the start
		d.savedIndex = v.state.Index()
		return nil
	}
	s := d.fsm.storedState(v)
	if err := saveState(d.path, s, d.keepPrevious); err != nil {
		d.trouble.set(d.log, troubleState, err)
		return fmt.Errorf("the state file cannot be written: %w", err)
	}
	d.trouble.clear(d.log, troubleState)
	d.savedIndex, d.savedNodes, d.keepPrevious = v.state.Index(), len(v.state.Members().Nodes()), true
	return nil
}
