package probe

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/rule"
	"github.com/rota-dns/rota/internal/util/text"
)

// places returns an Options.Secret that reads from a map.
func places(of map[rota.SecretSource]string) func(rota.SecretSource) ([]byte, error) {
	return func(at rota.SecretSource) ([]byte, error) {
		if text, ok := of[at]; ok {
			return []byte(text), nil
		}
		return nil, errors.New("this machine's own configuration does not name it")
	}
}

// requests answers each request with text and returns the requests in a channel.
func requests(text string) (func(net.Conn), <-chan string) {
	seen := make(chan string, 100)
	return func(c net.Conn) {
		head := readHead(c)
		seen <- head
		_, _ = io.WriteString(c, text)
	}, seen
}

// Checks that differ only in their Host are compiled once, and each still sends and shows its own.
func TestChecksWithOtherNamesAreCompiledOnce(t *testing.T) {
	handler, seen := requests("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
	at := serve(t, handler)
	for _, header := range [][]rota.Header{nil, {{Name: "X-Key", From: "env:KEY"}}} {
		p := New(Options{Secret: places(map[rota.SecretSource]string{"env:KEY": "0123456789"})})
		s := newScheduler(p, nil)
		for _, host := range []string{"a.example.org", "", "not valid", "longer.example.org"} {
			plan := s.planFor(&rota.Check{Kind: rota.KindHTTP, Port: at.Port(), Host: host, Header: header, Timing: rota.Timing{Timeout: patient}})
			trace := p.observe(t.Context(), "x", at.Addr(), plan, nil, nil).expanded()
			if up := trace.Observation.Status == rota.Up; up != (host != "not valid") {
				t.Fatalf("%q: %s", host, verdict(trace))
			} else if !up {
				continue
			}
			if host == "" {
				host = at.String()
			}
			if sent := <-seen; !strings.Contains(sent, "\nHost: "+host+"\r\n") || !strings.Contains(trace.Sent, "\nHost: "+host+"\n") {
				t.Errorf("%s: sent %q, shown %q", host, sent, trace.Sent)
			}
		}
		if len(s.compiled) != 1 {
			t.Errorf("%d checks were compiled, want 1", len(s.compiled))
		}
		if s.dropUnusedPlans(); len(s.compiled)+len(s.plans) != 0 {
			t.Errorf("without targets there are %d checks and %d plans", len(s.compiled), len(s.plans))
		}
	}
}

// Without a limit for the body the probe ends after the head, whatever follows, and closes the connection.
func TestHTTPWithoutBody(t *testing.T) {
	t.Parallel()
	bothWays(t, testHTTPWithoutBody)
}

func testHTTPWithoutBody(t *testing.T) {
	check := rota.Check{Kind: rota.KindHTTP, MaxBody: rota.NoBody}
	for _, c := range []struct{ head, want string }{
		{"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n", "up ok: status 200"},
		{"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", "up ok: status 200"},
		{"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n", "up ok: status 200"},
		{"HTTP/1.0 200 OK\r\nContent-Length: 5000000\r\n\r\nab", "up ok: status 200"},
		{"HTTP/1.1 500 Oops\r\n\r\n", "down status: status 500, want 200-399"},
		{"HTTP/1.1 200 OK\r\nRota-Drain: 1\r\n\r\n", "draining said: status 200 with Rota-Drain: 1"},
	} {
		ended := make(chan struct{}, 1)
		at := serve(t, func(conn net.Conn) {
			readHead(conn)
			_, _ = io.WriteString(conn, c.head)
			_, _ = conn.Read(make([]byte, 1)) // until the probe closes
			ended <- struct{}{}
		})
		expect(t, Options{}, at, check, c.want)
		<-ended
	}
	at := serve(t, func(conn net.Conn) {
		readHead(conn)
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nA: ")
		_, _ = conn.Read(make([]byte, 1))
	})
	check.Timeout = hasty
	expect(t, Options{}, at, check, "down timeout: answer: not done within 1s")
}

// A trace of Once shows an unexpected body, without credentials. Traces in the history have only the head.
func TestHTTPBodyInTrace(t *testing.T) {
	const token = "0123456789abcdef"
	at := serve(t, answers("HTTP/1.1 200 OK\r\nX-Node: a\r\n\r\n{\"status\":\"starting\"} "+token+strings.Repeat(" x", maxShownBody)))
	c := rota.Check{
		Kind: rota.KindHTTP, Port: at.Port(), Body: `"up"`, Auth: rota.Auth{Secret: "file:/token"}, Timing: rota.Timing{Timeout: patient},
	}
	p := New(Options{Secret: places(map[rota.SecretSource]string{"file:/token": token})})
	tr := p.Once(t.Context(), rota.NewTarget(at.Addr(), c))
	head, body, _ := strings.Cut(tr.Received, "\n\n")
	if head != "HTTP/1.1 200 OK\nX-Node: a" || !strings.HasPrefix(body, `{"status":"starting"} *** x x`) || len(body) > maxShownBody+50 {
		t.Errorf("%s: %q", verdict(tr), tr.Received)
	}
	if tr := p.observe(t.Context(), "x", at.Addr(), newCheckPlan(c), nil, nil); tr.Received != head {
		t.Errorf("%s: %q", verdict(*tr), tr.Received)
	}
	c.Body = "starting"
	if tr := p.Once(t.Context(), rota.NewTarget(at.Addr(), c)); tr.Received != head {
		t.Errorf("%s: %q", verdict(tr), tr.Received)
	}
}

// If another server uses the exporter's port, the trace shows the start of its page.
func TestForeignPageInTrace(t *testing.T) {
	for _, head := range []string{"HTTP/1.1 200 OK\r\nContent-Type: text/html", "HTTP/1.1 404 Not Found"} {
		at := serve(t, answers(head+"\r\n\r\n<title>Welcome to nginx!</title>"+strings.Repeat(" x", maxShownBody)))
		c := rota.Check{
			Kind: rota.KindNodeExporter, Port: at.Port(), NoPing: true, Rules: []rule.Rule{{Name: "load1", Want: "<= cores"}}, Timing: rota.Timing{Timeout: patient},
		}
		tr := New(Options{}).Once(t.Context(), rota.NewTarget(at.Addr(), c))
		if _, body, _ := strings.Cut(tr.Received, "\n\n"); !strings.HasPrefix(body, "<title>Welcome to nginx!</title> x") || len(body) > maxShownBody+50 {
			t.Errorf("%s: %q", verdict(tr), tr.Received)
		}
		if tr := New(Options{}).observe(t.Context(), "x", at.Addr(), newCheckPlan(c), nil, nil); strings.Contains(tr.Received, "nginx") {
			t.Errorf("what a schedule keeps: %q", tr.Received)
		}
	}
}

func TestHTTPJSON(t *testing.T) {
	page := func(body string) func(net.Conn) { return answers("HTTP/1.1 200 OK\r\n\r\n" + body) }
	r := func(pointer, want string) rota.Check {
		return rota.Check{JSON: []rule.JSONRule{{Pointer: pointer, Want: want}}}
	}
	two := r("/status", `"ok"`)
	two.JSON = append(two.JSON, rule.JSONRule{Pointer: "/load", Want: "< 90"})
	short := r("/status", `"ok"`)
	short.MaxBody = 10
	head := r("", "1")
	head.Method = "HEAD"
	many := rota.Check{JSON: make([]rule.JSONRule, 17)}
	for i := range many.JSON {
		many.JSON[i].Want = "1"
	}
	for _, c := range []struct {
		name   string
		server func(net.Conn)
		check  rota.Check
		want   string
	}{
		{"holds", page(`{"status":"ok","load":89.9}`), two, "up ok: status 200"},
		{"first fails", page(`{"status":"bad","load":89}`), two, `down body: JSON /status is "bad", want "ok"`},
		{"second fails", page(`{"status":"ok","load":90}`), two, "down body: JSON /load is 90, want < 90"},
		{"not there", page(`{"load":90}`), two, "down body: JSON /status is not there"},
		{"twice", page(`{"status":"bad","status":"ok"}`), r("/status", `"ok"`), "down body: JSON /status is there twice"},
		{"no JSON", page(`<html>ok</html>`), two, "down body: body is not JSON"},
		{"empty", page(``), two, "down body: body is not JSON"},
		{"cut", page(`{"status":"ok"}`), short, "down body: body is not JSON in its first 10 bytes; more is read with max_body"},
		{"deep", page(strings.Repeat("[", 60_000)), two, "down body: body is not JSON"},
		{"another status", answers("HTTP/1.1 503 no\r\n\r\n{}"), two, "down status: status 503, want 200-399"},
		{"bad pointer", silent, r("status", "1"), `unknown : the check cannot run: JSON pointer "status": begin with /, as in /status/db (RFC 6901)`},
		{"HEAD", silent, head, "unknown : the check cannot run: an answer to HEAD has no body that rules on JSON could hold for"},
		{"too many", silent, many, "unknown : the check cannot run: more than 16 rules on JSON"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.check.Kind = rota.KindHTTP
			expect(t, Options{}, serve(t, c.server), c.check, c.want)
		})
	}
}

