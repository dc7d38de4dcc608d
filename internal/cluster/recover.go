package cluster

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hashicorp/raft"
)

// Recover makes the node of a data directory the only member of its cluster, with all its events, when a majority of
// the voters is lost for ever. The node must not be running. Events that were not committed yet count as committed. The
// other nodes must not start again: together they might be a majority, and there would be two clusters. They can join
// again with empty data directories. gone is called for each other node, unless it is nil; Recover returns its error.
// If Recover fails, it has not changed the directory.
//
// Of two clusters with the same id, the one that was recovered more often wins. other is state.Members.Recoveries of such
// a cluster; 0: there is none.
func Recover(o Options, other uint64, gone func(Member) error) (Backup, error) {
	address := o.Node
	if o.Network != nil {
		address = o.Network.Address
	}
	d := newDataDir(o)
	defer d.cancel()
	if address == "" && d.net.FindAddress == nil {
		return Backup{}, errors.New("recover: the node has no name or no address")
	}
	var err error
	if d.unlock, err = openDir(o.Dir); err != nil {
		return Backup{}, fmt.Errorf("recover: %w", err)
	}
	defer d.unlock()
	base, err := d.loadStateFiles()
	if err != nil {
		return Backup{}, err
	}
	if d.id, err = readIdentity(o.Dir); err != nil {
		return Backup{}, fmt.Errorf("recover: %w", err)
	}
	if has, err := exists(filepath.Join(o.Dir, raftDir)); err != nil || !has {
		return d.recoverFromState(base, other, err)
	}
	if err := d.openDisk(nil); err != nil {
		return Backup{}, err
	}
	defer d.disk.Close()
	snaps, err := d.openSnapshots()
	if err != nil {
		return Backup{}, fmt.Errorf("recover: snapshots: %w", err)
	}
	s := base.newest
	if s == nil {
		s = emptyState()
	}
	v := s.view()
	d.fsm.view.store(v)
	var servers []raft.Server
	err = d.recoverPanics(base.newest, func() (err error) {
		servers, err = d.lastConfiguration(snaps)
		return err
	})
	if err != nil {
		return Backup{}, fmt.Errorf("recover: %w", err)
	}
	if d.net.FindAddress != nil {
		d.findAddress(servers)
		if address = d.net.Address; address == "" {
			return Backup{}, errors.New("recover: no address of this machine is reachable for other nodes: set cluster.advertise")
		}
	}
	for _, s := range servers {
		if gone == nil || string(s.ID) == d.id.Node {
			continue
		}
		if err := gone(d.fsm.member(s)); err != nil {
			return Backup{}, fmt.Errorf("recover: %w", err)
		}
	}
	err = d.recoverPanics(base.newest, func() error {
		_, transport := raft.NewInmemTransport(raft.ServerAddress(address))
		alone := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(d.id.Node), Address: raft.ServerAddress(address)}}}
		c := d.raftConfig()
		c.NoSnapshotRestoreOnStart = false
		d.fsm.recovering = &recovery{other}
		return raft.RecoverCluster(c, d.fsm, d.disk.store, d.disk.store, snaps, transport, alone)
	})
	if err != nil {
		return Backup{}, fmt.Errorf("recover: %w", err)
	}
	v, _ = d.fsm.view.load()
	if err := saveState(d.path, d.fsm.storedState(v), d.keepPrevious); err != nil {
		return Backup{}, fmt.Errorf("recover: %w", err)
	}
	// The log is empty now. One entry distinguishes it from a lost log.
	last, err := snaps.List()
	if err != nil || len(last) == 0 {
		return Backup{}, errors.Join(errors.New("recover: no snapshot was made"), err)
	}
	if err := d.disk.store.StoreLog(&raft.Log{Index: last[0].Index + 1, Term: last[0].Term, Type: raft.LogNoop}); err != nil {
		return Backup{}, fmt.Errorf("recover: %w", err)
	}
	return d.fsm.storedState(v).backup(), nil
}

// recovery contains the arguments of a running Recover.
type recovery struct {
	otherRecoveries uint64 // Recoveries of another cluster with the same id
}

// lastConfiguration returns the servers of the newest configuration in the log or in a snapshot.
func (d *dataDir) lastConfiguration(snaps raft.SnapshotStore) ([]raft.Server, error) {
	all, err := snaps.List()
	if err != nil {
		return nil, err
	}
	var servers []raft.Server
	if len(all) > 0 {
		servers = all[0].Configuration.Servers
	}
	first, err := d.disk.FirstIndex()
	if err != nil {
		return nil, err
	}
	last, err := d.disk.LastIndex()
	if err != nil {
		return nil, err
	}
	for i := last; i >= max(first, 1); i-- {
		var l raft.Log
		if err := d.entry(i, &l); errors.Is(err, raft.ErrLogNotFound) {
			break
		} else if err != nil {
			return nil, err
		}
		if l.Type == raft.LogConfiguration {
			servers = raft.DecodeConfiguration(l.Data).Servers
			break
		}
	}
	return servers, nil
}

// recoverFromState recovers a node without a raft log from its state file. The next start creates a new log.
func (d *dataDir) recoverFromState(base stateFiles, other uint64, err error) (Backup, error) {
	if err == nil && base.newest == nil {
		err = errors.Join(errors.New("there is neither a raft log nor a state file"), base.err)
	}
	if err != nil {
		return Backup{}, fmt.Errorf("recover: %w", err)
	}
	base.newest.state = base.newest.state.AfterRecovery(d.id.Node, other)
	if err := saveState(d.path, base.newest, d.keepPrevious); err != nil {
		return Backup{}, fmt.Errorf("recover: %w", err)
	}
	id := d.id
	id.Initialized, id.Joining = false, false
	if err := writeIdentity(d.path, id); err != nil {
		return Backup{}, fmt.Errorf("recover: %w", err)
	}
	return base.newest.backup(), nil
}
