package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/migrate"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/util/exitcode"
)

// effective returns what a configuration means, with all defaults.
func effective(t *testing.T, text string) string {
	t.Helper()
	t.Setenv("AUTODNS_USERNAME", "robot")
	t.Setenv("AUTODNS_PASSWORD", "secret")
	t.Setenv("PASSWORD_OF_ROBOT", "secret")
	t.Setenv("CF_API_TOKEN", "secret")
	cfg, err := config.Parse("rota.yaml", []byte(text), build.WithKinds(config.Options{NoSecrets: true, KeyNames: true}))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return string(cfg.Effective())
}

// migrated runs `rota migrate` and returns the new configuration.
func migrated(t *testing.T, args ...string) string {
	t.Helper()
	var out, errs bytes.Buffer
	a := &app{out: &out, err: &errs, getenv: os.Getenv}
	if code := a.main(context.Background(), append([]string{"migrate"}, args...)); code != exitcode.OK && code != exitcode.Found {
		t.Fatalf("exit code %d: %s", code, errs.String())
	}
	return out.String()
}

const dynlbdOptions = "dns_mode: rfc2136\ndnsttl: '60'\nping_timeout: '3'\nthread_timeout: '30'\ntsig_key_name: 'lb.example.org.'\ntsig_key_value: 'c2VjcmV0'\n" +
	"nameserver: '192.0.2.53'\nshm_key: '1'\n"

const fromDynlbd = `
keys: {lb.example.org: {algorithm: hmac-sha512, secret: {file: tsig.key}}}
publish: {bind: {type: rfc2136, servers: 192.0.2.53, key: lb.example.org, transport: tcp}}
checks: {ping: {type: icmp, count: 3, loss: 5%, timeout: 3s}}
defaults: {ttl: 60s, interval: 20s, timeout: 3s, fall: 1, rise: 1}
safety: {fail_open_below: 0%, min_hold: 0s, max_change: {records: 100%}}
`

const fromNect = `
api: {listen: ":8080"}
defaults: {ttl: 60s, interval: 1s, timeout: 1s, fall: 1, rise: 1}
safety: {fail_open_below: 0%, min_hold: 0s}
`

const fromRrdnsd = `
metrics: {statsd: {address: "127.0.0.1:8125", compat: rrdnsd}}
defaults: {fall: 1, rise: 1}
`

const healthagents = `
vantage: {quorum: majority, nodes: false, max_age: 45s, agents: {accept: [a, b, c], healthagent: {listen: ":443", tls: {cert: healthd.crt, key: healthd.key, client_ca: ca.crt}}}}
`

