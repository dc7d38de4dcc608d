package config

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/provider/all"
	"github.com/rota-dns/rota/internal/provider/autodns"
	"github.com/rota-dns/rota/internal/provider/cloudflare"
	"github.com/rota-dns/rota/internal/provider/desec"
	"github.com/rota-dns/rota/internal/provider/digitalocean"
	"github.com/rota-dns/rota/internal/provider/dynu"
	"github.com/rota-dns/rota/internal/provider/externaldns"
	"github.com/rota-dns/rota/internal/provider/libdns"
	"github.com/rota-dns/rota/internal/provider/mock"
	"github.com/rota-dns/rota/internal/provider/powerdns"
	"github.com/rota-dns/rota/internal/provider/rfc2136"
	"github.com/rota-dns/rota/internal/provider/route53"
	"github.com/rota-dns/rota/internal/provider/script"
	"github.com/rota-dns/rota/internal/provider/zonefile"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// using puts a publisher into a configuration with one service that it publishes.
func using(publisher string, more ...string) string {
	return "publish: {p: {" + publisher + "}}\nservices: {www.example.org: {ttl: 1h, endpoints: [192.0.2.1], check: \"http://{}/\", publish: p}}\n" + strings.Join(more, "\n")
}

func TestPublisherWritesAloneIfItsTypeAllows(t *testing.T) {
	const url = "services: {www.example.org: {endpoints: [192.0.2.1], publish: 'rfc2136://192.0.2.53/example.org%s'}}"
	for text, want := range map[string]bool{
		using("type: rfc2136, servers: a"):                           true,
		using("type: rfc2136, servers: a, without_leader: failover"): true,
		using("type: rfc2136, servers: a, without_leader: keep"):     false,
		using("type: cloudflare, token: opensesame"):                 true,
		using("type: digitalocean, token: opensesame"):               false,
		fmt.Sprintf(url, ""):                                         true,
		fmt.Sprintf(url, "?without_leader=keep"):                     false,
	} {
		if got := parse(t, text).Publishers[0].WritesAlone(); got != want {
			t.Errorf("writes alone: %v, want %v, in\n%s", got, want, text)
		}
	}
}

var publisherFiles = tree{"/etc/rota/t": "opensesame", "/etc/rota/base": secret64, "/etc/rota/json": `{"token": "opensesame"}`, "/etc/rota/tsig.key": bindKey}

const twoKeys = "keys: {old: {file: tsig.key}, new: {secret: {file: base}}}"

