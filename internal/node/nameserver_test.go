package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/config/syntax"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Every zone text that the configuration accepts is answered by the name server: each record at its name, or a referral
// if the name is delegated.
func TestStaticRecordsAreAnswered(t *testing.T) {
	testhelp.Long(t)
	testhelp.NoRace(t)
	var st *state.State
	server, err := nameserver.New(nameserver.Options{Listen: []string{"127.0.0.1:0"}, State: func() *state.State { return st }, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Listen(); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := server.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	defer running.Wait()
	defer stop()
	conn, err := dns.DialTimeout("tcp", server.Addrs()[0].String(), 10*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	taken, asked := 0, 0
	for seed := range uint64(4000) {
		text := zoneText(rand.New(rand.NewPCG(seed, 0)))
		cfg, err := config.Parse("rota.yaml", fmt.Appendf(nil, "dns: {zones: {a.test: {ns: [ns.b.test], records: %q}}}\nservices: {}\n", text), config.Options{})
		if err != nil {
			continue
		}
		taken++
		file := nameserverZones(cfg.DNS)
		if st = nil; seed%2 == 1 { // edited on another node
			file = nil
			if st, err = state.Restore(state.Snapshot{SharedZones: state.SharedZones{{StaticZone: cfg.DNS.Packed[0], Nodes: []string{""}}}}); err != nil {
				t.Fatal(err)
			}
		}
		server.SetZones(file)
		for _, set := range cfg.DNS.Zones[0].Records {
			asked++
			question := new(dns.Msg).SetQuestion(set.Name.String(), uint16(set.Type))
			if err := conn.WriteMsg(question); err != nil {
				t.Fatal(err)
			}
			in, err := conn.ReadMsg()
			if err != nil {
				t.Fatalf("seed %d: %s of\n%s\n%v", seed, set.Key(), text, err)
			}
			answers := 0
			for _, rr := range in.Answer {
				if rr.Header().Rrtype == uint16(set.Type) && rr.Header().Ttl == set.TTL && rota.MustParseName(rr.Header().Name) == set.Name {
					answers++
				}
			}
			// Name servers elsewhere have the name. Addresses may be there for the name servers themselves, and of all other records there is a warning.
			elsewhere := !in.Authoritative && len(in.Ns) > 0 || len(in.Answer) > 0 && in.Answer[0].Header().Rrtype == dns.TypeDNAME
			referral := elsewhere && (slices.Contains([]rota.Type{rota.TypeNS, rota.TypeA, rota.TypeAAAA, rota.Type(dns.TypeDNAME)}, set.Type) ||
				slices.ContainsFunc(cfg.Warnings, func(w syntax.Problem) bool {
					return strings.HasSuffix(w.Message, fmt.Sprintf("so its %s is never answered", dns.Type(set.Type)))
				}))
			if in.Rcode != dns.RcodeSuccess && !referral || answers != len(set.Data) && !referral {
				t.Fatalf("seed %d: %s of\n%s\nis answered\n%s", seed, set.Key(), text, in)
			}
		}
	}
	if taken < 200 || asked < 1000 {
		t.Errorf("only %d zones with %d RRsets were taken: the texts are too wrong to say anything", taken, asked)
	}
}

// zoneText returns some records of a zone, most of them valid.
func zoneText(r *rand.Rand) string {
	one := func(of ...string) string { return of[r.IntN(len(of))] }
	name := func() string {
		return one("@", "a", "b", "b", "c.b", "*.b", "cut", "ns.cut", "x.cut", "Mail", `d\.e`, `f\032g`, "Bücher", "_25._tcp", "a.test.", "h.A.test.", "ns.b.test.", "*")
	}
	var b strings.Builder
	for range 2 + r.IntN(7) {
		if r.IntN(10) == 0 {
			b.WriteString(one("$TTL 60\n", "$TTL 1h ; an hour\n", "$ORIGIN b\n", "$ORIGIN a.test.\n", "; nothing\n", "\n"))
		}
		fmt.Fprintf(&b, "%s %s%s", name(), one("", "", "60 ", "0 ", "1d "), one("", "", "IN "))
		switch r.IntN(16) {
		case 0, 1, 2:
			fmt.Fprintf(&b, "A 192.0.2.%d", r.IntN(9))
		case 3:
			fmt.Fprintf(&b, "AAAA 2001:DB8::%d", r.IntN(9))
		case 4:
			fmt.Fprintf(&b, "CNAME %s", name())
		case 5, 6:
			fmt.Fprintf(&b, "NS %s", name())
		case 7:
			fmt.Fprintf(&b, "MX ( %d ; first\n %s )", r.IntN(3), name())
		case 8:
			fmt.Fprintf(&b, "SRV 1 2 3 %s", name())
		case 9:
			fmt.Fprintf(&b, "PTR %s", name())
		case 10:
			fmt.Fprintf(&b, "TYPE%s \\# 2 00ff", one("65280", "65534", "250", "128", "400"))
		default:
			b.WriteString(one(`TXT "a;b" c`, `TXT "\"\\\000\255"`, `TXT ""`, "TXT "+strings.Repeat("long", 100), `CAA 0 issue "ca.test"`, "DS 1 13 2 00", "TLSA 3 1 1 00",
				"SSHFP 4 2 00ff", "HTTPS 1 . alpn=h2 port=8443", `NAPTR 1 2 "S" "" "" b`, "LOC 52 22 23.000 N 4 53 32.000 E -2.00m 0.00m 10000m 10m", `URI 1 2 "http://a/"`,
				"HINFO a b", "DNAME b", "DNSKEY 256 3 8 AAAA", "A 192.0.2.256", `TYPE1 \# 4 c0000201`, "EUI48 00-00-5e-00-53-2a"))
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// At the first start no query gets the answer that a configured name does not exist.
func TestQueriesWaitAtFirstStart(t *testing.T) {
	n := newServingNode(t, 2)
	if n.ready() == nil {
		t.Error("ready without a state")
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- n.answerer.run(ctx) }()
	answer := make(chan *dns.Msg, 1)
	go func() {
		q := new(dns.Msg).SetQuestion("www.example.test.", dns.TypeA)
		in, _, _ := (&dns.Client{Timeout: 10 * time.Second}).Exchange(q, n.dns.Addrs()[0].String())
		answer <- in
	}()
	select {
	case in := <-answer:
		t.Errorf("answered without a state: %v", in)
	case <-time.After(200 * time.Millisecond):
		awaitLeadership(t, n)
		if in := <-answer; in == nil || len(in.Answer) != 2 {
			t.Errorf("got %v, want both endpoints", in)
		}
	}
	if err := n.ready(); err != nil {
		t.Error(err)
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestVerifyComparesGeoIP(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		paths := []string{filepath.Join(t.TempDir(), "a.mmdb"), filepath.Join(t.TempDir(), "b.mmdb")}
		nodetest.WriteGeoIP(t, paths[0], "81.2.0.0/16")
		c.Begin(2, func(i int) string { return nodetest.PlacedService(fmt.Sprintf("geoip: %q", paths[i]), "GB") })
		verifySays := func(text string) func() bool {
			inside(c.Nodes[1]).geoIP.Use(paths[1])
			return func() bool {
				v, _ := inside(c.Nodes[0]).own.Load().members.Verify(t.Context())
				return v.OK == (text == "") && strings.Contains(strings.Join(v.Problems, "\n"), text)
			}
		}
		c.Await("the missing file is reported", verifySays("n1: dns.geoip: open "+paths[1]))
		nodetest.WriteGeoIP(t, paths[1], "81.0.0.0/8")
		c.Await("the difference is reported", verifySays("different GeoIP databases"))
		paths[1] = paths[0]
		c.Await("all is well", verifySays(""))
	})
}

func TestLostNotifyIsReportedAndRepeated(t *testing.T) {
	testhelp.Full(t)
	t.Parallel()
	port, key, note := peers.FreePort(t), peers.KeyFile(t), "old"
	network := peers.NewProxy(t, fmt.Sprint("127.0.0.1:", port))
	network.Set(func(p peers.Packet) [][]byte {
		if p.Wire[2]>>3&0xf == dns.OpcodeNotify {
			return nil
		}
		return peers.Pass(p)
	})
	c := nodetest.StartInRealTime(t, 1, func(int) string { return nodetest.OneService + nodetest.TransferConfig(0, key, note, network.Addr()) })
	m, secondary := c.Nodes[0], peers.StartSecondary(t, peers.Knot, peers.Secondary{Stub: nodetest.SignedPrimaries(c), Port: port})
	note = "new"
	if err := inside(m).reload(t.Context(), "a test"); err != nil {
		t.Fatal(err)
	}
	named := func() bool {
		return slices.ContainsFunc(inside(m).api.Reader.View().Findings(), func(f status.Finding) bool {
			return strings.Contains(f.Complete().Text, network.Addr()+" stays at serial") && f.Complete().Next == "rota propagation www.example.test"
		})
	}
	testhelp.Until(t, "the status names the secondary", named)
	serial := m.State().ZoneSerial(nodetest.TransferredZone)
	if got := inside(m).dnsWatch.Lagging(nodetest.TransferredZone, serial); !slices.Equal(got, []string{network.Addr()}) {
		t.Errorf("a new key would wait for %q", got)
	}
	if a := inside(m).dnsWatch.Agreement("www.example.test."); a.Agreeing == a.Servers {
		t.Errorf("all are in sync: %+v", a)
	}
	if p, err := inside(m).dnsWatch.Propagation(t.Context(), "www.example.test.", ""); err != nil || !strings.Contains(fmt.Sprint(p[0].Findings), "stuck-secondary") {
		t.Errorf("the propagation: %+v, %v", p, err)
	}
	network.Set(peers.Pass)
	testhelp.Until(t, "it has the edit", func() bool {
		return !named() && inside(m).dnsWatch.Lagging(nodetest.TransferredZone, serial) == nil && slices.Contains(secondary.Lookup(nodetest.TransferredZone, dns.TypeTXT), `"new"`)
	})
}

func TestTransferOverTLS(t *testing.T) {
	t.Parallel()
	n := startNode(t, parsed(t, `{node: {name: a, data_dir: %q}, api: {listen: ""}, keys: {rota: {file: %q}}, services: {www.example.test: {endpoints: [127.0.0.1]}},
  dns: {listen: "127.0.0.1:0", dot: {listen: "127.0.0.1:0"}, zones: {example.test: {ns: ns.example.net, transfer: {key: rota, allow: [127.0.0.1/32]}}}}}`, t.TempDir(), peers.KeyFile(t)))
	rcode := func(version uint16, protocols ...string) int {
		client := dns.Client{
			Net: "tcp-tls", Timeout: time.Minute, TsigSecret: map[string]string{"rota.": peers.DefaultKey().Secret},
			TLSConfig: &tls.Config{InsecureSkipVerify: true, MaxVersion: version, NextProtos: protocols},
		}
		m, _, err := client.Exchange(new(dns.Msg).SetAxfr("example.test.").SetTsig("rota.", dns.HmacSHA256, 300, time.Now().Unix()), n.dns.EncryptedAddrs()[0].String())
		if err != nil {
			t.Fatal(err)
		}
		return m.Rcode
	}
	testhelp.Until(t, "the zone is transferred", func() bool { return rcode(tls.VersionTLS13, "dot") == dns.RcodeSuccess })
	if old, unnamed := rcode(tls.VersionTLS12, "dot"), rcode(tls.VersionTLS13); old != dns.RcodeRefused || unnamed != dns.RcodeRefused {
		t.Errorf("rcode %d with TLS 1.2, and %d without ALPN", old, unnamed)
	}
}

func TestSecondaryThatIsAlwaysAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Minute)
		defer cancel()
		st := new(state.State)
		order := func(_ context.Context, e state.Event) (_ state.Event, err error) {
			e.Index, e.At = st.Index()+1, time.Now()
			st, err = st.Apply(e)
			return e, err
		}
		_, _ = order(ctx, state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: rota.NewestFormat}})
		_ = raiseSerials(ctx, func() *state.State { return st }, func() []nameserver.SecondaryStatus {
			return []nameserver.SecondaryStatus{{Serial: st.Serial() + 1, Ahead: true}}
		}, order)
		if got := st.Index() - 1; got != 2 {
			t.Errorf("%d new serials in 90 minutes, want 2", got)
		}
	})
}
