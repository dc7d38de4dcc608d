package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider/mock"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/patience"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// With real probes and queries, a sticky client gets the address that was foretold for it.
func TestForecastComesTrue(t *testing.T) {
	t.Parallel()
	servers, endpoints := map[string]net.Listener{}, ""
	for _, address := range []string{"127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4"} {
		l, err := net.Listen("tcp", address+":0")
		if err != nil {
			t.Skip(err)
		}
		defer l.Close()
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				_ = c.Close()
			}
		}()
		servers[address] = l
		endpoints += fmt.Sprintf("{address: %s, check: {type: tcp, port: %d, interval: 2s, fall: 2}},", address, l.Addr().(*net.TCPAddr).Port)
	}
	nodes := nodetest.StartInRealTime(t, 1, func(int) string {
		return "services: {www.example.test: {policy: {pick: sticky}, endpoints: [" + endpoints + "]}}"
	})
	m := nodes.AwaitLeader()
	nodes.Await("all are up", func() bool {
		st := m.State()
		return !slices.ContainsFunc(st.Targets(), func(x rota.Target) bool { return st.Verdict(x.ID).Status != rota.Up })
	})
	cl, err := client.New(client.Options{DataDir: m.Dir, Getenv: func(string) string { return "" }})
	if err != nil {
		t.Fatal(err)
	}
	foretell := func(in api.WhatIfRequest) (before, after string) {
		var out api.Forecast
		in.Name, in.Client = "www.example.test", "127.0.0.1"
		if err := cl.Call(t.Context(), "POST", "/api/v1/what-if", nil, in, &out); err != nil || len(out.Answers) != 1 {
			t.Fatalf("%+v, %v", out, err)
		}
		return nodetest.ForecastData(out.Answers[0].Before), nodetest.ForecastData(out.Answers[0].After)
	}
	awaitAnswer := func(want string) {
		nodes.Await("the answer is "+want, func() bool {
			r, err := dns.Exchange(new(dns.Msg).SetQuestion("www.example.test.", dns.TypeA), m.NameServerAddress())
			return err == nil && len(r.Answer) == 1 && r.Answer[0].(*dns.A).A.String() == want
		})
	}
	first, _ := foretell(api.WhatIfRequest{If: []string{"up *"}})
	_, second := foretell(api.WhatIfRequest{If: []string{"refuse=" + first}})
	awaitAnswer(first)
	_ = servers[first].Close()
	awaitAnswer(second)

	drain := api.OverrideRequest{Match: second, Action: "drain", For: "4m", Reason: "x"}
	_, third := foretell(api.WhatIfRequest{Override: &drain})
	if err := cl.Call(t.Context(), "POST", "/api/v1/overrides", nil, drain, nil); err != nil || second == first || third == second {
		t.Fatalf("%s, then %s, then %s: %v", first, second, third, err)
	}
	awaitAnswer(third)
}

