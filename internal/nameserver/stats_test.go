package nameserver

import (
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestStats(t *testing.T) {
	st := stateOf(t, []rota.Service{service("www.example.org", "192.0.2.10")})
	s, err := New(Options{Zones: []Zone{exampleZone()}, State: fixed(st)})
	if err != nil {
		t.Fatal(err)
	}
	from := netip.MustParseAddrPort("192.0.2.1:1234")
	send := func(p []byte, udp bool) { s.serve(p, from, udpOrTCP(udp)) }
	send(packed(t, "www.example.org.", dns.TypeA), true)
	send(packed(t, "www.example.org.", dns.TypeA), true)
	send(packed(t, "www.example.org.", dns.TypeA), false)
	send(packed(t, "no.example.org.", dns.TypeA), true)
	send(packed(t, "elsewhere.test.", dns.TypeA), true)
	send([]byte("junk"), true)
	if reply, _ := s.serve(packed(t, "www.example.org.", dns.TypeA), netip.MustParseAddrPort("192.0.2.1:0"), viaUDP); reply != nil {
		t.Error("port 0 was answered")
	}
	got := s.Stats()
	diff(t, "queries", got.Queries, []QueryCount{
		{"", UDP, "REFUSED", 1}, {"example.org.", TCP, "NOERROR", 1}, {"example.org.", UDP, "NOERROR", 2}, {"example.org.", UDP, "NXDOMAIN", 1},
	})
	if got.Malformed != 1 || got.PortZero != 1 || got.Latency[len(got.Latency)-1].Count != 5 {
		t.Errorf("%+v", got)
	}
	s.SetZones([]Zone{exampleZone()})
	diff(t, "queries after a reload", s.Stats().Queries, got.Queries)
}

// TestUnsentLog: each reason has a line a minute, without the exact address of the client.
func TestUnsentLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log testhelp.Buffer
		s := newServer(Options{Log: slog.New(slog.NewTextHandler(&log, nil))}.withDefaults())
		client := netip.MustParseAddrPort("198.51.100.77:53")
		for range 90 {
			for _, errno := range []syscall.Errno{syscall.ENETUNREACH, syscall.EAGAIN} {
				err := &net.OpError{Op: "write", Addr: net.UDPAddrFromAddrPort(client), Err: errno}
				s.reportUnsent(udpFailure(err), client.Addr(), err)
			}
			time.Sleep(time.Second)
		}
		for text, want := range map[string]int{"no route": 2, "send buffer is full": 2, "198.51.100.0/24": 4, "198.51.100.77": 0} {
			if got := strings.Count(log.String(), text); got != want {
				t.Errorf("%d lines have %q, want %d", got, text, want)
			}
		}
	})
}
