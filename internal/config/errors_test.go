package config

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/config/source"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestBadInput(t *testing.T) {
	for _, c := range []struct{ name, in, want string }{
		// YAML
		{"duplicate key", "node: {name: a, name: b}", `1:17: key "name" appears twice in one map: first at line 1`},
		{"duplicate key with another list", "x-a: [1, 2]\nx-a: [1, 3]", `key "x-a" appears twice`},
		{"duplicate key with another map", "node: {name: a}\nnode: {site: a}", `key "node" appears twice`},
		{"duplicate service", "services: {a.example.org: {endpoints: [192.0.2.1], publish: b}, A.Example.ORG.: {endpoints: [192.0.2.1], publish: b}}\npublish: {b: {type: rfc2136, servers: 192.0.2.53}}", `1:65: service "a.example.org" appears twice`},
		{"tab", "node:\n\tname: x\n", "2:1: a tab indents this line (YAML needs spaces)"},
		{"indented too much", with("endpoints: [192.0.2.1]\n ttl: 30"), "5:6: this line is not indented like the lines above it (all keys of one map begin in the same column)"},
		{"indented too little", with("endpoints: [192.0.2.1]") + "   ttl: 30\n", "5:4: this line is not indented like the lines above it"},
		{"no blank after a colon", with("endpoints: [192.0.2.1]\npublish:bind\nttl: 30"), "5:5: a space is missing after publish:"},
		{"text after a quote", with("endpoints: [192.0.2.1]\ncheck: \"tcp://{}:443\" x"), "did not find expected key"},
		{"not indented", "services:\n  a.example.org:\n  endpoints: [192.0.2.1]\n", "lines that belong to it must be indented more than it"},
		{"bare URL", "services: {a.example.org: {check: tcp://{}:80}}", `1:41: {} is taken for a map (within braces or brackets a URL with {} stands in quotes: "https://{}/health")`},
		{"URL without a scheme", with("check: {}:8011"), `4:12: {} is taken for a map (write "tcp://{}:8011")`},
		{"path without a scheme", with("check: {}/health"), `4:12: {} is taken for a map (write "https://{}/health")`},
		{"nul", "node: a\x00\n", "1:8: NUL byte"},
		{"bad utf-8", "node: {name: \xff}", "1:14: byte 0xff is not UTF-8"},
		{"utf-16 without a mark", "a\x00:\x00", "1:2: NUL byte"},
		{"carriage return", "a: 1\rb: 2", "carriage return without a line feed"},
		{"two documents", "node: {}\n---\nnode: {}\n", "holds several documents, and a configuration is one"},
		{"unclosed", "node: [a\nlog: b\n", "2:"},
		{"empty", "", "is empty; it needs at least services:"},
		{"comments only", "# nothing\n", "is empty; it needs at least services:"},
		{"a list", "- a\n", "a configuration is a map"},
		{"depth", "x-a: " + strings.Repeat("[", 10000) + strings.Repeat("]", 10000), "more than 100 levels of nesting"},
		{"json depth", "{\"x-a\": " + strings.Repeat("[", 10000) + strings.Repeat("]", 10000) + "}", "more than 100 levels of nesting"},
		{"tag", "node: !!binary aGk=", "tag !!binary is not used here"},
		{"self alias", "x-a: &a [*a]", "contains itself"},
		{"no value", "services:", "1:10: services has no value"},
		// words that look like others
		{"NO", "dns: {cookies: NO, zones: {}}", `1:16: dns: cookies "NO": want true or false (write false)`},
		{"octal", with("endpoints: [{address: 192.0.2.1, weight: 010}]"), "010 has a leading zero, which some read as octal: write 10"},
		{"1e3", with("ttl: 1e3\nendpoints: [192.0.2.1]"), `"1e3" is no TTL`},
		{"float", with("ttl: 1.5\nendpoints: [192.0.2.1]"), `"1.5" is no TTL`},
		{"hex", with("endpoints: [{address: 192.0.2.1, weight: 0x10}]"), `"0x10" is no whole number`},
		{"no unit", "defaults: {interval: 10}", `"10" has no unit: write 10s`},
		{"no percent", "safety: {fail_open_below: 5}", "5 has no percent sign: write 5%"},
		{"a share of one", "safety: {fail_open_below: 0.5}", "0.5 has no percent sign: write 50%, or 0.5%"},
		{"a no-break space after a key", with("endpoints: [192.0.2.1]\ncheck:\u00a0\"tcp://{}:1\""), "line 5, column 11 holds a no-break space, U+00A0"},
		{"a no-break space after a value", "node: {name: a}\ndefaults:\n  ttl: 30s\u00a0\n", "(line 3, column 11 holds a no-break space"},
		{"a dash for a hyphen", with("endpoints: [192.0.2.1]") + "  web\u20131.example.org: {endpoints: [192.0.2.1]}\n", `holds a dash, U+2013, where only a hyphen can stand: write "web-1.example.org"`},
		{"percent", "safety: {fail_open_below: 101%}", "out of range"},
		{"tls", "api: {tls: on}", `api: tls "on": want auto`},
		// numbers
		{"ttl below", with("ttl: -1\nendpoints: [192.0.2.1]"), "-1 is out of range: want 0 to 2147483647"},
		{"ttl above", with("ttl: 2147483648\nendpoints: [192.0.2.1]"), "2147483648 is out of range"},
		{"ttl far above", with("ttl: 99999999999999999999\nendpoints: [192.0.2.1]"), "out of range"},
		{"weight", with("endpoints: [{address: 192.0.2.1, weight: -1}]"), "-1 is out of range"},
		{"weight 2^63", with("endpoints: [{address: 192.0.2.1, weight: 9223372036854775808}]"), "out of range"},
		{"weight NaN", with("endpoints: [{address: 192.0.2.1, weight: .nan}]"), `".nan" is no whole number`},
		{"interval 0", "defaults: {interval: 0s}", "0s is out of range"},
		{"interval 1ns", "defaults: {interval: 1ns}", "1ns is out of range"},
		{"interval ten years", "defaults: {interval: 3650d}", "out of range"},
		{"interval eternal", "defaults: {interval: 99999999999999999999999d}", "longer than ten years"},
		{"fall", "defaults: {fall: 0}", "0 is out of range: want 1 to 1000"},
		{"min_published", "safety: {min_published: 0}", "0 is out of range"},
		{"port 0", with("endpoints: [192.0.2.1]\ncheck: tcp://{}:0"), "port 0 is out of range"},
		{"port 65536", with("endpoints: [192.0.2.1]\ncheck: tcp://{}:65536"), "port 65536 is out of range"},
		{"server port", "publish: {b: {type: rfc2136, servers: \"a:0\"}}", "port 0 is out of range"},
		// addresses
		{"two addresses, no list", with("endpoints: 192.0.2.1 2001:db8::1"), `endpoints is a value: want a list (write [192.0.2.1, "2001:db8::1"])`},
		{"two addresses in one", with("endpoints: [192.0.2.1 192.0.2.2]"), `"192.0.2.1 192.0.2.2" is more than one address: write [192.0.2.1, 192.0.2.2]`},
		{"0.0.0.0", with("endpoints: [0.0.0.0]"), "unspecified address"},
		{"::", with("endpoints: [\"::\"]"), "unspecified address"},
		{"multicast", with("endpoints: [224.0.0.1]"), "multicast"},
		{"multicast 6", with("endpoints: [\"ff02::1\"]"), "multicast"},
		{"broadcast", with("endpoints: [255.255.255.255]"), "broadcast"},
		{"leading zero", with("endpoints: [010.1.1.1]"), "010.1.1.1 has a leading zero"},
		{"three parts", with("endpoints: [1.2.3]"), "want four parts"},
		{"hex parts", with("endpoints: [0x7f.1]"), `"0x7f.1" is no address`},
		{"network", with("endpoints: [192.0.2.0/24]"), "192.0.2.0/24 is a network"},
		{"mapped", with("endpoints: [\"::ffff:1.2.3.4\"]"), "write 1.2.3.4"},
		{"encoded zone", with("endpoints: [\"fe80::1%25eth0\"]"), "write %eth0"},
		{"empty zone", with("endpoints: [\"fe80::1%\"]"), "is empty"},
		{"zone on global", with("endpoints: [\"2001:db8::1%eth0\"]"), "only link-local"},
		{"with port", with("endpoints: [\"[::1]:80\"]"), "has a port"},
		{"its own name", with("endpoints: [www.example.org]"), "endpoint www.example.org is a service itself"},
		{"name of another service", with("endpoints: [192.0.2.1]") + "  a.example.org: {endpoints: [WWW.example.org.]}", "endpoint www.example.org is a service itself"},
		{"name twice", with("endpoints: [a.example.net, https://A.example.net.:8443/x]"), "endpoint a.example.net appears twice in the list: first at line 4"},
		{"wildcard", with("endpoints: ['*.example.net']"), "an endpoint is one host"},
		{"SRV name", with("endpoints: [_http._tcp.example.net]"), "SRV records: write it in a discover block of type srv"},
		{"localhost", with("endpoints: [localhost]"), "localhost is the machine that looks it up"},
		{"name with port", with("endpoints: ['web.example.net:443']"), "web.example.net:443 has a port: write web.example.net here"},
		{"wildcard as monitor", with("endpoints: [{address: 192.0.2.1, monitor: '*.example.net'}]"), "has a wildcard"},
		{"lookup of an address", with("endpoints: [192.0.2.1]") + "discover: [{type: dns, name: 192.0.2.2, service: a.example.org}]", `"192.0.2.2" is no host name`},
		{"lookup without service", with("endpoints: [192.0.2.1]") + "discover: [{type: dns, name: a.example.net}]", "has no service"},
		{"lookup for a known service", with("endpoints: [192.0.2.1]") + "discover: [{type: dns, name: a.example.net, service: www.example.org}]", `service "www.example.org" appears twice: first at line 3`},
		{"lookup of the service", with("endpoints: [192.0.2.1]") + "discover: [{type: dns, name: a.example.org, service: a.example.org}]", "is a service itself"},
		{"twins", with("endpoints: [\"2001:db8::1\", \"2001:DB8:0::0:1\"]"), "endpoint 2001:db8::1 appears twice in the list: first at line 4"},
		// names
		{"empty name", "services: {\"\": {endpoints: [192.0.2.1]}}", "empty domain name"},
		{"root", "services: {.: {endpoints: [192.0.2.1]}}", "the root is no name"},
		{"dots", "services: {a..b: {endpoints: [192.0.2.1]}}", "empty label"},
		{"acme under a Lease", "{cluster: {election: kubernetes}, api: {tls: {acme: {names: a.b, directory: 'https://127.0.0.1/'}}}, dns: {zones: {a.b: {ns: ns.c.d}}}}", "acme needs a disk"},
		{"leading dot", "services: {.a.b: {endpoints: [192.0.2.1]}}", "empty label"},
		{"label 64", "services: {" + strings.Repeat("a", 64) + ".b: {endpoints: [192.0.2.1]}}", "label of 64 octets"},
		{"name 256", "services: {" + strings.Repeat(strings.Repeat("a", 49)+".", 5) + "example.org: {endpoints: [192.0.2.1]}}", "the limit is 255"},
		{"star inside", "services: {a.*.b: {endpoints: [192.0.2.1]}}", `holds "*"`},
		{"hyphen", "services: {-a.example.org: {endpoints: [192.0.2.1]}}", "hyphen"},
		{"space", "services: {a b.example.org: {endpoints: [192.0.2.1]}}", "contains a space"},
		{"escaped", "services: {'a\\.b.example.org': {endpoints: [192.0.2.1]}}", "hosts have letters"},
		{"bad A-label", "services: {xn--zz.example.org: {endpoints: [192.0.2.1]}}", "no valid"},
		{"empty A-label", "services: {xn--.example.org: {endpoints: [192.0.2.1]}}", `invalid label ""`},
		{"RTL mark", "services: {\"a\\u200f.example.org\": {endpoints: [192.0.2.1]}}", "no valid"},
		{"outside", "dns: {zones: {example.org: {ns: [a.b]}}}\nservices: {www.evilexample.org: {endpoints: [192.0.2.1]}}", "in no zone under dns.zones (example.org)"},
		{"nobody", "services: {www.example.org: {endpoints: [192.0.2.1]}}", "has no publisher"},
		// keys and references
		{"unknown key", with("endpoints: [192.0.2.1]\ntll: 30s"), `5:5: unknown key "tll" in service "www.example.org" (did you mean "ttl"?)`},
		{"unknown check", with("endpoints: [192.0.2.1]\ncheck: wbe") + "checks: {web: {type: http}}", `unknown check "wbe" (did you mean "web"?)`},
		{"unknown publisher", with("endpoints: [192.0.2.1]\npublish: bnid") + "publish: {bind: {type: rfc2136, servers: a}}", `unknown publisher "bnid" (did you mean "bind"?)`},
		{"unknown kind", "checks: {web: {type: htps}}", `did you mean "https"?`},
		{"key of other programs", with("endpoints: [192.0.2.1]\nhealth_check: x"), `5:5: unknown key "health_check" in service "www.example.org" (write check)`},
		{"empty check", with("endpoints: [192.0.2.1]\ncheck: {}"), `check has neither use nor type (write a URL such as "https://{}/health", or {type: tcp, port: N})`},
		{"unknown tsig key", with("endpoints: [192.0.2.1]\npublish: b") + "publish: {b: {type: rfc2136, servers: a, key: dnds}}\nkeys: {ddns: {secret: {file: k}}}", `unknown key "dnds" (did you mean "ddns"?)`},
		{"both", with("endpoints: [192.0.2.1]\ncheck: a\nchecks: [a]"), "both check and checks"},
		{"wrong key of a kind", "checks: {a: {type: tcp, path: /}}", `unknown key "path" in check "a" (tcp)`},
		{"use with wrong key", with("endpoints: [192.0.2.1]\ncheck: {use: a, path: /}") + "checks: {a: {type: tcp, port: 1}}", "a check of type tcp has no path"},
		{"fixed place", with("endpoints: [192.0.2.1]\ncheck: https://www.example.org/"), "would check the same address for every endpoint: write https://{}"},
		{"scheme", with("endpoints: [192.0.2.1]\ncheck: htp://{}/"), `did you mean "http"?`},
		{"no port", with("endpoints: [192.0.2.1]\ncheck: tcp://{}"), "needs a port"},
		{"userinfo", with("endpoints: [192.0.2.1]\ncheck: http://u:p@{}/"), "no user and password"},
		{"authorization", "checks: {a: {type: http, header: {Authorization: hush}}}", "write auth:"},
		{"regexp", "checks: {a: {type: http, body: '('}}", "malformed regular expression"},
		{"role", "checks: {a: {type: http, role: observ}}", `did you mean "observe"?`},
		{"publish dns", "publish: {dns: {type: rfc2136, servers: a}}", "cannot be defined"},
		// things that contradict each other
		{"timeout", "checks:\n  web: {type: http, interval: 5s, timeout: 10s}\n" + with("endpoints: [192.0.2.1]\ncheck: web"), `2:44: check "web": timeout 10s is above interval 5s`},
		{"fast interval", "checks:\n  web: {type: http, interval: 5s, fast_interval: 10s}\n" + with("endpoints: [192.0.2.1]\ncheck: web"), "fast_interval 10s is above interval 5s"},
		{"quorum", "vantage: {quorum: 2}", "1:19: quorum 2 is larger than the 1 configured vantages"},
		{"quorum 0", "vantage: {quorum: 0}", "want any, majority"},
		{"maintenance without an end", "maintenance: [{match: 192.0.2.1, from: 2026-12-01T01:00:00Z, for: 400d}]", "1:15: maintenance: lasts 9600h0m0s: want more than 0 and at most 366 days"},
		{"maintenance that repeats before its end", "maintenance: [{match: 192.0.2.1, from: 2026-12-01T01:00:00Z, for: 24h, every: day}]", "so it would never end"},
		{"maintenance without a zone", "maintenance: [{match: 192.0.2.1, from: 2026-12-01 01:00, for: 1h}]", `"2026-12-01 01:00" has no time zone: add a key such as time_zone: Europe/Berlin`},
		{"maintenance of a wrong label", "maintenance: [{match: label:a, from: 2026-12-01T01:00:00Z, for: 1h}]", "want label:KEY=VALUE"},
		{
			"maintenance twice", "maintenance:\n- {match: 192.0.2.1, from: 2026-12-01T01:00:00Z, for: 2h}\n- {match: 192.0.2.1, from: 2026-12-08T02:00:00Z, for: 2h}\n" +
				"- {match: 192.0.2.1, from: 2026-11-24T01:30:00Z, for: 1h, every: week}\n", "4:3: maintenance of 192.0.2.1 overlaps the one at line 2",
		},
		{"fallback missing", "safety: {on_all_down: fallback}", "needs fallback: {cname: NAME}"},
		{"fallback to itself", with("endpoints: [192.0.2.1]\nsafety: {on_all_down: fallback, fallback: {cname: WWW.example.org.}}"), `3:3: service "www.example.org" falls back to itself: www.example.org → www.example.org`},
		{"fallback of all", "safety: {on_all_down: fallback, fallback: {cname: www.example.org}}\n" + with("endpoints: [192.0.2.1]"), "www.example.org → www.example.org"},
		{"fallback loop", with("endpoints: [192.0.2.1]\nsafety: {on_all_down: fallback, fallback: {cname: b.example.org}}") +
			"  b.example.org: {endpoints: [192.0.2.2], safety: {on_all_down: fallback, fallback: {cname: c.example.org}}}\n" +
			"  c.example.org: {endpoints: [192.0.2.3], safety: {on_all_down: fallback, fallback: {cname: b.example.org}}}\n", "falls back to itself: b.example.org → c.example.org → b.example.org"},
		{"fallback at apex", "dns: {zones: {example.org: {ns: [a.b]}}}\nservices: {example.org: {endpoints: [192.0.2.1], safety: {on_all_down: fallback, fallback: {cname: b.c}}}}", "can be no CNAME"},
		{"minimum", "dns: {zones: {example.org: {ns: [a.b], soa: {minimum: 1h}}}}\nservices: {www.example.org: {endpoints: [192.0.2.1]}}", "1:55: zone example.org: minimum 1h is above the TTL 30s of service www.example.org"},
		{"no ns", "dns: {zones: {example.org: {}}}", "zone example.org has no name servers (write ns: [NAME])"},
		{"no zones", "dns: {}", "dns has no zones"},
		{"address beside all", "dns: {listen: [':53', '127.0.0.1:53'], zones: {example.org: {ns: [a.b]}}}", "listen 127.0.0.1:53 is among the addresses of :53"},
		{"zone twice", "dns: {zones: {example.org: {ns: [a.b]}, example.org.: {ns: [a.b]}}}", "zone example.org appears twice"},
		{"service of a publisher's other zone", with("endpoints: [192.0.2.1]\npublish: rfc2136://a/example.net"), "is not in zone example.net"},
		{"max change", "safety: {max_change: {records: 40}}", "1:32: safety: max_change: records: 40 has no percent sign"},
		{"max change per", "safety: {max_change: {per: 25h}}", "25h is out of range: want 1s to 1d"},
		{"max change min records", "safety: {max_change: {min_records: -1}}", "-1 is out of range"},
		{"max change key", "safety: {max_change: {record: 40%}}", `did you mean "records"?`},
		{"max change alone", "safety: {max_change: 40%}", "max_change is a value: want a map"},
		{"max sites", "safety: {max_sites: -1}", "1:21: safety: max_sites: -1 is out of range: want 0 to 10000"},
		{"version", "version: 2", "out of range"},
		{"json comma", "{\"node\": {\"name\": 1,,}}", "1:"},
		{"variable", "node: {name: \"${NOPE}\"}", "environment variable NOPE is not set"},
		{"variable form", "node: {name: \"${NO PE}\"}", "malformed variable"},
	} {
		t.Run(c.name, func(t *testing.T) {
			ps := problems(t, c.in)
			if !strings.Contains(said(ps), c.want) {
				t.Errorf("got\n%swant %s", said(ps), c.want)
			}
		})
	}
}

