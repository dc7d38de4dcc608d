package node

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/witness"
)

// Two publishers of one service are reported as different while one of them cannot write.
func TestPublishersDisagree(t *testing.T) {
	testhelp.Long(t)
	dir := t.TempDir()
	file := func(name string) string {
		path := filepath.Join(dir, name, "zone")
		if err := os.Mkdir(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte("$ORIGIN example.test.\n@ 60 SOA ns h 1 1 1 1 1\n@ 60 NS ns\nns 60 A 192.0.2.53\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	n := startNode(t, parsed(t, `node: {name: a, data_dir: %q}
api: {listen: ""}
publish:
  a: {type: zonefile, path: %q, zone: example.test, reload: [/bin/true]}
  b: {type: zonefile, path: %q, zone: example.test, reload: [/bin/true]}
services: {www.example.test: {endpoints: [192.0.2.1, 192.0.2.2], publish: [a, b]}}
`, filepath.Join(dir, "data"), file("a"), file("b")))
	var e witness.PublisherComparison
	disagree := func() int { return len(e.Compare(publishedRecords(n.State(), n.current.Load()), time.Now(), 0)) }
	written := func() bool {
		for _, s := range n.current.publisherStatus() {
			if len(s.Zones) != 1 || len(s.Zones[0].Records) == 0 {
				return false
			}
		}
		return true
	}
	testhelp.Until(t, "both have written", func() bool { return written() && disagree() == 0 })
	away := filepath.Join(dir, "b")
	if err := os.Rename(away, away+".away"); err != nil {
		t.Fatal(err)
	}
	if _, err := n.own.Load().raft.AppendLocal(t.Context(), drainOf(2)); err != nil {
		t.Fatal(err)
	}
	testhelp.Until(t, "they disagree", func() bool { return disagree() == 1 })
	if err := os.Rename(away+".away", away); err != nil {
		t.Fatal(err)
	}
	testhelp.Until(t, "they agree again", func() bool { return disagree() == 0 })
}
