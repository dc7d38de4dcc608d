package node

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/files"
)

const (
	toldFileName   = "told.json"
	maxToldFile    = 2 * config.MaxReceivers * state.MaxToldMemory // bytes
	toldFileRoom   = 256 << 10                                     // bytes that are reserved for a full disk: some hundred alerts
	toldAgainAfter = 10 * time.Second

	unstoredPrefix = "as leader: " // before the name of a receiver, for notify.Unstored
)

// toldFile has what receivers know from this node, and the state does not have: memories by receiver. Only run waits for the disk.
type toldFile struct {
	log     *slog.Logger
	path    string
	current *currentConfig
	writes  chan chan error // requests, each for its result

	mu       sync.Mutex // guards memories
	memories map[string]string
}

func openToldFile(log *slog.Logger, dir string, current *currentConfig) *toldFile {
	f := &toldFile{log: log, path: filepath.Join(dir, toldFileName), current: current, writes: make(chan chan error, 1)}
	text, err := files.ReadRegular(f.path, maxToldFile)
	if err == nil {
		err = json.Unmarshal(text, &f.memories)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("the file with what receivers of notifications know cannot be read, so they may be notified again", "file", f.path, "err", err)
	}
	if f.memories == nil {
		f.memories = map[string]string{}
	}
	return f
}

func (f *toldFile) memory(key string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.memories[key]
}

// store replaces a memory, and waits for the disk. After an error it is written later.
func (f *toldFile) store(ctx context.Context, key, memory string) error {
	f.mu.Lock()
	f.memories[key] = memory
	f.mu.Unlock()
	result := make(chan error, 1)
	select {
	case f.writes <- result:
	case <-ctx.Done():
		select {
		case f.writes <- result:
		default: // another request waits, and will write this, too
		}
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// run writes the file until ctx ends. It does so as soon as there are receivers, to reserve its room.
func (f *toldFile) run(ctx context.Context) error {
	return lifecycle.RunDetached(ctx, func() {
		for written := false; ctx.Err() == nil; {
			if !written && len(f.current.Load().receivers) > 0 {
				written = f.write() == nil
			}
			select {
			case result := <-f.writes:
				err := f.write()
				written = err == nil
				result <- err
			case <-time.After(toldAgainAfter):
			case <-ctx.Done():
			}
		}
	})
}

func (f *toldFile) write() error {
	f.mu.Lock()
	text, err := json.Marshal(f.memories)
	f.mu.Unlock()
	if err != nil {
		return err
	}
	return files.WritePadded(f.path, text, toldFileRoom)
}