func TestPublishersHaveDefaults(t *testing.T) {
	token := text.NewSecret("opensesame", "file:/etc/rota/t")
	ddns := []Key{{Name: "ddns.", Algorithm: "hmac-sha512.", Secret: text.NewSecret(secret64, "file:/etc/rota/tsig.key")}}
	for in, want := range map[string]Publisher{
		"type: rfc2136, servers: 192.0.2.53, key: old": {
			Settings: &rfc2136.Options{Servers: []string{"192.0.2.53:53"}, Transport: "auto"}, Keys: ddns, MaxRecords: 100, ReadEvery: time.Minute,
		},
		"type: nsupdate, servers: a.b, key: old": {Settings: &rfc2136.NSUpdateOptions{
			Command: []string{"nsupdate"}, Servers: rfc2136.Options{Servers: []string{"a.b:53"}}, Timeout: 10 * time.Second,
		}, Keys: ddns, MaxRecords: 100, ReadEvery: time.Minute},
		"type: powerdns, url: \"http://127.0.0.1:8081/\", token: {file: t}": {
			Settings: &powerdns.Options{URL: "http://127.0.0.1:8081", Key: token, Server: "localhost"}, ReadEvery: time.Minute,
		},
		"type: autodns, user: me, password: {file: t}": {Settings: &autodns.Options{
			URL: "https://api.autodns.com/v1", User: text.NewSecret("me", ""), Password: token, Context: 4,
		}, MinTTL: 1},
		"type: dynu, token: {file: t}": {Settings: &dynu.Options{URL: "https://api.dynu.com/v2", Token: token}, MinTTL: 30},
		"type: dynu, token: {file: t}, proxy: \"http://p.b:3128\"": {
			Settings: &dynu.Options{URL: "https://api.dynu.com/v2", Token: token, Proxy: text.NewSecret("http://p.b:3128", "")}, MinTTL: 30,
		},
		"type: digitalocean, token: {file: t}": {Settings: &digitalocean.Options{URL: "https://api.digitalocean.com/v2", Token: token}, MinTTL: 30},
		"type: cloudflare, token: {file: t}": {
			Settings: &cloudflare.Options{URL: "https://api.cloudflare.com/client/v4", Token: token, Proxied: "keep", MinTTL: 60}, MinTTL: 60,
		},
		"type: cloudflare, proxied: on, min_ttl: 30, token: {file: t}": {
			Settings: &cloudflare.Options{URL: "https://api.cloudflare.com/client/v4", Token: token, Proxied: "on", MinTTL: 30}, MinTTL: 30, Proof: Proof{Off: true},
		},
		"type: route53": {Settings: &route53.Options{Watch: true}, MaxRecords: 400},
		"type: desec, token: {file: t}": {
			Settings: &desec.Options{URL: "https://desec.io/api/v1", Token: token, MinTTL: 900}, MinGap: 5 * time.Second, ReadEvery: 15 * time.Minute, MinTTL: 900,
		},
		"type: webhook, url: \"https://a.b/c\", secret: {file: base}": {Settings: &script.WebhookOptions{
			URL: "https://a.b/c", Secret: text.NewSecret(secret64, "file:/etc/rota/base"), Timeout: 10 * time.Second,
		}, ReadEvery: time.Minute},
		"type: exec, command: [update]": {Settings: &script.ExecOptions{Command: []string{"update"}, Mode: "json", Timeout: 10 * time.Second}, ReadEvery: time.Minute},
		"type: external-dns-webhook, url: \"http://[::1]:8888\"": {
			Settings: &externaldns.Options{URL: "http://[::1]:8888", Timeout: 10 * time.Second}, ReadEvery: time.Minute,
		},
		"type: libdns, provider: x, settings: {file: json}, min_ttl: 60": {
			Settings: &libdns.Options{Name: "x", Settings: text.NewSecret(`{"token": "opensesame"}`, "file:/etc/rota/json"), MinTTL: 60}, MinTTL: 60,
		},
		"type: zonefile, path: a.zone": {Settings: &zonefile.Options{Path: "/etc/rota/a.zone", Timeout: 10 * time.Second}, ReadEvery: time.Minute},
		"type: mock, zones: z":         {Settings: &mock.Options{Zones: "/etc/rota/z"}, ReadEvery: time.Minute, Proof: Proof{Off: true}},
		"type: mockjson, zones: z, state: s": {
			Settings: &mock.JSONOptions{Options: mock.Options{Zones: "/etc/rota/z", State: "/etc/rota/s"}}, ReadEvery: time.Minute, Proof: Proof{Off: true},
		},
	} {
		c := parse(t, using(in, twoKeys), publisherFiles)
		want.Name, want.MinGap = "p", cmp.Or(want.MinGap, time.Second)
		want.Type, _, _ = strings.Cut(strings.TrimPrefix(in, "type: "), ",")
		want.AloneReadGap = kindOfPublisher(all.Kinds(), want.Type).AloneReadGap
		if want.MaxRecords == 0 {
			want.MaxRecords = 1000
		}
		if want.ReadEvery == 0 {
			want.ReadEvery = 5 * time.Minute
		}
		if !want.Proof.Off {
			want.Proof = Proof{Within: 2 * time.Minute, Every: 5 * time.Minute}
		}
		if d := gocmp.Diff([]Publisher{want}, c.Publishers, secrets, ownSettings); d != "" {
			t.Errorf("%s: %s", in, d)
		}
		if len(c.Warnings) > 0 {
			t.Errorf("%s: %s", in, said(c.Warnings))
		}
	}
}

