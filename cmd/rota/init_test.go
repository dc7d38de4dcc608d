package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/witness"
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
		{"*.example.org --endpoint 127.0.0.2 " + signed, "-", 0, "cannot ask for a wildcard", "check: {type: https, host: rota-check.example.org}"},
		{
			`*.example.org www.example.org --endpoint 127.0.0.2 --check {"type":"https","host":"a.example.org"} ` + signed, "-", 0,
			"Only the wildcard is checked as a.example.org", `"host":"www.example.org"`,
		},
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
		"a checkout":        {file: "include: node.yaml\n" + www, args: "a.example.org" + signed, has: "a.example.org:"},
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

		"UTF-16": {file: "\xff\xfe" + strings.Join(strings.Split(www, ""), "\x00") + "\x00", args: "a.example.org" + signed, has: www},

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

func TestInitSaysWhenTheFileApplies(t *testing.T) {
	t.Parallel()
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.org.", Text: "shop A 192.0.2.9\n"}}})
	key, dataPath := peers.KeyFile(t), t.TempDir()
	dataDir := "node: {name: ams, data_dir: '" + dataPath + "'}\n"
	configuration := func(name string) string {
		const service = "services:\n  %s: {endpoints: [127.0.0.2], publish: 'rfc2136://%s/example.org?key=file:%s'}\n"
		return "api: {listen: ''}\n" + dataDir + fmt.Sprintf(service, name, b.Addr(), key)
	}
	running := configuration("www.example.org")
	runNodeOf(t, "%s", running)
	dir := t.TempDir()
	save := func(name, text string) string {
		path := filepath.Join(dir, name)
		if text == "" {
			return path
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	testhelp.Until(t, "the node has the service", func() bool {
		var out strings.Builder
		a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, now: time.Now}
		return a.main(t.Context(), []string{"get", "services", "--config=" + save("rota.yaml", running)}) == 0 &&
			strings.Contains(out.String(), "www.example.org")
	})
	signed := " --key=" + key + " --server=" + b.Addr()
	const warning, move = "warning: a running node uses", "shop.example.org from 192.0.2.9 to 192.0.2.1"
	unknown := []string{"warning: if a running node uses", move, "cannot tell whether a node", "# Only if no node uses"}
	silentPath := t.TempDir()
	silent, err := net.Listen("unix", filepath.Join(silentPath, api.SocketName))
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	elsewhere := strings.Replace(running, dataDir, "", 1)
	for name, c := range map[string]struct {
		file, text, flags string
		says              []string // in this order
		lacks             string
	}{
		"--add":         {"rota.yaml", running, "--add" + signed, []string{warning, move, "The change is live", "rota status"}, "rota reload"},
		"--force":       {"rota.yaml", running, "--force" + signed, []string{"lacks www.example.org", "needs a restart"}, "is live"},
		"a name server": {"rota.yaml", running, "--add --delegate", []string{"Nothing was changed", "needs a restart"}, warning},
		"another file":  {"other.yaml", configuration("a.example.org"), "--add" + signed, unknown, "Nothing was changed"},
		"a missed node": {"rota.yaml", elsewhere, "--add" + signed, unknown, "Nothing was changed"},
		"a lost file":   {"lost.yaml", "", "--data-dir=" + dataPath + signed, unknown, "Nothing was changed"},
		"a silent node": {"silent.yaml", "", "--data-dir=" + silentPath + signed, unknown, "Nothing was changed"},
		"a first file":  {"first.yaml", "", signed, []string{"Nothing was changed"}, "running node"},
		"a draft":       {"rota.yaml.draft.tmp", running, "--add" + signed, []string{"Nothing was changed", "--dry-run", "\nmv "}, warning},
	} {
		args := []string{"init", "shop.example.org", "--endpoint=192.0.2.1", "--check=http://{}/", "--output=" + save(c.file, c.text)}
		out, code := runWith(t, b, probeByAddress, append(args, strings.Fields(c.flags)...)...)
		rest, isRight := out, code == 0 && !strings.Contains(out, c.lacks)
		for _, text := range c.says {
			var found bool
			_, rest, found = strings.Cut(rest, text)
			isRight = isRight && found
		}
		if !isRight {
			t.Errorf("%s: want %q and not %q, got exit %d with\n%s", name, c.says, c.lacks, code, out)
		}
	}
}

// initAt runs `rota init` with a name server that is also the resolver, and returns the file, the messages and the exit code.
func initAt(t *testing.T, server string, args ...string) (file, said string, code int) {
	t.Helper()
	var out, errs bytes.Buffer
	a := &app{out: &out, err: &errs, getenv: func(string) string { return "" }, now: time.Now, once: probeByAddress}
	a.network.Addresses = doctorsMachine
	flags := []string{"init", "--resolver=" + server, "--server=" + server, "--check=tcp://{}:443", "--output=-"}
	code = a.main(t.Context(), append(flags, args...))
	return out.String(), errs.String(), code
}

const twoAddresses = "www 5 A 192.0.2.1\nwww 5 A 192.0.2.2\n"

func TestSecondaryThatForwardsUpdatesAndLacksTheKey(t *testing.T) {
	t.Parallel()
	port := peers.FreePort(t)
	primary := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{
		{Name: "example.org.", Text: twoAddresses, Notify: []string{net.JoinHostPort("127.0.0.1", strconv.Itoa(port))}},
	}})
	otherKey := peers.DefaultKey()
	otherKey.Name = "other"
	secondary := peers.Start(t, peers.BIND, peers.Config{
		Port: port, Keys: []peers.Key{otherKey}, Zones: []peers.Zone{{Name: "example.org.", Primary: primary.Addr(), Forwards: true}},
	})
	args := []string{"www.example.org", "--key=" + peers.KeyFile(t)}

	file, said, code := initAt(t, secondary.Addr(), args...)
	if code != 0 || !strings.Contains(file, "&plain_reads=true") || !strings.Contains(said, "needs plain_reads") {
		t.Fatalf("exit %d:\n%s%s", code, said, file)
	}
	for _, flags := range [][]string{nil, {"--write"}} {
		if findings, code := doctorAt(t, secondary, file, flags...); code != 0 {
			t.Errorf("doctor %v: exit %d, %v", flags, code, findings)
		}
	}

	namesCure := func(f firststeps.Finding) bool { return f.Fault && strings.Contains(f.Text, "plain_reads") }
	signed := strings.Replace(file, "&plain_reads=true", "", 1)
	if findings, _ := doctorAt(t, secondary, signed); !slices.ContainsFunc(findings, namesCure) {
		t.Errorf("with signed queries: %v", findings)
	}

	if file, said, code := initAt(t, primary.Addr(), args...); code != 0 || strings.Contains(said+file, "plain_reads") {
		t.Errorf("at the primary: exit %d:\n%s%s", code, said, file)
	}

	// Unsigned queries must not hide a key that the primary does not know either.
	primary.SetKeys(otherKey)
	if findings, _ := doctorAt(t, secondary, file); !firststeps.Faulty(findings) {
		t.Errorf("doctor with a wrong key: %v", findings)
	}
	if file, said, code := initAt(t, secondary.Addr(), args...); code == 0 || file != "" {
		t.Errorf("init with a wrong key: exit %d:\n%s%s", code, said, file)
	}
}

