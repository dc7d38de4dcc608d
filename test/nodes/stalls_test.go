package nodes

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func nobodyIsAlone(c *nodetest.Cluster) {
	c.T.Helper()
	for _, m := range c.Nodes {
		if !m.Status().AloneSince.IsZero() {
			c.T.Fatalf("%s decides alone", m.Name)
		}
	}
}

func TestLeaderWithoutVotes(t *testing.T) {
	nodetest.WithDefaultTiming(t, "hands over", nodetest.Raft, 3, func(c *nodetest.Cluster) {
		c.Nodes[0].BlockIncoming()
		c.SetDialError(syscall.ETIMEDOUT, nodetest.MainSite)
		time.Sleep(nodetest.MaxOutage)
		c.WantAnswersOfKind("www", nodetest.StandbySite, 15*time.Second)
		c.WantAnswersOfKind("db", nodetest.StandbySite, 0) // the former leader fetches it
	})
	nodetest.WithDefaultTiming(t, "nobody hears more", nodetest.Raft, 2, func(c *nodetest.Cluster) {
		c.Nodes[0].BlockIncoming()
		c.SetDialError(syscall.ETIMEDOUT, nodetest.MainSite)
		time.Sleep(nodetest.MaxOutage)
		c.WantAnswersOfKind("www", nodetest.StandbySite, 0)
		if said := fmt.Sprint(c.Nodes[1].Problems()); !strings.Contains(said, "too few votes reach the leader") {
			c.T.Errorf("the problems do not name the cause: %s", said)
		}
		c.Nodes[0].Reconnect()
		time.Sleep(nodetest.UntilAgreed)
		c.WantAgreement("db0", nodetest.StandbySite)
	})
	nodetest.WithDefaultTiming(t, "the follower tells its failover", nodetest.Raft, 2, func(c *nodetest.Cluster) {
		c.Edit("services:\n", "notify: [{type: webhook, url: \"https://hooks.example.test\"}]\nservices:\n")
		c.Nodes[0].BlockIncoming()
		c.SetDialError(syscall.ETIMEDOUT, "b "+nodetest.MainSite)
		time.Sleep(nodetest.MaxOutage + time.Minute)
		isFailover := func(m notify.Message) bool { return m.Node == "b" && strings.Contains(m.Text, "get the standby") }
		if !slices.ContainsFunc(c.Messages(), isFailover) {
			c.T.Errorf("b has failed over, but the receiver was told %q", c.Told())
		}
	})
	nodetest.WithDefaultTiming(t, "old votes of unheard nodes", nodetest.Raft, 3, func(c *nodetest.Cluster) {
		for _, m := range c.Nodes[1:] {
			m.BlockOutgoing()
			c.Net.Cut(m.Host, nodetest.MainSite)
		}
		time.Sleep(30 * time.Second)
		c.Net.RepairAll()
		c.WantAnswersOfKind("db", nodetest.MainSite, 20*time.Second)
	})
	nodetest.WithDefaultTiming(t, "enough votes, and a tie", nodetest.Raft, 3, func(c *nodetest.Cluster) {
		c.Nodes[2].BlockOutgoing()
		c.SetStatus(rota.Down, "a "+nodetest.MainSite)
		time.Sleep(time.Minute)
		nobodyIsAlone(c)
	})
}

func TestFollowerWithoutDisk(t *testing.T) {
	for name, room := range map[string]int64{"full": nodetest.DiskFull, "hangs": nodetest.DiskHangs} {
		nodetest.WithDefaultTiming(t, name, nodetest.Raft, 3, func(c *nodetest.Cluster) {
			last := c.Nodes[2]
			stored := last.Status().Last
			last.Room.Store(room)
			defer last.Room.Store(0)
			c.SetStatus(rota.Down, nodetest.MainSite)
			time.Sleep(nodetest.MaxOutage)
			c.WantAnswersOfKind("db", nodetest.StandbySite, 0)
			c.SetStatus(rota.Up, nodetest.MainSite)
			time.Sleep(time.Minute)
			c.WantAnswersOfKind("db", nodetest.StandbySite, 0)
			nobodyIsAlone(c)
			if now := last.Status().Last; now != stored {
				c.T.Errorf("its log ends at %d, but it has stored only %d", now, stored)
			}
			if room == nodetest.DiskFull {
				last.Kill()
				last.Start()
				c.WantAnswersOfKind("db", nodetest.StandbySite, 0)
			}

			c.Nodes[0].Kill() // it decides alone from what it has fetched
			c.SetStatus(rota.Down, nodetest.MainSite)
			time.Sleep(nodetest.MaxOutage)
			c.WantAnswersOfKind("www", nodetest.StandbySite, 0)
			c.WantAnswersOfKind("db", nodetest.StandbySite, 0)

			last.Kill()
			last.Room.Store(0)
			last.Start()
			c.Nodes[0].Start()
			time.Sleep(nodetest.UntilAgreed)
			c.WantAgreement("db0", nodetest.StandbySite)
		})
	}
}

