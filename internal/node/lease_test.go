package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestHangingDiskOfAReplicaIsReportedWhileItLasts(t *testing.T) {
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		m := c.Nodes[0]
		m.Room.Store(nodetest.DiskHangs)
		_, _ = m.DrainMainSite("db", false)
		c.ConnectAPIServer(kubetest.Refused)
		time.Sleep(time.Minute)
		m.SetAPIServer(kubetest.Connected)
		c.Await("it names the disk", func() bool { return strings.Contains(fmt.Sprint(m.Status().Trouble), errDiskHangs.Error()) })
		c.ConnectAPIServer(kubetest.Connected)
		m.Room.Store(0)
		c.Await("it is healthy", func() bool { return m.Status().Healthy })
	})
}

func TestNewHolderWithHangingDisk(t *testing.T) {
	testhelp.Long(t)
	for name, then := range map[string]func(c *nodetest.Cluster, m *nodetest.Node){
		"stops": func(_ *nodetest.Cluster, m *nodetest.Node) { m.End() },
		"stops during a reload": func(_ *nodetest.Cluster, m *nodetest.Node) {
			m.Process().HangUp()
			time.Sleep(time.Second)
			m.End()
		},
		"leaves the Lease to another": func(c *nodetest.Cluster, _ *nodetest.Node) {
			c.Nodes[0].Start()
			c.Await("the other leads", func() bool { return c.Leader() == c.Nodes[0] })
		},
		"leads when its disk works": func(c *nodetest.Cluster, m *nodetest.Node) {
			time.Sleep(2 * maxOpenTime)
			m.Room.Store(0)
			c.Await("it leads", func() bool { return c.Leader() == m && m.Status().Healthy })
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.WithReplicas(t, nodetest.OneStandby, func(_ *testing.T, c *nodetest.Cluster) {
				m := c.Nodes[1]
				m.Room.Store(nodetest.DiskHangs)
				c.Nodes[2].End()
				c.Nodes[0].End()
				time.Sleep(5 * time.Second)
				then(c, m)
				m.Room.Store(0)
				time.Sleep(time.Minute)
			})
		})
	}
}

func TestStandbyProbesOnlyWhileRenewalsAreLate(t *testing.T) {
	testhelp.Long(t)
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		m := c.Nodes[2]
		probes := func(targets float64, seconds int) {
			t.Helper()
			for range seconds {
				m.WantMetric("rota_probe_targets", targets)
				time.Sleep(time.Second)
			}
		}
		probes(0, 20)
		for range 5 {
			m.SetAPIServer(kubetest.Refused)
			time.Sleep(3500 * time.Millisecond)
			m.SetAPIServer(kubetest.Connected)
			probes(4, 5)
		}
		time.Sleep(keepProbingFor)
		probes(0, 20)
	})
}

func TestLeaseCarriesTheFactsOfTroubles(t *testing.T) {
	want := rota.Trouble{Kind: "leader_cannot_write", Node: "ams", Subject: "bind", Cause: "it cannot write"}
	want.Facts = rota.TroubleFacts{Publisher: "bind", Reason: "denied", Command: "rota thaw", Ends: true}
	annotation := troublesToAnnounce([]rota.Trouble{want})
	if got := announcedTroubles("ams", annotation); !slices.Equal(got, []rota.Trouble{want}) {
		t.Errorf("%s\ngives %#v", annotation, got)
	}
}

func TestLongTroubleFitsIntoTheLease(t *testing.T) {
	const limitOfAnnotations = 256 << 10 // of the API server
	long := rota.Trouble{Kind: rota.TroubleTargetFiles, Cause: strings.Repeat("x", limitOfAnnotations)}
	annotation := troublesToAnnounce([]rota.Trouble{long})
	if len(annotation) > limitOfAnnotations/2 || len(announcedTroubles("ams", annotation)) != 1 {
		t.Errorf("the annotation has %d bytes", len(annotation))
	}
}

func TestStandbyWarnsOfTroublesThatOnlyTheHolderKnows(t *testing.T) {
	nodetest.WithReplicas(t, nodetest.OneStandby, func(t *testing.T, c *nodetest.Cluster) {
		holder, standby := c.Nodes[0], c.Nodes[1]
		has := func(m *nodetest.Node, kind rota.TroubleKind) bool {
			return slices.ContainsFunc(m.Troubles(), func(x rota.Trouble) bool { return x.Kind == kind })
		}

		const service = "  gone.lb.test: {endpoints: [gone.example.net], publish: dns}\n"
		c.Edit("services:\n", "services:\n"+service)
		c.Await("the holder's lookup fails", func() bool { return has(holder, rota.TroubleLookupFailed) })
		time.Sleep(10 * time.Second)
		want := holder.Name + ": " + holder.Troubles()[0].Text()
		if got := standby.Status().Others; !slices.Equal(got, []string{want}) {
			t.Errorf("the standby says %q, want %q", got, want)
		}

		c.Edit(service, "")
		c.Await("the warning ends", func() bool { return len(standby.Status().Others) == 0 })

		holder.EditFile("services:", "mistake:")
		_ = holder.Reload() // it is refused
		time.Sleep(10 * time.Second)
		if !has(holder, rota.TroubleConfigRefused) {
			t.Fatalf("the holder has the troubles %v", holder.Troubles())
		}
		if got := standby.Status().Others; len(got) > 0 {
			t.Errorf("the standby warns of a file that only concerns the holder's pod: %q", got)
		}
	})
}
