package firststeps

import (
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

func addresses(texts ...string) []netip.Addr {
	var out []netip.Addr
	for _, s := range texts {
		out = append(out, netip.MustParseAddr(s))
	}
	return out
}

func TestConfiguration(t *testing.T) {
	www := Service{
		Name: "www.example.org.", Addresses: addresses("192.0.2.10", "2001:db8::10"), Check: "https://{}/", Zone: "example.org.",
		Server: "ns1.example.org", Key: "file:/etc/my keys/a&b.key",
	}
	own := Service{Name: "api.example.net.", Addresses: addresses("192.0.2.20"), Check: "tcp://{}:443", Zone: "example.net."}
	for _, c := range []struct {
		services []Service
		want     string // without comments
	}{
		{[]Service{www}, `services:
  www.example.org:
    endpoints: [192.0.2.10, "2001:db8::10"]
    check: https://{}/
    publish: rfc2136://ns1.example.org/example.org?key=file:/etc/my%20keys/a%26b.key
`},
		{[]Service{own, www}, `dns:
  listen: ":53"
  zones:
    api.example.net: {ns: [rota1.example.net]}
services:
  api.example.net:
    endpoints: [192.0.2.20]
    check: tcp://{}:443
  www.example.org:
    endpoints: [192.0.2.10, "2001:db8::10"]
    check: https://{}/
    publish: rfc2136://ns1.example.org/example.org?key=file:/etc/my%20keys/a%26b.key
`},
	} {
		text := Configuration(c.services)
		lines := slices.DeleteFunc(strings.SplitAfter(text, "\n"), func(l string) bool { return strings.HasPrefix(l, "#") })
		if got := strings.Join(lines, ""); got != c.want {
			t.Errorf("got\n%s\nwant\n%s", got, c.want)
		}
		if delegated := strings.Contains(text, "replace all records of api.example.net by   api.example.net. NS rota1.example.net."); delegated != (len(c.services) > 1) {
			t.Errorf("the comments explain a delegation: %v\n%s", delegated, text)
		}
	}
}

func TestTrial(t *testing.T) {
	a := addresses("192.0.2.1", "192.0.2.2", "192.0.2.3")
	for _, c := range []struct {
		answers []Answer
		usable  bool
		want    string
	}{
		{[]Answer{{Address: a[0], Up: true}, {Address: a[1], Up: true}}, true, "C is up at 192.0.2.1 and 192.0.2.2"},
		{[]Answer{{Address: a[0], Up: true}, {Address: a[1], Reason: "status 500"}}, true, "C is up at 192.0.2.1|C fails at 192.0.2.2: status 500"},
		{[]Answer{{Address: a[0], Reason: "100% lost"}, {Address: a[1], Reason: "100% lost"}, {Address: a[2], Reason: "late"}}, false, "C fails at 192.0.2.1 and 192.0.2.2: 100% lost|C fails at 192.0.2.3: late"},
		{[]Answer{{Address: a[0], Up: true, Redirect: "/a%20b"}}, true, "C is only a redirect at 192.0.2.1, to /a%20b; choose a page"},
	} {
		trial := Trial{Check: "C", Answers: c.answers}
		if got := strings.Join(trial.Lines(), "|"); !strings.HasPrefix(got, c.want) || trial.Usable() != c.usable {
			t.Errorf("%v: %q, usable: %v; want %q, %v", c.answers, got, trial.Usable(), c.want, c.usable)
		}
	}
}

func TestSystemdSteps(t *testing.T) {
	for _, c := range []struct {
		key          string // as in the configuration
		config, file string
		want, not    string
	}{
		{"credential:tsig.key", "/etc/rota/rota.yaml", "/etc/rota/tsig.key", "rota doctor\n", "install "},
		{"credential:tsig.key", "rota.yaml", "/root/tsig.key", "install -m 0600 /root/tsig.key /etc/rota/tsig.key", "LoadCredential"},
		{"credential:ddns.key", "rota.yaml", "ddns.key", "LoadCredential=ddns.key:/etc/rota/ddns.key", "tsig.key"},
		{"", "rota.yaml", "", "install -D -m 0644 rota.yaml /etc/rota/rota.yaml", "LoadCredential"},
	} {
		got := SystemdSteps([]Service{{Name: rota.Name("www.example.org."), Key: c.key}}, c.config, c.file)
		if !strings.Contains(got, c.want) || strings.Contains(got, c.not) {
			t.Errorf("%v: want %q and not %q in\n%s", c, c.want, c.not, got)
		}
	}
}

// `rota init` proposes to replace the configuration of the package, but none that somebody has added to.
func TestUnconfigured(t *testing.T) {
	text, err := os.ReadFile("../../deploy/linux/rota.yaml")
	if err != nil || !Unconfigured(string(text)) || Unconfigured(string(text)+"node: {name: a}\n") {
		t.Errorf("judged wrongly: %v\n%s", err, text)
	}
}

func TestServerSteps(t *testing.T) {
	setups := ServerSetups([]Service{
		{Name: "a.test.", Zone: "test.", Server: "ns1"}, {Name: "c.example.", Zone: "example.", Server: "ns2", Derived: true}, {Name: "b.test.", Zone: "test.", Server: "ns1"},
	}, NewKey("/my key"), func(zone rota.Name) rota.Name { return "_rota." + zone })
	for _, c := range []struct {
		server             int
		version, want, not string
	}{
		{0, "9.18.47-1~deb12u1-Debian", "/etc/bind/rota.key '/my key'", "Knot"},
		{0, "Knot DNS 3.2.6", `["a.test.", "b.test.", "_rota.test."]`, "BIND"},
		{0, "PowerDNS Authoritative Server 4.7.3", "add-meta test TSIG-ALLOW-DNSUPDATE rota", "BIND"},
		{0, "9.18", "test -e '/my key' || install", "\ninstall"},
		{1, "PowerDNS Authoritative", `|| pdnsutil import-tsig-key rota hmac-sha256 "${SECRET:?}"`, "generate"},
		{1, "9.18", "grant rota subdomain c.example. A AAAA SRV HTTPS TXT;", "Knot"},
		{1, "Knot DNS", "match: sub-or-equal", "BIND"},
		{0, "", "match: equal", "SRV"},
		{0, "none", "If ns1 runs Knot DNS", "c.example"},
		{1, "", "grant rota name c.example. A", "Make a key"},
	} {
		s := setups[c.server]
		s.Version = c.version
		if got := s.Steps(); !strings.Contains(got, c.want) || strings.Contains(got, c.not) {
			t.Errorf("%q: want %q and not %q in\n%s", c.version, c.want, c.not, got)
		}
	}
}

func TestUnitReads(t *testing.T) {
	const usual = "/var/lib/GeoIP/country.mmdb"
	if UnitReads(usual, 0o644) != nil || UnitReads(usual, 0o640) == nil || UnitReads("/root/country.mmdb", 0o644) == nil {
		t.Error("judged wrongly")
	}
}

func TestNameOfAHomeResolver(t *testing.T) {
	got := Configuration([]Service{{Name: "app.home.lan.", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}, Check: "tcp://{}:80"}})
	if !strings.Contains(got, "app.home.lan: {ns: [rota1.home.lan], delegated: false}") || !strings.Contains(got, "forward that name") {
		t.Error(got)
	}
}
