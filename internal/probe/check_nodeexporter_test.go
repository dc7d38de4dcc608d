package probe

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/rota-dns/rota/internal/probe/exporter"
	"github.com/rota-dns/rota/internal/probe/exporter/exportertest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/rule"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/sockets"
)

// okHead is the head of an exporter's answer that ends with the connection.
const okHead = "HTTP/1.1 200 OK\r\nContent-Type: text/plain; version=0.0.4; charset=utf-8\r\n\r\n"

func rules(namesAndWants ...string) (rs []rule.Rule) {
	for i := 0; i < len(namesAndWants); i += 2 {
		rs = append(rs, rule.Rule{Name: namesAndWants[i], Want: namesAndWants[i+1]})
	}
	return rs
}

func exporterCheck(rs []rule.Rule) rota.Check {
	return rota.Check{Kind: rota.KindNodeExporter, Rules: rs, NoPing: true}
}

// Wrong pages of an exporter are no evidence against the machine, unless on_error of the check is down.
func TestExporterHostile(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	bothWays(t, testExporterHostile)
}

func testExporterHostile(t *testing.T) {
	page := exportertest.QuietMachine().Page(0)
	packed := func(text string) string {
		var b bytes.Buffer
		w := gzip.NewWriter(&b)
		_, _ = io.WriteString(w, text)
		_ = w.Close()
		return b.String()
	}
	plain := func(change func(m *exportertest.Machine)) func(net.Conn) {
		m := exportertest.QuietMachine()
		change(&m)
		return answers(okHead + m.Page(0))
	}
	head := func(fields string) string { return "HTTP/1.1 200 OK\r\n" + fields + "\r\n" }
	var self *authority
	tlsOnly := tlsServer(&tls.Config{Certificates: []tls.Certificate{self.issue(t, time.Now().Add(-time.Hour), time.Now().Add(time.Hour))}}, silent)
	for _, c := range []struct {
		name    string
		serve   func(net.Conn)
		timeout time.Duration
		want    string
	}{
		{"NaN", plain(func(m *exportertest.Machine) { m.Load = "NaN" }), 0, "load1: node_load1 is NaN"},
		{"Inf", plain(func(m *exportertest.Machine) { m.Load = "+Inf" }), 0, "load1: node_load1 is +Inf"},
		{"minus Inf", plain(func(m *exportertest.Machine) { m.Load = "-Inf" }), 0, "load1: node_load1 is -Inf"},
		{"larger than any number", plain(func(m *exportertest.Machine) { m.Load = "1e999" }), 0, "load1: node_load1 is +Inf"},
		{"negative", plain(func(m *exportertest.Machine) { m.Load = "-0.5" }), 0, "load1: node_load1 is -0.5"},
		{"twice", plain(func(m *exportertest.Machine) { m.More = "node_load1 0.5\n" }), 0, "load1: node_load1 is on the page 2 times"},
		{"no memory at all", plain(func(m *exportertest.Machine) { m.Total, m.Free = "0", "0" }), 0, "mem_free: 0 bytes of 0 are free"},
		{"more free than there is", plain(func(m *exportertest.Machine) { m.Free = "9e+09" }), 0, "mem_free: 9e+09 bytes of 8e+09 are free"},
		{"value in words", plain(func(m *exportertest.Machine) { m.Load = "low" }), 0, `page: line 14: node_load1: value "low" is no number`},
		{"value with a comma", plain(func(m *exportertest.Machine) { m.Load = "0,5" }), 0, `page: line 14: node_load1: value "0,5" is no number`},
		{"value in hexadecimal", plain(func(m *exportertest.Machine) { m.Load = "0x1p-2" }), 0, `page: line 14: node_load1: value "0x1p-2" is no number`},
		{"no value", plain(func(m *exportertest.Machine) { m.More = "node_load1\nnode_load1 \n" }), 0, `page: line 22: node_load1: value "" is no number`},
		{"bad timestamp", plain(func(m *exportertest.Machine) { m.Load = "0.5 yesterday" }), 0, `page: line 14: node_load1: timestamp "yesterday" is no number of milliseconds`},
		{"labels without end", plain(func(m *exportertest.Machine) { m.More = "node_load1{a=\"b\n" }), 0, "page: line 21: node_load1: malformed labels"},
		{"labels twice", plain(func(m *exportertest.Machine) { m.More = "node_load1{a=\"b\",a=\"c\"} 1\n" }), 0, "page: line 21: node_load1: malformed labels"},
		{"too many labels", plain(func(m *exportertest.Machine) {
			m.More = "node_load1{"
			for i := range 65 {
				m.More += fmt.Sprintf("l%d=\"\",", i)
			}
			m.More += "} 1\n"
		}), 0, "page: line 21: node_load1: more than 64 labels"},
		{"a line without end", flood(okHead, "x"), 0, "page: line 1 is longer than 16384 bytes"},
		{"HTML", answers(head("Content-Type: text/html\r\n") + "<html><body>It works!</body></html>\n"), 0, "page is of type text/html, want text/plain"},
		{"HTML that says it is text", answers(okHead + "<html><body>It works!</body></html>\n"), 0, `page: line 1: "<html><body>It works!</body></html>" is no metric; is this an exporter's page?`},
		{"JSON", answers(head("Content-Type: application/json\r\n") + "{}\n"), 0, "page is of type application/json, want text/plain"},
		{"protobuf", answers(head("Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited\r\n") + "\x01"), 0, "page is of type application/vnd.google.protobuf; proto=io.prom"},
		{"type that is none", answers(head("Content-Type: ;\r\n") + page), 0, "page is of type ;, want text/plain"},
		{"binary junk", answers(okHead + "\x00\x01\xff\xfe\n"), 0, `page: line 1: "\x00\x01\xff\xfe" is no metric; is this an exporter's page?`},
		{"gzip though not asked for", answers(head("Content-Type: text/plain\r\nContent-Encoding: gzip\r\n") + packed(page)), 0, "page is compressed (gzip), which was not asked for"},
		{"gzip bomb that does not say so", answers(okHead + packed(strings.Repeat("node_load1 1\n", 1<<20))), 0, "page: "},
		{"empty page", answers(head("Content-Length: 0\r\n")), 0, "load1: the page has no cores (node_cpu_seconds_total); mem_free: node_memory_MemAvailable_bytes is missing"},
		{"shorter than it says", answers(head(fmt.Sprintf("Content-Length: %d\r\n", len(page)+1)) + page), 0, "body: the target closed before its end"},
		{"longer than it says", answers(head(fmt.Sprintf("Content-Length: %d\r\n", len(page)-1)) + page), 0, "page: cut off in line 20"},
		{"cut in a line", answers(okHead + page[:len(page)-3]), 0, "page: cut off in line 20"},
		{"cut in a chunk", answers(head("Transfer-Encoding: chunked\r\n") + fmt.Sprintf("%x\r\n", len(page)+9) + page), 0, "body: the target closed before its end"},
		{"bad chunk", answers(head("Transfer-Encoding: chunked\r\n") + "zz\r\n" + page), 0, "body: chunked body: a chunk has another size than it says, or does not say one"},
		{"two lengths", answers(head("Content-Length: 5\r\nContent-Length: 6\r\n") + page), 0, "answer: "},
		{"endless page", flood(okHead, "node_other 1\n"), 0, "page: larger than 4194304 bytes"},
		{"endless comment lines", flood(okHead, "#\n"), 0, "page: larger than 4194304 bytes"},
		{"drip without end", drip(okHead, "node_other 1\n"), hasty, "body: not done within 1s"},
		{"drip of the head", drip("HTTP/1.1 200 OK\r\n", "X-A: b\r\n"), hasty, "answer: not done within 1s"},
		{"head without end", flood("HTTP/1.1 200 OK\r\n", "X-A: b\r\n"), 0, "answer: head larger than 64 KiB"},
		{"informational answers without end", flood("", "HTTP/1.1 100 Continue\r\n\r\n"), 0, "answer: more than 8 informational answers"},
		{"silent", silent, hasty, "answer: not done within 1s"},
		{"closes", func(c net.Conn) { readHead(c) }, 0, "closed by the target before an answer"},
		{"resets", reset, 0, "answer: reset by the target"},
		{"a page without a head", answers(page), 0, "answer: not HTTP: "},
		{"TLS only", tlsOnly, 0, ""},
		{"404", answers("HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n"), 0, "status 404, want 200"},
		{"500", answers("HTTP/1.1 500 Internal Server Error\r\nContent-Type: text/plain\r\n\r\n" + page), 0, "status 500, want 200"},
		{"204", answers("HTTP/1.1 204 No Content\r\n\r\n"), 0, "status 204, want 200"},
		{"redirect", answers("HTTP/1.1 302 Found\r\nLocation: /elsewhere\r\nContent-Length: 0\r\n\r\n"), 0, "status 302, want 200"},
		{"switches protocols", answers("HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\nConnection: Upgrade\r\n\r\n"), 0, "status 101, want 200"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.timeout == hasty {
				t.Parallel()
			}
			at := serve(t, c.serve)
			check := exporterCheck(rules("load1", "<= cores", "mem_free", "> 5%"))
			check.Timeout = c.timeout
			expectMatch(t, Options{}, at, check, "unknown exporter: exporter: "+c.want, strings.HasPrefix)
			check.OnError = rota.OnErrorDown
			expectMatch(t, Options{}, at, check, "down exporter: ", strings.HasPrefix)
		})
	}
}

