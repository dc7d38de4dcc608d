package config

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/rota"
)

// The examples of RFC 6605 §6.1 and RFC 8080 §6.1.
const (
	p256Secret     = "GU6SnQ/Ou+xC5RumuIUIuJZteXT2z0O/ok1s38Et6mQ="
	p256Private    = "Private-key-format: v1.2\nAlgorithm: 13 (ECDSAP256SHA256)\nPrivateKey: " + p256Secret + "\n"
	p256Public     = "GojIhhXUN/u4v54ZQqGSnyhWJwaubCvTmeexv7bR6edbkrSqQpF64cYbcB7wNcP+e+MAnLr+Wi9xMWyQLc8NAA=="
	ed25519Private = "Private-key-format: v1.2\nAlgorithm: 15 (ED25519)\nPrivateKey: ODIyNjAzODQ2MjgwODAxMjI2NDUxOTAyMDQxNDIyNjI=\n"
	ed25519Public  = "l02Woi0iS8Aa25FQkUd9RMzZHJpBoRQwAQEX1SxZJA4="
)

// delegatedZones has all keys for updates, DNSSEC, transfers and encryption.
const delegatedZones = `
api: {tls: {acme: {names: [rota.a.test, "*.a.test"], email: a@b.test, directory: "https://ca.test/dir", ca: ca, challenge: dns-01}}}
keys: {k: {file: tsig}}
dns:
  dot: {listen: [":8853"]}
  doh: {cert: crt, key: pem, path: /q}
  zones:
    a.test:
      ns: ns.example.net
      parent_servers: [ns.test]
      dnssec: {key: {file: K.private}}
      transfer: {key: k, notify: [192.0.2.53, "[2001:db8::53]:54"], allow: 10.0.0.0/8}
      update: {key: k, allow: [{key: k, names: [Host.a.test, "*.dyn.a.test"], types: [a, CAA]}]}
      records: "@ DNSKEY 256 3 13 ` + p256Public + `"
    b.test: {ns: ns.example.net, dnssec: {algorithm: ed25519, nsec: compact}}
`

var signedFiles = tree{
	"/etc/rota/tsig": bindKey, "/etc/rota/K.private": p256Private, "/etc/rota/K.key": "; a comment\na.test. IN DNSKEY 257 3 13 " + p256Public,
	"/etc/rota/zsk.private": p256Private, "/etc/rota/zsk.key": "a.test. IN DNSKEY 256 3 13 " + p256Public,
	"/etc/rota/mixed.private": ed25519Private, "/etc/rota/mixed.key": "a.test. IN DNSKEY 257 3 13 " + p256Public,
}

func zoneWith(keys, service string) string {
	return "keys: {k: {file: tsig}, same: {file: tsig}}\npublish: {bind: {type: rfc2136, servers: [192.0.2.53], key: k}}\n" +
		"dns: {zones: {a.test: {ns: ns.example.net, " + keys + "}}}\nservices: {www.sub.a.test: {" + service + "}}\n"
}

const (
	oneEndpoint  = "endpoints: [192.0.2.1]"
	withTransfer = "transfer: {key: k, notify: 192.0.2.53}"
)

