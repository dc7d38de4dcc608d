package nameserver

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net/netip"
	"runtime"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

// TestServe: the same question over UDP and TCP, IPv4 and IPv6, on addresses with and without a host.
func TestServe(t *testing.T) {
	st := stateOf(t, []rota.Service{service("www.example.org", "192.0.2.10")})
	s, _ := start(t, Options{Listen: []string{":0", "127.0.0.1:0", "[::1]:0"}, Zones: []Zone{exampleZone()}, State: fixed(st), Draw: first})
	if len(s.Addrs()) != 4 {
		t.Fatalf("listens on %v, want 4 addresses", s.Addrs())
	}
	for _, a := range s.Addrs() {
		to := a
		switch {
		case a.Addr() == netip.IPv4Unspecified():
			to = netip.AddrPortFrom(netip.MustParseAddr("127.0.0.77"), a.Port()) // the answer must come from there
		case a.Addr() == netip.IPv6Unspecified():
			to = netip.AddrPortFrom(netip.IPv6Loopback(), a.Port())
		}
		for _, network := range []string{"udp", "tcp"} {
			c := dns.Client{Net: network, Timeout: timeouts.Patient}
			r, _, err := c.Exchange(new(dns.Msg).SetQuestion("wWw.example.org.", dns.TypeA), to.String())
			if err != nil {
				t.Fatalf("%s %s: %v", network, to, err)
			}
			diff(t, network+" "+to.String(), lines(r.Answer), []string{"wWw.example.org. 30 IN A 192.0.2.10"})
		}
	}
}

// A stop is no error of the system, so it is not logged as one.
func TestStopIsNotLogged(t *testing.T) {
	var log bytes.Buffer
	s, err := New(Options{Listen: []string{"127.0.0.1:0"}, Zones: []Zone{exampleZone()}, State: fixed(&state.State{}), Log: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Listen(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	exchangeUDP(t, s.Addrs()[0].String(), "www.example.org.")
	time.Sleep(20 * time.Millisecond) // until the goroutines wait for packets
	cancel()
	if err := <-done; err != nil || log.Len() > 0 {
		t.Errorf("%v, log %s", err, log.String())
	}
}

func TestRunStops(t *testing.T) {
	s, err := New(Options{Listen: []string{"127.0.0.1:0"}, Zones: []Zone{exampleZone()}, State: fixed(&state.State{}), IdleTimeout: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Listen(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- s.Run(ctx) }()
	conn := dialTCP(t, s.Addrs()[0].String()) // idles
	ask1(t, conn)
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
	if _, err := conn.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("connection after the end: %v", err)
	}
}

func TestAnswerWhileBusy(t *testing.T) {
	was := runtime.GOMAXPROCS(0)
	defer runtime.GOMAXPROCS(was)
	AnswerWhileBusy(func(string) string { return "1" })
	if got := runtime.GOMAXPROCS(0); got != was {
		t.Errorf("%d threads, although the environment sets them", got)
	}
	AnswerWhileBusy(func(string) string { return "" })
	if got := runtime.GOMAXPROCS(0); got <= runtime.NumCPU() && was == runtime.NumCPU() {
		t.Errorf("%d threads on %d processors", got, runtime.NumCPU())
	}
}
