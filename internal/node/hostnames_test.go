package node

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Only the leader looks up host names, and every node has their addresses. They survive a failing resolver, restarts and a new leader.
func TestHostNamesInACluster(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, dir, `services:
  www.example.test: {endpoints: [192.0.2.10, web.example.net], check: "tcp://{}:80", publish: bind}
`)
		resolves := false
		set := func(addresses string) {
			resolves = addresses != ""
			c.SetHostName("web.example.net.", addresses)
			c.ForgetLookups()
		}
		expect := func(when, want string) {
			t.Helper()
			synctest.Wait()
			for _, m := range c.Nodes {
				if !m.IsRunning() {
					continue
				}
				n := inside(m)
				x, _ := explain.Answer(n.State(), "www.example.test.", rota.TypeA)
				if got := strings.Join(x.Answer, " "); got != want {
					t.Errorf("%s: node %s answers %q, want %q", when, m.Name, got, want)
				}
				if troubled := strings.Contains(fmt.Sprint(n.own.Load().discovery.Troubles()), "web.example.net: server misbehaving"); troubled != (m == c.Leader() && !resolves) {
					t.Errorf("%s: node %s reports %q", when, m.Name, n.own.Load().discovery.Troubles())
				}
				if m != c.Leader() && m.Lookups() > 0 {
					t.Errorf("%s: node %s does not lead and has looked up names", when, m.Name)
				}
			}
		}
		c.Advance(2 * time.Minute)
		expect("no resolver yet", "192.0.2.10")
		set("192.0.2.11")
		c.Advance(2 * time.Minute)
		expect("an answer", "192.0.2.10 192.0.2.11")
		set("")
		first := c.Leader()
		first.End()
		c.Advance(time.Hour)
		expect("a new leader without a resolver", "192.0.2.10 192.0.2.11")
		first.Start()
		c.Advance(time.Minute)
		c.Edit("[192.0.2.10, web", "[192.0.2.12, web")
		c.Advance(2 * time.Minute)
		expect("an edit", "192.0.2.11 192.0.2.12")
		for _, m := range c.Nodes {
			if n := inside(m); n.fileDifferences() != nil {
				t.Errorf("node %s: %v", m.Name, n.fileDifferences())
			}
		}
		set("192.0.2.13")
		c.Advance(20 * time.Minute)
		expect("other addresses", "192.0.2.12 192.0.2.13")
	})
}
