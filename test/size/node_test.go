package size

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"
)

// patience limits each measurement.
const patience = 5 * time.Minute

// node is a running rota with its data directory.
type node struct {
	b        *testing.B
	binary   string
	dir      string
	services int
	check    string // of all endpoints
	ttl      int    // of all services but the last, in seconds
	lastTTL  int
	changes  int    // made so far
	api, dns string // addresses
	client   http.Client
	process  *exec.Cmd
	begun    time.Time
	ended    chan struct{}
}

func newNode(b *testing.B, services int, check string) *node {
	b.Helper()
	n := &node{b: b, binary: os.Getenv("ROTA_E2E_BINARY"), dir: b.TempDir(), services: services, check: check, ttl: 30, lastTTL: 30, api: freeAddress(b), dns: freeAddress(b), client: http.Client{Timeout: patience}}
	if n.binary == "" {
		n.binary = filepath.Join(n.dir, "rota")
		if out, err := exec.Command("../build", n.binary).CombinedOutput(); err != nil {
			b.Fatalf("%v\n%s", err, out)
		}
	}
	n.writeConfig()
	return n
}

func freeAddress(b *testing.B) string {
	b.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

func (n *node) label(i int) string { return fmt.Sprintf("s%d", i) }
func (n *node) name(i int) string  { return n.label(i) + ".lb.example.org" }

// config is the name of the configuration file.
func (n *node) config() string { return filepath.Join(n.dir, "rota.yaml") }

func (n *node) writeConfig() {
	var b bytes.Buffer
	fmt.Fprintf(&b, `node: {name: size, data_dir: %q}
api: {listen: %q}
dns: {listen: %q, zones: {lb.example.org: {ns: [ns1.example.org]}}}
log: {level: error}
checks:
  all: %s
  never: {type: agent}
discover:
  - {type: register, host_name: "{id}-{service}", service_name: "{service}.lb.example.org", also: {host_record: "{host}.lb.example.org"}, checks: [never]}
services:
`, filepath.Join(n.dir, "data"), n.api, n.dns, n.check)
	for i := range n.services {
		of := n.ttl
		if i == n.services-1 {
			of = n.lastTTL
		}
		fmt.Fprintf(&b, "  %s: {endpoints: [%s, %s], check: all, ttl: %ds}\n", n.name(i), address(1, i), address(101, i), of)
	}
	if err := os.WriteFile(n.config(), b.Bytes(), 0o600); err != nil {
		n.b.Fatal(err)
	}
}

// address returns a loopback address of service i.
func address(first, i int) string {
	return fmt.Sprintf("127.%d.%d.%d", first+i/62500, i/250%250, 1+i%250)
}

// start starts rota and waits for its first answer.
func (n *node) start() string {
	n.b.Helper()
	n.process = exec.Command(n.binary, "run", "--config", n.config())
	n.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	log, err := os.OpenFile(filepath.Join(n.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		n.b.Fatal(err)
	}
	defer log.Close()
	n.process.Stdout, n.process.Stderr = log, log
	n.ended = make(chan struct{})
	n.begun = time.Now()
	if err := n.process.Start(); err != nil {
		n.b.Fatal(err)
	}
	go func() {
		_ = n.process.Wait() // used says that it has ended
		close(n.ended)
	}()
	n.b.Cleanup(n.stop)
	for !n.answers() {
		if time.Since(n.begun) > patience {
			n.b.Fatalf("%s does not answer", n.dns)
		}
		n.used()
		time.Sleep(time.Millisecond)
	}
	return took(time.Since(n.begun), n.used())
}

func (n *node) answers() bool {
	client := dns.Client{Timeout: 50 * time.Millisecond}
	question := new(dns.Msg).SetQuestion(n.name(0)+".", dns.TypeA)
	r, _, err := client.Exchange(question, n.dns)
	return err == nil && len(r.Answer) == 2
}

func (n *node) stop() {
	select {
	case <-n.ended:
		return
	default:
	}
	_ = n.process.Process.Signal(syscall.SIGTERM) // an error means that it has ended
	select {
	case <-n.ended:
	case <-time.After(patience):
		_ = n.process.Process.Kill()
		<-n.ended
	}
}

// used returns the processor time of the process.
func (n *node) used() time.Duration {
	n.b.Helper()
	var t unix.Timespec
	err := unix.ClockGettime(int32(^n.process.Process.Pid<<3|2), &t) // the clock that clock_getcpuclockid(3) returns; /proc counts only hundredths of a second
	select {
	case <-n.ended:
		log, _ := os.ReadFile(filepath.Join(n.dir, "log"))
		n.b.Fatalf("rota ended: %v\n%s", n.process.ProcessState, log[max(0, len(log)-2000):])
	default:
	}
	if err != nil {
		n.b.Fatal(err)
	}
	return time.Duration(t.Nano())
}

// rest waits until the program uses less than a twentieth of a processor for two seconds, and returns what it used until then.
func (n *node) rest() time.Duration {
	n.b.Helper()
	begun, first := time.Now(), n.used()
	quiet, since := first, time.Now()
	for time.Since(since) < 2*time.Second && time.Since(begun) < patience {
		time.Sleep(100 * time.Millisecond)
		if now := n.used(); now-quiet > 100*time.Millisecond {
			quiet, since = now, time.Now()
		}
	}
	return quiet - first
}

func (n *node) firstStart() string { return n.start() }

func (n *node) restart() string {
	n.stop()
	return n.start()
}

func (n *node) waitForVerdicts() string {
	begun, before := time.Now(), n.used()
	n.waitForAll("up")
	n.rest()
	return fmt.Sprintf("%s, at most %s", took(time.Since(begun), n.used()-before), n.memory("VmHWM"))
}

// memory returns a size in /proc/PID/status.
func (n *node) memory(key string) string {
	n.b.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.process.Process.Pid))
	if err != nil {
		n.b.Fatal(err)
	}
	_, value, _ := strings.Cut(string(b), key+":")
	var kiB int
	if _, err := fmt.Sscan(value, &kiB); err != nil {
		n.b.Fatalf("%s: %v", key, err)
	}
	return fmt.Sprintf("%d MB", kiB*1024/1_000_000)
}

