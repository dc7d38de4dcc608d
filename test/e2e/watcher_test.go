//go:build linux

package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// longSilence is how long a running server may give no answer. It is long because the machine may be busy. It detects servers that wait for
// others before they answer.
const longSilence = 10 * time.Second

// A watcher asks often around a restart, a change of the answer or a change of what the test expects, because a wrong
// answer may last only for a moment then. At other times that pace would cost more processor time than the nodes need.
const (
	alertPause = 5 * time.Millisecond
	calmPause  = 40 * time.Millisecond
	alertTime  = 250 * time.Millisecond // how long after such an event the watcher asks often
)

// manyRepeats is how many repeated queries can make a server limit its rate. A server that was stopped with SIGSTOP gets them all at once, and by default gives one
// network 1,000 equal answers a second.
const manyRepeats = 400

// watcher is a client that sends queries to a name server all the time and records wrong answers.
type watcher struct {
	server, name string
	allowed      []string
	timeout      time.Duration // of one query
	lastID       uint16        // of a query; only exchange uses it
	repeats      int           // of all queries; only exchange uses it
	serial       uint32        // of the newest SOA record; only checkSerial uses it

	stop chan struct{}
	done chan struct{}

	mu      sync.Mutex // guards what follows
	asked   int        // number of answers
	wrong   []string
	banned  string
	only    []string      // the only right answer; nil: every allowed one
	answers []seenAnswer  // without repetitions
	excused bool          // the server is dead or stopped on purpose
	silence time.Duration // the longest value of unanswered

	unanswered time.Duration // how long the watcher has asked in vain since the newest answer
	alerted    time.Time     // of the last event that makes the watcher ask often
}

// seenAnswer is an answer and when it was first seen.
type seenAnswer struct {
	at        time.Time
	addresses []string
}

// watch asks server for the addresses of name until the test ends. Every address that is not allowed is an error. No answer is not, because
// the server may be down.
func watch(t testing.TB, server, name string, allowed ...string) *watcher {
	w := watchFrom(t, nil, server, name, allowed...)
	w.excuse(true)
	return w
}

// watchFrom is watch from a simulated machine. Here no answer is an error too, unless the server is excused.
func watchFrom(t testing.TB, p *machine, server, name string, allowed ...string) *watcher {
	t.Helper()
	w := &watcher{server: server, name: name, allowed: allowed, timeout: 500 * time.Millisecond, stop: make(chan struct{}), done: make(chan struct{})}
	var c net.Conn
	var err error
	if p == nil {
		c, err = net.Dial("udp", server)
	} else {
		c, err = p.dial("udp", server)
	}
	if err != nil {
		t.Fatal(err)
	}
	go w.run(&dns.Conn{Conn: c})
	t.Cleanup(func() { w.clean(t) })
	return w
}

func (w *watcher) run(c *dns.Conn) {
	defer close(w.done)
	defer c.Close()
	pace := time.NewTimer(0)
	defer pace.Stop()
	for {
		select {
		case <-w.stop:
			return
		case <-pace.C:
		}
		if w.checkAddresses(c) {
			w.checkSerial(c)
		}
		pace.Reset(w.pause())
	}
}

func (w *watcher) pause() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.alerted) < alertTime {
		return alertPause
	}
	return calmPause
}

// checkSerial asks for the SOA record once, and notes a serial that went back.
func (w *watcher) checkSerial(c *dns.Conn) {
	in, err := w.exchange(c, dns.TypeSOA)
	if err != nil {
		return
	}
	for _, rr := range slices.Concat(in.Answer, in.Ns) {
		if soa, ok := rr.(*dns.SOA); ok {
			if w.serial != 0 && int32(soa.Serial-w.serial) < 0 {
				w.note(fmt.Sprintf("the serial went back from %d to %d", w.serial, soa.Serial))
			}
			w.serial = soa.Serial
		}
	}
}

