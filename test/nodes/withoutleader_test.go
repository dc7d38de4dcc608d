package nodes

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/notify"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestLeaderOverrulesNodeThatWasCutOff(t *testing.T) {
	testhelp.Long(t)
	nodetest.InTwoSites(t, 3, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		c.SetStatus(rota.Down, "c "+nodetest.MainSite)
		c.Nodes[0].End()
		c.Nodes[0].Start()
		last.WantAnswer("www", nodetest.MainSite, 20*time.Second) // another leader is no reason to decide alone
		last.CutOff()
		c.Nodes[0].WantAnswer("www", nodetest.MainSite, nodetest.UntilAlone)
		last.WantAnswer("www", nodetest.StandbySite, 0)
		c.Net.RepairAll()
		c.Nodes[0].WantAnswer("www", nodetest.MainSite, nodetest.UntilAgreed)
		c.WantAgreement("www", nodetest.MainSite)
	})
}

func TestStartWithoutLeader(t *testing.T) {
	nodetest.InTwoSites(t, 2, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		c.End()
		c.SetStatus(rota.Down, nodetest.MainSite)
		last.Start()
		time.Sleep(nodetest.UntilAlone)
		last.WantAnswer("www", nodetest.StandbySite, 0)

		if err := last.Request("POST freeze", api.FreezeRequest{Reason: "a test", Here: true}, nil); err != nil {
			t.Fatal(err)
		}
		c.SetStatus(rota.Up, nodetest.MainSite)
		c.SetStatus(rota.Down, nodetest.StandbySite)
		last.WantAnswer("www", nodetest.StandbySite, 10*time.Second)
	})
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

func TestLeaderLearnsHoldMadeAlone(t *testing.T) {
	testhelp.Long(t)
	text := strings.Replace(nodetest.TwoSites, "failback: manual", "failback: manual, without_leader: failover", 1)
	nodetest.InModes(t, "alone two three lease", text, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		end := last.Stall()
		c.FailForAWhile(last.Name + " " + nodetest.MainSite)
		var events api.List[explain.Record]
		c.Must(last.Request("GET events?local=true&match=db.lb.test&limit=1", nil, &events))
		if got := eventtext.Summary(events.Items[0]); !strings.Contains(got, "alone; db.lb.test A -192.0.2.1 +192.0.2.2") {
			t.Errorf("the last event is %q", got)
		}
		last.Kill()
		last.Start()
		time.Sleep(10 * time.Second)
		end()
		last.WantAnswer("db", nodetest.StandbySite, nodetest.UntilAgreed)
		c.WantAgreement("db", nodetest.StandbySite)
		c.WantAgreement("www", nodetest.MainSite)
		c.Order(0, "POST failback", api.FailbackRequest{Services: []string{"db.lb.test"}})
		time.Sleep(3 * time.Second)
		c.WantAgreement("db", nodetest.MainSite)
	})
}

func TestFailureDuringMinHoldIsShownAlone(t *testing.T) {
	testhelp.Long(t)
	nodetest.InModes(t, "two lease", nodetest.TwoSites+"safety: {min_hold: 5m}\n", func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		c.FailForAWhile(nodetest.MainSite + ":80")
		last.Stall()
		c.SetStatus(rota.Down, nodetest.MainSite+":80")
		time.Sleep(2 * time.Minute)
		var www struct{ Service status.ServiceView }
		c.Must(last.Request("GET services/www.lb.test", nil, &www))
		problems := last.Problems()
		said := fmt.Sprint(www.Service.Failing, problems, c.Told())
		if www.Service.Down != 1 || strings.Contains(said, "up again") || strings.Contains(said, "Over") {
			t.Error(said)
		}
	})
}

func TestEventStreamHasWhatANodeDoesAlone(t *testing.T) {
	nodetest.InModes(t, "two", nodetest.TwoSites, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		last.Stall()
		go c.FailForAWhile(nodetest.MainSite + ":80")
		stream, _ := last.Send("GET", "/api/v1/events?local=true&limit=1", "text/event-stream", nil) // until the timeout of the client
		if strings.Count(string(stream), "event: local\n") != 2 {
			t.Errorf("want the failover and the return, each once: %s", stream)
		}
		if list, err := last.Send("GET", "/api/v1/events", "application/json", nil); err != nil || strings.Contains(string(list), `"kind":"local"`) {
			t.Errorf("without the parameter: %s, %v", list, err)
		}
	})
}

func TestStartWithoutPeersProbesAtOnce(t *testing.T) {
	nodetest.WithDefaultTiming(t, "power cut", nodetest.Raft, 3, func(c *nodetest.Cluster) {
		c.End()
		c.SetStatus(rota.Down, nodetest.MainSite)
		c.Nodes[2].Start()
		time.Sleep(3500 * time.Millisecond)
		c.WantAnswersOfKind("www", nodetest.StandbySite, 0)
	})
}