// Leader and follower foretell what another DNS then has, also with faults that there are already. To ask changes nothing.
func TestForecastInACluster(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		const name = "www.example.test."
		c := nodetest.Start(t, dir, `services:
  www.example.test: {endpoints: [{address: 192.0.2.1, site: ams}, {address: 192.0.2.2, site: fra, priority: 2}], check: "tcp://{}:80", publish: bind}
`)
		time.Sleep(time.Minute)
		leader, bind := c.Leader(), c.Servers["bind"]
		others := slices.DeleteFunc(slices.Clone(c.Nodes), func(m *nodetest.Node) bool { return m == leader })
		question := func(n *Node, step string) api.Question {
			q := api.Question{State: n.State(), Names: []rota.Name{name}, Reload: step == "reload", CheckTarget: func(string) error { return nil }}
			if !q.Reload {
				q.Steps = []string{step}
			}
			return q
		}
		foretell := func(m *nodetest.Node, step, want, why string) {
			t.Helper()
			n := inside(m)
			q, active, writes := question(n, step), n.current.Load(), bind.Backend.(*mock.Backend).Counter()
			out, err := n.whatIf(t.Context(), q)
			if err != nil || nodetest.ForecastData(out.Answers[0].After) != want || !strings.Contains(fmt.Sprint(out.Answers[0].Why), why) {
				t.Fatalf("%s: %+v, %v; want %s", step, out, err, want)
			}
			if time.Sleep(10 * time.Second); n.State() != q.State || n.current.Load().replaced != active.replaced || bind.Backend.(*mock.Backend).Counter() != writes {
				t.Fatalf("%s: the question caused an event, a reload or a write", step)
			}
		}
		happens := func(want string) {
			t.Helper()
			time.Sleep(2 * time.Minute)
			if have, err := bind.Read(t.Context(), nodetest.Zone+".", []rota.Key{{Name: name, Type: rota.TypeA}}); err != nil || strings.Join(have.Sets[0].Data, " ") != want {
				t.Fatalf("the DNS has %v, %v; want %s", have.Sets, err, want)
			}
		}
		foretell(others[0], "down site:ams", "192.0.2.2", "")
		c.SetStatus(rota.Down, "192.0.2.1")
		happens("192.0.2.2")

		n := inside(others[0])
		draft := strings.Replace(c.Text(), "192.0.2.2", "192.0.2.3", 1)
		n.LoadDraft = func() (*config.Config, []string, error) {
			cfg, err := others[0].Parse(draft)
			return cfg, nil, err
		}
		foretell(others[0], "reload", "192.0.2.3", "")
		c.Edit("192.0.2.2", "192.0.2.3")
		happens("192.0.2.3")

		bind.Set(func() { bind.Refuses[""] = errors.New("refused") })
		c.SetStatus(rota.Up, "192.0.2.1")
		happens("192.0.2.3")
		foretell(leader, "down site:fra", "192.0.2.3", "refuses writes")
		foretell(leader, "up publisher:bind", "192.0.2.1", "")
		bind.ClearFaults()
		others[0].End()
		happens("192.0.2.1")

		n = inside(leader)
		ended, end := context.WithCancel(t.Context())
		end()
		if _, err := n.whatIf(ended, question(n, "down *")); !errors.Is(err, context.Canceled) {
			t.Errorf("after the end of the request: %v", err)
		}
		limited := question(n, "down 192.0.2.99")
		limited.Limited = true
		if _, err := n.whatIf(t.Context(), limited); err == nil || strings.Contains(err.Error(), "www") {
			t.Errorf("an error for a token that is limited to names: %v", err)
		}

		foretell(leader, "down site:ams node:"+others[1].Name, "192.0.2.1", "no node leads")
		others[1].End()
		c.SetStatus(rota.Down, "192.0.2.1")
		happens("192.0.2.1")
	})
}

// A forecast waits for the end of a restart only while the node would.
func TestForecastCountsRecentFailures(t *testing.T) {
	const (
		start   = "dns: {listen: '127.0.0.1:53', zones: {lb.test: {ns: [ns.example.net], delegated: false}}}\nservices:\n"
		service = "  w%d.lb.test: {endpoints: [192.0.2.10, {address: 192.0.2.11, priority: 2}], publish: [dns], " +
			"interval: %ds, check: {type: tcp, port: 80}}\n"
	)
	quick := fmt.Sprintf(service, 1, 2)
	slow := fmt.Sprintf(service, 2, 600) // Its own probes miss the failures, so only the count of the port moves it.
	for name, text := range map[string]string{"target": start + quick, "port": start + quick + slow} {
		t.Run(name, func(t *testing.T) {
			nodetest.WithReadiness(t, nodetest.Alone, 1, text, func(c *nodetest.Cluster) {
				n := inside(c.Nodes[0])
				longestLoss := func() (loss time.Duration) {
					forecast, err := n.whatIf(c.T.Context(), api.Question{
						State: n.State(), Steps: []string{"refuse 192.0.2.10"}, CheckTarget: func(string) error { return nil },
					})
					c.Must(err)
					for _, answer := range forecast.Answers {
						loss = max(loss, answer.FailsFor())
					}
					return loss
				}
				usual := longestLoss()
				for failures := 1; failures <= patience.Forgiven; failures++ {
					c.SetStatus(rota.Down, "192.0.2.10")
					time.Sleep(4 * time.Second)
					c.SetStatus(rota.Up, "192.0.2.10")
					time.Sleep(time.Minute)
					want := usual
					if failures == patience.Forgiven {
						want -= 3 * time.Second
					}
					if got := longestLoss(); got != want {
						c.T.Errorf("after %d failures, the forecast has %v, want %v", failures, got, want)
					}
				}
				time.Sleep(patience.Window)
				if got := longestLoss(); got != usual {
					c.T.Errorf("after the failures have expired, the forecast has %v, want %v", got, usual)
				}
			})
		})
	}
}
