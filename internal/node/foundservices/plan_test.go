package foundservices

import (
	"log/slog"
	"testing"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/rota"
)

// A file that waits for its event may yet bring a Kubernetes cluster, whose names must not be denied meanwhile.
func TestWaitingFileLeavesKubernetesUnread(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	raft, err := cluster.Open(cluster.Options{Dir: t.TempDir(), Node: "a", Log: log})
	if err != nil {
		t.Fatal(err)
	}
	defer raft.Close()
	ds := New(Options{Log: log, Raft: raft})
	cfg := &config.Config{Kubernetes: []rota.KubernetesSource{{Name: "k"}}}
	for standing, want := range map[configfile.Standing]bool{configfile.Waiting: true, configfile.InForce: true, configfile.Refused: false} {
		if got := ds.mayFollow(Current{Config: cfg, File: configfile.Current{Standing: standing}}, "k"); got != want {
			t.Errorf("with the standing %d, the cluster is awaited: %v", standing, got)
		}
	}
}
