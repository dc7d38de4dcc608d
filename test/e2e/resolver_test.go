//go:build linux

package e2e

import (
	"net"
	"strconv"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// TestResolversFollow: clients of common resolvers lose a dead endpoint and get it again. No resolver keeps an answer for longer than its TTL.
func TestResolversFollow(t *testing.T) {
	testhelp.Parallel(t)
	port := peers.FreePort(t, three...)
	servers := startThree(t, port)
	n := newNode(t, embedded(port, ""))
	n.start()
	host, text, err := net.SplitHostPort(n.dns)
	if err != nil {
		t.Fatal(err)
	}
	at, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	resolvers := map[peers.Resolver]string{}
	for _, kind := range peers.Resolvers() {
		resolvers[kind] = peers.StartResolver(t, kind, "lb.test.", host, at)
	}
	for _, want := range [][]string{three, {three[0], three[2]}, three} {
		if len(want) < len(three) {
			servers[1].Kill()
		} else {
			servers[1].Restart()
		}
		for kind, at := range resolvers {
			eventually(t, string(kind)+" has the new answer", answers(at, www, dns.TypeA, want...))
			m, _, err := (&dns.Client{Timeout: patience}).Exchange(new(dns.Msg).SetQuestion(www+".", dns.TypeA), at)
			if err != nil {
				t.Fatalf("%s: %v", kind, err)
			}
			for _, rr := range m.Answer {
				if ttl := rr.Header().Ttl; ttl > 1 {
					t.Errorf("%s: clients may keep the answer for %d s", kind, ttl)
				}
			}
		}
	}
}
