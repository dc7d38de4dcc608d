package main

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// The headline names a drain only while the drain keeps clients from an endpoint.
func TestHeadlineLeavesOutTheDrainOfARemovedEndpoint(t *testing.T) {
	h := &home{t: t, dir: t.TempDir()}
	var services atomic.Value
	load := func() (*config.Config, error) {
		const file = `
node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", zones: {example.org: {ns: [ns.example.net]}}}
services: {other.example.org: {endpoints: [192.0.2.9]}, %s}
`
		return config.Parse("rota.yaml", fmt.Appendf(nil, file, h.dir, services.Load()), build.WithKinds(config.Options{}))
	}
	const both = "www.example.org: {endpoints: [192.0.2.1, 192.0.2.2]}"
	services.Store(both)
	cfg, err := load()
	if err != nil {
		t.Fatal(err)
	}
	h.n = runNodeThatReloads(t, cfg, load)
	testhelp.Until(t, "the drain is accepted", func() bool {
		code, _, _ := h.rota("drain", "192.0.2.2", "--reason", "repair")
		return code == exitcode.OK
	})
	for _, step := range []struct {
		services string
		isNamed  bool
	}{
		{both, true},
		{"www.example.org: {endpoints: [192.0.2.1]}", false},
		{both, true},
		{"", false},
	} {
		services.Store(step.services)
		h.does("reload")
		if out := h.does("status"); strings.Contains(out, "192.0.2.2 is drained") != step.isNamed {
			t.Errorf("with {%s}, the status is\n%s", step.services, out)
		}
	}
}
