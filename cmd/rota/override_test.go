package main

import (
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// An alias that is only monitored has a placeholder for an address, which means nothing to people.
func TestOverridesNameAnAlias(t *testing.T) {
	t.Parallel()
	const alias = "tunnel.example.net"
	placeholder := rota.Placeholder(alias + ".").String()
	h := &home{t: t, dir: t.TempDir()}
	h.n = runNodeOf(t, `node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", zones: {example.test: {ns: [ns.example.net]}}}
services:
  www.example.test:
    endpoints:
      - {alias: %s, monitor: 127.0.0.1}
      - {address: 192.0.2.1, priority: 2}
`, h.dir, alias)
	testhelp.Until(t, "the name has an answer", func() bool {
		return h.n.Leads() && h.n.State().Selection("www.example.test.") != nil
	})

	for _, command := range []string{
		"drain " + alias + " --reason work", "get overrides", "status", "status www.example.test", "top",
		"ready www.example.test/" + alias,
	} {
		if out := h.does(strings.Fields(command)...); !strings.Contains(out, alias) || strings.Contains(out, placeholder) {
			t.Errorf("rota %s does not call the alias by its name:\n%s", command, out)
		}
	}
	if out := h.does("explain", "-v", "www.example.test"); strings.Count(out, placeholder) != 1 {
		t.Errorf("the explanation must show the placeholder only where it explains it:\n%s", out)
	}
	if out := h.does("drain", alias, "--reason", "work", "-o", "json"); !strings.Contains(out, `"address": "`+placeholder+`"`) {
		t.Errorf("the JSON has lost the placeholder:\n%s", out)
	}
}
