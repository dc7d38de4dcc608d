package nameserver

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// fakeSecondary takes the serial of a NOTIFY. It needs virtual time.
type fakeSecondary struct {
	secondary
	has, notified, trails atomic.Uint32
	drops, hides          atomic.Bool // NOTIFY, and its serial
}

func startFakeSecondary(t *testing.T, hides bool) *fakeSecondary {
	f, running := new(fakeSecondary), new(sync.WaitGroup)
	f.Zone, f.log = primaryZone, slog.New(slog.DiscardHandler)
	f.hides.Store(hides)
	f.exchange = func(ctx context.Context, m *dns.Msg, _ rota.Name) (*dns.Msg, error) {
		switch notify := m.Opcode == dns.OpcodeNotify; {
		case notify && f.drops.Load(), !notify && f.hides.Load():
			sleep(ctx, exchangeTimeout, nil)
			return nil, errNoReply
		case notify:
			f.notified.Add(1)
			f.has.Store(max(f.has.Load(), m.Answer[0].(*dns.SOA).Serial-f.trails.Load()))
		}
		return &dns.Msg{MsgHdr: dns.MsgHdr{Authoritative: true}, Answer: []dns.RR{&dns.SOA{Serial: f.has.Load()}}}, nil
	}
	f.start(t.Context(), &offer{soa: &dns.SOA{Serial: 100}}, running)
	t.Cleanup(running.Wait)
	time.Sleep(time.Hour)
	return f
}

func (f *fakeSecondary) change(times int, pause time.Duration) {
	for range times {
		f.setOffer(&offer{soa: &dns.SOA{Serial: f.offered.Load().serial() + 1}})
		time.Sleep(pause)
	}
}

func TestChangesShareNotify(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startFakeSecondary(t, false)
		f.drops.Store(true)
		f.change(1, time.Millisecond)
		f.drops.Store(false)
		f.change(50, time.Millisecond)
		time.Sleep(notifyGap)
		diff(t, "serial after a lost NOTIFY", f.has.Load(), uint32(151))
		time.Sleep(time.Hour)
		diff(t, "NOTIFY at the start and for the changes", f.notified.Load(), uint32(2))
	})
}

func TestAddressThatTakesOnlyNotify(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { diff(t, "problem", startFakeSecondary(t, true).status.Load().Problem, "") })
}

func TestLagOfSecondary(t *testing.T) {
	for _, tt := range []struct {
		cause func(*fakeSecondary)
		want  string
	}{
		{func(f *fakeSecondary) { f.drops.Store(true) }, "stays at serial 100"},
		{func(f *fakeSecondary) { f.drops.Store(true); f.hides.Store(true) }, "shows no serial (no reply), and NOTIFY fails"},
		{func(f *fakeSecondary) { f.has.Store(999) }, "ignores the lower serial"},
		{func(f *fakeSecondary) { f.hides.Store(true) }, "shows no serial"},
		{func(f *fakeSecondary) { f.trails.Store(2) }, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := startFakeSecondary(t, false)
			tt.cause(f)
			f.change(40, time.Second/2)
			if got := f.status.Load().Problem; !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
				t.Errorf("after 20 s: %q, want %q", got, tt.want)
			}
			diff(t, "ahead", f.status.Load().Ahead, f.has.Load() == 999)
			f.drops.Store(false)
			f.hides.Store(false)
			f.trails.Store(0)
			f.has.Store(100)
			time.Sleep(15 * time.Second)
			if got := f.status.Load(); got.Problem != "" || got.Serial != 140 {
				t.Errorf("15 s after %q: %+v", tt.want, got)
			}
		})
	}
}

