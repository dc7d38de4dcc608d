//go:build linux

package e2e

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

//rota:norace the tests run rota as a process; clusterOptions.race chooses a program with the detector

// binary is the command under test.
var binary string

func TestMain(m *testing.M) {
	peers.Offline()
	peers.InMemory()
	// Tests of a cluster wait most of the time. The command line still decides when it says something.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	flag.Parse()
	if testhelp.Quick() {
		fmt.Println("--- SKIP: all tests of this package")
		return
	}
	os.Exit(func() int {
		if os.Getenv(networkChild) != "" {
			return m.Run()
		}
		var err error
		if programs.dir, err = os.MkdirTemp("", "rota-e2e-"); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer os.RemoveAll(programs.dir)
		if binary, err = program(programs.dir, "", `CGO_ENABLED=0 go build -o "$0" ../../cmd/rota`); err != nil { // without cgo, as releases are
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		return m.Run()
	}())
}

// patience is how long these tests wait at most. It says nothing about the speed of rota.
const patience = 3 * time.Minute

// eventually waits until ok returns true.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	poll(t, what, 50*time.Millisecond, ok)
}

// poll is eventually with another pause between the calls. The pause grows with the duration of the last call, because a
// condition that starts a process would otherwise take the processor from the programs for which it waits.
func poll(t testing.TB, what string, pause time.Duration, ok func() bool) {
	t.Helper()
	const longestExtra = 500 * time.Millisecond
	for end := time.Now().Add(patience); time.Now().Before(end); {
		begun := time.Now()
		if ok() {
			return
		}
		time.Sleep(pause + min(4*time.Since(begun), longestExtra))
	}
	t.Fatalf("gave up after %v waiting until %s", patience, what)
}

// node is a rota process.
type node struct {
	t       testing.TB
	command string // path of what it runs; empty: binary
	name    string
	config  string   // path
	data    string   // directory
	dns     string   // host:port of its name server; empty: none
	env     []string // of the node and of the commands that ask it, beside the test's own
	races   string   // directory for the race detector's reports of the node and of these commands; empty: none
	machine *machine // where it runs; nil: where the test runs
	log     *testhelp.Buffer
	logTo   *os.File // where it logs instead
	*process
}

// newNode writes a configuration. In it, DATA and DNS are replaced by the data directory and the address of the name server.
func newNode(t testing.TB, config string) *node {
	t.Helper()
	dir := t.TempDir()
	n := &node{t: t, config: filepath.Join(dir, "rota.yaml"), data: filepath.Join(dir, "data")}
	if strings.Contains(config, "DNS") {
		n.dns = fmt.Sprintf("127.0.0.1:%d", peers.FreePort(t))
	}
	n.write(config)
	n.ends()
	return n
}

// write replaces the configuration.
func (n *node) write(config string) {
	n.t.Helper()
	text := strings.NewReplacer("DATA", n.data, "DNS", n.dns).Replace(config)
	if err := os.WriteFile(n.config, []byte(text), 0o600); err != nil {
		n.t.Fatal(err)
	}
}

// ends stops the node at the end of the test. The test fails if the race detector has reported anything.
func (n *node) ends() {
	n.races = n.t.TempDir()
	n.t.Cleanup(func() {
		n.kill()
		reports, err := os.ReadDir(n.races)
		if err != nil {
			n.t.Error(err)
		}
		for _, r := range reports {
			text, err := os.ReadFile(filepath.Join(n.races, r.Name()))
			n.t.Error(cmp.Or(err, fmt.Errorf("the race detector reports:\n%s", text)))
		}
		if n.t.Failed() && n.log != nil {
			n.t.Logf("log of rota:\n%s", n.log)
		}
	})
}

// start runs the node and waits until it is ready and answers queries.
func (n *node) start() {
	n.t.Helper()
	n.launch()
	eventually(n.t, "rota is ready", func() bool {
		n.alive()
		return n.get("/readyz", nil) == nil
	})
}

// launch runs the node, with more flags.
func (n *node) launch(flags ...string) {
	n.t.Helper()
	if n.log == nil {
		n.log = &testhelp.Buffer{}
	}
	c := n.prepare(append([]string{"run", "--config", n.config}, flags...))
	c.Stdout, c.Stderr = n.log, n.log
	if n.logTo != nil {
		c.Stderr = n.logTo
	}
	n.process = launch(n.t, n.machine, c)
}

