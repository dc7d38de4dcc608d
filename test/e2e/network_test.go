//go:build linux

package e2e

import (
	"bytes"
	"container/list"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

// namespace is the network of a machine, a pod or the router.
type namespace peers.Namespace

func newNamespace(t testing.TB) namespace { return namespace(peers.NewNamespace(t)) }

func (n namespace) within(f func()) { peers.Namespace(n).Within(f) }

func (n namespace) run(t testing.TB, stdin, name string, args ...string) string {
	t.Helper()
	return peers.Namespace(n).Run(t, stdin, name, args...)
}

// machine is a namespace that simulates one machine. A router connects it to the others.
type machine struct {
	namespace

	name   string // also of its interface: at most 12 characters
	prefix string // all its addresses
	addr   string // its own address
}

// at returns the machine as a place for servers of package peers.
func (p *machine) at() peers.Place { return peers.Place{Address: p.addr, Within: p.within} }

// dial connects to an address from this machine.
func (p *machine) dial(network, address string) (c net.Conn, err error) {
	p.within(func() { c, err = net.DialTimeout(network, address, 2*time.Second) })
	return c, err
}

// testNetwork is a network of simulated machines with a router between them. The router simulates faults, separately for each direction.
type testNetwork struct {
	t      testing.TB
	router namespace
	client *machine // for the clients

	mu     sync.Mutex // guards what follows
	places []*machine
	faults map[way]fault
	slow   *delayer // nil until there is a delay
}

// way is the direction from one machine to another.
type way struct{ from, to *machine }

// fault is what is wrong in one direction.
type fault struct {
	cut   bool
	loss  int           // percent of the packets that are lost
	delay time.Duration // of each packet
	vary  time.Duration // the delay changes at random by up to this much
}

// lag is the delay of packets.
type lag struct{ delay, vary time.Duration }

func newTestNetwork(t testing.TB) *testNetwork {
	t.Helper()
	w := &testNetwork{t: t, router: newNamespace(t), faults: map[way]fault{}}
	w.router.run(t, "", "ip", "link", "set", "lo", "up")
	w.router.within(func() {
		for name, value := range map[string]string{
			"net/ipv4/ip_forward": "1", "net/ipv4/conf/all/rp_filter": "0", "net/ipv4/conf/default/rp_filter": "0",
			"net/ipv4/conf/all/send_redirects": "0",
		} {
			if err := os.WriteFile("/proc/sys/"+name, []byte(value), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	})
	w.client = w.machine("eye")
	return w
}

// machine adds a machine.
func (w *testNetwork) machine(name string) *machine {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	n := len(w.places) + 1
	p := &machine{
		namespace: newNamespace(w.t), name: name,
		prefix: fmt.Sprintf("10.77.%d.0/24", n), addr: fmt.Sprintf("10.77.%d.1", n),
	}
	c := exec.Command("ip", "-batch", "-")
	c.ExtraFiles = []*os.File{p.File}
	c.Stdin = strings.NewReader(fmt.Sprintf(`link add name %[1]s type veth peer name road netns /proc/self/fd/3
addr add 10.77.%[2]d.254/24 dev %[1]s
link set dev %[1]s up
`, name, n))
	var out []byte
	var err error
	w.router.within(func() { out, err = c.CombinedOutput() })
	if err != nil {
		w.t.Fatalf("place %s: %v\n%s", name, err, out)
	}
	p.run(w.t, fmt.Sprintf("link set lo up\naddr add %s/24 dev road\nlink set road up\nroute add default via 10.77.%d.254\n", p.addr, n),
		"ip", "-batch", "-")
	w.places = append(w.places, p)
	return p
}

// set changes the faults of these directions.
func (w *testNetwork) set(change func(fault) fault, ways ...way) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, x := range ways {
		w.faults[x] = change(w.faults[x])
	}
	w.apply()
}

// apply replaces all rules of the router at once.
func (w *testNetwork) apply() {
	w.t.Helper()
	var b strings.Builder
	b.WriteString("table ip rota\ndelete table ip rota\ntable ip rota { chain road { type filter hook prerouting priority mangle;\niifname \"slow\" accept\n")
	delays := map[[2]netip.Prefix]lag{}
	for x, f := range w.faults {
		match := fmt.Sprintf("ip saddr %s ip daddr %s", x.from.prefix, x.to.prefix)
		if f.cut {
			fmt.Fprintf(&b, "%s drop\n", match)
		}
		if f.loss > 0 {
			fmt.Fprintf(&b, "%s numgen random mod 100 < %d drop\n", match, f.loss)
		}
		if f.delay > 0 {
			fmt.Fprintf(&b, "%s meta mark set 1\n", match)
			delays[[2]netip.Prefix{netip.MustParsePrefix(x.from.prefix), netip.MustParsePrefix(x.to.prefix)}] = lag{f.delay, f.vary}
		}
	}
	b.WriteString("}\n}\n")
	if w.slow == nil && len(delays) > 0 {
		w.slow = newDelayer(w.t, w.router)
	}
	if w.slow != nil {
		w.slow.set(delays)
	}
	w.router.run(w.t, b.String(), "nft", "-f", "-")
}

func both(a, b *machine) []way { return []way{{a, b}, {b, a}} }

// cut blocks all packets between two machines.
func (w *testNetwork) cut(a, b *machine) {
	w.t.Helper()
	w.set(func(f fault) fault { f.cut = true; return f }, both(a, b)...)
}

// oneWay blocks packets in one direction.
func (w *testNetwork) oneWay(from, to *machine) {
	w.t.Helper()
	w.set(func(f fault) fault { f.cut = true; return f }, way{from, to})
}

// around returns all directions between a machine and the others, except the clients and but.
func (w *testNetwork) around(p *machine, but ...*machine) []way {
	w.mu.Lock()
	defer w.mu.Unlock()
	var out []way
next:
	for _, o := range w.places {
		for _, b := range append(but, p, w.client) {
			if o == b {
				continue next
			}
		}
		out = append(out, both(p, o)...)
	}
	return out
}

// isolate blocks all packets between a machine and the others. Only the clients still reach it.
func (w *testNetwork) isolate(p *machine) {
	w.t.Helper()
	w.set(func(f fault) fault { f.cut = true; return f }, w.around(p)...)
}

// worsen adds delay and loss between two machines, in each direction.
func (w *testNetwork) worsen(a, b *machine, delay time.Duration, loss int) {
	w.t.Helper()
	w.set(func(f fault) fault { f.delay, f.loss = delay, loss; return f }, both(a, b)...)
}

// heal ends all faults. Delayed packets still arrive.
func (w *testNetwork) heal() {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.faults)
	w.apply()
}

// delayer gets the packets that the router marks, and returns each after its delay. The kernel's netem could do this, but not every kernel has
// it.
type delayer struct {
	tun *os.File

	mu     sync.Mutex // guards what follows
	delays map[[2]netip.Prefix]lag
	held   list.List // of heldPacket, in the order of their time
	wake   chan struct{}
	random *rand.Rand
}

type heldPacket struct {
	due  time.Time
	wire []byte
}

func newDelayer(t testing.TB, router namespace) *delayer {
	t.Helper()
	r := &delayer{wake: make(chan struct{}, 1), random: rand.New(rand.NewPCG(1, 0))}
	router.within(func() {
		fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
		if err != nil {
			t.Fatalf("/dev/net/tun: %v", err)
		}
		var req struct {
			name  [unix.IFNAMSIZ]byte
			flags uint16
			_     [22]byte
		}
		copy(req.name[:], "slow")
		req.flags = unix.IFF_TUN | unix.IFF_NO_PI
		if _, _, e := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.TUNSETIFF, uintptr(unsafe.Pointer(&req))); e != 0 {
			t.Fatalf("/dev/net/tun: %v", e)
		}
		r.tun = os.NewFile(uintptr(fd), "slow")
	})
	router.run(t, "link set slow up txqueuelen 10000\nrule add fwmark 1 lookup 100\nroute add default dev slow table 100\n", "ip", "-batch", "-")
	ended := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(r.take)
	wg.Go(func() { r.give(ended) })
	t.Cleanup(func() {
		close(ended)
		r.tun.Close()
		wg.Wait()
	})
	return r
}