// Who reads without the types of publishers is told that there are none, and still finds the rest.
func TestWithoutTypesOfPublishers(t *testing.T) {
	o := options(publisherFiles)
	o.Publishers = nil
	_, err := Parse("/etc/rota/rota.yaml", []byte(using("type: dynu, token: {file: t}")), o)
	if err == nil || !strings.Contains(err.Error(), `type "dynu": want nothing`) {
		t.Error(err)
	}
	o.filesystem = tree{"/etc/rota/rota.yaml": "node: {data_dir: /d}\n" + using("type: dynu, token: {file: t}")}
	if dir := DataDir("/etc/rota/rota.yaml", o); dir != "/d" {
		t.Errorf("data_dir %q", dir)
	}
}

func TestKeysOfAPublisherForAChange(t *testing.T) {
	c := parse(t, using("type: rfc2136, servers: a, keys: [new, old]", twoKeys), publisherFiles)
	var names []rota.Name
	for _, k := range c.Publishers[0].Keys {
		names = append(names, k.Name)
	}
	if !slices.Equal(names, []rota.Name{"new.", "ddns."}) {
		t.Errorf("keys %v, want the new one first", names)
	}
}

func TestPublisherThatNothingUses(t *testing.T) {
	c := parse(t, "publish: {b: {type: dynu, token: {file: t}}, a: {type: rfc2136, servers: a}}\n"+with("endpoints: [192.0.2.1]\ncheck: http://{}/"), publisherFiles)
	if len(c.Publishers) != 0 || len(c.Idle) != 2 || c.Idle[0].Name != "a" || c.Idle[1].Settings.(*dynu.Options).Token.Reveal() != "opensesame" || len(c.Warnings) != 0 {
		t.Errorf("%+v %+v %s", c.Publishers, c.Idle, said(c.Warnings))
	}
}

