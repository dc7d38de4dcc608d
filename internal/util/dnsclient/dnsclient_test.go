package dnsclient

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

const name = "www.example.test."

func query() *dns.Msg { return new(dns.Msg).SetQuestion(name, dns.TypeA).SetEdns0(1232, false) }

func addresses(n int) (all []dns.RR) {
	for i := range n {
		all = append(all, &dns.A{Hdr: dns.RR_Header{Name: name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.IPv4(192, 0, 2, byte(i))})
	}
	return all
}

// exchange is a query that a server has received.
type exchange struct {
	network string
	number  int // of the query on its connection, from 0
	query   *dns.Msg
}

// answer returns a packet with two addresses, after the changes.
func (x exchange) answer(changes ...func(*dns.Msg)) []byte {
	a := new(dns.Msg).SetReply(x.query)
	a.Answer = addresses(2)
	for _, change := range changes {
		change(a)
	}
	packet, err := a.Pack()
	if err != nil {
		panic(err)
	}
	return packet
}

func truncated(a *dns.Msg) { a.Truncated = true }
func otherName(a *dns.Msg) { a.Question[0].Name = "mail.example.test." }

func TestQuery(t *testing.T) {
	for _, c := range []struct {
		name, network string
		serve         func(exchange) [][]byte
		want          []string // the queries that the server gets
		err           error
	}{
		{"an answer", "udp", func(x exchange) [][]byte { return [][]byte{x.answer()} }, []string{"0s udp 1232"}, nil},
		{"two datagrams are lost", "udp", func(x exchange) [][]byte {
			if x.number < 2 {
				return nil
			}
			return [][]byte{x.answer()}
		}, []string{"0s udp 1232", "700ms udp 512", "2.1s udp 512"}, nil},
		{"other datagrams come first", "udp", func(x exchange) [][]byte {
			return [][]byte{x.answer(otherName, truncated), x.answer()[:7], x.answer()[:40], x.answer()}
		}, []string{"0s udp 1232"}, nil},
		{"truncated", "udp", func(x exchange) [][]byte {
			return map[string][][]byte{"udp": {x.answer(truncated)}, "tcp": {x.answer()}}[x.network]
		}, []string{"0s udp 1232", "0s tcp 1232"}, nil},
		{"truncated in the middle of a record", "udp", func(x exchange) [][]byte {
			return map[string][][]byte{"udp": {x.answer(truncated)[:40]}, "tcp": {x.answer()}}[x.network]
		}, []string{"0s udp 1232", "0s tcp 1232"}, nil},
		{"truncated over TCP", "tcp", func(x exchange) [][]byte { return [][]byte{x.answer(truncated)} }, []string{"0s tcp 1232"}, nil},
		{"another question over TCP", "tcp", func(x exchange) [][]byte { return [][]byte{x.answer(otherName)} }, []string{"0s tcp 1232"}, ErrMismatch},
		{"silence", "udp", func(exchange) [][]byte { return nil }, []string{"0s udp 1232", "700ms udp 512", "2.1s udp 512"}, context.DeadlineExceeded},
		{"silence over TCP", "tcp", func(exchange) [][]byte { return nil }, []string{"0s tcp 1232"}, context.DeadlineExceeded},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				begun, last := time.Now(), ""
				received := make(chan string, 10)
				// A pipe has the framing of TCP, but the client resends as the name of the network says.
				dial := func(_ context.Context, network, _ string) (net.Conn, error) {
					client, server := net.Pipe()
					last = network
					go func() {
						conn := dns.Conn{Conn: server}
						for number := 0; ; number++ {
							m, err := conn.ReadMsg()
							if err != nil {
								return
							}
							received <- fmt.Sprint(time.Since(begun), " ", network, " ", m.IsEdns0().UDPSize())
							for _, packet := range c.serve(exchange{network, number, m}) {
								_, _ = conn.Write(packet) // the client may have left
							}
						}
					}()
					return client, nil
				}
				m := query()
				answer, used, err := Client{Timeout: 3 * time.Second, Dial: dial}.Query(t.Context(), c.network, "192.0.2.53:53", m)
				if !errors.Is(err, c.err) || err == nil && len(answer.Answer) != 2 || used != last {
					t.Errorf("over %s: %v, %v; want the error %v", used, answer, err, c.err)
				}
				synctest.Wait()
				var got []string
				for len(received) > 0 {
					got = append(got, <-received)
				}
				if !slices.Equal(got, c.want) {
					t.Errorf("the server got %q, want %q", got, c.want)
				}
				if size := m.IsEdns0().UDPSize(); size != 1232 {
					t.Errorf("the caller's query now offers %d bytes", size)
				}
			})
		})
	}
}

// A message counts as the answer only if id and question match.
func TestParseAnswer(t *testing.T) {
	m := query()
	for _, c := range []struct {
		name   string
		change func(a *dns.Msg)
		ok     bool
	}{
		{"the answer", func(*dns.Msg) {}, true},
		{"the name in another case", func(a *dns.Msg) { a.Question[0].Name = "WWW.example.TEST." }, true},
		{"an error without the question", func(a *dns.Msg) { a.Question, a.Rcode = nil, dns.RcodeServerFailure }, true},
		{"truncated without the question", func(a *dns.Msg) { a.Question, a.Truncated = nil, true }, true},
		{"records without the question", func(a *dns.Msg) { a.Question, a.Truncated, a.Answer = nil, true, addresses(1) }, false},
		{"no question", func(a *dns.Msg) { a.Question = nil }, false},
		{"another id", func(a *dns.Msg) { a.Id++ }, false},
		{"a question", func(a *dns.Msg) { a.Response = false }, false},
		{"another opcode", func(a *dns.Msg) { a.Opcode = dns.OpcodeNotify }, false},
		{"another name", func(a *dns.Msg) { a.Question[0].Name = "w.example.test." }, false},
		{"another type", func(a *dns.Msg) { a.Question[0].Qtype = dns.TypeAAAA }, false},
		{"another class", func(a *dns.Msg) { a.Question[0].Qclass = dns.ClassCHAOS }, false},
	} {
		a := new(dns.Msg)
		a.SetReply(m)
		a.Question = slices.Clone(m.Question)
		c.change(a)
		wire, err := a.Pack()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := parseAnswer(m, wire); (err == nil) != c.ok {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// FuzzParseAnswer: any input is an answer to the question or an error.
func FuzzParseAnswer(f *testing.F) {
	m := query()
	m.Id = 7
	a := new(dns.Msg)
	a.SetReply(m)
	a.Answer = addresses(2)
	wire, err := a.Pack()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(wire)
	f.Add([]byte{0, 7, 0x80, 0, 0, 1, 0, 1, 0, 0, 0, 0, 0xc0, 12, 0, 1, 0, 1})
	f.Fuzz(func(t *testing.T, packet []byte) {
		answer, err := parseAnswer(m, packet)
		if err != nil {
			return
		}
		if answer.Id != 7 || !answer.Response {
			t.Fatalf("took %v", answer)
		}
	})
}
