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

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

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
