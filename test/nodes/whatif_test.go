package nodes

import (
	"fmt"
	"net"
	"slices"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/client"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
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
