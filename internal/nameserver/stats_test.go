package nameserver

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
	"github.com/rota-dns/rota/internal/util/dnsclient"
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

// counts has numbers of answers by texts such as "www 192.0.2.1".
type counts map[string]uint64

func (c counts) add(service, endpoint string, n uint64) {
	if n > 0 {
		c[strings.ReplaceAll(service+" "+endpoint, ".example.org", "")] += n
	}
}

func countsOf(s *Server) counts {
	out := counts{}
	for x := range s.Traffic.Totals {
		out.add(x.Service.Short(), x.Endpoint, x.Answers)
	}
	return out
}

// sendQueries answers queries by UDP in one second.
func sendQueries(s *Server, packets ...[]byte) {
	w := worker{server: s, picker: picker{draw: s.opts.Draw}, via: viaUDP, now: epoch}
	for _, p := range packets {
		w.replyIn(make([]byte, udpRoomForTest), p)
	}
	w.flush()
}

func TestWhatAnAnswerCountsFor(t *testing.T) {
	var many []string
	for i := range 40 {
		many = append(many, fmt.Sprint("192.0.2.", i+1))
	}
	o := steering(t, "to CNAME plain\ntoto CNAME to\ntowww CNAME www\nmx MX 1 plain\nstatic A 192.0.2.8\nold DNAME w\n",
		service("plain.example.org", "192.0.2.8", "192.0.2.9", "2001:db8::1"), withRecords(nearest("www.example.org")), service("*.w.example.org", "192.0.2.7"),
		withPick(service("sticky.example.org", "192.0.2.6"), rota.PickSticky), service("many.example.org", many...),
		withAlias(service("in.example.org"), "plain.example.org.", "", 1), withAlias(service("out.example.org"), "cdn.example.net.", "", 1))
	for question, want := range map[string]counts{
		"pLaIn A":           {"plain 192.0.2.8": 1},
		"plain AAAA":        {"plain 2001:db8::1": 1},
		"www A":             {"www 192.0.2.2": 1},
		"sticky A":          {"sticky 192.0.2.6": 1},
		"x.w A":             {"*.w 192.0.2.7": 1},
		"x.old A":           {"*.w 192.0.2.7": 1},
		"to A":              {"plain 192.0.2.8": 1},
		"toto AAAA":         {"plain 2001:db8::1": 1},
		"out A":             {"out cdn.example.net": 1},
		"in A":              {"in plain": 1, "plain 192.0.2.8": 1},
		"towww A":           {}, // the resolver asks for www next
		"many A":            {}, // truncated
		"www AAAA":          {},
		"www HTTPS":         {},
		"_sip._tcp.www SRV": {},
		"out TXT":           {},
		"mx MX":             {},
		"static A":          {},
	} {
		s := serverOf(t, o)
		sendQueries(s, questionFor(t, question))
		diff(t, question, countsOf(s), want)
	}
}

// The answer for www is prepared, and that for toto is not.
func TestAnswersToTheWitnessDoNotCount(t *testing.T) {
	o := steering(t, "to CNAME www\ntoto CNAME to\n", service("www.example.org", "192.0.2.1"))
	for _, name := range []string{"www", "toto"} {
		for size, want := range map[uint16]counts{dnsclient.WitnessSize: {}, 1232: {"www 192.0.2.1": 1}} {
			packet, err := new(dns.Msg).SetQuestion(name+".example.org.", dns.TypeA).SetEdns0(size, false).Pack()
			if err != nil {
				t.Fatal(err)
			}
			s := serverOf(t, o)
			sendQueries(s, packet)
			diff(t, fmt.Sprint(name, " with size ", size), countsOf(s), want)
		}
	}
}

func TestAnswersAboveTheRateLimitDoNotCount(t *testing.T) {
	o := steering(t, "to CNAME www\ntoto CNAME to\n", service("www.example.org", "192.0.2.1"))
	o.Guards = Guards{PerSecond: 2, Slip: 2}
	for _, question := range []string{"www A", "toto A"} {
		s, p := serverOf(t, o), questionFor(t, question)
		sendQueries(s, p, p, p, p, p, p)
		diff(t, question, countsOf(s), counts{"www 192.0.2.1": 2})
	}
}

func TestCountersFollowTheState(t *testing.T) {
	www := service("www.example.org", "192.0.2.1", "192.0.2.2")
	www.Safety.OnAllDown, www.Safety.Fallback = rota.OnAllDownFallback, "sorry.example.net."
	st := stateOf(t, []rota.Service{www})
	s := serverOf(t, Options{Zones: []Zone{exampleZone()}, State: func() *state.State { return st }, Draw: first})
	askIn := func(next *state.State) {
		st = next
		s.Refresh()
		sendQueries(s, questionFor(t, "www A"), questionFor(t, "name99 A"))
	}
	askIn(st)
	askIn(judge(t, st, "192.0.2.1"))
	askIn(judge(t, st, "192.0.2.1", "192.0.2.2"))
	s.SetZones([]Zone{zoneOf("example.org.", "new TXT text\n")})
	askIn(configure(t, st, nil, append(benchServices(100), www)...))
	diff(t, "counts", countsOf(s), counts{"www 192.0.2.1": 2, "www 192.0.2.2": 1, "www sorry.example.net": 1, "name99 192.0.2.1": 1})
}

