package dnswatch

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/witness"
)

// NameServersFileName is the name of a NameServersFile in the data directory.
const NameServersFileName = "name-servers.json"

const (
	maxNameServersFile = 16 << 20 // bytes
	writeAgainAfter    = 10 * time.Second
)

// NameServersFile keeps the name servers that have ever answered this node. Without it, servers that have died before a
// restart would look like servers behind a firewall, and their outage would seem to be over.
type NameServersFile struct {
	log     *slog.Logger
	path    string
	witness *witness.Witness
}

// OpenNameServersFile gives the witness what earlier processes have stored.
func OpenNameServersFile(log *slog.Logger, dir string, w *witness.Witness) *NameServersFile {
	f := &NameServersFile{log: log, path: filepath.Join(dir, NameServersFileName), witness: w}
	var servers []netip.AddrPort
	text, err := files.ReadRegular(f.path, maxNameServersFile)
	if err == nil {
		err = json.Unmarshal(text, &servers)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read which name servers have answered before, so dead ones may be taken for blocked by a firewall",
			"file", f.path, "err", err)
	}
	w.SetAnswered(servers)
	return f
}

// Run writes the file whenever a further server has answered, until ctx ends.
func (f *NameServersFile) Run(ctx context.Context) error {
	return lifecycle.RunDetached(ctx, func() {
		var retry <-chan time.Time
		for {
			select {
			case <-ctx.Done():
				return
			case <-f.witness.NewAnswerer():
			case <-retry:
			}
			retry = nil
			text, _ := json.Marshal(f.witness.Answered()) // this type causes no error
			if err := files.WriteBytes(f.path, 0o600, text); err != nil {
				f.log.Debug("cannot store which name servers have answered", "file", f.path, "err", err)
				retry = time.After(writeAgainAfter)
			}
		}
	})
}
