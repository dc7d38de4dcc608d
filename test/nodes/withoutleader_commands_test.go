package nodes

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestOrdersHere(t *testing.T) {
	nodetest.InTwoSites(t, 3, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		if r, err := last.DrainMainSite("www", true); err != nil || r.Event == 0 || r.Local != nil {
			t.Fatalf("with a leader: %+v, %v", r, err)
		}
		last.CutOff() // and it does not know that yet
		if r, err := last.DrainMainSite("db", true); err != nil || r.Local == nil || r.Local.NotStored != "" || r.Answers[0].Answer[0] != nodetest.StandbySite {
			t.Fatalf("without a leader: %+v, %v", r, err)
		}
		if _, err := last.DrainMainSite("db", false); err == nil || !strings.Contains(err.Error(), "--here") {
			t.Errorf("without here: %v", err)
		}
		last.End()
		last.Start()
		last.WantAnswer("db", nodetest.StandbySite, time.Second)
		c.Nodes[0].WantAnswer("db", nodetest.MainSite, 0)

		file := filepath.Join(last.Dir, nodetest.DecisionsFile)
		if os.Remove(file) != nil || os.Mkdir(file, 0o700) != nil {
			t.Fatal("the file can still be written")
		}
		var r api.OverrideReply
		if err := last.Request("DELETE overrides?match=www.lb.test&here=true", nil, &r); err != nil || r.Local.NotStored == "" {
			t.Fatalf("without a disk: %+v, %v", r, err)
		}
		last.WantAnswer("www", nodetest.MainSite, 0)

		c.Must(os.Remove(file))
		c.Net.RepairAll()
		last.WantAnswer("db", nodetest.StandbySite, nodetest.UntilAgreed)
		c.WantAgreement("db", nodetest.StandbySite)
		c.WantAgreement("www", nodetest.MainSite)
	})
}

// An order that can no longer count must not keep the node from following the leader.
func TestOrderHereThatHasExpired(t *testing.T) {
	testhelp.Long(t)
	nodetest.InTwoSites(t, 2, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		last.CutOff()
		time.Sleep(nodetest.UntilAlone)
		if err := last.Request("POST overrides", api.OverrideRequest{Match: nodetest.MainSite, Action: "drain", Reason: "a test", For: "5s", Here: true}, nil); err != nil {
			t.Fatal(err)
		}
		last.WantAnswer("www", nodetest.StandbySite, 10*time.Second)
		c.Net.RepairAll()
		time.Sleep(nodetest.UntilAgreed)
		c.WantAgreement("www", nodetest.MainSite)
	})
}

func TestFailbackToADeadMainAfterARestart(t *testing.T) {
	testhelp.Long(t)
	text := strings.Replace(nodetest.TwoSites, "failback: manual", "failback: manual, without_leader: failover", 1)
	nodetest.InModes(t, "two three", text, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		c.FailForAWhile(nodetest.MainSite)
		time.Sleep(time.Minute)
		end := last.Stall()
		c.SetDialError(syscall.ETIMEDOUT, last.Name+" "+nodetest.MainSite)
		time.Sleep(time.Minute) // www fails over, so the next process decides alone at once
		last.Kill()
		last.Start()
		var r api.FailbackReply
		c.Must(last.Request("POST failback", api.FailbackRequest{Services: []string{"db.lb.test"}, Here: true}, &r))
		if got := r.Services[0]; got.Result != "later" || !strings.Contains(got.Text, "the next probes") || !slices.Equal(got.Answer, []string{nodetest.StandbySite}) {
			t.Errorf("the reply is %+v", got)
		}
		last.WantAnswer("db", nodetest.StandbySite, time.Minute)
		end()
		c.WantAnswerOfAll("db", nodetest.StandbySite, nodetest.UntilAgreed)
	})
}

func TestLateOrdersUndoNothing(t *testing.T) {
	testhelp.Long(t)
	nodetest.InModes(t, "three lease", nodetest.TwoSites, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		c.FailForAWhile(nodetest.MainSite + ":81")
		end := last.Stall()
		for _, m := range []*nodetest.Node{last, c.Nodes[0]} {
			c.Must(m.Request("POST failback", api.FailbackRequest{Services: []string{"db.lb.test"}, Here: true}, nil))
			_, err := m.DrainMainSite("www", true)
			c.Must(err)
		}
		c.FailForAWhile(nodetest.MainSite + ":81")
		c.Order(0, "DELETE overrides?match=www.lb.test", nil)
		end()
		c.Nodes[0].WantAnswer("db", nodetest.StandbySite, nodetest.UntilAgreed)
		c.WantAgreement("db", nodetest.StandbySite)
		c.WantAgreement("www", nodetest.MainSite)
		if !hasProblem(last, "that failover of db.lb.test is over") || !hasProblem(last, "a later order for www.lb.test/192.0.2.1") {
			t.Errorf("the status has %+v", last.Problems())
		}
	})
}

