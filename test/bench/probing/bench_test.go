//go:build linux

package probing

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"flag"
	"fmt"
	"math"
	"math/big"
	"os"
	"slices"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

var full = flag.Bool("full", false, "measure with 10,000 and 100,000 targets, for minutes; else with few, to see that everything runs")

var only = flag.String("only", "", "measure this alone: the rates of http, kept, tcp, icmp or https, or the load of many targets")

// size says how much is measured.
type size struct {
	targets, many   int
	settle, measure time.Duration // of one prober
	scale           time.Duration // of the run with many targets
	rounds          int           // of a comparison
	runs            int           // of fping in a round
	interval        time.Duration // so short that no prober can keep it
}

func sizes() size {
	if *full {
		return size{
			targets: 10_000, many: 100_000, settle: time.Second, measure: 2 * time.Second, scale: time.Minute, rounds: 3, runs: 2,
			interval: 50 * time.Millisecond,
		}
	}
	return size{
		targets: 100, many: 200, settle: 300 * time.Millisecond, measure: 500 * time.Millisecond, scale: time.Second, rounds: 1, runs: 1,
		interval: 50 * time.Millisecond,
	}
}

const serverName = "target.example.test"

// certificate makes a self-signed ECDSA certificate for serverName.
func certificate(b *testing.B) identity {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		b.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: serverName}, DNSNames: []string{serverName},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		b.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		b.Fatal(err)
	}
	block := func(kind string, b []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: b}))
	}
	return identity{block("CERTIFICATE", der), block("PRIVATE KEY", private)}
}

// bench is one run.
type bench struct {
	*machine
	size
	id  identity
	out *tabwriter.Writer
}

// BenchmarkBeside compares rota's prober with others. It runs only once, whatever b.N is.
func BenchmarkBeside(b *testing.B) {
	x := &bench{machine: newMachine(b), size: sizes(), id: certificate(b), out: tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)}
	b.Cleanup(func() { x.out.Flush() })
	x.target = x.own(targetCore, "target")
	var c counts
	x.target.ask(x.id, &c)
	switch *only {
	case "":
	case "load":
		x.load()
		return
	default:
		x.rates()
		return
	}
	x.rates()
	x.memory(x.load())
	x.trouble()
}

// row prints one line of a table.
func (x *bench) row(cells ...any) {
	for i, c := range cells {
		if i > 0 {
			fmt.Fprint(x.out, "\t")
		}
		fmt.Fprint(x.out, c)
	}
	fmt.Fprintln(x.out)
}

// table begins a table.
func (x *bench) table(title string, head ...any) {
	x.out.Flush()
	fmt.Printf("\n%s\n\n", title)
	x.row(head...)
}

// met says whether a promise is kept. There are no promises for few targets.
func met(ok bool, promise string) string {
	switch {
	case !*full:
		return ""
	case ok:
		return "met: " + promise
	}
	return "MISSED: " + promise
}

// counter returns a function that counts the answered checks.
func (x *bench) counter(ask question) func() int {
	served := func() (c counts) {
		x.target.ask(identity{}, &c)
		return c
	}
	switch ask {
	case askHTTP:
		return func() int { return int(served().Requests) }
	case askHTTPS:
		return func() int { return int(served().Secure) }
	case askTCP: // the target cannot count these: the check resets the connection before it is accepted
		return func() int { return x.kernel("Tcp", "ActiveOpens") }
	}
	return func() int { return x.kernel("Icmp", "InEchoReps") }
}

// until waits for a prober.
func (x *bench) until(p *part, what string, ok func() bool) {
	x.b.Helper()
	for end := time.Now().Add(5 * time.Minute); !ok(); time.Sleep(10 * time.Millisecond) {
		p.alive()
		if time.Now().After(end) {
			x.b.Fatalf("gave up waiting until %s %s:\n%s", p.name, what, &p.said)
		}
	}
}

// rate is the speed of a prober.
type rate struct {
	perCore float64 // checks a second of its processor time
	perWall float64 // checks a second
}

// watch lets a prober run, measures it, and stops it.
func (x *bench) watch(p *part, ask question) rate {
	x.b.Helper()
	count := x.counter(ask)
	before := count()
	x.until(p, "checks anything", func() bool { return count() > before })
	time.Sleep(x.settle)
	n, used, begun := count(), p.used(), time.Now()
	time.Sleep(x.measure)
	n, used = count()-n, p.used()-used
	took := time.Since(begun)
	p.end()
	return newRate(n, used, took)
}

