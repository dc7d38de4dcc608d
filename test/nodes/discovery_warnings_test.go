package nodes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestWeightsOfTargetsAreWarnedOf(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "targets.json")
	const targets = `[{"targets": ["192.0.2.10:80"], "labels": {"weight": "95"}}, {"targets": ["192.0.2.11:80"], "labels": {"weight": "5"}}]`
	if err := os.WriteFile(path, []byte(targets), 0o600); err != nil {
		t.Fatal(err)
	}
	logs, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer logs.Close()
	synctest.Test(t, func(t *testing.T) {
		const block = `discover: [{type: file, path: "PATH", service: www.example.test, publish: bind}]` + "\n"
		c := nodetest.Start(t, dir, strings.Replace(block, "PATH", path, 1), func(c *nodetest.Cluster) { c.Logs = logs })
		count := func() int {
			c.Advance(time.Minute)
			text, _ := os.ReadFile(logs.Name())
			return strings.Count(string(text), "its endpoints have different weights")
		}
		if first, later := count(), count(); first == 0 || later != first {
			t.Errorf("the log has the warning %d times, and a minute later %d times", first, later)
		}
	})
}