// prepare returns a command of the node's program. n.env overrides the variables in env.
func (n *node) prepare(args []string, env ...string) *exec.Cmd {
	if n.races != "" {
		// By default the race detector makes each command wait for a second before it ends.
		env = append(env, "GORACE=atexit_sleep_ms=0 log_path="+filepath.Join(n.races, "report"))
	}
	c := exec.Command(cmp.Or(n.command, binary), args...)
	c.Env = slices.Concat(os.Environ(), env, n.env)
	return c
}

// alive fails the test if the node has ended.
func (n *node) alive() {
	n.t.Helper()
	select {
	case <-n.done:
		n.t.Fatalf("rota ended at its start:\n%s", n.log)
	default:
	}
}

// kill is kill -9.
func (n *node) kill() {
	if n.process != nil {
		n.process.kill()
		n.process = nil
	}
}

// stop sends SIGTERM and waits for the end.
func (n *node) stop() *os.ProcessState {
	n.t.Helper()
	n.signal(n.t, syscall.SIGTERM)
	select {
	case <-n.done:
	case <-time.After(patience):
		n.t.Fatal("rota does not end on SIGTERM")
	}
	s := n.cmd.ProcessState
	n.process = nil
	return s
}

// get reads from the API over the unix socket.
func (n *node) get(path string, into any) error {
	r, err := http.NewRequest(http.MethodGet, "http://localhost"+path, nil)
	if err != nil {
		return err
	}
	return n.roundTrip(apiLimit, r, into)
}

func (n *node) roundTrip(limit time.Duration, r *http.Request, into any) error {
	c := http.Client{
		Timeout: limit,
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(n.data, "api.sock"))
			},
		},
	}
	resp, err := c.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode/100 != 2 {
		return &statusError{resp.StatusCode, string(body)}
	}
	if into == nil {
		return nil
	}
	return json.Unmarshal(body, into)
}

// apiLimit is the default time limit for a request to the API.
const apiLimit = 30 * time.Second

// statusError is an error response of the API.
type statusError struct {
	status int
	body   string
}

func (e *statusError) Error() string { return fmt.Sprintf("%d: %s", e.status, e.body) }

// rota runs a command for the node and returns its output.
func (n *node) rota(args ...string) string {
	n.t.Helper()
	out, err := n.try(args...)
	if err != nil {
		n.t.Fatalf("rota %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

func (n *node) try(args ...string) (string, error) {
	c := n.prepare(args, "ROTA_ADDR=unix://"+filepath.Join(n.data, "api.sock"))
	var out bytes.Buffer
	c.Stdout, c.Stderr = &out, &out
	x := launch(n.t, n.machine, c)
	defer x.killIfItHangs(n.t)()
	<-x.done
	if !x.cmd.ProcessState.Success() {
		return out.String(), fmt.Errorf("%v", x.cmd.ProcessState)
	}
	return out.String(), nil
}

// ask returns the addresses that server answers for name, sorted. Every code except NOERROR is an error.
func ask(server, name string, qtype uint16) ([]string, error) {
	return askFrom(nil, server, name, qtype)
}

// askFrom is ask from a simulated machine.
func askFrom(p *machine, server, name string, qtype uint16) ([]string, error) {
	m := new(dns.Msg).SetQuestion(dns.Fqdn(name), qtype)
	var in *dns.Msg
	var err error
	exchange := func() { in, _, err = (&dns.Client{Timeout: 2 * time.Second}).Exchange(m, server) }
	if p == nil {
		exchange()
	} else {
		p.within(exchange)
	}
	if err != nil {
		return nil, err
	}
	if in.Rcode != dns.RcodeSuccess {
		return nil, fmt.Errorf("%s", dns.RcodeToString[in.Rcode])
	}
	var out []string
	for _, rr := range in.Answer {
		switch a := rr.(type) {
		case *dns.A:
			out = append(out, a.A.String())
		case *dns.AAAA:
			out = append(out, a.AAAA.String())
		}
	}
	slices.Sort(out)
	return out, nil
}

// askPatiently is askFrom for a test that judges a single answer. It repeats the query while the server is silent.
func askPatiently(p *machine, server, name string, qtype uint16) ([]string, error) {
	for end := time.Now().Add(patience); ; {
		got, err := askFrom(p, server, name, qtype)
		if !os.IsTimeout(err) || time.Now().After(end) {
			return got, err
		}
	}
}

// answers returns a function that reports whether server answers exactly want.
func answers(server, name string, qtype uint16, want ...string) func() bool {
	want = slices.Sorted(slices.Values(want))
	return func() bool {
		got, err := ask(server, name, qtype)
		return err == nil && slices.Equal(got, want)
	}
}
