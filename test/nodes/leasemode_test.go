package nodes

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// notifiers returns the nodes that have sent a message.
func notifiers(c *nodetest.Cluster) string {
	nodes := map[string]bool{}
	for _, x := range c.Messages() {
		nodes[x.Node] = true
	}
	return strings.Join(slices.Sorted(maps.Keys(nodes)), " ")
}

func TestReplicasDecideWithoutAPIServer(t *testing.T) {
	testhelp.Long(t)
	for name, tt := range map[string]struct {
		apiServer  kubetest.Connection
		diesBefore time.Duration // the endpoint
		holderDies bool
		notifiers  string
	}{
		"refused":                  {kubetest.Refused, 0, false, "a"},
		"silent":                   {kubetest.Silent, 0, false, "a"},
		"just after the endpoint":  {kubetest.Refused, 5 * time.Second, false, "a"},
		"together with the holder": {kubetest.Silent, 0, true, "b c"},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
				c.SetDialError(syscall.ETIMEDOUT, nodetest.MainSite+":80")
				time.Sleep(tt.diesBefore)
				c.ConnectAPIServer(tt.apiServer)
				running := c.Nodes
				if tt.holderDies {
					c.Nodes[0].Kill()
					running = running[1:]
				}
				time.Sleep(nodetest.FailoverWithoutLeader - tt.diesBefore)
				c.WantAnswerOfAll("www", nodetest.StandbySite, time.Minute)
				for _, m := range running {
					m.WantNagios("WARNING for www.lb.test: 1 of 2 endpoints up; alone: .*API server.*the Lease rota/rota cannot be read")
					m.WantMetric("rota_raft_has_leader", 0)
					m.WantMetric("rota_raft_is_leader", 0)
					m.WantMetric("rota_deciding_alone", 1)
					_, err := m.Send(http.MethodGet, "/readyz", "*/*", nil)
					c.Must(err)
				}
				if got := notifiers(c); got != tt.notifiers {
					t.Errorf("messages come from %q, want %q", got, tt.notifiers)
				}

				c.ConnectAPIServer(kubetest.Connected)
				c.WantAnswerOfAll("www", nodetest.StandbySite, nodetest.UntilAgreed) // although the stored state has the dead address
				c.Nodes[0].Start()
				c.SetStatus(rota.Up, nodetest.MainSite+":80")
				time.Sleep(2 * time.Minute)
				c.WantAgreement("www", nodetest.MainSite)
				for _, m := range c.Nodes {
					if m.WantNagios("^2 of 2 services OK"); m != c.Leader() {
						m.WantMetric("rota_probe_targets", 0)
					}
				}
			})
		})
	}
}

// The Lease is renewed in all these cases, and the watch of a standby has no error.
func TestStandbyNoticesThatItGetsNoDecisions(t *testing.T) {
	testhelp.Long(t)
	for name, tt := range map[string]struct {
		fault func(holder, standby *nodetest.Node)
		alone float64
	}{
		"its watch is dead":         {func(_, m *nodetest.Node) { m.SetAPIServer(kubetest.SilentWatches) }, 0},
		"the holder may not store":  {func(m, _ *nodetest.Node) { m.Process().Kubernetes.Intercept(kubetest.ForbidWrites("configmaps")) }, 1},
		"the holder's disk is full": {func(m, _ *nodetest.Node) { m.Room.Store(1) }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
				tt.fault(c.Nodes[0], c.Nodes[1])
				c.SetStatus(rota.Down, nodetest.MainSite)
				time.Sleep(nodetest.FailoverWithoutLeader)
				c.WantAnswerOfAll("www", nodetest.StandbySite, time.Minute)
				c.Nodes[1].WantMetric("rota_deciding_alone", tt.alone)
				if got := notifiers(c); got != "a" {
					t.Errorf("messages come from %q", got)
				}
				c.Order(1, "POST reload", nil)
				c.Nodes[0].Kill() // a stop would report the fault
			})
		})
	}
}