func TestHTTPMethodsAndData(t *testing.T) {
	bodies := make(chan string, 1)
	at := serve(t, func(c net.Conn) {
		b := make([]byte, 8<<10)
		n := 0
		for {
			m, err := c.Read(b[n:])
			n += m
			head, body, ok := strings.Cut(string(b[:n]), "\r\n\r\n")
			var length int
			if _, rest, found := strings.Cut(head, "Content-Length: "); found {
				_, _ = fmt.Sscan(rest, &length)
			}
			if err != nil || ok && len(body) >= length {
				bodies <- head[:strings.IndexByte(head, '\r')] + fmt.Sprintf(" %v %d:", strings.Contains(head, "Content-Length"), length) + body
				break
			}
		}
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
	})
	for _, c := range []struct{ method, data, sent string }{
		{"", "", "GET / HTTP/1.1 false 0:"},
		{"HEAD", "", "HEAD / HTTP/1.1 false 0:"},
		{"OPTIONS", "", "OPTIONS / HTTP/1.1 false 0:"},
		{"POST", `{"deep":true}`, `POST / HTTP/1.1 true 13:{"deep":true}`},
		{"PUT", "a\r\n\r\nGET / HTTP/1.1\r\n\r\n", "PUT / HTTP/1.1 true 23:a\r\n\r\nGET / HTTP/1.1\r\n\r\n"},
		{"PATCH", "", "PATCH / HTTP/1.1 true 0:"},
	} {
		expect(t, Options{}, at, rota.Check{Kind: rota.KindHTTP, Method: c.method, Data: c.data}, "up ok: status 200")
		if got := <-bodies; got != c.sent {
			t.Errorf("%s: sent %q, want %q", c.method, got, c.sent)
		}
	}
	for _, c := range []struct{ method, data, why string }{
		{"DELETE", "", `method "DELETE": want GET, HEAD, OPTIONS, POST, PUT or PATCH`},
		{"TRACE", "", `method "TRACE": want GET, HEAD, OPTIONS, POST, PUT or PATCH`},
		{"CONNECT", "", `method "CONNECT": want GET, HEAD, OPTIONS, POST, PUT or PATCH`},
		{"get", "", `method "get": want GET, HEAD, OPTIONS, POST, PUT or PATCH`},
		{"GET / HTTP/1.1\r\nX: y", "", `method "GET / HTTP/1.1\r\nX: y": want GET, HEAD, OPTIONS, POST, PUT or PATCH`},
		{"GET", "x", "data goes with POST, PUT or PATCH"},
		{"", "x", "data goes with POST, PUT or PATCH"},
		{"POST", strings.Repeat("x", rota.MaxData+1), "data is longer than 4096 bytes"},
	} {
		expect(t, Options{}, at, rota.Check{Kind: rota.KindHTTP, Method: c.method, Data: c.data}, "unknown : the check cannot run: "+c.why)
	}
}

