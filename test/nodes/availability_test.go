package nodes

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/node/recorder"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// With the long interval, the first failed probes of the nodes are far apart.
const availabilityText = `dns: {listen: "127.0.0.1:53", zones: {lb.test: {ns: [ns.example.net], delegated: false}}}
defaults: {interval: 40s, ttl: 30}
services:
  www.example.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: bind}
  www.lb.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: dns}
`

func TestAvailabilityIsTheSameOnAllNodes(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	const main, standby, outage = "192.0.2.1", "192.0.2.2", 6 * time.Minute
	refuse := func(c *nodetest.Cluster) {
		bind := c.Servers["bind"]
		bind.Set(func() { bind.Refuses[""] = errors.New("REFUSED") })
	}
	handOver := func(c *nodetest.Cluster) {
		if len(c.Nodes) > 2 {
			c.Transfer(c.AwaitFollower().Name)
			return
		}
		leader := c.AwaitLeader() // it gives up the Lease
		leader.End()
		time.Sleep(30 * time.Second)
		leader.Start()
	}
	for _, x := range []struct {
		name        string
		before      func(*nodetest.Cluster) // may be nil
		dies        []string
		least, most time.Duration // that the clients of the name in BIND lose
	}{
		{"a failover", nil, []string{main}, 15 * time.Second, 40 * time.Second},
		{"the standby dies", nil, []string{standby}, 0, 0},
		{"both servers die", nil, []string{main, standby}, outage - time.Minute, outage + time.Minute},
		{"BIND refuses the leader", refuse, []string{main}, outage - time.Minute, outage + time.Minute},
		{"the leader changes", handOver, []string{main}, 15 * time.Second, 40 * time.Second},
	} {
		for mode, nodes := range map[nodetest.Mode]int{nodetest.Raft: 3, nodetest.Lease: 2} {
			t.Run(x.name+"/"+string(mode), func(t *testing.T) {
				dir := t.TempDir()
				synctest.Test(t, func(t *testing.T) {
					c := nodetest.Start(t, dir, availabilityText, nodetest.InMode(mode, nodes))
					time.Sleep(time.Minute)
					if x.before != nil {
						x.before(c)
					}
					time.Sleep(30 * time.Second)
					c.SetStatus(rota.Down, x.dies...)
					time.Sleep(outage)
					c.SetStatus(rota.Up, x.dies...)
					time.Sleep(2 * time.Minute)
					if lost := wantSameLoss(t, c, "www.example.test"); lost < x.least || lost > x.most {
						t.Errorf("the leader counts %s, want %s to %s", lost, x.least, x.most)
					}
					wantSameLoss(t, c, "www.lb.test")
				})
			})
		}
	}
}

// wantSameLoss compares the time that a name has lost on each node with that on the leader, which it returns.
func wantSameLoss(t *testing.T, c *nodetest.Cluster, name string) time.Duration {
	t.Helper()
	uptime := func(m *nodetest.Node) api.Uptime {
		var v api.HistoryView
		c.Must(m.Request("GET history?name="+name+"&for=1h&steps=1", nil, &v))
		return v.Availability[0].Periods[0]
	}
	want := uptime(c.AwaitLeader()).Unavailable
	for _, m := range c.Nodes {
		got := uptime(m)
		if (got.Unavailable-want).Abs() > 5*time.Second || got.Assumed {
			t.Errorf("%s: %s has %+v, but the leader has lost %s", name, m.Name, got, want)
		}
	}
	return want
}

// lossesOf returns the time that a name has lost, followed by that of each endpoint.
func lossesOf(m *nodetest.Node, name string) (out []time.Duration) {
	var v api.HistoryView
	m.Cluster.Must(m.Request("GET history?name="+name+"&for=24h&steps=1", nil, &v))
	for _, x := range v.Availability {
		out = append(out, x.Periods[0].Unavailable)
	}
	return out
}

func TestPlannedWorkCostsNoAvailability(t *testing.T) {
	// This name keeps the probes at their usual interval, which a maintenance would lengthen.
	const neighbor = `  other.lb.test: {endpoints: [192.0.2.1, 192.0.2.2], check: "tcp://{}:80", publish: dns}
`
	modes := testhelp.Size("alone", "alone three")
	nodetest.InModes(t, modes, onlyWWW+neighbor, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		for _, x := range []struct {
			action     rota.Action
			dead, want time.Duration // the order ends 4 minutes after the failure
		}{
			{rota.ActionDrain, time.Minute, 0},
			{rota.ActionMaintenance, 4 * time.Minute, 0},
			{rota.ActionDrain, 6 * time.Minute, 2 * time.Minute},
			{rota.ActionForceDown, time.Minute, time.Minute},
		} {
			before := lossesOf(last, "www.lb.test")
			c.SetOverride(0, x.action, "www.lb.test", 5*time.Minute, nodetest.MainSite)
			time.Sleep(time.Minute)
			c.SetStatus(rota.Down, nodetest.MainSite)
			time.Sleep(x.dead)
			c.SetStatus(rota.Up, nodetest.MainSite)
			time.Sleep(7*time.Minute - x.dead)
			after := lossesOf(last, "www.lb.test")
			ofName, ofMain := after[0]-before[0], after[1]-before[1]
			if probing := min(x.want, 15*time.Second); ofName != 0 || (ofMain-x.want).Abs() > probing {
				t.Errorf("%+v: the name has lost %v, and its main server %v", x, ofName, ofMain)
			}
		}
	})
}

func TestCrashKeepsARunningOutage(t *testing.T) {
	const outage = 5 * time.Minute
	for what, dead := range map[string][]string{
		"the main server": {nodetest.MainSite}, "the name": {nodetest.MainSite, nodetest.StandbySite},
	} {
		t.Run(what, func(t *testing.T) {
			nodetest.InModes(t, "alone", onlyWWW, func(t *testing.T, c *nodetest.Cluster, m *nodetest.Node) {
				c.SetStatus(rota.Down, dead...)
				time.Sleep(outage)
				before := lossesOf(m, "www.lb.test")
				m.Kill()
				c.SetStatus(rota.Up, dead...)
				m.Start()
				time.Sleep(time.Minute)
				for i, lost := range lossesOf(m, "www.lb.test") {
					if lost < before[i]-time.Minute {
						t.Errorf("loss %d was %v before the crash, and is %v", i, before[i], lost)
					}
				}
			})
		})
	}
}

// A failure is over, a drained server is down, and so is a replica.
func TestHistoryIsSeldomSavedWhileAllIsWell(t *testing.T) {
	const replica = "192.0.2.22"
	const database = `  db.lb.test: {endpoints: [192.0.2.21, 192.0.2.22], check: "tcp://{}:81", publish: dns, policy: {expect_up: 1}}
`
	nodetest.InModes(t, "alone", onlyWWW+database, func(t *testing.T, c *nodetest.Cluster, m *nodetest.Node) {
		c.FailForAWhile(nodetest.MainSite)
		time.Sleep(time.Minute)
		c.SetOverride(0, rota.ActionDrain, "www.lb.test", time.Hour, nodetest.StandbySite)
		c.SetStatus(rota.Down, nodetest.StandbySite, replica)
		time.Sleep(3 * time.Minute)
		c.Must(os.Remove(filepath.Join(m.Dir, recorder.File)))
		time.Sleep(5 * time.Minute)
		if _, err := os.Stat(filepath.Join(m.Dir, recorder.File)); err == nil {
			t.Error("the history was saved again")
		}
	})
}