// forgetPeak lets VmHWM, the most resident memory so far, begin again (proc_pid_clear_refs(5)).
func (n *node) forgetPeak() {
	n.b.Helper()
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.process.Process.Pid), []byte("5"), 0); err != nil {
		n.b.Fatal(err)
	}
}

// resident also returns the part that is not from files: the kernel may drop unused pages of the program at any time.
func (n *node) resident() string {
	n.rest()
	return fmt.Sprintf("%s, %s without files", n.memory("VmRSS"), n.memory("RssAnon"))
}

// residentAtRest waits until rota has given back memory: with a large heap it needs more than a minute without garbage, see probe.TuneGC.
func (n *node) residentAtRest() string {
	if n.services >= 10_000 {
		n.rest()
		time.Sleep(100 * time.Second)
	}
	return n.resident()
}

func (n *node) residentAfterRestart() string {
	n.waitForAll("up")
	return n.residentAtRest()
}

func (n *node) atRest() string {
	long := 10 * time.Second
	if testing.Short() {
		long = time.Second
	}
	before := n.used()
	time.Sleep(long)
	return fmt.Sprintf("%.1f %%", 100*(n.used()-before).Seconds()/long.Seconds())
}

// waitForAPI returns the time since the process began.
func (n *node) waitForAPI() string {
	n.b.Helper()
	for {
		r, err := n.client.Get("http://" + n.api + "/readyz")
		if err == nil {
			r.Body.Close()
			return took(time.Since(n.begun), n.used())
		}
		if time.Since(n.begun) > patience {
			n.b.Fatal(err)
		}
		n.used()
		time.Sleep(10 * time.Millisecond)
	}
}
