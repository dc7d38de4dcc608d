package probe

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
)

// serveDatagrams ignores the first questions, and sends the answers for each other one.
func serveDatagrams(t *testing.T, lost int, answers ...string) netip.AddrPort {
	c, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	t.Cleanup(func() { c.Close(); wg.Wait() })
	wg.Go(func() {
		received := map[string]int{} // by sender, so that a repeated probe loses as many questions
		for b := make([]byte, 10); ; {
			n, from, err := c.ReadFrom(b)
			if err != nil {
				return
			}
			received[from.String()]++
			for _, a := range answers {
				if received[from.String()] > lost && string(b[:n]) == "\xff?" {
					_, _ = c.WriteTo([]byte(a), from)
				}
			}
		}
	})
	return netip.MustParseAddrPort(c.LocalAddr().String())
}

func TestUDP(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		at    netip.AddrPort
		check rota.Check
		want  string
	}{
		"any answer":    {serveDatagrams(t, 0, ""), rota.Check{}, "up ok: answered"},
		"second answer": {serveDatagrams(t, 0, "wait", "ok"), rota.Check{Expect: "^ok$"}, "up ok: answer matches"},
		"bytes":         {serveDatagrams(t, 0, "\x1d\x2f"), rota.Check{ExpectHex: "^1d..$"}, "up ok: answer matches"},
		"half bytes":    {serveDatagrams(t, 0, slices.Repeat([]string{"\x1d\x2f"}, 16)...), rota.Check{ExpectHex: "d2"}, "down body: expect: no match in 16 datagrams"},
		"lost question": {serveDatagrams(t, 1, "ok"), rota.Check{Timing: rota.Timing{Timeout: hasty}}, "up ok: answered"},
		"silent":        {serveDatagrams(t, 0), rota.Check{Timing: rota.Timing{Timeout: hasty}}, "down timeout: answer: not done within 1s"},
		"closed":        {nobody(t), rota.Check{}, "down refused: answer: refused"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.check.Kind, c.check.SendHex = rota.KindUDP, "ff3f"
			expect(t, Options{}, c.at, c.check, c.want)
		})
	}
}
