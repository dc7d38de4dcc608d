package probe

import (
	"bytes"
	"compress/gzip"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// askEachParser probes a handler over HTTP/1.1 and over HTTP/2, on goroutines and in the event loop.
func askEachParser(t *testing.T, check rota.Check, h http.HandlerFunc, judge func(*testing.T, readiness.Probe)) {
	at := web(t, nil, true, h)
	check.Kind = rota.KindHTTP
	o := Options{Secret: func(rota.SecretSource) ([]byte, error) { return []byte("/private/health"), nil }}
	bothWays(t, func(t *testing.T) {
		for _, check.HTTP2 = range []bool{false, true} {
			trace := ask(t, o, at, check)
			judge(t, trace.Evidence())
		}
	})
}

func TestEvidenceHasTheUnwantedStatus(t *testing.T) {
	for status, want := range map[int]int{http.StatusOK: 0, http.StatusNotFound: 404, http.StatusBadGateway: 502} {
		answer := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
		askEachParser(t, rota.Check{}, answer, func(t *testing.T, got readiness.Probe) {
			if got.HTTPStatus != want {
				t.Errorf("after status %d, the evidence is %+v", status, got)
			}
		})
	}
}

func TestAcceptedRedirect(t *testing.T) {
	const host = "example.org"
	token := []rota.Header{{Name: "X-Token", Value: "letmeinplease"}}
	for _, c := range []struct {
		name, location string
		check          rota.Check
		want           string
	}{
		{"absolute", "https://www.example.org", rota.Check{}, "https://www.example.org/"},
		{"path", "/login", rota.Check{}, "http://example.org/login"},
		{"relative", "../login", rota.Check{Path: "/a/b/c?x=1"}, "http://example.org/a/login"},
		{"only a query", "?x=2", rota.Check{Path: "/a?x=1"}, "http://example.org/a"},
		{"without a scheme", "//sso.example.net:8443/in", rota.Check{}, "http://sso.example.net:8443/in"},
		{"Host as a header", "/login", rota.Check{Header: []rota.Header{{Name: "Host", Value: "b.example"}}}, "http://b.example/login"},
		{"user, query and fragment", "https://me:pw@sso.example.net/in?state=1#top", rota.Check{}, "https://sso.example.net/in"},
		{"session in the path", "/in;token=abc", rota.Check{}, "http://example.org/in;token=***"},
		{"secret of the check", "/for/letmeinplease/x", rota.Check{Header: token}, "http://example.org/for/***/x"},
		{"beside a secret path", "login", rota.Check{PathFrom: "file:/path"}, "http://example.org/***/login"},
		{"long", "/" + strings.Repeat("a/", 900), rota.Check{}, "http://example.org" + strings.Repeat("/a", maxShownPath/2)},
		{"followed", "/page", rota.Check{Follow: true}, ""},
		{"followed to a login", "/oauth2/page", rota.Check{Follow: true}, "http://example.org/oauth2/page"},
		{"not accepted", "/login", rota.Check{Status: []rota.StatusRange{{From: 200, To: 200}}}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.check.Host = host
			// With a long body, the fast parser leaves the response to the other one.
			for _, body := range []string{"", strings.Repeat("x", 10_000)} {
				askEachParser(t, c.check, func(w http.ResponseWriter, r *http.Request) {
					if !strings.HasSuffix(r.URL.Path, "/page") {
						w.Header().Set("Location", c.location)
						w.WriteHeader(http.StatusFound)
					}
					_, _ = io.WriteString(w, body)
				}, func(t *testing.T, got readiness.Probe) {
					if got.Redirect != c.want || got.Unexamined != "" {
						t.Errorf("%+v, want the redirect %q", got, c.want)
					}
				})
			}
		})
	}
}

func gzipped(text string) string {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	_, _ = io.WriteString(z, text)
	_ = z.Close()
	return b.String()
}

