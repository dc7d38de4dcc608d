package config

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// zoneFiles have traits of zone files that people keep, each without the SOA and NS of the zone if it does not matter.
var zoneFiles = map[string]string{
	"no $TTL: the TTL before holds":       "@ 300 IN SOA ns1 h 1 2 3 4 60\n@ IN NS ns1\nns1 IN A 192.0.2.53\na 60 IN A 192.0.2.1\nb IN A 192.0.2.2\n\tTXT x\nc IN 7 A 192.0.2.3\nd A 192.0.2.4\n",
	"no TTL at all: the SOA's minimum":    "@ IN SOA ns1 h 1 2 3 4 77\n@ IN NS ns1\nns1 IN A 192.0.2.53\na 60 IN A 192.0.2.1\nb IN A 192.0.2.2\n",
	"$TTL holds, and changes":             "$TTL 1h ; an hour\n@ IN SOA ns1 h 1 2 3 4 77\n NS ns1\nns1 A 192.0.2.53\na 60 A 192.0.2.1\nb A 192.0.2.2\n$TTL 30;now less\nc A 192.0.2.3\n",
	"NS with a TTL of their own":          "$TTL 300\n@ SOA ns1 h 1 2 3 4 5\n@ 172800 NS ns1\n@ 172800 NS ns.example.net.\nns1 A 192.0.2.53\n",
	"SOA with a TTL of its own":           "$TTL 300\n@ 0 SOA ns1 first\\.last 1 2 3 4 5\n@ NS ns1\nns1 A 192.0.2.53\n",
	"comments after directives":           "$TTL 60\n@ SOA ns1 h 1 2 3 4 5\n@ NS ns1\nns1 A 192.0.2.53\n$ORIGIN sub ; below\na A 192.0.2.1\n$ORIGIN example.org.;back\nb A 192.0.2.2\n",
	"saved with dig axfr":                 "; <<>> DiG <<>> axfr example.org\nexample.org.\t60\tIN\tSOA\tns1.example.org. h.example.org. 1 2 3 4 5\nexample.org. 60 IN NS ns1.example.org.\nns1.example.org. 60 IN A 192.0.2.53\nexample.org.\t60\tIN\tSOA\tns1.example.org. h.example.org. 1 2 3 4 5\n;; XFR size: 4 records\n",
	"types by number":                     "$TTL 60\n@ SOA ns1 h 1 2 3 4 5\n@ NS ns1\nns1 TYPE1 \\# 4 c0000235\na TYPE65400 \\# 3 01 02 03\nb CLASS1 TYPE16 \\# 2 0141\n",
	"parentheses over several lines":      "$TTL 60\n@ SOA ns1 h ( 1 ; serial\n 2 3 ;refresh )\n 4 5 )\n@ NS ns1\nns1 A 192.0.2.53\nt TXT ( \"a;b\" ; no\n \"c\" )\nx ( 7 IN A\n 192.0.2.1 )\n",
	"a Latin-1 comment and text":          "$TTL 60 ; f\xfcr alle\n@ SOA ns1 h 1 2 3 4 5\n@ NS ns1\nns1 A 192.0.2.53\nt TXT \"gr\xfc\xdf\" ; gr\xfc\xdfe\n",
	"places with few numbers":             "$TTL 60\n@ SOA ns1 h 1 2 3 4 5\n@ NS ns1\nns1 A 192.0.2.53\na LOC 52 N 4 E 0m\nb LOC 52 14 N 4 12 5.5 W -2m 1m\nc LOC 1 2 3 S 4 5 6 E 7m 8m 9m 10m\n",
	"$GENERATE":                           "$TTL 60\n@ SOA ns1 h 1 2 3 4 5\n@ NS ns1\nns1 A 192.0.2.53\n$GENERATE 1-5/2 h$ A 192.0.2.$ ; odd\n$GENERATE 9-11 n${1,3,d} 7 CNAME ${-9,0,x}.h1\n$GENERATE 10-300/97 ${0,3,n}.${0,0,N}.${0,5,n} IN TXT \"${0,2,X} \\$ $\"\n$GENERATE 0-1 @ MX \"$ m${20,4,o}\"\n$GENERATE 1-2 ${0,4,n}x$$y 9 PTR \\$z$\n",
	"records outside the zone":            "ns.example.net. 9 A 192.0.2.1\n@ 60 SOA ns1 h 1 2 3 4 5\n@ NS ns1\n@ NS ns.example.net.\nns1 A 192.0.2.53\nNS.example.net. 77 AAAA 2001:db8::1\n NSEC a A\na A 192.0.2.1\n$INCLUDE more example.net.\n@ MX 1 x.example.net.\n",
	"DNAME":                               "$TTL 60\n@ SOA ns1 h 1 2 3 4 5\n@ NS ns1\nns1 A 192.0.2.53\nold DNAME new\ncut NS ns1\ncut DNAME new\nold TXT \"moved\"\n",
	"$INCLUDE with and without an origin": "$TTL 60\n@ SOA ns1 h 1 2 3 4 5\n@ NS ns1\nns1 A 192.0.2.53\n$INCLUDE more\n A 192.0.2.9\n$INCLUDE \"more\" deep ; again\nz A 192.0.2.9\n",
	"names that need a backslash":         "$TTL 60\n@ SOA ns1 first\\.last 1 2 3 4 5\n@ NS ns1\nns1 A 192.0.2.53\n_a._tcp SRV 1 2 3 ns1\n*.w A 192.0.2.4\n\\052 A 192.0.2.5\n",
	"lines as Windows ends them":          "$TTL 60\r\n@ SOA ns1 h 1 2 3 4 5\r\n@ NS ns1\r\nns1 A 192.0.2.53\r\nt TXT \"x\"\r\n",
}

