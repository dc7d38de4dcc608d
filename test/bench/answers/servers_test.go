//go:build linux

package answers

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/geo"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/util/memory"
)

// role in the environment makes a process of this test binary the load generator or rota's name server.
const role = "ROTA_ANSWERS_ROLE"

func TestMain(m *testing.M) {
	switch os.Getenv(role) {
	case "load":
		runLoad()
	case "rota":
		runRota()
	default:
		peers.Offline()
		os.Exit(m.Run())
	}
}

// setup is what rota's process gets.
type setup struct {
	Port, Names, Threads int
	Verdicts             int // that change an answer, a second

	// As in machine.
	Database, Report string
	Signed, AllTypes bool
}

// runRota is a process with only rota's name server. Its garbage collector has the same settings as in rota.
func runRota() {
	go memory.KeepSmall(context.Background())
	var c setup
	if err := json.Unmarshal([]byte(os.Getenv("ROTA_ANSWERS_SETUP")), &c); err != nil {
		panic(err)
	}
	spec, byPlace := &rota.Spec{}, c.Database != ""
	services := make([]rota.Service, c.Names)
	for i := range services {
		s := rota.Service{Name: rota.MustParseName(nameOf(i)), TTL: 30, Publish: []string{rota.Embedded}, Safety: rota.DefaultSafety()}
		s.Safety.MinHold = 0
		for a := range 4 {
			e := rota.Endpoint{Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(1 + a)}), Weight: 1}
			if c.Verdicts > 0 && i < 1000 {
				e.Address = netip.AddrFrom4([4]byte{10, byte(i >> 8), byte(i), byte(1 + a)})
				e.Checks = []rota.Use{{Check: &rota.Check{Kind: rota.KindTCP, Port: 443, Timing: rota.DefaultTiming()}}}
			}
			if byPlace {
				s.Policy.Place, e.Site = rota.PlaceNearest, sites[a].Name
			}
			s.Endpoints = append(s.Endpoints, e)
		}
		if c.AllTypes {
			s.Records = &rota.DerivedRecords{HTTPS: &rota.HTTPSRecord{ALPN: []string{"h2"}}}
			for _, a := range []string{"2001:db8::1", "2001:db8::2"} {
				s.Endpoints = append(s.Endpoints, rota.Endpoint{Address: netip.MustParseAddr(a), Weight: 1})
			}
		}
		services[i] = s
	}
	if spec.Services = services; byPlace {
		spec.Sites = sites
	}
	nameserver.AnswerWhileBusy(os.Getenv) // as the program does
	st, err := new(state.State).Apply(state.Event{Index: 1, At: time.Now(), Kind: state.EventSpec, Spec: spec})
	if err != nil {
		panic(err)
	}
	soa := dns.SOA{Hdr: dns.RR_Header{Name: "example.org.", Rrtype: dns.TypeSOA, Class: dns.ClassINET, Ttl: 60}, Ns: "ns.example.org.", Mbox: "root.example.org.", Serial: 1, Minttl: 5}
	ns := &dns.NS{Hdr: dns.RR_Header{Name: "example.org.", Rrtype: dns.TypeNS, Class: dns.ClassINET, Ttl: 60}, Ns: "ns.example.org."}
	var keys nameserver.PrivateKeys
	zone := nameserver.Zone{Name: "example.org.", SOA: soa, Records: []dns.RR{ns}, Hash: "1"}
	if c.AllTypes {
		parser := dns.NewZoneParser(strings.NewReader("ns.example.org. 60 A 192.0.2.53\n"+staticRecords(c.Names)), "", "")
		for rr, ok := parser.Next(); ok; rr, ok = parser.Next() {
			zone.Records = append(zone.Records, rr)
		}
	}
	if c.Signed {
		st, keys = withKey(st, zone)
	}
	begun := processorTime()
	s, err := nameserver.New(nameserver.Options{
		Listen: []string{fmt.Sprintf("127.0.0.1:%d", c.Port)}, Readers: c.Threads, ECS: byPlace, State: func() *state.State { return st },
		Zones: []nameserver.Zone{zone}, PrivateKeys: keys,
	})
	if err != nil {
		panic(err)
	}
	if byPlace {
		database, err := geo.Read(c.Database)
		if err != nil {
			panic(err)
		}
		s.SetLocations(database.Locations)
	}
	if c.Report != "" {
		go reportStart(s, begun, c.Report)
	}
	if c.Verdicts > 0 {
		go func() {
			targets := st.Targets()
			for i := 0; ; i++ {
				time.Sleep(time.Second / time.Duration(c.Verdicts))
				v := rota.Verdict{Target: targets[i/2%len(targets)].ID, Status: []rota.Status{rota.Down, rota.Up}[i%2], Since: time.Now()}
				if st, err = st.Apply(state.Event{Index: st.Index() + 1, At: time.Now(), Kind: state.EventVerdicts, Verdicts: []rota.Verdict{v}}); err != nil {
					panic(err)
				}
				s.Refresh()
			}
		}()
	}
	panic(s.Run(context.Background()))
}