// A rule whose number the machine does not have leaves the decision to the others.
func TestExporterLacksANumber(t *testing.T) {
	m := exportertest.QuietMachine()
	m.Speed, m.Load, m.Idle[0] = "-125000", "", nil
	at := serve(t, answers(okHead+m.Page(0)))
	for _, lacks := range [][]string{{"net(eth0)", "< 80%"}, {"net(eth9)", "< 80%"}, {"load1", "< 5"}, {"load1", "<= cores"}, {"no_such_metric", "> 1"}} {
		for _, c := range []struct {
			other   []string
			onError rota.OnError
			want    rota.Status
			reason  string
		}{
			{[]string{"mem_free", "> 5%"}, rota.OnErrorDefault, rota.Up, "not measured: " + lacks[0]},
			{[]string{"mem_free", "> 95%"}, rota.OnErrorDefault, rota.Down, "mem_free"},
			{[]string{"mem_free", "> 5%"}, rota.OnErrorDown, rota.Down, "exporter: " + lacks[0]},
			{nil, rota.OnErrorDefault, rota.Unknown, "exporter: " + lacks[0]},
		} {
			check := exporterCheck(append(rules(lacks...), rules(c.other...)...))
			check.OnError = c.onError
			if o := ask(t, Options{}, at, check).Observation; o.Status != c.want || !strings.Contains(o.Reason, c.reason) {
				t.Errorf("%v, on_error %v: %v %q, want %v %q", check.Rules, c.onError, o.Status, o.Reason, c.want, c.reason)
			}
		}
		check := exporterCheck(append(rules(lacks...), rules("mem_free", "> 5%")...))
		check.NeedsAllRules = true
		if o := ask(t, Options{}, at, check).Observation; o.Status != rota.Unknown || !strings.Contains(o.Reason, "exporter: "+lacks[0]) {
			t.Errorf("%v, with a written on_error: %v %q", check.Rules, o.Status, o.Reason)
		}
	}
}

