package outage

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// timing is what rota uses without settings. gdnsd is configured with it.
var timing = rota.DefaultTiming()

// rotaBinary returns the program in ROTA_E2E_BINARY, or builds it.
func rotaBinary(b *testing.B) string {
	binary := os.Getenv("ROTA_E2E_BINARY")
	if binary == "" {
		binary = filepath.Join(b.TempDir(), "rota")
		if out, err := exec.Command("../build", binary).CombinedOutput(); err != nil {
			b.Fatalf("%v\n%s", err, out)
		}
	}
	return binary
}

// dir returns a directory with a short path, which unix sockets need.
func (l *lab) dir() string {
	dir, err := os.MkdirTemp("", "rota")
	if err != nil {
		l.b.Fatal(err)
	}
	l.b.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func (l *lab) write(dir, name, text string) {
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		l.b.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		l.b.Fatal(err)
	}
}

// start starts a server in a directory, with its output in the file "log" there.
func (l *lab) start(dir, program string, args ...string) {
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		l.b.Fatal(err)
	}
	defer log.Close()
	c := exec.Command(program, args...)
	c.Dir, c.Stdout, c.Stderr, c.SysProcAttr = dir, log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := c.Start(); err != nil {
		l.b.Fatal(err)
	}
	l.b.Cleanup(func() {
		_ = c.Process.Kill() // an error means that it has ended
		_ = c.Wait()
	})
}

// logged returns the logs of rota's nodes.
func (l *lab) logged() string {
	var all strings.Builder
	for i, dir := range l.nodeDirs {
		text, _ := os.ReadFile(filepath.Join(dir, "log")) // a node that has not started has none
		fmt.Fprintf(&all, "-- n%d\n%s", i, text)
	}
	return all.String()
}

// command runs a command of rota for a node, and returns what it prints.
func (l *lab) command(node int, args ...string) (string, error) {
	c := exec.Command(l.binary, append(args, "--config", "rota.yaml")...)
	var said strings.Builder
	c.Dir, c.Stderr = l.nodeDirs[node], &said
	out, err := c.Output()
	if err != nil {
		return "", fmt.Errorf("rota %s: %w: %s", strings.Join(args, " "), err, said.String())
	}
	return string(out), nil
}

// lists returns an error unless so many items of `rota get` have a value.
func (l *lab) lists(what, key, value string, want int) error {
	out, err := l.command(0, "get", what, "-o", "json")
	if err != nil {
		return err
	}
	var list struct{ Items []map[string]any }
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		return err
	}
	got := 0
	for _, item := range list.Items {
		if item[key] == value {
			got++
		}
	}
	if got != want {
		return fmt.Errorf("%d of %d %s are %s", got, want, what, value)
	}
	return nil
}

// startRota starts the nodes as the manual says. They have no settings but addresses, sites, priorities and the port of the check.
func (l *lab) startRota() {
	publish := ""
	if l.bind {
		server := peers.Start(l.b, peers.BIND, peers.Config{Zones: []peers.Zone{{Name: zone}}})
		l.rotaDNS = []string{server.Addr()}
		publish = fmt.Sprintf("    publish: rfc2136://%s/%s?key=file:%s\n", server.Addr(), strings.TrimSuffix(zone, "."), peers.KeyFile(l.b))
	}
	var services strings.Builder
	for _, p := range l.pools {
		for _, name := range p.names {
			fmt.Fprintf(&services, "  %s:\n%s    check: {type: tcp, port: %d}\n    endpoints:\n", strings.TrimSuffix(name, "."), publish, l.checkPort)
			for _, h := range p.hosts {
				fmt.Fprintf(&services, "      - address: %v\n", h.address)
				if h.site != "" {
					fmt.Fprintf(&services, "        site: %s\n", h.site)
				}
				if h.standby {
					services.WriteString("        priority: 2\n")
				}
			}
		}
	}
	for i := range l.nodes {
		dir := l.dir()
		l.nodeDirs = append(l.nodeDirs, dir)
		config := fmt.Sprintf("node: {name: n%d, data_dir: data}\napi: {listen: \"\"}\n", i)
		if !l.bind {
			address := fmt.Sprintf("127.0.0.1:%d", peers.FreePort(l.b))
			l.rotaDNS = append(l.rotaDNS, address)
			config += fmt.Sprintf("dns: {listen: %q, zones: {%s: {ns: [ns1.example.org], delegated: false}}}\n", address, zone)
		}
		if l.nodes > 1 {
			config += fmt.Sprintf("cluster: {election: raft, listen: \"127.0.0.1:%d\"}\n", peers.FreePort(l.b))
		}
		l.write(dir, "rota.yaml", config+"services:\n"+services.String())
		if l.nodes > 1 {
			l.joinCluster(i)
		}
		l.start(dir, l.binary, "run", "--config", "rota.yaml")
	}
}