func TestAllowed(t *testing.T) {
	for name, in := range map[string]string{
		"bom, crlf":          "\ufeff" + strings.ReplaceAll(with("endpoints: [192.0.2.1]"), "\n", "\r\n"),
		"underscore":         with("_why: because\nx-note: {a: [1]}\nendpoints: [192.0.2.1]"),
		"merge key":          "x-web: &w {ttl: 10s}\n" + with("<<: *w\nendpoints: [192.0.2.1]"),
		"json with comments": "{\n// why\n\"dns\": {\"zones\": {\"example.org\": {\"ns\": [\"a.b\"]}}}, /* and */ \"services\": {\"a.example.org\": {\"endpoints\": [\"192.0.2.1\"]},},\n}",
		"defaults only said": "cluster: {election: singleton}\nsafety: {max_change: {records: 30%, per: 600s, min_records: 10}}\nownership: {registry: none, prefix: _rota.}\n" + with("policy: {failback: auto}\nendpoints: [192.0.2.1]"),
		"unused, later kind": "checks: {n: {type: node_exporter, rules: {cpu: \"< 90%\"}}}\npublish: {r: {type: route53}}\n" + with("endpoints: [192.0.2.1]"),
		"inherited timeout":  "defaults: {timeout: 3s}\n" + with("interval: 1s\nendpoints: [192.0.2.1]\ncheck: http://{}/"),
		"booleans of YAML":   with("endpoints: [192.0.2.1]\ndisabled: True\ncheck: {type: http, follow: FALSE}"),
		"x-ray is a host":    "dns: {zones: {example.org: {ns: [a.b]}}}\nservices: {x-ray.example.org: {endpoints: [192.0.2.1]}}",
		"wildcard":           "dns: {zones: {example.org: {ns: [a.b]}}}\nservices: {\"*.example.org\": {endpoints: [192.0.2.1], check: \"https://{}/\"}}",
	} {
		t.Run(name, func(t *testing.T) {
			c := parse(t, in)
			if c.Services.Len() != 1 {
				t.Errorf("%d services", c.Services.Len())
			}
		})
	}
}