func TestExporterLosesAMetric(t *testing.T) {
	const free, full, gone = `disk_free{on="a"} 9` + "\n", `disk_free{on="a"} 1` + "\n", ""
	const other = `disk_free{on="b"} 9` + "\n"
	for _, c := range []struct {
		name     string
		pages    []string
		vanished bool // otherwise the last probe passes
	}{
		{"passed, failed, vanished", []string{free, full, gone}, true},
		{"and stays away", []string{free, full, gone, gone}, true},
		{"and is back", []string{free, full, gone, free}, false},
		{"and vanishes after its repair", []string{free, full, gone, free, gone}, false},
		{"never there", []string{gone, gone}, false},
		{"never failed", []string{free, gone}, false},
		{"never passed", []string{full, gone}, false},
		{"another series remains", []string{free + other, full + other, other}, false},
	} {
		f := newFake(t, nil)
		check := exporterCheck(rules("disk_free", "> 5", "load1", "< 5"))
		check.Port, check.Timeout = f.at.Port(), patient
		p, plan, state := New(Options{}), newCheckPlan(check), &probeState{}
		var last rota.Observation
		for _, page := range c.pages {
			f.page.Store(new(func() string { return page + "node_load1 1\n" }))
			last = p.observe(t.Context(), "", f.at.Addr(), plan, state, nil).Observation
		}
		saysVanished := last.Status == rota.Down && strings.Contains(last.Reason, "disk_free failed, and then its metric vanished")
		if saysVanished != c.vanished || !c.vanished && last.Status != rota.Up {
			t.Errorf("%s: %v, %q", c.name, last.Status, last.Reason)
		}
	}
}

