package nameserver

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

func dialTCP(t testing.TB, addr string) *net.TCPConn {
	t.Helper()
	c, err := net.DialTimeout("tcp", addr, timeouts.Patient)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(20 * time.Second))
	return c.(*net.TCPConn)
}

func frame(p []byte) []byte { return append(binary.BigEndian.AppendUint16(nil, uint16(len(p))), p...) }

func readFrame(c io.Reader) ([]byte, error) {
	var size [2]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		return nil, err
	}
	p := make([]byte, binary.BigEndian.Uint16(size[:]))
	_, err := io.ReadFull(c, p)
	return p, err
}

// ask1 has one conversation over a connection and fails without an answer.
func ask1(t testing.TB, c *net.TCPConn) {
	t.Helper()
	p := packed(t, "example.org.", dns.TypeSOA)
	if _, err := c.Write(frame(p)); err != nil {
		t.Fatal(err)
	}
	reply, err := readFrame(c)
	if err != nil {
		t.Fatal(err)
	}
	checkReply(t, p, reply, maxSize)
}

// TestTCPPipeline: thousands of queries at once, answered in their order, then half close.
func TestTCPPipeline(t *testing.T) {
	_, addr := start(t, Options{Zones: []Zone{exampleZone()}, State: fixed(&state.State{})})
	c := dialTCP(t, addr)
	const n = 10000
	go func() {
		var out bytes.Buffer
		for i := range n {
			p := packed(t, "example.org.", dns.TypeSOA)
			binary.BigEndian.PutUint16(p, uint16(i))
			out.Write(frame(p))
		}
		c.Write(out.Bytes())
		c.CloseWrite()
	}()
	for i := range n {
		p, err := readFrame(c)
		if err != nil {
			t.Fatalf("after %d answers: %v", i, err)
		}
		if id := binary.BigEndian.Uint16(p); id != uint16(i) {
			t.Fatalf("answer %d has id %d", i, id)
		}
	}
	if _, err := readFrame(c); err != io.EOF {
		t.Errorf("after the last answer: %v", err)
	}
}

