package main

import (
	"net/url"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestHintsOfShift(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	runNodeOf(t, `node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example.net]}}}
services:
  www.example.test: {endpoints: [127.0.0.1, {address: 127.0.0.2, site: fra, priority: 2}]}
`, dir)
	testhelp.Until(t, "the name is answered", func() bool { _, everywhere := seenBy(t, dir, url.Values{}); return everywhere })
	for _, c := range []struct{ command, want string }{
		{"shift www.example.test --to fra 5% --reason canary", "write site:fra"},
		{"shift www.example.test --to ams 5% --reason canary", "lists the endpoints"},
		{"shift www.example.test --to site:fra 5% --reason canary", "is at 5 %"},
		{"drain 127.0.0.2 --reason broken", "127.0.0.2"},
		{"shift www.example.test --back", "warning about this shift is cleared"},
	} {
		var out testhelp.Buffer
		commanded(t.Context(), dir, &out, strings.Fields(c.command)...)
		if !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: want %q:\n%s", c.command, c.want, out.String())
		}
	}
}