// If nobody listens on the port, the result is unknown, or down with on_error.
func TestExporterUnreachable(t *testing.T) { bothWays(t, testExporterUnreachable) }

func testExporterUnreachable(t *testing.T) {
	at := nobody(t)
	check := exporterCheck(rules("load1", "<= cores"))
	expect(t, Options{}, at, check, "unknown exporter: exporter: connect: refused")
	check.OnError = rota.OnErrorDown
	expect(t, Options{}, at, check, "down exporter: exporter: connect: refused")
}

// A failure of this machine is unknown, whatever on_error says.
func TestExporterWithoutRoute(t *testing.T) {
	check := exporterCheck(rules("load1", "<= cores"))
	check.OnError = rota.OnErrorDown
	const want = "unknown unroutable: connect: no route from here (no such device)"
	expect(t, Options{Network: networkWithoutDevice{}}, nobody(t), check, want)
}

type networkWithoutDevice struct{ sockets.Network }

func (networkWithoutDevice) DialContext(context.Context, string, string) (net.Conn, error) {
	return nil, syscall.ENODEV
}

// outcome returns status and class of a trace.
func outcome(tr Trace) string {
	return tr.Observation.Status.String() + " " + string(tr.Observation.Class)
}

// fake is an exporter whose page is set by the test. It counts requests.
type fake struct {
	page  atomic.Pointer[func() string]
	asked atomic.Int64
	at    netip.AddrPort
}

func newFake(t testing.TB, page func() string) *fake { return newFakeOn(t, "127.0.0.1:0", page) }

func newFakeOn(t testing.TB, on string, page func() string) *fake {
	t.Helper()
	f := &fake{}
	f.page.Store(&page)
	f.at = serveOn(t, on, func(c net.Conn) {
		readHead(c)
		f.asked.Add(1)
		_, _ = io.WriteString(c, okHead+(*f.page.Load())())
	})
	return f
}

// movingPage returns pages whose counters change with real time; busy is the share of busy time. They have no clock, so
// only the counters tell old pages from new ones.
func movingPage(busy float64) func() string {
	begun := time.Now()
	return func() string {
		d := time.Since(begun).Seconds()
		m := exportertest.QuietMachine()
		m.Clock[0] = ""
		m.User[0] += d * busy
		for n := range m.Idle[0] {
			m.Idle[0][n] += d * (1 - busy)
		}
		return m.Page(0)
	}
}

// A machine that does not answer ICMP is down, and its exporter is not asked. Without permission for ICMP the result is
// unknown.
func TestExporterPingsFirst(t *testing.T) {
	t.Parallel()
	bothWays(t, testExporterPingsFirst)
}