// TestTCPCounts: an answer is counted also if the connection ends because of what follows its query.
func TestTCPCounts(t *testing.T) {
	s, addr := start(t, Options{Zones: []Zone{exampleZone()}, State: fixed(&state.State{})})
	c := dialTCP(t, addr)
	c.Write(append(frame(packed(t, "no.example.org.", dns.TypeA)), frame([]byte("junk"))...))
	for _, want := range []error{nil, io.EOF} {
		if _, err := readFrame(c); err != want {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
	diff(t, "queries", s.Stats().Queries, []QueryCount{{"example.org.", TCP, "NXDOMAIN", 1}})
}

// TestTCPSlow: a query that arrives byte by byte is answered. The connection is closed if the query does not arrive
// in time, or if the client sends nothing or invalid data, or never reads.
func TestTCPSlow(t *testing.T) {
	testhelp.Long(t)
	startWith := func(timeout time.Duration) (*Server, string) {
		return start(t, Options{Zones: []Zone{exampleZone()}, State: fixed(&state.State{}), IdleTimeout: timeout, IOTimeout: timeout})
	}
	_, addr := startWith(timeouts.Patient)
	c := dialTCP(t, addr)
	c.SetNoDelay(true)
	for _, b := range frame(packed(t, "example.org.", dns.TypeSOA)) {
		if _, err := c.Write([]byte{b}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := readFrame(c); err != nil {
		t.Fatal(err)
	}

	s, addr := startWith(100 * time.Millisecond) // nothing has to succeed within this time
	ended := func(what string, send []byte) {
		t.Helper()
		c := dialTCP(t, addr)
		c.Write(send)
		if p, err := readFrame(c); err == nil {
			t.Errorf("%s: answered %x", what, p)
		} else if ne, ok := err.(net.Error); ok && ne.Timeout() {
			t.Errorf("%s: the connection stays open", what)
		}
	}
	ended("nothing", nil)
	ended("half a length", []byte{0})
	ended("half a query", frame(packed(t, "example.org.", dns.TypeSOA))[:9])
	ended("length of 0", []byte{0, 0})
	ended("junk", []byte("GET / HTTP/1.1\r\n\r\n"))
	ended("an answer", frame([]byte{0, 1, 0x80, 0, 0, 0, 0, 0, 0, 0, 0, 0}))
	testhelp.Until(t, "no connection is left", func() bool { return s.conns.open() == 0 })
	if got := s.Stats().SendErrors["tcp"]; got != 0 {
		t.Errorf("%d connections without an answer are counted as errors of sending", got)
	}

	queries := bytes.Repeat(frame(packed(t, "example.org.", dns.TypeSOA)), 1000)
	s, addr = startWith(timeouts.Short)
	deaf := dialTCP(t, addr)
	deaf.SetReadBuffer(4096)
	for err := error(nil); err == nil; { // ends when the server gives up
		_, err = deaf.Write(queries)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal("a client that never reads is never given up")
		}
	}
	testhelp.Until(t, "the connection has ended", func() bool { return s.conns.open() == 0 })
	if got := s.Stats().SendErrors["tcp"]; got != 1 {
		t.Errorf("%d connections with answers that were not sent are counted, want 1", got)
	}
}

// TestTCPLimits: each client has a maximum number of connections, unless it is exempt, and new ones replace idle ones.
func TestTCPLimits(t *testing.T) {
	testhelp.Long(t)
	s, addr := start(t, Options{
		Listen: []string{"0.0.0.0:0"}, Zones: []Zone{exampleZone()}, State: fixed(&state.State{}), MaxTCP: 4, MaxClient: 2, IdleTimeout: time.Hour,
		ownAddresses: func() []netip.Prefix { return nil },
	})
	_, port, _ := net.SplitHostPort(addr)
	dial := func(from string) *net.TCPConn {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}, Timeout: timeouts.Patient}
		c, err := d.Dial("tcp", "127.0.0.1:"+port)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		c.SetDeadline(time.Now().Add(20 * time.Second))
		return c.(*net.TCPConn)
	}
	gone := func(c *net.TCPConn) bool {
		_, err := c.Read(make([]byte, 1))
		ne, ok := err.(net.Error)
		return err != nil && !(ok && ne.Timeout())
	}
	// A client has its answer before the server waits for its next query, and who waits longest is what counts here.
	askAndIdle := func(c *net.TCPConn, idling int) {
		t.Helper()
		ask1(t, c)
		testhelp.Until(t, "the server waits for the next query", func() bool {
			s.conns.mu.Lock()
			defer s.conns.mu.Unlock()
			return s.conns.idle.Len() == idling
		})
	}
	a1, a2 := dial("127.0.0.1"), dial("127.0.0.1")
	askAndIdle(a1, 2)
	askAndIdle(a2, 2)
	if a3 := dial("127.0.0.1"); !gone(a3) {
		t.Error("one client has three connections, the limit is two")
	}
	b1, b2 := dial("127.0.0.2"), dial("127.0.0.2")
	askAndIdle(b1, 4)
	askAndIdle(b2, 4)
	askAndIdle(a1, 4) // now a2 idles longest
	c1 := dial("127.0.0.3")
	ask1(t, c1)
	if !gone(a2) {
		t.Error("the connection that idled longest was not closed for a new client")
	}
	ask1(t, a1)
	ask1(t, b1)
	// A client may see the end of its connection before it is counted.
	testhelp.Until(t, "four connections are open and two were closed by the limits", func() bool {
		st := s.Stats()
		return st.TCPOpen == 4 && st.TCPClosed == 2
	})
	s.SetGuards(Guards{Exempt: []netip.Prefix{netip.MustParsePrefix("127.0.0.4/32")}})
	var proxy []*net.TCPConn
	for i := range 3 {
		proxy = append(proxy, dial("127.0.0.4"))
		ask1(t, proxy[i])
		testhelp.Until(t, "the connection has replaced another", func() bool { return s.Stats().TCPClosed == uint64(3+i) })
	}
	for _, c := range proxy {
		ask1(t, c)
	}
}
