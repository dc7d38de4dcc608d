package probe

import (
	"context"
	"encoding/binary"
	"log/slog"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestPingLoopback(t *testing.T) {
	t.Parallel()
	needPing(t)
	for _, addr := range []string{"127.0.0.1", "::1", "::ffff:127.0.0.1"} {
		for _, count := range []int{1, 5} {
			// The requests are spread over half of the timeout.
			check := rota.Check{Kind: rota.KindICMP, Count: count, Timing: rota.Timing{Timeout: hasty}}
			expect(t, Options{}, netip.AddrPortFrom(netip.MustParseAddr(addr), 0), check, "up ok: reply")
		}
	}
}

func TestPingWithoutPermission(t *testing.T) {
	p := New(Options{})
	ping := newPinger(p.log)
	ping.open = func(bool) (*icmpSocket, error) { return nil, &net.OpError{Op: "listen", Err: syscall.EPERM} }
	defer ping.close()
	tr := p.observe(t.Context(), "x", netip.MustParseAddr("127.0.0.1"), newCheckPlan(rota.Check{Kind: rota.KindICMP}), nil, ping)
	if o := tr.Observation; o.Status != rota.Unknown || o.Class != rota.ClassPermission {
		t.Error(verdict(*tr))
	}
}

// request returns a request of s.
func request(s *icmpSocket, number uint64) []byte {
	b := make([]byte, echoSize)
	s.request(b, number)
	return b
}

// reply returns the reply to a request of s.
func reply(s *icmpSocket, number uint64, change func([]byte)) []byte {
	b := request(s, number)
	b[0] = echoReply4
	if s.ipv6 {
		b[0] = echoReply6
	}
	change(b)
	return b
}

// quote4 returns an ICMP error about a request of s to dst.
func quote4(s *icmpSocket, number uint64, dst netip.Addr, change func([]byte)) []byte {
	b := make([]byte, 28, 28+echoSize)
	b[0], b[1], b[8], b[17] = unreachable4, 1, 0x45, protocol4
	a := dst.As4()
	copy(b[24:], a[:])
	b = append(b, request(s, number)...)
	change(b)
	return b
}

// Replies that are forged, repeated or for others are ignored.
func TestPingIgnoresForeignReplies(t *testing.T) {
	addr, other := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	same := func([]byte) {}
	for _, c := range []struct {
		name string
		from netip.Addr
		make func(s *icmpSocket) []byte
		want bool
	}{
		{"reply", addr, func(s *icmpSocket) []byte { return reply(s, 7, same) }, true},
		{"spoofed source", other, func(s *icmpSocket) []byte { return reply(s, 7, same) }, false},
		{"wrong id", addr, func(s *icmpSocket) []byte { return reply(s, 7, func(b []byte) { b[4] ^= 1 }) }, false},
		{"wrong sequence", addr, func(s *icmpSocket) []byte { return reply(s, 7, func(b []byte) { b[7]++ }) }, false},
		{"wrong seal", addr, func(s *icmpSocket) []byte { return reply(s, 7, func(b []byte) { b[9] ^= 1 }) }, false},
		{"by who has seen another", addr, func(s *icmpSocket) []byte {
			return reply(s, 6, func(b []byte) { b[7]++; b[echoSize-1]++ })
		}, false},
		{"late", addr, func(s *icmpSocket) []byte { return reply(s, 6, same) }, false},
		{"number beyond", addr, func(s *icmpSocket) []byte { return reply(s, 7+1<<16, same) }, false},
		{"short", addr, func(s *icmpSocket) []byte { return reply(s, 7, same)[:20] }, false},
		{"request", addr, func(s *icmpSocket) []byte { return request(s, 7) }, false},
		{"unreachable", other, func(s *icmpSocket) []byte { return quote4(s, 7, addr, same) }, true},
		{"unreachable, short quote", other, func(s *icmpSocket) []byte { return quote4(s, 7, addr, same)[:36] }, false},
		{"unreachable, other flow", other, func(s *icmpSocket) []byte { return quote4(s, 7, other, same) }, false},
		{"unreachable, udp", other, func(s *icmpSocket) []byte { return quote4(s, 7, addr, func(b []byte) { b[17] = 17 }) }, false},
		{"unreachable, other id", other, func(s *icmpSocket) []byte { return quote4(s, 7, addr, func(b []byte) { b[33] ^= 1 }) }, false},
	} {
		s := &icmpSocket{raw: true, id: 0x1234, number: 7, pending: map[uint64]pendingEcho{}}
		s.secret[0] = 9
		got := make(chan echoResult, 1)
		s.pending[7] = pendingEcho{addr: addr, results: got}
		s.handleMessage(c.make(s), c.from, time.Now())
		s.handleMessage(c.make(s), c.from, time.Now()) // a repeated reply is ignored: the channel has room for one
		if taken := len(got) == 1; taken != c.want {
			t.Errorf("%s: taken %v, want %v", c.name, taken, c.want)
		}
	}
}

func FuzzParseEcho(f *testing.F) {
	s := &icmpSocket{id: 1}
	f.Add(request(s, 1), false)
	f.Add(quote4(s, 1, netip.MustParseAddr("192.0.2.1"), func([]byte) {}), false)
	f.Add(make([]byte, 56), true)
	f.Fuzz(func(t *testing.T, b []byte, six bool) {
		e, ok := parseEcho(b, six)
		if ok && e.hasCookie && len(b) < echoSize {
			t.Error("an identity was read from nowhere")
		}
		if ok && e.failure == "" && e.seq != binary.BigEndian.Uint16(b[6:]) {
			t.Error("wrong sequence")
		}
	})
}

// Replies that arrived before the deadline count and later ones do not, whenever they are read.
func TestPingCountsArrivalTime(t *testing.T) {
	addr := netip.MustParseAddr("192.0.2.1")
	for range 50 {
		s := &icmpSocket{raw: true, pending: map[uint64]pendingEcho{}}
		end := time.Now().Add(-time.Second) // the process did not run until now
		ctx, cancel := context.WithDeadline(t.Context(), end)
		at := []time.Time{end.Add(-time.Millisecond), end.Add(time.Millisecond), end.Add(-time.Microsecond)}
		s.conn = answering{PacketConn: nil, sent: func() {
			s.handleMessage(reply(s, s.number, func([]byte) {}), addr, at[s.number-1])
		}}
		p := newPinger(slog.New(slog.DiscardHandler))
		p.sockets[0] = s
		var f finding
		plan := newCheckPlan(rota.Check{Kind: rota.KindICMP, Count: 1, Timing: rota.Timing{Timeout: time.Second}})
		for i, want := range []rota.Status{rota.Up, rota.Down, rota.Up} {
			f = probeICMP(ctx, &run{ping: p, addr: addr, plan: plan, trace: &Trace{}, parent: t.Context()})
			if f.status != want {
				t.Fatalf("answer %d: %+v, want %v", i, f, want)
			}
		}
		cancel()
	}
}

// answering is a connection that answers each request while it is sent.
type answering struct {
	net.PacketConn
	sent func()
}

func (a answering) WriteTo(b []byte, _ net.Addr) (int, error) {
	a.sent()
	return len(b), nil
}

func TestPingTinyTimeout(t *testing.T) {
	check := rota.Check{Kind: rota.KindICMP, Count: rota.MaxCount, Timing: rota.Timing{Timeout: 1}}
	got := New(Options{}).Once(t.Context(), rota.NewTarget(netip.MustParseAddr("127.0.0.1"), check)).Observation
	if got.Status == rota.Up {
		t.Errorf("within a nanosecond: %+v", got)
	}
}

// needPing ends a test if this process may not send ICMP.
func needPing(t *testing.T) {
	t.Helper()
	target := rota.NewTarget(netip.MustParseAddr("127.0.0.1"), rota.Check{Kind: rota.KindICMP})
	if o := New(Options{}).Once(t.Context(), target).Observation; o.Class == rota.ClassPermission {
		testhelp.Missing(t, "%s", o.Reason)
	}
}