func testExporterPingsFirst(t *testing.T) {
	needPing(t)
	f := newFake(t, movingPage(0.5))
	check := exporterCheck(rules("load1", "<= cores"))
	check.NoPing = false
	tr := expect(t, Options{}, f.at, check, "up ok: the rule holds")
	if len(tr.Steps) == 0 || tr.Steps[0].Name != "echo" || f.asked.Load() != 1 {
		t.Errorf("steps %v, asked %d times", tr.Steps, f.asked.Load())
	}

	if tr := ask(t, Options{}, serve(t, answers("HTTP/1.1 404 no\r\n\r\n")), check); tr.ReceivedSize != 0 {
		t.Errorf("%d bytes of a page that was not read", tr.ReceivedSize)
	}

	// The same exporter behind an ICMP socket that loses everything.
	q := check
	q.Port = f.at.Port()
	p := New(Options{})
	before := f.asked.Load()
	lost := newPinger(p.log)
	defer lost.close()
	s := &icmpSocket{conn: losing{}, raw: true, pending: map[uint64]pendingEcho{}}
	lost.sockets[0] = s
	q.Timeout = hasty
	tr = *p.observe(t.Context(), "", f.at.Addr(), newCheckPlan(q), nil, lost)
	if outcome(tr) != "down timeout" || s.number != pings {
		t.Errorf("without a reply: %s after %d echo requests, want a timeout after %d", verdict(tr), s.number, pings)
	}
	q.Timeout = patient
	for _, c := range []struct {
		err  error
		want rota.Class
	}{{os.ErrPermission, rota.ClassPermission}, {syscall.EMFILE, rota.ClassResource}} {
		none := newPinger(p.log)
		none.open = func(bool) (*icmpSocket, error) { return nil, c.err }
		if o := p.observe(t.Context(), "", f.at.Addr(), newCheckPlan(q), nil, none).Observation; o.Status != rota.Unknown || o.Class != c.want {
			t.Errorf("%v: %v %s %q, want unknown", c.err, o.Status, o.Class, o.Reason)
		}
	}
	if f.asked.Load() != before {
		t.Error("the exporter was asked although the machine had not answered")
	}

	// A check with ping: false does not use ICMP.
	expect(t, Options{}, f.at, rota.Check{Kind: rota.KindICMP}, "up ok: reply")
	if f.asked.Load() != before {
		t.Error("a check by ICMP asked the exporter")
	}
}

// losing is a socket that drops what it sends.
type losing struct{ net.PacketConn }

func (losing) WriteTo(b []byte, _ net.Addr) (int, error) { return len(b), nil }

func (losing) Close() error { return nil }

// Once and the first probe take two samples. Later probes use the sample of the one before.
func TestExporterSamples(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	bothWays(t, testExporterSamples)
}

