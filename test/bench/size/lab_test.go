//go:build linux

package size

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

const (
	zone         = "lb.example.org"
	hostsPerSite = 5000
)

// The second byte of an address says its site.
const (
	ams = 1
	fra = 2
)

// lab has what the nodes of a setup share.
type lab struct {
	setup
	b        *testing.B
	binary   string
	members  []*node
	hosts    *hosts
	interval time.Duration // of the check
	publish  string        // keys and values in the configuration; empty: rota's own name server answers
	ttl      int           // of all services but the last, in seconds
	lastTTL  int
	changes  int // made so far
}

func newLab(b *testing.B, s setup) *lab {
	l := &lab{setup: s, b: b, hosts: startHosts(b, s.services), interval: 30 * time.Second, ttl: 30, lastTTL: 30}
	l.binary = cmp.Or(s.other, os.Getenv("ROTA_E2E_BINARY"))
	if testing.Short() {
		l.interval = time.Second
	}
	if l.binary == "" {
		l.binary = filepath.Join(b.TempDir(), "rota")
		if out, err := exec.Command("../../../scripts/build", l.binary).CombinedOutput(); err != nil {
			b.Fatalf("%v\n%s", err, out)
		}
	}
	free := func() string { return fmt.Sprintf("127.0.0.1:%d", peers.FreePort(b)) }
	for i := range s.nodes {
		l.members = append(l.members, &node{lab: l, number: i, dir: b.TempDir(), api: free(), dns: free(), peer: free()})
	}
	if s.bind {
		server := peers.Start(b, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: zone + "."}}})
		for _, n := range l.members {
			n.dns = server.Addr()
		}
		l.publish = fmt.Sprintf("publish: {bind: {type: rfc2136, servers: [%q], zone: %s, key: update}}\nkeys: {update: {file: %q}}", server.Addr(), zone, peers.KeyFile(b))
	}
	for _, n := range l.members {
		n.writeConfig()
	}
	return l
}

func label(service int) string { return fmt.Sprintf("s%d", service) }
func name(service int) string  { return label(service) + "." + zone }

// address returns the loopback address of a service in a site.
func address(site, service int) string {
	host := service % hostsPerSite
	return fmt.Sprintf("127.%d.%d.%d", site, host/250, 1+host%250)
}

// config is the name of the configuration file.
func (n *node) config() string { return filepath.Join(n.dir, "rota.yaml") }

func (n *node) writeConfig() {
	var b bytes.Buffer
	fmt.Fprintln(&b, cmp.Or(n.publish, fmt.Sprintf("dns: {listen: %q, zones: {%s: {ns: [ns1.example.org], delegated: false}}}", n.dns, zone)))
	fmt.Fprintf(&b, "defaults: {ttl: %ds}\n", n.ttl)
	publisher := ""
	if n.bind {
		publisher = "    publish: bind\n"
		fmt.Fprintln(&b, "safety: {max_change: {records: 100%}}") // the failing site answers with errors, so its removals count
	}
	if n.nodes > 1 {
		fmt.Fprintf(&b, "cluster: {election: raft, listen: %q}\n", n.peer)
	}
	fmt.Fprintf(&b, `node: {name: n%d, data_dir: %q}
api: {listen: %q}
checks:
  web: {type: http, port: %d, path: /health, interval: %s}
  never: {type: agent, max_age: 24h}
discover:
  - type: register
    host_name: "{id}-{service}"
    service_name: "{service}.lb.example.org"
    also: {host_record: "{host}.lb.example.org"}
    checks: [never]
%sservices:
`, n.number, filepath.Join(n.dir, "data"), n.api, n.hosts.port, n.interval, publisher)
	for i := range n.services {
		fmt.Fprintf(&b, `  %s:
    endpoints: [{address: %s, site: ams}, {address: %s, site: fra}]
    labels: {customer: c%d}
    check: web
%s`, name(i), address(ams, i), address(fra, i), i, publisher)
	}
	fmt.Fprintf(&b, "    ttl: %ds\n", n.lastTTL)
	if err := os.WriteFile(n.config(), b.Bytes(), 0o600); err != nil {
		n.b.Fatal(err)
	}
}
