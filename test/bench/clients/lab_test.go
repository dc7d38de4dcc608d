//go:build linux

package clients

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const (
	root = "../../.."
	zone = "lb.example.org"

	// They are in another network than the web servers, so that getaddrinfo prefers none of those (RFC 6724, rule 9).
	resolver, nameServer = "198.51.100.1", "198.51.100.2"

	http1Port, http2Port = 80, 81
)

// settings are the differences from a main server and a standby with defaults.
type settings uint

const (
	ageLimit  settings = 1 << iota // nginx has the line of the manual
	bothServe                      // the same priority
	shortTTL                       // and a short interval
	oneAnswer
)

// event is what happens to the main server.
type event struct {
	name  string
	cause func(*lab, *testCase)
}

// testCase has two web servers, and some names for them.
type testCase struct {
	event    event
	settings settings

	names       []string
	main, other string // addresses
	mainServer  *peers.Nginx
}

// lab has rota, Unbound, the clients and the web servers of all cases in one network namespace. No route leads out of it.
type lab struct {
	peers.Namespace
	t           testing.TB
	dir, binary string
	cases       []*testCase
	clients     []*client
	began       time.Time // of the events
}

// newLab starts everything, with so many names for each case. The clients request nothing yet.
func newLab(t testing.TB, cases []*testCase, names int, clients []*client, timeout time.Duration) *lab {
	l := &lab{Namespace: peers.NewNamespace(t), t: t, dir: t.TempDir(), binary: peers.Rota(t, root), cases: cases, clients: clients}
	l.Run(t, fmt.Sprintf("link set lo up\naddr add %s dev lo\naddr add %s dev lo\nroute add local 192.0.2.0/24 dev lo src %[1]s\n", resolver, nameServer), "ip", "-batch", "-")
	for i, x := range cases {
		x.main, x.other = fmt.Sprint("192.0.2.", 10+2*i), fmt.Sprint("192.0.2.", 11+2*i)
		for n := range names {
			x.names = append(x.names, fmt.Sprintf("case%d-%d.%s", i, n, zone))
		}
		x.mainServer = l.startNginx(x.main, x.settings)
		l.startNginx(x.other, x.settings)
	}
	l.startRota(2 * names * len(cases))
	peers.StartUnbound(t, peers.Place{Address: resolver, Within: l.Within}, zone, []string{nameServer})
	l.write("resolv.conf", "nameserver "+resolver+"\n")
	l.write("nsswitch.conf", "hosts: files dns\n")
	for _, c := range clients {
		l.startClient(c, timeout)
	}
	return l
}

// startNginx starts a server that answers 503 while the lab's directory has a file with the name of its address.
// Outside of a location, `return` would answer before nginx looks at the age of an HTTP/1 connection.
func (l *lab) startNginx(address string, s settings) *peers.Nginx {
	server := fmt.Sprintf("listen %s:%d http2; location / { if (-f %s/%[1]s) { return 503; } return 200; }\n", address, http2Port, l.dir)
	if s&ageLimit != 0 {
		server += l.example("clients.md", "Limit the age of connections")
	}
	return peers.StartNginxAt(l.t, peers.Place{Address: address, Within: l.Within}, http1Port, server)
}

// service returns the configuration of a name. Each name has its own check, so that the probes of a case come at different times.
func (x *testCase) service(name string) string {
	priority, timing, more := 2, "", ""
	if x.settings&bothServe != 0 {
		priority = 1
	}
	if x.settings&shortTTL != 0 {
		timing = ", ttl: 5s, interval: 2s"
	}
	if x.settings&oneAnswer != 0 {
		more = ", policy: {answers: 1}"
	}
	return fmt.Sprintf("  %s: {check: 'http://{}/%[1]s', endpoints: [%s, {address: %s, priority: %d}]%s}\n", name, x.main, x.other, priority, timing+more)
}

// startRota starts one node, and waits until so many endpoints are up.
func (l *lab) startRota(endpoints int) {
	var config strings.Builder
	fmt.Fprintf(&config, "node: {data_dir: data}\napi: {listen: ''}\ndns: {listen: '%s:53', zones: {%s: {ns: [ns1.example.org], delegated: false}}}\nservices:\n", nameServer, zone)
	for _, x := range l.cases {
		for _, name := range x.names {
			config.WriteString(x.service(name))
		}
	}
	l.write("rota.yaml", config.String())
	l.Run(l.t, "", l.binary, "validate", "--config", l.config())
	l.start("rota", exec.Command(l.binary, "run", "--config", l.config()))
	up := regexp.MustCompile(`"verdict":\s*"up"`)
	testhelp.Until(l.t, "all endpoints are up", func() bool {
		time.Sleep(time.Second) // each attempt starts a process
		var out []byte          // empty until rota listens
		l.Within(func() {
			out, _ = exec.Command(l.binary, "get", "endpoints", "-o", "json", "--config", l.config()).Output()
		})
		return len(up.FindAll(out, -1)) == endpoints
	})
}

func (l *lab) config() string { return filepath.Join(l.dir, "rota.yaml") }

// run causes the events side by side. It returns when they have ended, and at least this time has passed.
func (l *lab) run(length time.Duration) {
	l.awaitRequests()
	for _, x := range l.cases {
		for _, c := range l.clients {
			if lost, _ := c.loss(x); lost > 0 {
				l.t.Fatalf("%s: requests to %s failed before anything happened", c.name, x.main)
			}
		}
	}
	l.began = time.Now()
	var events sync.WaitGroup
	for _, x := range l.cases {
		events.Go(func() { x.event.cause(l, x) })
	}
	time.Sleep(length)
	events.Wait()
	l.awaitRequests()
}

// awaitRequests waits for one more request of each client for each name. Without it, a client that has stopped would seem to lose nothing.
func (l *lab) awaitRequests() {
	now := time.Now()
	for _, c := range l.clients {
		for _, x := range l.cases {
			for _, name := range x.names {
				testhelp.Until(l.t, c.name+" requests "+name, func() bool { return c.requestsFor(name).last().ended.After(now) })
			}
		}
	}
}

// start starts a process that ends with the test, and returns its input and output. A test that fails prints its errors.
func (l *lab) start(name string, c *exec.Cmd) (io.Writer, *bufio.Scanner) {
	var said testhelp.Buffer
	c.Stderr, c.SysProcAttr, c.WaitDelay = &said, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}, time.Minute
	in, inErr := c.StdinPipe()
	out, outErr := c.StdoutPipe()
	l.Within(func() {
		if err := errors.Join(inErr, outErr, c.Start()); err != nil {
			l.t.Fatalf("%s: %v", name, err)
		}
	})
	l.t.Cleanup(func() {
		_ = c.Process.Kill() // an error means that it has ended
		_ = c.Wait()
		if l.t.Failed() {
			l.t.Logf("%s said:\n%s", name, said.String())
		}
	})
	return in, bufio.NewScanner(out)
}

func (l *lab) write(name, text string) {
	if err := os.WriteFile(filepath.Join(l.dir, name), []byte(text), 0o600); err != nil {
		l.t.Fatal(err)
	}
}

// example returns the first block of code after a heading of a guide.
func (l *lab) example(guide, heading string) string {
	page, err := os.ReadFile(filepath.Join(root, "docs/guides", guide))
	m := regexp.MustCompile("(?s)\n#[^\n]* " + heading + "\n.*?```\\w*\n(.*?)```").FindSubmatch(page)
	if m == nil {
		l.t.Fatalf("%s has no example under %q: %v", guide, heading, err)
	}
	return string(m[1])
}