func testExporterSamples(t *testing.T) {
	f := newFake(t, movingPage(0.25))
	check := exporterCheck(rules("cpu", "< 90%", "load1", "<= cores"))
	tr := expect(t, Options{}, f.at, check, "up ok: all 2 rules hold")
	if f.asked.Load() != 2 {
		t.Errorf("asked %d times, want 2", f.asked.Load())
	}
	if last := tr.Steps[len(tr.Steps)-1]; last.Name != "rules" || !strings.HasPrefix(last.Note, "cpu ") {
		t.Errorf("last step %v, want the numbers", last)
	}

	check.Port, check.Timeout = f.at.Port(), patient
	p, plan, state := New(Options{}), newCheckPlan(check), &probeState{}
	observe := func(want string, asked int64) Trace {
		t.Helper()
		before := f.asked.Load()
		tr := *p.observe(t.Context(), "", f.at.Addr(), plan, state, nil)
		if outcome(tr) != want || f.asked.Load()-before != asked {
			t.Errorf("%s (%s), asked %d times; want %s, %d", outcome(tr), tr.Observation.Reason, f.asked.Load()-before, want, asked)
		}
		return tr
	}
	observe("up ok", 2)
	observe("up ok", 1)
	page := movingPage(1)
	f.page.Store(&page)
	observe("down threshold", 2) // counters of another machine: they decreased, so one sample is skipped
	observe("down threshold", 1)

	still := page()
	stopped := func() string { return still }
	f.page.Store(&stopped)
	p.observe(t.Context(), "", f.at.Addr(), plan, state, nil) // changed a little since the last probe
	kept := state.sample.(*exporter.Sample).At
	observe("unknown exporter", 1)
	observe("unknown exporter", 1)
	if state.sample.(*exporter.Sample).At != kept {
		t.Error("an old page took the place of the sample that it is: its numbers would seem to be younger")
	}
	f.page.Store(&page)
	observe("down threshold", 1)

	// An old page stays old, however often it is returned.
	f.page.Store(&stopped)
	observe("unknown exporter", 2) // older than the last one, so the first look shows nothing
	observe("unknown exporter", 1)
	state.sample.(*exporter.Sample).At = time.Now().Add(-time.Hour)
	observe("unknown exporter", 1)
	f.page.Store(&page)

	// A violated rule needs no second sample, except for Once, which shows all values.
	loaded := check
	loaded.Rules = rules("cpu", "< 90%", "load1", "< 0")
	before := f.asked.Load()
	if tr := p.observe(t.Context(), "", f.at.Addr(), newCheckPlan(loaded), &probeState{}, nil); outcome(*tr) != "down threshold" || f.asked.Load() != before+1 {
		t.Errorf("%s, asked %d times", verdict(*tr), f.asked.Load()-before)
	}
	loaded.Rules = append(loaded.Rules, rules("net(nosuch0)", "< 80%")...)
	tr = ask(t, Options{}, f.at, loaded) // also if another rule cannot be judged
	if last := tr.Steps[len(tr.Steps)-1]; outcome(tr) != "down threshold" || !strings.HasPrefix(last.Note, "cpu ") {
		t.Errorf("%s, last step %v, want all numbers", verdict(tr), last)
	}

	state.sample.(*exporter.Sample).At = time.Now().Add(-time.Hour)
	observe("down threshold", 2) // too old

	// A second sample needs twice the time of the first, so this exporter leaves no time for it.
	const timeout = 2 * hasty
	moving := movingPage(0.25)
	slow := newFake(t, func() string {
		time.Sleep(timeout / 3)
		return moving()
	})
	check.Port, check.Timeout = slow.at.Port(), timeout
	state = &probeState{}
	tr = *p.observe(t.Context(), "", slow.at.Addr(), newCheckPlan(check), state, nil)
	if outcome(tr) != "unknown exporter" || !strings.Contains(tr.Observation.Reason, "one sample is not enough") {
		t.Error(verdict(tr))
	}
	if state.sample == nil {
		t.Error("the first sample is forgotten")
	}
}

// A page from a cache is also detected if no rule needs a counter.
func TestExporterCachedPage(t *testing.T) {
	page := func(n int) func() string {
		return func() string {
			m := exportertest.QuietMachine()
			m.Clock, m.Took[0] = [2]string{}, exportertest.Collectors(72+n, 13, 12)
			return m.Page(0)
		}
	}
	f := newFake(t, page(0))
	check := exporterCheck(rules("mem_free", "> 5%"))
	check.Port, check.Timeout = f.at.Port(), patient
	p, plan, state := New(Options{}), newCheckPlan(check), &probeState{}
	for i, c := range []struct {
		n    int
		want string
	}{
		{0, "up ok: the rule holds"},
		{1, "up ok: the rule holds"},
		{1, "unknown exporter: exporter: the page has not changed in "},
		{1, "unknown exporter: exporter: the page has not changed in "},
		{2, "up ok: the rule holds"},
	} {
		next := page(c.n)
		f.page.Store(&next)
		if tr := p.observe(t.Context(), "", f.at.Addr(), plan, state, nil); !strings.HasPrefix(verdict(*tr), c.want) {
			t.Errorf("probe %d: %s, want %s", i, verdict(*tr), c.want)
		}
	}
}

func TestExporterRefusesChecks(t *testing.T) {
	for want, rs := range map[string][]rule.Rule{
		"0 rules; want 1 to 32":  nil,
		"33 rules; want 1 to 32": make([]rule.Rule, 33),
		"as in < 90%":            rules("cpu", "90"),
	} {
		c := exporterCheck(rs)
		c.Port = 9100
		if plan := newCheckPlan(c); plan.invalid == nil || !strings.Contains(plan.invalid.Error(), want) {
			t.Errorf("%v: %v, want %q", rs, plan.invalid, want)
		}
	}
}

func BenchmarkProbeExporter(b *testing.B) {
	page, err := os.ReadFile("exporter/testdata/node_exporter.txt")
	if err != nil {
		b.Fatal(err)
	}
	oneByOne(b, serve(b, answers(okHead+string(page))), exporterCheck(rules("mem_free", "> 0%", "load1", "< 1000")))
}