func TestBadPublishers(t *testing.T) {
	for in, want := range map[string]string{
		"servers: a":                            `1:14: publisher "p" has no type: want rfc2136,`,
		"type: rfc2316":                         `1:21: publisher "p": type "rfc2316": want rfc2136`,
		"type: rfc2136":                         `1:14: publisher "p" (rfc2136) has no servers`,
		"type: rfc2136, servers: []":            "servers is empty",
		"type: rfc2136, servers: [a, \"a:53\"]": `server a:53 appears twice`,
		"type: rfc2136, servers: a, key: old, keys: [new]":                                 "key and keys are both set",
		"type: rfc2136, servers: a, keys: [new, nwe]":                                      `unknown key "nwe" (did you mean "new"?)`,
		"type: rfc2136, servers: a, keys: [new, new]":                                      `key "new" appears twice`,
		"type: rfc2136, servers: a, keys: [new, old, new]":                                 "has 3 entries: want at most 2",
		"type: rfc2136, servers: a, transport: tls":                                        `"tls": want auto, udp or tcp`,
		"type: rfc2136, servers: a, zone_transfer: on":                                     `zone_transfer "on": want auto or off`,
		"type: rfc2136, servers: a, plain_reads: yes":                                      "want true or false",
		"type: rfc2136, servers: a, zone: example.org, zones: [example.org]":               "zone and zones are both set",
		"type: rfc2136, servers: a, zones: [example.org, Example.org.]":                    "zone example.org appears twice",
		"type: rfc2136, servers: a, zones: [example.org, auto]":                            "auto cannot be combined",
		"type: rfc2136, servers: a, zones: []":                                             "zones is empty",
		"type: rfc2136, servers: a, zones: [a..b]":                                         "empty label",
		"type: rfc2136, servers: a, zone: example.net":                                     `service "www.example.org" is not in zone example.net of publisher "p"`,
		"type: rfc2136, servers: a, zones: [example.net, example.com]":                     `is in none of the zones of publisher "p" (example.com, example.net)`,
		"type: rfc2136, servers: a, max_records: 0":                                        "0 is out of range",
		"type: rfc2136, servers: a, dry_run: maybe":                                        `"maybe": want true or false`,
		"type: rfc2136, servers: a, min_gap: 0s":                                           "0s is out of range",
		"type: rfc2136, servers: a, min_gap: 2h":                                           "2h is out of range",
		"type: rfc2136, servers: a, min_gap: 5":                                            `"5" has no unit`,
		"type: rfc2136, servers: a, read_every: 1ms":                                       "1ms is out of range",
		"type: rfc2136, servers: a, without_leader: yes":                                   "want failover or keep",
		"type: exec, command: [/bin/true], zones: [example.org], without_leader: failover": "which type exec does not offer",
		"type: rfc2136, servers: a, proof: on":                                             `proof "on": want off`,
		"type: rfc2136, servers: a, proof: {server: a}":                                    `unknown key "server" in publisher "p" (rfc2136): proof (did you mean "servers"?)`,
		"type: rfc2136, servers: a, proof: {servers: [a, auto]}":                           "auto cannot be combined",
		"type: rfc2136, servers: a, proof: {servers: [a, \"a:53\"]}":                       "proof: server a:53 appears twice",
		"type: rfc2136, servers: a, proof: {resolvers: [1.2.3]}":                           "want four parts",
		"type: rfc2136, servers: a, proof: {within: 1ms}":                                  "1ms is out of range",
		"type: rfc2136, servers: a, proof: {every: 1s}":                                    "1s is out of range",
		"type: rfc2136, servers: a, token: {file: t}":                                      `unknown key "token" in publisher "p" (rfc2136)`,
		"type: nsupdate, servers: a, command: bin/nsupdate":                                `"bin/nsupdate" is a relative path`,
		"type: nsupdate, servers: a, command: [./nsupdate]":                                `"./nsupdate" is a relative path`,
		"type: nsupdate, servers: a, command: nsupdate -v":                                 "no shell reads it",
		"type: nsupdate, servers: a, timeout: 1h":                                          "1h is out of range",
		"type: powerdns, token: {file: t}":                                                 `publisher "p" (powerdns) has no url`,
		"type: powerdns, url: \"http://127.0.0.1\"":                                        "has no token",
		"type: powerdns, url: localhost, token: {file: t}":                                 "want an absolute URL",
		"type: powerdns, url: \"ftp://a/\", token: {file: t}":                              "want an absolute URL",
		"type: powerdns, url: \"http://192.0.2.1\", token: {file: t}":                      "use https, or write insecure: true",
		"type: powerdns, url: \"http://a:99999\", token: {file: t}":                        "99999 is out of range",
		"type: powerdns, url: \"https://a/?b=c\", token: {file: t}":                        "url has a query",
		"type: powerdns, url: \"https://a/#b\", token: {file: t}":                          "has a fragment",
		"type: powerdns, url: \"https://me:hush@a/\", token: {file: t}":                    "URL with user and password is not taken",
		"type: powerdns, url: [a], token: {file: t}":                                       "url is a list: want a URL",
		"type: autodns, user: me":                                                          "has no password",
		"type: autodns, password: {file: t}":                                               "has no user",
		"type: autodns, user: me, password: {file: no}":                                    "no: no such file",
		"type: autodns, user: me, password: {file: t}, context: -1":                        "-1 is out of range",
		"type: libdns, provider: x, settings: {file: t}, requests_per_minute: 19":          "at least 20 requests",
		"type: dynu":                                        "has no token",
		"type: dynu, token: {env: NONE}":                    "environment variable NONE is not set",
		"type: dynu, token: {file: tsig.key}":               `publisher "p": the token has several lines (the token alone, in one line)`,
		"type: dynu, token: ''":                             "is empty: want {file: PATH}",
		"type: cloudflare, token: {file: t}, proxied: true": `proxied "true": want keep, on or off`,
		"type: dynu, token: {file: t}, proxy: p.b":          "want off, or the URL of a proxy such as http://proxy.example.org:3128",
		"type: dynu, token: {file: t}, proxy: {file: t}":    "proxy: want off, or the URL of a proxy",
		"type: rfc2136, servers: a, proxy: off":             "proxy",
		"type: powerdns, url: \"http://[::1]:1\", token: {file: t}, proxy: \"http://p.b:3128\"": "proxy leads to APIs by https only",
		"type: cloudflare, token: [a]":                                             "token is a list: want",
		"type: route53, role: admin":                                               `"admin" is no role`,
		"type: google, project: p":                                                 "exactly one of credentials and identity",
		"type: google, identity: machine":                                          "identity needs project",
		"type: azure, subscription: s, resource_group: g":                          "exactly one of client_secret and identity",
		"type: azure, client_secret: {file: t}":                                    "needs tenant and client_id",
		"type: route53, region: Frankfurt":                                         `"Frankfurt" is no region`,
		"type: route53, zone_id: example.org":                                      `"example.org" is no id of a hosted zone`,
		"type: route53, private: maybe":                                            `private "maybe": want true or false`,
		"type: route53, wait: forever":                                             "want insync or none",
		"type: route53, access_key: a":                                             "belong together",
		"type: route53, access_key: a, secret_key: {file: t}, profile: x":          "both profile and access_key",
		"type: webhook, url: \"https://a/\"":                                       "has no secret",
		"type: mock":                                                               `publisher "p" (mock) has no zones`,
		"type: webhook, url: \"https://a/\", secret: {file: t}":                    "1:57: publisher \"p\": the secret that signs has 10 bytes: want at least 16",
		"type: webhook, url: \"https://a/\", secret: {file: base}, signed: 1":      `signed "1": want true or false`,
		"type: webhook, url: \"http://192.0.2.1/\", secret: {file: base}":          "could be forged",
		"type: webhook, url: \"https://a/\", secret: {file: base}, insecure: true": `unknown key "insecure"`,
		"type: webhook, secret: {file: t}":                                         "has no url",
		"type: exec":                                                               "has no command",
		"type: exec, command: update":                                              "command is a value: want a list",
		"type: exec, command: []":                                                  "command is empty",
		"type: exec, command: [a/b]":                                               `"a/b" is a relative path`,
		"type: exec, command: ['']":                                                "command: is empty",
		"type: exec, command: [a], mode: smple":                                    `did you mean "simple"?`,
		"type: exec, command: [a], mode: simple":                                   "write servers: [ADDRESS]",
		"type: exec, command: [a], servers: a":                                     "remove it, or write mode: simple",
		"type: zonefile":                                                           "has no path",
		"type: zonefile, path: a, zone: example.net":                               "is not in zone example.net",
		"type: zonefile, path: a, reload: [b/c]":                                   "reload: \"b/c\" is a relative path",
		"type: mockjson, zones: a":                                                 "has no state",
		"type: mockjson, state: a, zones: z, proof: {within: 1m}":                  "there can be no propagation check",
		"type: mock, zones: z, state: a":                                           `unknown key "state"`,
	} {
		got := said(problems(t, using(in, twoKeys), publisherFiles))
		if !strings.Contains(got, want) {
			t.Errorf("%s: got\n%swant %s", in, got, want)
		}
		// What is wrong is wrong whether a service uses it or not.
		ofService := slices.ContainsFunc([]string{"zone example.net", "in none of", "not supported"}, func(s string) bool { return strings.Contains(want, s) })
		if ofService {
			continue
		}
		idle := strings.Replace(using(in, twoKeys), "publish: p}", "publish: \"rfc2136://192.0.2.53\"}", 1)
		if got := said(problems(t, idle, publisherFiles)); !strings.Contains(got, want) {
			t.Errorf("%s, unused: got\n%swant %s", in, got, want)
		}
	}
}

