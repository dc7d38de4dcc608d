package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/rota-dns/rota/internal/link"
	"github.com/rota-dns/rota/internal/util/files"
)

// otherClustersFile has the nodes of other clusters with this one's id. They are kept over a restart, since a node that
// does not answer may still run.
const otherClustersFile = "other-clusters.json"

// otherClusters has the known nodes of other clusters. Its methods may be called from any goroutine.
type otherClusters struct {
	dir string

	mu       sync.Mutex // guards the fields below
	known    []otherCluster
	reported []string       // addresses of nodes that say they are in another cluster, not asked yet
	fenced   []otherCluster // clusters that a fence record names, not in known yet

	changed notifier // fired when one was added to fenced
}

// readOtherClusters reads the file. Without a file no other cluster is known.
func readOtherClusters(dir string) (*otherClusters, error) {
	o := &otherClusters{dir: dir}
	path := filepath.Join(dir, otherClustersFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return o, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &o.known)
	}
	if err != nil {
		return o, fmt.Errorf("%s, the file with another cluster of the same id, cannot be read: %w; remove it if there never was such a cluster", path, err)
	}
	return o, nil
}

// openOtherClusters is readOtherClusters for a node that starts: an error is only logged.
func openOtherClusters(dir string, log *slog.Logger) *otherClusters {
	o, err := readOtherClusters(dir)
	if err != nil {
		log.Error("if there is another cluster with the same id, this node does not know it until one of its nodes answers", "err", err)
	}
	return o
}

func (o *otherClusters) all() []otherCluster {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.known
}

// keep replaces the known nodes, and writes the file if they changed.
func (o *otherClusters) keep(known []otherCluster) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if slices.Equal(o.known, known) {
		return nil
	}
	o.known = known
	path := filepath.Join(o.dir, otherClustersFile)
	if len(known) == 0 {
		if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	b, err := json.Marshal(known)
	if err != nil {
		return err
	}
	_, err = files.Write(path, bytes.NewReader(append(b, '\n')))
	return err
}

// recoveries returns how often the cluster was recovered that writes to the DNS instead of this one.
func (o *otherClusters) recoveries() (most uint64) {
	for _, r := range o.all() {
		if r.Yields {
			most = max(most, r.Recoveries)
		}
	}
	return most
}

// saveRecoveries takes over how often this cluster was recovered. One that was recovered less often no longer has
// precedence.
func (o *otherClusters) saveRecoveries(times uint64) error {
	next := slices.Clone(o.all())
	for i := range next {
		next[i].Yields = next[i].Yields && next[i].Recoveries >= times
	}
	return o.keep(next)
}

// maxReported limits how many reported addresses are kept.
const maxReported = 16

// takeReported returns and clears the reported addresses.
func (o *otherClusters) takeReported() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	at := o.reported
	o.reported = nil
	return at
}

// noteFence stores a cluster that a fence record names, unless it is known.
func (o *otherClusters) noteFence(r otherCluster) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !slices.Contains(o.known, r) && !slices.Contains(o.fenced, r) {
		o.fenced = append(o.fenced, r)
		o.changed.fire()
	}
}

// takeFenced returns and clears the clusters that fence records name.
func (o *otherClusters) takeFenced() []otherCluster {
	o.mu.Lock()
	defer o.mu.Unlock()
	all := o.fenced
	o.fenced = nil
	return all
}

// otherClusterNotice tells a node that there is another cluster with the same id.
type otherClusterNotice struct {
	Address string `json:"address"` // of the sender
}

// serveOtherCluster stores the address of a node that says it is in another cluster. That node is asked next.
func (n *Node) serveOtherCluster(_ context.Context, _ link.Identity, met otherClusterNotice) (struct{}, error) {
	o := n.net.otherClusters
	o.mu.Lock()
	defer o.mu.Unlock()
	if met.Address != "" && len(o.reported) < maxReported && !slices.Contains(o.reported, met.Address) {
		o.reported = append(o.reported, met.Address)
	}
	return struct{}{}, nil
}
