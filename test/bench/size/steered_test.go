//go:build linux

package size

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// BenchmarkSteered measures what it costs to drain one of seven sites, with 800 names that are steered alike. As at Wikimedia, many countries have their
// own order of the sites.
func BenchmarkSteered(b *testing.B) {
	names := 800
	if testing.Short() {
		names = 20
	}
	n := newLab(b, setup{services: names, nodes: 1}).members[0]
	for i := range steeredSites {
		n.hosts.open(1 + i)
	}
	n.writeSteeredConfig()
	n.start()
	n.waitForVotes("up", len(steeredSites)*steeredPools)
	var processors []time.Duration
	for range 3 {
		before := n.usedAtRest()
		wall, processor := n.run([]string{"drain", "site:ams", "--reason", "measured"})
		processors = append(processors, n.usedAtRest()-before+processor)
		fmt.Fprintf(os.Stderr, "%d steered names: drain a site: %s\n", names, took(wall, processors[len(processors)-1]))
		n.run([]string{"ready", "site:ams"})
	}
	b.ReportMetric(median(processors).Seconds(), "processor-s/drain")
}

var steeredSites = []string{"ams", "dfw", "gru", "iad", "mrs", "sfo", "sin"}

// steeredPools is the number of addresses in each site. A name has one of them.
const steeredPools = 2

func (n *node) writeSteeredConfig() {
	var b bytes.Buffer
	fmt.Fprintf(&b, "dns: {listen: %q, zones: {%s: {ns: [ns1.example.org], delegated: false}}}\n", n.dns, zone)
	fmt.Fprintf(&b, "node: {name: n0, data_dir: %q}\napi: {listen: %q}\n", filepath.Join(n.dir, "data"), n.api)
	fmt.Fprintf(&b, "checks: {web: {type: tcp, port: %d}}\nsites:\n", n.hosts.port)
	for i, site := range steeredSites {
		fmt.Fprintf(&b, "  %s: {serves: [10.%d.0.0/16, default]}\n", site, i)
		for step := 1; step < len(steeredSites); step++ {
			var order []string
			for j := range steeredSites {
				order = append(order, steeredSites[(i+j*step)%len(steeredSites)])
			}
			fmt.Fprintf(&b, "  %s%d: {serves: [10.%d.%d.0/24], next: [%s]}\n", site, step, i, step, strings.Join(order, ", "))
		}
	}
	b.WriteString("services:\n")
	for i := range n.services {
		fmt.Fprintf(&b, "  %s:\n    check: web\n    policy: {place: nearest}\n    endpoints:\n", name(i))
		for j, site := range steeredSites {
			fmt.Fprintf(&b, "      - {address: %s, site: %s}\n", address(1+j, i%steeredPools), site)
		}
	}
	if err := os.WriteFile(n.config(), b.Bytes(), 0o600); err != nil {
		n.b.Fatal(err)
	}
}

// usedAtRest is used, when the work that follows a change is done.
func (n *node) usedAtRest() time.Duration {
	for {
		before := n.used()
		if time.Sleep(500 * time.Millisecond); n.used()-before < 10*time.Millisecond {
			return before
		}
	}
}
