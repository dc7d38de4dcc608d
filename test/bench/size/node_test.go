//go:build linux

package size

import (
	"context"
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

	"github.com/rota-dns/rota/internal/api"
)

// patience limits each measurement.
const patience = 5 * time.Minute

// node is a running rota with its data directory.
type node struct {
	*lab
	number         int
	dir            string
	api, dns, peer string // addresses
	process        *exec.Cmd
	begun          time.Time
	ended          chan struct{}
}

// start starts rota and waits for its first answer.
func (n *node) start() string {
	n.b.Helper()
	return n.launch(exec.Command(n.binary, "run", "--config", n.config()))
}

// launch starts a name server and waits for its first answer.
func (n *node) launch(server *exec.Cmd) string {
	n.b.Helper()
	n.process = server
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
	n.await("an answer", time.Millisecond, func() bool { return n.addresses(0) > 0 })
	return took(time.Since(n.begun), n.used())
}

// request sends a GET to the API over the unix socket, which needs no token. Each of the headers gets the value 1.
func (n *node) request(path string, headers ...string) (*http.Response, error) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", api.FindSocket(filepath.Join(n.dir, "data")))
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: patience}
	r, err := http.NewRequest(http.MethodGet, "http://localhost"+path, nil)
	if err != nil {
		return nil, err
	}
	for _, name := range headers {
		r.Header.Set(name, "1")
	}
	return client.Do(r)
}

// await waits for a condition while the process runs.
func (n *node) await(what string, every time.Duration, ok func() bool) {
	n.b.Helper()
	for begun := time.Now(); !ok(); time.Sleep(every) {
		if n.used(); time.Since(begun) > patience {
			n.b.Fatalf("%s: waited %s for %s", n.setup, patience, what)
		}
	}
}

// addresses returns how many addresses the DNS gives for a service.
func (n *node) addresses(service int) int {
	client := dns.Client{Timeout: 50 * time.Millisecond}
	r, _, err := client.Exchange(new(dns.Msg).SetQuestion(name(service)+".", dns.TypeA), n.dns)
	if err != nil {
		return 0
	}
	return len(r.Answer)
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

// firstStart returns the time of the first node. The others join after it.
func (n *node) firstStart() string {
	if n.nodes > 1 {
		n.run([]string{"cluster", "bootstrap"})
	}
	result := n.start()
	for _, other := range n.members[1:] {
		file := filepath.Join(other.dir, "token")
		n.await("a join token", 100*time.Millisecond, func() bool {
			token, err := n.command([]string{"cluster", "token"}).Output()
			return err == nil && os.WriteFile(file, token, 0o600) == nil
		})
		other.run([]string{"cluster", "join", "@" + file})
		other.start()
	}
	return result
}

func (n *node) restart() string {
	n.stop()
	return n.start()
}

func (n *node) waitForVerdicts() string {
	n.waitForVotes("up", 2*n.services)
	return took(time.Since(n.begun), n.used())
}

// memory returns a size in /proc/PID/status.
func (n *node) memory(key string) string {
	n.b.Helper()
	return fmt.Sprintf("%d MB", n.numberIn("status", key)*1024/1_000_000)
}

// numberIn returns the number after a key in a file of /proc/PID.
func (n *node) numberIn(file, key string) (number int) {
	n.b.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", n.process.Process.Pid, file))
	if err != nil {
		n.b.Fatal(err)
	}
	_, value, _ := strings.Cut(string(b), key+":")
	if _, err := fmt.Sscan(value, &number); err != nil {
		n.b.Fatalf("%s: %v", key, err)
	}
	return number
}

// forgetPeak lets VmHWM, the most resident memory so far, begin again (proc_pid_clear_refs(5)).
func (n *node) forgetPeak() {
	n.b.Helper()
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.process.Process.Pid), []byte("5"), 0); err != nil {
		n.b.Fatal(err)
	}
}

func (n *node) resident() string {
	return fmt.Sprintf("%s, at most %s", n.memory("VmRSS"), n.memory("VmHWM"))
}

// atRest returns the share of a processor during one interval. Before, rota has two to give back the memory of its start.
func (n *node) atRest() string {
	if !testing.Short() {
		time.Sleep(2 * n.interval)
	}
	before := n.used()
	time.Sleep(n.interval)
	return fmt.Sprintf("%.1f %%", 100*(n.used()-before).Seconds()/n.interval.Seconds())
}

// waitForAPI returns the time since the process began.
func (n *node) waitForAPI() string {
	n.await("the API", 10*time.Millisecond, func() bool {
		r, err := n.request("/readyz")
		return err == nil && r.Body.Close() == nil
	})
	return took(time.Since(n.begun), n.used())
}
