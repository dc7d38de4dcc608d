// Package peers starts real servers for tests: BIND, Knot and PowerDNS as name servers, nginx as an endpoint, HAProxy
// as a client of agents, the API server of Kubernetes, and a DNS proxy that can lose or change messages. Each server
// runs in the foreground, on free loopback ports or in its own network. Its files are in the test's temporary directory,
// and it is ended by its process id. Package testhelp decides when a test with a server is skipped.
//
// # Files
//
//   - Name servers and resolvers: peers.go, secondary.go, resolver.go, validator.go, proxy.go
//   - Other servers: process.go, haproxy.go, endpoints.go, nodeexporter.go, pebble.go
//   - Clients: raftadmin.go
//   - Kubernetes: kubernetes.go, gatewayapi.go, helm.go
//   - Networks and system calls: namespace.go, offline_linux.go, system_linux.go, system_other.go
//   - Settings of a test run: memory.go, testcache.go
//   - The program under test, and its releases: rota.go, released.go
package peers

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Kind is a kind of name server.
type Kind string

// The supported name servers.
const (
	BIND     Kind = "bind"
	Knot     Kind = "knot"
	PowerDNS Kind = "powerdns"
)

// Kinds returns all name servers.
func Kinds() []Kind { return []Kind{BIND, Knot, PowerDNS} }

// Key is a TSIG key.
type Key struct {
	Name      string // without a trailing dot
	Algorithm string // such as hmac-sha256
	Secret    string // base64
}

// DefaultKey is used by servers without other keys.
func DefaultKey() Key {
	return Key{Name: "rota", Algorithm: "hmac-sha256", Secret: "c2VjcmV0IG9mIHRoZSByb3RhIHRlc3RzIDAxMjM0NTY="}
}

// Zone is a zone of a server.
type Zone struct {
	Name     string // with a trailing dot
	Text     string // zone file without SOA and NS, which are added; $ORIGIN is the zone
	Closed   bool   // no updates are allowed
	KeyReads bool   // with Closed: Knot still takes signed queries, as the others do

	Primary string   // host:port of the primary, instead of Text; empty: this server is the primary. BIND and Knot
	Notify  []string // host:port of servers that get a NOTIFY. BIND and Knot
	Signed  bool     // signed by the server with its own keys; by BIND inline
	Only    []string // full names that may be updated; none: all. BIND and Knot
	Grants  []string // rules of update-policy after the name of the key, such as "name www.example.org. A". BIND
	Types   []string // with Only: the types that may be updated; none: all. Knot
	MaxTTL  int      // seconds to which the server lowers TTLs; 0: no limit. BIND
	Most    int      // records that an RRset may have; 0: the server's default. BIND

	Forwards bool // with Primary: updates are forwarded to it. BIND
}

// Place is where a server runs. The zero Place is loopback with a free port.
type Place struct {
	Address string       // IPv4 address to listen on, with port 53; empty: 127.0.0.1
	Within  func(func()) // calls its argument on a thread in another network namespace; nil: in this one
}

func (p Place) within(f func()) {
	if p.Within == nil {
		f()
		return
	}
	p.Within(f)
}

// Config configures a name server.
type Config struct {
	Zones []Zone
	Keys  []Key // may update every zone that is not Closed; empty: DefaultKey
	At    Place
	Port  int // to listen on; 0: 53 if Place has an address, else a free one

	// AsText makes PowerDNS store records in SQLite, which keeps their text as it was written, and allows LUA records.
	AsText bool

	// OtherView has zones for a second view, which unsigned requests from 127.0.0.1 get. BIND
	OtherView []Zone
}

// NameServer is a running name server.
type NameServer struct {
	Kind Kind

	t    testing.TB
	c    Config
	dir  string
	host string
	port int
	api  int // of the HTTP API of PowerDNS
	run  *process
	runs []*process // all that were started; the last is run
}

// APIKey is the key for the HTTP API of PowerDNS.
const APIKey = "key-of-the-rota-tests"