func TestHolderDecidesBeforeItsTermIsStored(t *testing.T) {
	testhelp.Long(t)
	nodetest.WithReplicas(t, nodetest.FaultsText, func(t *testing.T, c *nodetest.Cluster) {
		m := c.Nodes[0]
		published := func() string {
			got, _ := (&faultRun{Cluster: c}).ask(&watchedAnswer{})
			return strings.Join(got, " ")
		}
		c.Await("the other DNS has the main site", func() bool { return published() == nodetest.MainSite })
		m.Process().ForbidStoring(true)
		m.Room.Store(nodetest.DiskFull) // the next event ends the term
		c.SetStatus(rota.Down, nodetest.PoolHost)
		time.Sleep(nodetest.FailoverWithoutLeader)
		c.SetStatus(rota.Up, nodetest.PoolHost)
		m.Room.Store(0)
		time.Sleep(3 * time.Minute)
		c.SetStatus(rota.Down, nodetest.MainSite)
		time.Sleep(nodetest.FailoverWithoutLeader)
		if c.WantAnswerOfAll("www", nodetest.StandbySite, time.Minute); published() != nodetest.MainSite {
			t.Error("it has published in a term that the next leader would use again")
		}
		m.Process().ForbidStoring(false)
		c.Await("the other DNS has the standby", func() bool { return published() == nodetest.StandbySite })
	})
}

func TestFullDiskOfAReplicaIsReportedWhileItLasts(t *testing.T) {
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		m := c.Nodes[1]
		m.Room.Store(nodetest.DiskFull)
		c.Nodes[2].End()
		c.Nodes[0].End()
		time.Sleep(5 * time.Second)
		c.Nodes[0].Start()
		time.Sleep(time.Minute)
		if got := fmt.Sprint(m.Status().Trouble); !strings.Contains(got, "cannot be written to the data directory") || strings.Contains(got, "delete") {
			t.Errorf("it says %s", got)
		}
		m.Room.Store(0)
		c.Await("it is healthy", func() bool { return m.Status().Healthy })
	})
}

// Each interruption is too short for the Lease to expire.
func TestFlappingHolderStepsDown(t *testing.T) {
	testhelp.Long(t)
	for name, x := range map[string]struct {
		fault          kubetest.Connection
		pause          time.Duration
		all, stepsDown bool
	}{
		"its link flaps":              {fault: kubetest.Silent, pause: time.Second, stepsDown: true},
		"only it is refused":          {fault: kubetest.Refused, pause: 5 * time.Second, stepsDown: true},
		"its link seldom fails":       {fault: kubetest.Silent, pause: 73 * time.Second},
		"the API server is slow":      {fault: kubetest.Silent, pause: 5 * time.Second, all: true},
		"the API server is restarted": {fault: kubetest.Refused, pause: 5 * time.Second, all: true},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
				holder := c.Leader()
				for range 4 {
					if holder.SetAPIServer(x.fault); x.all {
						c.ConnectAPIServer(x.fault)
					}
					time.Sleep(6 * time.Second)
					c.ConnectAPIServer(kubetest.Connected)
					time.Sleep(x.pause)
				}
				c.Await("a replica leads", func() bool { return c.Leader() != nil })
				if got := c.Leader() != holder; got != x.stepsDown {
					t.Errorf("another replica leads: %v", got)
				}
			})
		})
	}
}

func TestHolderStaysIfAllLinksFlap(t *testing.T) {
	testhelp.Long(t)
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		holder := c.Leader()
		for _, m := range slices.Repeat(c.Nodes, 4) {
			m.SetAPIServer(kubetest.Refused)
			time.Sleep(6 * time.Second)
			m.SetAPIServer(kubetest.Connected)
			if time.Sleep(6 * time.Second); c.Leader() != holder {
				t.Fatal("the holder has stepped down")
			}
		}
	})
}

