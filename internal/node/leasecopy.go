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
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/files"
)

// A container may restart while the API server is away. kube-proxy cannot learn that, and goes on sending queries. The data directory of the pod is still there.
const (
	storedCopyFile  = "stored-state.gz"
	storedCopyRoom  = 64 << 10        // bytes, so that the copy can grow on a full disk
	storedCopyDelay = 2 * time.Second // for the API server after a start, whose state is newer; and between two writes
)

// keepCopy answers from the copy of the last process if the stored state cannot be read soon. Then it keeps that copy up to date, until ctx ends.
func (f *follower) keepCopy(ctx context.Context, dir string) error {
	path := filepath.Join(dir, storedCopyFile)
	if clock.Pause(ctx, storedCopyDelay, nil) != nil {
		return nil
	}
	if err := f.takeCopy(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.log.Warn("the copy of the stored state cannot be used", "file", path, "err", err)
	}
	var written *kube.Stored
	for failing := false; ; {
		if data := f.toCopy.Load(); data != written {
			err := writeCopy(path, data.Data)
			if err == nil {
				written = data
			} else if !failing {
				f.log.Warn("the stored state cannot be copied, so a restart needs the API server", "err", err)
			}
			failing = err != nil
		}
		if clock.Pause(ctx, storedCopyDelay, nil) != nil {
			return nil
		}
	}
}

// copyLater gives keepCopy the data that this replica has read or written last. The watch is not enough: a holder does not notice if it is silent or late.
func (f *follower) copyLater(data map[string][]byte) { f.toCopy.Store(&kube.Stored{Data: data}) }

func writeCopy(path string, data map[string][]byte) error {
	if !isComplete(data) {
		return os.RemoveAll(path)
	}
	return files.WritePadded(path, data[storedState], storedCopyRoom)
}

// takeCopy continues with the copy, unless the stored state was read.
func (f *follower) takeCopy(path string) error {
	if f.stored.Load() != nil {
		return nil
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	b, err := files.ReadRegular(path, kube.MaxStateObject+storedCopyRoom)
	if err != nil {
		return err
	}
	st, id, err := readStored(b, state.ServiceList{})
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stored.Load() != nil || f.paused.Load() || lifecycle.IsClosed(f.caughtUp) {
		return nil
	}
	why := fmt.Errorf("the stored state was not read since the start, so it uses its copy of %s", info.ModTime().UTC().Format(time.RFC3339))
	f.log.Warn("this replica may answer with old addresses", "why", why)
	f.replace(followed{state: st, cluster: id, err: why, errSince: time.Now()}, why)
	return nil
}