// An endpoint that announces its stop is draining at once, whatever else it answers.
func TestDrainHeader(t *testing.T) {
	for _, c := range []struct {
		name, answer string
		check        rota.Check
		want         string
	}{
		{"503", "HTTP/1.1 503 no\r\nRota-Drain: 1\r\n\r\n", rota.Check{}, "draining said: status 503 with Rota-Drain: 1"},
		{"200", "HTTP/1.1 200 OK\r\nrota-drain: rolling update\r\n\r\n", rota.Check{}, "draining said: status 200 with Rota-Drain: rolling update"},
		{"no value", "HTTP/1.1 200 OK\r\nRota-Drain:\r\n\r\n", rota.Check{}, "draining said: status 200 with Rota-Drain: "},
		{"0", "HTTP/1.1 200 OK\r\nRota-Drain: 0\r\n\r\n", rota.Check{}, "up ok: status 200"},
		{"False", "HTTP/1.1 200 OK\r\nRota-Drain: False\r\n\r\n", rota.Check{}, "up ok: status 200"},
		{"no", "HTTP/1.1 503 no\r\nRota-Drain: no\r\n\r\n", rota.Check{}, "down status: status 503, want 200-399"},
		{"both", "HTTP/1.1 200 OK\r\nRota-Drain: 0\r\nRota-Drain: yes\r\n\r\n", rota.Check{}, "draining said: status 200 with Rota-Drain: yes"},
		{"another field", "HTTP/1.1 503 no\r\nX-Leaves: true\r\n\r\n", rota.Check{DrainHeader: "x-leaves"}, "draining said: status 503 with x-leaves: true"},
		{"not the default then", "HTTP/1.1 200 OK\r\nRota-Drain: 1\r\n\r\n", rota.Check{DrainHeader: "X-Leaves"}, "up ok: status 200"},
		{"none", "HTTP/1.1 200 OK\r\nRota-Drain: 1\r\n-: 1\r\n\r\n", rota.Check{DrainHeader: "-"}, "up ok: status 200"},
		{"before a redirect", "HTTP/1.1 302 x\r\nRota-Drain: 1\r\nLocation: /\r\n\r\n", rota.Check{Follow: true}, "draining said: status 302 with Rota-Drain: 1"},
		{"before the body", "HTTP/1.1 200 OK\r\nRota-Drain: 1\r\n\r\nno", rota.Check{Body: "yes"}, "draining said: status 200 with Rota-Drain: 1"},
		{"in a cut answer", "HTTP/1.1 200 OK\r\nRota-Drain: 1\r\nContent-Length: 9\r\n\r\nno", rota.Check{}, "down protocol: body: the target closed before its end"},
		{"in a trailer", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: Rota-Drain\r\n\r\n0\r\nRota-Drain: 1\r\n\r\n", rota.Check{}, "up ok: status 200"},
		{"bad name", "", rota.Check{DrainHeader: "a b"}, `unknown : the check cannot run: drain_header "a b" is no name of a header field`},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.check.Kind = rota.KindHTTP
			tr := expect(t, Options{}, serve(t, answers(c.answer)), c.check, c.want)
			if o := tr.Observation; o.Sure != (o.Status == rota.Draining) {
				t.Errorf("sure is %v", o.Sure)
			}
		})
	}
}

// A target that keeps the connection open after its answer sees a normal close, no error.
func TestTargetSeesClose(t *testing.T) { bothWays(t, testTargetSeesClose) }

func testTargetSeesClose(t *testing.T) {
	ends := make(chan error, 10)
	at := serve(t, func(c net.Conn) {
		readHead(c)
		_, _ = io.WriteString(c, page200)
		_, err := c.Read(make([]byte, 1))
		ends <- err
	})
	for range cap(ends) {
		expect(t, Options{}, at, rota.Check{Kind: rota.KindHTTP}, "up ok: status 200")
		if err := <-ends; err != io.EOF {
			t.Fatalf("it sees %v", err)
		}
	}
}

// Fifty servers send without end at the same time. Each gets the right finding, memory stays bounded, and the
// connections are closed.
func TestFiftyHostileTargets(t *testing.T) {
	const most = 64 << 20 // how much the heap may grow, with garbage
	zeros := strings.Repeat("\x00", 32<<10)
	head := func(w *http2.Framer) {
		_ = w.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: packed(":status", "200", "content-encoding", "gzip"), EndHeaders: true})
	}
	hostile := []struct {
		name   string
		server func(net.Conn)
		check  rota.Check
		want   string
	}{
		{"body", flood("HTTP/1.1 200 OK\r\n\r\n", zeros), rota.Check{}, "up ok: status 200"},
		{"gzip", flood("HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\n\r\n\x1f\x8b\x08", zeros), rota.Check{Body: "up"}, `down body: body does not match "up"; rota could not search the body, which is compressed (gzip); check a page that is sent uncompressed`},
		{"lying length", flood("HTTP/1.1 200 OK\r\nContent-Length: 9223372036854775807\r\n\r\n", zeros), rota.Check{JSON: []rule.JSONRule{{Want: "1"}}}, "down body: body is not JSON in its first 65536 bytes; more is read with max_body"},
		{"chunks", flood("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", "7fff\r\n"+zeros[:0x7fff]+"\r\n"), rota.Check{}, "up ok: status 200"},
		{"one chunk", flood("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n7fffffffffffffff\r\n", zeros), rota.Check{}, "up ok: status 200"},
		{"header", flood("HTTP/1.1 200 OK\r\nX: ", strings.Repeat("y", 32<<10)), rota.Check{}, "down protocol: answer: head larger than 64 KiB"},
		{"headers", flood("HTTP/1.1 200 OK\r\n", "X: y\r\n"), rota.Check{}, "down protocol: answer: head larger than 64 KiB"},
		{"1xx", flood("", "HTTP/1.1 103 Early Hints\r\n\r\n"), rota.Check{}, "down protocol: answer: more than 8 informational answers"},
		{"HTTP/2 body", frames(func(w *http2.Framer, _ io.Writer) bool {
			for head(w); w.WriteData(1, false, []byte(zeros[:16<<10])) == nil; {
			}
			return true
		}), rota.Check{HTTP2: true}, "up ok: status 200"},
		{"HTTP/2 head", frames(func(w *http2.Framer, _ io.Writer) bool {
			_ = w.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: packed(":status", "200")})
			for w.WriteContinuation(1, false, packed("x", strings.Repeat("y", 15<<10))) == nil {
			}
			return true
		}), rota.Check{HTTP2: true}, "down protocol: answer: head larger than 64 KiB"},
	}
	const each = 5
	var arrived, open sync.WaitGroup
	arrived.Add(each * len(hostile))
	p := New(Options{})
	type result struct{ name, got, want string }
	results := make(chan result)
	heap := func() uint64 {
		sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
		metrics.Read(sample)
		return sample[0].Value.Uint64()
	}
	runtime.GC()
	before, peak := heap(), uint64(0)
	for _, h := range hostile {
		at := serve(t, func(c net.Conn) {
			open.Add(1)
			defer open.Done()
			arrived.Done()
			arrived.Wait() // start together
			h.server(c)
		})
		h.check.Kind, h.check.Port, h.check.Timeout = rota.KindHTTP, at.Port(), 5*patient
		for range each {
			go func() {
				results <- result{h.name, verdict(p.Once(t.Context(), rota.NewTarget(at.Addr(), h.check))), h.want}
			}()
		}
	}
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for left := each * len(hostile); left > 0; {
		select {
		case r := <-results:
			left--
			if r.got != r.want {
				t.Errorf("%s: got %s, want %s", r.name, r.got, r.want)
			}
		case <-tick.C:
			peak = max(peak, heap())
		}
	}
	if peak > before+most {
		t.Errorf("the heap grew by %d MiB", (peak-before)>>20)
	}
	open.Wait() // the servers notice that their connections are closed
}