func (r *delayer) set(delays map[[2]netip.Prefix]lag) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.delays = delays
}

// take reads packets to delay.
func (r *delayer) take() {
	buf := make([]byte, 65536)
	for {
		n, err := r.tun.Read(buf)
		if err != nil {
			return
		}
		if n < 20 || buf[0]>>4 != 4 {
			continue // a packet of the kernel itself, such as an IPv6 router solicitation
		}
		from, to := netip.AddrFrom4([4]byte(buf[12:16])), netip.AddrFrom4([4]byte(buf[16:20]))
		r.mu.Lock()
		var delay time.Duration
		for k, d := range r.delays {
			if k[0].Contains(from) && k[1].Contains(to) {
				delay = d.delay
				if d.vary > 0 {
					delay += time.Duration(r.random.Int64N(int64(2*d.vary))) - d.vary
				}
			}
		}
		p := heldPacket{due: time.Now().Add(delay), wire: bytes.Clone(buf[:n])}
		e := r.held.Back()
		for e != nil && e.Value.(heldPacket).due.After(p.due) {
			e = e.Prev()
		}
		if e == nil {
			r.held.PushFront(p)
		} else {
			r.held.InsertAfter(p, e)
		}
		r.mu.Unlock()
		select {
		case r.wake <- struct{}{}:
		default:
		}
	}
}

