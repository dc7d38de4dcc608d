package node

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Earlier releases have read `on_error: unknown` like the default. After an upgrade it counts as written, but a file that is not in force does not return.
func TestWrittenOnErrorAfterAnUpgrade(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	const text = `checks: {load: {type: node_exporter, ping: false}}
services: {www.example.test: {endpoints: [192.0.2.1], check: load, publish: bind}}
`
	for keys, want := range map[string]bool{"on_error: unknown, ": true, "on_error: unknown, port: 9101, ": false} {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			c := newQuickCluster(t, dir, text, nil, inMode(modeRaft, 2))
			m := c.nodes[1]
			path := filepath.Join(m.dir, membership.ConfigMarkFile)
			var had configfile.Marks
			c.must(lifecycle.ReadJSON(path, &had))
			c.must(m.terminate())
			m.editFile("ping:", keys+"ping:")
			cfg, err := m.config()
			c.must(err)
			had.Files = cfg.Sources.Fingerprint() // as if the last version had read this file
			c.must(lifecycle.WriteJSON(path, had))
			m.start()
			time.Sleep(20 * time.Second)
			if id := m.running.Load().State().TargetIDs()[0]; strings.Contains(string(id), rota.ExpectAllRules) != want {
				t.Errorf("with %sthe target is %s", keys, id)
			}
		})
	}
}