// offloadCounter counts calls of offload.
type offloadCounter struct {
	loopIO
	times int
}

func (s *offloadCounter) offload(f func()) {
	s.times++
	f()
}

// Searching a large answer does not block the event loop, whether the body or a header field is large.
func TestLargeResponsesAreOffloaded(t *testing.T) {
	large := strings.Repeat("x", maxInlineBytes+1)
	for name, c := range map[string]struct {
		answer httpResponse
		times  int
	}{
		"small":  {httpResponse{status: 200, header: http.Header{"X-Word": {"x"}}, body: []byte("x")}, 0},
		"body":   {httpResponse{status: 200, header: http.Header{"X-Word": {"x"}}, body: []byte(large)}, 1},
		"header": {httpResponse{status: 200, header: http.Header{"X-Word": {"y", large}}, body: []byte("x")}, 1},
		"other":  {httpResponse{status: 200, header: http.Header{"X-Word": {"x"}, "X-Other": {large}}, body: []byte("x")}, 0},
	} {
		plan := newCheckPlan(rota.Check{Kind: rota.KindHTTP, Port: 80, Body: "x$", ExpectHeader: []rota.Header{{Name: "X-Word", Value: "^x+$"}}})
		s := &offloadCounter{}
		r := &run{p: New(Options{}), plan: plan, parent: t.Context(), trace: &Trace{}, loop: s}
		if f, _ := r.handleResponse(t.Context(), httpRequest{}, c.answer); f.status != rota.Up || s.times != c.times {
			t.Errorf("%s: %+v, left the loop %d times, want %d", name, f, s.times, c.times)
		}
	}
}

// TestHTTP has servers that send slowly or without end, and other wrong answers.
func TestHTTP(t *testing.T) {
	t.Parallel()
	bothWays(t, testHTTP)
}

