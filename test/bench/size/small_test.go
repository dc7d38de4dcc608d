//go:build linux

package size

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

var restFor = flag.Duration("rest", 2*time.Second, "how long BenchmarkSmall measures, after waiting a quarter of that")

// smallCase is one line of the table of BenchmarkSmall.
type smallCase struct {
	name string
	node *node
}

// BenchmarkSmall prints what small installations cost at rest, beside gdnsd. Two servers carry all names, and each name
// has its own HTTP check with the default timing. All cases run at the same time, so other load affects them alike.
func BenchmarkSmall(b *testing.B) {
	cases := []smallCase{{"gdnsd, 60 names", startSmallGdnsd(b, 60)}}
	cases = append(cases, startSmallCases(b, "rota", "")...)
	if *beside != "" {
		cases = append(cases, startSmallCases(b, filepath.Base(*beside), *beside)...)
	}
	time.Sleep(*restFor / 4)

	usedBefore := make([]time.Duration, len(cases))
	wakeupsBefore := make([]int, len(cases))
	writtenBefore := make([]int, len(cases))
	for i, c := range cases {
		usedBefore[i] = c.node.used()
		wakeupsBefore[i] = c.node.wakeups()
		writtenBefore[i] = c.node.numberIn("io", "\nwrite_bytes")
	}
	time.Sleep(*restFor)

	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprint(out, "\nat rest\tprocessor time, ms a minute\twake-ups a second\twritten to the disk, MB a day")
	fmt.Fprintln(out, "\tanonymous memory\tresident memory")
	for i, c := range cases {
		used := (c.node.used() - usedBefore[i]).Seconds() * 1000 / restFor.Minutes()
		wakeups := float64(c.node.wakeups()-wakeupsBefore[i]) / restFor.Seconds()
		written := float64(c.node.numberIn("io", "\nwrite_bytes")-writtenBefore[i]) / 1e6 * 24 / restFor.Hours()
		fmt.Fprintf(out, "%s\t%.0f\t%.0f\t%.0f", c.name, used, wakeups, written)
		fmt.Fprintf(out, "\t%s\t%s\n", c.node.memory("RssAnon"), c.node.memory("VmRSS"))
	}
	out.Flush()
}

func startSmallCases(b *testing.B, label, binary string) []smallCase {
	return []smallCase{
		{label + ", 60 names", startSmall(b, setup{services: 60, nodes: 1, other: binary})},
		{label + ", one name", startSmall(b, setup{services: 1, nodes: 1, other: binary})},
		{label + ", leader of two nodes, one name", startSmall(b, setup{services: 1, nodes: 2, other: binary})},
	}
}

// startSmall returns the first node when it has checked all endpoints.
func startSmall(b *testing.B, s setup) *node {
	l := newLab(b, s)
	for _, n := range l.members {
		n.writeSmallConfig()
	}
	first := l.members[0]
	first.firstStart()
	first.waitForVerdicts()
	return first
}

func (n *node) writeSmallConfig() {
	var text bytes.Buffer
	fmt.Fprintf(&text, "node: {name: n%d, data_dir: %q}\n", n.number, filepath.Join(n.dir, "data"))
	fmt.Fprintf(&text, "api: {listen: %q}\n", n.api)
	fmt.Fprintf(&text, "dns: {listen: %q, zones: {%s: {ns: [ns1.example.org], delegated: false}}}\n", n.dns, zone)
	if n.nodes > 1 {
		fmt.Fprintf(&text, "cluster: {election: raft, listen: %q}\n", n.peer)
	}
	fmt.Fprintln(&text, "services:")
	for i := range n.services {
		fmt.Fprintf(&text, "  %s: {endpoints: [%s, %s], check: {type: http, port: %d}}\n",
			name(i), address(ams, 0), address(fra, 0), n.hosts.port)
	}
	if err := os.WriteFile(n.config(), text.Bytes(), 0o600); err != nil {
		n.b.Fatal(err)
	}
}

// startSmallGdnsd starts gdnsd with the checks that writeSmallConfig gives rota, and returns when it answers.
func startSmallGdnsd(b *testing.B, services int) *node {
	l := &lab{setup: setup{services: services}, b: b, hosts: startHosts(b, 1)}
	n := &node{lab: l, dir: b.TempDir(), dns: fmt.Sprintf("127.0.0.1:%d", peers.FreePort(b))}
	var checks, resources, records strings.Builder
	for i := range services {
		fmt.Fprintf(&checks, "%s => { plugin => http_status, port => %d, vhost => %s, interval => 10 }\n",
			label(i), l.hosts.port, name(i))
		fmt.Fprintf(&resources, "%[1]s => { service_types => %[1]s, a => %s, b => %s }\n",
			label(i), address(ams, 0), address(fra, 0))
		fmt.Fprintf(&records, "%[1]s 30 DYNA multifo!%[1]s\n", label(i))
	}
	options := fmt.Sprintf("listen => %q, run_dir => %[2]q, state_dir => %[2]q", n.dns, n.dir)
	files := map[string]string{
		"config": fmt.Sprintf("options => { %s }\nservice_types => {\n%s}\nplugins => { multifo => {\n%s} }\n",
			options, &checks, &resources),
		"zones/" + zone: "@ SOA ns1.example.org. hostmaster 1 7200 1800 259200 900\n@ NS ns1.example.org.\n" + records.String(),
	}
	if err := os.Mkdir(filepath.Join(n.dir, "zones"), 0o700); err != nil {
		b.Fatal(err)
	}
	for file, text := range files {
		if err := os.WriteFile(filepath.Join(n.dir, file), []byte(text), 0o600); err != nil {
			b.Fatal(err)
		}
	}
	if _, err := exec.LookPath("gdnsd"); err != nil {
		b.Skipf("install the Debian package gdnsd: %v", err)
	}
	n.launch(exec.Command("gdnsd", "-c", n.dir, "start"))
	return n
}

// wakeups returns how often the threads of the process were put on a processor (sched-stats in Linux's documentation).
func (n *node) wakeups() (sum int) {
	n.b.Helper()
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", n.process.Process.Pid)) // the pattern is valid
	for _, file := range threads {
		text, err := os.ReadFile(file)
		if err != nil {
			continue // the thread has ended
		}
		var running, waiting, slices int
		if _, err := fmt.Sscan(string(text), &running, &waiting, &slices); err != nil {
			n.b.Fatalf("%s: %v", file, err)
		}
		sum += slices
	}
	return sum
}
