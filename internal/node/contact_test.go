package node

import (
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

func fourOfEachKind() string {
	text := "dns: {listen: \"127.0.0.1:53\", zones: {lb.test: {ns: [ns.example.net], delegated: false}}}\nservices:\n"
	for i := range 4 {
		const service = "  %s%d.lb.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: \"tcp://{}:%d\", publish: dns%s}\n"
		text += fmt.Sprintf(service, "www", i, 80+i, "") + fmt.Sprintf(service, "db", i, 90+i, ", policy: {failback: manual}")
	}
	return text
}

// withDefaultTiming runs a test with the services www0 to www3 and, with manual failback, db0 to db3. Each has its own check.
func withDefaultTiming(t *testing.T, name string, mode quickMode, nodes int, test func(*quickCluster)) {
	t.Run(fmt.Sprint(name, "/", mode, nodes), func(t *testing.T) {
		t.Parallel()
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			c := newQuickCluster(t, dir, fourOfEachKind(), nil, inMode(mode, nodes))
			time.Sleep(20 * time.Second)
			test(c)
		})
	})
}

// allOfKind checks the four services of a kind on all nodes that run, now and for some time.
func (c *quickCluster) allOfKind(kind, want string, lasting time.Duration) {
	c.t.Helper()
	for begun := time.Now(); ; time.Sleep(time.Second / 2) {
		for _, m := range c.nodes {
			for i := 0; i < 4 && m.running.Load() != nil; i++ {
				m.answers(fmt.Sprint(kind, i), want, 0)
			}
		}
		if time.Since(begun) >= lasting {
			return
		}
	}
}

// cutAll leaves each node only its way to some addresses for a time.
func (c *quickCluster) cutAll(lasting time.Duration, except ...string) {
	for _, m := range c.nodes {
		m.loseUplink(except...)
	}
	time.Sleep(lasting)
	for _, m := range c.nodes {
		m.reconnect()
	}
}

func TestRepairedNetworkMovesNobody(t *testing.T) {
	for _, x := range []struct {
		mode  quickMode
		nodes int
	}{{modeRaft, 2}, {modeRaft, 3}, {modeLease, 2}} {
		withDefaultTiming(t, "votes", x.mode, x.nodes, func(c *quickCluster) {
			for _, lasting := range []time.Duration{5 * time.Second, 9 * time.Second, 27 * time.Second} {
				c.cutAll(lasting, standbySite)
				c.allOfKind("db", mainSite, 25*time.Second)
			}
		})
	}
	withDefaultTiming(t, "verdicts made alone", modeRaft, 3, func(c *quickCluster) {
		c.setDialError(syscall.ETIMEDOUT, "c "+standbySite)
		time.Sleep(20 * time.Second)
		c.nodes[2].loseUplink()
		time.Sleep(30 * time.Second)
		c.setDialError(nil, "c "+standbySite)
		c.nodes[2].reconnect()
		c.allOfKind("www", mainSite, 20*time.Second)
	})
}

func TestLostContactStopsNoFailover(t *testing.T) {
	withDefaultTiming(t, "election", modeRaft, 3, func(c *quickCluster) {
		c.nodes[0].cutOff()
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			if c.nodes[1].running.Load().mode.contact().Lost {
				c.t.Fatal("an election counts as lost contact")
			}
		}
	})
	withDefaultTiming(t, "flapping", modeLease, 1, func(c *quickCluster) {
		c.setDialError(syscall.ETIMEDOUT, mainSite)
		for range 4 {
			c.cutAll(5*time.Second, standbySite)
			time.Sleep(2500 * time.Millisecond) // less than the timeout of a probe
		}
		c.allOfKind("db", standbySite, 0)
	})
}

func TestStartWithoutPeersProbesAtOnce(t *testing.T) {
	withDefaultTiming(t, "power cut", modeRaft, 3, func(c *quickCluster) {
		c.end()
		c.setStatus(rota.Down, mainSite)
		c.nodes[2].start()
		time.Sleep(3500 * time.Millisecond)
		c.allOfKind("www", standbySite, 0)
	})
}