func testHTTP(t *testing.T) {
	const ok = "HTTP/1.1 200 OK\r\nX-Node: web1\r\nContent-Length: 11\r\n\r\nstatus: up\n"
	var zipped bytes.Buffer
	z := gzip.NewWriter(&zipped)
	_, _ = z.Write(bytes.Repeat([]byte("status: up\n"), 1<<20))
	_ = z.Close()
	late := func(phase string) string { return "down timeout: " + phase + ": not done within 1s" }
	const wrongChunk = "down protocol: body: chunked body: a chunk has another size than it says, or does not say one"
	for _, c := range []struct {
		name   string
		server func(net.Conn)
		check  rota.Check
		want   string
	}{
		{"ok", answers(ok), rota.Check{}, "up ok: status 200"},
		{"500", answers("HTTP/1.1 500 no\r\n\r\n"), rota.Check{}, "down status: status 500, want 200-399"},
		{"status set", answers("HTTP/1.1 204 none\r\n\r\n"), rota.Check{Status: []rota.StatusRange{{From: 200, To: 200}, {From: 301, To: 302}}}, "down status: status 204, want 200, 301-302"},
		{"redirect not followed", answers("HTTP/1.1 302 x\r\nLocation: http://192.0.2.1/\r\n\r\n"), rota.Check{}, "up ok: status 302"},
		{"body", answers(ok), rota.Check{Body: "status: (up|fine)"}, "up ok: status 200"},
		{"wrong body", answers(ok), rota.Check{Body: "^down"}, `down body: body does not match "^down"`},
		{"header", answers(ok), rota.Check{ExpectHeader: []rota.Header{{Name: "x-node", Value: "^web"}, {Name: "X-Node"}}}, "up ok: status 200"},
		{"no header", answers(ok), rota.Check{ExpectHeader: []rota.Header{{Name: "X-Pool"}}}, "down header: status 200 without header X-Pool"},
		{"wrong header", answers(ok), rota.Check{ExpectHeader: []rota.Header{{Name: "X-Node", Value: "^db"}}}, `down header: header X-Node does not match "^db"`},
		{"excluded text", answers(ok), rota.Check{BodyNot: "(?i)STATUS: (up|down)"}, `down body: body has "status: up", which body_not excludes`},
		{"without the excluded text", answers(ok), rota.Check{Body: "up", BodyNot: "status: down"}, "up ok: status 200"},
		{"excluded text for HEAD", silent, rota.Check{Method: "HEAD", BodyNot: "a"}, "unknown : the check cannot run: an answer to HEAD has no body that body_not could hold for"},
		{"head", answers("HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\n"), rota.Check{Method: "HEAD"}, "up ok: status 200"},
		{"continue first", answers("HTTP/1.1 100 Continue\r\n\r\n" + ok), rota.Check{}, "up ok: status 200"},
		{"chunked", answers("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n"), rota.Check{Body: "^abc$"}, "up ok: status 200"},
		{"http 1.0 to the end", answers("HTTP/1.0 200 OK\r\n\r\nabc"), rota.Check{Body: "^abc$"}, "up ok: status 200"},
		{"gzip without being asked", answers("HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\n\r\n" + zipped.String()), rota.Check{Body: "status: up"}, "up ok: status 200"},
		{"gzip with another text", answers("HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\n\r\n" + zipped.String()), rota.Check{Body: "status: ok"}, `down body: body does not match "status: ok"; rota searched only the first 65536 bytes of the body; raise max_body to search more`},
		{"gzip that is none", answers("HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\n\r\nstatus: up"), rota.Check{Body: "status: up"}, "up ok: status 200"},
		{"body limit", answers("HTTP/1.1 200 OK\r\n\r\n" + strings.Repeat("x", 100) + "up"), rota.Check{Body: "up", MaxBody: 100}, `down body: body does not match "up"; rota searched only the first 100 bytes of the body; raise max_body to search more`},
		{"infinite body", flood("HTTP/1.1 200 OK\r\n\r\n", "x"), rota.Check{}, "up ok: status 200"},
		{"infinite chunks", flood("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", "1\r\nx\r\n"), rota.Check{}, "up ok: status 200"},
		{"infinite header", flood("HTTP/1.1 200 OK\r\n", "X: y\r\n"), rota.Check{}, "down protocol: answer: head larger than 64 KiB"},
		{"infinite header line", flood("HTTP/1.1 200 OK\r\nX: ", "y"), rota.Check{}, "down protocol: answer: head larger than 64 KiB"},
		{"infinite status", flood("HTTP/1.1 200 ", "y"), rota.Check{}, "down protocol: answer: head larger than 64 KiB"},
		{"1xx flood", flood("", "HTTP/1.1 103 Early Hints\r\n\r\n"), rota.Check{}, "down protocol: answer: more than 8 informational answers"},
		{"lying length", answers("HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\nabc"), rota.Check{}, "down protocol: body: the target closed before its end"},
		{"two lengths", answers("HTTP/1.1 200 OK\r\nContent-Length: 3\r\nContent-Length: 4\r\n\r\nabc"), rota.Check{}, `down protocol: answer: Content-Length is "3, 4"`},
		{"cut off", answers("HTTP/1.1 200 OK\r\nX: "), rota.Check{}, "down protocol: answer: cut off in the head"},
		{"no empty line", answers("HTTP/1.1 200 OK\r\nX: a\r\n"), rota.Check{ExpectHeader: []rota.Header{{Name: "X", Value: "^a$"}}}, "up ok: status 200"},
		{"not http", answers("SSH-2.0-OpenSSH_9.2\r\n\r\n"), rota.Check{}, `down protocol: answer: not HTTP: "SSH-2.0-OpenSSH_9.2"`},
		{"http/2", answers("HTTP/2.0 200 OK\r\n\r\n"), rota.Check{}, "up ok: status 200"},
		{"closes", func(c net.Conn) { readHead(c) }, rota.Check{}, "down reset: closed by the target before an answer"},
		{"resets", reset, rota.Check{}, "down reset: answer: reset by the target"},
		{"half close", func(c net.Conn) { _ = c.(*net.TCPConn).CloseWrite(); silent(c) }, rota.Check{}, "down reset: closed by the target before an answer"},
		{"never answers", silent, rota.Check{Timing: rota.Timing{Timeout: hasty}}, late("answer")},
		{"drips status", drip("HTTP/1.1 2", "0"), rota.Check{Timing: rota.Timing{Timeout: hasty}}, late("answer")},
		{"drips header", drip("HTTP/1.1 200 OK\r\n", "X: y\r\n"), rota.Check{Timing: rota.Timing{Timeout: hasty}}, late("answer")},
		{"drips body", drip("HTTP/1.1 200 OK\r\n\r\n", "x"), rota.Check{Timing: rota.Timing{Timeout: hasty}}, late("body")},
		{"gzip that is not declared", answers("HTTP/1.1 200 OK\r\n\r\n" + zipped.String()), rota.Check{Body: "status: up"}, `down body: body does not match "status: up"; rota could not search the body, which is compressed (gzip); check a page that is sent uncompressed`},
		{"a head in the body", answers("HTTP/1.1 500 no\r\nContent-Length: 38\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"), rota.Check{}, "down status: status 500, want 200-399"},
		{"a second answer", answers("HTTP/1.1 500 no\r\nContent-Length: 0\r\n\r\nHTTP/1.1 200 OK\r\nRota-Drain: 1\r\n\r\n"), rota.Check{}, "down status: status 500, want 200-399"},
		{"length and chunks", answers("HTTP/1.1 200 OK\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nabcd\r\n0\r\n\r\n"), rota.Check{Body: "^abcd$"}, "up ok: status 200"},
		{"equal lengths", answers("HTTP/1.1 200 OK\r\nContent-Length: 3\r\nContent-Length: 3\r\n\r\nabc"), rota.Check{Body: "^abc$"}, "up ok: status 200"},
		{"equal lengths in one field", answers("HTTP/1.1 200 OK\r\ncontent-length: 3 ,3,  3\r\n\r\nabc"), rota.Check{Body: "^abc$"}, "up ok: status 200"},
		{"a list in the body", answers("HTTP/1.1 200 OK\r\nContent-Length: 22\r\nPragma: x\r\n\r\n\r\nContent-Length: 3, 3"), rota.Check{Body: "3, 3$"}, "up ok: status 200"},
		{"other lengths in one field", answers("HTTP/1.1 200 OK\r\nContent-Length: 3, 4\r\n\r\nabc"), rota.Check{}, `down protocol: answer: Content-Length is "3, 4"`},
		{"length -1", answers("HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n"), rota.Check{}, `down protocol: answer: Content-Length is "-1"`},
		{"length +3", answers("HTTP/1.1 200 OK\r\nContent-Length: +3\r\n\r\nabc"), rota.Check{Body: "^abc$"}, "up ok: status 200"},
		{"length too large", answers("HTTP/1.1 200 OK\r\nContent-Length: 99999999999999999999\r\n\r\n"), rota.Check{}, `down protocol: answer: Content-Length is "99999999999999999999"`},
		{"chunked twice", answers("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n"), rota.Check{Body: "^abc$"}, "up ok: status 200"},
		{"chunked, identity", answers("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked, identity\r\n\r\n0\r\n\r\n"), rota.Check{Body: "^$"}, "up ok: status 200"},
		{"gzip as transfer", answers("HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n"), rota.Check{}, `down protocol: answer: unknown transfer coding "gzip"`},
		{"space before colon", answers("HTTP/1.1 200 OK\r\nTransfer-Encoding : chunked\r\n\r\n0\r\n\r\n"), rota.Check{Body: "^$"}, "up ok: status 200"},
		{"folded", answers("HTTP/1.1 200 OK\r\nX: a\r\n Rota-Drain: 1\r\n\r\n"), rota.Check{}, "up ok: status 200"},
		{"folded first", answers("HTTP/1.1 200 OK\r\n Rota-Drain: 1\r\n\r\n"), rota.Check{}, "up ok: status 200"},
		{"bare CR", answers("HTTP/1.1 200 OK\r\nX: a\rRota-Drain: 1\r\n\r\n"), rota.Check{}, "up ok: status 200"},
		{"NUL in a field", answers("HTTP/1.1 200 OK\r\nX: a\x00b\r\n\r\n"), rota.Check{}, `down protocol: answer: header line with a NUL byte: "X: a\x00b"`},
		{"a line that is no field", answers("HTTP/1.1 200 OK\r\nnonsense\r\n: empty\r\nX-Node: a\r\n\r\nok"), rota.Check{Body: "^ok$", ExpectHeader: []rota.Header{{Name: "X-Node"}}}, "up ok: status 200"},
		{"other letters", answers("HTTP/1.1 200 D\xe9j\xe0\r\nS\xe9rver: \xfc\x01\r\nContent-Length: 2\r\n\r\nok"), rota.Check{Body: "^ok$"}, "up ok: status 200"},
		{"folded value", answers("HTTP/1.1 200 OK\r\nX-Node: a\r\n\tb\r\n  c\r\n\r\n"), rota.Check{ExpectHeader: []rota.Header{{Name: "X-Node", Value: "^a b c$"}}}, "up ok: status 200"},
		{"Connection: close", answers("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"), rota.Check{ExpectHeader: []rota.Header{{Name: "connection", Value: "close"}}}, "up ok: status 200"},
		{"list after a long field", answers("HTTP/1.1 200 OK\r\nX: " + strings.Repeat("x", 9000) + "\r\nContent-Length: 3, 3\r\n\r\nabc"), rota.Check{Body: "^abc$"}, "up ok: status 200"},
		{"chunks with LF, blanks, extensions and trailers", answers("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: Content-Length\r\n\r\n2 ; a=\"b\"\r\nab\r\n1\nc\n0\r\nContent-Length: 3\r\nnonsense\r\n\r\n"), rota.Check{Body: "^abc$"}, "up ok: status 200"},
		{"LF alone", answers("HTTP/1.1 200 OK\nX-Node: a\n\nok"), rota.Check{Body: "^ok$"}, "up ok: status 200"},
		{"chunk of 0x3", answers("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0x3\r\nabc\r\n0\r\n\r\n"), rota.Check{}, wrongChunk},
		{"chunk of -1", answers("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n-1\r\nabc\r\n0\r\n\r\n"), rota.Check{}, wrongChunk},
		{"chunk too large", answers("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nfffffffffffffffff\r\nabc\r\n0\r\n\r\n"), rota.Check{}, wrongChunk},
		{"chunk that lies", answers("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nabc\r\n0\r\n\r\n"), rota.Check{}, wrongChunk},
		{"chunks without end", answers("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n"), rota.Check{}, "down protocol: body: the target closed before its end"},
		{"infinite chunk extension", flood("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3;", "x"), rota.Check{}, "down protocol: body: chunked body: too much beside the data"},
		{"chunk extensions", flood("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", "1;"+strings.Repeat("x", 1000)+"\r\nx\r\n"), rota.Check{}, "down protocol: body: chunked body: too much beside the data"},
		{"infinite trailer", flood("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n", "X: y\r\n"), rota.Check{}, "down protocol: body: chunked body: too much beside the data"},
		{"HTTP/0.9", answers("<html>up</html>\n"), rota.Check{}, `down protocol: answer: not HTTP: "<html>up</html>"`},
		{"HTTP/3", answers("HTTP/3.0 200 OK\r\n\r\n"), rota.Check{}, "up ok: status 200"},
		{"lower case", answers("http/1.1 200 OK\r\n\r\n"), rota.Check{}, "up ok: status 200"},
		{"ICY", answers("ICY 200 OK\r\n\r\n"), rota.Check{}, `down protocol: answer: not HTTP: "ICY 200 OK"`},
		{"status of two digits", answers("HTTP/1.1 20 OK\r\n\r\n"), rota.Check{}, `down protocol: answer: "20" is no HTTP status`},
		{"status of four digits", answers("HTTP/1.1 2000 OK\r\n\r\n"), rota.Check{}, `down protocol: answer: "2000" is no HTTP status`},
		{"status -20", answers("HTTP/1.1 -20 OK\r\n\r\n"), rota.Check{}, `down protocol: answer: "-20" is no HTTP status`},
		{"switching protocols", answers("HTTP/1.1 101 Switching Protocols\r\nUpgrade: h2c\r\n\r\n"), rota.Check{}, "down status: status 101, want 200-399"},
		{"bad pattern", silent, rota.Check{Body: "("}, "unknown : the check cannot run: body: error parsing regexp: missing closing ): `(`"},
		{"bad header", silent, rota.Check{Header: []rota.Header{{Name: "X", Value: "a\r\nEvil: b"}}}, `unknown : the check cannot run: header "X" is not a valid header field`},
		{"bad path", silent, rota.Check{Path: "/ HTTP/1.1\r\nX: y"}, `unknown : the check cannot run: path "/ HTTP/1.1\r\nX: y" has a space or control character; escape it as %20`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.check.Kind = rota.KindHTTP
			tr := expect(t, Options{}, serve(t, c.server), c.check, c.want)
			if limit := max(c.check.MaxBody, rota.DefaultMaxBody); tr.ReceivedSize > limit {
				t.Errorf("%d bytes of the body were kept", tr.ReceivedSize)
			}
		})
	}
}

