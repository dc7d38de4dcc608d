package nodes

import (
	"fmt"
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