func TestInternationalNames(t *testing.T) {
	c := parse(t, "dns: {zones: {Bücher.example: {ns: [ns.example.net]}}}\nservices: {www.bücher.example: {endpoints: [192.0.2.1], check: \"https://{}/\"}}")
	v := c.Services.Services()[0]
	if v.Name != "www.xn--bcher-kva.example." || v.Zone != c.DNS.Zones[0].Name || v.Endpoints[0].Checks[0].Check.Host != "www.xn--bcher-kva.example" {
		t.Errorf("%+v", v)
	}
}

func TestEveryErrorAtOnce(t *testing.T) {
	ps := problems(t, "node: {nam: x}\nlog: {level: loud}\nservices:\n  www.example.org: {endpoints: [1.2.3, 0.0.0.0], publish: x, ttl: 1.5}\nkeys: {a: {}}\n")
	if len(ps) != 7 {
		t.Errorf("got %d:\n%s", len(ps), said(ps))
	}
}

func TestHowErrorsLook(t *testing.T) {
	_, err := Parse("/etc/rota/rota.yaml", []byte("publish: {b: {type: rfc2136, servers: a}}\nservices:\n  www.example.org:\n    endpoints: [192.0.2.10]\n    publish: b\n    tll: 30s\n"+
		"defaults: {interval: 5s, timeout: 10s}\nchecks: {ä: {tüpe: http}}\n"), options(nil))
	want := `/etc/rota/rota.yaml:6:5: unknown key "tll" in service "www.example.org" (did you mean "ttl"?)
    5 |     publish: b
    6 |     tll: 30s
      |     ^^^
/etc/rota/rota.yaml:8:13: check "ä" has no type: want http, https, tcp, tls, udp, icmp, node_exporter, dns, grpc, exec, agent-check or agent (did you mean "type" by "tüpe"?)
    7 | defaults: {interval: 5s, timeout: 10s}
    8 | checks: {ä: {tüpe: http}}
      |             ^
2 errors`
	if err == nil || err.Error() != want {
		t.Errorf("got\n%v\nwant\n%s", err, want)
	}
}