func TestHTTPRequest(t *testing.T) { bothWays(t, testHTTPRequest) }

func testHTTPRequest(t *testing.T) {
	heads := make(chan string, 1)
	at := serve(t, func(c net.Conn) {
		heads <- readHead(c)
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nSet-Cookie: sid=s3cret\r\nX-Bad: \u009b31mred\r\n\r\n")
	})
	t.Setenv("HTTP_PROXY", "http://127.0.0.1:1") // would be refused
	t.Setenv("http_proxy", "http://127.0.0.1:1")
	tr := expect(t, Options{UserAgent: "rota/test"}, at, rota.Check{
		Kind: rota.KindHTTP, Method: "POST", Host: "www.example.org", Path: "/health?deep=1",
		Header: []rota.Header{{Name: "Authorization", Value: "Bearer s3cret"}, {Name: "accept", Value: "text/plain"}},
	}, "up ok: status 200")
	want := "POST /health?deep=1 HTTP/1.1\r\nHost: www.example.org\r\nUser-Agent: rota/test\r\nAccept-Encoding: identity\r\n" +
		"Authorization: Bearer s3cret\r\naccept: text/plain\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
	if got := <-heads; got != want {
		t.Errorf("request is\n%s\nwant\n%s", got, want)
	}
	if strings.Contains(tr.Sent+tr.Received, "s3cret") || strings.Contains(tr.Received, "\u009b") {
		t.Errorf("trace shows a secret or a control character: %q %q", tr.Sent, tr.Received)
	}
	var names []string
	for _, s := range tr.Steps {
		names = append(names, s.Name)
	}
	if got := strings.Join(names, " "); got != "connect request first byte body" {
		t.Errorf("steps: %s", got)
	}
	expect(t, Options{}, at, rota.Check{Kind: rota.KindHTTP}, "up ok: status 200")
	if got := <-heads; !strings.Contains(got, fmt.Sprintf("\r\nHost: %v\r\n", at)) {
		t.Errorf("without a name, the request is %q", got)
	}
}

