package nodes

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func hasProblem(m *nodetest.Node, part string) bool {
	return slices.ContainsFunc(m.Problems(), func(p status.Problem) bool { return strings.Contains(p.Text, part) })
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

func TestLeaderLearnsHoldMadeAlone(t *testing.T) {
	testhelp.Long(t)
	text := strings.Replace(nodetest.TwoSites, "failback: manual", "failback: manual, without_leader: failover", 1)
	nodetest.InModes(t, "alone two three lease", text, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		end := last.Stall()
		c.FailForAWhile(last.Name + " " + nodetest.MainSite)
		var events api.List[explain.Record]
		c.Must(last.Request("GET events?local=true&match=db.lb.test&limit=1", nil, &events))
		if got := status.EventText(events.Items[0]); !strings.Contains(got, "alone; db.lb.test A -192.0.2.1 +192.0.2.2") {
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

func TestLastEditCounts(t *testing.T) {
	testhelp.Long(t)
	for _, tt := range []struct {
		cutOffIsLater, restarts bool
		room                    int64
	}{{false, false, 0}, {false, true, nodetest.DiskFull}, {true, true, 0}} {
		t.Run(fmt.Sprintf("%+v", tt), func(t *testing.T) {
			nodetest.InModes(t, "two three", nodetest.TwoSites, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
				end, editors := last.Stall(), []*nodetest.Node{last, c.Nodes[0]}
				if last.Room.Store(tt.room); tt.cutOffIsLater {
					slices.Reverse(editors)
				}
				for i, m := range editors {
					m.EditFile("www.lb.test: {endpoints: [192.0.2.1,", fmt.Sprintf("www.lb.test: {endpoints: [192.0.2.1%d,", i))
					m.Process().HangUp()
					time.Sleep(10 * time.Second)
				}
				if tt.restarts {
					last.Kill()
					last.Start()
				}
				end()
				time.Sleep(nodetest.UntilAgreed)
				c.WantAgreement("www", "192.0.2.11")
				if !hasProblem(editors[0], "differs from the configuration in force") {
					t.Errorf("the status has %+v", editors[0].Problems())
				}
			})
		})
	}
}

// The second edit is read only when the first one has waited in vain for a leader, and that is after the third.
func TestEditBehindABlockedReloadKeepsItsTime(t *testing.T) {
	testhelp.Long(t)
	nodetest.InModes(t, "two three", nodetest.TwoSites, func(_ *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		end := last.Stall()
		editMainSite(last, nodetest.MainSite, "192.0.2.10")
		editMainSite(last, "192.0.2.10", "192.0.2.11")
		editMainSite(c.Nodes[0], nodetest.MainSite, "192.0.2.12")
		time.Sleep(time.Minute)
		end()
		time.Sleep(nodetest.UntilAgreed)
		c.WantAgreement("www", "192.0.2.12")
	})
}

func TestLastEditBehindABlockedReloadCounts(t *testing.T) {
	testhelp.Long(t)
	nodetest.InModes(t, "two three", nodetest.TwoSites, func(_ *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		end := last.Stall()
		editMainSite(last, nodetest.MainSite, "192.0.2.10")
		editMainSite(last, "192.0.2.10", "192.0.2.11")
		editMainSite(c.Nodes[0], nodetest.MainSite, "192.0.2.12")
		last.EditFile("[192.0.2.11,", "[192.0.2.13,")
		_ = last.Request("POST reload", nil, nil) // it has no leader, and tries again
		time.Sleep(time.Minute)
		end()
		time.Sleep(nodetest.UntilAgreed)
		c.WantAgreement("www", "192.0.2.13")
	})
}

func editMainSite(m *nodetest.Node, old, address string) {
	m.EditFile("www.lb.test: {endpoints: ["+old+",", "www.lb.test: {endpoints: ["+address+",")
	m.Process().HangUp()
	time.Sleep(time.Second)
}

func TestUnstoredFailoverOutlastsTheLease(t *testing.T) {
	testhelp.Long(t)
	for _, killed := range []bool{false, true} {
		t.Run(fmt.Sprint("killed ", killed), func(t *testing.T) {
			nodetest.InModes(t, "lease", nodetest.TwoSites, func(_ *testing.T, c *nodetest.Cluster, _ *nodetest.Node) {
				holder := c.Nodes[0]
				c.ConnectAPIServer(map[bool]kubetest.Connection{false: kubetest.Silent, true: kubetest.Refused}[killed])
				c.SetStatus(rota.Down, nodetest.MainSite)
				if time.Sleep(3 * time.Second); killed {
					holder.Kill()
					holder.Start()
					time.Sleep(10 * time.Second)
				}
				holder.WantAnswer("db", nodetest.StandbySite, 30*time.Second)
				c.SetStatus(rota.Up, nodetest.MainSite)
				c.ConnectAPIServer(kubetest.Connected)
				holder.WantAnswer("db", nodetest.StandbySite, nodetest.UntilAgreed)
				c.WantAgreement("db", nodetest.StandbySite)
			})
		})
	}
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
