package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/files"
)

// load opens the files of a locked directory and builds the last state from them. through is Options.Disk.
func (d *dataDir) load(through func(store) store) (raft.SnapshotStore, error) {
	base, err := d.loadStateFiles()
	if err != nil {
		return nil, err
	}
	d.stored = base.newest
	if err := d.openIdentity(base); err != nil {
		return nil, err
	}
	if err := d.openDisk(through); err != nil {
		return nil, err
	}
	if d.fsm.appliedFile, err = d.openAppliedFile(); err != nil {
		return nil, err
	}
	if err := d.removeIncomplete(); err != nil && d.readOnly == nil {
		return nil, err
	}
	snaps, err := d.openSnapshots()
	if err != nil {
		return nil, fmt.Errorf("snapshots: %w", err)
	}
	if err := d.initializeLog(snaps, base.newest); err != nil {
		return nil, err
	}
	if err := d.replay(snaps, base.newest); err != nil {
		return nil, err
	}
	d.stored = nil
	return snaps, nil
}

// stateFiles is the content of the state files.
type stateFiles struct {
	newest *storedState // nil: none is usable
	err    error        // why newer files, or all, are not usable
}

// loadStateFiles reads the state file, or the previous one if it is damaged.
func (d *dataDir) loadStateFiles() (f stateFiles, err error) {
	var bad []error
	for _, name := range []string{stateFile, previousFile} {
		path := filepath.Join(d.path, name)
		s, err := loadState(path, d.fsm.known)
		if err == nil {
			f.newest = s
			d.keepPrevious = name == stateFile
			break
		}
		if newer := (*newerVersionError)(nil); errors.As(err, &newer) {
			return f, err
		}
		if !errors.Is(err, os.ErrNotExist) {
			bad = append(bad, fmt.Errorf("%s cannot be used: %w", path, err))
		}
	}
	f.err = errors.Join(bad...)
	if f.err != nil {
		d.log.Warn("a state file is damaged; the previous one and the raft log are used", "err", f.err)
	}
	return f, nil
}

// openIdentity reads or creates the identity, and removes a raft log whose creation was interrupted.
func (d *dataDir) openIdentity(f stateFiles) error {
	raftPath := filepath.Join(d.path, raftDir)
	hasRaft, err := exists(raftPath)
	if err != nil {
		return err
	}
	d.id, err = readIdentity(d.path)
	switch {
	case err != nil && hasRaft && !errors.As(err, new(*newerVersionError)):
		return missingIdentityError(d.path, err)
	case errors.Is(err, os.ErrNotExist) && !d.alone && !d.net.Bootstrap && f.newest == nil && f.err == nil:
		if d.net.Cluster == "" {
			return fmt.Errorf("%s is empty, and the cluster of this node is unknown: create a cluster with it (rota cluster bootstrap), "+
				"or let it join one (rota cluster join)", d.path)
		}
		d.id = identity{Format: identityFormat, Cluster: d.net.Cluster, Node: NewID(), Name: d.name, Initialized: true, Joining: true}
		if err := writeIdentity(d.path, d.id); err != nil {
			return fmt.Errorf("identity: %w", err)
		}
	case errors.Is(err, os.ErrNotExist):
		if f.newest == nil && f.err != nil {
			return fmt.Errorf("%w; there is no raft log either: restore the data directory from a backup, or use an empty one to start anew", f.err)
		}
		d.id = identity{Format: identityFormat, Cluster: cmp.Or(d.net.Cluster, NewID()), Node: NewID(), Name: d.name, CreatedAt: time.Now().UTC()}
		if f.newest != nil {
			d.id.Cluster = f.newest.header.Cluster
		}
	case err != nil:
		return err
	case d.net.Bootstrap:
		d.log.Info("bootstrap is set, but this node already belongs to a cluster; nothing was done", "cluster", d.id.Cluster)
	}
	if d.net.Cluster != "" && d.net.Cluster != d.id.Cluster {
		return fmt.Errorf("the data directory %s is %w: %s, but this node should be of %s; give it another data directory, or the certificate of its own cluster",
			d.path, ErrOtherCluster, d.id.Cluster, d.net.Cluster)
	}
	if f.newest != nil && f.newest.header.Cluster != d.id.Cluster {
		return fmt.Errorf("the state files in %s are of cluster %s, its %s is of cluster %s: two data directories were mixed; restore one of them",
			d.path, f.newest.header.Cluster, identityFile, d.id.Cluster)
	}
	if err := d.rewriteIdentity(); err != nil {
		return err
	}
	if d.id.Name != d.name {
		d.log.Warn("the node has a new name", "was", d.id.Name, "is", d.name)
		d.id.rename(d.name)
		if d.id.Initialized {
			if err := d.writeIdentity(); err != nil {
				return err
			}
		}
	}
	d.joining, d.neededFormat = d.id.Joining, d.id.Format
	if d.id.Joining && !hasRaft && f.newest == nil {
		if err := os.Mkdir(raftPath, 0o700); err != nil {
			return err
		}
		return files.SyncDir(d.path)
	}
	if d.id.Initialized && !hasRaft {
		if f.newest != nil && hasOtherNodes(f.newest.state, d.id.Node) {
			return fmt.Errorf("%s is missing, and with it the votes of this node: remove this node on another one "+
				"(rota cluster remove %s) and let it join again with an empty data directory; if it is the last node, rota cluster recover creates a new log from %s",
				raftPath, d.id.Node, filepath.Join(d.path, stateFile))
		}
		if f.newest == nil {
			return errors.Join(f.err, fmt.Errorf("%s and the state files are gone: restore the data directory from a backup, or remove %s to start anew",
				raftPath, filepath.Join(d.path, identityFile)))
		}
		d.id.Initialized = false
	}
	if d.id.Initialized {
		return nil
	}
	if err := writeIdentity(d.path, d.id); err != nil {
		return fmt.Errorf("identity: %w", err)
	}
	// A log that was not completely created contains no committed events.
	if err := os.RemoveAll(raftPath); err != nil {
		return err
	}
	if err := os.Mkdir(raftPath, 0o700); err != nil {
		return err
	}
	return files.SyncDir(d.path)
}

