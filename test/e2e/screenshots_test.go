//go:build linux

package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/rota"
)

var (
	screenshots = flag.String("screenshots", "", "write the pictures of the documentation into this directory")
	review      = flag.String("review", "", "with -screenshots: write pictures of all pages into this directory, which must exist")
)

// pictured is a service in the pictures. Its endpoints are positions in cluster.all.
type pictured struct {
	name, keys      string
	active, standby []int
}

var picturedServices = []pictured{
	{"www.example.org", "publish: bind, policy: {failback: manual}", []int{0}, []int{2}},
	{"api.example.org", "publish: bind", []int{0, 1}, []int{3}},
	{"shop.example.org", "publish: bind", []int{1}, []int{2}},
	{"git.example.org", "publish: bind", []int{1}, nil},
	{"app.example.net", "publish: dns", []int{0, 1, 2}, nil},
	{"cdn.example.net", "publish: dns", []int{2, 3}, nil},
}

// TestScreenshots takes the pictures of the documentation: three nodes, of which two cannot reach an endpoint. Some names
// are in BIND, and the others in rota's own name server.
func TestScreenshots(t *testing.T) {
	if *screenshots == "" {
		t.Skip("only with -screenshots DIR")
	}
	const token = "0123456789abcdef0123456789abcdef"
	tokenFile := filepath.Join(t.TempDir(), "token")
	if err := errors.Join(os.MkdirAll(*screenshots, 0o755), os.WriteFile(tokenFile, []byte(token), 0o600)); err != nil {
		t.Fatal(err)
	}
	c := newCluster(t, clusterOptions{
		sites: []string{"ams", "fra", "nyc"}, names: []string{"ams1", "fra1", "nyc1"},
		endpoints: 4, hold: "1s", bind: true, pages: tokenFile, pace: "interval: 3s",
	})
	for _, n := range c.nodes {
		n.write(c.picturedConfig(n))
	}
	first := c.nodes[0]
	c.bootstrap()
	first.stop()
	c.pastWeeks()
	first.start()
	for _, n := range c.nodes[1:] {
		c.join(n)
	}
	go askSteadily(t.Context(), c.client, first.dns, "app.example.net.")
	env := []string{
		"NODE=http://" + first.machine.addr + ":8080", "DIR=" + *screenshots, "REVIEW=" + *review, "TOKEN=" + token, "MAIN=" + c.all[0],
	}
	c.browserScript("screenshots.mjs", env, func(what string) string {
		switch what {
		case "let two of three vantages lose the main server":
			for _, n := range c.nodes[1:] {
				c.cut(n.machine, c.endpoints[0].machine)
			}
		case "repair the network":
			c.heal()
		}
		time.Sleep(25 * time.Second) // so that each state has some width in the charts
		return "done"
	})
}

func (c *cluster) picturedConfig(n *node) string {
	before, rest, _ := strings.Cut(c.configOf(n, strings.TrimSuffix(n.name, "1")), "services:\n")
	_, publisher, _ := strings.Cut(rest, "\npublish:")
	text := strings.NewReplacer("lb.test", "example.net", "ttl: 1s", "ttl: 30s", "127.0.0.1", c.nodes[0].machine.addr).Replace(before)
	text += "publish:" + publisher + "services:\n"
	for _, s := range picturedServices {
		text += fmt.Sprintf("  %s: {%s, check: \"http://{}/health\", endpoints: [", s.name, s.keys)
		for priority, positions := range [][]int{s.active, s.standby} {
			for _, i := range positions {
				text += fmt.Sprintf("{address: %s, site: %s, priority: %d}, ", c.all[i], c.shape.sites[i/2], priority+1)
			}
		}
		text += "]}\n"
	}
	return text
}

// askSteadily gives a name server answers to count, until ctx ends.
func askSteadily(ctx context.Context, from *machine, server, name string) {
	conn, err := from.dial("udp", server)
	if err != nil {
		return
	}
	defer conn.Close()
	for ctx.Err() == nil {
		_, _, _ = new(dns.Client).ExchangeWithConn(new(dns.Msg).SetQuestion(name, dns.TypeA), &dns.Conn{Conn: conn})
		time.Sleep(20 * time.Millisecond)
	}
}

// pastWeeks gives the first node a made-up history of three weeks. Ten hours ago, the first endpoint became slow and then
// failed for 50 minutes.
func (c *cluster) pastWeeks() {
	c.t.Helper()
	const step = 10 * time.Minute
	now := time.Now()
	at := now.Add(-21 * 24 * time.Hour)
	past := history.New(func() time.Time { return at })
	past.Resume()
	for ; at.Before(now); at = at.Add(step) {
		sinceFailure := at.Sub(now.Add(-10 * time.Hour))
		for _, s := range picturedServices {
			c.recordPast(past, s, at, sinceFailure)
		}
	}
	past.Pause()
	if err := past.Save(filepath.Join(c.nodes[0].data, "history")); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) recordPast(past *history.Store, s pictured, at time.Time, sinceFailure time.Duration) {
	fails := func(i int) bool { return i == 0 && sinceFailure >= 0 && sinceFailure < 50*time.Minute }
	serving := slices.DeleteFunc(slices.Clone(s.active), fails)
	if len(serving) == 0 {
		serving = s.standby
	}
	name, state, answer := rota.MustParseName(s.name), history.Up, history.Answer{TTL: 30}
	var endpoints []history.Endpoint
	for _, i := range slices.Concat(s.active, s.standby) {
		e := history.Answered{Address: netip.MustParseAddr(c.all[i]), Health: history.Up, Failed: at.Add(-5 * time.Second)}
		if fails(i) {
			e.Health, state = history.Down, history.Degraded
		}
		if slices.Contains(serving, i) {
			e.Share = 1 / float64(len(serving))
		}
		answer.Endpoints = append(answer.Endpoints, e)
		endpoints = append(endpoints, history.Endpoint{Address: e.Address, State: e.Health})
	}
	past.SetService(name, state, true, endpoints)
	past.SetAnswer(name, answer)
	for i, n := range c.nodes {
		past.SetVantage(n.name, history.Up, true)
		for _, e := range endpoints {
			took := time.Duration(400+400*i+70*(at.Hour()%5)) * time.Microsecond
			if e.Address.String() == c.all[0] && sinceFailure < 0 && sinceFailure > -2*time.Hour {
				took *= 3
			}
			past.SetVote(name, e.Address, n.name, e.State, rota.ProbeTimeOf(took))
		}
	}
}