func TestPublishersSayWhatTheyChange(t *testing.T) {
	for in, want := range map[string]string{
		"type: rfc2136, servers: a":                                                    `publisher "p" sends its updates unsigned (add key: NAME`,
		"type: digitalocean, token: {file: t}":                                         `service "www.example.org" will be published with a TTL of at least 30s by publisher "p": digitalocean takes no less (write ttl: 30s)`,
		"type: desec, token: {file: t}":                                                "with a TTL of at least 15m by",
		"type: powerdns, url: \"http://192.0.2.1\", insecure: true, token: {file: t}":  "cross the network in the clear",
		"type: powerdns, url: \"https://192.0.2.1\", insecure: true, token: {file: t}": "insecure has no effect",
		"type: dynu, token: opensesame":                                                "a secret is written in the configuration itself",
	} {
		c := parse(t, strings.Replace(using(in), "ttl: 1h", "ttl: 5s", 1), publisherFiles)
		if got := said(c.Warnings); !strings.Contains(got, want) {
			t.Errorf("%s: got\n%swant %s", in, got, want)
		}
	}
}

// A TTL that a provider refuses is an error with the nearest one that it takes.
func TestTooLargeTTL(t *testing.T) {
	for in, refused := range map[string]bool{"type: desec, token: {file: t}": true, "type: cloudflare, token: {file: t}, zones: example.org": true, "type: dynu, token: {file: t}": false} {
		for ttl, want := range map[string]bool{"1d": false, "2d": refused} {
			text := strings.Replace(using(in), "ttl: 1h", "ttl: "+ttl, 1)
			if !want {
				parse(t, text, publisherFiles)
			} else if got := said(problems(t, text, publisherFiles)); !strings.Contains(got, `has TTL 2d, and publisher "p" refuses it`) || !strings.Contains(got, "(write ttl: 1d)") {
				t.Errorf("%s, %s: got\n%s", in, ttl, got)
			}
		}
	}
}

