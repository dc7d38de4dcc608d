package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
)

// restoreFiles matches uploaded backups in the data directory, while they are restored.
const restoreFiles = "restore-*.tmp"

// backups saves and restores the state, with or without other nodes. A standby does neither: it may have only a part of the state.
type backups struct {
	mode mode
	dir  string // the data directory
}

// Save writes a backup that has all changes that were confirmed before. It takes the state from the log, which never has local decisions.
func (b backups) Save(ctx context.Context, w io.Writer) error {
	own, err := b.mode.needOwnLog()
	if err != nil {
		return err
	}
	raft := own.raft
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	err = own.requests.AwaitConfirmed(ctx)
	switch {
	case err != nil:
		return fmt.Errorf("%w: this node cannot tell whether its state is up to date, so it makes no backup: %v", api.ErrNoLeader, err)
	case raft.State().IsEmpty():
		return fmt.Errorf("%w: this node has no state yet, so it makes no backup", api.ErrNoLeader)
	}
	return raft.WriteBackup(w)
}

// Restore puts a backup in force.
func (b backups) Restore(ctx context.Context, r io.Reader, foreign bool, author string) (index uint64, err error) {
	own, err := b.mode.needOwnLog()
	if err != nil {
		return 0, err
	}
	f, err := os.CreateTemp(b.dir, restoreFiles)
	if err != nil {
		return 0, err
	}
	defer os.Remove(f.Name())
	_, err = io.Copy(f, r)
	if err = errors.Join(err, f.Close()); err != nil {
		return 0, err
	}
	if own.raft.State().IsEmpty() { // the node's file would replace the backup
		return 0, fmt.Errorf("%w: no configuration is in force yet", api.ErrNoLeader)
	}
	e, err := own.raft.RestoreBackup(ctx, f.Name(), foreign, author, own.order)
	if errors.Is(err, cluster.ErrOtherCluster) {
		return 0, fmt.Errorf("%w: %v: use --foreign to restore it anyway", api.ErrConflict, err)
	}
	return e.Index, err
}
