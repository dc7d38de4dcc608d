package main

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/client/view"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// On a narrow terminal, `rota init` and `rota doctor` keep what people copy whole, and end with their verdict.
func TestFirstStepsOnATerminal(t *testing.T) {
	t.Parallel()
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.org.", Text: "www A 192.0.2.1\n", Closed: true}}})
	dir := t.TempDir()
	configWith := func(key string) string {
		path := filepath.Join(t.TempDir(), "rota.yaml")
		text := "api: {listen: \"\"}\nservices: {www.example.org: {endpoints: [192.0.2.1], check: 'http://{}/', " +
			"publish: 'rfc2136://" + b.Addr() + "/example.org?key=file:" + key + "'}}\n" + ownDataDir(t)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const grant = `\n  grant rota name www.example.org. A AAAA CNAME;\n`
	initWWW := "init www.example.org --check=tcp://{}:1 --output=" + filepath.Join(dir, "rota.yaml")
	for _, c := range []struct{ args, want string }{
		{initWWW + " --server=" + b.Addr(), grant + `.*\nrota init www[^\n]* --output [^\n]*\n\nrota: no file was written`},
		{initWWW + " --delegate", `\nrota doctor --config /.*\n\n\S+\sis\swritten[^#]*\z`},
		{"init *.example.org --endpoint=192.0.2.1 --delegate --output=-", `\n    check: {type: https, host: rota-check.example.org}\n`},
		{"doctor --config=" + configWith(peers.KeyFile(t)), `PROBLEM: {4}zone.*` + grant + `.*\n\d problems? found\n\z`},
		{"doctor --config=" + configWith("none.key"), grant + `.*no\ssuch\sfile`},
	} {
		var out bytes.Buffer
		screen := view.Screen{Width: 40, Height: 24}
		a := &app{
			out: &out, err: &out, terminal: true, screen: screen, errScreen: screen,
			getenv: func(string) string { return "" }, now: time.Now, once: probeByAddress, network: networkWith(b),
		}
		a.main(t.Context(), append(strings.Fields(c.args), "--resolver="+b.Addr()))
		if !regexp.MustCompile("(?s)" + c.want).Match(out.Bytes()) {
			t.Errorf("rota %s: want %s in\n%s", c.args, c.want, &out)
		}
	}
}
