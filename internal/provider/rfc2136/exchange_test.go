package rfc2136

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

// keysAndLarge are the keys that these tests read, and a large RRset that they write.
func keysAndLarge() (keys []rota.Key, large rota.RRset) {
	for i := range 60 {
		keys = append(keys, rota.Key{Name: rota.Name(fmt.Sprintf("s%d.example.test.", i)), Type: rota.TypeA})
	}
	large = rota.RRset{Name: "large.example.test.", Type: rota.TypeA, TTL: 30}
	for i := range 40 {
		large.Data = append(large.Data, netip.AddrFrom4([4]byte{192, 0, 2, byte(100 + i)}).String())
	}
	return append(keys, large.Key()), large
}

// TestDatagrams loses, limits and truncates UDP messages. All records are still read and written, and rota remembers
// what works.
func TestDatagrams(t *testing.T) {
	t.Parallel()
	x := newTestServer(t, peers.BIND)
	keys, large := keysAndLarge()
	limited := func(p peers.Packet) [][]byte { // what a proxy that limits answers sends: a header with TC, and no signature
		out := append([]byte(nil), p.Wire[:12]...)
		out[2] |= 0x02
		copy(out[4:12], make([]byte, 8))
		return [][]byte{out}
	}
	stream := func(h workaround) bool { return h.stream }
	for _, c := range []struct {
		name  string
		touch func(peers.Packet) bool // which packets are harmed
		harm  peers.Rule
		learn func(workaround) bool // what is known of the way then; nil: nothing has to be
	}{
		{"answers are lost", func(p peers.Packet) bool { return !p.TCP && !p.Query }, nil, stream},
		{"questions are lost", func(p peers.Packet) bool { return !p.TCP && p.Query }, nil, stream},
		{"large answers are lost", func(p peers.Packet) bool { return !p.TCP && !p.Query && len(p.Wire) > smallSize }, nil, func(h workaround) bool { return h.small || h.stream }},
		{
			"large answers are cut short", func(p peers.Packet) bool { return !p.TCP && !p.Query && len(p.Wire) > smallSize },
			func(p peers.Packet) [][]byte { return [][]byte{p.Wire[:smallSize]} }, stream,
		},
		{"answers are limited", func(p peers.Packet) bool { return !p.TCP && !p.Query }, limited, stream},
		{"TCP is shut", func(p peers.Packet) bool { return p.TCP }, nil, nil},
	} {
		b := x.backend(func(o *Options) { o.NoTransfer, o.Timeout = true, time.Minute }) // the other transport begins only after a second
		x.proxy.Set(func(p peers.Packet) [][]byte {
			if !c.touch(p) {
				return [][]byte{p.Wire}
			}
			if c.harm == nil {
				return nil
			}
			return c.harm(p)
		})
		f := provider.Fence{Owner: "test", Epoch: 1, By: "00"}.RRset("example.test.")
		none := rota.RRset{Name: f.Name, Type: f.Type}
		absent := rota.RRset{Name: large.Name, Type: large.Type}
		batch := provider.Batch{Zone: "example.test.", Fence: rota.Change{Old: none, New: f}, Changes: []rota.Change{{Old: absent, New: large}}}
		if _, err := b.Write(t.Context(), batch); err != nil && err != provider.ErrChanged { // moved: by the same message, whose answer was lost
			t.Errorf("%s: write: %v", c.name, err)
		}
		// The last read has no small answer: if one is faster by UDP, rota returns to UDP.
		for _, keys := range [][]rota.Key{keys, keys, {large.Key()}} {
			got, err := b.Read(t.Context(), "example.test.", keys)
			if err != nil || len(got.Sets) != 1 || !got.Sets[0].Equal(large) {
				t.Errorf("%s: read %v, %v", c.name, got.Sets, err)
			}
		}
		if h := b.(*Backend).reads[0].known.workaround(netip.MustParseAddrPort(x.proxy.Addr())); c.learn != nil && !c.learn(h) {
			t.Errorf("%s: what is known of the way is %+v", c.name, h)
		}
		x.proxy.Set(peers.Pass)
		x.server.Update("example.test.", []string{f.Name.String() + " 0 IN TXT " + f.Data[0]}, nil)
		for _, d := range large.Data {
			x.server.Update("example.test.", []string{large.Name.String() + " 0 IN A " + d}, nil)
		}
	}
}

// TestSilentServer has two servers, and one does not answer. This delays only the first exchange, and the server is
// tried again in the background.
func TestSilentServer(t *testing.T) {
	t.Parallel()
	x := newTestServer(t, peers.BIND)
	silent := peers.NewProxy(t, x.server.Addr())
	var asked atomic.Int32
	dead := func(peers.Packet) [][]byte { asked.Add(1); return nil }
	silent.Set(dead)
	b := x.backend(func(o *Options) {
		o.Servers, o.NoTransfer = []string{silent.Addr(), x.proxy.Addr()}, true
	}).(*Backend)
	b.reads[0].timeout = lostAfter
	keys, _ := keysAndLarge()
	read := func() {
		t.Helper()
		if _, err := b.Read(t.Context(), "example.test.", keys); err != nil {
			t.Fatal(err)
		}
	}
	read()
	if asked.Swap(0) == 0 {
		t.Error("the first server was not asked")
	}
	read()
	if n := asked.Swap(0); n > 0 {
		t.Errorf("the silent server was asked %d times more", n)
	}
	later := func() {
		b.tried.Store(time.Now().Add(-retryServersAfter).UnixNano())
		read()
		b.background.Wait()
	}
	later()
	if b.current.Load() != 1 || asked.Load() == 0 {
		t.Errorf("server %d is used while the first is silent and was asked %d times", b.current.Load(), asked.Load())
	}
	silent.Set(peers.Pass)
	later()
	if b.current.Load() != 0 {
		t.Error("the first server is back, and not used")
	}
}

