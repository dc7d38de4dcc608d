package config

import (
	"strings"
	"testing"
)

func zoneOf(records string) string {
	return "dns:\n  zones:\n    example.org:\n      ns: [ns.example.net]\n      records: |\n        " + strings.ReplaceAll(records, "\n", "\n        ") +
		"\nservices: {www.example.org: {endpoints: [192.0.2.1]}}\n"
}

// The zone's own records, of a zone that says next to nothing and of one that says all. Nothing is written by 0 but the minimum.
func TestZoneItself(t *testing.T) {
	for in, want := range map[string]string{
		"a.test: {ns: [ns1.b.test, ns2.b.test]}": "a.test. 3600 IN SOA ns1.b.test. hostmaster.a.test. 0 7200 1800 1209600 5\na.test. 3600 IN NS ns1.b.test.\na.test. 3600 IN NS ns2.b.test.\n",
		".: {ns: a.root}":                        ". 3600 IN SOA a.root. hostmaster. 0 7200 1800 1209600 5\n. 3600 IN NS a.root.\n",
		"a.test: {records: {file: z}}":           "a.test. 9 IN SOA x.a.test. y.a.test. 0 6 7 8 9\na.test. 9 IN NS n.a.test.\n",
		"a.test: {ns: n.b, ttl: 0, soa: {refresh: 0, retry: 0, expire: 0, minimum: 0}}":                                       "a.test. 3600 IN SOA n.b. hostmaster.a.test. 0 3600 600 1209600 0\na.test. 3600 IN NS n.b.\n",
		"a.test: {ns: n.b, ttl: 60, soa: {mname: m.b, rname: r@b.test, refresh: 1, retry: 2, expire: 3, minimum: 4, ttl: 5}}": "a.test. 5 IN SOA m.b. r.b.test. 0 1 2 3 4\na.test. 60 IN NS n.b.\n",
	} {
		z := parse(t, "dns: {zones: {"+in+"}}\nservices: {}\n", tree{"/etc/rota/z": "@ SOA x y 5 6 7 8 9\n@ NS n\nn A 192.0.2.1\n"}).DNS.Zones[0]
		soa := z.SOA()
		got := soa.String() + "\n"
		for _, rr := range z.Answers()[:len(z.NS)] {
			got += rr.String() + "\n"
		}
		if got = strings.ReplaceAll(got, "\t", " "); got != want {
			t.Errorf("%s:\n%swant\n%s", in, got, want)
		}
	}
}

func TestSOAMinimumFollowsTheSmallestTTL(t *testing.T) {
	for ttl, want := range map[string]uint32{"30s": 5, "3s": 3, "0": 0} {
		c := parse(t, "dns: {zones: {example.org: {ns: [a.b]}}}\nservices: {a.example.org: {endpoints: [192.0.2.1], ttl: "+ttl+"}, b.example.org: {endpoints: [192.0.2.1], ttl: 1h}}")
		if got := c.DNS.Zones[0].Minimum; got != want {
			t.Errorf("%s: %d", ttl, got)
		}
	}
}

func TestSOAMinimumFollowsHosts(t *testing.T) {
	const hosts = "discover: [{type: register, host_name: '{host}', also: {host_record: '{host}.example.org'}, ttl: 2s}]"
	c := parse(t, "dns: {zones: {example.org: {ns: [a.b]}}}\n"+hosts)
	if len(c.Spec.Registers) != 1 || c.DNS.Zones[0].Minimum != 2 {
		t.Errorf("minimum %d with %d register blocks", c.DNS.Zones[0].Minimum, len(c.Spec.Registers))
	}
	c = parse(t, "dns: {zones: {example.org: {ns: [a.b]}}}\ndiscover: [{type: file, path: /etc/t.json, service: '{job}.example.org', ttl: 3s}]")
	if len(c.TargetFiles) != 1 || c.DNS.Zones[0].Minimum != 3 {
		t.Errorf("minimum %d with %d blocks of files", c.DNS.Zones[0].Minimum, len(c.TargetFiles))
	}
}

func TestWarnings(t *testing.T) {
	for in, want := range map[string]string{
		"endpoints: [\"fe80::1%eth0\"]":                           "is probed and never published",
		"endpoints: [127.0.0.2]":                                  "loopback",
		"endpoints: [169.254.1.1]":                                "link-local",
		"endpoints: [\"fe80::1\"]":                                "write fe80::1%INTERFACE",
		"endpoints: [192.0.2.1]\nttl: 0":                          "TTL 0",
		"endpoints: [192.0.2.1]\nttl: 7d":                         "with a TTL of 7d clients keep a dead address",
		"endpoints: [192.0.2.1]":                                  "has no check",
		"endpoints: [192.0.2.1]\ncheck: tcp://{}:1\ninterval: 1d": "an interval of 1d",
		"endpoints: [192.0.2.1]\nsafety: {min_published: 2}":      "it is always in panic",
		"endpoints: [192.0.2.1]\npublish: rfc2136://a":            "unsigned",
		"endpoints: [127.0.0.2, \"::1\", \"tcp://127.0.0.3:80\"]": "127.0.0.2 and 2 more are loopback addresses",
	} {
		c := parse(t, with(in))
		if !strings.Contains(said(c.Warnings), want) || c.Warnings[0].Line == 0 {
			t.Errorf("%s: got\n%swant %s", in, said(c.Warnings), want)
		}
	}
}

func TestOneWarningOfLoopback(t *testing.T) {
	c := parse(t, with("check: tcp://{}:80\nendpoints: [127.0.0.2, 127.0.0.3, 127.0.0.4]"))
	if len(c.Warnings) != 1 {
		t.Error(said(c.Warnings))
	}
}

func TestNothingToDo(t *testing.T) {
	for in, at := range map[string]int{"services: {}": 11, "node: {name: a}": 1} {
		c := parse(t, in)
		if len(c.Warnings) != 1 || !strings.Contains(said(c.Warnings), "there is nothing to do") || c.Warnings[0].Column != at {
			t.Errorf("%s: %s", in, said(c.Warnings))
		}
	}
}

func TestZoneIDInURL(t *testing.T) {
	for _, in := range []string{"fe80::1%eth0", "fe80::1%25eth0"} {
		c := parse(t, with("endpoints: [\"http://["+in+"]:80/x\"]"))
		if got := c.Services.Services()[0].Endpoints[0].Address.String(); got != "fe80::1%eth0" {
			t.Errorf("%s: %s", in, got)
		}
	}
}