func TestFetchedStateOutlastsARestart(t *testing.T) {
	for name, fault := range map[string]func(*nodetest.Node){
		"firewall":  (*nodetest.Node).BlockIncoming,
		"full disk": func(m *nodetest.Node) { m.Room.Store(nodetest.DiskFull) },
	} {
		nodetest.WithDefaultTiming(t, name, nodetest.Raft, 3, func(c *nodetest.Cluster) {
			last := c.Nodes[2]
			defer last.Room.Store(0)
			fault(last)
			c.SetStatus(rota.Down, nodetest.MainSite)
			time.Sleep(nodetest.MaxOutage)
			c.SetStatus(rota.Up, nodetest.MainSite)
			last.Kill()
			last.CutOff()
			last.Start()
			last.WantAnswer("db0", nodetest.StandbySite, 10*time.Second)
		})
	}
}

// The main site dies while it is drained. That changes no answer, so the next process does not know it.
func TestReadyAfterARestartWaitsForTheFirstProbe(t *testing.T) {
	for _, mode := range []nodetest.Mode{nodetest.Raft, nodetest.Lease} {
		for i, name := range []string{"former leader", "other node"} {
			nodetest.WithDefaultTiming(t, name, mode, 2, func(c *nodetest.Cluster) {
				m := c.Nodes[i]
				_, err := m.DrainMainSite("www0", false)
				c.Must(err)
				time.Sleep(20 * time.Second)
				m.CutOff()
				m.SetAPIServer(kubetest.Silent)
				defer m.Reconnect()
				c.SetDialError(syscall.ETIMEDOUT, nodetest.MainSite)
				time.Sleep(time.Minute)
				m.Kill()
				m.Start()
				time.Sleep(5 * time.Second)
				c.Must(m.Request("DELETE overrides?match=www0.lb.test&here=true", nil, nil))
				m.WantAnswer("www0", nodetest.StandbySite, 20*time.Second)
			})
		}
	}
}

// Each new watch is silent, too, as behind a proxy that buffers.
func TestStandbyWithSilentWatchesFollowsWhatItConfirms(t *testing.T) {
	nodetest.WithDefaultTiming(t, "orders in a row", nodetest.Lease, 3, func(c *nodetest.Cluster) {
		m := c.Nodes[2]
		m.SetAPIServer(kubetest.SilentWatches)
		for range 3 {
			_, err := m.DrainMainSite("www0", false)
			c.Must(err)
			m.WantAnswer("www0", nodetest.StandbySite, 0)
			c.Must(m.Request("DELETE overrides?match=www0.lb.test", nil, nil))
			m.WantAnswer("www0", nodetest.MainSite, 0)
		}
		nobodyIsAlone(c)
	})
}

