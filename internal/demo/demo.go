// Package demo runs the demo of rota: three small web servers, and a node that checks them and answers for them. It
// stops one web server, starts it again, and prints what happens. It leaves no files.
package demo

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/page"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// Name is the name of the service. The domain .test is reserved for tests (RFC 6761 §6.2).
const Name = "www.demo.test"

// pagesListen is the address of the demo's web pages, if it is free.
const pagesListen = "127.0.0.1:8080"

// Options of a demo.
type Options struct {
	Length  time.Duration // 0: until ctx ends
	Listen  string        // of the name server
	Out     io.Writer
	In      io.Reader // each line stops or starts an endpoint at once
	Explain func(ctx context.Context, w io.Writer, socket string) error
}

// shortest is the time for one failure, the return of the endpoint and the explanation, also on a slow machine.
const shortest = 12 * time.Second

// Run runs the demo until ctx ends or Options.Length is over.
func Run(ctx context.Context, o Options) error {
	if o.Length != 0 && o.Length < shortest {
		return exitcode.Usagef("--for %v is too short to show a failure and a return: give at least %v", o.Length, shortest)
	}
	dir, err := os.MkdirTemp("", "rota-demo-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	o.Out = &lockedWriter{to: o.Out} // the page writes too
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ends, err := startEndpoints("127.0.0.2", "127.0.0.3", "127.0.0.4")
	if err != nil {
		return err
	}
	defer ends.close()
	cfg, err := nodeConfig(dir, freeListen(o.Listen), freeListen(pagesListen), ends.port)
	if err != nil {
		return err
	}
	n, err := node.New(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	d := session{o: o, node: n, ends: ends, start: time.Now(), server: n.NameServer().Addrs()[0].String(), taken: make(chan struct{})}
	n.Pages.ShowDemo(page.Demo{Servers: ends.list, Switch: d.turn})
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	err = d.run(ctx)
	cancel()
	return errors.Join(err, <-done)
}

func nodeConfig(dir, listen, pages string, port int) (*config.Config, error) {
	text := fmt.Sprintf(`version: 1
node: {name: demo, site: here, data_dir: %q}
api: {listen: %q}
dns:
  listen: %q
  zones: {demo.test: {ns: [ns1.demo.test], soa: {minimum: 1s}, records: "ns1 60 IN A 127.0.0.1"}}
services:
  %s:
    ttl: 1s
    endpoints: [127.0.0.2, 127.0.0.3, 127.0.0.4]
    check: {type: http, port: %d, path: /, interval: 1s, timeout: 500ms, fast_interval: 200ms, fall: 2, rise: 2, ok: 2}
    safety: {min_hold: 1s}
`, dir, pages, listen, Name, port)
	c, err := config.Parse("demo.yaml", []byte(text), build.WithKinds(config.Options{}))
	if err == nil {
		c.API.AnonymousActs = true // who opens the demo's page may try its buttons; it listens only on loopback
	}
	return c, err
}

// freeListen returns listen if its port is free for UDP and TCP, otherwise port 0 of the same host.
func freeListen(listen string) string {
	tcp, err := net.Listen("tcp", listen)
	if err == nil {
		defer tcp.Close()
		udp, err := net.ListenPacket("udp", listen)
		if err == nil {
			udp.Close()
			return listen
		}
	}
	host, _, err := net.SplitHostPort(listen)
	if err != nil {
		return listen
	}
	return net.JoinHostPort(host, "0")
}

// session is the state of one demo.
type session struct {
	o      Options
	node   *node.Node
	ends   *endpoints
	start  time.Time
	server string

	take  sync.Once
	taken chan struct{} // closed when somebody has stopped or started a web server on the page, and so has taken over from the demo
}

// turn stops a web server that runs, or starts it again, for somebody who uses the page.
func (d *session) turn(address string) error {
	a, err := netip.ParseAddr(address)
	if err != nil || !slices.Contains(d.ends.all, a) {
		return fmt.Errorf("the demo has no web server %q", address)
	}
	d.take.Do(func() { close(d.taken) })
	if d.ends.runs(a) {
		d.say("KILL   %s (on the page)", a)
		d.ends.stop(a)
		return nil
	}
	d.say("START  %s again (on the page)", a)
	return d.ends.startOne(a)
}

func (d *session) say(format string, args ...any) {
	fmt.Fprintf(d.o.Out, "%5.1fs  %s\n", time.Since(d.start).Seconds(), fmt.Sprintf(format, args...))
}

func (d *session) run(ctx context.Context) error {
	host, port, _ := net.SplitHostPort(d.server)
	fmt.Fprintf(d.o.Out, `rota demo: an endpoint fails, and rota removes it from the DNS.

  page         http://%[7]s/   (open it: its buttons stop and start the web servers)
  endpoints    http://127.0.0.2:%[1]d  http://127.0.0.3:%[1]d  http://127.0.0.4:%[1]d   (three small web servers on this machine)
  checks       every second; after two failures an endpoint is removed, after two successes it returns
  name server  %[2]s; you can ask it:

      dig @%[3]s -p %[4]s %[5]s +short

  explanation  rota --addr unix://%[6]s explain %[5]s

`, d.ends.port, d.server, host, port, Name, d.node.Socket(), d.node.PageAddress())

	if d.o.Length != 0 {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, d.o.Length)
		defer stop()
	}
	all := d.ends.addresses()
	if err := d.await(ctx, "all three are in the answer", all); err != nil {
		return d.ended(ctx, err)
	}
	if d.o.Length == 0 {
		fmt.Fprintf(d.o.Out, "        Press Enter to stop or start an endpoint at once; Ctrl-C ends the demo.\n")
	}
	keys := lines(ctx, d.o.In, d.o.Length == 0)
	for round := 0; ; round++ {
		victim := all[(round+1)%len(all)]
		if err := d.failure(ctx, victim, round == 0, keys); err != nil {
			return d.ended(ctx, err)
		}
		if end, ok := ctx.Deadline(); ok && time.Until(end) < shortest {
			d.say("the demo ends: each removed address has returned, and the others were always in the answer")
			return nil
		}
	}
}

// failure stops one endpoint, waits until the answer does not have it any more, explains that, and starts it again.
func (d *session) failure(ctx context.Context, victim netip.Addr, explain bool, keys <-chan struct{}) error {
	rest := slices.DeleteFunc(d.ends.addresses(), func(a netip.Addr) bool { return a == victim })
	if err := clock.Pause(ctx, 2*time.Second, keys); err != nil {
		return err
	}
	if d.isTaken() {
		return errTaken
	}
	d.say("KILL   %s (its port is closed)", victim)
	d.ends.stop(victim)
	if err := d.await(ctx, "it has left the answer", rest); err != nil {
		return err
	}
	if explain {
		fmt.Fprintf(d.o.Out, "\n        $ rota explain %s\n", Name)
		if err := d.o.Explain(ctx, indented{d.o.Out}, d.node.Socket()); err != nil {
			return err
		}
		fmt.Fprintln(d.o.Out)
	}
	if err := clock.Pause(ctx, 3*time.Second, keys); err != nil {
		return err
	}
	if d.isTaken() {
		return errTaken
	}
	d.say("START  %s again", victim)
	if err := d.ends.startOne(victim); err != nil {
		return err
	}
	return d.await(ctx, "it is back", d.ends.addresses())
}

// await asks the name server until the answer is want, and prints each new answer.
func (d *session) await(ctx context.Context, what string, want []netip.Addr) error {
	since, last := time.Now(), ""
	for {
		got, err := d.ask(ctx)
		if ctx.Err() != nil {
			return fmt.Errorf("waiting until %s: %w", what, ctx.Err())
		}
		if d.isTaken() {
			return errTaken
		}
		if err == nil {
			line := "dig    " + strings.Join(humanize.Addresses(got), " ")
			if slices.Equal(got, want) && d.node.Settled(rota.MustParseName(Name)) {
				d.say("%s   %s, after %.1f s", line, what, time.Since(since).Seconds())
				return nil
			}
			if line != last {
				d.say("%s", line)
				last = line
			}
		}
		if err := clock.Pause(ctx, 50*time.Millisecond, nil); err != nil {
			return err
		}
	}
}

func (d *session) ask(ctx context.Context) ([]netip.Addr, error) {
	q := new(dns.Msg).SetQuestion(dns.Fqdn(Name), dns.TypeA)
	in, _, err := (&dns.Client{Timeout: time.Second}).ExchangeContext(ctx, q, d.server)
	if err != nil {
		return nil, err
	}
	var out []netip.Addr
	for _, rr := range in.Answer {
		if a, ok := rr.(*dns.A); ok {
			addr, _ := netip.AddrFromSlice(a.A.To4())
			out = append(out, addr)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out, nil
}

// ended returns nil if the user has stopped the demo, and otherwise err. If somebody has taken over on the page, it first prints the answers that
// follow, until ctx ends.
func (d *session) ended(ctx context.Context, err error) error {
	if errors.Is(err, errTaken) {
		fmt.Fprintf(d.o.Out, "        From now on you stop and start the web servers, on the page.\n")
		for last := ""; ctx.Err() == nil; _ = clock.Pause(ctx, 50*time.Millisecond, nil) {
			if got, err := d.ask(ctx); err == nil {
				if line := "dig    " + strings.Join(humanize.Addresses(got), " "); line != last {
					d.say("%s", line)
					last = line
				}
			}
		}
		return nil
	}
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// errTaken means that somebody has taken over from the demo, by a button on the page.
var errTaken = errors.New("somebody uses the page")

func (d *session) isTaken() bool {
	select {
	case <-d.taken:
		return true
	default:
		return false
	}
}

// lines sends a value for each line of in until ctx ends. The goroutine ends only with the process, because a blocked
// read cannot be interrupted.
func lines(ctx context.Context, in io.Reader, wanted bool) <-chan struct{} {
	keys := make(chan struct{})
	if !wanted {
		return keys
	}
	go func() {
		s := bufio.NewScanner(in)
		for s.Scan() {
			select {
			case keys <- struct{}{}:
			case <-ctx.Done():
				return
			}
		}
	}()
	return keys
}

// lockedWriter lets several goroutines write.
type lockedWriter struct {
	mu sync.Mutex
	to io.Writer
}

func (w *lockedWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.to.Write(p)
}

// indented indents each line.
type indented struct{ w io.Writer }

func (i indented) Write(p []byte) (int, error) {
	for line := range strings.Lines(string(p)) {
		if strings.TrimSpace(line) != "" {
			line = "        " + line
		}
		if _, err := io.WriteString(i.w, line); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// endpoints are the web servers of the demo. They have the same port on different loopback addresses.
type endpoints struct {
	port int

	mu      sync.Mutex // guards servers
	servers map[netip.Addr]*http.Server
	all     []netip.Addr
}

func startEndpoints(addresses ...string) (*endpoints, error) {
	e := &endpoints{servers: map[netip.Addr]*http.Server{}}
	for _, a := range addresses {
		e.all = append(e.all, netip.MustParseAddr(a))
	}
	var err error
	for range 20 { // a port that is free on the first address may be taken on another
		var l net.Listener
		if l, err = net.Listen("tcp", net.JoinHostPort(addresses[0], "0")); err != nil {
			break
		}
		e.port = l.Addr().(*net.TCPAddr).Port
		l.Close()
		if err = e.startAll(); err == nil {
			return e, nil
		}
		e.close()
	}
	return nil, fmt.Errorf("the demo's endpoints need the loopback addresses %s: %w", strings.Join(addresses, ", "), err)
}

func (e *endpoints) startAll() error {
	for _, a := range e.all {
		if err := e.startOne(a); err != nil {
			return err
		}
	}
	return nil
}

func (e *endpoints) startOne(a netip.Addr) error {
	l, err := net.Listen("tcp", netip.AddrPortFrom(a, uint16(e.port)).String())
	if err != nil {
		return err
	}
	s := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, "endpoint %s is up\n", a)
		}),
		ReadHeaderTimeout: 5 * time.Second,
	}
	e.mu.Lock()
	e.servers[a] = s
	e.mu.Unlock()
	go s.Serve(l) // ends when stop or close closes the server
	return nil
}

func (e *endpoints) stop(a netip.Addr) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if s := e.servers[a]; s != nil {
		s.Close()
		delete(e.servers, a)
	}
}

func (e *endpoints) runs(a netip.Addr) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.servers[a] != nil
}

// list returns the web servers for the page.
func (e *endpoints) list() []page.DemoServer {
	var out []page.DemoServer
	for _, a := range e.all {
		out = append(out, page.DemoServer{Address: a.String(), Runs: e.runs(a)})
	}
	return out
}

func (e *endpoints) close() {
	for _, a := range e.all {
		e.stop(a)
	}
}

func (e *endpoints) addresses() []netip.Addr { return slices.Clone(e.all) }
