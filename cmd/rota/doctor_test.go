package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/firststeps"
	"github.com/rota-dns/rota/internal/node/direct"
	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// `rota doctor` finds a taken port, an open key file, and a key without rights, at a real BIND. It leaves the zones as they were.
func TestDoctor(t *testing.T) {
	t.Parallel()
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{
		{Name: "example.org.", Text: "www 3600 A 127.0.0.2\nlb NS ns.example.net.\nmoved NS gone\ngone A 127.0.0.77\nalias CNAME www\nsix AAAA 2001:db8::1\n"},
		{Name: "taken.test.", Text: "_rota TXT " + provider.Fence{Owner: "other", ID: "1", Epoch: 1}.RRset("taken.test.").Data[0] + "\n"},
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
		return fmt.Sprintf("api: {listen: \"\"}\nservices: {%s: {endpoints: [192.0.2.1, 192.0.2.2], check: 'http://{}/', publish: \"rfc2136://%s/%s?key=file:%s\"}}\n", name, b.Addr(), zone, key)
	}
	withRecords := strings.NewReplacer("endpoints:", "records: {https: {alpn: [h2]}, srv: {name: _sip._tcp, port: 5060}}, endpoints:").Replace
	registered := fmt.Sprintf(`api: {listen: ""}
keys: {rota: {file: %q}}
publish: {bind: {type: rfc2136, servers: %q, key: rota}}
discover: [{type: register, host_name: "{id}-{service}", service_name: "{service}.example.org", publish: bind}]
`, key, b.Addr())
	own := "api: {listen: \"\"}\ndns: {listen: \"127.0.0.1:0\", zones: {%s: {ns: [ns.example.net]}}}\nservices: {%[1]s: {endpoints: [192.0.2.1, 192.0.2.2], check: 'http://{}/'}}\n"
	zoneFile := filepath.Join(t.TempDir(), "zone")
	if err := os.WriteFile(zoneFile, []byte("ftp A 192.0.2.21\nns.example.net. A 192.0.2.53\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	withGlue := strings.Replace(fmt.Sprintf(own, "lb.example.org"), "{ns:", "{delegated: false, records: {file: "+zoneFile+"}, ns:", 1)
	for _, c := range []struct {
		config, flags string
		code          int
		want          string
	}{
		{withGlue, "", 0, "ns.example.net is outside the zone; rota skips 1 such record"},
		{published("www.example.org", "example.org", key), "", 0, "a real change was not tried"},
		{published("www.example.org", "example.org", key), "--write", 0, "no problems found"},
		{published("www.only.test", "only.test", key), "--write", 0, "no problems found"},
		{withRecords(published("www.example.org", "example.org", key)), "", 0, "no problems found"},
		{withRecords(published("www.only.test", "only.test", key)), "--write", exitcode.Found, "subdomain www.only.test. A AAAA SRV HTTPS TXT;"},
		{published("www.short.test", "short.test", key), "", exitcode.Found, "the key may not change _rota.short.test TXT: REFUSED"},
		{published("www.short.test", "short.test", key), "", exitcode.Found, "grant rota name _rota.short.test. TXT;"},
		{published("www.example.org", "example.org", key+".none"), "", exitcode.Failed, "/etc/bind/rota.key " + key + ".none"},
		{published("www.example.org", "example.org", key), "", 0, "www.example.org: rota will change the TTL from 1h to 30s"},
		{published("www.example.org", "example.org", key), "--strict", 0, "the DNS still has a TTL of 3600 seconds"},
		{published("www.example.org", "example.org", key+"&dry_run=true"), "", 0, "is a dry run"},
		{published("www.only.test", "only.test", key) + "ownership: {registry: txt}\n", "", exitcode.Found, "grant rota name _rota.aaaa-www.only.test. TXT;"},
		{published("new.example.org", "example.org", key), "", 0, "rota would set new.example.org A to 192.0.2.1 192.0.2.2"},
		{published("six.example.org", "example.org", key), "", 0, "2001:db8::1 gets no failover"},
		{published("alias.example.org", "example.org", key), "", exitcode.Found, "is a CNAME"},
		{published("www.taken.test", "taken.test", key), "", 0, "may not work: see the notes on zone taken.test"},
		{published("www.closed.test", "closed.test", key), "", exitcode.Found, "REFUSED"},
		{published("www.none.test", "none.test", key), "", exitcode.Found, "PROBLEM: publisher "},
		{published("www.example.org", "example.org", open), "", exitcode.Found, "chmod 600 " + open},
		{"api: {listen: \"" + taken.Addr().String() + "\"}\n", "", exitcode.Found, fmt.Sprintf("(process %d) has this port", os.Getpid())},
		{fmt.Sprintf(own, "lb.example.org"), "", 0, "rota listens only on loopback"},
		{fmt.Sprintf(own, "moved.example.org"), "--strict", exitcode.Found, "leads to gone.example.org 127.0.0.77:"},
		{fmt.Sprintf(own, "other.example.org"), "", exitcode.Found, "add `other.example.org. NS ns.example.net.` to the parent zone"},
		{"api: {listen: \"\"}\n", "", 0, "it publishes no name"},
		{registered, "", 0, "provider check bind --write"},
		{registered + "services: {www.none.test: {endpoints: [192.0.2.1], publish: bind}}\n", "", exitcode.Found, "PROBLEM: publisher bind"},
		{"nodes: 1\n", "", exitcode.Failed, "unknown key"},
	} {
		path := filepath.Join(t.TempDir(), "rota.yaml")
		if err := os.WriteFile(path, []byte(c.config+ownDataDir(t)), 0o600); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, now: time.Now, once: probeByAddress, network: networkWith(b)}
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

// The TTL of a name that Cloudflare proxies is always "Auto", so `rota doctor` announces no change for that name.
// Cloudflare also refuses a private address for it.
func TestDoctorKnowsAProxiedName(t *testing.T) {
	t.Parallel()
	cloudflare := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		result := `{"id": "0123", "name": "example.org", "status": "active"}`
		if strings.HasSuffix(r.URL.Path, "/dns_records") {
			result = `{"id": "1", "name": "proxied.example.org", "type": "A", "content": "192.0.2.1", "ttl": 1, "proxied": true},
				{"id": "2", "name": "plain.example.org", "type": "A", "content": "192.0.2.1", "ttl": 1}`
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"success": true, "result": [%s], "result_info": {"page": 1, "total_pages": 1}}`, result)
	}))
	defer cloudflare.Close()
	resolver := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.org."}}})
	const service = "{endpoints: [192.0.2.1, {address: 10.0.0.2, priority: 2}], check: 'http://{}/', publish: cf}"
	dir := t.TempDir()
	for name, text := range map[string]string{
		"token": "token-of-a-test",
		"rota.yaml": "api: {listen: ''}\n" + ownDataDir(t) +
			"publish: {cf: {type: cloudflare, url: '" + cloudflare.URL + "', token: {file: token}}}\n" +
			"services: {proxied.example.org: " + service + ", plain.example.org: " + service + "}\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var out bytes.Buffer
	a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, now: time.Now, once: probeByAddress, network: networkWith(resolver)}
	a.main(t.Context(), []string{"doctor", "--config=" + filepath.Join(dir, "rota.yaml"), "--resolver=" + resolver.Addr()})
	const note = "note: plain.example.org: rota will change the TTL"
	if !strings.Contains(out.String(), note) || strings.Count(out.String(), "change the TTL") != 1 {
		t.Errorf("want a note on the TTL only for plain.example.org:\n%s", &out)
	}
	const refusal = "PROBLEM: proxied.example.org: publisher cf would refuse the private address 10.0.0.2"
	if !strings.Contains(out.String(), refusal) || strings.Contains(out.String(), "note: zone example.org: the right to write") {
		t.Errorf("want a problem only for the standby of proxied.example.org, and no doubt about the untried write:\n%s", &out)
	}
}

// `rota doctor` cannot see, for example, that two servers share a power supply. Its help must say so.
func TestDoctorHelpPromisesNoFailover(t *testing.T) {
	t.Parallel()
	help := newDoctorCommand(&console{}, &globals{}, nil, doctorNetwork{}).Long
	if !strings.Contains(help, "does not prove that a failover will work") || strings.Contains(help, "failover would work") {
		t.Errorf("the help is:\n%s", help)
	}
}

// ownDataDir keeps `rota doctor` from asking a node that runs on this machine.
func ownDataDir(t *testing.T) string { return "node: {name: ams, data_dir: '" + t.TempDir() + "'}\n" }

// `rota doctor` finds no problem only if its calculation ends in a failover, and fails only if there could never be one.
func TestDoctorTriesAFailover(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	const fine, doubt, fault = "no problems found", "a failover may not work", "PROBLEM: a.test"
	for _, c := range []struct{ endpoints, keys, ends, says string }{
		{"@1, @2", "", fine, ""},
		{"{address: @1, site: ams}, {address: @2, site: fra}", "", fine, "not tried: sites"},
		{"@1, {address: @2, priority: 2}", "policy: {failback: manual}", fine, ""},
		{"@1, @2", "policy: {answers: 1, slow_start: 5m}", fine, ""},
		{"@1, {address: @10, priority: 3, checks: []}", "", fine, ""},
		{"@1", "safety: {on_all_down: fallback, fallback: {cname: b.example}}", fine, ""},
		{"@1, @2, @3, @10", "", fine, "at 192.0.2.10, the check http://{}/ is down: refused"},
		{"@1, @10, @11", "policy: {expect_up: 1}", fine, "not tried: a.test: with expect_up"},
		{"@1, {address: @10, priority: 2}", "", doubt, "too few endpoints are up"},
		{"@1", "", fine, "no name has a second endpoint"},
		{"@10", "", doubt, "is down: refused"},
		{"@1, @2, '2001:db8::1'", "", fine, ""},
		{"@1, @2, '2001:db8::1'", "safety: {on_all_down: keep}", doubt, "would not leave 2001:db8::1"},
		{"@1, {address: @2, checks: []}", "", doubt, "no required check would fail if 192.0.2.2"},
		{"{address: @1, checks: []}, {address: @2, checks: []}", "", doubt, "no required check"},
		{"@1, {address: @2, check: {type: agent}}", "", fine, "reports by itself"},
		{"@30, @31", "", doubt, "has no route to 192.0.2.30 and 192.0.2.31"},
		{"@30", "", doubt, "could not be tried: no route"},
		{"@1, {address: @30, priority: 2}", "", doubt, "has no route to 192.0.2.30"},
		{"@80, @81", "", fine, "not tried: a.test: at 192.0.2.80 and 192.0.2.81, the check"},
		{"@40, @41", "", doubt, "only the redirect"},
		{"@10, @11", "disabled: true", doubt, "disabled"},
		{"@10, @50", "", doubt, "no endpoint passes"},
		{"@60, @61", "", fault, "no endpoint passes"},
		{"@10, @60", "", doubt, "no endpoint passes"},
		{"@10, @11", "", doubt, "no endpoint passes"},
		{"@20, @21, {address: @1, priority: 3, checks: []}", "", fault, "verify: none"},
		{"@1, {address: @20, priority: 2}", "", fault, "the certificate of 192.0.2.20 is self-signed"},
		{"@1, @2", "safety: {min_published: 2}", fault, "even if all other"},
		{"{address: @1, monitor: @3}, {address: @2, monitor: @3}", "", fault, "even if all other"},
	} {
		path := filepath.Join(t.TempDir(), "rota.yaml")
		text := "api: {listen: ''}\ndns: {listen: '127.0.0.1:0', zones: {test: {ns: [ns.example], delegated: false}}}\n" +
			"services: {a.test: {check: 'http://{}/', endpoints: [" + strings.ReplaceAll(c.endpoints, "@", "192.0.2.") + "], " + c.keys + "}}\n" + ownDataDir(t)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, now: time.Now, once: probeByAddress, network: doctorNetwork{Addresses: doctorsMachine}}
		code := a.main(t.Context(), []string{"doctor", "--config=" + path, "--resolver=127.0.0.1:1"}) // it is not asked
		if (code == exitcode.Found) != (c.ends == fault) || !strings.Contains(out.String(), c.ends) || !strings.Contains(out.String(), c.says) {
			t.Errorf("%+v: exit %d\n%s", c, code, out.String())
		}
	}
}

// doctor lets only single machines fail. If there are sites, it says so once.
func TestDoctorHasNotTriedTheLossOfASite(t *testing.T) {
	t.Parallel()
	for endpoints, want := range map[string]int{
		"[192.0.2.1, 192.0.2.2]": 0,
		"[{address: 192.0.2.1, site: ams}, {address: 192.0.2.2, site: fra}]": 1,
	} {
		path := filepath.Join(t.TempDir(), "rota.yaml")
		service := "{check: 'http://{}/', endpoints: " + endpoints + "}"
		text := "api: {listen: ''}\ndns: {listen: '127.0.0.1:0', zones: {test: {ns: [ns.example], delegated: false}}}\n" +
			"services: {a.test: " + service + ", b.test: " + service + "}\n" + ownDataDir(t)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		a := &app{
			out: &out, err: &out, getenv: func(string) string { return "" }, now: time.Now,
			once: probeByAddress, network: doctorNetwork{Addresses: doctorsMachine},
		}
		a.main(t.Context(), []string{"doctor", "--config=" + path, "--resolver=127.0.0.1:1"}) // it is not asked
		said := strings.Count(out.String(), "not tried: sites: ")
		namesCommand := strings.Count(out.String(), " test --nodes ")
		if said != want || namesCommand != want {
			t.Errorf("%s: want %d findings about sites in\n%s", endpoints, want, &out)
		}
	}
}

// doctorWith runs `rota doctor` for the text of a configuration.
func doctorWith(t *testing.T, b *peers.NameServer, once onceFunc, text string, flags ...string) (string, int) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "rota.yaml")
	if err := os.WriteFile(path, []byte("api: {listen: ''}\n"+ownDataDir(t)+text), 0o600); err != nil {
		t.Fatal(err)
	}
	return runWith(t, b, once, append([]string{"doctor", "--config=" + path}, flags...)...)
}

// A real BIND grants a part of what a failover changes. Each gap is named, and a grant that is just enough passes.
func TestDoctorTriesTheWholeUpdate(t *testing.T) {
	t.Parallel()
	const (
		ipv4     = "endpoints: [192.0.2.1, 192.0.2.2]"
		ipv6     = "endpoints: ['2001:db8::1', '2001:db8::2']"
		both     = "endpoints: [192.0.2.1, 192.0.2.2, '2001:db8::1', '2001:db8::2']"
		fallback = ipv4 + ", safety: {on_all_down: fallback, fallback: {cname: sorry.example.net}}"
		registry = "ownership: {registry: txt}\n"
		onlyA    = "name www.ZONE. A"
	)
	cases := []struct {
		service, more, publisher string
		names                    int // further services before www
		grants                   []string
		refused                  string
	}{
		{service: ipv4, grants: []string{onlyA}},
		{service: ipv6, grants: []string{"name www.ZONE. AAAA"}},
		{service: both, grants: []string{onlyA}, refused: "grant KEY name www.ZONE. AAAA;"},
		{service: fallback, grants: []string{onlyA}, refused: "may not change www.ZONE CNAME"},
		{service: fallback, grants: []string{onlyA + " CNAME"}},
		{service: ipv4 + ", records: {https: {alpn: [h2]}}", grants: []string{onlyA}, refused: "may not change www.ZONE HTTPS"},
		{service: ipv4, more: registry, grants: []string{onlyA, "name _rota.a-www.ZONE. TXT"}},
		{service: both, more: registry, grants: []string{onlyA + " AAAA", "name _rota.a-www.ZONE. TXT"}, refused: "_rota.aaaa-www.ZONE TXT"},
		{service: ipv4, names: 250, grants: []string{"subdomain many.ZONE. A"}, refused: "may not change www.ZONE A"},
		{service: ipv4, names: 250, grants: []string{"subdomain many.ZONE. A", onlyA}},
		// nsupdate cannot ask for a right, so --write has to find these gaps.
		{service: both, publisher: "nsupdate", grants: []string{onlyA}, refused: "www.ZONE AAAA"},
		{service: both, publisher: "nsupdate", grants: []string{onlyA + " AAAA"}},
		{service: both, publisher: "nsupdate", grants: []string{"zonesub A TXT"}, refused: `step "add IPv6"`},
		{service: both, publisher: "nsupdate", grants: []string{"zonesub A AAAA TXT"}},
	}
	zoneOf := func(i int) string { return fmt.Sprintf("z%d.test", i) }
	var zones []peers.Zone
	for i, c := range cases {
		z := peers.Zone{Name: zoneOf(i) + "."}
		if c.publisher != "" {
			z.Text = "www 30 A 192.0.2.1\nwww 30 AAAA 2001:db8::1\n"
		}
		for _, grant := range append(c.grants, "name _rota.ZONE. TXT") {
			z.Grants = append(z.Grants, strings.ReplaceAll(grant, "ZONE", zoneOf(i)))
		}
		zones = append(zones, z)
	}
	b := peers.Start(t, peers.BIND, peers.Config{Zones: zones})
	key := peers.KeyFile(t)
	for i, c := range cases {
		publisher := "type: rfc2136"
		if c.publisher != "" {
			program, err := exec.LookPath(c.publisher)
			if err != nil {
				t.Fatal(err)
			}
			publisher = "type: nsupdate, command: " + program
		}
		text := fmt.Sprintf("keys: {rota: {file: '%s'}}\npublish: {bind: {%s, servers: ['%s'], key: rota, proof: off}}\n", key, publisher, b.Addr())
		const common = "check: 'tcp://{}:1', publish: bind, "
		text += c.more + "services:\n  www.ZONE: {" + common + c.service + "}\n"
		for n := range c.names {
			text += fmt.Sprintf("  n%d.many.ZONE: {%s}\n", n, common+ipv4)
		}
		inZone := strings.NewReplacer("ZONE", zoneOf(i)).Replace
		records := func() []string {
			return slices.DeleteFunc(b.Dump(zones[i].Name), func(line string) bool { return strings.Contains(line, "SOA") })
		}
		before := records()
		out, code := doctorWith(t, b, alwaysUp, inZone(text), "--write")
		if (code == exitcode.Found) != (c.refused != "") || code == exitcode.Failed || !strings.Contains(out, inZone(c.refused)) {
			t.Errorf("%+v: exit %d with\n%s", c, code, out)
		}
		if after := records(); !slices.Equal(after, before) {
			t.Errorf("%+v: the zone had %q, and has %q", c, before, after)
		}
	}

	for endpoints, want := range map[string]int{"192.0.2.1,192.0.2.2": 0, "192.0.2.1,2001:db8::1": exitcode.Failed} {
		out, code := runWith(t, b, alwaysUp, "init", "www.z0.test", "--endpoint="+endpoints, "--key="+key, "--server="+b.Addr(), "--output=-")
		if code != want || strings.Contains(out, "may not change www.z0.test AAAA") != (want != 0) {
			t.Errorf("rota init with %s: exit %d with\n%s", endpoints, code, out)
		}
	}
}

// `rota doctor` names a record that points to an endpoint and has no failover. That is no problem of the services.
func TestDoctorNamesOtherRecords(t *testing.T) {
	t.Parallel()
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{
		{Name: "example.org.", Text: "www A 192.0.2.1\nshop A 192.0.2.1\nblog CNAME www\n"},
	}})
	const service = "api: {listen: \"\"}\nservices:\n  www.example.org:\n    endpoints: [192.0.2.1, 192.0.2.2]\n" +
		"    check: http://{}/\n    publish: rfc2136://%s/example.org?key=file:%s\n"
	path := filepath.Join(t.TempDir(), "rota.yaml")
	if err := os.WriteFile(path, fmt.Appendf(nil, service, b.Addr(), peers.KeyFile(t)), 0o600); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, now: time.Now, once: probeByAddress}
	code := a.main(t.Context(), []string{"doctor", "--config=" + path, "--resolver=" + b.Addr()})
	const want = "note: zone example.org: other records also point to 192.0.2.1, and have no failover: shop.example.org;"
	if code != 0 || !strings.Contains(out.String(), want) {
		t.Errorf("exit %d, want 0 and %q in\n%s", code, want, &out)
	}
}

// The status of a real probe reaches `rota doctor` and `rota init`. A 404 means that the check is wrong, whereas a 502
// may end when the application is started.
func TestHTTPStatusReachesTheCommands(t *testing.T) {
	t.Parallel()
	for httpStatus, want := range map[int]int{http.StatusNotFound: exitcode.Found, http.StatusBadGateway: exitcode.OK} {
		web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(httpStatus) }))
		t.Cleanup(web.Close)
		at := netip.MustParseAddrPort(web.Listener.Addr().String())
		check := fmt.Sprintf("http://{}:%d/", at.Port())
		once := func(ctx context.Context, cfg *config.Config, target rota.Target) status.Probe {
			if target.Check.Port != at.Port() { // the comparison also asks ports 80 and 443, which are not this test's
				return status.Probe{Observation: rota.Observation{Status: rota.Down, Class: rota.ClassRefused, Reason: "connect: refused"}}
			}
			target.Address = at.Addr() // one server stands for all endpoints
			return direct.ProbeOnce(ctx, cfg, target)
		}

		j := judges{t: t, path: filepath.Join(t.TempDir(), "rota.yaml")}
		j.write("api: {listen: ''}\n" + ownDataDir(t) +
			"dns: {listen: '127.0.0.1:0', zones: {test: {ns: [ns.example], delegated: false}}}\n" +
			"services: {a.test: {endpoints: [192.0.2.1, 192.0.2.2], check: '" + check + "'}}\n")
		var out bytes.Buffer
		a := &app{out: &out, err: &out, getenv: func(string) string { return "" }, now: time.Now, once: once}
		a.network = doctorNetwork{Addresses: doctorsMachine}
		args := []string{"doctor", "--config=" + j.path, "--resolver=" + at.String()} // the resolver is not asked
		if code := a.main(t.Context(), args); code != want {
			t.Errorf("status %d: exit %d, want %d\n%s", httpStatus, code, want, &out)
		}

		service := firststeps.Service{Name: "a.test.", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}}
		trial, err := direct.TryCheck(t.Context(), service, check, t.TempDir(), once)
		if err != nil || trial.Answers[0].HTTPStatus != httpStatus {
			t.Errorf("status %d: the trial of rota init is %+v, %v", httpStatus, trial, err)
		}
	}
}

// redirectingWWW replaces servers that redirect www.example.org to a host name, or to none if that is empty.
func redirectingWWW(to string) onceFunc {
	return func(_ context.Context, _ *config.Config, t rota.Target) status.Probe {
		p := status.Probe{Observation: rota.Observation{Status: rota.Up}}
		if t.Check.Host == "www.example.org" && to != "" {
			p.Received = "HTTP/1.1 301 Moved Permanently\r\nLocation: https://" + to + "/\r\n"
		}
		return p
	}
}

func TestDoctorDoubtsARedirectToANameWithoutFailover(t *testing.T) {
	t.Parallel()
	const records = "@ A 192.0.2.1\nwww 30 A 192.0.2.1\napi 30 A 192.0.2.1\nshop A 192.0.2.1\nalias CNAME www\n" +
		"step CNAME shop\nfar A 192.0.2.9\n"
	zones := []peers.Zone{{Name: "example.org.", Text: records}, {Name: "other.org.", Text: "@ A 192.0.2.1\n"}}
	b := peers.Start(t, peers.BIND, peers.Config{Zones: zones})
	for _, c := range []struct {
		host, redirect, keys  string
		isDoubt, advisesCNAME bool
	}{
		{host: "example.org", redirect: "example.org", isDoubt: true},
		{host: "other.org", redirect: "other.org"}, // it may be an ALIAS record
		{host: "shop.example.org", redirect: "shop.example.org", isDoubt: true, advisesCNAME: true},
		{host: "step.example.org", redirect: "step.example.org", isDoubt: true, advisesCNAME: true},
		{host: "example.org", redirect: "example.org", keys: "accept_risks: [write]"},
		{host: "example.org"},
		{host: "example.org", redirect: "login.example.org"},
		{host: "far.example.org", redirect: "far.example.org", advisesCNAME: true},
		{host: "alias.example.org", redirect: "alias.example.org"},
		{host: "api.example.org", redirect: "api.example.org"},
	} {
		text := twoNames(t, b, "example.org", "192.0.2.1", "192.0.2.2", c.keys)
		text = strings.ReplaceAll(text, "'https://{}/'", "{type: https, host: "+c.host+"}")
		out, code := doctorWith(t, b, redirectingWWW(c.redirect), text, "--strict")
		isDoubt := code == exitcode.Found && strings.Contains(out, "`rota init "+c.host+" --add` and the same servers")
		if isDoubt != c.isDoubt || (code != 0) != c.isDoubt || strings.Contains(out, c.host+". CNAME") != c.advisesCNAME {
			t.Errorf("%+v: exit %d\n%s", c, code, out)
		}
	}
}

// A provider may answer for an apex with the addresses of a service, although the zone has no address there.
func TestDoctorTrustsThePublisherAboutARedirectTarget(t *testing.T) {
	t.Parallel()
	const records = "www 30 A 192.0.2.1\napi 30 A 192.0.2.1\n"
	primary := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.org.", Text: records}}})
	public := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.org.", Text: records + "@ A 192.0.2.1\n"}}})
	text := twoNames(t, primary, "example.org", "192.0.2.1", "192.0.2.2", "")
	text = strings.ReplaceAll(text, "'https://{}/'", "{type: https, host: example.org}")
	if out, code := doctorWith(t, public, redirectingWWW("example.org"), text, "--strict"); code != 0 {
		t.Errorf("exit %d\n%s", code, out)
	}
}

func TestDoctorSparesRedirectsThatHarmNoFailover(t *testing.T) {
	t.Parallel()
	const records = "www 30 A 192.0.2.1\n* 30 A 192.0.2.1\n"
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.org.", Text: records}}})
	for name, text := range map[string]string{
		"a wildcard service": strings.Replace(twoNames(t, b, "example.org", "192.0.2.1", "192.0.2.2", ""), "api.example.org", "'*.example.org'", 1),
		"a single server":    strings.ReplaceAll(twoNames(t, b, "example.org", "192.0.2.1", "'2001:db8::1'", ""), ", priority: 2", ""),
	} {
		text = strings.ReplaceAll(text, "'https://{}/'", "{type: https, host: shop.example.org}")
		if out, code := doctorWith(t, b, redirectingWWW("shop.example.org"), text, "--strict"); code != 0 {
			t.Errorf("%s: exit %d\n%s", name, code, out)
		}
	}
}

// doctorAt runs `rota doctor --strict`. public is both the resolver and the server to which the delegations lead.
func doctorAt(t *testing.T, public *peers.NameServer, text string, flags ...string) (findings []firststeps.Finding, code int) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "rota.yaml")
	if err := os.WriteFile(path, []byte("api: {listen: ''}\n"+ownDataDir(t)+text), 0o600); err != nil {
		t.Fatal(err)
	}
	var out, errs bytes.Buffer
	a := &app{out: &out, err: &errs, getenv: func(string) string { return "" }, now: time.Now, network: networkWith(public)}
	a.once = func(ctx context.Context, cfg *config.Config, target rota.Target) status.Probe {
		if strings.HasPrefix(target.Address.String(), "192.0.2.") {
			return probeByAddress(ctx, cfg, target)
		}
		return status.Probe{Observation: rota.Observation{Status: rota.Up}}
	}
	args := []string{"doctor", "--strict", "-o", "json", "--config=" + path, "--resolver=" + public.Addr()}
	code = a.main(t.Context(), append(args, flags...))
	if err := json.Unmarshal(out.Bytes(), &findings); err != nil {
		t.Fatalf("%v in\n%s%s", err, &out, &errs)
	}
	return findings, code
}

// failingCauses lists the causes of the faults and doubts. A fault has an exclamation mark. A doubt about a condition
// that was not tried has a question mark, and no test expects such a doubt.
func failingCauses(findings []firststeps.Finding) string {
	var out []string
	for _, f := range findings {
		if f.Fault {
			out = append(out, string(f.Cause)+"!")
		} else if f.Doubt && f.NotTried {
			out = append(out, "?"+string(f.Condition))
		} else if f.Doubt {
			out = append(out, string(f.Cause))
		}
	}
	slices.Sort(out)
	return strings.Join(out, " ")
}

// twoNames returns a configuration with two names, which share the findings about their zone.
func twoNames(t *testing.T, primary *peers.NameServer, zone, main, standby, keys string) string {
	service := fmt.Sprintf("{endpoints: [%s, {address: %s, priority: 2}], check: 'https://{}/', publish: bind, %s}", main, standby, keys)
	return fmt.Sprintf("keys: {rota: {file: '%s'}}\n", peers.KeyFile(t)) +
		fmt.Sprintf("publish: {bind: {type: rfc2136, servers: ['%s'], key: rota, proof: {within: 1s}}}\n", primary.Addr()) +
		fmt.Sprintf("services: {www.%s: %s, api.%[1]s: %[2]s}\n", zone, service)
}

func fenceLine(seq uint64) string {
	return "_rota 60 TXT " + provider.Fence{Owner: "ams", Epoch: 1, Seq: seq, By: "1"}.RRset("").Data[0] + "\n"
}

// Each link of a failover is broken once, with real name servers. Its cause is the only finding.
func TestDoctorNamesTheBrokenLink(t *testing.T) {
	t.Parallel()
	const records = "www 30 A 192.0.2.1\napi 30 A 192.0.2.1\n"
	primary := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{
		{Name: "moved.org.", Text: records + fenceLine(2)},
		{Name: "stuck.org.", Text: records},
		{Name: "untried.org.", Text: records},
		{Name: "local.test.", Text: records},
		{Name: "copied.org.", Text: records + fenceLine(1)},
	}})
	public := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{
		{Name: "example.org.", Text: records},
		{Name: "closed.org.", Text: records, Closed: true},
		{Name: "moved.org.", Text: records + fenceLine(1)}, // all else was copied, even the SOA record
		{Name: "stuck.org.", Text: records},
		{Name: "untried.org.", Text: records},
		{Name: "copied.org.", Primary: primary.Addr()},
	}})
	for deadline := time.Now().Add(time.Minute); len(public.Lookup("www.copied.org.", dns.TypeA)) == 0; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the secondary has not transferred the zone")
		}
	}
	const main, standby = "192.0.2.1", "192.0.2.2"
	usual := func(main, standby, keys string) string {
		return twoNames(t, public, "example.org", main, standby, keys)
	}
	withoutProof := strings.Replace(twoNames(t, primary, "untried.org", main, standby, ""), "{within: 1s}", "off", 1)
	type testCase struct{ config, flags, want string }
	cases := map[string]testCase{
		"nothing":                         {usual(main, standby, ""), "--write", ""},
		"a secondary in step":             {twoNames(t, primary, "copied.org", main, standby, "") + "ownership: {owner: ams}\n", "", ""},
		"a server not tried":              {twoNames(t, primary, "untried.org", main, standby, ""), "", ""},
		"a slow check":                    {usual(main, standby, "interval: 10m"), "", "slow_check"},
		"a resolver that does not answer": {withoutProof, "--resolver=127.0.0.1:1", ""},
		"a resolver without the zone":     {strings.ReplaceAll(withoutProof, "untried.org", "local.test"), "", ""},
		"only a redirect":                 {usual("192.0.2.40", "192.0.2.41", ""), "", "only_redirect"},
		"the certificate":                 {usual(main, "192.0.2.70", ""), "", "certificate_ends"},
		"the uplink":                      {usual(main, standby, "") + "vantage: {uplink: {checks: ['tcp://192.0.2.10:443']}}\n", "", "uplink_never_up"},
		"a refused key":                   {twoNames(t, public, "closed.org", main, standby, ""), "", "cannot_write!"},
		"a moved domain":                  {twoNames(t, primary, "moved.org", main, standby, "") + "ownership: {owner: ams}\n", "", "not_delegated!"},
		"a stuck secondary":               {twoNames(t, primary, "stuck.org", main, standby, ""), "--write", "secondary_behind"},
		"a long TTL":                      {usual(main, standby, "ttl: 1d"), "", "long_ttl"},
		"a TTL that is chosen":            {usual(main, standby, "ttl: 1d, accept_risks: [ttl]"), "", ""},
		"all on the standby":              {usual(main, doctorsMachine[0].String(), ""), "", ""},
		// The name server listens on loopback, so it fails together with the only node.
		"all on the main server": {usual(doctorsMachine[0].String(), standby, ""), "", "node_on_endpoint primary_on_endpoint servers_on_endpoint"},
	}
	for name, c := range cases {
		findings, code := doctorAt(t, public, c.config, strings.Fields(c.flags)...)
		if got := failingCauses(findings); got != c.want || (code == exitcode.Found) != (c.want != "") {
			t.Errorf("%s: exit %d with the causes %q, want %q:\n%v", name, code, got, c.want, findings)
		}
	}
}

// With a key for only rota's names, --write makes a real change, and leaves the zone as it was.
func TestDoctorWritesWithANarrowKey(t *testing.T) {
	t.Parallel()
	for _, kind := range []peers.Kind{peers.BIND, peers.Knot} {
		t.Run(string(kind), func(t *testing.T) { writeWithANarrowKey(t, kind) })
	}
}

func writeWithANarrowKey(t *testing.T, kind peers.Kind) {
	texts := map[string]string{"owned.org.": "www 30 A 192.0.2.1\n" + fenceLine(1), "new.org.": "www 3600 A 192.0.2.1\n", "empty.org.": ""}
	var zones []peers.Zone
	for zone, text := range texts {
		zones = append(zones, peers.Zone{Name: zone, Text: text, Only: []string{"www." + zone, "api." + zone, "_rota." + zone}})
	}
	b := peers.Start(t, kind, peers.Config{Zones: zones})
	withoutSOA := func(zone string) []string {
		return slices.DeleteFunc(b.Dump(zone), func(record string) bool { return strings.Contains(record, "SOA") })
	}
	for zone := range texts {
		before, serial := withoutSOA(zone), b.Serial(zone)
		text := twoNames(t, b, strings.TrimSuffix(zone, "."), "192.0.2.1", "192.0.2.2", "") + "ownership: {owner: ams}\n"
		findings, code := doctorAt(t, b, text, "--write")
		isAboutWriting := func(f firststeps.Finding) bool { return f.Condition == rota.ConditionWrite }
		if code != 0 || slices.ContainsFunc(findings, isAboutWriting) {
			t.Errorf("%s: exit %d, %v", zone, code, findings)
		}
		if after := withoutSOA(zone); !slices.Equal(before, after) || b.Serial(zone) != serial+2 {
			t.Errorf("%s: the serial went from %d to %d, and the records from %q to %q", zone, serial, b.Serial(zone), before, after)
		}
	}
}

// A name with one endpoint has no failover to judge, but a key that may not write it remains a problem.
func TestDoctorReportsTheKeyOfASingleEndpoint(t *testing.T) {
	t.Parallel()
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.org.", Closed: true}}})
	text := fmt.Sprintf("services: {www.example.org: {endpoints: [192.0.2.1], publish: 'rfc2136://%s/example.org?key=file:%s'}}\n", b.Addr(), peers.KeyFile(t))
	if findings, _ := doctorAt(t, b, text); failingCauses(findings) != string(readiness.CannotWrite)+"!" {
		t.Errorf("%v", findings)
	}
}

// The zone's list gives the other names of a service, and shows that the DNS would refuse a fallback.
func TestDoctorUsesTheRecordsOfTheZone(t *testing.T) {
	t.Parallel()
	const records = "www 30 A 192.0.2.1\nwww TXT beside\nshop CNAME www\n"
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.org.", Text: records}}})
	lacksShop := func(_ context.Context, _ *config.Config, target rota.Target) status.Probe {
		p := status.Probe{Observation: rota.Observation{Status: rota.Up}, Received: "HTTP/1.1 200 OK"}
		if target.Address.String() == "192.0.2.2" && target.Check.Host == "shop.example.org" {
			p.Received = "HTTP/1.1 404 Not Found"
		}
		return p
	}
	text := twoNames(t, b, "example.org", "192.0.2.1", "192.0.2.2", "safety: {on_all_down: fallback, fallback: {cname: b.example}}")
	var out string
	var code int
	testhelp.Until(t, "the refusal of the fallback is found", func() bool { // that search gives up after a second
		out, code = doctorWith(t, b, lacksShop, strings.ReplaceAll(text, "https:", "http:"), "--strict")
		return strings.Contains(out, "would be refused: www.example.org")
	})
	const want = "shop.example.org: for / on port 80, 192.0.2.2 answers with status 404"
	if code != exitcode.Found || !strings.Contains(out, want) || strings.Contains(out, "refused: api") {
		t.Errorf("want %q, got exit %d with\n%s", want, code, out)
	}
}

// What this machine cannot see of the clients' way to a service is listed, and is no doubt.
func TestDoctorListsGapsInTheWayOfClients(t *testing.T) {
	t.Parallel()
	const records = "www 30 A 192.0.2.1\napi 30 A 192.0.2.1\nshop CNAME step\nstep CNAME www\nforgotten A 192.0.2.1\n"
	b := peers.Start(t, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: "example.org.", Text: records}}})
	for host, lacksAlias := range map[string]bool{"api": false, "shop": false, "forgotten": true, "absent": true} {
		text := twoNames(t, b, "example.org", "192.0.2.1", "192.0.2.2", "")
		text = strings.ReplaceAll(text, "'https://{}/'", "{type: https, host: "+host+".example.org}")
		findings, code := doctorAt(t, b, text, "--write")
		lists := func(words string) bool {
			return slices.ContainsFunc(findings, func(f firststeps.Finding) bool { return f.NotTried && strings.Contains(f.Text, words) })
		}
		if code != 0 || lists("no CNAME record") != lacksAlias || !lists("only the view that this machine gets") {
			t.Errorf("%s: exit %d, %v", host, code, findings)
		}
		cure := "if clients use that name, they need `" + host + ".example.org. CNAME api.example.org.` to follow a failover; " +
			"do not add that record if the name must always lead to one particular server"
		if slices.ContainsFunc(findings, func(f firststeps.Finding) bool { return f.Cure == cure }) != lacksAlias {
			t.Errorf("%s: %v, want the cure %q only without an alias", host, findings, cure)
		}
	}
}