func TestLargeConfigurations(t *testing.T) {
	testhelp.Full(t)
	testhelp.NoRace(t)
	var b strings.Builder
	b.WriteString("dns: {zones: {example.org: {ns: [a.b]}}}\ndefaults: {ttl: 5s}\nservices:\n")
	for i := range 100_000 {
		fmt.Fprintf(&b, "  s%d.example.org: {endpoints: [192.0.2.1], check: \"tcp://{}:%d\"}\n", i, 1+i%65535)
	}
	start := time.Now()
	c := parse(t, b.String())
	t.Logf("100,000 services, %d bytes: %v", b.Len(), time.Since(start))
	if c.Services.Len() != 100_000 {
		t.Error(c.Services.Len())
	}
	ps := problems(t, "x-a: '"+strings.Repeat("x", source.MaxSize)+"'")
	if !strings.Contains(said(ps), "more than 16 MiB") {
		t.Error(said(ps))
	}
	bomb := "x-a: &a [x,x,x,x,x,x,x,x,x]\n"
	for r := 'b'; r < 'm'; r++ {
		bomb += fmt.Sprintf("x-%c: &%c [%s]\n", r, r, strings.TrimSuffix(strings.Repeat(fmt.Sprintf("*%c,", r-1), 9), ","))
	}
	if ps := problems(t, bomb); !strings.Contains(said(ps), "aliases bring more than") {
		t.Error(said(ps))
	}
}

