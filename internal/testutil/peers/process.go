package peers

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// process is a server that runs in the foreground.
type process struct {
	t    testing.TB
	name string
	cmd  *exec.Cmd
	out  *output
	done chan struct{} // closed when the process has ended
}

// output keeps the end of a process's output.
type output struct {
	mu  sync.Mutex // guards buf
	buf bytes.Buffer
}

const maxOutput = 64 << 10

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.buf.Len() > maxOutput {
		o.buf.Next(o.buf.Len() - maxOutput/2)
	}
	return o.buf.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.buf.String()
}

// Program returns the path of a program of the Debian package pkg. It also looks in the directories for daemons.
func Program(t testing.TB, name, pkg string) string {
	t.Helper()
	testhelp.Uses(t, name)
	for _, candidate := range []string{name, filepath.Join("/usr/sbin", name), filepath.Join("/usr/local/sbin", name)} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	testhelp.Missing(t, "%s is not installed: apt-get install --no-install-recommends %s", name, pkg)
	return ""
}

// start starts a process that ends with the test.
func start(t testing.TB, at Place, name, pkg, dir string, args ...string) *process {
	t.Helper()
	p := launch(t, at, name, pkg, dir, args...)
	t.Cleanup(p.end)
	return p
}

// launch starts a process that the caller has to end.
func launch(t testing.TB, at Place, name, pkg, dir string, args ...string) *process {
	t.Helper()
	p := &process{t: t, name: name, out: &output{}, done: make(chan struct{})}
	p.cmd = exec.Command(Program(t, name, pkg), args...)
	p.cmd.Dir, p.cmd.Stdout, p.cmd.Stderr = dir, p.out, p.out
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	endWithParent(p.cmd.SysProcAttr)
	at.within(func() {
		if err := p.cmd.Start(); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	})
	go func() {
		p.cmd.Wait()
		close(p.done)
	}()
	return p
}

// end kills the process, and shows its output if the test has failed.
func (p *process) end() {
	p.kill()
	if p.t.Failed() {
		p.t.Logf("%s said:\n%s", p.name, p.out)
	}
}

// kill kills the process and its children, and waits for its end.
func (p *process) kill() {
	select {
	case <-p.done:
		return
	default:
	}
	syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL)
	<-p.done
}

// signal sends a signal. After SIGSTOP it waits until all threads have stopped: on a busy machine, the kernel can leave
// them enough time to answer another request.
func (p *process) signal(sig syscall.Signal) {
	p.t.Helper()
	if err := p.cmd.Process.Signal(sig); err != nil {
		p.t.Fatalf("%s: %v", p.name, err)
	}
	if sig == syscall.SIGSTOP {
		testhelp.Until(p.t, p.name+" has stopped", func() bool { return !p.hasRunningThread() })
	}
}

// hasRunningThread reports whether a thread is neither stopped nor dead. Only Linux shows that in /proc.
func (p *process) hasRunningThread() bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", p.cmd.Process.Pid)) // the pattern is valid
	for _, thread := range threads {
		status, err := os.ReadFile(thread)
		if err == nil && runningState.Match(status) {
			return true
		}
	}
	return false
}

// runningState matches the states running, sleeping and waiting for a disk; see proc_pid_status(5).
var runningState = regexp.MustCompile(`(?m)^State:\s+[RSD]`)

// startLimit is how long a server may need to start on a busy machine.
const startLimit = 5 * time.Minute

// await calls ready until it returns nil. The pauses grow, because each call takes processor time from a server that is
// slow already: for the API server of Kubernetes it is a TLS handshake.
func (p *process) await(ready func() error) {
	p.t.Helper()
	deadline := time.Now().Add(startLimit)
	const firstPause, longestPause = 20 * time.Millisecond, 500 * time.Millisecond
	for pause := firstPause; ; pause = min(pause*5/4, longestPause) {
		err := ready()
		if err == nil {
			return
		}
		select {
		case <-p.done:
			p.t.Fatalf("%s ended before it answered:\n%s", p.name, p.out)
		case <-time.After(pause):
		}
		if time.Now().After(deadline) {
			p.t.Fatalf("%s does not answer after %v: %v\n%s", p.name, startLimit, err, p.out)
		}
	}
}

// Nginx is a running nginx with one server block.
type Nginx struct {
	t    testing.TB
	dir  string
	at   Place
	addr string
	run  *process
}

// StartNginx starts nginx on an address, such as 127.0.0.7, and a port, such as one of FreePort. server is the content
// of its server block after listen, such as `location / { return 200 "ok"; }`. It ends with the test.
func StartNginx(t testing.TB, address string, port int, server string) *Nginx {
	t.Helper()
	return StartNginxAt(t, Place{Address: address}, port, server)
}

// StartNginxAt is StartNginx at the address of a place.
func StartNginxAt(t testing.TB, at Place, port int, server string) *Nginx {
	t.Helper()
	n := &Nginx{t: t, dir: t.TempDir(), at: at, addr: net.JoinHostPort(at.Address, strconv.Itoa(port))}
	n.Configure(server)
	return n
}

// Addr returns the address and port of nginx.
func (n *Nginx) Addr() string { return n.addr }

// Configure restarts nginx with another server block.
func (n *Nginx) Configure(server string) {
	n.t.Helper()
	writeFile(n.t, filepath.Join(n.dir, "nginx.conf"), fmt.Sprintf(`daemon off; master_process off; pid %[1]s/pid; error_log stderr;
events {}
http {
	access_log off; client_body_temp_path %[1]s; proxy_temp_path %[1]s; fastcgi_temp_path %[1]s; uwsgi_temp_path %[1]s; scgi_temp_path %[1]s;
	server { listen %[2]s; %[3]s }
}
`, n.dir, n.addr, server))
	n.Restart()
}

// Restart starts nginx again on the same port, and waits until it accepts connections.
func (n *Nginx) Restart() {
	n.t.Helper()
	if n.run != nil {
		n.run.kill()
	}
	n.run = start(n.t, n.at, "nginx", "nginx-light", n.dir, "-p", n.dir, "-e", "stderr", "-c", filepath.Join(n.dir, "nginx.conf"))
	n.run.await(func() (err error) {
		var c net.Conn
		n.at.within(func() { c, err = net.DialTimeout("tcp", n.addr, time.Second) })
		if err == nil {
			c.Close()
		}
		return err
	})
}

// Kill kills nginx and waits for its end.
func (n *Nginx) Kill() { n.run.kill() }

// Signal sends a signal to nginx, such as SIGSTOP.
func (n *Nginx) Signal(sig syscall.Signal) {
	n.t.Helper()
	n.run.signal(sig)
}

// Get requests a path and returns the status code.
func (n *Nginx) Get(path string) (int, error) {
	c := http.Client{Timeout: askLimit, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := c.Get("http://" + n.addr + path)
	if err != nil {
		return 0, err
	}
	resp.Body.Close()
	return resp.StatusCode, nil
}
