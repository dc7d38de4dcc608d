package witness

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
)

func TestAwait(t *testing.T) {
	const fast, slow, stuck, silent = "192.0.2.1:53", "192.0.2.2:53", "192.0.2.3:53", "192.0.2.4:53"
	e := Expect{Key: rota.Key{Name: "a.test.", Type: rota.TypeA}, Data: []string{"203.0.113.2"}}
	for want, servers := range map[string][]string{
		"20s: seen at 2 servers <nil>":                              {fast, slow},
		"6s: seen at 1 server; no answer from 192.0.2.4:53 <nil>":   {fast, silent},
		"6s:  no answer from " + silent:                             {silent},
		"2m0s:  after 2m0s the record is still missing at " + stuck: {fast, stuck},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			w := New(Options{System: func() []string { return nil }, Exchange: func(ctx context.Context, _ string, at netip.AddrPort, q *dns.Msg) (*dns.Msg, error) {
				m := new(dns.Msg).SetReply(q)
				switch m.Authoritative = true; {
				case at.String() == silent:
					<-ctx.Done()
				case at.String() == fast, at.String() == slow && time.Since(start) >= 20*time.Second:
					m.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: "a.test.", Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.IP{203, 0, 113, 2}}}
				}
				return m, ctx.Err()
			}})
			seen, err := w.Await(t.Context(), Subject{Zone: "test.", Servers: servers, Origins: []string{fast}}, e)
			if got := fmt.Sprintf("%v: %s %v", time.Since(start).Truncate(time.Second), seen, err); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
			interrupted, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if seen, err := w.Await(interrupted, Subject{Zone: "test.", Servers: []string{fast, silent}}, e); err == nil {
				t.Errorf("after an interruption: %s", seen)
			}
		})
	}
}
