package nodes

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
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
