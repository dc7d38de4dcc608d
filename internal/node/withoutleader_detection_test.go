package node

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
)

func TestLostContactStopsNoFailover(t *testing.T) {
	nodetest.WithDefaultTiming(t, "election", nodetest.Raft, 3, func(c *nodetest.Cluster) {
		c.Nodes[0].CutOff()
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			if inside(c.Nodes[1]).mode.contact().Lost {
				c.T.Fatal("an election counts as lost contact")
			}
		}
	})
	nodetest.WithDefaultTiming(t, "flapping", nodetest.Lease, 1, func(c *nodetest.Cluster) {
		c.SetDialError(syscall.ETIMEDOUT, nodetest.MainSite)
		for range 4 {
			c.CutAll(5*time.Second, nodetest.StandbySite)
			time.Sleep(2500 * time.Millisecond) // less than the timeout of a probe
		}
		c.WantAnswersOfKind("db", nodetest.StandbySite, 0)
	})
}

// A node behind a firewall still reaches the others, as during an election. It must not wait for the end of one if it knows that a leader has new events.
func TestNodeThatTheLeaderCannotReachFollowsSoon(t *testing.T) {
	for name, tc := range map[string]struct {
		node     int
		restarts bool
	}{"former leader": {0, false}, "follower": {2, false}, "restarted follower": {2, true}} {
		nodetest.WithDefaultTiming(t, name, nodetest.Raft, 3, func(c *nodetest.Cluster) {
			blocked, other := c.Nodes[tc.node], c.Nodes[1]
			c.SetStatus(rota.Down, nodetest.MainSite)
			blocked.BlockIncoming()
			if tc.restarts {
				blocked.Kill()
			}
			c.Await("the failover", func() bool {
				got, _ := other.Resolve("db0.lb.test")
				return fmt.Sprint(got) == "["+nodetest.StandbySite+"]"
			})
			if tc.restarts {
				blocked.Start()
			}
			time.Sleep(5 * time.Second) // nodes ask for each other's health every 4 s
			blocked.WantAnswer("db0", nodetest.StandbySite, 0)

			time.Sleep(30 * time.Second)
			c.Order(1, "POST freeze", api.FreezeRequest{Reason: "a fetched event is no heartbeat"})
			time.Sleep(time.Second)
			own := inside(blocked).own.Load()
			if said := own.members.WhyUndecided(own.raft.Status()); !strings.Contains(said, "this node's cluster port") {
				c.T.Errorf("while another node leads: %s", said)
			}
			blocked.CutOff()
			time.Sleep(10 * time.Second)
			if said := own.members.WhyUndecided(own.raft.Status()); !strings.Contains(said, "there is no leader") {
				c.T.Errorf("while no node answers: %s", said)
			}
		})
	}
}

// A firewall closes just before a vote is sent. The leader does not wait until it misses a regular report.
func TestLeaderLearnsOfAnUndeliveredVote(t *testing.T) {
	nodetest.WithDefaultTiming(t, "two nodes", nodetest.Raft, 2, func(c *nodetest.Cluster) {
		follower := inside(c.Nodes[1])
		c.SetDialError(syscall.ETIMEDOUT, nodetest.MainSite)
		for !slices.ContainsFunc(follower.probing.ownReport().Opinions, func(o *rota.Opinion) bool { return o.Status == rota.Down }) {
			time.Sleep(time.Millisecond)
		}
		c.Nodes[0].BlockIncoming()
		time.Sleep(8 * time.Second)
		for _, m := range c.Nodes {
			if m.Status().AloneSince.IsZero() {
				c.T.Errorf("%s does not decide alone", m.Name)
			}
		}
	})
}

func TestFollowerThatCannotAskAStuckLeader(t *testing.T) {
	nodetest.WithDefaultTiming(t, "two nodes", nodetest.Raft, 2, func(c *nodetest.Cluster) {
		c.Nodes[0].Room.Store(nodetest.DiskHangs)
		defer c.Nodes[0].Room.Store(0)
		c.SetStatus(rota.Down, nodetest.StandbySite) // the leader's tasks fail at this verdict, again and again
		time.Sleep(nodetest.MaxOutage)
		c.SetStatus(rota.Up, nodetest.StandbySite)
		c.Nodes[1].BlockOutgoing()
		for range 90 {
			if time.Sleep(time.Second); inside(c.Nodes[1]).stalledSince().IsZero() {
				c.T.Fatal("the follower relies on the leader")
			}
		}
	})
}

// A ready that ends nothing waits only one second for its event. With the slow heartbeat of this cluster, that is no stall.
func TestOrderDoesNotMakeASlowNodeDecideAlone(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, dir, nodetest.FourOfEachKind())
		time.Sleep(20 * time.Second)
		m := c.Nodes[2]
		slow, leader := inside(m), inside(c.Leader())
		_, err := m.DrainMainSite("www1", false)
		c.Must(err)
		m.BlockIncoming()
		defer m.Reconnect()
		time.AfterFunc(100*time.Millisecond, m.CutOff)
		err = m.Request("DELETE overrides?match=www0.lb.test", nil, nil)
		if slow.State().Index() >= leader.State().Index() {
			t.Fatalf("the node lacks no event; the reply: %v", err)
		}
		if slow.local.current.Load() != nil {
			t.Error("the node decides alone")
		}
	})
}