func TestRulesOfSignedAndTransferredZones(t *testing.T) {
	zone := func(keys string) string { return zoneWith(keys, oneEndpoint) }
	static := func(text string) string { return fmt.Sprintf("dnssec: true, records: %q", text) }
	const elsewhere, ds = oneEndpoint + ", publish: bind", " DS 1 13 2 " + "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
	const weighted = "endpoints: [192.0.2.1, {address: 192.0.2.2, weight: 7}], policy: {answers: 1, pick: sticky}"
	for _, tt := range []struct{ text, fails, warns string }{
		{text: zone("dnssec: {nsec: compact}, " + withTransfer), fails: "which a secondary cannot do"},
		{text: zone("dnssec: true, soa: {expire: 8d}, " + withTransfer), fails: "expired signatures"},
		{text: zone("dnssec: true") + "cluster: {election: kubernetes}", fails: "dnssec needs a key"},
		{text: zone("dnssec: {key: {file: K.private}}") + "cluster: {election: kubernetes}"},
		{text: zone("dnssec: {key: {file: K.private}, algorithm: ed25519}"), fails: "has the algorithm ecdsap256sha256"},
		{text: zone("dnssec: {key: {file: K.key}}"), fails: "is a public key"},
		{text: zone("dnssec: {key: {file: zsk.private}}"), fails: "has the flags 256"},
		{text: zone("dnssec: {key: {file: mixed.private}}"), fails: "does not fit"},
		{text: zone("dnssec: {key: " + p256Secret + "}"), fails: "does not belong in the configuration"},
		{text: zone("dnssec: {}"), warns: "has no effect"},
		{text: zone(static("@ NSEC a.test. A")), fails: "NSEC cannot be a static record"},
		{text: zone(static("x DNSKEY 256 3 13 " + p256Public)), fails: "only the zone's own name"},
		{text: zone(static("@ DNSKEY 256 3 13 !")), fails: "base64"},
		{text: zone(static("@ DNSKEY 256 3 13 AAAA" + p256Public[4:])), fails: "no valid key"},
		{text: zone(static("@ DNSKEY 256 3 15 " + ed25519Public)), warns: "rota signs with 13"},
		{text: zone(static("@" + ds)), fails: "is not delegated"},
		{text: zoneWith("dnssec: true", elsewhere), fails: `has publisher "bind", but rota signs`},
		{text: zone("dnssec: true") + "discover: [{type: file, path: t.json, service: '{job}.a.test', publish: [dns, bind]}]", fails: "but rota signs"},
		{text: zoneWith(static("sub NS ns.example.net.\nsub"+ds), elsewhere)},
		{text: zoneWith(static("@ DNSKEY 256 3 13 "+p256Public), elsewhere)},
		{text: zoneWith(withTransfer, weighted), warns: "without weights, policy.pick: sticky"},
		{text: zone(withTransfer)},
		{text: zone("transfer: {notify: 192.0.2.53}"), fails: "has no key"},
		{text: zone("transfer: {key: k, notify: []}"), fails: "names no secondary"},
		{text: zone("transfer: {key: k, notify: ns.example.net}"), fails: "is not the IP address"},
		{text: zone("update: true"), fails: "such as {key: NAME}"},
		{text: "dns: {dot: true, zones: {}}", fails: `such as {listen: ":853"}`},
		{text: zone("update: {key: acme}"), fails: `unknown key "acme"`},
		{text: zone("update: {key: same}, " + withTransfer), fails: "have the same name"},
		{text: zone("update: {allow: [{key: k, names: host}]}"), fails: "outside the zone"},
		{text: zone("update: {allow: [{key: k, names: 'a.*.a.test'}]}"), fails: "want NAME"},
		{text: zone("update: {allow: [{key: k, types: NS}]}"), fails: "cannot change"},
		{text: zone("") + "api: {tls: {acme: {names: b.test}}}", fails: "cannot answer its challenge"},
		{text: "dns: {dot: {listen: '192.0.2.1:53'}, zones: {}}", fails: "another listener"},
	} {
		c, err := Parse("/etc/rota/rota.yaml", []byte(tt.text), options(signedFiles))
		if (err != nil) != (tt.fails != "") || !strings.Contains(fmt.Sprint(err), tt.fails) || strings.Contains(fmt.Sprint(err), p256Secret) {
			t.Errorf("%s\ngot %v, want %q", tt.text, err, tt.fails)
		} else if err == nil {
			if got := said(c.Warnings) + said(c.Notes); !strings.Contains(got, tt.warns) || tt.warns == "" && strings.Contains(got, "zone") {
				t.Errorf("%s\nwarns %s, want %q", tt.text, got, tt.warns)
			}
		}
	}
}