func newRate(n int, used, took time.Duration) rate {
	return rate{float64(n) / max(used, 10*time.Millisecond).Seconds(), float64(n) / took.Seconds()}
}

// check returns the check with which rota asks as fast as it can.
func (x *bench) check(ask question) rota.Check {
	c := rota.Check{
		Kind: rota.Kind(ask), Port: portHTTP,
		Timing: rota.Timing{Interval: x.interval, FastInterval: x.interval, Timeout: 3 * time.Second, Fall: 3, Rise: 2, OK: 3},
	}
	switch ask {
	case askTCP:
		c.Port = portTCP
	case askHTTPS:
		c.Port, c.ServerName = portHTTPS, serverName
	case askICMP:
		c.Port = 0
	}
	return c
}

// rota starts rota's prober.
func (x *bench) rota(core, targets int, c rota.Check) (p *part, empty int) {
	x.b.Helper()
	p = x.own(core, "rota")
	var now progress
	p.ask(job{}, &now)
	empty = p.resident()
	p.ask(job{targets, c, x.id.Cert}, &now)
	return p, empty
}

func (x *bench) ownRate(ask question, reuse bool) rate {
	x.b.Helper()
	c := x.check(ask)
	c.Reuse = reuse
	p := x.own(proberCore, "rota")
	p.ask(job{x.targets, c, x.id.Cert}, new(progress))
	if reuse { // the connections are made first
		x.until(p, "has seen all up", func() bool { n := now(p); return n.Reason == "" && n.Up >= uint64(x.targets) })
	}
	return x.watch(p, ask)
}

// bareRate measures the system calls alone.
func (x *bench) bareRate(ask question, reuse bool) rate {
	x.b.Helper()
	p := x.own(proberCore, "bare")
	c := x.check(ask)
	c.Reuse = reuse
	var begun progress
	p.ask(job{Targets: x.targets, Check: c}, &begun)
	return x.watch(p, ask)
}

// contender is another prober in a comparison, with rota's promise.
type contender struct {
	who      string
	rate     func() rate
	promised float64 // rota is at least this many times as fast; 0: no promise
}

// compare runs rota and the others alternately, several times, and uses the best result of each, so that other load on the machine affects all
// alike.
func (x *bench) compare(what string, own func() rate, others ...contender) {
	x.b.Helper()
	all := append([]contender{{who: "rota", rate: own}}, others...)
	best := make([]rate, len(all))
	for range x.rounds {
		for i, c := range all {
			if r := c.rate(); r.perCore > best[i].perCore {
				best[i] = r
			}
		}
	}
	for i, c := range all {
		ratio, promise := "", ""
		if i > 0 {
			f := best[0].perCore / max(best[i].perCore, 1) // at least 1: on a busy machine there may be only timeouts
			ratio = fmt.Sprintf("%.2f ×", f)
			if c.promised > 0 {
				promise = met(f >= c.promised, fmt.Sprintf("%g ×", c.promised))
			}
		}
		x.row(what, c.who, fmt.Sprintf("%.0f", best[i].perCore), fmt.Sprintf("%.0f", best[i].perWall), ratio, promise)
	}
}

func (x *bench) rates() {
	x.table(fmt.Sprintf("Checks a second of one processor's time, %d targets, prober and target on a processor each, the best of %d rounds", x.targets, x.rounds),
		"what", "who", "checks/s/core", "checks/s", "rota is", "promised")
	own := func(ask question, reuse bool) func() rate {
		return func() rate { return x.ownRate(ask, reuse) }
	}
	alone := func(who string, ask question, reuse bool, promised float64) contender {
		return contender{who: who, promised: promised, rate: func() rate { return x.bareRate(ask, reuse) }}
	}
	const most = 0.67 // share of the speed of a program that does not check the answers
	const bare = "(system calls alone)"
	haproxy := func(ask question, promised float64) contender {
		return contender{who: "HAProxy", promised: promised, rate: func() rate {
			return x.watch(x.haproxy(ask, x.targets, haproxyInterval[ask], x.id.Cert), ask)
		}}
	}
	blackbox := func(ask question, promised float64) contender {
		return contender{who: "blackbox", promised: promised, rate: func() rate {
			p, load := x.blackbox(ask, x.targets, x.id.Cert)
			defer load.end()
			return x.watch(p, ask)
		}}
	}
	wanted := func(what string) bool { return *only == "" || *only == what }
	for _, ask := range []question{askHTTP, askTCP} {
		if wanted(string(ask)) {
			x.compare(map[question]string{askHTTP: "HTTP, new connection", askTCP: "TCP connect"}[ask], own(ask, false),
				alone(bare, ask, false, map[question]float64{askHTTP: 0.95}[ask]), haproxy(ask, 1),
				contender{who: "gdnsd", rate: func() rate { return x.watch(x.gdnsd(ask, x.targets, gdnsdInterval), ask) }},
				blackbox(ask, 10))
		}
	}
	if wanted("kept") {
		x.compare("HTTP, kept connection", own(askHTTP, true),
			alone(bare, askHTTP, true, most),
			contender{who: "wrk", promised: most, rate: func() rate { return x.watch(x.wrk(x.targets), askHTTP) }})
	}
	if wanted("icmp") {
		x.compare("ICMP echo", own(askICMP, false), alone(bare, askICMP, false, 0),
			contender{who: "fping", promised: 2.5, rate: func() rate {
				begun := time.Now()
				n, used := x.fping(x.targets, x.runs)
				return newRate(n, used, time.Since(begun))
			}}, blackbox(askICMP, 10))
	}
	if wanted("https") {
		x.compare("HTTPS, full handshake", own(askHTTPS, false), alone("(crypto/tls alone)", askHTTPS, false, most),
			contender{who: "openssl s_time", promised: 2.2, rate: func() rate { return x.watch(x.handshakes(x.id.Cert), askHTTPS) }},
			haproxy(askHTTPS, 0), blackbox(askHTTPS, 0))
		x.compare("HTTPS, kept connection", own(askHTTPS, true))
	}
}