func TestFallbackAtTheApexOfAProvidersZone(t *testing.T) {
	text := func(publisher, service string) string {
		return "publish: {p: {" + publisher + "}}\nservices: {example.org: {endpoints: [192.0.2.1], " + service + "publish: p, safety: {on_all_down: fallback, fallback: {cname: sorry.example.net}}}}"
	}
	for _, in := range []string{
		text("type: route53, zones: example.org", ""), text("type: rfc2136, servers: a, zone: example.org", ""), text("type: dynu, token: {file: t}", "zone: example.org, "),
	} {
		if got := said(problems(t, in, publisherFiles)); !strings.Contains(got, "can be no CNAME (fallback)") {
			t.Errorf("%s: got\n%s", in, got)
		}
	}
	parse(t, text("type: cloudflare, token: {file: t}, zones: example.org", ""), publisherFiles)
	parse(t, text("type: route53, zones: org", ""), publisherFiles)
}

func TestTooManyRecordsForAPublisher(t *testing.T) {
	var addresses []string
	for i := range 1001 {
		addresses = append(addresses, fmt.Sprintf("10.0.%d.%d", i/200, i%200+1))
	}
	for in, want := range map[string]string{
		"type: rfc2136, servers: a, max_records: 50":         "has 100 A records and publisher \"p\" takes 50",
		"type: mockjson, zones: a, state: b, max_records: 7": "takes 7 (max_records) (split the service, or write policy: {answers: 7})",
	} {
		got := said(problems(t, strings.Replace(using(in), "192.0.2.1", strings.Join(addresses, ", "), 1), publisherFiles))
		if !strings.Contains(got, want) {
			t.Errorf("%s: got\n%swant %s", in, got, want)
		}
	}
}