// Each old configuration means the same as the new one beside it.
func TestMigrate(t *testing.T) {
	for _, c := range []struct{ name, program, old, want string }{
		{"different modules", "dynlbd", "www.example.org:\n  192.0.2.1:\n  192.0.2.2: [cpu, net.eth0]\n  192.0.2.3: [mem, load]\n" + dynlbdOptions, fromDynlbd + `
services:
  www.example.org:
    publish: bind
    endpoints:
      - {address: 192.0.2.1, checks: [ping]}
      - {address: 192.0.2.2, checks: [ping, {type: node_exporter, ping: false, rules: [cpu, net(eth0)]}]}
      - {address: 192.0.2.3, checks: [ping, {type: node_exporter, ping: false, rules: [mem_free(MemFree), load1]}]}
`},
		{
			"IPv6, CRLF, a byte order mark and a repeated key", "dynlbd", "\ufeff" + strings.ReplaceAll(dynlbdOptions+"dnsttl: '60' # again\n\"a.example.org\":\n  2001:db8::1:\t# only a ping\n  fe80::1%eth0:\n", "\n", "\r\n"),
			fromDynlbd + `services: {a.example.org: {endpoints: ["2001:db8::1", "fe80::1%eth0"], checks: [ping], publish: bind}}`,
		},

		{"the script, with a key", "hiveary", `import dns.update
server_addr = "ns.example.org"   # primary
keyring = dns.tsigkeyring.from_text({'ddns.' : 'c2VjcmV0'})
fqdn = '%s.hosts.example.org.' % hostname
ttl = 300
service = hostname.split('-')[0]
forward = dns.update.Update('example.org.', keyring=keyring, keyalgorithm='hmac-sha512')
ptr_update = dns.update.Update('8.b.d.0.1.0.0.2.ip6.arpa.', keyring=keyring)
`, `
keys: {ddns: {algorithm: hmac-sha512, secret: {file: tsig.key}}}
publish: {ns: {type: rfc2136, servers: ns.example.org, transport: tcp, key: ddns}}
discover:
  - type: register
    host_name: "{service}-{env}"
    service_name: "{service}.example.org"
    also: {host_record: "{host}.hosts.example.org", ptr: 8.b.d.0.1.0.0.2.ip6.arpa}
    ttl: 5m
    publish: ns
`},
		{"the Salt template", "hiveary", `#!/usr/bin/{{ pillar['pkgs']['python'] }}
eth_ip = '{{ salt["network.interfaces"]()["ens3"]["inet"][0]["address"] }}'
server_addr = 'ns.example.org'
fqdn = '{{ grains["host"] }}.example.org.'
ttl = 7200
skynet_update = dns.update.Update('example.org.')
service = '{{ grains["host"] }}'.split('-')[1]
ptr_update = dns.update.Update('0.10.in-addr.arpa.')
`, `
publish: {ns: {type: rfc2136, servers: ns.example.org}}
discover:
  - type: register
    host_name: "{id}-{service}-{env}"
    service_name: "{service}.example.org"
    also: {host_record: "{host}.example.org", ptr: 0.10.in-addr.arpa}
    ttl: 2h
    networks: [10.0.0.0/16]
    publish: ns
`},

		{"CoreDNS with variables", "dnslb", `apiVersion: v1
kind: ConfigMap
data:
  Corefile: ". {\n k8s_external {$DOMAIN} {\n ttl 20\n }\n}"
---
apiVersion: apps/v1
kind: DaemonSet
spec: {template: {spec: {containers: [{image: "coredns/coredns:1.6.6", env: [{name: NAMESPACE, value: web}, {name: DOMAIN, value: lb.example.com}]}]}}}
---
apiVersion: apps/v1
kind: Deployment
spec: {template: {spec: {containers: [{image: "loadworks/dnslb:v0.1.0"}]}}}
`, `
dns: {zones: {lb.example.com: {ns: [ns1.dns.lb.example.com], ttl: 20s}}}
discover:
  - {type: kubernetes, ttl: 20s, node_address: {annotation: dnslb.loadworks.com/address}, name: "{service}.{namespace}.lb.example.com", alias: {namespace: web, name: "{service}.lb.example.com"}}
`},
		{"a listing of nodes and Services", "dnslb", `{"apiVersion": "v1", "kind": "List", "items": [
{"kind": "Node", "status": {"addresses": [{"type": "Hostname", "address": "w1"}, {"type": "InternalIP", "address": "192.0.2.1"}]}},
{"kind": "Service", "metadata": {"name": "db"}, "spec": {"type": "ClusterIP"}},
{"kind": "Service", "metadata": {"name": "web"}, "spec": {"type": "LoadBalancer", "ports": [{"nodePort": 30080}, {"nodePort": 30443}, {"nodePort": 30053, "protocol": "UDP"}]}}]}`, `
dns: {zones: {example.org: {ns: [ns1.dns.example.net]}}}
services:
  web.default.example.org: &web {ttl: 5s, endpoints: [192.0.2.1], checks: ["tcp://{}:30080", "tcp://{}:30443"]}
  web.example.org: *web
`},

		{"a systemd unit", "nectgmbh", `[Service]
Environment="PROVIDER=autodns" AUTODNS_USERNAME=robot
# the password is in a file
ExecStart=/usr/bin/dnslb --election=singleton -agent a \
  -agent=b \
# a comment between
  -agent c -port 9000 -debug -json-logging=true -autodns-password ${PASSWORD_OF_ROBOT} \
  -lb "www.example.org=http://192.0.2.1:80,none://192.0.2.2:1"
`, strings.Replace(fromNect, "8080", "9000", 1) + healthagents + `
log: {level: debug, format: json}
publish: {autodns: {type: autodns, user: "${AUTODNS_USERNAME}", password: {env: PASSWORD_OF_ROBOT}, read_every: 1h, min_gap: 60s}}
services:
  www.example.org:
    publish: autodns
    endpoints: [{address: 192.0.2.1, check: {type: http, port: 80, path: /healthz, host: "{}", status: 200-299}}, 192.0.2.2]
`},
		{"the YAML file", "nectgmbh", `Election: raft
instance-identifier: fra1
raft-address: 192.0.2.7:4000
raft-dir: /srv/dnslb
agents: [a]
etcEndpoint: ["http://192.0.2.7:2379"]
dnsProvider: mockjson
mockZonePath: zones.yaml
mockZoneStatePath: state.json
zone-sync-interval-upload: 10
lb:
  www.example.org: ["tcp://192.0.2.1:443", "http://192.0.2.1:80", "tcp://192.0.2.2:443"]
`, fromNect + `
node: {name: fra1, data_dir: /var/lib/rota}
cluster: {election: raft, advertise: "192.0.2.7:4000", listen: ":4000"}
vantage: {quorum: majority, nodes: false, agents: {accept: [a]}}
publish: {mockjson: {type: mockjson, zones: zones.yaml, state: state.json, read_every: 1h, min_gap: 10s}}
services:
  www.example.org: {publish: mockjson, endpoints: [{address: 192.0.2.1, checks: ["tcp://{}:443", "http://{}:80/healthz"]}, "tcp://192.0.2.2:443"]}
`},
		{"a StatefulSet", "nectgmbh", `apiVersion: apps/v1
kind: StatefulSet
spec:
  template:
    spec:
      containers:
      - name: dnslb
        image: kavatech/dnslb:0.1.0
        env:
        - {name: AUTODNS_USERNAME, valueFrom: {secretKeyRef: {name: dnslb, key: user}}}
        - {name: K8S_LOCK_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
        args: ['-etcd', 'http://etcd:2379', '-agent', a, '-agent', b, '-agent', c, '-provider', autodns, '-autodns-password', secret, '-lb', 'www.example.org=tcp://192.0.2.1:443']
`, fromNect + healthagents + `
cluster: {election: kubernetes, lease: {name: dnslb}}
publish: {autodns: {type: autodns, user: "${AUTODNS_USERNAME}", password: {file: autodns.password}, read_every: 1h, min_gap: 60s}}
services: {www.example.org: {endpoints: ["tcp://192.0.2.1:443"], publish: autodns}}
`},

		{"Route 53", "external-dns", `external-dns --source=service --source ingress --provider=aws --aws-zone-type=private --aws-assume-role=arn:aws:iam::123456789012:role/dns \
  --zone-id-filter=/hostedzone/Z1 --domain-filter=example.org,.example.net --txt-owner-id=k8s --policy=sync --no-aws-evaluate-target-health`, `
publish: {route53: {type: route53, role: "arn:aws:iam::123456789012:role/dns", private: true, zone_id: Z1}}
discover:
  - {type: kubernetes, hostnames: [{domains: [example.org, example.net]}], load_balancer_class: rota-dns.org/lb, sources: [service, ingress], publish: route53}
`},
		{"Cloudflare, with variables", "external-dns", `apiVersion: apps/v1
kind: Deployment
spec: {template: {spec: {containers: [{image: "bitnami/external-dns:0.18.0", args: [--cloudflare-proxied, --registry=noop], env: [
  {name: EXTERNAL_DNS_PROVIDER, value: cloudflare}, {name: EXTERNAL_DNS_SOURCE, value: "service\ningress"}, {name: EXTERNAL_DNS_DOMAIN_FILTER, value: example.org}, {name: CF_API_TOKEN, value: secret}]}]}}}
`, `
publish: {cloudflare: {type: cloudflare, token: {env: CF_API_TOKEN}, proxied: on}}
discover:
  - {type: kubernetes, hostnames: [{domains: [example.org]}], load_balancer_class: rota-dns.org/lb, publish: cloudflare,
     sources: [service, ingress], annotation_prefix: external-dns.alpha.kubernetes.io/}
`},
		{"Helm values", "external-dns", `USER-SUPPLIED VALUES:
image: {tag: v0.22.0}
domainFilters: [example.org]
labelFilter: dns in (a, b),!test
annotationFilter: example.org/public=yes
extraArgs: {ingress-class: [public, edge], source: crd}
`, `
publish: {route53: {type: route53, read_every: 1m}}
discover:
  - {type: kubernetes, hostnames: [{domains: [example.org]}], load_balancer_class: rota-dns.org/lb, publish: route53,
     sources: [service, ingress, crd], ingress_classes: [public, edge], selector: "dns in (a, b),!test",
     annotation_selector: example.org/public=yes, annotation_prefix: external-dns.kubernetes.io/}
`},
		{"PowerDNS", "external-dns", `external-dns --provider=pdns --pdns-server=http://pdns.dns:8081 --pdns-api-key=secret --txt-prefix=edns. --domain-filter=example.org`, `
ownership: {registry: txt, owner: default, prefix: edns.}
publish: {pdns: {type: powerdns, url: "http://pdns.dns:8081", insecure: true, token: {file: pdns.token}}}
discover:
  - {type: kubernetes, hostnames: [{domains: [example.org]}], load_balancer_class: rota-dns.org/lb, publish: pdns}
`},
		{"a provider whose settings are not converted", "external-dns", `external-dns --provider=google --google-project=p --domain-filter=example.org`, `
publish: {webhook: {type: external-dns-webhook, url: "http://127.0.0.1:8888"}}
discover:
  - {type: kubernetes, hostnames: [{domains: [example.org]}], load_balancer_class: rota-dns.org/lb, publish: webhook}
`},

		{"several nodes and Dynu", "rrdnsd", `{"conf_version": 1, "local_node": "192.0.2.7:3333", "nodes": ["192.0.2.7:3333", "192.0.2.8:3333"], "enable_fail_open": false, "api": {"enabled": true},
 "loglevel": "warn", "update_method": "dynu", "update_credentials": "token",
 "services": [{"fqdn": "www.example.org", "healthcheck": "https:\/\/{}\/", "ipaddrs": ["192.0.2.1"], "probe_interval_ms": 5000}]}`, fromRrdnsd + `
log: {level: warn}
cluster: {election: raft, advertise: "192.0.2.7:3333", listen: ":3333", join: ["192.0.2.8:3333"]}
safety: {fail_open_below: 0%, min_hold: 0s}
publish: {dynu: {type: dynu, token: {file: dynu.token}}}
services: {www.example.org: {endpoints: [192.0.2.1], check: "https://{}/", interval: 5s, publish: dynu}}
`},
		{"fail-open", "rrdnsd", `{"enable_fail_open": true, "update_method": "dynu", "update_credentials": "token",
 "services": [{"fqdn": "www.example.org", "healthcheck": "http://{}/", "ipaddrs": ["192.0.2.1", "192.0.2.2", "192.0.2.3"]}]}`, fromRrdnsd + `
safety: {fail_open_below: 50%, min_hold: 0s}
publish: {dynu: {type: dynu, token: {file: dynu.token}}}
services: {www.example.org: {endpoints: [192.0.2.1, 192.0.2.2, 192.0.2.3], check: "http://{}/", publish: dynu}}
`},
		{"a key for Knot", "rrdnsd", `{"update_method": "knsupdate", "update_resolvers": ["192.0.2.53:53"], "update_credentials": "hmac-sha1:lb.:c2VjcmV0", "services": []}`, fromRrdnsd + `
safety: {min_hold: 0s}
keys: {lb: {algorithm: hmac-sha1, allow_weak: true, secret: {file: tsig.key}}}
publish: {ns: {type: rfc2136, servers: "192.0.2.53:53", key: lb}}
services: {}
`},
	} {
		t.Run(c.program+"/"+c.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "old")
			if err := os.WriteFile(path, []byte(c.old), 0o600); err != nil {
				t.Fatal(err)
			}
			got := migrated(t, c.program, path)
			if diff := cmp.Diff(effective(t, c.want), effective(t, got)); diff != "" {
				t.Errorf("want -, got +:\n%s\nin\n%s", diff, got)
			}
		})
	}
}

