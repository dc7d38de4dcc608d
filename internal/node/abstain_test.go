package node

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
)

// A vantage without an uplink abstains: its reports say so, and its opinions do not count until the uplink is back.
func TestAbstention(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		up := c.Listen("127.0.0.1:0")
		target := c.Listen("127.0.0.1:0")
		c.Begin(1, func(int) string {
			return fmt.Sprintf("vantage: {quorum: any, uplink: {checks: [\"tcp://%s\"]}}\ndefaults: {interval: 1s, timeout: 500ms, fall: 1, rise: 1}\n"+
				"services: {www.example.test: {endpoints: [127.0.0.1], check: \"tcp://{}:%d\"}}\n", up.Addr(), target.Addr().(*net.TCPAddr).Port)
		})
		m := c.Nodes[0]
		id := m.State().Targets()[0].ID
		is := func(s rota.Status) func() bool { return func() bool { return m.State().Verdict(id).Status == s } }
		heard := func() string {
			for _, r := range inside(m).own.Load().raft.Reports() {
				return r.Abstain
			}
			return "silent"
		}
		c.Await("the target is up", is(rota.Up))
		_ = up.Close()
		c.Await("it abstains", func() bool {
			return strings.HasPrefix(heard(), "cut off: 1 of its 1 uplink checks fail, and 1 must succeed: tcp://127.")
		})
		_ = target.Close()
		c.Await("it sees the target down", func() bool { o := inside(m).probing.ownReport().Opinion(id); return o != nil && o.Status == rota.Down })
		c.Await("it has said so", func() bool {
			for _, r := range inside(m).own.Load().raft.Reports() {
				return r.Abstain != "" && r.Opinion(id).Status == rota.Down
			}
			return false
		})
		index := m.State().Index()
		if !is(rota.Up)() {
			t.Error("an opinion of who abstains counts")
		}
		c.Listen(up.Addr().String())
		c.Await("it no longer abstains, and counts", func() bool { return heard() == "" && is(rota.Down)() })
		if m.State().Index() == index {
			t.Error("no event says so")
		}
	})
}

// Targets that failed while the vantage had no uplink are up again only after new probes. Until then it abstains.
func TestCutOffAndBack(t *testing.T) {
	nodetest.OnLoopbackAndInRealTime(t, func(t *testing.T, c *nodetest.Cluster) {
		up, target := c.Listen("127.0.0.1:0"), c.Listen("127.0.0.1:0")
		c.Begin(1, func(int) string {
			return fmt.Sprintf("vantage: {quorum: any, uplink: {checks: [\"tcp://%s\"]}}\ndefaults: {interval: 6s, timeout: 500ms, fall: 1, rise: 1}\n"+
				"services: {www.example.test: {endpoints: [127.0.0.1], check: \"tcp://{}:%d\"}}\n", up.Addr(), target.Addr().(*net.TCPAddr).Port)
		})
		m := c.Nodes[0]
		id := m.State().Targets()[0].ID
		sees := func(s rota.Status) bool {
			o := inside(m).probing.ownReport().Opinion(id)
			return o != nil && o.Status == s
		}
		c.Await("the target is up", func() bool { return m.State().Verdict(id).Status == rota.Up })
		_ = up.Close()
		c.Await("it abstains", func() bool { return inside(m).probing.ownReport().Abstain != "" })
		_ = target.Close()
		c.Await("it sees the target down", func() bool { return sees(rota.Down) })
		c.Listen(up.Addr().String())
		c.Listen(target.Addr().String())
		c.Await("it sees the target up and has a vote", func() bool {
			if v := m.State().Verdict(id); v.Status != rota.Up {
				t.Fatalf("the target is %v by votes that are left over: %+v", v.Status, v.Votes)
			}
			return sees(rota.Up) && inside(m).probing.ownReport().Abstain == ""
		})
	})
}