// In all cases the check passes, as it always has. It says why that may be wrong.
func TestUnexaminedBody(t *testing.T) {
	const limit = 200
	const cut = "body_not searched only the first 200 bytes of the body; raise max_body to search more"
	fill := func(n int) string { return strings.Repeat("x", n) }
	damaged := gzipped("fine")
	damaged = damaged[:len(damaged)-8] + "12345678"
	for _, c := range []struct {
		name, body, coding, location string
		chunked                      bool
		want                         string
	}{
		{name: "short", body: "fine"},
		{name: "identity", body: "fine", coding: "identity"},
		{name: "exactly max_body", body: fill(limit)},
		{name: "beyond max_body", body: fill(limit) + "error", want: cut},
		{name: "beyond max_body, in chunks", body: fill(limit) + "error", chunked: true, want: cut},
		{name: "gzip", body: gzipped(fill(limit)), coding: "gzip"},
		{name: "gzip that unpacks to more", body: gzipped(fill(limit) + "error"), coding: "gzip", want: cut},
		{name: "damaged gzip", body: damaged, coding: "gzip", want: "the rest of the gzip data is damaged"},
		{name: "gzip that is not declared", body: gzipped(fill(limit)), want: "compressed (gzip)"},
		{name: "brotli", body: "\x1b\x03", coding: "br", want: "body_not could not search the body, which is compressed (br)"},
		{name: "UTF-16", body: "\xff\xfeo\x00k\x00"},
		{name: "redirect", location: "/login", want: "body_not searched only the redirect"},
		{name: "malformed redirect", location: "http://[::1", want: "no usable Location"},
	} {
		t.Run(c.name, func(t *testing.T) {
			page := func(w http.ResponseWriter, _ *http.Request) {
				if c.coding != "" {
					w.Header().Set("Content-Encoding", c.coding)
				}
				if c.location != "" {
					w.Header().Set("Location", c.location)
					w.WriteHeader(http.StatusFound)
				}
				if c.chunked {
					w.(http.Flusher).Flush()
				} else {
					w.Header().Set("Content-Length", strconv.Itoa(len(c.body)))
				}
				_, _ = io.WriteString(w, c.body)
			}
			askEachParser(t, rota.Check{BodyNot: "error", MaxBody: limit}, page, func(t *testing.T, got readiness.Probe) {
				isRight := strings.Contains(got.Unexamined, c.want) && (got.Unexamined == "") == (c.want == "")
				if got.Last.Status != rota.Up || !isRight || !strings.HasSuffix(got.Last.Reason, got.Unexamined) {
					t.Errorf("%+v, want %q", got, c.want)
				}
			})
		})
	}
}

// A check without body_not has nothing to say about the rest of a long page.
func TestLongBodyWithoutBodyNot(t *testing.T) {
	at := serve(t, answers("HTTP/1.1 200 OK\r\n\r\nfine"+strings.Repeat("x", 500)))
	expect(t, Options{}, at, rota.Check{Kind: rota.KindHTTP, Body: "fine", MaxBody: 100}, "up ok: status 200")
}

func TestUnexaminedByOtherKinds(t *testing.T) {
	exporter := serve(t, answers(okHead+"node_load1 0.5\n"))
	for _, c := range []struct {
		at    netip.AddrPort
		check rota.Check
		want  string
	}{
		{exporter, exporterCheck(rules("load1", "< 5")), ""},
		{exporter, exporterCheck(rules("load1", "< 5", "no_such_metric", "> 1")), "not measured: no_such_metric"},
		{nobody(t), rota.Check{Kind: rota.KindTCP, AcceptRefused: true}, ""},
		{nobody(t), rota.Check{Kind: rota.KindTCP, AcceptRefused: true, Expect: "ok"}, "remove accept_refused"},
	} {
		trace := ask(t, Options{}, c.at, c.check)
		got := trace.Evidence()
		if got.Last.Status != rota.Up || !strings.Contains(got.Unexamined, c.want) || (got.Unexamined == "") != (c.want == "") {
			t.Errorf("%+v, want %q", got, c.want)
		}
	}
}