// The flags of an old program can be given as they are, or as one text.
func TestMigrateCommandLine(t *testing.T) {
	flags := []string{"-election", "singleton", "-provider=mock", "-mock-file", "zones.yaml", "-lb", "www.example.org=tcp://192.0.2.1:443"}
	want := migrated(t, append([]string{"nectgmbh"}, flags...)...)
	for name, args := range map[string][]string{
		"with the program": append([]string{"/usr/bin/dnslb"}, flags...),
		"with variables":   append([]string{"env", "ELECTION=singleton", "dnslb"}, flags[2:]...),
		"as one text":      {"exec dnslb " + strings.Join(flags, " ") + " 2>&1"},
		"after --":         append([]string{"--"}, flags...),
	} {
		if got := migrated(t, append([]string{"nectgmbh"}, args...)...); got != want {
			t.Errorf("%s:\n%s", name, cmp.Diff(want, got))
		}
	}
}

// ROTA_MIGRATE_USERS names a directory with configurations of real users, which are not part of this repository. PROGRAM-NAME/old has each, and
// PROGRAM-NAME/rota.yaml does the same job.
func TestMigrateUsers(t *testing.T) {
	dir := os.Getenv("ROTA_MIGRATE_USERS")
	if dir == "" {
		t.Skip("ROTA_MIGRATE_USERS names no directory with configurations of real users")
	}
	users, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	programs := map[string]string{"loadworks": "dnslb", "nect": "nectgmbh"}
	// Where those files say more or less than the old program did: pairs of a text and its replacement.
	edits := map[string][]string{
		"nect-flags-raft": {`, join: ["10.0.0.1:3648", "10.0.0.2:3648", "10.0.0.3:3648"]`, ""},
		"hiveary-leases":  {"expire_after: 1d", "", `check: "tcp://{}:22"`, ""},
		"loadworks-nginx": {"resync:", "ttl: 5s\n    resync:"},
		"rrdnsd-single":   {`"services":`, `"metrics": {"statsd": {"address": "127.0.0.1:8125", "compat": "rrdnsd"}}, "defaults": {"fall": 1, "rise": 1}, "safety": {"min_hold": "0s"}, "services":`},
	}
	for _, user := range users {
		t.Run(user.Name(), func(t *testing.T) {
			program, _, _ := strings.Cut(user.Name(), "-")
			if other := programs[program]; other != "" {
				program = other
			}
			want, err := os.ReadFile(filepath.Join(dir, user.Name(), "rota.yaml"))
			if err != nil {
				t.Skip(err)
			}
			want = []byte(strings.NewReplacer(edits[user.Name()]...).Replace(string(want)))
			got := migrated(t, program, filepath.Join(dir, user.Name(), "old"))
			if diff := cmp.Diff(effective(t, string(want)), effective(t, got)); diff != "" {
				t.Errorf("want -, got +:\n%s\nin\n%s", diff, got)
			}
		})
	}
}

