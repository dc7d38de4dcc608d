package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestInitSaysWhenTheFileApplies(t *testing.T) {
	t.Parallel()
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.org.", Text: "shop A 192.0.2.9\n"}}})
	key, dataPath := peers.KeyFile(t), t.TempDir()
	dataDir := "node: {name: ams, data_dir: '" + dataPath + "'}\n"
	configuration := func(name string) string {
		const service = "services:\n  %s: {endpoints: [127.0.0.2], publish: 'rfc2136://%s/example.org?key=file:%s'}\n"
		return "api: {listen: ''}\n" + dataDir + fmt.Sprintf(service, name, b.Addr(), key)
	}
	running := configuration("www.example.org")
	runNodeOf(t, "%s", running)
	dir := t.TempDir()
	save := func(name, text string) string {
		path := filepath.Join(dir, name)
		if text == "" {
			return path
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	testhelp.Until(t, "the node has the service", func() bool {
		var out strings.Builder
		a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, now: time.Now}
		return a.main(t.Context(), []string{"get", "services", "--config=" + save("rota.yaml", running)}) == 0 &&
			strings.Contains(out.String(), "www.example.org")
	})
	signed := " --key=" + key + " --server=" + b.Addr()
	const warning, move = "warning: a running node uses", "shop.example.org from 192.0.2.9 to 192.0.2.1"
	unknown := []string{"warning: if a running node uses", move, "cannot tell whether a node", "# Only if no node uses"}
	silentPath := t.TempDir()
	silent, err := net.Listen("unix", filepath.Join(silentPath, api.SocketName))
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	elsewhere := strings.Replace(running, dataDir, "", 1)
	for name, c := range map[string]struct {
		file, text, flags string
		says              []string // in this order
		lacks             string
	}{
		"--add":         {"rota.yaml", running, "--add" + signed, []string{warning, move, "The change is live", "rota status"}, "rota reload"},
		"--force":       {"rota.yaml", running, "--force" + signed, []string{"lacks www.example.org", "needs a restart"}, "is live"},
		"a name server": {"rota.yaml", running, "--add --delegate", []string{"Nothing was changed", "needs a restart"}, warning},
		"another file":  {"other.yaml", configuration("a.example.org"), "--add" + signed, unknown, "Nothing was changed"},
		"a missed node": {"rota.yaml", elsewhere, "--add" + signed, unknown, "Nothing was changed"},
		"a lost file":   {"lost.yaml", "", "--data-dir=" + dataPath + signed, unknown, "Nothing was changed"},
		"a silent node": {"silent.yaml", "", "--data-dir=" + silentPath + signed, unknown, "Nothing was changed"},
		"a first file":  {"first.yaml", "", signed, []string{"Nothing was changed"}, "running node"},
		"a draft":       {"rota.yaml.draft.tmp", running, "--add" + signed, []string{"Nothing was changed", "--dry-run", "\nmv "}, warning},
	} {
		args := []string{"init", "shop.example.org", "--endpoint=192.0.2.1", "--check=http://{}/", "--output=" + save(c.file, c.text)}
		out, code := runWith(t, b, probeByAddress, append(args, strings.Fields(c.flags)...)...)
		rest, isRight := out, code == 0 && !strings.Contains(out, c.lacks)
		for _, text := range c.says {
			var found bool
			_, rest, found = strings.Cut(rest, text)
			isRight = isRight && found
		}
		if !isRight {
			t.Errorf("%s: want %q and not %q, got exit %d with\n%s", name, c.says, c.lacks, code, out)
		}
	}
}
