package main

import (
	"bytes"
	"context"
	"errors"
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
		{Name: "example.org.", Text: "www A 127.0.0.2\nwww A 127.0.0.3\nplain 3600 A 127.0.0.4\ndead A 127.0.0.5\nalias CNAME www\n@ A 127.0.0.2\n" +
			"loop CNAME loop\nweb1 A 192.0.2.1\nweb1 AAAA 2001:db8::1\nweb2 A 192.0.2.2\nlocal A 127.0.0.9\nmoved A 127.0.0.2\n"},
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
		if x.Check.Host == "moved.example.org" {
			p.Received = "HTTP/1.1 301 Moved Permanently\r\nLocation: https://www.example.org/\r\n"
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
		{"alias.example.org www.example.org " + signed, "-", 0, "fail over together", "  www.example.org:\n"},
		{"alias.example.org " + signed, "-", 0, "is an alias (CNAME) of www.example.org", "check: {type: https, host: alias.example.org}"},
		{"loop.example.org " + signed, "-", exitcode.Failed, "SERVFAIL for loop.example.org", ""},
		{"moved.example.org --standby 127.0.0.3 " + signed, "-", 0, "have no failover: alias.example.org, example.org and www.example.org", "host: www.example.org}"},
		{"www.example.org --check tcp://{}:443 " + signed, "-", 0, "sees only an open port", "# The check sees only an open port"},
		{
			"www.example.org --endpoint web1.example.org --standby web2.example.org --check tcp://{}:1 " + signed, "-", 0,
			"web1.example.org has 192.0.2.1 and 2001:db8::1", "endpoints:\n      - web1.example.org\n      - {address: web2.example.org, priority: 2}",
		},
		{"www.example.org --endpoint web1.example.org --standby 192.0.2.1 " + signed, "-", exitcode.Failed, "name each server once", ""},
		{"www.example.org --endpoint alias.example.org " + signed, "-", exitcode.Failed, "leads to the service", ""},
		{"www.example.org --endpoint local.example.org " + signed, "-", exitcode.Failed, "cannot be a server", ""},
		{"www.example.org --endpoint www.example.org " + signed, "-", exitcode.Failed, "is a service", ""},
		{"www.example.org --endpoint none", "-", exitcode.Usage, "full host name", ""},
		{"www.example.org --add " + signed, "-", exitcode.Usage, "does not exist", ""},
		{"www.example.org --provider powerdns --key " + key, "-", exitcode.Usage, "needs the URL", ""},
		{"www.example.org --provider powerdns --server http://192.0.2.1:8081 --key " + key, "-", exitcode.Usage, "--insecure", ""},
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

// `rota init --add` keeps what a file has, uses its publisher and its defaults, and changes nothing if it cannot add.
func TestInitAdd(t *testing.T) {
	t.Parallel()
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.org.", Text: "* A 127.0.0.2\n"}}})
	key := peers.KeyFile(t)
	once := func(context.Context, *config.Config, rota.Target) status.Probe {
		return status.Probe{Observation: rota.Observation{Status: rota.Up}}
	}
	signed := " --key=" + key + " --server=" + b.Addr()
	url := "rfc2136://" + b.Addr() + "/example.org?key=file:" + key + "&max_records=9"
	www := "services:\n  www.example.org: {endpoints: [127.0.0.2], publish: \"" + url + "\"} # ours\n"
	named := "keys: {rota: {file: " + key + "}}\npublish:\n  ns: {type: rfc2136, servers: [\"" + b.Addr() + "\"], key: rota}\n" + strings.Replace(www, url, "ns", 1)
	own := "dns:\n  listen: \":53\"\n  zones:\n    lb.example.org: {ns: [ns.example.org]}\n"
	const three = "a.example.org b.example.org c.example.org"
	const restart = "\nsystemctl restart rota\n"
	for name, c := range map[string]struct {
		file, included, args string
		has, lacks           string // of the new file; has is empty: the command fails
		says                 string
	}{
		"a URL":             {file: www, args: "a.example.org" + signed, has: "publish: " + url},
		"a named publisher": {file: named, args: "a.example.org" + signed, has: "    publish: ns\n"},
		"an included file":  {file: "include: more.yaml", included: www, args: "a.example.org" + signed, has: "publish: " + url},
		"defaults":          {file: "defaults: {timeout: 5s, ttl: 1m}\n" + www, args: "a.example.org" + signed, has: "a.example.org:", lacks: "faster"},
		"many names":        {file: "x-shared:\n  servers: 1\n" + www, args: three + signed, has: "c.example.org: *servers2\n"},
		"JSON":              {file: "{\n\"services\": {}\n}\n", args: three + " --check=tcp://{}:1" + signed, has: "only an open port", lacks: "x-shared"},
		"only a comment":    {file: "# ours\n", args: "a.example.org --delegate", has: "listen:"},
		"an own zone":       {file: own, args: "a.lb.example.org", has: "a.lb.example.org:\n", lacks: "rota1"},
		"another own zone":  {file: own, args: "a.example.org --delegate", has: "    a.example.org: {ns: [rota1.example.org]}"},
		"the same name":     {file: "include: more.yaml", included: www, args: "www.example.org" + signed, says: "already"},
		"a dry run":         {file: www, args: "a.example.org --dry-run" + signed, says: "already writes"},
		"an invalid file":   {file: www + "mistake: 1\n", args: "a.example.org" + signed, says: "needs a valid configuration"},
		"an invalid result": {file: strings.Replace(own, "]}", "], records: a CNAME b.test.}", 1), args: "a.lb.example.org", says: "would not be valid"},
		"x-shared is last":  {file: www + "x-shared:\n  a: 1\n", args: three + signed, has: "c.example.org", lacks: "*servers"},

		"a new publisher":   {file: own, args: "a.example.org" + signed, has: "rfc2136", says: "cannot tell whether a node"},
		"a new name server": {file: www, args: "a.example.org --delegate", has: "listen:", says: "\nrota run --config"},

		"systemd, the same publisher": {file: www, args: "a.example.org --systemd" + signed, has: "a.example.org:", says: "within 10 seconds.\ninstall"},
		"systemd, a new publisher":    {file: own, args: "a.example.org --systemd" + signed, has: "credential:", says: restart},
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, "rota.yaml")
		if err := errors.Join(os.WriteFile(path, []byte(c.file), 0o640), os.WriteFile(filepath.Join(dir, "more.yaml"), []byte(c.included), 0o600)); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, now: time.Now, once: once}
		code := a.main(t.Context(), append([]string{"init", "--add", "--resolver=" + b.Addr(), "--output=" + path}, strings.Fields(c.args)...))
		content, _ := os.ReadFile(path)
		switch text := string(content); {
		case c.has == "":
			if code == 0 || text != c.file || !strings.Contains(out.String(), c.says) {
				t.Errorf("%s: exit %d, want a refusal with %q:\n%s\n%s", name, code, c.says, &out, text)
			}
		case code != 0, !strings.Contains(text, c.has), c.lacks != "" && strings.Contains(text, c.lacks):
			t.Errorf("%s: exit %d, want %q and not %q:\n%s\n%s", name, code, c.has, c.lacks, &out, text)
		case !strings.Contains(out.String(), c.says):
			t.Errorf("%s: want %q in the output:\n%s", name, c.says, &out)
		case a.main(t.Context(), []string{"validate", "--no-secrets", path}) != 0:
			t.Errorf("%s: the file is not valid:\n%s\n%s", name, &out, text)
		}
	}
}

