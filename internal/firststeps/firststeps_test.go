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
		Name: "www.example.org.", Addresses: addresses("192.0.2.10", "2001:db8::10"), Choice: Choice{Check: "https://{}/"}, Zone: "example.org.",
		Server: "ns1.example.org", Key: "file:/etc/my keys/a&b.key",
	}
	own := Service{Name: "api.example.net.", Addresses: addresses("192.0.2.20"), Choice: Choice{Check: "tcp://{}:443"}, Zone: "example.net."}
	for _, c := range []struct {
		services []Service
		want     string // without comments
	}{
		{[]Service{www}, `services:
  www.example.org:
    endpoints:
      - 192.0.2.10
      - "2001:db8::10"
    check: https://{}/
    publish: rfc2136://ns1.example.org/example.org?key=file:/etc/my%20keys/a%26b.key
`},
		{[]Service{own, www}, `dns:
  listen: ":53" # if a resolver or BIND runs here, name a free address: ADDRESS:53
  zones:
    api.example.net: {ns: [rota1.example.net]}
services:
  api.example.net:
    endpoints:
      - 192.0.2.20
    check: tcp://{}:443
  www.example.org:
    endpoints:
      - 192.0.2.10
      - "2001:db8::10"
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
		{[]Answer{{Address: a[0], Up: true, Redirect: "/a%20b"}}, true, "C is only a redirect at 192.0.2.1, to /a%20b"},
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
		{"credential:tsig.key", "rota.yaml", "/root/tsig.key", "rota secret add tsig.key </root/tsig.key", "--write"},
		{"credential:ddns.key", "rota.yaml", "ddns.key", "rota secret add ddns.key", "tsig.key"},
		{"", "rota.yaml", "", "install -D -m 0644 rota.yaml /etc/rota/rota.yaml", "secret"},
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
	got := Configuration([]Service{{Name: "app.home.lan.", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}, Choice: Choice{Check: "tcp://{}:80"}}})
	if !strings.Contains(got, "app.home.lan: {ns: [rota1.home.lan], delegated: false}") || !strings.Contains(got, "forward that name") {
		t.Error(got)
	}
}

func TestChooseCheck(t *testing.T) {
	const https, http, unverified, follow = "https://{}/", "http://{}/", "{type: https, verify: none}", "{type: https, follow: same}"
	type site map[string]Answer
	up, private := Answer{Up: true}, Answer{Class: rota.ClassCertificate}
	status := func(code string) Answer { return Answer{Class: rota.ClassStatus, Reason: "status " + code} }
	to := func(location string) Answer { return Answer{Up: true, Redirect: location} }
	for name, c := range map[string]struct {
		site       site
		want, note string
	}{
		"https":                     {site{https: up, http: up}, https, ""},
		"only http":                 {site{http: up}, http, ""},
		"private certificate":       {site{https: private, unverified: up, http: to("https://a.test/")}, unverified, noteUnverified},
		"and a page on port 80":     {site{https: private, unverified: up, http: up}, "[" + unverified + `, "http://{}/"]`, noteBoth},
		"another site on port 443":  {site{https: private, unverified: status("404"), http: up}, http, ""},
		"dead application":          {site{https: status("502"), http: up}, "", ""},
		"password":                  {site{https: private, unverified: status("401"), http: up}, "", ""},
		"redirect to a closed port": {site{http: to("https://A.test:443/")}, "", ""},
		"redirect to another port":  {site{http: to("https://192.0.2.1:8006/ui?once=1"), "https://{}:8006/ui": up}, "https://{}:8006/ui", ""},
		"redirect to a path":        {site{https: to("/app"), follow: up}, follow, ""},
		"redirect to a dead path":   {site{https: to("/app"), follow: status("502")}, "", ""},
		"loop":                      {site{https: to("http://a.test/"), http: to("https://a.test/")}, "", ""},
		"only redirects":            {site{http: to("https://b.test/")}, http, noteRedirect},
		"redirects twice":           {site{https: to("/app"), follow: {Class: rota.ClassRedirect, Redirect: "https://b.test/"}}, https, noteRedirect},
	} {
		got, err := ChooseCheck("a.test.", func(check string) (Trial, error) {
			a := c.site[check]
			a.Address = netip.MustParseAddr("192.0.2.1")
			return Trial{check, []Answer{{Class: rota.ClassRefused}, a}}, nil
		})
		if notes := append([]string{""}, got.Notes...); (err != nil) != (c.want == "") || err == nil && (got.Check != c.want || notes[len(notes)-1] != c.note) {
			t.Errorf("%s: %+v, %v; want %s, %q", name, got, err, c.want, c.note)
		}
	}
	got, _ := GivenCheck("https://{}:8006/", func(check string) (Trial, error) { return Trial{check, []Answer{private}}, nil })
	if got.Check != "https://{}:8006/" || !strings.Contains(strings.Join(got.Notes, ""), "{type: https, port: 8006, verify: none}") {
		t.Errorf("a given check: %+v", got)
	}
	got, _ = ChooseCheck("a.test.", func(check string) (Trial, error) { return Trial{check, []Answer{up, private}}, nil })
	if got.Check != https || strings.Join(got.Notes, "") != noteUntrusted {
		t.Errorf("only the standby has a private certificate: %+v", got)
	}
}

func TestTiming(t *testing.T) {
	slow := choiceOf(Trial{Answers: []Answer{{Up: true, Took: fastInterval}}})
	for _, c := range []struct {
		s           Service
		servers     string
		minTTL, ttl uint32
		fast        bool
	}{
		{Service{}, "ns.a.test ns.hoster.test", 0, 5, true},
		{Service{Server: "ns"}, "ns1.b.test ns2.b.test ns.a.test", 0, 5, true},
		{Service{Server: "ns"}, "ns.a.test ns.hoster.test", 0, 60, true},
		{Service{Provider: "hetzner"}, "", 0, 60, true},
		{Service{Provider: "desec", Choice: slow}, "", 3600, 3600, false},
	} {
		c.s.Zone = "a.test."
		if c.s.SetTiming(strings.Fields(c.servers), c.minTTL); c.s.TTL != c.ttl || c.s.Fast != c.fast {
			t.Errorf("%+v", c)
		}
	}
}
