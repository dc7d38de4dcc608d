package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/rota-dns/rota/internal/kube"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/files"
)

// A container may restart while the API server is away. kube-proxy cannot learn that, and goes on sending queries. The data directory of the pod is still there.
const (
	storedCopyFile  = "stored-state.gz"
	storedCopyDelay = 2 * time.Second // for the API server after a start, whose state is newer; and between two writes
)

// keepCopy answers from the copy of the last process if the stored state cannot be read soon. Then it keeps that copy up to date, until ctx ends.
func (r *replica) keepCopy(ctx context.Context) error {
	path := filepath.Join(r.current.config().Node.DataDir, storedCopyFile)
	if clock.Pause(ctx, storedCopyDelay, nil) != nil {
		return nil
	}
	if err := r.takeCopy(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.log.Warn("the copy of the stored state cannot be used", "file", path, "err", err)
	}
	var written *map[string][]byte
	for failing := false; ; {
		if data := r.stored.Load(); data != written {
			err := writeCopy(path, *data)
			if err == nil {
				written = data
			} else if !failing {
				r.log.Warn("the stored state cannot be copied, so a restart needs the API server", "err", err)
			}
			failing = err != nil
		}
		if clock.Pause(ctx, storedCopyDelay, nil) != nil {
			return nil
		}
	}
}

func writeCopy(path string, data map[string][]byte) error {
	if len(data[storedState]) == 0 || data[onlyOrders] != nil || data[incomplete] != nil {
		return os.RemoveAll(path)
	}
	return files.WriteBytes(path, 0o600, data[storedState])
}

// takeCopy continues with the copy, unless the stored state was read.
func (r *replica) takeCopy(path string) error {
	if r.stored.Load() != nil {
		return nil
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	b, err := files.ReadRegular(path, kube.MaxStateObject)
	if err != nil {
		return err
	}
	st, err := readStored(b)
	if err != nil {
		return err
	}
	r.taking.Lock()
	defer r.taking.Unlock()
	if f := r.followed.Load(); r.stored.Load() != nil || r.leading.Load() != nil || f != nil && f.err == nil {
		return nil
	}
	why := fmt.Errorf("the stored state was not read since the start, so it uses its copy of %s", info.ModTime().UTC().Format(time.RFC3339))
	r.log.Warn("this replica may answer with old addresses", "why", why)
	r.followed.Store(&followed{state: st, err: why, since: info.ModTime()})
	r.stateChanged()
	return nil
}
