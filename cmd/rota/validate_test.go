package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// `rota validate` reports errors that a publisher would always return at run time.
func TestValidateRefusesSignedZoneFiles(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "rota.yaml")
	text := "publish: {f: {type: zonefile, path: example.org.signed, zone: example.org}}\nservices: {www.example.org: {endpoints: [192.0.2.1], publish: f}}\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		code int
	}{{[]string{"validate", path}, 1}, {[]string{"validate", "--no-secrets", path}, 0}} {
		var errs bytes.Buffer
		a := &app{out: io.Discard, err: &errs, now: time.Now, once: direct.ProbeOnce, getenv: func(string) string { return "" }}
		if code := a.main(t.Context(), c.args); code != c.code || strings.Contains(errs.String(), "publish.f: the zone file is signed") != (c.code == 1) {
			t.Errorf("%s: code %d, %s", c.args, code, &errs)
		}
	}
}

// `rota validate` warns of a check whose program is missing on this machine, but not with --no-secrets.
func TestValidateLooksForPrograms(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string, mode os.FileMode) string {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	fine, plain := write("fine", "", 0o755), write("plain", "", 0o644)
	file := write("rota.yaml", fmt.Sprintf(`services:
  www.example.org:
    endpoints: [192.0.2.1]
    checks:
    - {type: exec, command: [%s]}
    - {type: exec, command: [%s]}
    - {type: exec, command: [%s/none, x]}
    - {type: exec, command: [%s]}
    - {type: exec, command: [no-such-program]}
    publish: dns
dns: {listen: ["127.0.0.1:0"], zones: {example.org: {ns: [ns.example.net]}}}
`, fine, plain, dir, dir), 0o644)
	validate := func(args ...string) (string, int) {
		var errs bytes.Buffer
		a := &app{out: io.Discard, err: &errs, now: time.Now, getenv: func(string) string { return "" }}
		code := a.main(t.Context(), append([]string{"validate", file}, args...))
		return errs.String(), code
	}
	said, code := validate()
	lines := strings.Split(strings.TrimSpace(said), "\n")
	want := []string{":6:", "chmod +x " + plain, ":7:", "no program " + dir + "/none", ":8:", dir + " is not a program", ":9:", "no program no-such-program in"}
	if code != exitcode.OK || len(lines) != 4 {
		t.Fatalf("%d:\n%s", code, said)
	}
	for i, l := range lines {
		if !strings.HasPrefix(l, "warning: ") || !strings.Contains(l, want[2*i]) || !strings.Contains(l, want[2*i+1]) {
			t.Errorf("%s, want %q", l, want[2*i:2*i+2])
		}
	}
	if said, code := validate("--strict"); code == exitcode.OK {
		t.Errorf("strict: %s", said)
	}
	if said, code := validate("--no-secrets"); code != exitcode.OK || said != "" {
		t.Errorf("for another machine: %d: %s", code, said)
	}
}

// If a template causes the same warning for many services, it is shown once, with a list of the services.
func TestWarningsOfOneCause(t *testing.T) {
	var text strings.Builder
	text.WriteString("dns: {listen: \"127.0.0.1:5353\", zones: {example.org: {ns: [ns1.example.net]}}}\nservices:\n")
	for i := range 300 {
		fmt.Fprintf(&text, "  w%d.example.org: {endpoints: [192.0.2.%d]}\n", i, i%200+1)
	}
	text.WriteString("  late.example.org: {endpoints: [192.0.2.1], check: \"tcp://{}:443\", ttl: 2h}\n")
	cfg, err := config.Parse("rota.yaml", []byte(text.String()), build.WithKinds(config.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(warningText(cfg.Warnings)), "\n")
	if len(cfg.Warnings) != 301 || len(lines) != 3 {
		t.Fatalf("%d warnings, %d lines: %.2000q", len(cfg.Warnings), len(lines), lines)
	}
	for i, want := range []string{
		`:3:3: service "w0.example.org" has no check`, "the same applies to 299 more: w1.example.org, w2.example.org, ", `TTL of 2h`,
	} {
		if !strings.HasPrefix(lines[i], "warning: ") || !strings.Contains(lines[i], want) {
			t.Errorf("%q is not in %q", want, lines[i])
		}
	}
	if lines := strings.Count(warningText(cfg.Warnings[:humanize.MaxWhole]), "has no check"); lines != humanize.MaxWhole {
		t.Errorf("%d of %d warnings are whole", lines, humanize.MaxWhole)
	}
	if text := warningText(slices.Repeat(cfg.Warnings[:1], syntax.MaxWarnings)); !strings.Contains(text, "there may be more") {
		t.Errorf("at the limit of warnings: %s", text)
	}
}

func TestValidateWeightsOfTargets(t *testing.T) {
	t.Chdir(t.TempDir())
	const text = "dns: {zones: {example.org: {ns: [ns1.example.net, ns2.example.net]}}}\ndiscover: [{type: file, path: t.yml, service: www.example.org}]"
	const targets = "[{targets: ['192.0.2.1:80'], labels: {weight: '95'}}, {targets: ['192.0.2.2:80'], labels: {weight: '5'}}]"
	if err := errors.Join(os.WriteFile("rota.yaml", []byte(text), 0o600), os.WriteFile("t.yml", []byte(targets), 0o600)); err != nil {
		t.Fatal(err)
	}
	var errs bytes.Buffer
	a := &app{out: io.Discard, err: &errs, now: time.Now, getenv: func(string) string { return "" }}
	if code := a.main(t.Context(), []string{"validate", "rota.yaml"}); code != 0 || !strings.Contains(errs.String(), "different weights") {
		t.Errorf("code %d, %s", code, &errs)
	}
}

// Unusable targets are a warning, unless there are no others.
func TestValidateUnusableTargets(t *testing.T) {
	t.Chdir(t.TempDir())
	const text = "dns: {zones: {example.org: {ns: [ns1.example.net, ns2.example.net]}}}\ndiscover: [{type: file, path: t.yml, service: www.example.org}]"
	for _, c := range []struct {
		other  string
		strict bool
		code   int
	}{{"192.0.2.1:80", false, 0}, {"192.0.2.1:80", true, 1}, {":80", false, 1}} {
		targets := fmt.Appendf(nil, "- targets: [localhost:9090, 192.0.2.2:http, %q]", c.other)
		if err := errors.Join(os.WriteFile("rota.yaml", []byte(text), 0o600), os.WriteFile("t.yml", targets, 0o600)); err != nil {
			t.Fatal(err)
		}
		var errs bytes.Buffer
		a := &app{out: io.Discard, err: &errs, now: time.Now, getenv: func(string) string { return "" }}
		if code := a.main(t.Context(), []string{"validate", fmt.Sprint("--strict=", c.strict), "rota.yaml"}); code != c.code || !strings.Contains(errs.String(), "localhost:9090") {
			t.Errorf("%+v: code %d, %s", c, code, &errs)
		}
	}
}