// Zone files are read as BIND reads them.
func TestZoneFilesAsBIND(t *testing.T) {
	const included = "x A 192.0.2.7\n"
	check, missing := exec.LookPath("named-checkzone")
	for name, text := range zoneFiles {
		t.Run(name, func(t *testing.T) {
			c := parse(t, "dns: {zones: {example.org: {records: {file: z}}}}\nservices: {}\n", tree{"/etc/rota/z": text, "/etc/rota/more": included})
			soa := c.DNS.Zones[0].SOA()
			soa.Serial = 1
			got := recordsOf(append(c.DNS.Zones[0].Answers(), &soa))
			if missing != nil {
				testhelp.Missing(t, "named-checkzone is not installed")
			}
			dir := t.TempDir()
			for file, text := range map[string]string{"z": text, "more": included} {
				if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			bind := exec.Command(check, "-q", "-D", "-i", "none", "-k", "ignore", "-o", "out", "example.org", "z")
			bind.Dir = dir
			if out, err := bind.CombinedOutput(); err != nil {
				t.Fatalf("named-checkzone: %v\n%s", err, out)
			}
			f, err := os.Open(filepath.Join(dir, "out"))
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			var want []dns.RR
			p := dns.NewZoneParser(f, "", "")
			for rr, ok := p.Next(); ok; rr, ok = p.Next() {
				want = append(want, rr)
			}
			if p.Err() != nil {
				t.Fatal(p.Err())
			}
			if d := cmp.Diff(recordsOf(want), got); d != "" {
				t.Errorf("BIND -, rota +\n%s", d)
			}
		})
	}
}

// SOA and NS in the records have their own TTLs, whatever the key ttl says, also in the effective configuration.
func TestApexTTLs(t *testing.T) {
	const soa = `SOA ns.example.net. first\.last 1 2 3 4 5`
	for _, tt := range []struct {
		keys, file string
		soa, ns    uint32
	}{
		{"ttl: 60", "@ 300 " + soa + "\n@ 900 NS ns.example.net.", 300, 900},
		{"ttl: 60", "@ " + soa + "\n@ NS ns.example.net.", 60, 60},
		{"soa: {ttl: 60}", "@ 900 NS a.example.net.\n@ 0 NS b.example.net.\n@ 700 NS c.example.net.", 60, 0},
		{"delegated: true", "@ 0 " + soa + "\n@ 900 NS ns.example.net.", 0, 900},
		{"ns: ns.example.net", "@ 300 " + soa, 300, 300},
		{"ns: ns.example.net, soa: {ttl: 60}", "w A 192.0.2.1", 60, 3600},
		{"ns: ns.example.net, ttl: 2d, soa: {ttl: 0}", "w A 192.0.2.1", 0, 172800},
		{"ns: ns.example.net, ttl: 60, soa: {ttl: 60}", "w A 192.0.2.1", 60, 60},
	} {
		c := parse(t, "dns: {zones: {example.org: {records: {file: z}, "+tt.keys+"}}}\nservices: {}\n", tree{"/etc/rota/z": tt.file})
		z := c.DNS.Zones[0]
		if soa, ns := z.SOA().Hdr.Ttl, z.Answers()[0].Header().Ttl; soa != tt.soa || ns != tt.ns {
			t.Errorf("%s, %q: SOA has the TTL %d and NS %d, want %d and %d", tt.keys, tt.file, soa, ns, tt.soa, tt.ns)
		}
		text := c.Effective()
		if d := cmp.Diff(z, parse(t, string(text)).DNS.Zones[0]); d != "" {
			t.Errorf("the effective configuration says something else:\n%s\n%s", text, d)
		}
	}
}

// An upgraded node must not take its file for an edited one. Released versions read soa.ttl as the zone's ttl.
func TestSOATTLKeepsTheFingerprint(t *testing.T) {
	of := func(keys string) string {
		return parse(t, "dns: {zones: {example.org: {ns: ns.example.net, "+keys+"}}}\nservices: {}\n").DNS.Fingerprint()
	}
	for _, ttl := range []string{"0", "60", "1h"} {
		if of("ttl: 2d, soa: {ttl: "+ttl+"}") != of("ttl: "+ttl) {
			t.Errorf("soa.ttl %s has another fingerprint than in released versions", ttl)
		}
	}
}

// recordsOf returns records as they are sent, so that two spellings are equal.
func recordsOf(rrs []dns.RR) []string {
	var out []string
	for _, rr := range rrs {
		wire := make([]byte, dns.Len(rr))
		n, err := dns.PackRR(rr, wire, 0, nil, false)
		if err != nil {
			out = append(out, rr.String()+": "+err.Error())
			continue
		}
		var raw dns.RFC3597
		if err := raw.ToRFC3597(rr); err == nil {
			out = append(out, strings.ToLower(raw.String()))
		} else {
			out = append(out, string(wire[:n]))
		}
	}
	slices.Sort(out)
	return out
}

// FuzzZoneFile: no text makes the reader fail, and what it accepts can be answered.
func FuzzZoneFile(f *testing.F) {
	for _, text := range zoneFiles {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if len(text) > 1<<14 || bytes.Contains(text, []byte("$GENERATE")) && len(text) > 200 {
			return
		}
		files := tree{"/etc/rota/z": string(text), "/etc/rota/more": "x A 192.0.2.7\n"}
		c, err := Parse("/etc/rota/rota.yaml", []byte("dns: {zones: {example.org: {records: {file: z}}}}\nservices: {}\n"), options(files))
		if err != nil {
			return
		}
		for _, rr := range c.DNS.Zones[0].Answers() {
			if _, err := dns.PackRR(rr, make([]byte, 65535), 0, nil, false); err != nil {
				t.Fatalf("%s: %v", rr, err)
			}
		}
	})
}