// The time to read addresses to listen on grows with their number, not with its square. Ten times as many would then take a hundred times as long.
func TestManyListeners(t *testing.T) {
	testhelp.Full(t)
	testhelp.NoRace(t)
	read := func(n int) time.Duration {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, "\"127.%d.0.1:%d\",", i/50_000, 1+i%50_000)
		}
		start := time.Now()
		c := parse(t, "dns: {listen: ["+b.String()+"], zones: {example.org: {ns: [a.b]}}}")
		if len(c.DNS.Listen) != n {
			t.Fatalf("%d of %d addresses", len(c.DNS.Listen), n)
		}
		return time.Since(start)
	}
	few := min(read(20_000), read(20_000), read(20_000))
	if many := read(200_000); many > 40*few {
		t.Errorf("200,000 addresses take %v, 20,000 only %v", many, few)
	}
}

func TestKeyRepeatedWithTheSameValue(t *testing.T) {
	for _, repeated := range []string{"ttl: 20s\nttl: '20s'", "ttl: 20s\nendpoints: [192.0.2.1]"} {
		c := parse(t, with("endpoints: [192.0.2.1]\ncheck: tcp://{}:80\n"+repeated))
		v := c.Services.Services()[0]
		if v.TTL != 20 || len(v.Endpoints) != 1 || len(c.Warnings) > 0 || !strings.Contains(said(c.Notes), "repeated with the same value") {
			t.Errorf("%q: got %+v with the warnings %q and the notes %q", repeated, v, said(c.Warnings), said(c.Notes))
		}
	}
}

