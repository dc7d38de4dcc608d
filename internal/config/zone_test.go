package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

func zoneOf(records string) string {
	return "dns:\n  zones:\n    example.org:\n      ns: [ns.example.net]\n      records: |\n        " + strings.ReplaceAll(records, "\n", "\n        ") +
		"\nservices: {www.example.org: {endpoints: [192.0.2.1]}}\n"
}

func TestStaticRecords(t *testing.T) {
	c := parse(t, zoneOf("$TTL 1h\n@ IN MX 10 Mail.Example.ORG. ; comment ( \" here\nmail A 192.0.2.5\n     A 192.0.2.4\n     60 AAAA 2001:DB8:0::1\n"+
		"$ORIGIN sub\nx TXT \"a;b\" (\n  \"c (\" )\n@ CNAME mail.example.org.\n* CAA 0 issue \"ca.example.net\"\n"))
	want := []rota.RRset{
		{Name: "*.sub.example.org.", Type: 257, TTL: 3600, Data: []string{`0 issue "ca.example.net"`}},
		{Name: "example.org.", Type: rota.TypeMX, TTL: 3600, Data: []string{"10 mail.example.org."}},
		{Name: "mail.example.org.", Type: rota.TypeA, TTL: 3600, Data: []string{"192.0.2.4", "192.0.2.5"}},
		{Name: "mail.example.org.", Type: rota.TypeAAAA, TTL: 60, Data: []string{"2001:db8::1"}},
		{Name: "sub.example.org.", Type: rota.TypeCNAME, TTL: 3600, Data: []string{"mail.example.org."}},
		{Name: "x.sub.example.org.", Type: rota.TypeTXT, TTL: 3600, Data: []string{`"a;b" "c ("`}},
	}
	if d := cmp.Diff(want, c.DNS.Zones[0].Records); d != "" {
		t.Error(d)
	}
}

// Letters outside ASCII in a name become its A-labels, whatever the type of the record.
func TestNamesOfEveryRecordType(t *testing.T) {
	some := 0
	for typ, make := range dns.TypeToRR {
		rr := make()
		rr.Header().Rrtype = typ
		names := namesIn(rr)
		for _, n := range names {
			*n = "Bücher.example."
		}
		if hip, ok := rr.(*dns.HIP); ok {
			hip.RendezvousServers = []string{"Bücher.example."}
			names = append(names, nil)
		}
		if len(names) == 0 {
			continue
		}
		some++
		if got, err := canonical(rr); err != nil || strings.Count(got, "xn--bcher-kva.example.") != len(names) {
			t.Errorf("%s: %q %v", dns.TypeToString[typ], got, err)
		}
	}
	if some < 20 {
		t.Errorf("%d types have names", some)
	}
	c := parse(t, zoneOf("a HTTPS 1 Bücher.example. alpn=h2"))
	if got := c.DNS.Zones[0].Records[0].Data[0]; got != `1 xn--bcher-kva.example. alpn="h2"` {
		t.Error(got)
	}
	if ps := said(parse(t, zoneOf("a SVCB 1 192.0.2.1. alpn=h2")).Warnings); !strings.Contains(ps, "an address and no name") {
		t.Error(ps)
	}
}

func TestWellKnownServices(t *testing.T) {
	c := parse(t, zoneOf("a WKS 192.0.2.1 TCP ( 21 smtp 80 )"))
	if got := c.DNS.Zones[0].Records[0]; got.Type != 11 || got.Data[0] != `\# 16 c0000201060000044000000000000080` {
		t.Error(got)
	}
}