// kind is a name server of the comparison.
type kind struct {
	name  string
	start func(m *machine, port, names, threads int) *exec.Cmd
}

var kinds = []kind{
	{"rota", (*machine).rota},
	{"gdnsd", func(m *machine, port, names, threads int) *exec.Cmd {
		dir := m.dir()
		zone, plugins := m.zoneFile, ""
		if m.byPlace() {
			zone, plugins = gdnsdPlaceZone, fmt.Sprintf(gdnsdPlaces, m.database)
		}
		m.write(dir, "zones/example.org", zone(names))
		m.write(dir, "config", fmt.Sprintf("options => { listen => 127.0.0.1, dns_port => %d, udp_threads => %d, run_dir => %[3]s/run, state_dir => %[3]s/state }\n", port, threads, dir)+plugins)
		return exec.Command("gdnsd", "-c", dir, "-R", "start") // -R: do not replace a running one
	}},
	{"Knot", (*machine).knot},
	{"NSD", func(m *machine, port, names, threads int) *exec.Cmd {
		dir := m.dir()
		m.write(dir, "example.org.zone", m.zoneFile(names))
		m.write(dir, "nsd.conf", fmt.Sprintf(`server:
  ip-address: 127.0.0.1@%d
  server-count: %d
  username: ""
  zonesdir: %[3]s
  pidfile: %[3]s/pid
  database: ""
  xfrdfile: %[3]s/xfrd
  zonelistfile: %[3]s/list
  rrl-ratelimit: 0
remote-control:
  control-enable: no
zone:
  name: example.org
  zonefile: example.org.zone
`, port, threads, dir))
		return exec.Command("nsd", "-d", "-c", filepath.Join(dir, "nsd.conf"))
	}},
	{"CoreDNS", func(m *machine, port, names, threads int) *exec.Cmd {
		dir := m.dir()
		m.write(dir, "example.org.zone", m.zoneFile(names))
		m.write(dir, "Corefile", fmt.Sprintf("example.org:%d {\n bind 127.0.0.1\n file %s/example.org.zone\n}\n", port, dir))
		c := exec.Command("coredns", "-conf", filepath.Join(dir, "Corefile"))
		c.Env = append(os.Environ(), fmt.Sprintf("GOMAXPROCS=%d", threads))
		return c
	}},
	{"(echo)", func(m *machine, port, names, threads int) *exec.Cmd {
		dir := m.dir()
		cc := exec.Command("cc", "-O2", "-o", dir+"/echo", "testdata/echo.c")
		if cc.Err != nil {
			return cc
		}
		if out, err := cc.CombinedOutput(); err != nil {
			m.b.Fatalf("cc: %v\n%s", err, out)
		}
		return exec.Command(dir+"/echo", strconv.Itoa(port))
	}},
}

func (m *machine) rota(port, names, threads int) *exec.Cmd {
	return m.own("rota", setup{Port: port, Names: names, Threads: threads, Verdicts: m.verdicts, Database: m.database, Signed: m.signed, AllTypes: m.allTypes, Report: m.report})
}

func (m *machine) knot(port, names, threads int) *exec.Cmd {
	dir := m.dir()
	m.write(dir, "example.org.zone", m.zoneFile(names))
	cookies := ""
	if m.allTypes {
		cookies = "template:\n  - id: default\n    global-module: mod-cookies\n"
	}
	m.write(dir, "knot.conf", fmt.Sprintf(`server:
  listen: 127.0.0.1@%d
  udp-workers: %d
  rundir: %[3]s
database:
  storage: %[3]s
log:
  - target: stderr
    any: error
zone:
  - domain: example.org
    storage: %[3]s
    file: example.org.zone
    zonefile-sync: -1
    journal-content: none
    dnssec-signing: %[4]t
%[5]s`, port, threads, dir, m.signed, cookies))
	return exec.Command("knotd", "-c", filepath.Join(dir, "knot.conf"))
}