// sound has many places that can be broken one by one.
const sound = `version: 1
node: {name: ams1, site: ams}
log: {level: info, format: json}
metrics: {prometheus: {path: /prom}}
api:
  listen: 127.0.0.1:8081
  tokens: [{name: ops, role: admin, token: {file: ops.token}}]
vantage:
  quorum: any
  max_age: 1m
  uplink: {checks: ["icmp://192.0.2.91", "tcp://192.0.2.92:53"], need: 2}
  agents: {accept: [foo, {name: bar, site: fra}], healthagent: {listen: 127.0.0.1:3443, tls: {cert: crt, key: pem, client_ca: ca}}}
dns:
  listen: ["127.0.0.1:5354"]
  zones:
    lb.example.org:
      ns: [ns1.example.net]
      soa: {minimum: 5s}
      records: |
        txt 60 IN TXT "a"
keys:
  k: {algorithm: hmac-sha256, secret: {file: base}}
publish:
  b: {type: rfc2136, servers: [192.0.2.53], key: k, transport: tcp}
  idle: {type: rfc2136, servers: [192.0.2.54], key: k}
  cf: {type: cloudflare, token: {file: cf.token}, proxied: on, proof: {within: 3m}}
  pdns: {type: powerdns, url: "https://pdns.example.net", token: {file: pdns.token}, proxy: "http://proxy.example.net:3128"}
ownership: {registry: txt, owner: me, prefix: _r.}
safety: {min_hold: 10s, fail_open_below: 40%, max_change: {per: 20m}, max_sites: 1}
defaults: {ttl: 20s, rise: 2}
checks:
  web: {type: http, port: 80, path: /health, status: [200], interval: 5s, timeout: 2s, fall: 2}
  tls: {type: tls, port: 443, interval: 7s, fast_interval: 1s}
  idle: {type: tcp, port: 22, interval: 9s, timeout: 3s}
services:
  www.example.org:
    endpoints: [192.0.2.1, {address: 192.0.2.2, weight: 3, check: web}]
    checks: [web, {use: tls, rise: 5}]
    publish: [b, cf]
    labels: {team: shop}
  ftp.example.org:
    ttl: 40s
    endpoints:
      - {address: 192.0.2.3, priority: 2, check: {type: tcp, port: 21, interval: 4s, timeout: 1s}}
    safety: {min_published: 1}
    publish: "rfc2136://192.0.2.53/example.org?key=k&transport=udp"
  www.lb.example.org:
    endpoints: [192.0.2.4]
    check: "https://{}/"
    policy: {answers: 3}
`