// Only the holder has probed, so the standbys begin anew. The worst moment is just before its verdict.
func TestHolderIsLostWhileItsProbesFail(t *testing.T) {
	for name, fault := range map[string]func(c *nodetest.Cluster){
		"holder crashes":       func(c *nodetest.Cluster) { c.Leader().Kill() },
		"API server is silent": func(c *nodetest.Cluster) { c.ConnectAPIServer(kubetest.Silent) },
		"all crash and start": func(c *nodetest.Cluster) {
			for _, m := range c.Nodes {
				m.Kill()
				m.Start()
			}
		},
	} {
		for phase := range 5 { // of the interval of the check
			t.Run(fmt.Sprint(name, "/", phase), func(t *testing.T) {
				nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
					const faultAfter = 12 * time.Second
					time.Sleep(time.Duration(2*phase) * time.Second)
					c.SetDialError(syscall.ETIMEDOUT, nodetest.MainSite+":80")
					time.Sleep(faultAfter)
					fault(c)
					time.Sleep(nodetest.FailoverWithoutLeader - faultAfter)
					c.WantAnswerOfAll("www", nodetest.StandbySite, 0)
				})
			})
		}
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

func TestFrozenReplicaKeepsItsAnswersAfterARestart(t *testing.T) {
	nodetest.WithReplicas(t, nodetest.OneStandby, func(_ *testing.T, c *nodetest.Cluster) {
		m := c.Nodes[1]
		c.Order(1, "POST freeze", map[string]any{"here": true, "reason": "a test"})
		m.Kill()
		m.Start()
		time.Sleep(time.Second)
		c.SetStatus(rota.Down, nodetest.MainSite)
		m.WantAnswer("www", nodetest.MainSite, time.Minute)
		c.Nodes[2].WantAnswer("www", nodetest.StandbySite, 0)
	})
}

// Its alerts would lack the id of the cluster, so nobody could resolve them.
func TestReplicaWithoutAStateTellsNobody(t *testing.T) {
	testhelp.Long(t)
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		m := c.Add()
		m.SetAPIServer(kubetest.Refused)
		m.Start()
		time.Sleep(2 * time.Minute)
		if got, err := m.Resolve("www.lb.test"); err == nil || notifiers(c) != "" {
			t.Errorf("it answers %v, and messages come from %q", got, notifiers(c))
		}
	})
}

// What a standby alone has found counts only until the leader confirms the opposite.
func TestStandbyReturnsToTheLeadersVerdict(t *testing.T) {
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		m := c.Nodes[1]
		m.SetAPIServer(kubetest.Silent)
		c.SetStatus(rota.Down, "b "+nodetest.MainSite)
		c.Nodes[2].WantAnswer("www", nodetest.MainSite, time.Minute)
		m.WantAnswer("www", nodetest.StandbySite, 0)
		if got := notifiers(c); got != "b" {
			t.Errorf("messages come from %q", got)
		}
		m.SetAPIServer(kubetest.Connected)
		time.Sleep(nodetest.UntilAgreed)
		c.WantAgreement("www", nodetest.MainSite)
	})
}

func TestChangeOfHolderTellsNobody(t *testing.T) {
	testhelp.Long(t)
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		for _, end := range []func(*nodetest.Node){(*nodetest.Node).End, (*nodetest.Node).Kill, (*nodetest.Node).End} {
			m := c.Leader()
			end(m)
			c.WantAnswerOfAll("www", nodetest.MainSite, time.Minute)
			m.Start()
		}
		if got := notifiers(c); got != "" {
			t.Errorf("messages come from %q", got)
		}
	})
}

func TestReplicasWithoutServices(t *testing.T) {
	zone, services, _ := strings.Cut(nodetest.OneStandby, "services:")
	nodetest.WithReplicas(t, zone+"services: {}", func(t *testing.T, c *nodetest.Cluster) {
		for _, edit := range []struct {
			old, text string
			want      int
		}{{"", "", dns.RcodeNameError}, {"services: {}", "services:" + services, dns.RcodeSuccess}, {services, " {}", dns.RcodeNameError}} {
			c.Edit(edit.old, edit.text)
			time.Sleep(5 * time.Second)
			for _, m := range c.Nodes {
				if a, err := m.Query(new(dns.Msg).SetQuestion("www.lb.test.", dns.TypeA)); err != nil || a.Rcode != edit.want {
					t.Errorf("%s with %q: %v, %v", m.Name, edit.text, a, err)
				}
			}
		}
	})
}
