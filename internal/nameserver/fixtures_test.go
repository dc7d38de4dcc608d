package nameserver

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"
	"go.uber.org/goleak"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

func TestMain(m *testing.M) {
	peers.Offline()
	goleak.VerifyTestMain(m)
}

var epoch = time.Unix(1_700_000_000, 0).UTC()

// service makes a service of addresses; "192.0.2.1*3" has weight 3. Every endpoint has one check.
func service(name string, addrs ...string) rota.Service {
	s := rota.Service{
		Name: rota.MustParseName(name), TTL: 30, Publish: []string{rota.Embedded}, Safety: rota.DefaultSafety(),
	}
	s.Safety.MinHold = 0
	for _, a := range addrs {
		weight := uint32(1)
		if text, w, ok := strings.Cut(a, "*"); ok {
			a, weight = text, uint32(w[0]-'0')
		}
		s.Endpoints = append(s.Endpoints, rota.Endpoint{
			Address: netip.MustParseAddr(a), Weight: weight,
			Checks: []rota.Use{{Check: &rota.Check{Kind: rota.KindTCP, Port: 443, Timing: rota.DefaultTiming()}}},
		})
	}
	return s
}

// stateOf returns a state in which all endpoints are up, except for those in down.
func stateOf(t testing.TB, services []rota.Service, down ...string) *state.State {
	t.Helper()
	st := apply(t, &state.State{}, state.Event{Index: 1, At: epoch, Kind: state.EventSpec, Spec: &rota.Spec{Services: services}})
	return judge(t, st, down...)
}

func apply(t testing.TB, st *state.State, e state.Event) *state.State {
	t.Helper()
	next, err := st.Apply(e)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// judge returns the state one second later, with these addresses down and all others up.
func judge(t testing.TB, st *state.State, down ...string) *state.State {
	t.Helper()
	at := st.At().Add(time.Second)
	e := state.Event{Index: st.Index() + 1, At: at, Kind: state.EventVerdicts}
	for _, target := range st.Targets() {
		v := rota.Verdict{Target: target.ID, Status: rota.Up, Since: at}
		if slices.Contains(down, target.Address.String()) {
			v.Status = rota.Down
		}
		e.Verdicts = append(e.Verdicts, v)
	}
	return apply(t, st, e)
}

// zoneOf makes a zone of the text of a zone file. Without an SOA it has one of its own, with ns.NAME as its name server.
func zoneOf(name, text string) Zone {
	z := Zone{Name: rota.MustParseName(name)}
	if !strings.Contains(text, "SOA") {
		text = "@ 3600 SOA ns hostmaster 0 7200 1800 1209600 5\n@ 3600 NS ns\n" + text
	}
	p := dns.NewZoneParser(strings.NewReader(text), name, "")
	p.SetDefaultTTL(3600)
	for rr, ok := p.Next(); ok; rr, ok = p.Next() {
		rr.Header().Name = hostName(rr.Header().Name).String()
		switch d := rr.(type) {
		case *dns.SOA:
			z.SOA = *d
			continue
		case *dns.CNAME:
			d.Target = hostName(d.Target).String()
		}
		z.Records = append(z.Records, rr)
	}
	if err := p.Err(); err != nil {
		panic(err)
	}
	return z
}

// hostName is the canonical form of a name in a record.
func hostName(s string) rota.Name { return rota.MustParseName(s) }

func zoneIndexOf(t testing.TB, st *state.State, zones ...Zone) *zoneIndex {
	t.Helper()
	c := newZoneIndex(indexZones(zones))
	c.addAll(st)
	for _, v := range c.views {
		v.counts = new(zoneCounts)
	}
	return c
}

// first is a draw that always returns 0, so lists have the order of the configuration.
func first(uint64) uint64 { return 0 }

var noTSIGKeys TSIGKeys // shared, because tests count allocations

// resolver is a sender with a public address. Its cookies are all zero.
func resolver(udp bool) sender {
	return sender{addr: netip.AddrFrom4([4]byte{1, 2, 3, 53}), via: udpOrTCP(udp), keys: &noTSIGKeys, cookie: func([]byte) [cookieSize]byte { return [cookieSize]byte{} }}
}

func udpOrTCP(udp bool) transport {
	if udp {
		return viaUDP
	}
	return viaTCP
}

func seeded(seed uint64) draw { return rand.New(rand.NewPCG(seed, 1)).Uint64N }

// ask calls lookup and returns the answer as text.
func ask(c *zoneIndex, st *state.State, name, qtype string, rnd draw) answer {
	n, err := rota.ParseName(name)
	if err != nil {
		panic(err)
	}
	t, ok := dns.StringToType[qtype]
	if !ok {
		u, err := rota.ParseType(qtype)
		if err != nil {
			panic(err)
		}
		t = uint16(u)
	}
	return lookup(c, st, question{asked: dns.Fqdn(name), name: n, qtype: t}, rnd)
}

// lines writes records one a line with single spaces.
func lines(rrs []dns.RR) []string {
	var out []string
	for _, rr := range rrs {
		if rr.Header().Rrtype != dns.TypeOPT {
			out = append(out, strings.Join(strings.Fields(rr.String()), " "))
		}
	}
	return out
}

func diff(t testing.TB, what string, got, want any) {
	t.Helper()
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("%s (-want +got):\n%s", what, d)
	}
}

// start runs a server on loopback and returns it with its address; it ends with the test.
func start(t testing.TB, o Options) (*Server, string) {
	t.Helper()
	if o.Listen == nil {
		o.Listen = []string{"127.0.0.1:0"}
	}
	s, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Listen(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return s, s.Addrs()[0].String()
}

func exampleZone() Zone { return zoneOf("example.org.", "") }

func fixed(st *state.State) func() *state.State { return func() *state.State { return st } }