// checkAddresses asks for the addresses once and judges the answer. It reports whether there was one.
func (w *watcher) checkAddresses(c *dns.Conn) bool {
	w.mu.Lock()
	banned, only := w.banned, w.only
	w.mu.Unlock()
	begun := time.Now()
	in, err := w.exchange(c, dns.TypeA)
	if err != nil {
		w.silent(time.Since(begun))
		return false
	}
	w.judge(in, banned, only)
	return true
}

// exchange sends a query again and again until it gets an answer or the timeout ends. A query is often lost when the server is killed, and a watcher that only waited would miss the
// first answers after the restart. All copies have the same id, so a slow answer counts too.
func (w *watcher) exchange(c *dns.Conn, qtype uint16) (*dns.Msg, error) {
	client, query := &dns.Client{Timeout: 25 * time.Millisecond}, new(dns.Msg).SetQuestion(dns.Fqdn(w.name), qtype)
	w.lastID++ // a random id could repeat the last one, and late answers to that query may still arrive
	query.Id = w.lastID
	for end := time.Now().Add(w.timeout); ; w.repeats++ {
		in, _, err := client.ExchangeWithConn(query, c)
		if err == nil && in.Truncated && len(in.Answer) == 0 && w.repeats >= manyRepeats {
			return nil, errors.New("the server limits its rate")
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) || time.Now().After(end) {
			return in, err
		}
	}
}

// silent counts a query without an answer. Time beyond the timeout does not count: the watcher itself did not get a
// processor then, so the server may not have had one either.
func (w *watcher) silent(waited time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.alerted = time.Now()
	if !w.excused {
		w.unanswered += min(waited, w.timeout) + alertPause
		w.silence = max(w.silence, w.unanswered)
	}
}

// judge notes what is wrong with an answer. The arguments banned and only are the values from when the query was sent. Each counts only if it has not changed since then, because the server may
// have made the answer at any time in between.
func (w *watcher) judge(in *dns.Msg, banned string, only []string) {
	var got []string
	for _, rr := range in.Answer {
		if a, ok := rr.(*dns.A); ok {
			got = append(got, a.A.String())
		} else {
			w.note("a record that is no address: " + rr.String())
		}
	}
	slices.Sort(got)
	w.mu.Lock()
	w.asked++
	w.unanswered = 0
	if banned != w.banned {
		banned = ""
	}
	if !slices.Equal(only, w.only) {
		only = nil
	}
	if n := len(w.answers); n == 0 || !slices.Equal(w.answers[n-1].addresses, got) {
		w.alerted = time.Now()
		w.answers = append(w.answers, seenAnswer{w.alerted, got})
	}
	w.mu.Unlock()
	if in.Rcode != dns.RcodeSuccess || len(in.Answer) == 0 {
		w.note(fmt.Sprintf("rcode %s with %d answers", dns.RcodeToString[in.Rcode], len(in.Answer)))
	}
	for _, a := range got {
		switch {
		case a == banned:
			w.note(banned + " was answered, and it is known to be dead")
		case !slices.Contains(w.allowed, a):
			w.note(a + " was answered and is not configured")
		}
	}
	if only != nil && !slices.Equal(got, only) {
		w.note(fmt.Sprintf("%v was answered, and nothing should have changed %v", got, only))
	}
}

// ban makes one more address an error for all later queries; an empty one ends this.
func (w *watcher) ban(address string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.banned, w.alerted = address, time.Now()
}

// hold makes every other answer an error for all later queries; without addresses it ends this.
func (w *watcher) hold(only ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.only, w.alerted = only, time.Now()
}

// excuse sets whether the server may be silent.
func (w *watcher) excuse(excused bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.excused, w.unanswered, w.alerted = excused, 0, time.Now()
}

// since returns when the answer was exactly want for the first time after at, or the zero time.
func (w *watcher) since(at time.Time, want ...string) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range w.answers {
		if s.at.After(at) && slices.Equal(s.addresses, want) {
			return s.at
		}
	}
	return time.Time{}
}

// newest returns the newest answer.
func (w *watcher) newest() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if n := len(w.answers); n > 0 {
		return w.answers[n-1].addresses
	}
	return nil
}