// usual returns an HTTP check with the default timing.
func (x *bench) usual(port uint16) rota.Check {
	c := rota.Check{Kind: rota.KindHTTP, Port: port, Timing: rota.DefaultTiming()}
	c.Timeout = time.Second // so that silent targets are down soon
	if !*full {
		c.Interval, c.FastInterval, c.Timeout = time.Second, 100*time.Millisecond, 100*time.Millisecond
	}
	return c
}

// now returns the progress of rota's process.
func now(p *part) (out progress) {
	p.ask(job{}, &out)
	return out
}

// load lets rota probe many targets at the usual interval, with the target server on the same processors. It returns the memory for each
// target in bytes.
func (x *bench) load() int {
	c := x.usual(portHTTP)
	p, empty := x.rota(anyCore, x.many, c)
	x.until(p, "has seen all up", func() bool { n := now(p); return n.Reason == "" && n.Up >= 2*uint64(x.many) })
	time.Sleep(c.Interval + c.Interval/5) // until the probes are spread over the interval
	before, used, begun := now(p), p.used(), time.Now()
	most := before
	for time.Since(begun) < x.scale {
		time.Sleep(x.scale / 20)
		n := now(p)
		most.InFlight, most.Goroutines, most.Descriptors = max(most.InFlight, n.InFlight), max(most.Goroutines, n.Goroutines), max(most.Descriptors, n.Descriptors)
	}
	after, took := now(p), time.Since(begun)
	cores := (p.used() - used).Seconds() / took.Seconds()
	late := since(before.Lateness, after.Lateness)
	p99 := quantile(late, .99)
	bytes := (p.resident() - empty) / x.many
	x.table(fmt.Sprintf("%d targets, HTTP with a new connection, every %v, for %v", x.many, c.Interval, took.Round(time.Second)), "what", "measured", "promised")
	x.row("probes a second", fmt.Sprintf("%.0f", float64(after.Up-before.Up)/took.Seconds()), "")
	x.row("probes that were not up", after.Down+after.Unknown-before.Down-before.Unknown, "")
	x.row("processors used", fmt.Sprintf("%.2f", cores), met(cores <= 1, "1"))
	x.row("of these, for collecting garbage", fmt.Sprintf("%.3f", (after.Collecting-before.Collecting)/took.Seconds()), "")
	x.row("start after it was due, half of the probes", atMost(quantile(late, .5)), "")
	x.row("start after it was due, 99 %", atMost(p99), met(p99 <= .05, "50 ms"))
	x.row("start after it was due, all", atMost(quantile(late, 1)), "")
	x.row("in flight, at most seen", most.InFlight, "")
	x.row("goroutines, at most seen", most.Goroutines, met(most.Goroutines < x.many/10, "none an idle target"))
	x.row("descriptors, at most seen", most.Descriptors, "")
	x.row("live heap, bytes a target", after.Live/uint64(x.many), "")
	x.row("resident, bytes a target", bytes, met(bytes <= 1024, "1024"))
	x.row("stops of the process noticed", after.Stops-before.Stops, "")
	p.end()
	return bytes
}