// initializeLog creates the raft log of a single node: empty, or from the state file if the operator has moved the log
// away. An existing log is not changed.
func (d *dataDir) initializeLog(snaps raft.SnapshotStore, base *storedState) error {
	return d.recoverPanics(base, func() error {
		has, err := raft.HasExistingState(d.disk.store, d.disk.store, snaps)
		if err != nil {
			return err
		}
		if d.id.Initialized {
			last, err := d.disk.LastIndex()
			if err == nil && last == 0 {
				var taken []*raft.SnapshotMeta
				if taken, err = snaps.List(); d.id.Joining && base == nil || len(taken) > 0 {
					return err // the node has not joined yet, or has only received a snapshot
				}
			}
			if err != nil || !has || last == 0 {
				return errors.Join(errors.New("it contains no entries, but it did"), err)
			}
			return nil
		}
		if d.net.Address == "" {
			d.findAddress(nil)
		}
		alone := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(d.id.Node), Address: d.address()}}}
		_, transport := raft.NewInmemTransport(d.address())
		if base == nil || base.header.Index == 0 {
			err = raft.BootstrapCluster(d.raftConfig(), d.disk.store, d.disk.store, snaps, transport, alone)
		} else {
			err = d.initializeFromState(snaps, base, alone)
		}
		if err != nil {
			return err
		}
		d.id.Initialized = true
		return writeIdentity(d.path, d.id)
	})
}

// initializeFromState creates a log that begins with the state file as a snapshot.
func (d *dataDir) initializeFromState(snaps raft.SnapshotStore, base *storedState, alone raft.Configuration) error {
	_, transport := raft.NewInmemTransport(d.address())
	level := slog.LevelWarn
	if !d.id.CreatedAt.Before(d.startedAt) { // this directory never had a log: the state is of another node, see Inherit
		level = slog.LevelDebug
	}
	d.log.Log(d.ctx, level, "the raft log is missing; a new one is created from the state file", "index", base.header.Index, "at", base.state.At())
	// A log always contains an entry. An empty one was lost.
	term, next := max(base.header.Term, 1), base.header.Index+1
	sink, err := snaps.Create(raft.SnapshotVersionMax, next-1, term, alone, 1, transport)
	if err != nil {
		return err
	}
	base.header.OldestRules = base.state.Format() // the new log has no earlier events
	if err := base.write(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return err
	}
	if err := d.disk.store.SetUint64([]byte("CurrentTerm"), term); err != nil {
		return err
	}
	return d.disk.store.StoreLog(&raft.Log{Index: next, Term: term, Type: raft.LogNoop})
}

// recoverPanics runs a function that reads the log file, and turns panics into errors. bbolt does not check its pages:
// a damaged one makes it panic, and a truncated file causes a memory fault.
func (d *dataDir) recoverPanics(base *storedState, f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
		newer, members := (*newerVersionError)(nil), (*membersError)(nil)
		if err != nil && !errors.As(err, &newer) && !errors.As(err, &members) {
			err = d.logError(base, err)
		}
	}()
	return f()
}

func (d *dataDir) logError(base *storedState, err error) error {
	path, aside := filepath.Join(d.path, logFile), filepath.Join(d.path, raftDir)
	if base == nil {
		return fmt.Errorf("%s cannot be used: %w; restore the data directory from a backup", path, err)
	}
	if hasOtherNodes(base.state, d.id.Node) {
		return fmt.Errorf("%s cannot be used: %w; remove this node on another one (rota cluster remove %s) and let it join again with an empty data directory",
			path, err, d.id.Node)
	}
	return fmt.Errorf("%s cannot be used: %w; restore %s from a copy that is not older, or move it away: rota then continues from the state file, "+
		"which contains all events up to %d of %s", path, err, aside, base.header.Index, base.state.At().Format("2006-01-02 15:04:05 MST"))
}

// hasOtherNodes reports whether a state contains other nodes than id.
func hasOtherNodes(s *state.State, id string) bool {
	return slices.ContainsFunc(s.Members().Nodes(), func(x state.Node) bool { return x.ID != id })
}

// removeIncomplete removes what a process was writing when it was killed. It may be large.
func (d *dataDir) removeIncomplete() (err error) {
	for _, pattern := range []string{
		filepath.Join(snapshotsDir, "*.tmp"), // raft does not remove them
		files.TemporaryPattern(stateFile),
		files.TemporaryPattern(identityFile),
		files.TemporaryPattern(fetchedFile),
	} {
		left, _ := filepath.Glob(filepath.Join(d.path, pattern))
		for _, path := range left {
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	return err
}