func TestReadyThatFindsNothingWaitsForALeader(t *testing.T) {
	testhelp.Long(t)
	nodetest.InModes(t, "two three lease", nodetest.TwoSites, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		first := c.Nodes[0]
		endFirst, endLast := first.Stall(), last.Stall()
		_, err := first.DrainMainSite("www", true)
		c.Must(err)
		time.Sleep(time.Second)
		err = last.Request("DELETE overrides?match=www.lb.test&here=true", nil, nil)
		if !strings.Contains(fmt.Sprint(err), "404 Not Found") {
			t.Errorf("the reply is %v", err)
		}
		last.Kill()
		last.Start()
		endFirst()
		endLast()
		time.Sleep(nodetest.UntilAgreed)
		c.WantAgreement("www", nodetest.MainSite)
	})
}

// The leader has seen only one failover, because its clients never left the standby.
func TestLateFailbackAfterAnotherFailure(t *testing.T) {
	testhelp.Long(t)
	nodetest.InModes(t, "three lease", nodetest.TwoSites, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		c.FailForAWhile(nodetest.MainSite + ":81")
		end := last.Stall()
		c.Must(last.Request("POST failback", api.FailbackRequest{Services: []string{"db.lb.test"}, Here: true}, nil))
		c.FailForAWhile(nodetest.MainSite + ":81")
		end()
		c.Nodes[0].WantAnswer("db", nodetest.StandbySite, nodetest.UntilAgreed)
		c.WantAgreement("db", nodetest.StandbySite)
	})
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

// The standby has not noticed the fault yet, and reaches the holder.
func TestOrderHereCountsAtTheStandbyThatGotIt(t *testing.T) {
	for name, fault := range map[string]func(holder *nodetest.Node){
		"no fault":               func(*nodetest.Node) {},
		"API server refuses":     func(m *nodetest.Node) { m.SetAPIServer(kubetest.Refused) },
		"API server is silent":   func(m *nodetest.Node) { m.SetAPIServer(kubetest.Silent) },
		"state cannot be stored": func(m *nodetest.Node) { m.Process().ForbidStoring(true) },
	} {
		for verb, want := range map[string]string{"drain": nodetest.StandbySite, "ready": nodetest.MainSite} {
			t.Run(name+"/"+verb, func(t *testing.T) {
				nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
					m := c.Nodes[2]
					if verb == "drain" {
						fault(c.Leader())
					}
					reply, err := m.DrainMainSite("www", true)
					if c.Must(err); verb == "ready" {
						fault(c.Leader())
						c.Must(m.Request("DELETE overrides?match=www.lb.test&here=true", nil, &reply))
					}
					if l := reply.Local; (l == nil) != (name == "no fault") || l != nil && l.Node != m.Name {
						t.Errorf("it counts only at %+v", l)
					}
					m.WantAnswer("www", want, nodetest.UntilAgreed)
					for _, x := range c.Nodes {
						x.Reconnect()
						x.Process().ForbidStoring(false)
					}
					m.WantAnswer("www", want, nodetest.UntilAgreed)
					c.WantAgreement("www", want)
				})
			})
		}
	}
}

// The holder's log takes the order, and loses it with the Lease.
func TestOrderHereOutlivesTheLease(t *testing.T) {
	testhelp.Long(t)
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		c.ConnectAPIServer(kubetest.Refused)
		if r, err := c.Nodes[0].DrainMainSite("db", true); err != nil || r.Local == nil {
			t.Fatalf("%+v, %v", r.Local, err)
		}
		c.Nodes[0].WantAnswer("db", nodetest.StandbySite, time.Minute)
		if got := notifiers(c); got != "a b c" {
			t.Errorf("messages come from %q, although the answers of the replicas differ", got)
		}
		c.Nodes[1].SetAPIServer(kubetest.Connected)
		c.Await("another replica leads", func() bool { return c.Leader() != nil })
		c.ConnectAPIServer(kubetest.Connected)
		c.Nodes[0].WantAnswer("db", nodetest.StandbySite, nodetest.UntilAgreed)
		c.WantAgreement("db", nodetest.StandbySite)
	})
}