// A real node_exporter is asked. Then it is stopped, killed and started again.
func TestNodeExporter(t *testing.T) {
	t.Parallel()
	bothWays(t, testNodeExporter)
}

func testNodeExporter(t *testing.T) {
	needPing(t)
	n := peers.StartNodeExporter(t, "127.0.0.1", peers.FreePort(t))
	at := netip.MustParseAddrPort(n.Addr())
	o := Options{}
	lax := rules("cpu", "<= 100%", "mem_free", "> 0%", "load1", "< 10000 cores")
	check := exporterCheck(append(lax, rules(`node_filesystem_avail_bytes{mountpoint="/"}`, "> 1kB", "node_filesystem_files", ">= 0", "go_goroutines", "< 1e5")...))
	check.NoPing = false
	tr := expect(t, o, at, check, "up ok: all 6 rules hold")
	if !strings.Contains(tr.Received, "version=0.0.4") || tr.ReceivedSize < 10_000 {
		t.Errorf("received %d bytes, %q", tr.ReceivedSize, tr.Received)
	}
	expect(t, o, at, exporterCheck(rules(`node_filesystem_size_bytes{mountpoint="/"}`, "> 1000TiB", "mem_free", "> 0%")),
		"down threshold: "+expectedShow(t, n, `node_filesystem_size_bytes{mountpoint="/"}`, "> 1000TiB"))
	expect(t, o, at, exporterCheck(rules("net(nosuch0)", "< 80%")), "unknown exporter: exporter: net(nosuch0): node_network_receive_bytes_total is missing")
	expect(t, o, at, exporterCheck(rules("node_nosuch", "< 1")), "unknown exporter: exporter: node_nosuch: the page has no such series")
	index := exporterCheck(lax)
	index.Path = "/"
	expect(t, o, at, index, "unknown exporter: exporter: page is of type text/html; charset=utf-8, want text/plain")

	// Pages without node_time_seconds must not be taken for old ones.
	some := exporterCheck(rules("load1", "< 10000"))
	some.Path, some.Port, some.Timeout = "/metrics?collect[]=loadavg&collect[]=meminfo&collect[]=stat", at.Port(), patient
	p, plan, state := New(o), newCheckPlan(some), &probeState{}
	for range 50 {
		if tr := p.observe(t.Context(), "", at.Addr(), plan, state, nil); tr.Observation.Status != rota.Up {
			t.Fatal(verdict(*tr))
		}
	}

	hung := exporterCheck(rules("load1", "< 10000"))
	hung.Timeout = hasty
	n.Signal(syscall.SIGSTOP)
	expect(t, o, at, hung, "unknown exporter: exporter: answer: not done within 1s")
	n.Signal(syscall.SIGCONT)
	hung.Timeout = patient
	expect(t, o, at, hung, "up ok: the rule holds")
	n.Kill()
	expect(t, o, at, hung, "unknown exporter: exporter: connect: refused")
	n.Restart()
	expect(t, o, at, hung, "up ok: the rule holds")
}

// expectedShow returns the text of a violated rule with the exporter's present value.
func expectedShow(t *testing.T, n *peers.NodeExporter, name, want string) string {
	t.Helper()
	p, err := rule.Parse(rule.Rule{Name: name, Want: want})
	if err != nil {
		t.Fatal(err)
	}
	page, err := n.Page()
	if err != nil {
		t.Fatal(err)
	}
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(page))
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range families[p.Of].GetMetric() {
		for _, l := range m.GetLabel() {
			if l.GetName() == "mountpoint" && l.GetValue() == "/" {
				return p.Show(m.GetGauge().GetValue(), 0)
			}
		}
	}
	t.Fatalf("no %s on the page", name)
	return ""
}