// `rota init` reads a zone through the API of a real PowerDNS, and a second name gets the same publisher.
func TestInitWithPowerDNS(t *testing.T) {
	t.Parallel()
	server := peers.Start(t, peers.PowerDNS, peers.Config{Zones: []peers.Zone{
		{Name: "example.org.", Text: "@ A 127.0.0.2\nwww CNAME @\nshop A 127.0.0.2\n"},
	}})
	dir := t.TempDir()
	path, token := filepath.Join(dir, "rota.yaml"), filepath.Join(dir, "token")
	if err := os.WriteFile(token, []byte(peers.APIKey+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	once := func(context.Context, *config.Config, rota.Target) status.Probe {
		return status.Probe{Observation: rota.Observation{Status: rota.Up}}
	}
	for _, step := range []struct{ args, says string }{
		{"www.example.org", "have no failover: shop.example.org;"},
		{"shop.example.org --add", "existing publisher"},
	} {
		var out bytes.Buffer
		a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, now: time.Now, once: once}
		flags := []string{"init", "--standby=127.0.0.3", "--provider=powerdns", "--server=" + server.API(), "--key=" + token, "--output=" + path}
		if code := a.main(t.Context(), append(flags, strings.Fields(step.args)...)); code != 0 || !strings.Contains(out.String(), step.says) {
			t.Fatalf("%s: exit %d, want %q in\n%s", step.args, code, step.says, &out)
		}
	}
	text, _ := os.ReadFile(path)
	for want, times := range map[string]int{"type: powerdns": 1, "publish: powerdns\n": 2, "ttl: 5s": 2, "\n  example.org:": 1} {
		if strings.Count(string(text), want) != times {
			t.Errorf("want %q %d times in\n%s", want, times, text)
		}
	}
}
