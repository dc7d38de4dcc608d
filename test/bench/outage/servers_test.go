//go:build linux

package outage

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// timing is what rota uses without settings. gdnsd is configured with it.
var timing = rota.DefaultTiming()

// ttl is that of rota's answers without settings.
const ttl = 30 * time.Second

func rotaBinary(b *testing.B) string { return peers.Rota(b, "../../..") }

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

// start starts a server in a site and a directory, with its output in the file "log" there. It returns what ends it.
func (l *lab) start(site, dir, program string, args ...string) (kill func()) {
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		l.b.Fatal(err)
	}
	defer log.Close()
	c := exec.Command(program, args...)
	c.Dir, c.Stdout, c.Stderr, c.SysProcAttr = dir, log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if l.places[site].Within(func() { err = c.Start() }); err != nil {
		l.b.Fatal(err)
	}
	kill = func() { _ = c.Process.Kill() } // an error means that it has ended
	l.b.Cleanup(func() {
		kill()
		_ = c.Wait()
	})
	if !l.reached(site) && l.loss != uplink && l.loss != firewall {
		l.faults = append(l.faults, kill)
	}
	return kill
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
	var out []byte
	var err error
	l.places[l.nodes[node]].Within(func() { out, err = c.Output() })
	if err != nil {
		return string(out), fmt.Errorf("rota %s: %w: %s", strings.Join(args, " "), err, said.String())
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

// startRota starts the nodes as the manual says. They have no settings but addresses, sites, priorities, the check, a receiver, and in one outage `vantage.uplink`.
func (l *lab) startRota() {
	publish := ""
	if l.bind {
		s := l.serverOn("BIND", cmp.Or(l.bindAt, lon), l.bindOnHost)
		server := peers.Start(l.b, peers.BIND, peers.Config{At: peers.Place{Address: s.address.String(), Within: l.places[s.site].Within}, Zones: []peers.Zone{{Name: zone}}})
		l.rota.servers = append(l.rota.servers, s)
		publish = fmt.Sprintf("    publish: rfc2136://%s/%s?key=file:%s\n", server.Addr(), strings.TrimSuffix(zone, "."), peers.KeyFile(l.b))
	}
	check := fmt.Sprintf("{type: %s, port: %d}", l.check, checkPort)
	if l.check == "icmp" {
		check = "{type: icmp}"
	}
	if l.interval != 0 {
		check = fmt.Sprintf("{type: %s, port: %d, interval: %v}", l.check, checkPort, l.interval)
	}
	var services strings.Builder
	for _, p := range l.pools {
		for _, name := range p.names {
			fmt.Fprintf(&services, "  %s:\n%s    check: %s\n    endpoints:\n", strings.TrimSuffix(name, "."), publish, check)
			for _, h := range p.hosts {
				fmt.Fprintf(&services, "      - address: %q\n", h.address)
				if h.site != "" {
					fmt.Fprintf(&services, "        site: %s\n", h.site)
				}
				if h.standby {
					services.WriteString("        priority: 2\n")
				}
			}
		}
	}
	if l.fullDisk {
		fmt.Fprintf(&services, "  spare.%s: {endpoints: [%s]}\n", strings.TrimSuffix(zone, "."), strings.Join(spare, ", "))
	}
	for i, site := range l.nodes {
		dir := l.dir()
		l.nodeDirs = append(l.nodeDirs, dir)
		config := fmt.Sprintf("node: {name: n%d, data_dir: data}\napi: {listen: \"\"}\n", i)
		config += fmt.Sprintf("notify: [{type: webhook, url: %q}]\n", l.startReceiver(site))
		s := l.serverOn("rota", site, i == 0 && l.nodeOnHost)
		if !l.bind {
			l.rota.servers = append(l.rota.servers, s)
			config += fmt.Sprintf("dns: {listen: %q, zones: {%s: {ns: [ns1.example.org], delegated: false}}}\n", netip.AddrPortFrom(s.address, 53), zone)
		}
		if len(l.nodes) > 1 {
			config += fmt.Sprintf("cluster: {election: raft, listen: %q}\n", netip.AddrPortFrom(s.address, clusterPort))
		}
		if l.loss == uplink && !l.noUplinkCheck {
			config += fmt.Sprintf("vantage: {uplink: {checks: [\"icmp://%s\"]}}\n", l.places[site].gateway())
		}
		if l.fullDisk && i == 0 {
			l.mountDisk(filepath.Join(dir, "data"))
		}
		l.write(dir, "rota.yaml", config+"services:\n"+services.String())
		if len(l.nodes) > 1 {
			l.joinCluster(i)
		}
		if kill := l.start(site, dir, l.binary, "run", "--config", "rota.yaml"); i == 0 && l.losesFirstNode() {
			l.faults = append(l.faults, kill)
		}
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

// firstNodeLeads returns an error if another node leads, as after a long pause of the machine, and orders the change.
func (l *lab) firstNodeLeads() error {
	status, _ := l.command(0, "cluster", "status") // an error gives no text
	if regexp.MustCompile(`(?m)^n0 .* leader `).MatchString(status) {
		return nil
	}
	_, err := l.command(0, "cluster", "transfer", "n0")
	return errors.Join(fmt.Errorf("n0 does not lead:\n%s", status), err)
}

const diskSize = 8 << 20

// spare are the endpoints of a service without checks and clients.
var spare = []string{"10.0.1.201", "10.0.1.202"}

func (l *lab) mountDisk(dir string) {
	if err := errors.Join(os.Mkdir(dir, 0o700), syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%d,mode=700", diskSize))); err != nil {
		l.b.Fatalf("a disk at %s: %v", dir, err)
	}
	l.b.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			l.b.Errorf("unmount %s: %v", dir, err)
		}
	})
}

