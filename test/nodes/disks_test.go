package nodes

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

const fullDiskText = `notify: [{type: webhook, url: "https://hooks.example.test", on: [service_down, undecided]}]
services: {www.example.test: {endpoints: [192.0.2.1], check: "tcp://{}:80", publish: bind}}
`

// roomForElections takes the first event of a leader, and no verdict.
const roomForElections = 150

type diskCase struct {
	mode  nodetest.Mode
	nodes int
	room  int64
}

func forDiskCases(t *testing.T, cases []diskCase, test func(c *nodetest.Cluster, room int64)) {
	testhelp.Long(t)
	t.Parallel()
	for _, x := range cases {
		t.Run(fmt.Sprint(x.mode, ",room=", x.room), func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, dir, fullDiskText, nodetest.InMode(x.mode, x.nodes))
				defer setRoom(0, c.Nodes...)
				time.Sleep(15 * time.Second)
				test(c, x.room)
			})
		})
	}
}

func setRoom(room int64, nodes ...*nodetest.Node) {
	for _, m := range nodes {
		m.Room.Store(room)
	}
}

// unresolved returns the ids of the problems that receivers know.
func unresolved(c *nodetest.Cluster) string {
	open := map[string]bool{}
	for _, x := range c.Messages() {
		for _, p := range x.Over {
			delete(open, p.ID)
		}
		for _, p := range x.Open {
			open[p.ID] = true
		}
	}
	return strings.Join(slices.Sorted(maps.Keys(open)), ", ")
}

// The leader has further events on their way when the follower refuses one.
func TestDistantFollowerGetsEventsAfterFullDisk(t *testing.T) {
	testhelp.NoRace(t)
	forDiskCases(t, []diskCase{{nodetest.Raft, 3, 1}}, func(c *nodetest.Cluster, room int64) {
		leader := c.Leader()
		m := leader.Others()[0]
		drain := api.OverrideRequest{Match: nodetest.MainSite, Action: "drain", Force: true, Reason: "any event will do"}
		c.Net.SetQuality(100*time.Millisecond, 0)
		before := leader.Status().Last
		for range 10 {
			setRoom(room, m)
			for range 20 {
				go func() { _ = leader.Request("POST overrides", drain, nil) }()
				time.Sleep(20 * time.Millisecond)
			}
			setRoom(0, m)
			time.Sleep(10 * time.Second)
		}
		if events := leader.Status().Last - before; events < 200 {
			c.T.Fatalf("the leader has ordered only %d events", events)
		}
		c.Await("the follower is healthy", func() bool { return m.Status().Healthy })
	})
}

func TestStopAfterBlockedReload(t *testing.T) {
	testhelp.NoRace(t)
	cases := []diskCase{{nodetest.Alone, 1, nodetest.DiskFull}, {nodetest.Alone, 1, nodetest.DiskHangs}, {nodetest.Raft, 3, nodetest.DiskFull}, {nodetest.Lease, 1, nodetest.DiskHangs}}
	forDiskCases(t, cases, func(c *nodetest.Cluster, room int64) {
		m := c.Leader()
		if setRoom(room, m.Others()...); len(c.Nodes) == 1 {
			setRoom(room, m)
		}
		m.EditFile("192.0.2.1", "192.0.2.2")
		m.Process().HangUp()
		time.Sleep(time.Second)
		for _, m := range append([]*nodetest.Node{m}, m.Others()...) {
			if err := m.Terminate(); errors.Is(err, nodetest.ErrDoesNotStop) {
				c.T.Errorf("%s: %v", m.Name, err)
			}
		}
	})
}

func TestFullDisksAreToldAndResolved(t *testing.T) {
	testhelp.NoRace(t)
	cases := []diskCase{
		{nodetest.Alone, 1, nodetest.DiskFull},
		{nodetest.Alone, 1, nodetest.DiskHangs},
		{nodetest.Alone, 1, roomForElections},
		{nodetest.Raft, 3, 1},
		{nodetest.Raft, 3, roomForElections},
		{nodetest.Lease, 2, roomForElections},
	}
	forDiskCases(t, cases, func(c *nodetest.Cluster, room int64) {
		setRoom(room, c.Nodes...)
		c.SetStatus(rota.Down, "192.0.2.1")
		c.Await("a message", func() bool { return unresolved(c) != "" })
		for _, m := range c.Nodes {
			m.Kill()
		}
		setRoom(0, c.Nodes...)
		c.SetStatus(rota.Up, "192.0.2.1")
		for _, m := range c.Nodes {
			m.Start()
		}
		time.Sleep(2 * time.Minute)
		c.Await("the end of "+unresolved(c), func() bool { return unresolved(c) == "" })
	})
}

// The leader cannot store an alert. Another node leads when it returns.
func TestAnotherLeaderResolvesUnstoredAlert(t *testing.T) {
	testhelp.NoRace(t)
	forDiskCases(t, []diskCase{{nodetest.Raft, 3, nodetest.DiskHangs}, {nodetest.Lease, 2, nodetest.DiskHangs}}, func(c *nodetest.Cluster, room int64) {
		m, full := c.Leader(), c.Leader().Others()
		if c.Mode == nodetest.Lease {
			full = []*nodetest.Node{m}
		}
		c.SetStatus(rota.Down, "192.0.2.1")
		c.Await("the verdict", func() bool { return len(m.Problems()) > 0 })
		time.Sleep(5 * time.Second)
		setRoom(room, full...)
		c.Await("the alert", func() bool { return strings.Contains(unresolved(c), "service www") })
		c.SetStatus(rota.Up, "192.0.2.1")
		for _, x := range c.Nodes {
			x.Kill()
		}
		setRoom(0, full...)
		c.SetText(strings.Replace(c.Text(), "service_down, ", "", 1)) // so that the next leader does not send the same alert
		for _, x := range m.Others() {
			x.Start()
		}
		c.Await("another leader", func() bool { return c.Leader() != nil })
		m.Start()
		time.Sleep(2 * time.Minute)
		c.Await("the end of "+unresolved(c), func() bool { return unresolved(c) == "" })
	})
}

func TestFullDiskDoesNotStopFailover(t *testing.T) {
	testhelp.Long(t)
	const onlyElections = 250 // bytes
	for name, room := range map[string][]int64{
		"only node": {1}, "only node, elected again and again": {onlyElections}, "follower": {0, 0, 1}, "the other of two": {0, 1}, "leader of two": {1, 0}, "majority": {1, 1, 0},
		"only node hangs": {nodetest.DiskHangs}, "the other of two hangs": {0, nodetest.DiskHangs},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.InTwoSites(t, len(room), func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
				for i, m := range c.Nodes {
					m.Room.Store(room[i])
					defer m.Room.Store(0)
				}
				c.SetStatus(rota.Down, nodetest.MainSite)
				time.Sleep(nodetest.UntilAlone + 2*cluster.DefaultHeartbeat) // a follower may write nothing before the next election
				for _, m := range c.Nodes {
					m.WantAnswer("www", nodetest.StandbySite, 0)
				}
				last.WantAnswer("www", nodetest.StandbySite, 30*time.Second)
				for _, m := range c.Nodes {
					m.Room.Store(0)
				}
				last.WantAnswer("www", nodetest.StandbySite, nodetest.UntilAgreed)
				c.WantAgreement("www", nodetest.StandbySite)
			})
		})
	}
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
