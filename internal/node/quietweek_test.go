package node

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/nameserver"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// queryCounters returns the counters of a name server after queries of many kinds, several times. It runs in real time,
// since it has real clients.
func queryCounters(t *testing.T) []nameserver.Stats {
	t.Helper()
	n, err := New(parsed(t, `node: {name: a, data_dir: %q}
api: {listen: ""}
dns: {listen: "127.0.0.1:0", zones: {lb.example.test: {ns: [ns.example.net]}}}
services: {www.lb.example.test: {endpoints: [192.0.2.1]}}
`, t.TempDir()), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	awaitLeadership(t, n)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- n.dns.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		n.own.Load().raft.Close()
	}()
	conn, err := net.Dial("udp", n.dns.Addrs()[0].String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	var out []nameserver.Stats
	for range 20 {
		for _, q := range []struct {
			name  string
			qtype uint16
			class uint16
			code  int
		}{
			{"www.lb.example.test.", dns.TypeA, dns.ClassINET, dns.OpcodeQuery},
			{"lb.example.test.", dns.TypeAXFR, dns.ClassINET, dns.OpcodeQuery},
			{"lb.example.test.", dns.TypeSOA, dns.ClassINET, dns.OpcodeUpdate},
			{"lb.example.test.", dns.TypeSOA, dns.ClassINET, dns.OpcodeNotify},
			{"version.bind.", dns.TypeTXT, dns.ClassCHAOS, dns.OpcodeQuery},
			{"www.example.com.", dns.TypeA, dns.ClassINET, dns.OpcodeQuery},
			{"nobody.lb.example.test.", dns.TypeA, dns.ClassINET, dns.OpcodeQuery},
		} {
			m := new(dns.Msg).SetQuestion(q.name, q.qtype)
			m.Question[0].Qclass, m.Opcode = q.class, q.code
			b, err := m.Pack()
			if err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Write(b); err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Read(make([]byte, 4096)); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := conn.Write([]byte("no question at all")); err != nil {
			t.Fatal(err)
		}
		out = append(out, n.dns.Stats())
	}
	return out
}

// queriedServer reports these counters one after the other, and begins again after a restart.
type queriedServer struct {
	stats []nameserver.Stats
	next  int
}

func (*queriedServer) Describe(chan<- *prometheus.Desc) {}

func (a *queriedServer) Collect(out chan<- prometheus.Metric) {
	nameserverMetrics(api.MetricWriter{Out: out}, a.stats[a.next%len(a.stats)])
	a.next++
}

// No alert fires in a week without faults, although there are deploys, restarts of endpoints and of nodes, a new
// leader, edits, maintenance, a publisher in a dry run, a disabled service, and queries of strangers. The days are
// short, since few rules look back for longer.
//
// There are three exceptions, which `rota status` also lists. The removed service and the edited record each leave a
// note. The disabled service has an outage while its host is off, because clients still get that address.
func TestNoAlertInQuietWeek(t *testing.T) {
	testhelp.Full(t)
	testhelp.NoRace(t)
	t.Parallel()
	strangers := queryCounters(t)
	dir := t.TempDir()
	var read *nodetest.Scrapes
	synctest.Test(t, func(t *testing.T) {
		queries := prometheus.NewRegistry()
		queries.MustRegister(&queriedServer{stats: strangers})
		c := nodetest.Start(t, dir, nodetest.WeekText, func(c *nodetest.Cluster) { c.MoreMetrics = queries })
		day := func(what string, f func()) {
			t.Helper()
			begun := time.Now()
			c.Log("%s", what)
			f()
			c.Advance(30*time.Minute - time.Since(begun))
		}
		day("a deploy, one host after the other", func() {
			for _, a := range []string{"192.0.2.10", "192.0.2.11", "192.0.2.12"} {
				c.SetOverride(1, rota.ActionDrain, "www.example.test", 4*time.Minute, a)
				c.Advance(2 * time.Minute)
				c.SetStatus(rota.Down, a)
				c.Advance(time.Minute)
				c.SetStatus(rota.Up, a)
				c.Advance(4 * time.Minute)
			}
		})
		day("five deploys within half an hour", func() {
			for range 5 {
				c.SetOverride(0, rota.ActionDrain, "www.example.test", time.Hour, "192.0.2.10")
				c.Advance(2 * time.Minute)
				c.Order(0, "DELETE overrides?match=www.example.test/192.0.2.10", nil)
				c.Advance(4 * time.Minute)
			}
		})
		day("new versions of rota, one node after the other, the leader among them", func() {
			for _, m := range c.Nodes {
				m.End()
				c.Advance(2 * time.Minute)
				m.Start()
				c.Advance(5 * time.Minute)
			}
		})
		day("edits, one of them in two steps", func() {
			c.Edit("services:\n", "services:\n  new.example.test: {endpoints: [192.0.2.40, 192.0.2.41], checks: [alive], publish: [bind]}\n")
			c.Advance(15 * time.Minute)
			c.Edit("services:\n", "services:\n  half")
			c.Advance(time.Minute)
			c.Edit("services:\n  half", "services:\n")
			c.Advance(5 * time.Minute)
			c.Edit("  new.example.test: {endpoints: [192.0.2.40, 192.0.2.41], checks: [alive], publish: [bind]}\n", "")
		})
		day("maintenance of hosts that are off meanwhile", func() {
			c.SetOverride(2, rota.ActionMaintenance, "www.example.test", 30*time.Minute, "192.0.2.10")
			c.SetOverride(0, rota.ActionMaintenance, "api.example.test", 30*time.Minute, "192.0.2.20")
			c.SetStatus(rota.Down, "192.0.2.10", "192.0.2.20", "192.0.2.20:81")
			c.Advance(28 * time.Minute)
			c.SetStatus(rota.Up, "192.0.2.10", "192.0.2.20", "192.0.2.20:81")
		})
		day("another leader, and a service that is switched off before its hosts are", func() {
			was := c.Leader()
			c.Transfer("")
			c.Advance(10 * time.Minute)
			if c.Leader() == was {
				t.Error("the same node leads")
			}
			c.Edit("disabled: false", "disabled: true")
			c.Advance(time.Minute)
			c.SetStatus(rota.Down, "192.0.2.30")
			c.Advance(17 * time.Minute)
			c.SetStatus(rota.Up, "192.0.2.30")
		})
		day("a host restarts, and somebody edits a record by hand", func() {
			c.SetStatus(rota.Down, "192.0.2.11")
			c.Advance(3 * time.Minute)
			c.SetStatus(rota.Up, "192.0.2.11")
			c.ChangeRecord("slow", rota.Key{Name: "www.example.test.", Type: rota.TypeA}, "192.0.2.99")
		})
		day("a freeze, in which a host restarts", func() {
			c.Order(0, "POST freeze", api.FreezeRequest{Reason: "a test"})
			c.Advance(5 * time.Minute)
			c.SetStatus(rota.Down, "192.0.2.12")
			c.Advance(3 * time.Minute)
			c.SetStatus(rota.Up, "192.0.2.12")
			c.Advance(15 * time.Minute)
			c.Order(0, "DELETE freeze", nil)
		})
		read = c.Scrapes
	})
	allAlerts := nodetest.Question{
		Expr: `max by (alertname, kind) (max_over_time(ALERTS{alertstate="firing"}[7d]))`,
		At:   read.End(),
		Want: []string{
			`{alertname="RotaNote",kind="overwritten"}`,
			`{alertname="RotaNote",kind="removed"}`,
			`{alertname="RotaOutage",kind="dead"}`,
		},
	}
	const (
		outage    = `ALERTS{alertstate="firing",alertname="RotaOutage"}`
		hostIsOff = `rota_service_dead_addresses{service="old.example.test"} > 0`
	)
	otherOutages := nodetest.Question{Expr: "max_over_time((" + outage + " unless on () " + hostIsOff + ")[4h:1m])", At: read.End()}
	read.Ask(t, nodetest.AsTheyAre, allAlerts, otherOutages)
}
