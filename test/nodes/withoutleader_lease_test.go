package nodes

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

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