// The running prober follows a renewal and a redirect that ends, whether it keeps connections or not.
func TestEvidenceFollowsTheServer(t *testing.T) {
	day, ca := daysFromNow(), newAuthority(t)
	for _, reuse := range []bool{false, true} {
		var shown atomic.Pointer[tls.Certificate]
		var renewed atomic.Bool
		shown.Store(new(ca.issue(t, day(-30), day(30))))
		conf := &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return shown.Load(), nil }}
		at := web(t, conf, true, func(w http.ResponseWriter, r *http.Request) {
			if renewed.Load() {
				w.Header().Set("Connection", "close") // as a server does when it reloads
				return
			}
			http.Redirect(w, r, "https://sso.example.org/", http.StatusFound)
		})
		check := rota.Check{Kind: rota.KindHTTPS, Port: at.Port(), Reuse: reuse}
		check.Interval, check.Timeout = 20*time.Millisecond, patient
		target := rota.NewTarget(at.Addr(), check)
		p := New(Options{Roots: ca.roots})
		p.Set([]rota.Target{target})
		runProber(t, p)
		has := func(redirect string, from, to int) bool {
			got := p.Evidence(target.ID)
			want := readiness.Certificate{NotBefore: day(from), NotAfter: day(to)}
			return got.Last.Status == rota.Up && got.Redirect == redirect && got.Certificate == want
		}
		testhelp.Until(t, "three probes", func() bool { return count(p, rota.Up) >= 3 })
		if !has("https://sso.example.org/", -30, 30) {
			t.Fatalf("reuse %v: %+v", reuse, p.Evidence(target.ID))
		}
		shown.Store(new(ca.issue(t, day(-1), day(60))))
		renewed.Store(true)
		testhelp.Until(t, "the new certificate", func() bool { return has("", -1, 60) })
	}
}

// evidenceScheduler returns a scheduler that keeps hardly any traces, and whose targets each have their own host name.
func evidenceScheduler(n int) (*scheduler, []rota.Target) {
	var ts []rota.Target
	for i := range n {
		check := rota.Check{Kind: rota.KindHTTPS, Port: 443, Host: fmt.Sprintf("s%d.example.org", i)}
		ts = append(ts, rota.NewTarget(netip.MustParseAddr("192.0.2.1"), check))
	}
	s := newScheduler(New(Options{History: 2}), nil)
	s.p.Set(slices.Clone(ts))
	s.applyTargets()
	return s, ts
}

// finishProbe gives the scheduler the result of a probe.
func finishProbe(s *scheduler, id rota.TargetID, status rota.Status, seen readiness.Probe) {
	i, _ := s.list.find(id)
	e := s.list.needEntry(i)
	s.queue.remove(i)
	s.inFlight++
	e.inFlight = true
	s.handleFinished([]finishedProbe{{e, &Trace{
		Target: id, Kind: rota.KindHTTPS, Started: time.Now(), Observation: rota.Observation{Status: status, At: time.Now()},
		httpStatus: seen.HTTPStatus, redirect: seen.Redirect, unexamined: seen.Unexamined, certificate: seen.Certificate,
	}}})
}