func TestAnswersByHTTPSCount(t *testing.T) {
	s := serverOf(t, steering(t, "", service("www.example.org", "192.0.2.1")))
	r := httptest.NewRequest(http.MethodPost, "/dns-query", bytes.NewReader(questionFor(t, "www A")))
	r.Header.Set("Content-Type", dohType)
	s.answerHTTP(httptest.NewRecorder(), r, "/dns-query")
	diff(t, "counts", countsOf(s), counts{"www 192.0.2.1": 1})
}

// received reads the answers on their way to dnsperf, which reports only their number.
type received struct {
	mu     sync.Mutex
	first  counts
	signed int
}

func (r *received) note(t *testing.T, reply []byte) {
	var m dns.Msg
	if err := m.Unpack(reply); err != nil || len(m.Answer) == 0 {
		t.Errorf("%v: %v", &m, err)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if m.Answer[len(m.Answer)-1].Header().Rrtype == dns.TypeRRSIG {
		r.signed++
	}
	owner := "static.example.org."
	for _, rr := range m.Answer {
		if rr.Header().Name != owner {
			owner = rr.Header().Name
			r.first.add(strings.TrimSuffix(owner, "."), strings.TrimSuffix(dns.Field(rr, 1), "."), 1)
		}
	}
}

// relay passes the datagrams of one client to a server, and returns its own port. stop waits for its end.
func (r *received) relay(t *testing.T, network, server string) (port string, stop func()) {
	front, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	back, err := dns.Dial(network, server)
	if err != nil {
		t.Fatal(err)
	}
	var client atomic.Pointer[net.UDPAddr]
	var copying sync.WaitGroup
	copying.Go(func() {
		b := make([]byte, ednsSize)
		for n, from, err := front.ReadFromUDP(b); err == nil; n, from, err = front.ReadFromUDP(b) {
			client.Store(from)
			back.Write(b[:n])
		}
	})
	copying.Go(func() {
		b := make([]byte, ednsSize)
		for n, err := back.Read(b); err == nil; n, err = back.Read(b) {
			r.note(t, b[:n])
			front.WriteToUDP(b[:n], client.Load())
		}
	})
	return fmt.Sprint(front.LocalAddr().(*net.UDPAddr).Port), func() {
		front.Close()
		back.Close()
		copying.Wait()
	}
}

// Four runs of dnsperf at the same time send 25,000 queries each.
func TestCountersAgreeWithDNSPerf(t *testing.T) {
	testhelp.NoRace(t)
	dnsperf := peers.Program(t, "dnsperf", "dnsperf")
	st := configure(t, &state.State{}, exampleSites(), nearest("place.example.org"),
		service("weighted.example.org", "192.0.2.1", "192.0.2.2*3", "192.0.2.3*6", "2001:db8::1", "2001:db8::2*2"),
		withAlias(withAlias(service("alias.example.org"), "weighted.example.org.", "", 1), "cdn.example.net.", "", 1))
	st = withSignedZones(t, st, p256Key, false, zoneOf("example.org.", "static CNAME weighted\n"))
	const questions = "weighted.example.org A\nweighted.example.org AAAA\nplace.example.org A\nalias.example.org A\nstatic.example.org A\n"
	var s *Server
	got := received{first: counts{}}
	t.Run("queries", func(t *testing.T) { // its end stops the server, which counts after it has sent
		var at string
		s, at = start(t, Options{ECS: true, State: fixed(st), PrivateKeys: bothKeys, IdleTimeout: time.Minute})
		var runs sync.WaitGroup
		for _, run := range []struct{ network, subnet, edns string }{
			{"udp", "1.2.4.0/24", "-e"}, {"udp", "1.2.3.0/24", "-D"}, {"udp", "9.9.9.0/24", "-e"}, {"tcp", "10.1.2.0/24", "-D"},
		} {
			port, stop := got.relay(t, run.network, at)
			cmd := exec.Command(dnsperf, "-s", "127.0.0.1", "-p", port, "-n", "1", "-q", "32", "-t", "60", run.edns, "-E", fmt.Sprintf("8:%x", subnetData(run.subnet)))
			cmd.Stdin = strings.NewReader(strings.Repeat(questions, 5000))
			runs.Go(func() {
				defer stop()
				if out, err := cmd.CombinedOutput(); err != nil || !bytes.Contains(out, []byte("NOERROR 25000 ")) {
					t.Errorf("%v: %v\n%s", run, err, out)
				}
			})
		}
		runs.Wait()
	})
	t.Log(got.first)
	diff(t, "counters", countsOf(s), got.first)
	diff(t, "endpoints with answers", len(got.first), 11)
	diff(t, "signed answers", got.signed, 50_000)
}
