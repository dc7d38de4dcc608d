package node

import (
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// Two checks of one machine each have their own two minutes. The first check has used them up.
func TestGraceOfEachCheck(t *testing.T) {
	const address = "192.0.2.20"
	for name, c := range map[string]struct {
		file            string // empty: the first check has no time left
		isReplica       bool   // the failure of the first check already counts
		secondHasPassed bool
		want            bool
	}{
		"the second check still waits":             {want: true},
		"the second check has passed":              {secondHasPassed: true},
		"a replica beside a check that has passed": {isReplica: true, secondHasPassed: true, want: true},
		"a damaged file":                           {file: "{", secondHasPassed: true, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			x := statustest.Newest(t)
			first := rota.Target{ID: statustest.Verdict(address, rota.Up, "").Target, Address: netip.MustParseAddr(address)}
			second := rota.Target{ID: "second", Address: first.Address}
			if c.isReplica {
				x.FailAll(time.Minute, address)
			}
			g := &startGrace{log: slog.New(slog.DiscardHandler), path: filepath.Join(t.TempDir(), startGraceFile)}
			g.store(usedGrace{first.ID: rota.StartGrace})
			if c.file != "" {
				if err := os.WriteFile(g.path, []byte(c.file), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			g.read()
			g.targets, g.passed[second.ID] = []rota.Target{first, second}, c.secondHasPassed
			if got := len(g.startingAddresses(x.State(), 10*time.Second)) > 0; got != c.want {
				t.Errorf("the machine is starting: %v", got)
			}
		})
	}
}