// since returns the difference of two states of a histogram.
func since(before, after rota.Histogram) rota.Histogram {
	out := rota.Histogram{Bounds: after.Bounds, Counts: slices.Clone(after.Counts)}
	for i, n := range before.Counts {
		out.Counts[i] -= n
	}
	return out
}

// quantile returns the upper bound in seconds below which this share of the values lies, or infinity.
func quantile(h rota.Histogram, share float64) float64 {
	var all, sum uint64
	for _, n := range h.Counts {
		all += n
	}
	for i, n := range h.Counts {
		if sum += n; float64(sum) >= share*float64(all) && i < len(h.Bounds) {
			return h.Bounds[i]
		}
	}
	return math.Inf(1)
}

func atMost(seconds float64) string {
	if math.IsInf(seconds, 1) {
		return "beyond the histogram"
	}
	return fmt.Sprintf("≤ %g ms", 1000*seconds)
}

// memory compares the memory for each target, with few and with many targets. many is rota's promise for many.
func (x *bench) memory(many int) {
	pause := max(x.usual(portHTTP).Interval, 3*time.Second)
	if !*full {
		pause = x.settle
	}
	settled := func(p *part) int { // the memory when it no longer grows
		last := 0
		x.until(p, "has its memory", func() bool {
			time.Sleep(pause / 4)
			is := p.resident()
			grown := is > last+last/100
			last = is
			return !grown
		})
		return last
	}
	begin := func(n int) map[string]*part {
		return map[string]*part{
			"HAProxy": x.haproxy(askHTTP, n, x.usual(portHTTP).Interval, x.id.Cert),
			"gdnsd":   x.gdnsd(askHTTP, n, 120*time.Second),
			"fping":   x.other(anyCore, "fping", "fping", "-q", "-l", "-i", "0.2", "-p", "30000", "-f", x.addresses(n)),
		}
	}
	end := func(ps map[string]*part) (out map[string]int) {
		out = map[string]int{}
		for name, p := range ps {
			out[name] = settled(p)
		}
		for _, p := range ps {
			p.end()
		}
		return out
	}
	empty := end(begin(1))
	rota, nothing := x.rota(anyCore, x.targets, x.usual(portHTTP))
	x.until(rota, "has seen all up", func() bool { n := now(rota); return n.Reason == "" && n.Up >= 2*uint64(x.targets) })
	few := end(begin(x.targets))
	ours := (rota.resident() - nothing) / x.targets
	rota.end()
	lots := end(begin(x.many))
	x.table("Memory resident, bytes a target above a process with one (rota: with none)", "who", fmt.Sprint(x.targets), fmt.Sprint(x.many))
	x.row("rota", ours, many)
	for _, who := range []string{"HAProxy", "gdnsd", "fping"} {
		x.row(who, (few[who]-empty[who])/x.targets, (lots[who]-empty[who])/x.many)
	}
}

// trouble compares rota's work when all targets are up, refuse connections, or are silent.
func (x *bench) trouble() {
	type state struct {
		name   string
		port   uint16
		p      *part
		before progress
		used   time.Duration
	}
	states := []*state{{name: "all up", port: portHTTP}, {name: "all refuse", port: portRefused}, {name: "all dark", port: portDark}}
	for _, s := range states {
		s.p, _ = x.rota(anyCore, x.targets, x.usual(s.port))
	}
	for _, s := range states {
		x.until(s.p, "knows how all are", func() bool { n := now(s.p); return n.Up+n.Down >= 3*uint64(x.targets) })
	}
	interval := x.usual(portHTTP).Interval
	time.Sleep(interval + interval/5)
	begun := time.Now()
	for _, s := range states {
		s.before, s.used = now(s.p), s.p.used()
	}
	time.Sleep(interval)
	x.table(fmt.Sprintf("Trouble: %d targets every %v, timeout %v, all at once", x.targets, interval, x.usual(portHTTP).Timeout),
		"what", "probes/s", "processors", "in flight", "descriptors", "promised")
	var up float64
	for _, s := range states {
		after, took := now(s.p), time.Since(begun).Seconds()
		cores := (s.p.used() - s.used).Seconds() / took
		promised := ""
		if s.port == portHTTP {
			up = cores
		} else {
			promised = met(cores <= up, "no more than all up")
		}
		rate := float64(after.Up+after.Down+after.Unknown-s.before.Up-s.before.Down-s.before.Unknown) / took
		x.row(s.name, fmt.Sprintf("%.0f", rate), fmt.Sprintf("%.3f", cores), after.InFlight, after.Descriptors, promised)
		s.p.end()
	}
}
