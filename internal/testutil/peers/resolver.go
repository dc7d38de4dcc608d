package peers

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
)

// Resolver is a kind of recursive resolver.
type Resolver string

// The resolvers that StartResolver knows.
const (
	RecursiveBIND Resolver = "BIND"
	Unbound       Resolver = "Unbound"
	KnotResolver  Resolver = "Knot Resolver"

	UnboundWithSubnets Resolver = "Unbound with client subnets" // passes on those of its clients, and caches by scope
)

// Resolvers returns one of each program.
func Resolvers() []Resolver { return []Resolver{RecursiveBIND, Unbound, KnotResolver} }

// StartResolver starts a resolver that asks the name server at host and port for the names of a zone, and returns its address. It ends with the test.
func StartResolver(t testing.TB, kind Resolver, zone, host string, port int) string {
	t.Helper()
	dir, own := t.TempDir(), FreePort(t)
	path := filepath.Join(dir, "conf")
	var text string
	var run func() *process
	switch kind {
	case RecursiveBIND:
		text = fmt.Sprintf(`options {
	directory %[1]q; pid-file none; session-keyfile "session.key"; managed-keys-directory %[1]q;
	listen-on port %[2]d { 127.0.0.1; }; listen-on-v6 { none; }; dnssec-validation no; recursion yes;
	blackhole { !127.0.0.0/8; any; };
};
controls {};
zone %[3]q { type forward; forward only; forwarders { %[4]s port %[5]d; }; };
`, dir, own, zone, host, port)
		run = func() *process { return start(t, Place{}, "named", "bind9", dir, "-g", "-c", path) }
	case Unbound, UnboundWithSubnets:
		modules := `module-config: "iterator"`
		if kind == UnboundWithSubnets {
			modules = "module-config: \"subnetcache iterator\"\n\tclient-subnet-always-forward: yes\n\tsend-client-subnet: " + host
		}
		text = fmt.Sprintf(`server:
	directory: %q
	pidfile: ""
	chroot: ""
	username: ""
	use-syslog: no
	interface: 127.0.0.1
	port: %d
	do-not-query-localhost: no
	%s
	local-zone: "test." nodefault
stub-zone:
	name: %q
	stub-addr: %s@%d
remote-control:
	control-enable: no
`, dir, own, modules, zone, host, port)
		run = func() *process { return start(t, Place{}, "unbound", "unbound", dir, "-d", "-c", path) }
	case KnotResolver:
		text = fmt.Sprintf(`net.listen('127.0.0.1', %d, {kind = 'dns'})
cache.size = 10 * MB
trust_anchors.remove('.')
for _, name in ipairs({'priming', 'detect_time_skew'}) do modules.unload(name) end -- they ask the root servers
policy.add(policy.suffix(policy.STUB({'%s@%d'}), {todname('%s')}))
`, own, host, port, zone)
		run = func() *process {
			return start(t, Place{}, "kresd", "knot-resolver", dir, "-n", "-c", path, dir)
		}
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	at := net.JoinHostPort("127.0.0.1", fmt.Sprint(own))
	run().await(func() error {
		m := new(dns.Msg).SetQuestion(zone, dns.TypeSOA)
		answer, _, err := (&dns.Client{Timeout: 2 * time.Second}).Exchange(m, at)
		if err == nil && len(answer.Answer) == 0 {
			err = fmt.Errorf("%s does not find %s: %v", kind, zone, answer)
		}
		return err
	})
	return at
}

// StartUnboundWithoutCache starts Unbound at port 53 of a place. For each look-up in a zone it asks one of these name servers, and another one if that gives no answer.
func StartUnboundWithoutCache(t testing.TB, at Place, zone string, servers []string) string {
	t.Helper()
	return StartUnbound(t, at, zone, servers, "cache-max-ttl: 0")
}

// StartUnbound starts Unbound at port 53 of a place, with these name servers for a zone. settings are lines of its section "server".
func StartUnbound(t testing.TB, at Place, zone string, servers []string, settings ...string) string {
	t.Helper()
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "conf"), fmt.Sprintf(`server:
	directory: %q
	pidfile: ""
	chroot: ""
	username: ""
	use-syslog: no
	interface: %s
	access-control: 0.0.0.0/0 allow
	module-config: "iterator"
	%s
stub-zone:
	name: %q
	stub-addr: %s
remote-control:
	control-enable: no
`, dir, at.Address, strings.Join(settings, "\n\t"), zone, strings.Join(servers, "\n\tstub-addr: ")))
	address := net.JoinHostPort(at.Address, "53")
	start(t, at, "unbound", "unbound", dir, "-d", "-c", filepath.Join(dir, "conf")).await(func() (err error) {
		at.within(func() { _, err = dns.Exchange(new(dns.Msg).SetQuestion("localhost.", dns.TypeA), address) })
		return err
	})
	return address
}
