package node

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/zonekeys"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/files"
)

// answersFile is the journal of the name server. The next process answers from it until it has read its configuration and its state, which takes seconds with
// thousands of services.
const answersFile = "answers"

const storeAgainAfter = 5 * time.Second // after an error

// DataDirOf finds the data directory of a configuration without reading all of it. It returns "" if it cannot.
func DataDirOf(configuration string, getenv func(string) (string, bool)) string {
	if info, err := os.Stat(configuration); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return ""
	}
	dir := config.DataDir(configuration, build.WithKinds(config.Options{NoSecrets: true}))
	if dir == "" {
		dir = config.DefaultDataDir(getenv)
	}
	return files.DataDir(dir)
}

// Answer answers as the last process with this data directory did, until the name server of a new Node takes over. The error says why it cannot.
func (r *Restart) Answer(dir string) error {
	if dir == "" {
		return os.ErrNotExist
	}
	text, err := os.ReadFile(filepath.Join(dir, answersFile))
	if err != nil {
		return err
	}
	if err := files.MakeDataDir(dir); err != nil { // it refuses a directory that others may have filled
		return err
	}
	keys, err := zonekeys.Open(dir)
	if err != nil {
		return err
	}
	r.interim, err = nameserver.StartInterim(text, cluster.AppliedIndex(dir), r.sockets, keys.Signer)
	return err
}

// storeZones writes answersFile after each change, and when ctx ends.
func (a *answerer) storeZones(ctx context.Context) {
	journal := nameserver.Journal{Server: a.dns, Path: a.journal}
	for failed := false; ; {
		a.surge.giveWay(ctx)
		last, begun := ctx.Err() != nil, time.Now()
		applied, decided, reloaded := a.events.Changed(), a.decisionsChanged.Wait(), a.current.Load().replaced
		index := a.events.State().Index()
		a.dns.Refresh() // the name server may still answer from an earlier state
		err := journal.Write(index)
		if err != nil && !failed {
			a.log.Warn("the answers cannot be stored, so the next start answers later", "err", err)
		}
		if last {
			return
		}
		rest := time.Since(begun) // so that many changes take at most half a processor
		if failed = err != nil; failed {
			rest = max(20*rest, storeAgainAfter)
		}
		_ = clock.Pause(ctx, rest, nil)
		select {
		case <-applied:
		case <-decided: // also a freeze, or another location database
		case <-reloaded:
		case <-ctx.Done():
		}
	}
}