func TestProbeReplacesOnlyWhatItHasSeen(t *testing.T) {
	day := daysFromNow()
	s, ts := evidenceScheduler(1)
	good := readiness.Certificate{NotBefore: day(-1), NotAfter: day(9)}
	expired := readiness.Certificate{NotBefore: day(-9), NotAfter: day(-1), Fault: readiness.CertificateExpired}
	endless := readiness.Certificate{NotBefore: time.Unix(0, 0).UTC(), NotAfter: day(7000 * 365)}
	first := readiness.Probe{Redirect: "https://www.s0.example.org/", Unexamined: "the rest", Certificate: good}
	refused := first
	refused.Certificate = expired
	notFound := first
	notFound.HTTPStatus = 404
	for _, c := range []struct {
		name       string
		status     rota.Status
		seen, want readiness.Probe
	}{
		{"first success", rota.Up, first, first},
		{"unwanted status", rota.Down, readiness.Probe{HTTPStatus: 404}, notFound},
		{"no connection", rota.Down, readiness.Probe{}, first},
		{"refused certificate", rota.Down, readiness.Probe{Certificate: expired}, refused},
		{"renewal", rota.Up, readiness.Probe{Certificate: good}, readiness.Probe{Certificate: good}},
		{"kept connection", rota.Up, readiness.Probe{}, readiness.Probe{Certificate: good}},
		{"only another result", rota.Down, readiness.Probe{}, readiness.Probe{Certificate: good}},
		{"certificate without an end", rota.Up, readiness.Probe{Certificate: endless}, readiness.Probe{Certificate: endless}},
	} {
		before, changes := s.p.Evidence(ts[0].ID), s.p.EvidenceChanges()
		finishProbe(s, ts[0].ID, c.status, c.seen)
		got := s.p.Evidence(ts[0].ID)
		before.Last.At, before.Last.Reason = got.Last.At, got.Last.Reason
		if isCounted := s.p.EvidenceChanges() > changes; isCounted != (got != before) {
			t.Errorf("%s: counted as a change: %t, from %+v to %+v", c.name, isCounted, before, got)
		}
		if c.want.Last = got.Last; got != c.want || got.Last.Status != c.status {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}

// Evidence outlives traces and entries, and stays with its target when other targets come and go.
func TestEvidenceOfManyTargets(t *testing.T) {
	day := daysFromNow()
	s, ts := evidenceScheduler(50)
	seenAt := func(i int) readiness.Probe {
		return readiness.Probe{
			Redirect: "https://www." + ts[i].Check.Host + "/", Unexamined: "the rest",
			Certificate: readiness.Certificate{NotBefore: day(-1), NotAfter: day(i)},
		}
	}
	for _, x := range ts {
		finishProbe(s, x.ID, rota.Up, readiness.Probe{})
	}
	if len(s.list.evidence.stored) != 0 {
		t.Error("targets without evidence need memory")
	}
	for i, x := range ts {
		finishProbe(s, x.ID, rota.Up, seenAt(i))
	}
	if size, shared := unsafe.Sizeof(storedEvidence{}), len(s.list.evidence.shared); size > 16 || shared != 1 {
		t.Errorf("%d bytes for each target and %d details, want 16 and 1", size, shared)
	}
	const replaced = 20
	for _, set := range [][]rota.Target{ts[replaced:], ts} {
		s.p.Set(slices.Clone(set))
		s.applyTargets()
		for i, x := range ts {
			got, want := s.p.Evidence(x.ID), readiness.Probe{}
			if i >= replaced {
				want = seenAt(i)
				want.Last = got.Last
			}
			if got != want {
				t.Fatalf("target %d has %+v, want %+v", i, got, want)
			}
		}
	}
	if last, _ := s.p.LastProbes(ts[replaced].ID); len(last.Traces) > 0 || last.Streak.Last.Reason != "the rest" {
		t.Errorf("without a trace, the last probe is %+v", last)
	}
}

// BenchmarkEvidence measures what the evidence adds to each probe, and what it takes to read it.
func BenchmarkEvidence(b *testing.B) {
	day := daysFromNow()
	s, ts := evidenceScheduler(20_000)
	seen := readiness.Probe{Certificate: readiness.Certificate{NotBefore: day(-1), NotAfter: day(9)}}
	for _, x := range ts {
		finishProbe(s, x.ID, rota.Up, seen)
	}
	b.Run("read", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			s.p.Evidence(ts[i%len(ts)].ID)
		}
	})
	b.Run("store", func(b *testing.B) {
		e, trace := s.list.needEntry(0), &Trace{Observation: rota.Observation{Status: rota.Up}, certificate: seen.Certificate}
		for b.Loop() {
			s.list.evidence.observe(e, trace, len(ts))
		}
	})
	b.Run("redirect", func(b *testing.B) {
		r := &run{p: s.p, plan: s.list.plan(0)}
		for b.Loop() {
			r.shownRedirect(httpRequest{path: "/"}, "https://www.example.org/")
		}
	})
}