// The leader commits the order, but the node that got it does not receive the event.
func TestOrderCountsAtANodeThatGetsNoEvents(t *testing.T) {
	for name, tt := range map[string]struct {
		mode  nodetest.Mode
		fault func(*nodetest.Node)
	}{
		"firewall":     {nodetest.Raft, (*nodetest.Node).BlockIncoming},
		"full disk":    {nodetest.Raft, func(m *nodetest.Node) { m.Room.Store(nodetest.DiskFull) }},
		"disk hangs":   {nodetest.Raft, func(m *nodetest.Node) { m.Room.Store(nodetest.DiskHangs) }},
		"silent watch": {nodetest.Lease, func(m *nodetest.Node) { m.SetAPIServer(kubetest.SilentWatches) }},
	} {
		for _, here := range []bool{true, false} {
			nodetest.WithDefaultTiming(t, fmt.Sprint(name, "/here=", here), tt.mode, 3, func(c *nodetest.Cluster) {
				m := c.Nodes[2]
				defer m.Room.Store(0)
				tt.fault(m)
				time.AfterFunc(100*time.Millisecond, m.CutOff) // after the reply of the leader, so that the node cannot fetch the state
				reply, err := m.DrainMainSite("www0", here)
				if err != nil || reply.Event == 0 || reply.Local != nil || len(reply.Answers) != 1 {
					c.T.Fatalf("reply: %+v, error: %v", reply, err)
				}
				m.WantAnswer("www0", nodetest.StandbySite, time.Second)

				c.Must(c.Leader().Request("DELETE overrides?match=www0.lb.test", nil, nil))
				m.Room.Store(0)
				m.Reconnect()
				c.Leader().WantAnswer("www0", nodetest.MainSite, nodetest.UntilAgreed) // the drain counts only once
				c.WantAgreement("www0", nodetest.MainSite)
			})
		}
	}
}

// The leader does not know the drain when the person ends it there.
func TestReadyEndsADrainThatWaitsOnAnotherNode(t *testing.T) {
	for name, tt := range map[string]struct {
		mode        nodetest.Mode
		query       string
		drainsOther bool
	}{
		"raft":              {nodetest.Raft, "www0.lb.test", false},
		"Lease":             {nodetest.Lease, "www0.lb.test", false},
		"everyone":          {nodetest.Raft, "www0.lb.test&everyone=true&author=bob", false},
		"one of two drains": {nodetest.Raft, nodetest.MainSite, true},
	} {
		nodetest.WithDefaultTiming(t, name, tt.mode, 3, func(c *nodetest.Cluster) {
			m := c.Nodes[2]
			m.CutOff()
			time.Sleep(time.Minute)
			_, err := m.DrainMainSite("www0", true)
			c.Must(err)
			if time.Sleep(time.Second); tt.drainsOther {
				_, err = c.Leader().DrainMainSite("www1", false)
				c.Must(err)
			}
			var reply api.OverrideReply
			err = c.Leader().Request("DELETE overrides?match="+tt.query, nil, &reply)
			if (err == nil) != tt.drainsOther || len(reply.Lifted) != rota.OneIf(tt.drainsOther) {
				c.T.Errorf("lifted: %v, error: %v", reply.Lifted, err)
			}
			m.Reconnect()
			c.Leader().WantAnswer("www0", nodetest.MainSite, nodetest.UntilAgreed)
			c.WantAgreement("www0", nodetest.MainSite)
		})
	}
}

func TestUnstoredFailureOutlastsARestartOfTheHolder(t *testing.T) {
	nodetest.WithDefaultTiming(t, "crash", nodetest.Lease, 2, func(c *nodetest.Cluster) {
		holder := c.Nodes[0]
		holder.Process().ForbidStoring(true)
		c.SetDialError(syscall.ETIMEDOUT, nodetest.MainSite)
		time.Sleep(nodetest.MaxOutage)
		holder.Kill()
		holder.Start()
		holder.WantAnswer("www0", nodetest.StandbySite, nodetest.MaxOutage)
	})
}

func TestStandbyFinishesItsProbesAfterAShortStall(t *testing.T) {
	nodetest.WithDefaultTiming(t, "lease", nodetest.Lease, 2, func(c *nodetest.Cluster) {
		m := c.Nodes[1]
		c.SetDialError(syscall.ETIMEDOUT, m.Name+" "+nodetest.MainSite)
		m.SetAPIServer(kubetest.Refused)
		c.Await("it decides alone", func() bool { return !m.Status().AloneSince.IsZero() })
		m.SetAPIServer(kubetest.Connected)
		time.Sleep(4 * time.Second)
		if m.Status().AloneSince.IsZero() {
			c.T.Error("it has stopped before its first vote on " + nodetest.MainSite)
		}
		time.Sleep(nodetest.UntilAgreed)
		c.WantAgreement("www0", nodetest.MainSite)
	})
}