// No probe may follow a redirect to another port or address. A second server there counts requests.
func TestHTTPRedirects(t *testing.T) { bothWays(t, testHTTPRedirects) }

func testHTTPRedirects(t *testing.T) {
	var canary atomic.Int32
	hit := func(c net.Conn) { canary.Add(1); answers("HTTP/1.1 200 OK\r\n\r\n")(c) }
	other := serve(t, hit)
	far := serveOn(t, "127.0.0.8:0", hit) // On 127.0.0.9, it could get the port that the test needs there.
	var location atomic.Value
	at := serve(t, func(c net.Conn) {
		head := readHead(c)
		switch {
		case strings.HasPrefix(head, "GET /end"):
			_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
		case strings.HasPrefix(head, "GET /loop"):
			_, _ = io.WriteString(c, "HTTP/1.1 302 x\r\nLocation: /loop\r\n\r\n")
		default:
			_, _ = fmt.Fprintf(c, "HTTP/1.1 302 x\r\nLocation: %s\r\n\r\n", location.Load())
		}
	})
	// The same port on other addresses.
	serveOn(t, fmt.Sprintf("127.0.0.9:%d", at.Port()), hit)
	serveOn(t, fmt.Sprintf("[::1]:%d", at.Port()), hit)
	check := rota.Check{Kind: rota.KindHTTP, Follow: true}
	for to, want := range map[string]string{
		fmt.Sprintf("http://[::1]:%d/admin", at.Port()):            fmt.Sprintf("down redirect: redirect off the endpoint (host): http://[::1]:%d/admin", at.Port()),
		fmt.Sprintf("http://localhost:%d/", at.Port()):             fmt.Sprintf("down redirect: redirect off the endpoint (host): http://localhost:%d/", at.Port()),
		fmt.Sprintf("http://%v@127.0.0.9:%d/", at, at.Port()):      fmt.Sprintf("down redirect: redirect off the endpoint (host): http://127.0.0.1:xxxxx@127.0.0.9:%d/", at.Port()),
		fmt.Sprintf("http://127.0.0.1%%2f:%d/", at.Port()):         "down redirect: status 302 with a malformed Location",
		fmt.Sprintf("http://2130706433:%d/", at.Port()):            fmt.Sprintf("down redirect: redirect off the endpoint (host): http://2130706433:%d/", at.Port()),
		fmt.Sprintf("http://[::ffff:127.0.0.1]:%d/end", at.Port()): "up ok: status 200",
		"javascript:alert(1)":                                      "down redirect: redirect off the endpoint (scheme): javascript:alert(1)",
		"/end":                                                     "up ok: status 200",
		"end?x=1#y":                                                "up ok: status 200",
		"//" + at.String() + "/end":                                "up ok: status 200",
		"http://" + at.String() + "/end":                           "up ok: status 200",
		"http://a:b@" + at.String() + "/end":                       "up ok: status 200",
		"/loop":                                                    "down redirect: more than 10 redirects",
		"http://" + other.String() + "/":                           "down redirect: redirect off the endpoint (port): http://" + other.String() + "/",
		"http://" + far.String() + "/":                             "down redirect: redirect off the endpoint (port): http://" + far.String() + "/",
		"https://" + other.String() + "/":                          "down redirect: redirect off the endpoint (port): https://" + other.String() + "/",
		"http://127.0.0.9/latest":                                  "down redirect: redirect off the endpoint (port): http://127.0.0.9/latest",
		"http://u:pw@[::1]:22/":                                    "down redirect: redirect off the endpoint (port): http://u:xxxxx@[::1]:22/",
		"file:///etc/passwd":                                       "down redirect: redirect off the endpoint (scheme): file:///etc/passwd",
		"gopher://127.0.0.1/":                                      "down redirect: redirect off the endpoint (scheme): gopher://127.0.0.1/",
		"http:opaque":                                              "down redirect: redirect off the endpoint (port): http:opaque",
		"http://[::1":                                              "down redirect: status 302 with a malformed Location",
		fmt.Sprintf("http://127.0.0.9:%d/", at.Port()):             fmt.Sprintf("down redirect: redirect off the endpoint (host): http://127.0.0.9:%d/", at.Port()),
	} {
		location.Store(to)
		expect(t, Options{}, at, check, want)
	}
	if n := canary.Load(); n != 0 {
		t.Errorf("the canary was hit %d times", n)
	}
}

