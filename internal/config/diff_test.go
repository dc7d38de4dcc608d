package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestDiff(t *testing.T) {
	const text = `
defaults: {ttl: 20s}
api: {tokens: [{name: ci, role: operator, token: inline-0123456789abcdef}]}
dns: {zones: {example.net: {ns: [ns.example.com], records: "mail A 192.0.2.25\nftp A 192.0.2.21"}}}
publish: {bind: {type: rfc2136, servers: [192.0.2.53]}}
notify: [{type: webhook, url: "https://hooks.example.com/fifth-secret"}]
checks:
  web: {type: http, path: /health}
  lone: {type: http, header: {X-Api-Key: first-secret}}
  idle: {type: tcp, port: 7}
vantage: {uplink: {checks: ["https://192.0.2.9/?token=seventh-secret"]}}
discover:
  - {type: file, path: t.json, service: d.example.org, publish: bind, check: {type: http, header: {X-Token: third-secret}}}
  - {type: srv, name: _a._tcp.example.com, service: e.example.org, publish: bind, ttl: 5}
services:
  a.example.org: {endpoints: [192.0.2.1, 192.0.2.2], publish: bind, check: web}
  b.example.org: {endpoints: [192.0.2.3, host.example.com], checks: [web, "tcp://{}:22"], publish: bind}
  c.example.net: {endpoints: [192.0.2.4], check: lone}
`
	const a, b = "a.example.org", "b.example.org"
	for _, x := range []struct {
		edit []string
		want string
	}{
		{[]string{"[192.0.2.1, 192.0.2.2], publish: bind", "[192.0.2.2, {address: 192.0.2.1}], ttl: 20, publish: [bind]"}, "The effective configuration does not change."},
		{[]string{`"tcp://{}:22"`, "{type: tcp, port: 22}"}, "The effective configuration does not change."},
		{[]string{"/health", "/ready"}, "changed check web of 2 services: " + a + ", " + b + "\n  ~ path: /health -> /ready"},
		{[]string{"/health", "/health, host: in.example.com"}, "changed check web of 2 services: " + a + ", " + b + "\n  ~ host: (name of the service) -> in.example.com"},
		{[]string{"20s", "10s"}, "changed settings\n  ~ discover.file.ttl: 20 -> 10\n" +
			"changed 3 services: " + a + ", " + b + ", c.example.net\n  ~ ttl: 20 -> 10"},
		{[]string{"  a.example.org", "#"}, "removed service " + a + "\n  The failover ends. The records stay at bind, without checks, until you run `rota remove`."},
		{[]string{"c.example.net", "d.example.net", "[192.0.2.4]", "[192.0.2.4, {address: 192.0.2.5, priority: 2}], ttl: 1h"}, "removed service c.example.net\n  The failover ends. rota's name server drops the records.\n" +
			"added service d.example.net\n  + endpoints: [192.0.2.4, 192.0.2.5 (priority 2)]\n  + checks: [lone]\n  + ttl: 3600\n  + publish: [dns]"},
		{[]string{", check: lone", ""}, "removed check lone of service c.example.net\n  The failover ends: without a check, an endpoint always counts as up."},
		{[]string{`[web, "tcp`, `["tcp`}, "removed check web of service " + b + "\n  The failover by this check ends. Other checks remain."},
		{[]string{"192.0.2.2]", "{address: 192.0.2.2, weight: 3, check: {use: web, port: 81}}]"}, "changed service " + a + "\n  ~ endpoints.192.0.2.2.weight: 1 -> 3\n" +
			"changed check web at 192.0.2.2 of service " + a + "\n  ~ port: 80 -> 81"},
		{[]string{"[192.0.2.4], check: lone", "[192.0.2.5]"}, "removed check lone of service c.example.net\n  The failover ends: without a check, an endpoint always counts as up.\n" +
			"changed service c.example.net\n  - endpoints.192.0.2.4: {weight: 1, priority: 1, checks: [lone]}\n" +
			"  + endpoints.192.0.2.5: {weight: 1, priority: 1, checks: []}"},
		{[]string{"  - {type: file", "#"}, "removed discover source file\n  The failover ends for the names that only this source provides."},
		{[]string{"ttl: 5", "ttl: 6"}, "changed settings\n  ~ discover.srv:e.example.org.ttl: 5 -> 6"},
		{[]string{"seventh-", "eighth-"}, "changed settings\n  ~ vantage.uplink.checks: *** (the secret differs)"},
		{[]string{"port: 7", "port: 9"}, "changed settings\n  ~ checks.idle.port: 7 -> 9"},
		{[]string{"role: operator", "role: admin"}, "changed settings\n  ~ api.tokens.ci.role: operator -> admin"},
		{[]string{"192.0.2.25", "192.0.2.26"}, "changed settings\n  - dns.zones.example.net.records: mail.example.net. 3600 IN A 192.0.2.25\n  + dns.zones.example.net.records: mail.example.net. 3600 IN A 192.0.2.26"},
		{[]string{`[web, "tcp://{}:22"]`, `["tcp://{}:22", web]`}, "changed service " + b + "\n  ~ checks: [web, tcp://{}:22] -> [tcp://{}:22, web]"},
		{[]string{"first-", "second-"}, "changed check lone of service c.example.net\n  ~ header.X-Api-Key: *** (the secret differs)"},
		{[]string{"fifth-", "sixth-"}, "changed settings\n  ~ notify.webhook.url: https://hooks.example.com/*** (the secret differs)"},
		{[]string{"inline-", "other-", "third-", "fourth-"}, "changed settings\n  ~ api.tokens.ci.token: *** (the secret differs)\n" +
			"  ~ discover.file.checks.1.header.X-Token: *** (the secret differs)"},
	} {
		got := parse(t, text).Diff(parse(t, strings.NewReplacer(x.edit...).Replace(text))).Text()
		if got != x.want+"\n" {
			t.Errorf("%q: got\n%swant\n%s", x.edit, got, x.want)
		}
	}
	const sites = "sites: {ams: {at: [52.4, 4.9], serves: default}, nyc: {at: [40.7, -74]}}"
	if got := parse(t, text+sites).Diff(parse(t, text+strings.Replace(sites, "-74", "140", 1))).Text(); !strings.Contains(got, "sites.nyc.serves") {
		t.Errorf("other coordinates: %s", got)
	}
	if shown := string(parse(t, text).Effective()); strings.Contains(shown, "-secret") {
		t.Errorf("a secret is shown:\n%s", shown)
	}
}