// faults are breaks of sound: what is written instead, and what has to be said of it.
var faults = []struct{ old, with, want string }{
	{"version: 1", "version: 2", "version: 2 is out of range"},
	{"site: ams", "sit: ams", `unknown key "sit" in node`},
	{"level: info", "level: loud", `"loud"`},
	{"path: /prom", "path: /api", "path /api is taken"},
	{"127.0.0.1:8081", "nowhere:8081", `"nowhere" is no address of this machine`},
	{"name: ops, ", "", "tokens has no name"},
	{"role: admin", "role: boss", `"boss"`},
	{"token: {file: ops.token}", "token: {file: no.token}", "no.token: no such file"},
	{"quorum: any", "quorum: 4", "quorum 4 is larger"},
	{"max_age: 1m", "max_age: 1", `"1" has no unit`},
	{"icmp://192.0.2.91", "icmp://gw.example.net", "names are not looked up"},
	{"tcp://192.0.2.92:53", "tcp://192.0.2.92", "needs a port"},
	{"need: 2", "need: 3", "need 3 is above the 2"},
	{"accept: [foo", "accept: [f/o", `"f/o" cannot be a name`},
	{"name: bar", "name: ams1", `agent "ams1" has the name of this node`},
	{"site: fra", "site: ''", "cannot be a site"},
	{"127.0.0.1:3443", "agents:3443", `"agents" is no address of this machine`},
	{"cert: crt", "cert: no.crt", "no.crt: no such file"},
	{"key: pem", "key: odd", "cannot be used"},
	{"client_ca: ca", "client_ca: odd", "odd holds no certificate"},
	{"127.0.0.1:5354", "127.0.0.1:99999", "99999 is out of range"},
	{"ns: [ns1.example.net]", "ns: []", "ns is empty"},
	{"minimum: 5s", "minimum: 1h", "minimum 1h is above"},
	{"IN TXT \"a\"", "IN A 1.2.3", "zone lb.example.org: bad A A"},
	{"algorithm: hmac-sha256", "algorithm: hmac-md5", "weak algorithm hmac-md5"},
	{"secret: {file: base}", "secret: {file: odd}", `the secret of key "k" is not base64`},
	{"proxied: on", "proxied: yes", `proxied "yes": want keep, on or off`},
	{"token: {file: cf.token}, ", "", `publisher "cf" (cloudflare) has no token`},
	{"within: 3m", "within: 3", `"3" has no unit`},
	{"url: \"https://pdns.example.net\"", "url: \"http://pdns.example.net\"", "use https, or write insecure: true"},
	{"proxy: \"http://proxy.example.net:3128\"", "proxy: on", "want off, or the URL of a proxy"},
	{"token: {file: pdns.token}", "token: {file: gone.token}", "gone.token: no such file"},
	{"registry: txt", "registry: text", `registry "text": want none or txt`},
	{"owner: me", "owner: m e", `"m e" cannot be the owner`},
	{"prefix: _r.", "prefix: _r", `"_r" is no prefix`},
	{"servers: [192.0.2.53]", "servers: []", "servers is empty"},
	{"key: k, transport", "key: nokey, transport", `unknown key "nokey"`},
	{"transport: tcp", "transport: pigeon", `"pigeon"`},
	{"servers: [192.0.2.54], ", "", `publisher "idle" (rfc2136) has no servers`},
	{"54], key: k", "54], key: lost", `unknown key "lost"`},
	{"min_hold: 10s", "min_hold: 10", `"10" has no unit`},
	{"fail_open_below: 40%", "fail_open_below: 40", "40 has no percent sign"},
	{"per: 20m", "per: 20", `"20" has no unit`},
	{"max_sites: 1", "max_sites: one", `"one" is no whole number`},
	{"ttl: 20s", "ttl: 1.5", `"1.5" is no TTL`},
	{"type: http,", "type: htps,", `check "web": type "htps"`},
	{"port: 80", "port: 0", `check "web"`},
	{"path: /health", "path: health", `path "health" does not begin with /`},
	{"status: [200]", "status: [900]", `"900" is no HTTP status`},
	{"timeout: 2s", "timeout: 10s", "timeout 10s is above interval 5s"},
	{"fall: 2", "fall: 0", "fall: 0 is out of range"},
	{"port: 443, ", "", `check "tls" of type tls has no port`},
	{"fast_interval: 1s", "fast_interval: 8s", "fast_interval 8s is above interval 7s"},
	{"port: 22", "pot: 22", `unknown key "pot"`},
	{"timeout: 3s", "timeout: 30s", "timeout 30s is above interval 9s"},
	{"  www.example.org:", "  w*w.example.org:", `label "w*w" holds "*"`},
	{"endpoints: [192.0.2.1, {address: 192.0.2.2, weight: 3, check: web}]", "endpoints: []", "endpoints is empty"},
	{"[192.0.2.1,", "[192.0.2,", "want four parts"},
	{"weight: 3", "weight: -3", "-3 is out of range"},
	{"check: web", "check: wbe", `unknown check "wbe"`},
	{"use: tls, rise: 5", "use: tls, path: /", "a check of type tls has no path"},
	{"publish: [b, cf]", "publish: [bb, cf]", `unknown publisher "bb"`},
	{"labels: {team: shop}", "label: {team: shop}", `unknown key "label"`},
	{"ttl: 40s", "ttl: forty", `"forty" is no TTL`},
	{"address: 192.0.2.3, ", "", ": an endpoint without an address: write address: 192.0.2.10"},
	{"priority: 2", "priority: two", `"two" is no whole number`},
	{"timeout: 1s", "timeout: 5s", "timeout 5s is above interval 4s"},
	{"min_published: 1", "min_published: 0", "min_published: 0 is out of range"},
	{"?key=k", "?key=kk", "publish URL: key= needs"},
	{"transport=udp", "transport=tram", `"tram"`},
	{"org:\n    endpoints: [192.0.2.4]", "net:\n    endpoints: [192.0.2.4]", "is in no zone under dns.zones"},
	{"192.0.2.4", "0.0.0.0", "unspecified address"},
	{"https://{}/", "htps://{}/", `did you mean "https"?`},
	{"answers: 3", "answers: 0", "answers: 0 is out of range"},
}

