//go:build linux

package e2e

import (
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/rota"
)

var screenshots = flag.String("screenshots", "", "write the pictures of the documentation into this directory")

// TestScreenshots takes the pictures of the documentation: three nodes, of which two cannot reach an endpoint.
func TestScreenshots(t *testing.T) {
	if *screenshots == "" {
		t.Skip("only with -screenshots DIR")
	}
	dir, err := filepath.Abs(*screenshots)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	c := newCluster(t, clusterOptions{sites: []string{"ams", "fra", "nyc"}, names: []string{"ams1", "fra1", "nyc1"}, endpoints: 4, hold: "1s"})
	e := c.all
	services := map[string][]string{"api": e[:2], "cdn": e[2:], "git": e[1:2], "mail": e[2:3], "shop": e[1:3]}
	for _, n := range c.nodes {
		text := strings.ReplaceAll(c.configOf(n, strings.TrimSuffix(n.name, "1")), "lb.test", "example.org")
		text = strings.Replace(text, `api: {listen: ""}`, fmt.Sprintf("api: {listen: \"%s:8080\", dashboard: {anonymous: read}}", n.machine.addr), 1)
		text = strings.Replace(text, "IN A 127.0.0.1", "IN A "+c.nodes[0].machine.addr, 1) // a name server that answers
		for name, endpoints := range services {
			text += fmt.Sprintf("  %s.example.org: {endpoints: [%s], check: \"http://{}:80/\"}\n", name, strings.Join(endpoints, ", "))
		}
		n.write(text)
	}
	c.bootstrap()
	c.nodes[0].stop()
	services["www"] = e
	c.pastHour(services)
	c.nodes[0].start()
	for _, n := range c.nodes[1:] {
		c.join(n)
	}
	c.browserScript("screenshots.mjs", []string{"NODE=http://" + c.nodes[0].machine.addr + ":8080", "DIR=" + dir}, func(what string) string {
		if !strings.HasPrefix(what, "let") {
			time.Sleep(5 * time.Second)
			return "done"
		}
		lost := c.endpoints[0]
		for _, n := range c.nodes[1:] {
			c.cut(n.machine, lost.machine)
		}
		return lost.addr
	})
}

// pastHour gives the first node the history of an hour, in which the last endpoint was down for some minutes.
func (c *cluster) pastHour(services map[string][]string) {
	c.t.Helper()
	at := time.Now().Add(-time.Hour)
	past := history.New(func() time.Time { return at })
	past.Resume()
	record := func(last history.State) {
		for name, addresses := range services {
			state, endpoints := history.Up, []history.Endpoint{}
			for _, a := range addresses {
				e := history.Endpoint{Address: netip.MustParseAddr(a), State: history.Up}
				if a == c.all[len(c.all)-1] {
					e.State = last
				}
				if e.State != history.Up {
					state = history.Degraded
				}
				endpoints = append(endpoints, e)
			}
			service := rota.MustParseName(name + ".example.org")
			past.SetService(service, state, true, endpoints)
			for i, n := range c.nodes {
				past.SetVantage(n.name, history.Up, true)
				for _, e := range endpoints {
					past.SetVote(service, e.Address, n.name, e.State, rota.ProbeTimeOf(time.Duration(2+9*i)*time.Millisecond))
				}
			}
		}
	}
	record(history.Up)
	at = at.Add(25 * time.Minute)
	record(history.Down)
	at = at.Add(4 * time.Minute)
	record(history.Up)
	at = time.Now()
	past.Pause()
	if err := past.Save(filepath.Join(c.nodes[0].data, "history")); err != nil {
		c.t.Fatal(err)
	}
}