// BenchmarkDiff reads and compares two versions. Every second service has a check of its own.
func BenchmarkDiff(b *testing.B) {
	version := func(services, changed int) []byte {
		text := []byte("publish: {bind: {type: rfc2136, servers: 192.0.2.53}}\nchecks: {web: {type: https, auth: {bearer: {file: token}}}}\nservices:\n")
		for i := range services {
			check, first := "web", 10
			if i < changed {
				first = 11
			}
			if i%2 == 1 {
				check = fmt.Sprintf("{type: http, path: /%d/%d}", first, i)
			}
			text = fmt.Appendf(text, "  s%d.example.org: {endpoints: [%d.1.%d.%d, 192.0.2.1], check: %s, publish: bind}\n", i, first, i/250, i%250+1, check)
		}
		return text
	}
	for _, x := range []struct{ services, changed int }{{20, 1}, {10_000, 1}, {10_000, 10_000}} {
		b.Run(fmt.Sprintf("%d of %d", x.changed, x.services), func(b *testing.B) {
			before, after := version(x.services, 0), version(x.services, x.changed)
			for b.Loop() {
				r := VersionReader{Options: options(tree{})}
				old, err1 := r.Parse("/old/rota.yaml", before)
				next, err2 := r.Parse("/new/rota.yaml", after)
				if err1 != nil || err2 != nil {
					b.Fatal(err1, err2)
				}
				if d := old.Diff(next.Config); d.CompareFiles(old, next) != nil || len(d.Changes) < x.changed || d.Text() == "" {
					b.Fatal("changes are missing")
				}
			}
		})
	}
}
