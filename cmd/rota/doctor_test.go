package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// `rota doctor` finds a taken port, an open key file, and a key without rights, at a real BIND. It leaves the zones as they were.
func TestDoctor(t *testing.T) {
	t.Parallel()
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{
		{Name: "example.org.", Text: "www 3600 A 127.0.0.2\nlb NS ns.example.net.\nmoved NS gone\ngone A 127.0.0.77\n"},
		{Name: "only.test.", Text: "www A 127.0.0.2\n", Only: []string{"www.only.test.", "_rota.only.test."}},
		{Name: "short.test.", Text: "www A 127.0.0.2\n", Only: []string{"www.short.test."}},
		{Name: "closed.test.", Text: "www A 127.0.0.2\n", Closed: true},
	}})
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	key, open := peers.KeyFile(t), peers.KeyFile(t)
	if err := os.Chmod(open, 0o644); err != nil {
		t.Fatal(err)
	}
	published := func(name, zone, key string) string {
		return fmt.Sprintf("api: {listen: \"\"}\nservices: {%s: {endpoints: [192.0.2.1], publish: \"rfc2136://%s/%s?key=file:%s\"}}\n", name, b.Addr(), zone, key)
	}
	withRecords := strings.NewReplacer("endpoints:", "records: {https: {alpn: [h2]}, srv: {name: _sip._tcp, port: 5060}}, endpoints:").Replace
	own := "api: {listen: \"\"}\ndns: {listen: \"127.0.0.1:0\", zones: {%s: {ns: [ns.example.net]}}}\nservices: {%[1]s: {endpoints: [192.0.2.1]}}\n"
	for _, c := range []struct {
		config, flags string
		code          int
		want          string
	}{
		{published("www.example.org", "example.org", key), "", 0, "a real change was not tried"},
		{published("www.example.org", "example.org", key), "--write", 0, "no problems found"},
		{published("www.only.test", "only.test", key), "--write", 0, "the key may change what rota needs, but not doctor-"},
		{withRecords(published("www.example.org", "example.org", key)), "", 0, "no problems found"},
		{withRecords(published("www.only.test", "only.test", key)), "--write", exitcode.Found, "subdomain www.only.test. A AAAA SRV HTTPS TXT;"},
		{published("www.short.test", "short.test", key), "", exitcode.Found, "the key may not change _rota.short.test TXT: REFUSED"},
		{published("www.short.test", "short.test", key), "", exitcode.Found, "grant rota name _rota.short.test. TXT;"},
		{published("www.example.org", "example.org", key+".none"), "", exitcode.Failed, "/etc/bind/rota.key " + key + ".none"},
		{published("www.example.org", "example.org", key), "", 0, "www.example.org: rota will change the TTL from 1h to 30s"},
		{published("www.example.org", "example.org", key+"&dry_run=true"), "", 0, "this is a dry run"},
		{published("www.only.test", "only.test", key) + "ownership: {registry: txt}\n", "", exitcode.Found, "grant rota name _rota.aaaa-www.only.test. TXT;"},
		{published("www.closed.test", "closed.test", key), "", exitcode.Found, "REFUSED"},
		{published("www.none.test", "none.test", key), "", exitcode.Found, "PROBLEM: publisher "},
		{published("www.example.org", "example.org", open), "", exitcode.Found, "chmod 600 " + open},
		{"api: {listen: \"" + taken.Addr().String() + "\"}\n", "", exitcode.Found, fmt.Sprintf("(process %d) has this port", os.Getpid())},
		{fmt.Sprintf(own, "lb.example.org"), "", 0, "no problems found"},
		{fmt.Sprintf(own, "moved.example.org"), "", 0, "do not answer from this machine: gone.example.org 127.0.0.77:53 ("},
		{fmt.Sprintf(own, "other.example.org"), "", exitcode.Found, "add `other.example.org. NS ns.example.net.` to the zone above"},
		{"api: {listen: \"\"}\n", "", 0, "it publishes no name"},
		{"nodes: 1\n", "", exitcode.Failed, "unknown key"},
	} {
		path := filepath.Join(t.TempDir(), "rota.yaml")
		if err := os.WriteFile(path, []byte(c.config), 0o600); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, now: time.Now}
		args := append([]string{"doctor", "--config=" + path, "--resolver=" + b.Addr()}, strings.Fields(c.flags)...)
		if code := a.main(t.Context(), args); code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("with\n%s%s: exit %d, want %d and %q in\n%s", c.config, c.flags, code, c.code, c.want, out.String())
		}
		if c.code == exitcode.Failed {
			continue
		}
		out.Reset()
		a.main(t.Context(), append(args, "-o", "json"))
		var findings []firststeps.Finding
		if err := json.Unmarshal(out.Bytes(), &findings); err != nil {
			t.Errorf("-o json: %v in\n%s", err, out.String())
		}
	}
	if left := strings.Join(b.Dump("example.org."), "\n"); strings.Contains(left, "doctor") {
		t.Errorf("a record is left:\n%s", left)
	}
}