func TestBadStaticRecords(t *testing.T) {
	for in, want := range map[string]string{
		"a A 1.2.3\nb A 192.0.2.1\nc MX mail": "8:9: zone example.org",
		"a CNAME b\na A 192.0.2.1":            "7:9: zone example.org: a.example.org has a CNAME (line 6) and so no other data",
		"a CNAME b\na CNAME c":                "several CNAMEs",
		"@ CNAME b":                           "can be no CNAME",
		"a.example.net. A 192.0.2.1":          "a.example.net is outside the zone",
		"www A 192.0.2.9":                     `service "www.example.org" collides with a static A record`,
		"www CNAME x":                         `service "www.example.org" collides with a static CNAME record`,
		"$INCLUDE /etc/shadow":                "only files in the folder of the zone file are read",
		"$GENERATE 1-99999999 a$ A 192.0.2.1": "$GENERATE makes 99999999 records",
		"a DNAME b\na DNAME c":                "a.example.org has several DNAMEs",
		"a DNAME b\na CNAME c":                "a.example.org has a CNAME (line 7) and so no other data",
		"$GENERATE 5-1 a$ A 192.0.2.1":        "$GENERATE 5-1 is no range",
		"$GENERATE 1-2 a$${-3} A 192.0.2.1":   "${-3} gives -2",
		"a ADRESS 192.0.2.1":                  "ADRESS is no type of a record",
		"$COLOUR red":                         "$COLOUR is no directive",
		"$ORIGIN ; none":                      "$ORIGIN has no value",
		"a TXT (\n\"x\"":                      "never closed",
		"a TXT \"x":                           "never closed",
		"a CH TXT x":                          "class CH is not served",
		"a DNSKEY 256 3 8 AAAA":               "DNSKEY cannot be a static record",
		"a 2147483648 A 192.0.2.1":            "out of range",
		"$TTL never\n":                        "no TTL",
		"a SOA a b 1 2 3 4 5":                 "SOA of another name",
		"@ NS other":                          "is both in the records and under ns",
		"al CNAME x\ncut NS ns.b.\n NS al":    "8:10: zone example.org: name server al.example.org of cut.example.org is an alias",
		"*.x NS ns.example.net.":              "6:9: zone example.org: *.x.example.org: NS at a wildcard has no meaning",
		"x TYPE250 \\# 1 00":                  "6:9: zone example.org: TSIG is no type of a record in a zone",
		"x TYPE128 \\# 1 00":                  "is no type of a record in a zone",
	} {
		ps := problems(t, zoneOf(in))
		if !strings.Contains(said(ps), want) {
			t.Errorf("%q: got\n%swant %s", in, said(ps), want)
		}
	}
	big := ""
	for i := range 250 {
		big += fmt.Sprintf("big TXT %03d%s\n", i, strings.Repeat("x", 227))
	}
	if got := said(problems(t, zoneOf(big))); !strings.Contains(got, "6:9: zone example.org: the TXT records of big.example.org take 64500 octets: an answer holds 60000") {
		t.Error(got[:min(len(got), 300)])
	}
	ps := problems(t, strings.Replace(zoneOf("www NS ns.other.net."), "www.example.org:", "a.www.example.org:", 1))
	if !strings.Contains(said(ps), "delegates to others") {
		t.Error(said(ps))
	}
}

// A name server of the zone itself is found at its own place, in the settings or in the zone file.
func TestNameServerIsAnAlias(t *testing.T) {
	const want = "name server al.example.org of example.org is an alias"
	ps := problems(t, "dns:\n  zones:\n    example.org:\n      ns:\n        - ns.example.net\n        - al.example.org\n      records: al CNAME x\nservices: {}\n")
	if got := said(ps); len(ps) != 1 || !strings.Contains(got, "6:11: zone example.org: "+want) {
		t.Error(got)
	}
	ps = problems(t, "dns: {zones: {example.org: {records: {file: z}}}}\nservices: {}\n", tree{"/etc/rota/z": "al CNAME x\n@ NS ns.b.\n@ NS al\n"})
	if got := said(ps); len(ps) != 1 || !strings.Contains(got, "3:1: zone example.org: "+want) || ps[0].File != "/etc/rota/z" {
		t.Error(got)
	}
}