// answering reports whether the newest answer is exactly want.
func (w *watcher) answering(want ...string) bool { return slices.Equal(w.newest(), want) }

func (w *watcher) note(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.wrong) < 20 {
		w.wrong = append(w.wrong, time.Now().Format("15:04:05.000 ")+what)
	}
}

// clean stops the watcher, and fails the test if there was an error or no answer at all.
func (w *watcher) clean(t testing.TB) {
	t.Helper()
	select {
	case <-w.stop:
		return
	default:
	}
	close(w.stop)
	<-w.done
	if w.asked == 0 {
		t.Errorf("the watcher at %s never got an answer", w.server)
	}
	for _, x := range w.wrong {
		t.Errorf("%s at %s: %s", w.name, w.server, x)
	}
	if w.silence > longSilence {
		t.Errorf("%s at %s: no answer for %v", w.name, w.server, w.silence)
	}
	if t.Failed() {
		t.Logf("%s at %s was answered as:\n%s", w.name, w.server, w.history())
	}
}

// history returns the answers, one line for each change.
func (w *watcher) history() string {
	var b strings.Builder
	for _, s := range w.answers {
		fmt.Fprintf(&b, "%s %s\n", s.at.Format("15:04:05.000"), cmp.Or(strings.Join(s.addresses, " "), "nothing"))
	}
	return b.String()
}

// An answer that is on its way while the test changes what it expects was right when the server sent it. The next one must be as expected.
func TestWatcherIgnoresAnswerOnItsWay(t *testing.T) {
	testhelp.Parallel(t)
	for name, expect := range map[string]func(*watcher){
		"ban":  func(w *watcher) { w.ban(three[0]) },
		"hold": func(w *watcher) { w.hold(three[1]) },
	} {
		t.Run(name, func(t *testing.T) {
			w := &watcher{name: www, allowed: three, timeout: patience}
			c := dialTestServer(t, three[0], func() bool { expect(w); return true })
			if !w.checkAddresses(c) || len(w.wrong) != 0 {
				t.Fatalf("the answer that was on its way: %d answers, wrong: %q", w.asked, w.wrong)
			}
			if !w.checkAddresses(c) || len(w.wrong) != 1 {
				t.Errorf("the next answer must be the only wrong one: %d answers, wrong: %q", w.asked, w.wrong)
			}
		})
	}
}

func TestWatcherRepeatsLostQuery(t *testing.T) {
	testhelp.Parallel(t)
	var queries atomic.Int32
	w := &watcher{name: www, allowed: three, timeout: patience}
	if !w.checkAddresses(dialTestServer(t, three[0], func() bool { return queries.Add(1) > 1 })) {
		t.Error("no answer")
	}
}

func TestWatcherAcceptsTruncationOnlyAfterManyRepeats(t *testing.T) {
	testhelp.Parallel(t)
	for repeats, wantWrong := range map[int]int{0: 1, manyRepeats: 0} {
		w := &watcher{name: www, allowed: three, timeout: patience, repeats: repeats}
		if w.checkAddresses(dialTestServer(t, "", func() bool { return true })); len(w.wrong) != wantWrong {
			t.Errorf("after %d repeats: %q, want %d wrong answers", repeats, w.wrong, wantWrong)
		}
	}
}

// dialTestServer starts a name server that has only this address, and returns a connection to it. Without an address its answers are truncated.
func dialTestServer(t *testing.T, address string, shouldAnswer func() bool) *dns.Conn {
	t.Helper()
	socket, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { socket.Close() })
	server := &dns.Server{PacketConn: socket, Handler: dns.HandlerFunc(func(out dns.ResponseWriter, query *dns.Msg) {
		if shouldAnswer() {
			reply := new(dns.Msg).SetReply(query)
			reply.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: query.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.ParseIP(address)}}
			if address == "" {
				reply.Answer, reply.Truncated = nil, true
			}
			_ = out.WriteMsg(reply) // the test may have ended
		}
	})}
	go func() { _ = server.ActivateAndServe() }() // ends when the socket is closed
	c, err := dns.Dial("udp", socket.LocalAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}
