package clientlimit

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"testing/synctest"
)

func TestSource(t *testing.T) {
	for remote, want := range map[string]string{
		"192.0.2.1:5": "192.0.2.1/32", "[::ffff:192.0.2.1]:5": "192.0.2.1/32", "[2001:db8::1]:1": "2001:db8::/64", "[2001:db8:0:1::1%eth0]:1": "2001:db8:0:1::/64",
		"@": "invalid Prefix",
	} {
		if got := ParseSource(remote).String(); got != want {
			t.Errorf("%s is of %s, want %s", remote, got, want)
		}
	}
}

func TestCounter(t *testing.T) {
	c := NewCounter(Limits{All: 4, PerClient: 2})
	one, two, unix := netip.MustParsePrefix("192.0.2.1/32"), netip.MustParsePrefix("192.0.2.2/32"), netip.Prefix{}
	release := c.Acquire(one)
	if second := c.Acquire(one); release == nil || second == nil || c.Acquire(one) != nil {
		t.Error("one source cannot have 2, or can have more")
	}
	for range 2 {
		if c.Acquire(unix) == nil {
			t.Error("all sources together cannot have 4")
		}
	}
	if c.Acquire(two) != nil {
		t.Error("all sources together can have more than 4")
	}
	release()
	release()
	if again := c.Acquire(two); again == nil || c.Acquire(two) != nil {
		t.Error("after one release, called twice, another source cannot have exactly one")
	}
}

// fakeListener is a listener whose clients have the addresses that a test sets.
type fakeListener chan net.Conn

type from struct {
	net.Conn
	addr net.Addr
}

func (f from) RemoteAddr() net.Addr { return f.addr }

func (s fakeListener) Accept() (net.Conn, error) {
	c, ok := <-s
	if !ok {
		return nil, net.ErrClosed
	}
	return c, nil
}
func (s fakeListener) Close() error   { close(s); return nil }
func (s fakeListener) Addr() net.Addr { return &net.TCPAddr{} }

// fakeClient is the client's end of a connection.
type fakeClient struct {
	net.Conn
	in *bufio.Reader
}

func (s fakeListener) call(address string) fakeClient {
	here, there := net.Pipe()
	s <- from{there, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address))}
	synctest.Wait()
	return fakeClient{here, bufio.NewReader(here)}
}

func (g fakeClient) ask(path string) error {
	_, err := io.WriteString(g, "GET "+path+" HTTP/1.1\r\nHost: h\r\n\r\n")
	return err
}

func (g fakeClient) answered() error {
	r, err := http.ReadResponse(g.in, nil)
	if err == nil {
		_, err = io.Copy(io.Discard, r.Body)
	}
	return err
}

func (g fakeClient) closed() bool {
	_, err := g.Write([]byte("G"))
	return err != nil
}

// Clients that send nothing or send slowly do not prevent others, and no request is interrupted to make room.
func TestFairSharing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun, goOn := make(chan struct{}, 10), make(chan struct{})
		l := make(fakeListener)
		srv := &http.Server{ConnState: ConnState, Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/slow" {
				begun <- struct{}{}
				<-goOn
			}
		})}
		done := make(chan error, 1)
		go func() { done <- srv.Serve(NewListener(l, Limits{All: 4, PerClient: 3})) }()
		defer func() { srv.Close(); <-done }()
		must := func(who string, errs ...error) {
			t.Helper()
			if err := errors.Join(errs...); err != nil {
				t.Errorf("%s: %v", who, err)
			}
			synctest.Wait()
		}
		silent := l.call("192.0.2.1:1")
		for range 10 { // from one source, whose own connections are closed
			l.call("192.0.2.1:2")
		}
		if !silent.closed() {
			t.Error("the oldest of a source with too many connections stays")
		}
		other := l.call("192.0.2.2:1")
		must("another source", other.ask("/"), other.answered())
		for i := range 10 { // from many sources
			l.call(netip.AddrPortFrom(netip.AddrFrom4([4]byte{198, 51, 100, byte(i)}), 1).String())
		}
		must("the client that asked before", other.ask("/slow"))
		<-begun
		for range 2 {
			must("the same source", l.call("192.0.2.2:2").ask("/slow"))
			<-begun
		}
		if !l.call("192.0.2.2:3").closed() {
			t.Error("one source has more requests in progress than it may have connections")
		}
		must("the last", l.call("192.0.2.3:1").ask("/slow"))
		<-begun
		waits := l.call("192.0.2.4:1") // all have requests
		asked := make(chan error, 1)
		go func() { asked <- waits.ask("/") }()
		synctest.Wait()
		if len(asked) > 0 {
			t.Error("there are more connections than the limit allows")
		}
		close(goOn)
		must("the client with the slow request", other.answered())
		must("the client that waited", <-asked, waits.answered())
	})
}