func TestEveryErrorOfPublishersAtOnce(t *testing.T) {
	got := said(problems(t, `publish:
  a: {type: rfc2136, servers: [1.2.3], key: nokey, min_gap: 5, zones: [a..b], proof: {within: 0s}}
  b: {type: cloudflare, token: {file: none}, proxid: keep, dry_run: 1}
  c: {type: exec, command: [a/b], mode: x, timeout: 1}
  d: {type: powerdns, url: "http://192.0.2.1/?x", token: {env: NONE}}
  e: {typ: rfc2136, min_gap: 7}
services:
  www.example.org: {endpoints: [192.0.2.1], publish: [a, b, f]}
ownership: {registry: dns, owner: '', prefix: A.}
`))
	for _, want := range []string{
		"2:32: publisher \"a\" (rfc2136): servers: 1.2.3 is no IPv4 address", `2:45: unknown key "nokey"`, `min_gap: "5" has no unit`, "empty label", "0s is out of range",
		"none: no such file", `did you mean "proxied"?`, `dry_run "1": want true or false`, `"a/b" is a relative path`, `mode "x"`, `timeout: "1" has no unit`,
		"use https, or write insecure: true", "url has a query", "NONE is not set", `publisher "e" has no type`, `did you mean "type" by "typ"?`, `min_gap: "7" has no unit`,
		`unknown publisher "f"`, `registry "dns": want none or txt`, "ownership: owner: is empty", `"A." is no prefix`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got\n%swant %s", got, want)
		}
	}
}

func TestSecretsOfPublishersAreNotRepeated(t *testing.T) {
	const hush = "hush-hush-hush"
	for _, in := range []string{
		"type: dynu, tokn: " + hush, "type: dynu, token: [" + hush + "]", "type: powerdns, url: \"https://me:" + hush + "@a/\", token: {file: t}",
		"type: dynu, token: {file: t}, proxy: \"http://me:a " + hush + "@p:1\"", "type: dynu, token: {file: t}, proxy: 'http://me:a/" + hush + "@p:1'",
		"type: dynu, token: {file: t}, proxy: http://me:a/" + hush + "@p:1", "type: dynu, token: {file: t}, proxy: \"http://me:a@" + hush + "/@p:1\"",
		"type: dynu, token: {file: t}, proxy: http://" + hush + "@p:1/path",
		"type: autodns, user: a, password: " + hush + ", x: y", "type: webhook, secret: " + hush + ", url: a", "type: route53, secret_key: " + hush,
		"type: cloudflare, token: " + hush + ", proxied: " + hush, "type: cloudflare, token: {plain: " + hush + "}",
		"type: libdns, provider: a, settings: {api_token: " + hush + "}", "type: libdns, provider: a, settings: {more: [{b: " + hush + "}]}",
	} {
		_, err := Parse("/etc/rota/rota.yaml", []byte(using(in)), options(publisherFiles))
		if err == nil {
			t.Errorf("%s: accepted", in)
			continue
		}
		all, _ := errors.AsType[*syntax.Errors](err)
		j, _ := json.Marshal(all)
		if strings.Contains(err.Error()+string(j), hush) {
			t.Errorf("%s: repeated:\n%v", in, err)
		}
	}
	for _, in := range []string{"type: autodns, user: me, password: " + hush, "type: dynu, token: {file: t}, proxy: \"http://me:" + hush + "@p.b:3128\""} {
		c := parse(t, using(in), publisherFiles)
		if out := fmt.Sprintf("%+v %#v %s %s", c, c.Publishers[0].Settings, c.Effective(), said(c.Warnings)); strings.Contains(out, hush) {
			t.Errorf("shown: %s", out)
		}
		if len(c.Warnings) == 0 {
			t.Errorf("%s: no warning", in)
		}
	}
}
