package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

func TestReloadWarnsOfSkippedRecords(t *testing.T) {
	t.Parallel()
	h := &home{t: t, dir: t.TempDir()}
	zoneFile := filepath.Join(t.TempDir(), "zone")
	writeZone := func(name string) {
		if err := os.WriteFile(zoneFile, []byte("ftp A 192.0.2.21\n"+name+" A 192.0.2.25\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	load := func() (*config.Config, error) {
		return config.Parse("rota.yaml", fmt.Appendf(nil, `
node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", zones: {example.org: {ns: [ns.example.net], delegated: false, records: {file: %q}}}}
services: {www.example.org: {endpoints: [192.0.2.1]}}
`, h.dir, zoneFile), build.WithKinds(config.Options{}))
	}
	writeZone("mail")
	cfg, err := load()
	if err != nil {
		t.Fatal(err)
	}
	h.n = runNodeThatReloads(t, cfg, load)
	testhelp.Until(t, "the node answers", func() bool { code, _, _ := h.rota("reload"); return code == exitcode.OK })

	// The second reload finds no edit, as when rota has noticed the edit before the command.
	for _, name := range []string{"ns.example.net.", "ns.example.net.", "mail"} {
		writeZone(name)
		code, _, errs := h.rota("reload")
		warns := strings.Contains(errs, "zone:2:1: zone example.org: ns.example.net is outside the zone")
		if code != exitcode.OK || warns != (name != "mail") {
			t.Errorf("%s: exit code %d with\n%s", name, code, errs)
		}
	}

	writeZone("mail.")
	code, _, errs := h.rota("reload")
	if code == exitcode.OK || !strings.Contains(errs, "mail is outside the zone") || !strings.Contains(errs, "final dot") {
		t.Errorf("a typo: exit code %d with\n%s", code, errs)
	}
}