func TestZoneFilesAsPeopleSaveThem(t *testing.T) {
	const text = "dns: {zones: {example.org: {ns: [ns1.example.net], records: {file: z}}}}\n"
	if got := said(problems(t, text, tree{"/etc/rota/z": "\n"})); !strings.Contains(got, "zone file /etc/rota/z is empty") {
		t.Errorf("an empty file: %s", got)
	}
	// Two files have a line 1.
	if got := said(problems(t, text, tree{"/etc/rota/z": "a A 192.0.2.1\n$INCLUDE more\n", "/etc/rota/more": "a CNAME b\n"})); !strings.Contains(got, "has a CNAME (/etc/rota/more:1:1)") {
		t.Errorf("a CNAME in another file: %s", got)
	}
	got := said(parse(t, text, tree{"/etc/rota/z": "@ TXT \"v=spf1\u00a0-all\"\n"}).Warnings)
	if !strings.Contains(got, "1:1: a no-break space, U+00A0, is part of this text") {
		t.Errorf("a no-break space: %s", got)
	}
}

const zoneInAFile = "dns: {zones: {example.org: {ns: [ns1.example.net], records: {file: z}}}}\n"

func TestServersOutsideTheZoneAreSkipped(t *testing.T) {
	for name, c := range map[string]struct{ zone, want string }{
		"a name in the key ns": {
			"a A 192.0.2.1\nns1.example.net. A 192.0.2.53\n AAAA 2001:db8::53\n",
			"2:1: zone example.org: ns1.example.net is outside the zone; rota skips 2 such records",
		},
		"a mail server that is named later": {
			"mx.example.net. A 192.0.2.25\n@ MX 10 MX.Example.NET.\n",
			"1:1: zone example.org: mx.example.net is outside the zone; rota skips 1 such record",
		},
		"the servers of many delegations": {
			"$GENERATE 1-900 sub$ NS sub$.example.net.\n$GENERATE 1-900 sub$.example.net. A 192.0.2.53\n",
			"2:1: zone example.org: sub1.example.net is outside the zone; rota skips 900 such records",
		},
	} {
		got := said(parse(t, zoneInAFile, tree{"/etc/rota/z": c.zone}).Warnings)
		if !strings.Contains(got, c.want) || strings.Count(got, "outside") != 1 {
			t.Errorf("%s: got %s, want only %s", name, got, c.want)
		}
	}
}