func TestInitWarnsIfItCannotReadTheZone(t *testing.T) {
	t.Parallel()
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.org.", Text: twoAddresses}}})
	onlyUpdates := peers.NewProxy(t, b.Addr())
	onlyUpdates.Set(func(p peers.Packet) [][]byte {
		if !p.Update() {
			return nil
		}
		return [][]byte{p.Wire}
	})
	file, said, code := initAt(t, b.Addr(), "www.example.org", "--key="+peers.KeyFile(t), "--server="+onlyUpdates.Addr())
	if code != 0 || file == "" || !strings.Contains(said, "cannot read the zone") {
		t.Errorf("exit %d:\n%s%s", code, said, file)
	}
}

func TestViewsChosenByKey(t *testing.T) {
	t.Parallel()
	b := peers.Start(t, peers.BIND, peers.Config{
		Zones:     []peers.Zone{{Name: "example.org.", Text: "www 3600 A 192.0.2.1\nwww 3600 A 192.0.2.2\n"}},
		OtherView: []peers.Zone{{Name: "example.org.", Text: "www 60 A 192.0.2.7\n"}},
	})
	args := []string{"www.example.org", "--key=" + peers.KeyFile(t)}
	if _, said, code := initAt(t, b.Addr(), args...); code != 0 || !strings.Contains(said, "has 192.0.2.1 and 192.0.2.2 for this name") {
		t.Errorf("with the addresses of the other view: exit %d:\n%s", code, said)
	}
	file, said, code := initAt(t, b.Addr(), append(args, "--endpoint=192.0.2.1,192.0.2.2")...)
	if code != 0 || strings.Contains(said, "views") || !strings.Contains(said, "the TTL from 1h") || strings.Contains(file, "plain_reads") {
		t.Errorf("with the addresses of the key's view: exit %d:\n%s%s", code, said, file)
	}
	namesCure := func(f firststeps.Finding) bool { return strings.Contains(f.Cure, witness.ViewCure) }
	if findings, _ := doctorAt(t, b, file, "--write"); !slices.ContainsFunc(findings, namesCure) {
		t.Errorf("doctor: %v", findings)
	}
}