// joinCluster makes the first node a cluster, and another node a member of it.
func (l *lab) joinCluster(node int) {
	args := []string{"cluster", "bootstrap"}
	if node > 0 {
		l.await(func() error {
			token, err := l.command(0, "cluster", "token")
			l.write(l.nodeDirs[node], "token", token)
			return err
		})
		args = []string{"cluster", "join", "@token"}
	}
	if _, err := l.command(node, args...); err != nil {
		l.b.Fatal(err)
	}
}

// startGdnsd starts gdnsd with rota's interval, timeout and thresholds: the plugin multifo for hosts that serve together, and metafo for a standby.
func (l *lab) startGdnsd() {
	list := func(addresses []netip.Addr) string { return strings.ReplaceAll(fmt.Sprint(addresses), " ", ", ") }
	var multifo, metafo, records strings.Builder
	for i, p := range l.pools {
		plugin := "multifo"
		if standby := p.addresses(true); len(standby) > 0 {
			plugin = "metafo"
			fmt.Fprintf(&metafo, "p%d => { service_types => check, datacenters => [main, standby], dcmap => { main => %s, standby => %s } }\n", i, list(p.addresses(false)), list(standby))
		} else {
			fmt.Fprintf(&multifo, "p%d => { service_types => check, addrs_v4 => %s }\n", i, list(p.addresses(false)))
		}
		for _, name := range p.names {
			fmt.Fprintf(&records, "%s 30 DYNA %s!p%d\n", name, plugin, i)
		}
	}
	plugins := fmt.Sprintf("multifo => { %s }", &multifo)
	if metafo.Len() > 0 { // it refuses to start without resources
		plugins += fmt.Sprintf(", metafo => { resources => { %s } }", &metafo)
	}
	dir, port := l.dir(), peers.FreePort(l.b)
	l.write(dir, "zones/"+strings.TrimSuffix(zone, "."), "@ 60 SOA ns1.example.org. root 1 7200 1800 1209600 5\n@ 60 NS ns1.example.org.\n"+records.String())
	l.write(dir, "config", fmt.Sprintf(`options => { listen => 127.0.0.1, dns_port => %d, run_dir => %[2]s/run, state_dir => %[2]s/state }
service_types => { check => { plugin => tcp_connect, port => %d, interval => %.0f, timeout => %.0f, down_thresh => %d, up_thresh => %d, ok_thresh => %d } }
plugins => { %s }
`, port, dir, l.checkPort, timing.Interval.Seconds(), timing.Timeout.Seconds(), timing.Fall, timing.Rise, timing.OK, plugins))
	if out, err := exec.Command("gdnsd", "-c", dir, "checkconf").CombinedOutput(); err != nil {
		l.b.Fatalf("gdnsd: %v\n%s", err, out)
	}
	l.start(dir, "gdnsd", "-c", dir, "start")
	l.gdnsdDNS = []string{fmt.Sprintf("127.0.0.1:%d", port)}
}