// API returns the URL of the HTTP API of PowerDNS, without a path.
func (s *NameServer) API() string { return fmt.Sprintf("http://%s:%d", s.host, s.api) }

// Start starts a name server and waits until it answers. It ends with the test.
func Start(t testing.TB, kind Kind, c Config) *NameServer {
	t.Helper()
	if len(c.Keys) == 0 {
		c.Keys = []Key{DefaultKey()}
	}
	s := &NameServer{Kind: kind, t: t, c: c, dir: t.TempDir(), host: c.At.Address, port: 53}
	if s.host == "" {
		s.host, s.port = "127.0.0.1", 0
	}
	if c.Port != 0 {
		s.port = c.Port
	} else if s.port == 0 {
		s.port = FreePort(t)
	}
	s.api = FreePort(t)
	// A restart must not change the order of the cleanups, because a proxy that was started later may still use the server.
	t.Cleanup(func() {
		for _, p := range s.runs {
			p.end()
		}
	})
	s.configure()
	s.Restart()
	return s
}

// Addr returns address and port, the same for UDP and TCP.
func (s *NameServer) Addr() string { return net.JoinHostPort(s.host, strconv.Itoa(s.port)) }

// Kill kills the server (SIGKILL) and waits for its end.
func (s *NameServer) Kill() {
	s.t.Helper()
	s.run.kill()
}

// Signal sends a signal to the server, such as SIGSTOP.
func (s *NameServer) Signal(sig syscall.Signal) {
	s.t.Helper()
	s.run.signal(sig)
}

// Restart starts the server again with the same port and data, and waits until it answers.
func (s *NameServer) Restart() {
	s.t.Helper()
	if s.run != nil {
		s.run.kill()
	}
	switch s.Kind {
	case BIND:
		s.run = launch(s.t, s.c.At, "named", "bind9", s.dir, "-g", "-c", s.path("named.conf"))
	case Knot:
		s.run = launch(s.t, s.c.At, "knotd", "knot", s.dir, "-c", s.path("knot.conf"))
	case PowerDNS:
		s.run = launch(s.t, s.c.At, "pdns_server", "pdns-server", s.dir, "--config-dir="+s.dir)
	}
	s.runs = append(s.runs, s.run)
	s.run.await(func() error {
		for _, z := range s.c.Zones {
			m := new(dns.Msg)
			m.SetQuestion(z.Name, dns.TypeSOA)
			answer, err := s.ask(&dns.Client{Timeout: 300 * time.Millisecond}, m)
			if err != nil {
				return err
			}
			if !answer.Authoritative || len(answer.Answer) == 0 {
				return fmt.Errorf("%s is not served yet: %v", z.Name, answer)
			}
		}
		return nil
	})
}

// SetZone replaces a zone, like a restored backup: the server is stopped, gets the new zone and is started.
func (s *NameServer) SetZone(z Zone) {
	s.t.Helper()
	s.run.kill()
	i := slices.IndexFunc(s.c.Zones, func(o Zone) bool { return o.Name == z.Name })
	if i < 0 {
		s.c.Zones = append(s.c.Zones, z)
	} else {
		s.c.Zones[i] = z
	}
	old := s.dir
	s.dir = s.t.TempDir()
	s.configure()
	os.RemoveAll(old)
	s.Restart()
}

// SetKeys replaces the keys for updates: the server is stopped and started with the same zones.
func (s *NameServer) SetKeys(keys ...Key) {
	s.t.Helper()
	s.run.kill()
	old := s.c.Keys
	s.c.Keys = keys
	switch s.Kind {
	case BIND:
		s.configureBIND()
	case Knot:
		s.configureKnot()
	case PowerDNS:
		for _, k := range old {
			s.pdnsutil("delete-tsig-key", k.Name)
		}
		s.pdnsKeys()
	}
	s.Restart()
}

// askLimit is how long a server may need for an answer on a busy machine.
const askLimit = 20 * time.Second

