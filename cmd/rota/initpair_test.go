package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

// The summary stays short whatever the servers are, and hides no warning.
func TestInitSummarizesManyNames(t *testing.T) {
	t.Parallel()
	var names []string
	zone := "*.same A 192.0.2.1\n*.same A 192.0.2.2\n*.alias CNAME a.same\nlonely A 192.0.2.1\nhalf A 192.0.2.1\nhalf A 192.0.2.11\ndead A 192.0.2.11\n"
	for i := range 200 {
		names = append(names, fmt.Sprintf("n%d.KIND.example.org", i))
		zone += fmt.Sprintf("n%d.own A 10.0.%[1]d.1\nn%[1]d.own A 10.0.%[1]d.2\n", i)
	}
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.org.", Text: zone}}})
	signed := []string{"--key=" + peers.KeyFile(t), "--server=" + b.Addr()}
	for i, c := range []struct {
		kind, last string
		flags      []string
		says       string
	}{
		{"same", "", signed, "and 197 more:\n  NAME has 192.0.2.1 and 192.0.2.2\n"},
		{"same", "", []string{"--delegate"}, "how to delegate the names"},
		{"alias", "", signed, "NAME is an alias (CNAME) of a.same.example.org"},
		{"own", "half.example.org", signed, "\n  https://{}/ fails at 192.0.2.11"},
		{"own", "lonely.example.org", signed, "lonely.example.org:\n  With one IPv4 address"},
		{"own", "dead.example.org", signed, "dead.example.org has 192.0.2.11\n"},
	} {
		some := names[:20] // enough to exceed the limit without a summary
		if i == 0 {
			some = names
		}
		list := strings.Fields(strings.ReplaceAll(strings.Join(some, " "), "KIND", c.kind) + " " + c.last)
		output := "--output=" + filepath.Join(t.TempDir(), "rota.yaml")
		out, code := runWith(t, b, probeByAddress, slices.Concat([]string{"init", output}, list, c.flags)...)
		if (code != 0) != (c.last == "dead.example.org") || !strings.Contains(out, c.says) || strings.Count(out, "\n") > 40 {
			t.Errorf("%s: exit %d, want %q in at most 40 lines:\n%s", cmp.Or(c.last, c.kind), code, c.says, out)
		}
	}
}