// TestSilentAddress has a server name with two addresses, and one does not answer.
func TestSilentAddress(t *testing.T) {
	t.Parallel()
	x := newTestServer(t, peers.BIND)
	at := netip.MustParseAddrPort(x.proxy.Addr())
	silent, err := net.ListenPacket("udp", "127.0.0.2:"+strconv.Itoa(int(at.Port())))
	if err != nil {
		t.Fatal(err)
	}
	var asked atomic.Int32
	done := make(chan struct{})
	defer func() { silent.Close(); <-done }()
	go func() {
		defer close(done)
		for buf := make([]byte, maxDatagram); ; asked.Add(1) {
			if _, _, err := silent.ReadFrom(buf); err != nil {
				return
			}
		}
	}()
	b := x.backend(func(o *Options) {
		o.Servers, o.NoTransfer = []string{net.JoinHostPort("ns.example", strconv.Itoa(int(at.Port())))}, true
	}).(*Backend)
	if script, err := updateScript(new(dns.Msg).SetUpdate("example.test."), b.writes[0]); err != nil || !strings.HasPrefix(string(script), "server ns.example ") {
		t.Errorf("before an address is known the script is %q, %v", script, err)
	}
	b.reads[0].known.hosts.Lookup = func(_ context.Context, network, name string) ([]netip.Addr, error) {
		if network == "ip6" || name != "ns.example." {
			return nil, &net.DNSError{Name: name, IsNotFound: true}
		}
		return []netip.Addr{netip.MustParseAddr("127.0.0.2"), at.Addr()}, nil
	}
	keys, _ := keysAndLarge()
	for range 2 {
		if _, err := b.Read(t.Context(), "example.test.", keys); err != nil {
			t.Fatal(err)
		}
	}
	// The programs would ask the resolver again, and its search domains first.
	if script, err := updateScript(new(dns.Msg).SetUpdate("example.test."), b.writes[0]); err != nil || !strings.HasPrefix(string(script), "server 127.0.0.1 ") {
		t.Errorf("the script is %q, %v", script, err)
	}
	if n := int(asked.Load()); n == 0 || n >= 2*len(keys) {
		t.Errorf("the silent address was asked %d times for %d questions, want it to be passed over once another answered", n, 2*len(keys))
	}
}

// If the server cannot answer for one name, only this name waits.
func TestOneNameFails(t *testing.T) {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var all atomic.Bool
	s := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, m *dns.Msg) {
		reply := new(dns.Msg)
		reply.SetReply(m)
		reply.Authoritative = true
		reply.SetEdns0(udpSize, false)
		if all.Load() || m.Question[0].Name == "s7.example.test." {
			reply.Rcode = dns.RcodeServerFailure
		}
		_ = w.WriteMsg(reply)
	})}
	done := make(chan struct{})
	go func() { defer close(done); _ = s.ActivateAndServe() }()
	defer func() { conn.Close(); <-done }()
	b, err := New(Options{Servers: []string{conn.LocalAddr().String()}, NoTransfer: true, Timeout: timeouts.Patient})
	if err != nil {
		t.Fatal(err)
	}
	keys, _ := keysAndLarge()
	keys = append(keys, provider.FenceKey("example.test."))
	got, err := b.Read(t.Context(), "example.test.", keys)
	if r := got.Blocked["s7.example.test."]; err != nil || len(got.Blocked) != 1 || r == nil || r.Code != provider.CodeServfail || r.Name != "s7.example.test." {
		t.Errorf("blocked %v, %v", got.Blocked, err)
	}
	all.Store(true)
	for _, some := range [][]rota.Key{keys, keys[:3], keys[len(keys)-1:]} {
		if got, err := b.Read(t.Context(), "example.test.", some); err == nil {
			t.Errorf("all fails, and %d keys are read: %+v", len(some), got)
		}
	}
}

// TestOldServer asks servers that do not support EDNS. They say so with different rcodes.
func TestOldServer(t *testing.T) {
	for _, rcode := range []int{dns.RcodeFormatError, dns.RcodeNotImplemented, dns.RcodeServerFailure} {
		var with atomic.Int32
		conn, err := net.ListenPacket("udp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		s := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, m *dns.Msg) {
			reply := new(dns.Msg)
			if reply.SetReply(m); m.IsEdns0() != nil {
				with.Add(1)
				reply.Rcode = rcode
			}
			reply.Authoritative = true
			_ = w.WriteMsg(reply)
		})}
		done := make(chan struct{})
		go func() { defer close(done); _ = s.ActivateAndServe() }()
		b, err := New(Options{Servers: []string{conn.LocalAddr().String()}, NoTransfer: true, Timeout: timeouts.Patient})
		if err != nil {
			t.Fatal(err)
		}
		for range 3 {
			if _, err := b.Read(t.Context(), "example.test.", []rota.Key{{Name: "www.example.test.", Type: rota.TypeA}}); err != nil {
				t.Errorf("%s: %v", dns.RcodeToString[rcode], err)
			}
		}
		if n := with.Load(); n != 1 {
			t.Errorf("%s: asked %d times with EDNS, want once", dns.RcodeToString[rcode], n)
		}
		conn.Close()
		<-done
	}
}