func (m *machine) zoneFile(names int) string {
	var b strings.Builder
	b.WriteString("$TTL 30\n@ 60 SOA ns root 1 7200 1800 1209600 5\n@ 60 NS ns\nns 60 A 192.0.2.53\n")
	for i := range names {
		for a := range 4 {
			fmt.Fprintf(&b, "%s 30 A 192.0.2.%d\n", nameOf(i), 1+a)
		}
	}
	if m.allTypes {
		b.WriteString(serviceRecords(names) + staticRecords(names))
	}
	return b.String()
}

// machine starts the processes of a benchmark. Servers use the first processors, the load generator the last one.
type machine struct {
	b        *testing.B
	verdicts int
	database string // path of the one by which names are answered by place; empty: they are not
	signed   bool   // the zones of rota and Knot are
	allTypes bool   // the zones have records for all questions
	report   string // path of the file for rota's startReport; empty: none
}

func (m *machine) byPlace() bool { return m.database != "" }

// addresses returns how many an answer has.
func (m *machine) addresses() int {
	if m.byPlace() {
		return 1
	}
	return 4
}

func (m *machine) dir() string {
	// gdnsd limits the length of its paths.
	dir, err := os.MkdirTemp("", "rota")
	if err != nil {
		m.b.Fatal(err)
	}
	m.b.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func (m *machine) write(dir, name, text string) {
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		m.b.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		m.b.Fatal(err)
	}
}

// own returns a command that runs this test binary in another role.
func (m *machine) own(as string, s setup) *exec.Cmd {
	self, err := os.Executable()
	if err != nil {
		m.b.Fatal(err)
	}
	text, err := json.Marshal(s)
	if err != nil {
		m.b.Fatal(err)
	}
	c := exec.Command(self)
	c.Env = append(os.Environ(), role+"="+as, "ROTA_ANSWERS_SETUP="+string(text))
	return c
}

// bind makes a command run on some processors only.
func bind(c *exec.Cmd, processors string) *exec.Cmd {
	args := append([]string{"taskset", "-c", processors, c.Path}, c.Args[1:]...)
	if *priority { // not that of real time: a thread of Go that spins would keep the one that it waits for from running
		args = append([]string{"nice", "-n", "-20"}, args...)
	}
	out := exec.Command(args[0], args[1:]...)
	out.Env = c.Env
	out.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	return out
}

// server is a running name server.
type server struct {
	address string
	cmd     *exec.Cmd
	done    chan struct{}
}

// start starts a name server and waits for its first answer. It returns nil if the program is not installed.
func (m *machine) start(k kind, names, threads int, processors string) *server {
	port := peers.FreePort(m.b)
	c := k.start(m, port, names, threads)
	if c.Err != nil {
		m.b.Logf("%s is not installed", k.name)
		return nil
	}
	s := &server{address: fmt.Sprintf("127.0.0.1:%d", port), cmd: bind(c, processors), done: make(chan struct{})}
	var said strings.Builder
	s.cmd.Stderr, s.cmd.Stdout = &said, &said
	if err := s.cmd.Start(); err != nil {
		m.b.Fatal(err)
	}
	go func() {
		_ = s.cmd.Wait() // the load generator would notice an end
		close(s.done)
	}()
	m.b.Cleanup(s.end)
	q := new(dns.Msg).SetQuestion(nameOf(names-1), dns.TypeA)
	for range 6000 { // Knot signs all names before its first answer
		if in, _, err := (&dns.Client{Timeout: 100 * time.Millisecond}).Exchange(q, s.address); err == nil && (len(in.Answer) == m.addresses() || len(in.Question) == 1 && k.name == "(echo)") {
			return s
		}
		select {
		case <-s.done:
			m.b.Fatalf("%s ended: %s", k.name, said.String())
		case <-time.After(50 * time.Millisecond):
		}
	}
	m.b.Fatalf("%s does not answer", k.name)
	return nil
}

func (s *server) end() {
	_ = s.cmd.Process.Kill() // an error means that it has ended
	<-s.done
}

// used returns the processor time of the server and its children, which NSD has.
func (s *server) used(b *testing.B) time.Duration {
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		b.Fatal(err)
	}
	var sum time.Duration
	for _, path := range stats {
		text, err := os.ReadFile(path)
		if err != nil {
			continue // the process ended
		}
		pid, _, _ := strings.Cut(string(text), " ")
		f := strings.Fields(string(text)[strings.LastIndexByte(string(text), ')')+1:])
		if own := strconv.Itoa(s.cmd.Process.Pid); pid != own && f[1] != own && f[2] != own {
			continue
		}
		user, _ := strconv.Atoi(f[11])
		system, _ := strconv.Atoi(f[12])
		sum += time.Duration(user+system) * (time.Second / 100)
	}
	return sum
}