// fillDisk fills the disk of the first node. Its files have room for some more events, which orders for the spare service use up.
func (l *lab) fillDisk() {
	orders := 0
	l.await(func() error {
		orders++
		if err := os.WriteFile(filepath.Join(l.nodeDirs[0], "data", fmt.Sprint("filler", orders)), make([]byte, diskSize), 0o600); !errors.Is(err, syscall.ENOSPC) {
			return errors.Join(errors.New("the disk is not full"), err)
		}
		if _, err := l.command(0, "drain", spare[0], "--reason", fmt.Sprint("deploy ", orders)); err == nil || !strings.Contains(l.logged(), syscall.ENOSPC.Error()) {
			return errors.Join(errors.New("the node still stores orders"), err)
		}
		return nil
	})
}

// startGdnsd starts gdnsd with rota's interval, timeout and thresholds: the plugin multifo for hosts that serve together, and metafo for a standby.
func (l *lab) startGdnsd(site string) {
	list := func(addresses []netip.Addr) string { return strings.ReplaceAll(fmt.Sprint(addresses), " ", ", ") }
	var multifo, metafo, records, drains strings.Builder
	for i, p := range l.pools {
		for _, a := range l.addresses(p, func(h host) bool { return h.drained }) {
			fmt.Fprintf(&drains, "%v/check => DOWN\n", a)
		}
		plugin, active := "multifo", l.addresses(p, func(h host) bool { return !h.standby })
		if standby := l.addresses(p, func(h host) bool { return h.standby }); len(standby) > 0 {
			plugin = "metafo"
			fmt.Fprintf(&metafo, "p%d => { service_types => check, datacenters => [main, standby], dcmap => { main => %s, standby => %s } }\n", i, list(active), list(standby))
		} else {
			fmt.Fprintf(&multifo, "p%d => { service_types => check, addrs_v4 => %s }\n", i, list(active))
		}
		for _, name := range p.names {
			fmt.Fprintf(&records, "%s %.0f DYNA %s!p%d\n", name, ttl.Seconds(), plugin, i)
		}
	}
	plugins := fmt.Sprintf("multifo => { %s }", &multifo)
	if metafo.Len() > 0 { // it refuses to start without resources
		plugins += fmt.Sprintf(", metafo => { resources => { %s } }", &metafo)
	}
	dir, s := l.dir(), l.newServer("gdnsd", site)
	check := map[string]string{"tcp": "tcp_connect", "http": "http_status"}[l.check]
	interval := cmp.Or(l.interval, timing.Interval)
	l.write(dir, "state/admin_state", drains.String())
	l.write(dir, "zones/"+strings.TrimSuffix(zone, "."), "@ 60 SOA ns1.example.org. root 1 7200 1800 1209600 5\n@ 60 NS ns1.example.org.\n"+records.String())
	l.write(dir, "config", fmt.Sprintf(`options => { listen => %v, run_dir => %[2]s/run, state_dir => %[2]s/state }
service_types => { check => { plugin => %s, port => %d, interval => %.0f, timeout => %.0f, down_thresh => %d, up_thresh => %d, ok_thresh => %d } }
plugins => { %s }
`, s.address, dir, check, checkPort, interval.Seconds(), timing.Timeout.Seconds(), timing.Fall, timing.Rise, timing.OK, plugins))
	if out, err := exec.Command("gdnsd", "-c", dir, "checkconf").CombinedOutput(); err != nil {
		l.b.Fatalf("gdnsd: %v\n%s", err, out)
	}
	l.start(site, dir, "gdnsd", "-c", dir, "start")
	l.gdnsd.servers = append(l.gdnsd.servers, s)
}

// startUnbound starts a resolver that knows all name servers of an installation, also those that will fail. The stub for the root keeps it from asking others.
func (l *lab) startUnbound(in *installation) {
	dir, s := l.dir(), l.newServer("Unbound", outside)
	config := fmt.Sprintf(`server:
	interface: %v
	access-control: %s allow
	directory: ""
	pidfile: ""
	chroot: ""
	username: ""
	use-syslog: no
	module-config: iterator
`, s.address, l.places[outside].prefix())
	for _, name := range []string{zone, "."} {
		config += fmt.Sprintf("stub-zone:\n\tname: %q\n", name)
		for _, server := range in.servers {
			config += fmt.Sprintf("\tstub-addr: %v\n", server.address)
		}
	}
	l.write(dir, "config", config)
	l.start(outside, dir, peers.Program(l.b, "unbound", "unbound"), "-d", "-c", "config")
	in.resolvers = append(in.resolvers, s)
}
