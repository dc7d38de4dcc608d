package witness

import (
	"context"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"

	"github.com/miekg/dns"
)

// Lost, limited or truncated datagrams are no problem of a server that answers over TCP, unless UDP does not work for
// long.
func TestLostDatagrams(t *testing.T) {
	cut := func(answer *dns.Msg) *dns.Msg {
		answer.Answer, answer.Ns, answer.Truncated, answer.Authoritative = nil, nil, true, false
		return answer
	}
	lost := func(*dns.Msg) *dns.Msg { return nil }
	for _, c := range []struct {
		name  string
		harm  func(*dns.Msg) *dns.Msg
		types []uint16 // queries that are affected; none: all
		later []string // findings after some minutes
	}{
		{"limited", cut, nil, nil},
		{"all but the SOA is lost", lost, []uint16{dns.TypeA, dns.TypeNS}, nil},
		{"an answer is cut in the middle of the NS records", func(a *dns.Msg) *dns.Msg { a.Answer, a.Truncated = a.Answer[:1], true; return a }, []uint16{dns.TypeNS}, nil},
		{"all is lost", lost, nil, []string{"unreachable-udp " + ns1, "unreachable-udp " + ns2}},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			ns := []string{"example.test. 300 IN NS ns1.example.test.", "example.test. 300 IN NS ns2.example.test."}
			a, b := pair(w, append(before(), ns...)...)
			var seen atomic.Int32
			wit := New(Options{
				System: func() []string { return nil }, Visible: func(Visible) { seen.Add(1) },
				Exchange: func(ctx context.Context, network string, at netip.AddrPort, m *dns.Msg) (*dns.Msg, error) {
					answer, err := w.exchange(ctx, network, at, m)
					if err == nil && network == string(UDP) && (len(c.types) == 0 || slices.Contains(c.types, m.Question[0].Qtype)) {
						if answer = c.harm(answer); answer == nil {
							<-ctx.Done()
							return nil, ctx.Err()
						}
					}
					return answer, err
				},
			})
			wit.Set([]Subject{subject(expect(set("www.example.test", 300, "192.0.2.1", "192.0.2.2")))})
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan struct{})
			go func() { defer close(done); _ = wit.Run(ctx) }()
			defer func() { cancel(); <-done }()
			time.Sleep(20 * time.Second)
			w.change(func() {
				a.records, b.records = append(after(), ns...), append(after(), ns...)
				a.serial, b.serial = 2, 2
			})
			wit.Follow([]Change{moved(7, time.Now())})
			time.Sleep(20 * time.Second)
			synctest.Wait()
			if got := codes(wit); len(got) > 0 || seen.Load() != 1 {
				t.Errorf("%s: findings are %q, %d changes are visible", c.name, got, seen.Load())
			}
			time.Sleep(4 * time.Minute)
			synctest.Wait()
			if got := codes(wit); !slices.Equal(got, c.later) {
				t.Errorf("%s: findings are %q later, want %q", c.name, got, c.later)
			}
		})
	}
}

// A dead resolver costs time once, and the servers are found by the others.
func TestDeadResolver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		pair(w, before()...)
		names := []string{"192.0.2.98:53", "192.0.2.99:53"}
		w.add(names[0], &fakeServer{dead: true})
		w.add(names[1], &fakeServer{zone: "test.", records: []string{
			"example.test. 300 IN NS ns1.example.test.", "example.test. 300 IN NS ns2.example.test.",
			"ns1.example.test. 300 IN A 192.0.2.51", "ns2.example.test. 300 IN A 192.0.2.52",
		}})
		s := subject()
		s.Servers, s.Resolvers = nil, names
		wit, _, end := watchIn(t, w, s)
		defer end()
		time.Sleep(searchTimeout)
		synctest.Wait()
		if got := wit.Status()[0].Servers; len(got) != 2 {
			t.Errorf("found %+v", got)
		}
		if n := w.asked[netip.MustParseAddrPort(names[0])]; n == 0 || n > 2 {
			t.Errorf("the dead resolver was asked %d times, want once over UDP and over TCP", n)
		}
	})
}

// FuzzReadRRset: reading any answer is limited.
func FuzzReadRRset(f *testing.F) {
	a := new(dns.Msg).SetReply(question("www.example.test.", dns.TypeA))
	a.Answer = rrs(before())
	wire, err := a.Pack()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(wire)
	f.Fuzz(func(t *testing.T, packet []byte) {
		answer := new(dns.Msg)
		if answer.Unpack(packet) != nil {
			return
		}
		if got := readRRset(answer, rota.Key{Name: "www.example.test.", Type: rota.TypeA}); len(got.Data) > maxData {
			t.Fatalf("%d records", len(got.Data))
		}
	})
}