// withSecondary starts the primary and a real secondary. The route would give NOTIFY another source than the listening address.
func (p *primary) withSecondary(t testing.TB, kind peers.Kind, tls bool) *peers.NameServer {
	o, port := p.options(), peers.FreePort(t)
	o.Listen = []string{"127.0.0.53:0"}
	o.Encrypted = []Encrypted{{Listen: o.Listen}}
	s, addr := start(t, o)
	if p.use(s, netip.MustParseAddrPort(fmt.Sprint("127.0.0.1:", port))); tls {
		addr = s.EncryptedAddrs()[0].String()
	}
	return peers.StartSecondary(t, kind, peers.Secondary{Stub: peers.Stub{Zone: primaryZone, Servers: []string{addr}}, Port: port, TLS: tls})
}

// Each kind of change arrives by NOTIFY and IXFR, at BIND over TLS.
func TestRealSecondaries(t *testing.T) {
	t.Parallel()
	for _, kind := range peers.Secondaries() {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			p := newPrimary(t, true)
			p.edit("$GENERATE 1-100 h$ TXT several-messages", "")
			s, dumps := p.withSecondary(t, kind, kind == peers.BIND), uint64(0)
			follows := func() {
				t.Helper()
				zone := p.dump()
				dumps++
				testhelp.Until(t, "the secondary has the zone", func() bool { return s.Has(primaryZone, zone) })
				if kind == peers.Knot { // the others have the same
					peers.VerifyZone(t, primaryZone, zone)
				}
			}
			p.renew()
			follows()
			p.configure(service("*.example.org", "2001:db8::1"), byHostName("new.example.org"), service("s0.example.org", "192.0.2.1"), service("x.s0.example.org", "192.0.2.1"))
			for _, text := range primaryEdits[1:] {
				p.edit(text, "ns A 127.0.0.3")
				follows()
			}
			if n, _ := p.Transfers.Sent(); n-dumps != 1 {
				t.Errorf("%d transfers of the whole zone, want only the first", n-dumps)
			}
		})
	}
}

// BenchmarkSecondary measures from the event of a verdict until a real secondary answers with it, also for one right after that, and a whole AXFR over TCP.
func BenchmarkSecondary(b *testing.B) {
	for _, names := range benchSizes(1000, 10_000, 100_000) {
		for _, kind := range peers.Secondaries() {
			b.Run(fmt.Sprintf("names=%d/%s", names, kind), func(b *testing.B) {
				p, services := newPrimary(b, true), make([]rota.Service, names)
				for i := range services {
					services[i] = service(fmt.Sprintf("s%06d.example.org", i), "192.0.2.1", "192.0.2.2")
				}
				services[0] = service("s000000.example.org", "192.0.2.1", "192.0.2.3")
				p.configure(services...)
				p.st.Store(judge(b, p.st.Load()))
				s := p.withSecondary(b, kind, false)
				targets := p.st.Load().Targets()
				target := targets[slices.IndexFunc(targets, func(t rota.Target) bool { return t.Address.String() == "192.0.2.3" })].ID
				var took [2][]time.Duration
				for b.Loop() {
					time.Sleep(1300 * time.Millisecond)
					for i, status := range []rota.Status{rota.Down, rota.Up} {
						begun := time.Now()
						p.apply(state.Event{Kind: state.EventVerdicts, Verdicts: []rota.Verdict{{Target: target, Status: status}}})
						testhelp.Until(b, "the secondary has the change", func() bool {
							m, err := dns.Exchange(new(dns.Msg).SetQuestion("s000000.example.org.", dns.TypeA), s.Addr())
							return err == nil && len(m.Answer) == i+1
						})
						took[i] = append(took[i], time.Since(begun))
					}
				}
				b.ReportMetric(0, "ns/op")
				for i, name := range []string{"first", "second"} {
					slices.Sort(took[i])
					b.ReportMetric(float64(took[i][len(took[i])/2].Milliseconds()), name+"-median-ms")
					b.ReportMetric(float64(slices.Max(took[i]).Milliseconds()), name+"-max-ms")
				}
				begun := time.Now()
				peers.Transfer(b, p.Addrs()[0].String(), primaryZone)
				b.ReportMetric(float64(time.Since(begun).Milliseconds()), "axfr-ms")
			})
		}
	}
}