func TestStaticRecordsThatAreOdd(t *testing.T) {
	for in, want := range map[string]string{
		"cut NS ns.cut\nns.cut A 192.0.2.1\ncut DS 1 13 2 00": "",
		"www2 A 192.0.2.1\r\nwww3 A 192.0.2.1\r":              "",
		"x TYPE65280 \\# 2 000a\n_25._tcp TLSA 3 1 1 00":      "",
		"a A 192.0.2.1\nA 60 A 192.0.2.1":                     "7:9: zone example.org: records of a.example.org A have different TTLs; 60 is used for all",
		"cut NS ns.cut":                                       "6:9: zone example.org: name server ns.cut.example.org lies in cut.example.org, which is delegated to it, and has no address here",
		"m MX 10 mail.example.org":                            "has the name of the zone twice",
	} {
		c := parse(t, zoneOf(in))
		got := said(slices.DeleteFunc(c.Warnings, func(p syntax.Problem) bool { return strings.Contains(p.Message, "has no check") }))
		if want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", in, got, want)
		}
		for _, rr := range c.DNS.Zones[0].Parsed {
			if h := rr.Header(); h.Name == "a.example.org." && h.Ttl != 60 {
				t.Errorf("%q: %s", in, rr)
			}
		}
	}
	if got := parse(t, zoneOf("x TYPE65280 \\# 2 000a")).DNS.Zones[0].Records[0].Data; got[0] != `\# 2 000a` {
		t.Error(got)
	}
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

// Records that no query can reach are in zones of other name servers, too, so they do not keep a zone from being served.
func TestRecordsNeverAnswered(t *testing.T) {
	for in, want := range map[string]string{
		"a DNAME b\nx.a TXT y":                "zone example.org: x.a.example.org lies below the DNAME of a.example.org, so its TXT is never answered",
		"cut NS ns.example.net.\nx.cut TXT y": "zone example.org: x.cut.example.org lies in cut.example.org, which is delegated to other name servers, so its TXT is never answered",
		"cut NS ns.b.\nx.cut NS ns.b.":        "zone example.org: x.cut.example.org lies in cut.example.org, which is delegated to other name servers, so its NS is never answered",
		"cut NS ns.example.net.\ncut MX 1 y":  "zone example.org: cut.example.org is delegated to other name servers, so its MX is never answered",
	} {
		c := parse(t, zoneOf(in))
		if !slices.ContainsFunc(c.Warnings, func(p syntax.Problem) bool { return p.Message == want && p.Line == 7 }) {
			t.Errorf("%q: %v", in, c.Warnings)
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

func TestOwnerFitsIntoTheFence(t *testing.T) {
	fits, long := strings.Repeat("ä", 21)+"xx", strings.Repeat("ä", 21)+"xxx" // six bytes each, URL-encoded
	published := "\nservices: {a.example.org: {endpoints: [192.0.2.1], publish: \"rfc2136://a\"}}"
	parse(t, "ownership: {owner: "+fits+"}"+published)
	if ps := problems(t, "ownership: {owner: "+long+"}"); len(ps) != 1 || !strings.Contains(said(ps), "1:20: ownership: owner takes 129 bytes") {
		t.Error(said(ps))
	}
	if ps := problems(t, "node: {name: "+long+"}"+published); len(ps) != 1 || !strings.Contains(said(ps), "1:14: node: name is the owner, too, and takes 129 bytes") {
		t.Error(said(ps))
	}
	parse(t, "node: {name: "+long+"}") // nobody is told who owns what
	parse(t, "node: {name: "+long+"}\nownership: {owner: a}"+published)
}

// The name of a node would be another one after a change of leader.
func TestOwnerOfMany(t *testing.T) {
	const alone, many = "node: {name: a}\n", "node: {name: a}\ncluster: {election: raft}\n"
	for in, want := range map[string]string{alone: "a", many: "", many + "ownership: {owner: web}": "web", alone + "ownership: {owner: web}": "web"} {
		if got := parse(t, in).Ownership.Owner; got != want {
			t.Errorf("%s: owner %q, want %q", in, got, want)
		}
	}
}