func FuzzAnswer(f *testing.F) {
	f.Add([]byte("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"), "GET")
	f.Add([]byte("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\nX: y\r\n\r\n"), "GET")
	f.Add([]byte("HTTP/1.0 302 x\r\nLocation: //[::1]:1/\r\n\r\n"), "HEAD")
	f.Add([]byte("HTTP/1.1 200 OK\r\nRota-Drain: 0\r\nX: y\r\n\r\n{\"ok\":[1]}"), "GET")
	check := rota.Check{Kind: rota.KindHTTP, Port: 80, Follow: true, Body: "ok", ExpectHeader: []rota.Header{{Name: "X"}}, JSON: []rule.JSONRule{{Pointer: "/ok/0", Want: "< 2"}}}
	r := &run{plan: newCheckPlan(check), addr: netip.MustParseAddr("192.0.2.1")}
	f.Fuzz(func(t *testing.T, b []byte, method string) {
		a := readResponse(bytes.NewReader(b), method, 100, new(responseBuffer), func() {})
		if len(a.body) > 100 || len(a.head) > maxHead {
			t.Errorf("%d bytes of body and %d of head", len(a.body), len(a.head))
		}
		if a.err != nil {
			return
		}
		if v, leaves := r.plan.announcesDrain(a); leaves && (v.status != rota.Draining || len(v.reason) > text.MaxReason) {
			t.Errorf("leaves %+v", v)
		}
		if v := r.plan.matchExpectations(a); v.status == rota.Unknown || len(v.reason) > text.MaxReason {
			t.Errorf("judged %+v", v)
		}
		if _, next := r.plan.redirect(r.addr, httpRequest{method: "GET", host: "192.0.2.1", path: "/"}, a); next != nil {
			if strings.ContainsAny(next.path+next.host, "\r\n") {
				t.Errorf("a redirect smuggles a line: %+v", next)
			}
		}
	})
}

// FuzzSimpleAnswer compares parseSimpleHead with readHTTPHead.
func FuzzSimpleAnswer(f *testing.F) {
	f.Add([]byte("HTTP/1.1 200 OK\r\nServer: x\r\nContent-Length: 2\r\n\r\nok"), "server")
	f.Add([]byte("HTTP/1.1 503\r\ncontent-length:2 \r\nrota-drain: 1\r\nRota-Drain:\t2\r\nconnection: Close\r\n\r\nokay"), "Rota-Drain")
	f.Add([]byte("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nokay"), "X")
	f.Add([]byte("HTTP/1.1 200 OK\r\nPragma: no-cache\r\nContent-Length: 0\r\n\r\n"), "Cache-Control")
	f.Add([]byte("HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\nokay"), "X")
	f.Add([]byte("HTTP/1.1 200 OK\r\nX: a\r\n b\r\nContent-Length: 2\r\n\r\nok"), "X")
	f.Add([]byte("HTTP/1.1 200 OK\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n"), "X")
	f.Add([]byte("HTTP/1.1 204 No Content\r\nContent-Length: 2\r\n\r\nok"), "X")
	f.Add([]byte("HTTP/1.1 200 OK\r\nConnection: keep-alive\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok"), "connection")
	f.Add([]byte("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok"), "connection")
	f.Fuzz(func(t *testing.T, b []byte, name string) {
		const limit = 100
		got, rest := readSimpleResponse(bytes.NewReader(b), "GET", limit, new(responseBuffer), func() {})
		if rest != nil {
			if all, err := io.ReadAll(rest); err != nil || !bytes.Equal(all, b) {
				t.Errorf("what came is lost: %q of %q, %v", all, b, err)
			}
			return
		}
		want, in := readResponseHead(bytes.NewReader(b), "GET", func() {})
		if len(b) == 0 && got.err == want.err {
			return
		}
		if want.err != nil {
			t.Fatalf("readHTTPHead refuses it: %v", want.err)
		}
		body, err := io.ReadAll(io.LimitReader(in, limit))
		whole := err == nil && in.keepAlive && in.buffered.Buffered() == 0
		if got.status != want.status || !bytes.Equal(got.body, body) || got.reusable != whole || err != nil {
			t.Errorf("status %d, body %q, whole %v; want %d, %q, %v, %v", got.status, got.body, got.reusable, want.status, body, whole, err)
		}
		if !isToken(name) {
			return
		}
		for n := range want.header {
			if !slices.Equal(got.values(n), want.header.Values(n)) {
				t.Errorf("field %s: %q, want %q", n, got.values(n), want.header.Values(n))
			}
		}
		if got, want := got.values(name), want.header.Values(name); !slices.Equal(got, want) {
			t.Errorf("field %s: %q, want %q", name, got, want)
		}
	})
}

func TestWebSocketUpgrade(t *testing.T) {
	at := serve(t, func(c net.Conn) {
		r, err := http.ReadRequest(bufio.NewReader(c))
		if err != nil {
			return
		}
		key, _ := base64.StdEncoding.DecodeString(r.Header.Get("Sec-WebSocket-Key"))
		if fmt.Sprint(r.Header["Connection"], r.Header["Upgrade"], r.Header["Sec-Websocket-Version"], len(key)) == "[Upgrade] [websocket] [13] 16" {
			_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
			silent(c)
		}
	})
	check := rota.Check{Kind: rota.KindHTTP, Upgrade: true, Header: []rota.Header{{Name: "Connection", Value: "Upgrade"}, {Name: "Upgrade", Value: "websocket"}}}
	check.FillDefaults(false)
	bothWays(t, func(t *testing.T) { expect(t, Options{}, at, check, "up ok: status 101") })
}
