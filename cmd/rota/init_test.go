package main

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// `rota init` chooses the first check that works, says what each address answers, and writes a valid file for a name server that accepts updates and for one
// that does not. All names are looked up at a local BIND.
func TestInitChoices(t *testing.T) {
	t.Parallel()
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{
		{Name: "example.org.", Text: "www A 127.0.0.2\nwww A 127.0.0.3\nplain 3600 A 127.0.0.4\ndead A 127.0.0.5\nalias CNAME www\n@ A 127.0.0.2\n"},
		{Name: "closed.test.", Text: "www A 127.0.0.2\n@ A 127.0.0.2\n", Closed: true},
	}})
	key := peers.KeyFile(t)
	once := func(_ context.Context, _ *config.Config, x rota.Target) status.Probe {
		p := status.Probe{Observation: rota.Observation{Status: rota.Down, Reason: "connect: refused"}}
		switch address := x.Address.String(); {
		case address == "127.0.0.2" && x.Check.Kind == rota.KindHTTPS, address == "127.0.0.4" && x.Check.Port == 443 && x.Check.Kind == rota.KindTCP:
			p.Status, p.Reason = rota.Up, ""
		case address == "127.0.0.4" && x.Check.Kind == rota.KindHTTP:
			p.Reason = "status 503"
		}
		if x.Check.Path == "/old" {
			p.Received = "HTTP/1.1 301 Moved Permanently\r\nLocation: https://www.example.org/new\r\n"
		}
		return p
	}
	signed := "--key=" + key + " --server=" + b.Addr()
	for _, c := range []struct {
		args, answer string // what the user types; -: there is no terminal
		code         int
		says, writes string
	}{
		{"www.example.org " + signed, "-", 0, "https://{}/ fails at 127.0.0.3: connect: refused", "publish: rfc2136://" + b.Addr() + "/example.org?key=file:"},
		{"plain.example.org " + signed, "-", exitcode.Failed, "http://{}/ fails at 127.0.0.4: status 503", ""},
		{"www.example.org --standby 127.0.0.3 " + signed, "-", 0, "", "- 127.0.0.2\n      - {address: 127.0.0.3, priority: 2} # standby\n    check: https://{}/\n    interval: 2s #"},
		{"new.example.org --endpoint 127.0.0.2,2001:db8::2 --standby 127.0.0.3 --standby 2001:db8::3 " + signed, "-", 0, "no address yet", `{address: "2001:db8::3", priority: 2}`},
		{"new.example.org --endpoint 127.0.0.2 --standby 127.0.0.3 --server=" + b.Addr(), "-", exitcode.Usage, "--endpoint 127.0.0.2 --standby 127.0.0.3 ", ""},
		{"www.example.org --endpoint 127.0.0.2 " + signed, "-", 0, "no longer be sent to 127.0.0.3.\n  With one IPv4 address", "- 127.0.0.2\n    check"},
		{"www.example.org --endpoint 127.0.0.2,127.0.0.3,127.0.0.4 " + signed, "-", 0, "fail_open_below", "    # safety: {fail_open_below: 0%}"},
		{"www.example.org --standby 2001:db8::3 " + signed, "-", 0, "Only the standby has IPv6", "standby"},
		{"www.example.org --endpoint 2001:db8::3 --check tcp://{}:1 " + signed, "-", 0, "does not manage 127.0.0.2 and 127.0.0.3", "tcp://{}:1"},
		{"www.example.org --standby 127.0.0.2,127.0.0.3", "-", exitcode.Failed, "only standbys", ""},
		{"www.example.org --endpoint 127.0.0.2 127.0.0.3", "-", exitcode.Usage, "before each address", ""},
		{"www.example.org --endpoint 127.0.0.2:80", "-", exitcode.Usage, "not the IP address", ""},
		{"www.example.org --provider route53", "-", exitcode.Usage, "providers.md", ""},
		{"*.example.org --endpoint 127.0.0.2 " + signed, "-", exitcode.Failed, "host: www.example.org", ""},
		{`*.example.org --endpoint 127.0.0.2 --check {"type":"https","host":"a.example.org"} ` + signed, "-", 0, "is up", `check: {"type"`},
		{"www.example.org --check https://{}/old " + signed, "-", 0, "is only a redirect at 127.0.0.2, to https://www.example.org/new", "check: https://{}/old"},
		{"www.example.org --check htps://{}/ " + signed, "-", exitcode.Usage, "--check htps://{}/", ""},
		{"dead.example.org " + signed, "-", exitcode.Failed, "choose a check with --check", ""},
		{"none.example.org " + signed, "-", exitcode.Failed, "has no address in the DNS", ""},
		{"alias.example.org " + signed, "-", exitcode.Failed, "rota init www.example.org", ""},
		{"www.example.org --server=" + b.Addr(), "-", exitcode.Usage, "--key tsig.key --output ", ""},
		{"www.example.org --server=" + b.Addr(), "", exitcode.Usage, "--key FILE", ""},
		{"www.example.org --server=" + b.Addr(), key + "\n", 0, "accepts updates of example.org with the key rota", "publish: rfc2136://"},
		{"www.example.org --server=" + b.Addr(), "\n", exitcode.Usage, "tsig-keygen", ""},
		{"www.example.org plain.example.org --check tcp://{}:443 --key=none.key --server=" + b.Addr(), "-", exitcode.Failed, "CNAME;\n  grant rota name plain.example.org. A", ""},
		{"www.closed.test " + signed, "-", exitcode.Failed, "grant rota name _rota.closed.test. TXT;", ""},
		{"www.example.org --dry-run " + signed, "-", 0, "set dry_run to false", "&dry_run=true\n"},
		{"www.example.org --dry-run --delegate", "-", exitcode.Usage, "needs no --dry-run", ""},
		{"plain.example.org --check tcp://{}:443 " + signed, "-", 0, "the TTL from 1h to 5s", "ttl: 5s #"},
		{"www.closed.test " + signed, "-", exitcode.Failed, "correct the key or the server's update policy", ""},
		{"www.example.org www.closed.test --delegate", "-", 0, "", "www.closed.test: {ns: [rota1.closed.test]}"},
		{"closed.test --delegate", "-", exitcode.Failed, "cannot be delegated alone", ""},
		{"www.example.org --systemd " + signed, "-", 0, "rota secret add key <", "?key=credential:key"},
		{"www.example.org --delegate --key=x", "-", exitcode.Usage, "--delegate needs no --key", ""},
		{"www.example.org --output=- --delegate", "-", 0, "rota run --config FILE", ""},
	} {
		path := filepath.Join(t.TempDir(), "rota.yaml")
		args := append([]string{"init", "--resolver=" + b.Addr(), "--output=" + path}, strings.Fields(c.args)...)
		var out, errs bytes.Buffer
		a := &app{out: &out, err: &errs, getenv: func(string) string { return "" }, now: time.Now, once: once}
		if c.answer != "-" {
			a.in = io.Reader(strings.NewReader(c.answer))
		}
		code := a.main(t.Context(), args)
		text, _ := os.ReadFile(path)
		if code != c.code || !strings.Contains(errs.String(), c.says) || !strings.Contains(string(text), c.writes) || c.writes == "" && len(text) > 0 {
			t.Errorf("rota init %s: exit %d, want %d, %q in\n%s\nand %q in\n%s", c.args, code, c.code, c.says, errs.String(), c.writes, text)
		}
		if len(text) > 0 {
			if code := a.main(t.Context(), []string{"validate", "--no-secrets", path}); code != 0 {
				t.Errorf("rota init %s: the file is not valid: %s", c.args, errs.String())
			}
		}
		if strings.Contains(c.args, "--output=-") && !strings.Contains(out.String(), "services:\n") {
			t.Errorf("standard output has\n%s", out.String())
		}
	}

	path := filepath.Join(t.TempDir(), "rota.yaml")
	if err := os.WriteFile(path, []byte("# of the package\n\nservices: {}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, says, copy string }{{"www", "", ""}, {"www", "", ""}, {"plain", "lacks www.example.org", ".old"}, {"www", "lacks plain.example.org", ".old2"}} {
		before, _ := os.ReadFile(path)
		var out bytes.Buffer
		a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, now: time.Now, once: once}
		code := a.main(t.Context(), []string{"init", c.name + ".example.org", "--delegate", "--check=https://{}/", "--force", "--resolver=" + b.Addr(), "--output=" + path})
		if kept, _ := os.ReadFile(path + c.copy); code != 0 || !strings.Contains(out.String(), c.says) || c.copy != "" && !bytes.Equal(kept, before) {
			t.Errorf("--force for %+v: exit %d\n%s\nthe copy has\n%s", c, code, &out, kept)
		}
	}
}
