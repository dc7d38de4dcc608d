package nodes

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/node/configfile"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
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
			c := nodetest.Start(t, dir, text, nodetest.InMode(nodetest.Raft, 2))
			m := c.Nodes[1]
			path := filepath.Join(m.Dir, membership.ConfigMarkFile)
			var had configfile.Marks
			c.Must(lifecycle.ReadJSON(path, &had))
			c.Must(m.Terminate())
			m.EditFile("ping:", keys+"ping:")
			had.Files = m.Config().Sources.Fingerprint() // as if the last version had read this file
			c.Must(lifecycle.WriteJSON(path, had))
			m.Start()
			time.Sleep(20 * time.Second)
			if id := m.State().TargetIDs()[0]; strings.Contains(string(id), rota.ExpectAllRules) != want {
				t.Errorf("with %sthe target is %s", keys, id)
			}
		})
	}
}