// Over IPv6, also with a link-local address and its zone.
func TestExporterOverIPv6(t *testing.T) {
	needPing(t)
	hosts := []netip.Addr{netip.IPv6Loopback()}
	interfaces, err := net.Interfaces()
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range interfaces {
		addrs, _ := i.Addrs()
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Is6() && p.Addr().IsLinkLocalUnicast() {
				hosts = append(hosts, p.Addr().WithZone(i.Name))
			}
		}
	}
	if len(hosts) == 1 {
		t.Log("no interface has a link-local address: ::1 alone is tried")
	}
	for _, host := range hosts {
		f := newFakeOn(t, netip.AddrPortFrom(host, 0).String(), movingPage(0.5))
		c := exporterCheck(rules("load1", "<= cores"))
		c.NoPing = false
		tr := expect(t, Options{}, netip.AddrPortFrom(host, f.at.Port()), c, "up ok: the rule holds")
		if strings.Contains(tr.Sent, "%") {
			t.Errorf("the zone, which is local, was sent: %q", tr.Sent)
		}
	}
}

// A real node_exporter with TLS, a password and client certificates.
func TestNodeExporterSecured(t *testing.T) {
	dir, ca, now := t.TempDir(), newAuthority(t), time.Now()
	writePair(t, dir, "theirs", ca.issue(t, now.Add(-time.Hour), now.Add(time.Hour)))
	writePair(t, dir, "ours", ca.issue(t, now.Add(-time.Hour), now.Add(time.Hour)))
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if text != "" {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return path
	}
	authorities := file("ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.cert.Raw})))
	config := file("web.yaml", fmt.Sprintf(`
tls_server_config: {cert_file: %s, key_file: %s, client_auth_type: RequireAndVerifyClientCert, client_ca_file: %s}
basic_auth_users: {probe: "$2b$04$abcdefghijklmnopqrstuuFuhxWRTXIsURoluSTZ1N4tYaWGn9oOi"}
`, file("theirs.crt", ""), file("theirs.key", ""), authorities))
	at := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(peers.FreePort(t)))
	child(t, at, peers.Program(t, "prometheus-node-exporter", "prometheus-node-exporter"), "--web.listen-address="+at.String(), "--no-collector.systemd", "--web.config.file="+config)

	o := Options{Roots: ca.roots, Secret: func(p rota.SecretSource) ([]byte, error) {
		if text, ok := map[rota.SecretSource]string{"env:RIGHT": "opensesame", "env:WRONG": "open"}[p]; ok {
			return []byte(text), nil
		}
		return os.ReadFile(strings.TrimPrefix(string(p), "file:"))
	}}
	whole := exporterCheck(rules("load1", "< 10000", "cpu", "<= 100%"))
	whole.TLS, whole.Auth = true, rota.Auth{User: "probe", Secret: "env:RIGHT"}
	whole.ClientCert, whole.ClientKey = rota.SecretSource("file:"+file("ours.crt", "")), rota.SecretSource("file:"+file("ours.key", ""))
	for _, c := range []struct {
		name   string
		change func(*rota.Check)
		want   string
	}{
		{"all of it", func(*rota.Check) {}, "up ok: all 2 rules hold"},
		{"their authority by the check", func(c *rota.Check) { c.CA = rota.SecretSource("file:" + authorities) }, "up ok: all 2 rules hold"},
		{"another name", func(c *rota.Check) { c.ServerName = "db.example.org" }, "unknown exporter: exporter: certificate is for www.example.org, 127.0.0.1, not db.example.org"},
		{"no password", func(c *rota.Check) { c.Auth = rota.Auth{} }, "unknown exporter: exporter: status 401, want 200: the exporter requires a password; set auth of the check"},
		{"another password", func(c *rota.Check) { c.Auth.Secret = "env:WRONG" }, "unknown exporter: exporter: status 401, want 200: the exporter refuses the user and password in auth"},
		{"no certificate", func(c *rota.Check) { c.ClientCert, c.ClientKey = "", "" }, "unknown exporter: exporter: "},
		{"no TLS", func(c *rota.Check) { c.TLS = false }, "unknown exporter: exporter: status 400, want 200: if it uses TLS, set tls: true in the check"},
		{"a password that cannot be read", func(c *rota.Check) { c.Auth.Secret = "file:/none" }, "unknown permission: auth: open /none: no such file or directory"},
	} {
		check := whole
		c.change(&check)
		if got := verdict(ask(t, o, at, check)); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}