// follows tells of pairs in which one fault takes away what the other is about.
func follows(i, j int) bool {
	has := func(k int, what string) bool { return strings.Contains(faults[k].want, what) }
	for _, p := range [][2]int{{i, j}, {j, i}} {
		switch a, b := p[0], p[1]; {
		case has(a, `"htps"`) && (has(b, `check "web"`) || has(b, "has no path")), // nobody knows the kind any more
			has(a, "endpoints is empty") && has(b, "want four parts"),
			has(a, "minimum 1h") && has(b, "is in no zone under"), // the only service of the zone
			has(a, `"f/o"`) && has(b, "quorum 4"),                 // nobody knows how many there are
			has(a, "no.crt") && has(b, "cannot be used"),
			has(a, `registry "text"`) && has(b, `"m e" cannot be`):
			return true
		}
	}
	return false
}

func TestNoErrorHidesAnother(t *testing.T) {
	testhelp.Long(t)
	files := tree{
		"/etc/rota/base": secret64, "/etc/rota/odd": "%%%", "/etc/rota/ops.token": "0123456789abcdef", "/etc/rota/cf.token": "y", "/etc/rota/pdns.token": "z", "/etc/rota/crt": certPEM, "/etc/rota/pem": keyPEM, "/etc/rota/ca": certPEM,
	}
	parse(t, sound, files)
	stride := testhelp.Size(10, 1) // there are thousands of pairs
	for i, a := range faults {
		if strings.Count(sound, a.old) != 1 {
			t.Fatalf("%q stands %d times", a.old, strings.Count(sound, a.old))
		}
		one := strings.Replace(sound, a.old, a.with, 1)
		if got := said(problems(t, one, files)); !strings.Contains(got, a.want) {
			t.Fatalf("%q for %q: got\n%swant %s", a.with, a.old, got, a.want)
		}
		for j, b := range faults[:i] {
			if (i+j)%stride != 0 {
				continue
			}
			if strings.Count(one, b.old) != 1 || !strings.Contains(strings.Replace(one, b.old, b.with, 1), a.with) || follows(i, j) {
				continue // both in one place
			}
			t.Run(fmt.Sprintf("%s,%s", a.with, b.with), func(t *testing.T) {
				got := said(problems(t, strings.Replace(one, b.old, b.with, 1), files))
				for _, want := range []string{a.want, b.want} {
					if !strings.Contains(got, want) {
						t.Errorf("got\n%swant %s", got, want)
					}
				}
			})
		}
	}
}

func TestKeyFaultsAtOnce(t *testing.T) {
	got := said(problems(t, "keys: {k: {secret: '%%%', algorithm: hmac-md5}, l: {secret: {file: none}, algorithm: hmac-sha1}}"))
	for _, want := range []string{
		`the secret of key "k" is not base64`, `key "k" is of the weak algorithm hmac-md5`,
		"none: no such file", `key "l" is of the weak algorithm hmac-sha1`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got\n%swant %s", got, want)
		}
	}
}

func TestCaretIsUnderWhatIsMeant(t *testing.T) {
	for _, in := range []string{
		"checks: {w: {type: http, path: \"/h?token=a-long-token\", headers: {a: b}}}",
		"keys: {k: {secret: a-long-secret-of-many-words, headers: x}}",
	} {
		p := problems(t, in)
		shown := strings.Split(p[len(p)-1].String(), "\n")
		from := strings.Index(shown[2], "^")
		if got := shown[1][from : from+strings.Count(shown[2], "^")]; got != "headers" {
			t.Errorf("marked is %q:\n%s", got, strings.Join(shown, "\n"))
		}
	}
}

func TestSettingsThatCannotWork(t *testing.T) {
	const head = "dns: {zones: {example.org: {ns: [ns1.example.net]}}}\nchecks: {web: 'https://{}/'}\nservices:\n"
	wild := func(check string) string {
		return "  '*.example.org': {endpoints: [192.0.2.1], check: " + check + "}\n"
	}
	in := func(name, first, second string) string {
		return "  " + name + ".example.org: {check: web, endpoints: [{address: 192.0.2.1, site: " + first + "}, {address: h.example.net, site: " + second + "}]}\n"
	}
	for text, want := range map[string]string{
		wild("'https://{}/'"):                   "is a wildcard",
		wild("'http://{}/'"):                    "", // this check and the next can work, so they get a note
		wild("{type: https, verify: none}"):     "",
		wild("'tls://{}:993'"):                  "is a wildcard",
		in("a", "ams", "fra") + wild("web"):     "is a wildcard",
		wild("{use: web, host: a.example.org}"): "",
		wild("{type: http, host: '{}'}"):        "",
		wild("'tcp://{}:80'"):                   "",

		in("a", "ams", "AMS"):                         `"ams" and "AMS"`,
		in("a", "ams", "fra") + in("b", "ams", "Fra"): `"fra" and "Fra"`,
		in("a", "ams", "fra") + "node: {site: AMS}\n": `"AMS" and "ams"`,
		in("a", "AMS", "AMS"):                         "",
	} {
		if got := said(parse(t, head+text).Warnings); want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("%sgot %s, want %q", text, got, want)
		}
	}
}
