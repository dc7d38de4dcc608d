package nameserver

import (
	"fmt"
	"math/big"
	"net"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/timeouts"
)

// TestPickTurns: if an answer does not have all addresses, each is in it, and first in it, as often as its weight
// says. The probabilities are exact.
func TestPickTurns(t *testing.T) {
	for _, tt := range []struct {
		weights     []uint64
		answers     int
		held, first string // by candidate
	}{
		{[]uint64{1, 2, 3}, 2, "1/3 2/3 1", "1/6 1/3 1/2"},
		{[]uint64{1, 9, 1, 1}, 2, "1/3 1 1/3 1/3", "1/12 3/4 1/12 1/12"}, // more than 1 is not to be had, and the others share the rest
		{[]uint64{8, 4, 1, 1, 2}, 3, "1 1 1/4 1/4 1/2", "1/2 1/4 1/16 1/16 1/8"},
		{[]uint64{3, 0, 0}, 2, "1 1/2 1/2", "1 0 0"},
		{[]uint64{3, 2, 0}, 2, "1 1 0", "3/5 2/5 0"},
		{[]uint64{1, 1, 1, 1}, 3, "3/4 3/4 3/4 3/4", "1/4 1/4 1/4 1/4"},
	} {
		held, first := make([]*big.Rat, len(tt.weights)), make([]*big.Rat, len(tt.weights))
		for i := range held {
			held[i], first[i] = new(big.Rat), new(big.Rat)
		}
		everyOutcome(func(rnd draw, probability func() *big.Rat) {
			got := pick(candidatesOf(tt.weights...), rota.Policy{Answers: tt.answers}, rnd)
			if len(got) != tt.answers {
				t.Fatalf("%v: %d addresses, want %d", tt.weights, len(got), tt.answers)
			}
			for place, a := range got {
				i := a.As4()[3]
				held[i].Add(held[i], probability())
				if place == 0 {
					first[i].Add(first[i], probability())
				}
			}
		})
		if h, f := ratios(held), ratios(first); h != tt.held || f != tt.first {
			t.Errorf("%d of %v: in an answer with %s, want %s; first with %s, want %s", tt.answers, tt.weights, h, tt.held, f, tt.first)
		}
	}
}

func ratios(rs []*big.Rat) string {
	var out []string
	for _, r := range rs {
		out = append(out, r.RatString())
	}
	return strings.Join(out, " ")
}

// many makes a service of n endpoints of each family.
func many(name string, n int) rota.Service {
	var addrs []string
	for i := range n {
		addrs = append(addrs, fmt.Sprintf("10.0.%d.%d", i/200, i%200+1), fmt.Sprintf("2001:db8::%x", i+1))
	}
	return service(name, addrs...)
}

// TestThroughBIND: a resolver can answer for a service with more endpoints than fit into an RRset, and over time it
// gets all of them.
func TestThroughBIND(t *testing.T) {
	v := many("www.example.org", 150)
	v.TTL = 0
	st := stateOf(t, []rota.Service{v})
	_, addr := start(t, Options{State: func() *state.State { return st }, Zones: []Zone{exampleZone()}})
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	resolver := runBIND(t, t.TempDir(), "recursion yes; forward only; forwarders { "+host+" port "+port+"; };", "", "example.org.")
	for qtype, want := range map[uint16]int{dns.TypeA: 72, dns.TypeAAAA: 41} {
		seen := map[string]bool{}
		for tries := 0; len(seen) < 150; tries++ {
			m := new(dns.Msg).SetQuestion("www.example.org.", qtype)
			m.SetEdns0(1232, false)
			r, _, err := (&dns.Client{Timeout: timeouts.Patient}).Exchange(m, resolver)
			if err != nil {
				t.Fatal(err)
			}
			if r.Rcode != dns.RcodeSuccess || len(r.Answer) != want || tries > 1000 {
				t.Fatalf("%s: %s with %d addresses, want %d; %d of 150 were seen", dns.TypeToString[qtype], dns.RcodeToString[r.Rcode], len(r.Answer), want, len(seen))
			}
			for _, rr := range r.Answer {
				seen[dns.Field(rr, 1)] = true
			}
		}
	}
}

// TestAnswerFits: without a configured limit an answer has as many addresses as fit into one over UDP, whatever its
// name. So no resolver needs TCP, which returns the same number. Only clients that accept less over UDP get TC.
func TestAnswerFits(t *testing.T) {
	long := strings.Repeat(strings.Repeat("l", 49)+".", 4)
	const escaped = `a\.\000\255b.example.org.`
	services := []rota.Service{many("www.example.org", 300), many(long+"example.org", 300), many(escaped, 300), many("*.any.example.org", 300), many("two.example.org", 2)}
	limited := many("limited.example.org", 300)
	limited.Policy.Answers = 200
	st := stateOf(t, append(services, limited))
	c := zoneIndexOf(t, st, zoneOf("example.org.", "alias CNAME WWW\n"+long+"alias CNAME "+long+"example.org.\nalias2 CNAME "+long+"alias\nmx MX 1 www\n"))
	for _, tt := range []struct {
		name      string
		four, six int // what an answer holds; 0: whatever fits
	}{
		{"www.example.org.", 72, 41},
		{"WWW.example.ORG.", 72, 41},
		{escaped, 0, 0},
		{"alias.example.org.", 0, 0},
		{long + "example.org.", 0, 0},
		{long + "alias.example.org.", 0, 0},
		{"alias2.example.org.", 0, 0},
		{"x.any.example.org.", 0, 0},
		{long + "any.example.org.", 0, 0},
		{"two.example.org.", 2, 2},
		{"limited.example.org.", 100, 100},
	} {
		for qtype, want := range map[uint16]int{dns.TypeA: tt.four, dns.TypeAAAA: tt.six} {
			ask := func(udp bool, edit ...func(*dns.Msg)) (addresses, size int, tc bool) {
				p := packed(t, tt.name, qtype, edit...)
				reply, _ := respond(c, st, p, resolver(udp), seeded(5))
				m := checkReply(t, p, reply, maxSize)
				for _, rr := range m.Answer {
					if rr.Header().Rrtype == qtype {
						addresses++
					}
				}
				return addresses, len(reply), m.Truncated
			}
			what := fmt.Sprintf("%s %s", tt.name, dns.TypeToString[qtype])
			all, _, _ := ask(false)
			if want != 0 && all != want {
				t.Errorf("%s: %d addresses over TCP, want %d", what, all, want)
			}
			n, size, tc := ask(true, withCookie(8)) // the largest OPT record
			full := size <= 1232 && size+rota.AddressSize(rota.Type(qtype)) > 1232
			if limit := want == 100; tc != limit || !limit && n != all || want == 0 && !full {
				t.Errorf("%s: %d addresses in %d octets over UDP, TC %v, and %d over TCP", what, n, size, tc, all)
			}
			if n, _, tc := ask(true); tc != (n < all) || tc != (all > 2) {
				t.Errorf("%s: without EDNS %d of %d addresses, TC %v", what, n, all, tc)
			}
		}
	}
	// Beside another answer it is the same number, or nothing where that does not fit.
	for udp, want := range map[bool]int{true: 0, false: 72 + 41} {
		p := packed(t, "mx.example.org.", dns.TypeMX, withCookie(8))
		reply, _ := respond(c, st, p, resolver(udp), first)
		if m := checkReply(t, p, reply, maxSize); m.Truncated || len(m.Answer) != 1 || len(m.Extra) != want+1 {
			t.Errorf("MX, UDP %v: TC %v and %d additional records, want %d", udp, m.Truncated, len(m.Extra)-1, want)
		}
	}
}
