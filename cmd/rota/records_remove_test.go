package main

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// A service leaves the configuration, and then its records leave the real name server. What somebody else added stays.
func TestRemove(t *testing.T) {
	t.Parallel()
	x := newRegistry(t, peers.BIND)
	h := &home{t: t, dir: t.TempDir()}
	var service atomic.Value // the first label of the only one in the configuration
	load := func() (*config.Config, error) {
		return config.Parse("rota.yaml", fmt.Appendf(nil, `
node: {name: a, data_dir: %q}
api: {listen: ""}
ownership: {registry: txt}
keys: {ddns: {file: %q}}
publish: {bind: {type: rfc2136, servers: [%q], key: ddns}}
services: {%s.skynet.test: {endpoints: [192.0.2.10, 192.0.2.11], publish: bind}}
`, h.dir, x.key, x.Addr(), service.Load()), build.WithKinds(config.Options{}))
	}
	service.Store("old")
	cfg, err := load()
	if err != nil {
		t.Fatal(err)
	}
	h.n = runNodeThatReloads(t, cfg, load)
	has := func(text string) func() bool {
		return func() bool {
			return slices.ContainsFunc(x.all(), func(rr string) bool { return strings.Contains(rr, text) })
		}
	}
	testhelp.Until(t, "the service is published", has("old.skynet.test. 30 IN A 192.0.2.11"))
	refused := func(want string, args ...string) {
		t.Helper()
		if code, out, errs := h.rota(append([]string{"remove"}, args...)...); code == exitcode.OK || !strings.Contains(errs, want) {
			t.Errorf("rota remove %q: exit code %d, want %q\n%s%s", args, code, want, out, errs)
		}
	}
	refused("is still a service", "old.skynet.test", "--reason", "x", "--yes")

	service.Store("new")
	if code, _, errs := h.rota("reload"); code != exitcode.OK || !strings.Contains(errs, "not in the configuration any more: old.skynet.test") {
		t.Errorf("rota reload: exit code %d: %s", code, errs)
	}
	if out := h.does("status"); !strings.Contains(out, "its records stay in bind: A 192.0.2.10") || !strings.Contains(out, " remove old.skynet.test --reason TEXT") {
		t.Errorf("the status is\n%s", out)
	}
	refused("--reason is missing", "old.skynet.test")
	refused("needs a confirmation", "old.skynet.test", "--reason", "x")
	refused("knows no removed service", "other.skynet.test", "--reason", "x")
	if out := h.does("remove", "old.skynet.test", "--dry-run"); !strings.Contains(out, "192.0.2.10") || !strings.Contains(out, "would send: remove bind of old.skynet.test") {
		t.Error(out)
	}
	x.Update("skynet.test.", nil, []string{"old.skynet.test. 30 IN A 192.0.2.99"})
	if out := h.does("remove", "old.skynet.test", "--reason", "x", "--yes"); !strings.Contains(out, "These records are no longer in the DNS.") {
		t.Error(out)
	}
	if has("old.skynet.test. 30 IN A 192.0.2.1")() || has("a-old.")() || !has("old.skynet.test. 30 IN A 192.0.2.99")() {
		t.Errorf("the zone has\n%s", strings.Join(x.all(), "\n"))
	}

	testhelp.Until(t, "the new service is published", has("new.skynet.test. 30 IN A 192.0.2.10"))
	service.Store("third")
	h.does("reload")
	h.does("remove", "new.skynet.test", "--keep")
	if out := h.does("status"); strings.Contains(out, "removed") || !has("new.skynet.test. 30 IN A 192.0.2.10")() {
		t.Errorf("after --keep the status is\n%s", out)
	}
}