// For Knot, the guide leaves the key to the steps that its first command prints.
func TestGuideFindsTheKeyThatInitMakesForKnot(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../docs/start/your-name-server.md")
	if err != nil {
		t.Fatal(err)
	}
	first := regexp.MustCompile(`(?m)^rota init (.*)$`).FindSubmatch(guide)
	later := regexp.MustCompile(`(?m)^\$ rota init .*--key (\S+)`).FindSubmatch(guide)
	if first == nil || later == nil {
		t.Fatal("the guide lacks one of the two commands")
	}
	key := filepath.Join(t.TempDir(), "tsig.key") // this machine may have the real file
	args := strings.Fields(strings.ReplaceAll(string(first[1]), string(later[1]), key))
	knot := peers.Start(t, peers.Knot, peers.Config{Zones: []peers.Zone{{Name: "example.org.", Text: twoAddresses}}})
	if _, said, _ := initAt(t, knot.Addr(), args...); !strings.Contains(said, "/etc/knot/rota.key "+key+"\n") {
		t.Errorf("the steps do not create %s:\n%s", later[1], said)
	}
}

func TestInitAdvisesNoCNAMEAtAnApex(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ records, redirect, ends string }{
		{"@ A 192.0.2.1\n", "example.org", "`rota init NAME --add`\n"},
		{"", "sub.example.org", "`rota init NAME --add`\n"},
		{"shop A 192.0.2.1\n", "", "--add`, or make it a CNAME of a service\n"},
		{"@ A 192.0.2.1\nshop A 192.0.2.1\n", "", "--add`; except for example.org, it can be a CNAME"},
	} {
		b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{
			{Name: "example.org.", Text: "www A 192.0.2.1\n" + c.records}, {Name: "sub.example.org.", Text: "@ A 192.0.2.1\n"},
		}})
		out, code := runWith(t, b, redirectingWWW(c.redirect),
			"init", "www.example.org", "--standby=192.0.2.2", "--key="+peers.KeyFile(t), "--server="+b.Addr(), "--output=-")
		if code != 0 || !strings.Contains(out, c.ends) {
			t.Errorf("%+v: exit %d\n%s", c, code, out)
		}
	}
}

func TestInitWithAKeyWritesNoFileForAnotherSetup(t *testing.T) {
	t.Parallel()
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.org.", Text: "www 0 A 192.0.2.1\n"}}})
	silent, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	_, port, _ := net.SplitHostPort(silent.LocalAddr().String())
	path := filepath.Join(t.TempDir(), "rota.yaml")
	out, code := runWith(t, b, redirectingWWW(""),
		"init", "www.example.org", "--key="+peers.KeyFile(t), "--server=localhost:"+port, "--output="+path)
	_, message, _ := strings.Cut(out, "no file was written")
	if _, err := os.Stat(path); code != exitcode.Failed || err == nil {
		t.Errorf("exit %d, want a failure and no file:\n%s", code, out)
	}
	for _, want := range []string{"127.0.0.1", "--server", "--resolver", "--delegate"} {
		if !strings.Contains(message, want) {
			t.Errorf("want %q in the error:\n%s", want, out)
		}
	}
}

func TestInitDoesNotAdviseTheTTLOfALocalEntry(t *testing.T) {
	t.Parallel()
	resolver := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{
		{Name: "example.org.", Text: "www 0 A 192.0.2.1\nnew 2 A 192.0.2.1\n"},
	}})
	primary := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.org.", Text: "www 30 A 192.0.2.1\n"}}})
	signed := " --key=" + peers.KeyFile(t) + " --server=" + primary.Addr()
	for args, want := range map[string]string{
		"www.example.org --delegate": "rota will set the TTL to 5s\n",
		"new.example.org" + signed:   "rota will set the TTL to 5s\n",
		"www.example.org" + signed:   "set ttl: 30\n",
	} {
		out, code := runWith(t, resolver, redirectingWWW(""), strings.Fields("init --output=- "+args)...)
		if code != 0 || !strings.Contains(out, want) {
			t.Errorf("%s: exit %d, want %q in\n%s", args, code, want, out)
		}
	}
}