// Dump returns all records of a zone as sorted text, from a zone transfer. The SOA record is there once.
func (s *NameServer) Dump(zone string) []string {
	s.t.Helper()
	m := new(dns.Msg)
	m.SetAxfr(zone)
	var envelopes chan *dns.Envelope
	var err error
	s.c.At.within(func() {
		envelopes, err = (&dns.Transfer{DialTimeout: askLimit, ReadTimeout: askLimit}).In(m, s.Addr())
	})
	if err != nil {
		s.t.Fatalf("%s: transfer of %s: %v", s.Kind, zone, err)
	}
	var out []string
	for e := range envelopes {
		if e.Error != nil {
			s.t.Fatalf("%s: transfer of %s: %v", s.Kind, zone, e.Error)
		}
		for _, rr := range e.RR {
			out = append(out, strings.ReplaceAll(rr.String(), "\t", " "))
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// Serial returns the serial of a zone.
func (s *NameServer) Serial(zone string) uint32 {
	s.t.Helper()
	m := new(dns.Msg)
	m.SetQuestion(zone, dns.TypeSOA)
	answer, err := s.ask(&dns.Client{Net: "tcp", Timeout: askLimit}, m)
	if err != nil || len(answer.Answer) == 0 {
		s.t.Fatalf("%s: SOA of %s: %v %v", s.Kind, zone, answer, err)
	}
	return answer.Answer[0].(*dns.SOA).Serial
}

// Update changes a zone like another client with the key. Records in remove are removed (RFC 2136 §2.5.4), or whole
// RRsets if their class is ANY; records in add are added.
func (s *NameServer) Update(zone string, remove, add []string) {
	s.t.Helper()
	m := new(dns.Msg)
	m.SetUpdate(zone)
	m.Remove(s.records(remove))
	m.Insert(s.records(add))
	k := s.c.Keys[0]
	m.SetTsig(k.Name+".", dns.CanonicalName(k.Algorithm), 300, time.Now().Unix())
	c := &dns.Client{Net: "tcp", Timeout: askLimit, TsigSecret: map[string]string{k.Name + ".": k.Secret}}
	answer, err := s.ask(c, m)
	if err != nil || answer.Rcode != dns.RcodeSuccess {
		s.t.Fatalf("%s: update of %s by hand: %v %v", s.Kind, zone, answer, err)
	}
}

func (s *NameServer) records(texts []string) []dns.RR {
	s.t.Helper()
	var out []dns.RR
	for _, text := range texts {
		rr, err := dns.NewRR(text)
		if err != nil {
			s.t.Fatalf("record %q: %v", text, err)
		}
		out = append(out, rr)
	}
	return out
}

// Lookup returns the data for a name and type, sorted.
func (s *NameServer) Lookup(name string, t uint16) []string {
	s.t.Helper()
	m := new(dns.Msg)
	m.SetQuestion(name, t)
	answer, err := s.ask(&dns.Client{Net: "tcp", Timeout: askLimit}, m)
	if err != nil {
		s.t.Fatalf("%s: %s: %v", s.Kind, name, err)
	}
	var out []string
	for _, rr := range answer.Answer {
		if rr.Header().Rrtype == t {
			out = append(out, strings.TrimPrefix(rr.String(), rr.Header().String()))
		}
	}
	slices.Sort(out)
	return out
}

// ask sends a query from the server's own network.
func (s *NameServer) ask(c *dns.Client, m *dns.Msg) (answer *dns.Msg, err error) {
	s.c.At.within(func() { answer, _, err = c.Exchange(m, s.Addr()) })
	return answer, err
}

func (s *NameServer) path(name string) string { return filepath.Join(s.dir, name) }

func (s *NameServer) write(name, format string, args ...any) {
	s.t.Helper()
	writeFile(s.t, s.path(name), fmt.Sprintf(format, args...))
}

func (z Zone) file() string { return strings.TrimSuffix(z.Name, ".") + ".zone" }

func (s *NameServer) configure() {
	s.t.Helper()
	const format = "$ORIGIN %s\n$TTL 300\n@ 300 IN SOA ns1 hostmaster 1 3600 600 86400 30\n@ 300 IN NS ns1\nns1 300 IN A 127.0.0.1\n%s\n"
	for _, z := range s.c.Zones {
		if z.Primary == "" {
			s.write(z.file(), format, z.Name, z.Text)
		}
	}
	for _, z := range s.c.OtherView {
		s.write("other."+z.file(), format, z.Name, z.Text)
	}
	switch s.Kind {
	case BIND:
		s.configureBIND()
	case Knot:
		s.configureKnot()
	case PowerDNS:
		s.configurePowerDNS()
	default:
		s.t.Fatalf("unknown kind of name server %q", s.Kind)
	}
}

func (s *NameServer) configureBIND() {
	var b strings.Builder
	fmt.Fprintf(&b, `options {
	directory %q; pid-file none; session-keyfile "session.key"; managed-keys-directory %q;
	listen-on port %d { %s; }; listen-on-v6 { none; };
	recursion no; allow-transfer { any; }; notify no; dnssec-validation no; minimal-responses no;
};
controls {};
`, s.dir, s.dir, s.port, s.host)
	var keys strings.Builder
	for _, k := range s.c.Keys {
		fmt.Fprintf(&b, "key %q { algorithm %s; secret %q; };\n", k.Name, k.Algorithm, k.Secret)
		fmt.Fprintf(&keys, "key %q; ", k.Name)
	}
	hasViews := len(s.c.OtherView) > 0
	if hasViews {
		fmt.Fprintf(&b, "view other { match-clients { !{ %s}; 127.0.0.1; };\n", keys.String())
		for _, z := range s.c.OtherView {
			fmt.Fprintf(&b, "zone %q { type primary; file %q; };\n", z.Name, "other."+z.file())
		}
		b.WriteString("};\nview main {\n")
	}
	for _, z := range s.c.Zones {
		update := keys.String()
		if z.Closed {
			update = "none; "
		}
		if z.Primary != "" {
			host, port := s.hostPort(z.Primary)
			forwarding := ""
			if z.Forwards {
				forwarding = "allow-update-forwarding { any; }; "
			}
			fmt.Fprintf(&b, "zone %q { type secondary; file %q; primaries { %s port %s; }; %s};\n", z.Name, z.file(), host, port, forwarding)
			continue
		}
		notify := ""
		if len(z.Notify) > 0 {
			notify = "notify explicit; notify-delay 0; also-notify { "
			for _, at := range z.Notify {
				host, port := s.hostPort(at)
				notify += host + " port " + port + "; "
			}
			notify += "}; "
		}
		who := "allow-update { " + update + "}; "
		if len(z.Only)+len(z.Grants) > 0 {
			who = "update-policy { "
			for _, k := range s.c.Keys {
				for _, name := range z.Only {
					who += fmt.Sprintf("grant %s name %s ANY; ", k.Name, name)
				}
				for _, rule := range z.Grants {
					who += fmt.Sprintf("grant %s %s; ", k.Name, rule)
				}
			}
			who += "}; "
		}
		if z.Signed {
			who += "dnssec-policy default; inline-signing yes; "
		}
		if z.MaxTTL > 0 {
			who += fmt.Sprintf("max-zone-ttl %d; ", z.MaxTTL)
		}
		if z.Most > 0 {
			who += fmt.Sprintf("max-records-per-type %d; ", z.Most)
		}
		fmt.Fprintf(&b, "zone %q { type primary; file %q; %s%s};\n", z.Name, z.file(), notify, who)
	}
	if hasViews {
		b.WriteString("};\n")
	}
	s.write("named.conf", "%s", b.String())
}

func (s *NameServer) configureKnot() {
	var b strings.Builder
	fmt.Fprintf(&b, "server:\n  rundir: %q\n  listen: %s@%d\ndatabase:\n  storage: %q\nlog:\n  - target: stderr\n    any: info\nkey:\n",
		s.dir, s.host, s.port, s.dir)
	var ids []string
	for _, k := range s.c.Keys {
		fmt.Fprintf(&b, "  - id: %s.\n    algorithm: %s\n    secret: %s\n", k.Name, k.Algorithm, k.Secret)
		ids = append(ids, k.Name+".")
	}
	fmt.Fprintf(&b, "acl:\n  - id: update\n    key: [%s]\n    action: [update, transfer]\n", strings.Join(ids, ", "))
	fmt.Fprintf(&b, "  - id: read\n    key: [%s]\n    action: [transfer]\n", strings.Join(ids, ", "))
	b.WriteString("  - id: transfer\n    address: 0.0.0.0/0\n    action: [transfer]\n  - id: notify\n    address: 0.0.0.0/0\n    action: [notify]\n")
	for i, z := range s.c.Zones {
		if len(z.Only) > 0 {
			fmt.Fprintf(&b, "  - id: only%d\n    key: [%s]\n    action: update\n    update-owner: name\n    update-owner-match: equal\n    update-owner-name: [%s]\n",
				i, strings.Join(ids, ", "), strings.Join(z.Only, ", "))
		}
		if len(z.Types) > 0 {
			fmt.Fprintf(&b, "    update-type: [%s]\n", strings.Join(z.Types, ", "))
		}
	}
	remotes, zones := "", ""
	remote := func(at string) string {
		host, port := s.hostPort(at)
		id := fmt.Sprintf("remote%d", strings.Count(remotes, "id:"))
		remotes += fmt.Sprintf("  - id: %s\n    address: %s@%s\n", id, host, port)
		return id
	}
	for i, z := range s.c.Zones {
		acl := "[update, transfer]"
		if len(z.Only) > 0 {
			acl = fmt.Sprintf("[only%d, transfer]", i)
		}
		if z.Closed && z.KeyReads {
			acl = "[read, transfer]"
		} else if z.Closed {
			acl = "[transfer]"
		}
		if z.Primary != "" {
			zones += fmt.Sprintf("  - domain: %s\n    storage: %q\n    file: %q\n    acl: [notify, transfer]\n    master: %s\n",
				z.Name, s.dir, z.file(), remote(z.Primary))
			continue
		}
		zones += fmt.Sprintf("  - domain: %s\n    storage: %q\n    file: %q\n    acl: %s\n    serial-policy: increment\n", z.Name, s.dir, z.file(), acl)
		if z.Signed {
			zones += "    dnssec-signing: on\n"
		}
		var ids []string
		for _, at := range z.Notify {
			ids = append(ids, remote(at))
		}
		if len(ids) > 0 {
			zones += fmt.Sprintf("    notify: [%s]\n", strings.Join(ids, ", "))
		}
	}
	if remotes != "" {
		b.WriteString("remote:\n" + remotes)
	}
	b.WriteString("zone:\n" + zones)
	s.write("knot.conf", "%s", b.String())
}

func (s *NameServer) hostPort(at string) (host, port string) {
	s.t.Helper()
	host, port, err := net.SplitHostPort(at)
	if err != nil {
		s.t.Fatalf("%s: %v", s.Kind, err)
	}
	return host, port
}

func (s *NameServer) configurePowerDNS() {
	storage := "launch=lmdb\nlmdb-filename=" + s.path("db")
	if s.c.AsText {
		s.createSQLite()
		storage = "launch=gsqlite3\nenable-lua-records=yes\ngsqlite3-database=" + s.path("db")
	}
	s.write("pdns.conf", `%s
local-address=%s
local-port=%d
socket-dir=%s
daemon=no
guardian=no
primary=yes
dnsupdate=yes
allow-dnsupdate-from=0.0.0.0/0
allow-axfr-ips=0.0.0.0/0
disable-axfr=no
loglevel=4
version-string=anonymous
webserver=yes
webserver-address=%s
webserver-port=%d
webserver-allow-from=0.0.0.0/0
api=yes
api-key=%s
`, storage, s.host, s.port, s.dir, s.host, s.api, APIKey)
	s.pdnsutil("import-tsig-key", "nobody", "hmac-sha256", "bm9ib2R5IGhhcyB0aGlzIGtleQ==") // PowerDNS would allow updates without a key
	for _, z := range s.c.Zones {
		name := strings.TrimSuffix(z.Name, ".")
		s.pdnsutil("load-zone", name, s.path(z.file()))
		if z.Signed {
			s.pdnsutil("secure-zone", name)
			s.pdnsutil("rectify-zone", name)
		}
		if z.Closed {
			s.pdnsutil("set-meta", name, "TSIG-ALLOW-DNSUPDATE", "nobody")
		}
	}
	s.pdnsKeys()
}

func (s *NameServer) createSQLite() {
	s.t.Helper()
	const schema = "/usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql"
	if _, err := os.Stat(schema); err != nil {
		testhelp.Missing(s.t, "%v: apt-get install --no-install-recommends pdns-backend-sqlite3", err)
	}
	create := exec.Command(Program(s.t, "sqlite3", "sqlite3"), s.path("db"), ".read "+schema)
	if out, err := create.CombinedOutput(); err != nil {
		s.t.Fatalf("sqlite3: %v\n%s", err, out)
	}
}

// pdnsKeys allows the keys to update and transfer the zones of PowerDNS that are not Closed.
func (s *NameServer) pdnsKeys() {
	s.t.Helper()
	var names []string
	for _, k := range s.c.Keys {
		s.pdnsutil("import-tsig-key", k.Name, k.Algorithm, k.Secret)
		names = append(names, k.Name)
	}
	for _, z := range s.c.Zones {
		if z.Closed {
			continue
		}
		name := strings.TrimSuffix(z.Name, ".")
		s.pdnsutil(append([]string{"set-meta", name, "TSIG-ALLOW-DNSUPDATE"}, names...)...)
		s.pdnsutil(append([]string{"set-meta", name, "TSIG-ALLOW-AXFR"}, names...)...)
		s.pdnsutil("set-meta", name, "SOA-EDIT-DNSUPDATE", "INCREASE")
	}
}

func (s *NameServer) pdnsutil(args ...string) {
	s.t.Helper()
	cmd := exec.Command(Program(s.t, "pdnsutil", "pdns-server"), append([]string{"--config-dir=" + s.dir}, args...)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("pdnsutil %v: %v\n%s", args, err, out)
	}
}

func writeFile(t testing.TB, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// FreePort returns a port that is free for UDP and TCP on 127.0.0.1 and on the other addresses. No other test gets it
// until this one ends, also in other processes. It is below the range for outgoing connections, so it is not taken
// while a server restarts.
func FreePort(t testing.TB, also ...string) int {
	t.Helper()
	for range 200 {
		port := 10000 + rand.IntN(20000)
		claim, err := net.Listen("unix", fmt.Sprintf("@rota-tests-port-%d", port)) // an abstract socket, which ends with its process
		if err != nil {
			continue
		}
		if slices.ContainsFunc(append([]string{"127.0.0.1"}, also...), func(a string) bool { return !free(a, port) }) {
			claim.Close()
			continue
		}
		t.Cleanup(func() { claim.Close() })
		return port
	}
	t.Fatal("no loopback port is free for UDP and TCP")
	return 0
}

func free(address string, port int) bool {
	syscall.ForkLock.RLock() // a new process would keep the port until it runs its program
	defer syscall.ForkLock.RUnlock()
	at := net.JoinHostPort(address, strconv.Itoa(port))
	l, err := net.Listen("tcp", at)
	if err != nil {
		return false
	}
	defer l.Close()
	u, err := net.ListenPacket("udp", at)
	if err != nil {
		return false
	}
	u.Close()
	return true
}

// KeyFile writes DefaultKey to a file as BIND has keys, and returns its path.
func KeyFile(t testing.TB) string {
	t.Helper()
	k := DefaultKey()
	path := filepath.Join(t.TempDir(), "key")
	text := fmt.Sprintf("key %q { algorithm %s; secret %q; };\n", k.Name, k.Algorithm, k.Secret)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
