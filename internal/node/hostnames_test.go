package node

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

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
		c := newQuickCluster(t, dir, `services:
  www.example.test: {endpoints: [192.0.2.10, web.example.net], check: "tcp://{}:80", publish: bind}
`, nil)
		set := func(addresses string) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.hosts["web.example.net."], c.asked = addresses, map[string]int{}
		}
		expect := func(when, want string) {
			t.Helper()
			synctest.Wait()
			for _, m := range c.nodes {
				n := m.running.Load()
				if n == nil {
					continue
				}
				x, _ := explain.Answer(n.State(), "www.example.test.", rota.TypeA)
				if got := strings.Join(x.Answer, " "); got != want {
					t.Errorf("%s: node %s answers %q, want %q", when, m.name, got, want)
				}
				if troubled := strings.Contains(fmt.Sprint(n.own.Load().discovery.Troubles()), "web.example.net: server misbehaving"); troubled != (m == c.leader() && c.hosts["web.example.net."] == "") {
					t.Errorf("%s: node %s reports %q", when, m.name, n.own.Load().discovery.Troubles())
				}
				if m != c.leader() && c.asked[m.name] > 0 {
					t.Errorf("%s: node %s does not lead and has looked up names", when, m.name)
				}
			}
		}
		c.advance(2 * time.Minute)
		expect("no resolver yet", "192.0.2.10")
		set("192.0.2.11")
		c.advance(2 * time.Minute)
		expect("an answer", "192.0.2.10 192.0.2.11")
		set("")
		first := c.leader()
		first.end()
		c.advance(time.Hour)
		expect("a new leader without a resolver", "192.0.2.10 192.0.2.11")
		first.start()
		c.advance(time.Minute)
		c.edit("[192.0.2.10, web", "[192.0.2.12, web")
		c.advance(2 * time.Minute)
		expect("an edit", "192.0.2.11 192.0.2.12")
		for _, m := range c.nodes {
			if n := m.running.Load(); n.fileDifferences() != nil {
				t.Errorf("node %s: %v", m.name, n.fileDifferences())
			}
		}
		set("192.0.2.13")
		c.advance(20 * time.Minute)
		expect("other addresses", "192.0.2.12 192.0.2.13")
	})
}