// give returns packets whose delay has passed.
func (r *delayer) give(ended chan struct{}) {
	for {
		r.mu.Lock()
		wait := time.Hour
		for e := r.held.Front(); e != nil; e = r.held.Front() {
			p := e.Value.(heldPacket)
			if wait = time.Until(p.due); wait > 0 {
				break
			}
			r.held.Remove(e)
			wait = time.Hour
			_, _ = r.tun.Write(p.wire) // a failed write is a lost packet
		}
		r.mu.Unlock()
		select {
		case <-ended:
			return
		case <-r.wake:
		case <-time.After(wait):
		}
	}
}

// endpoint is a web server on port 80 of a simulated machine.
type endpoint struct {
	*machine

	t         testing.TB
	server    *http.Server
	ended     chan struct{}
	failEvery atomic.Int64 // it answers one of this many requests with 503; 0: none
	asked     atomic.Int64
	forbidden atomic.Value // a path that it answers with 403
}

func (w *testNetwork) endpoint(name string) *endpoint {
	w.t.Helper()
	e := &endpoint{machine: w.machine(name), t: w.t}
	e.start()
	w.t.Cleanup(e.kill)
	return e
}

// start starts the web server.
func (e *endpoint) start() {
	e.t.Helper()
	if err := e.listen(); err != nil {
		e.t.Fatal(err)
	}
}

func (e *endpoint) listen() error {
	var l net.Listener
	var err error
	e.within(func() { l, err = net.Listen("tcp", net.JoinHostPort(e.addr, "80")) })
	if err != nil {
		return err
	}
	e.server = &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if e.forbidden.Load() == r.URL.Path {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		if n := e.failEvery.Load(); n > 0 && e.asked.Add(1)%n == 0 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprintln(w, "on duty at", e.name)
	})}
	e.ended = make(chan struct{})
	go func(s *http.Server, ended chan struct{}) {
		defer close(ended)
		_ = s.Serve(l) // ends with kill
	}(e.server, e.ended)
	return nil
}

// kill makes the endpoint refuse connections.
func (e *endpoint) kill() {
	e.server.Close()
	<-e.ended
}

// process is a command that runs in the background, on a simulated machine or directly.
type process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when it has ended
}

// launch starts a command that ends with the process of the test.
func launch(t testing.TB, p *machine, c *exec.Cmd) *process {
	t.Helper()
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	c.WaitDelay = timeouts.Patient // A child that outlives the process would otherwise keep its output open for ever.
	var err error
	if p == nil {
		err = c.Start()
	} else {
		p.within(func() { err = c.Start() })
	}
	if err != nil {
		t.Fatal(err)
	}
	x := &process{cmd: c, done: make(chan struct{})}
	go func() {
		_ = c.Wait() // the test checks the state and the log
		close(x.done)
	}()
	return x
}

// longestRun is how long a command or a script may run on a busy machine.
const longestRun = 10 * time.Minute

// killIfItHangs kills the process after longestRun, so that its test fails with a cause instead of blocking all others.
func (x *process) killIfItHangs(t testing.TB) (cancel func() bool) {
	return time.AfterFunc(longestRun, func() {
		t.Errorf("%s has not ended within %v", x.cmd, longestRun)
		_ = x.cmd.Process.Kill() // an error means that it has ended
	}).Stop
}

// kill is kill -9. It works for a stopped process, too.
func (x *process) kill() {
	_ = x.cmd.Process.Kill() // an error means that it has ended
	<-x.done
}

func (x *process) signal(t testing.TB, s syscall.Signal) {
	t.Helper()
	if err := x.cmd.Process.Signal(s); err != nil {
		t.Fatal(err)
	}
}