// rota accepts the new configuration for the sample of each program.
func TestMigrateSamples(t *testing.T) {
	for _, p := range migrate.Programs() {
		effective(t, migrated(t, p.Name, filepath.Join("../../internal/migrate/testdata", p.Name+".old")))
	}
}

// gdnsd's folder has the configuration and the zone files. They can also be given by themselves.
func TestMigrateGdnsdFiles(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"config": "plugins => { $include{plugins.d} }", "plugins.d/a": "multifo => { a => [ 192.0.2.1 ] }", "zones/example.org": "@ SOA a b 1 2 3 4 5\n@ NS a\nwww DYNA multifo!a\n", "zones/.hidden": "("} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	config, zones := filepath.Join(dir, "config"), filepath.Join(dir, "zones")
	want := migrated(t, "gdnsd", dir)
	if !strings.Contains(want, "www.example.org: {endpoints: [192.0.2.1]") {
		t.Errorf("the service is missing in\n%s", want)
	}
	for _, args := range [][]string{{config}, {config, zones}, {config, filepath.Join(zones, "example.org")}} {
		if got := migrated(t, append([]string{"gdnsd"}, args...)...); got != want {
			t.Errorf("%v:\n%s", args, cmp.Diff(want, got))
		}
	}
}

// Every program has an example in the help.
func TestMigrateExamples(t *testing.T) {
	for _, p := range migrate.Programs() {
		if !strings.Contains(migrateExamples[p.Name], "rota migrate "+p.Name+" ") {
			t.Errorf("no example for %s", p.Name)
		}
	}
}
