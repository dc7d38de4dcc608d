package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

func TestExampleOutages(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	const root = "../../docs/examples/tests"
	reasons := map[string]string{
		"aptible-2022":   "the fallback sorry.example.net answers",
		"aws-2025":       "at site:c, not 50%",
		"dyn-2016":       "no name server answers",
		"facebook-2021":  "on_all_down is none",
		"rrdnsd-1":       "192.0.2.10 up by 1 of 3",
		"rrdnsd-2":       "a verdict needs 3 votes",
		"wikimedia-2010": "these clients do not use site florida",
		"wikimedia-2021": "its TTL of 900s",
	}
	if all, err := os.ReadDir(root); len(all) != len(reasons) {
		t.Errorf("%d examples (%v), want %d", len(all), err, len(reasons))
	}
	h := &home{t: t, dir: t.TempDir()}
	for name, want := range reasons {
		test := filepath.Join(root, name, "outage_test.yaml")
		if code, out, errs := h.rota("test", test); code != exitcode.OK {
			t.Errorf("%s, mended: exit code %d\n%s%s", name, code, out, errs)
		}
		if code, out, errs := h.rota("test", "--config", filepath.Join(root, name, "mistake.yaml"), test); code != exitcode.Found || !strings.Contains(out, want) {
			t.Errorf("%s: exit code %d, want 3 and %q\n%s%s", name, code, want, out, errs)
		}
	}
}

func TestSimulationNeedsNoSecretVariable(t *testing.T) {
	t.Parallel()
	h := &home{t: t, dir: t.TempDir()}
	for variable, want := range map[string]bool{"UNSET_TOKEN": true, "UNSET_PATH": false} {
		path := filepath.Join(h.dir, "rota.yaml")
		text := `publish: {p: {type: desec, min_ttl: 30s, token: "${UNSET_TOKEN}"}}
services: {www.example.org: {publish: p, check: "https://{}/${` + variable + `}", endpoints: [192.0.2.1, 192.0.2.2]}}`
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if code, out, errs := h.rota("test", "--config", path); (code == exitcode.OK) != want {
			t.Errorf("%s: exit code %d\n%s%s", variable, code, out, errs)
		}
	}
}