func TestStandbyDecidesWhileTheHolderAbstains(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := newFaultRun(t, dir, faultPlan{faultSetup: faultSetupNamed("lease"), checksUplink: true}, nodetest.FaultsText)
		holder := c.Leader()
		c.Net.Cut(holder.Host, nodetest.UplinkHost)
		c.SetDialError(syscall.ETIMEDOUT, nodetest.MainSite)
		time.Sleep(nodetest.MaxOutage)
		holder.Others()[0].WantAnswer("www", nodetest.StandbySite, 10*time.Second)
	})
}

// replaceLeaders ends several leaders, each after it has led for some time, and returns whether a node has decided alone before it was ended itself.
func replaceLeaders(c *nodetest.Cluster, times int, after time.Duration, end func(*nodetest.Node)) (alone bool) {
	const step = 50 * time.Millisecond
	var ended []*nodetest.Node
	var last *nodetest.Node
	for led, begun := time.Duration(0), time.Now(); len(ended) <= times; time.Sleep(step) {
		if time.Since(begun) > 5*time.Minute {
			c.T.Fatal("no leader is elected")
		}
		var leading *nodetest.Node
		for _, m := range c.Nodes {
			if m == last {
				continue
			}
			s := m.Status()
			if !s.AloneSince.IsZero() && !slices.Contains(ended, m) {
				return true
			}
			if s.Leading {
				leading, led = m, led+step
			}
		}
		if leading != nil && led > after {
			if c.Net.RepairAll(); last != nil {
				last.Start()
			}
			last, ended, led = leading, append(ended, leading), 0
			end(last)
		}
	}
	return false
}

// A node that never leads knows of the trouble only from the elections.
func TestLeadersThatDoNotLastAreOneStall(t *testing.T) {
	testhelp.Long(t)
	for name, x := range map[string]struct {
		end   func(*nodetest.Node)
		alone bool
	}{"cut off": {(*nodetest.Node).CutOff, true}, "killed": {(*nodetest.Node).Kill, true}, "restarted": {(*nodetest.Node).End, false}} {
		t.Run(name, func(t *testing.T) {
			nodetest.InTwoSites(t, 5, func(t *testing.T, c *nodetest.Cluster, _ *nodetest.Node) {
				if alone := replaceLeaders(c, 6, 2*time.Second, x.end); alone != x.alone {
					t.Errorf("a follower has decided alone: %v", alone)
				}
			})
		})
	}
}

// raft tries only once to send a node the event of its removal.
func TestNodeThatMissesItsRemovalReportsIt(t *testing.T) {
	nodetest.WithDefaultTiming(t, "cut off", nodetest.Raft, 3, func(c *nodetest.Cluster) {
		m := c.Nodes[2]
		c.Must(m.Request("POST freeze", api.FreezeRequest{Reason: "a test"}, nil))
		m.CutOff()
		time.Sleep(20 * time.Second)
		c.Must(c.Leader().Request("DELETE cluster/members/"+m.Name, nil, nil))
		time.Sleep(time.Minute)
		if m.Status().Removed {
			c.T.Fatal("it takes silence for a removal")
		}
		m.WantMetric("rota_frozen", 1)
		m.Reconnect()
		time.Sleep(30 * time.Second)
		if s := m.Status(); !s.Removed {
			c.T.Errorf("status: %+v", s)
		}
		m.WantMetric("rota_frozen", 0) // it would never learn that the freeze has ended
		if err := m.Request("POST cluster/tokens", api.TokenRequest{Role: "node"}, nil); err == nil || !strings.Contains(err.Error(), "this node was removed") {
			c.T.Errorf("a join token: %v", err)
		}
	})
}

// A request to the removed node is still under way, and the caller itself refuses the connection.
func TestRemainingNodesAreNotRemoved(t *testing.T) {
	nodetest.WithDefaultTiming(t, "later without a leader", nodetest.Raft, 3, func(c *nodetest.Cluster) {
		removed := c.Nodes[2]
		removed.CutOff()
		time.Sleep(20 * time.Second)
		c.Must(c.Leader().Request("DELETE cluster/members/"+removed.Name, nil, nil))
		removed.Reconnect()
		time.Sleep(10 * time.Second)
		c.Nodes[0].CutOff()
		time.Sleep(20 * time.Second)
		for _, m := range c.Nodes[:2] {
			if m.Status().Removed {
				c.T.Errorf("%s says that it was removed: %+v", m.Name, m.Problems())
			}
		}
	})
}