// Each setting that nodes must agree on changes the hash. Only zones with new keys get other defaults.
func TestSOAAndHashFollowTheKeys(t *testing.T) {
	const same = ", soa: {refresh: 1, retry: 1, expire: 1}"
	hashes := map[string]bool{}
	for keys, want := range map[string]string{
		"dnssec: false, update: {key: k}": "7200 1800 1209600", withTransfer: "60 10 1209600", "dnssec: true": "7200 1800 604800",
		"dnssec: {nsec: compact}": "7200 1800 604800", "dnssec: {algorithm: ed25519}": "7200 1800 604800", "dnssec: {key: {file: K.private}}": "7200 1800 604800",
	} {
		c := parse(t, zoneWith(keys, oneEndpoint), signedFiles)
		z, hash := c.DNS.Zones[0], parse(t, zoneWith(keys+same, oneEndpoint), signedFiles).DNS.Packed[0].Hash
		if got := fmt.Sprint(z.Refresh, z.Retry, z.Expire); got != want || hashes[hash] {
			t.Errorf("%s: SOA %s, want %s; the hash of another zone: %v", keys, got, want, hashes[hash])
		}
		hashes[hash] = true
		if strings.Contains(fmt.Sprintf("%s %+v", c.Effective(), z.DNSSEC), p256Secret) {
			t.Error("the private key is shown")
		}
	}
}

func TestSignedZonesFitIntoTheState(t *testing.T) {
	c := parse(t, "dns: {zones: {a.test: {ns: ns.example.net}, b.test: {ns: ns.example.net, dnssec: true}}}")
	at := syntax.Place{File: syntax.NewFile("", "")}
	zones, size := []*zone{{Zone: c.DNS.Zones[0]}, {Zone: c.DNS.Zones[1], at: at}}, len(c.DNS.Packed[1].Records)
	in := newInput(Options{})
	x := crossChecker{Report: in.Report}
	if got := x.packZones(zones, size); got[0].Records != nil || got[1].Records == nil || in.Failed() {
		t.Errorf("with room for one: %v, %s", got, said(in.Errors()))
	}
	if x.packZones(zones, size-1); in.ErrorCount() != 1 {
		t.Errorf("without room: %s", said(in.Errors()))
	}
}

func TestUpdateRules(t *testing.T) {
	c, err := Parse("/etc/rota/rota.yaml", []byte(delegatedZones), roundTripOptions())
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[rota.Name]string{
		"_acme-challenge.a.test.": "TXT", "_acme-challenge.x.y.a.test.": "TXT", "x._acme-challenge.a.test.": "", `_acme-challenge\.x.a.test.`: "",
		"host.a.test.": "A", "x.host.a.test.": "", "x.y.dyn.a.test.": "A", "dyn.a.test.": "", "xdyn.a.test.": "",
	} {
		got := ""
		for _, r := range c.DNS.Zones[0].Update {
			for _, typ := range []rota.Type{rota.TypeA, rota.TypeTXT} {
				if r.Allows("ddns.", name, typ) && !r.Allows("other.", name, typ) {
					got += typ.String()
				}
			}
		}
		if got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

func signingKeyTexts() map[string]string {
	k, _ := ParseSigningKey(p256Private)
	der, _ := x509.MarshalPKCS8PrivateKey(k.Signer)
	pkcs8 := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	secret := func(s string) string { return strings.Replace(p256Private, p256Secret, s, 1) }
	return map[string]string{
		p256Private: p256Public, ed25519Private: ed25519Public, pkcs8: p256Public, strings.ReplaceAll(p256Private, "\n", " \r\n"): p256Public,
		secret(p256Secret[:40] + "6g=="): "<nil>", // a leading zero is left out
		secret(p256Secret[:40]):          "incomplete", secret(strings.Repeat("A", 43) + "="): "damaged", pkcs8[:100]: "incomplete",
		p256Private + ed25519Private: "several", pkcs8 + pkcs8: "several", "Algorithm: 8 (RSASHA256)": "another algorithm", bindKey: "no private key",
	}
}

func TestSigningKeys(t *testing.T) {
	for text, want := range signingKeyTexts() {
		if k, err := ParseSigningKey(text); !strings.Contains(fmt.Sprint(k.Public, err), want) {
			t.Errorf("%s: %s, %v; want %s", text, k.Public, err, want)
		}
	}
}

func FuzzSigningKey(f *testing.F) {
	for text := range signingKeyTexts() {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if k, err := ParseSigningKey(text); (err == nil) != (k.Signer != nil) || strings.Contains(fmt.Sprint(err), p256Secret[:8]) {
			t.Errorf("%q, %v", k.Public, err)
		}
	})
}