func TestOtherRecordsOutsideTheZoneAreRefused(t *testing.T) {
	for name, c := range map[string]struct{ zone, want string }{
		"a final dot too many": {"@ MX 10 mail\nmail. A 192.0.2.25\n", "2:1: zone example.org: mail is outside the zone"},
		"a typo in $ORIGIN": {
			"a A 192.0.2.1\n$ORIGIN exmaple.org.\nvpn A 192.0.2.26\n", "3:1: zone example.org: vpn.exmaple.org is outside",
		},
		"the target of a record that is outside too": {
			"a A 192.0.2.1\n$ORIGIN exmaple.org.\nmail A 192.0.2.25\n@ MX 10 mail\n", "mail.exmaple.org is outside",
		},
		"the target of a CNAME":     {"a CNAME b.example.net.\nb.example.net. A 192.0.2.1\n", "b.example.net is outside"},
		"the file of another zone":  {"example.net. SOA a b 1 2 3 4 5\na A 192.0.2.1\n", "example.net is outside"},
		"a server's broken address": {"a A 192.0.2.1\nns1.example.net. A 192.0.2.999\n", "bad A"},
	} {
		if got := said(problems(t, zoneInAFile, tree{"/etc/rota/z": c.zone})); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestWellKnownServices(t *testing.T) {
	c := parse(t, zoneOf("a WKS 192.0.2.1 TCP ( 21 smtp 80 )"))
	if got := c.DNS.Zones[0].Records[0]; got.Type != 11 || got.Data[0] != `\# 16 c0000201060000044000000000000080` {
		t.Error(got)
	}
}

func TestTwoDifferentSOARecordsAreRefused(t *testing.T) {
	const text = `dns: {zones: {example.org: {records: "@ 60 SOA ns h 1 2 3 4 5\n@ 60 NS ns.example.net.\n@ 60 SOA ns h 2 2 3 4 5"}}}`
	if got := said(problems(t, text)); !strings.Contains(got, "SOA appears twice") {
		t.Error(got)
	}
}
