//go:build linux

package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// several is long enough for several rounds of checks and a change of a verdict. What has not changed by then stays.
const several = 6 * time.Second

// stays waits for a while in which every name server must answer exactly want.
func (c *cluster) stays(want ...string) {
	c.t.Helper()
	c.hold(want...)
	time.Sleep(several) // the watchers check the answers
	c.hold()
}

// votes returns the votes on an endpoint from the leader, by vantage.
func (c *cluster) votes(e *endpoint) map[string]string {
	var list struct {
		Items []struct {
			Address string
			Votes   []struct{ Vantage, Status string }
		}
	}
	if err := c.leader().get("/api/v1/checks", &list); err != nil {
		return nil
	}
	out := map[string]string{}
	for _, x := range list.Items {
		if x.Address == e.addr {
			for _, v := range x.Votes {
				out[v.Vantage] = v.Status
			}
		}
	}
	return out
}

// seenDown waits until an endpoint is down for these vantages.
func (c *cluster) seenDown(e *endpoint, by ...string) {
	c.t.Helper()
	eventually(c.t, e.name+" is seen down by "+strings.Join(by, ", "), func() bool {
		votes := c.votes(e)
		return !slices.ContainsFunc(by, func(v string) bool { return votes[v] != "down" })
	})
}

// One vantage alone does not change a verdict, a majority does. rrdnsd's first scenario is the second step: one endpoint cannot be reached by
// two of three nodes, the other one by one.
func TestVantages(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	c := startCluster(t, clusterOptions{sites: []string{"ams", "fra", "nyc"}, endpoints: 3, bind: true})
	n, e := c.nodes, c.endpoints
	left, right := e[0], e[1]

	// V1: it is down for one of three, which is only shown.
	c.cut(n[0].machine, left.machine)
	c.seenDown(left, "n1")
	c.stays(c.all...)

	// S1, V2: it is down for two of three.
	c.cut(n[1].machine, left.machine)
	c.cut(n[2].machine, right.machine)
	c.until("left is unreachable from two of three", c.without(left))
	c.seenDown(right, "n3")
	story := c.leader().rota("explain", www)
	if !strings.Contains(story, "2 of 3") || !strings.Contains(story, "not done within") {
		t.Errorf("explain does not say that two of three time out:\n%s", story)
	}
	c.stays(c.without(left)...)
	c.heal()
	c.until("all is well again", c.all)

	// V3: one node is cut off from everything. It changes nothing and still answers. The others still need a majority of three.
	alone := c.others(c.leader())[0]
	rest := c.others(alone)
	c.isolate(alone.machine)
	c.hold(c.all...)
	eventually(t, "the one that is cut off is no voter any more", func() bool {
		v := c.vantages(rest...)[alone.name]
		return v == "stale" || v == "silent"
	})
	c.hold()
	c.byNode[alone].hold(c.all...)
	e[2].kill()
	var theirs []*watcher
	for _, x := range rest {
		theirs = append(theirs, c.byNode[x])
	}
	c.until("the others decide", c.without(e[2]), append(theirs, c.watcherOfBind())...)
	if s, err := alone.status(); err != nil || s.Since.IsZero() || s.Healthy {
		t.Errorf("the one that is cut off does not say since when it knows nothing new: %+v, %v", s, err)
	}
	c.byNode[alone].hold()
	c.heal()
	c.until("the one that was cut off follows", c.without(e[2]))

	// V8: all restart while an endpoint is dead. None answers with its address until it is up again.
	for _, w := range c.watchers {
		w.ban(e[2].addr)
	}
	for _, x := range n {
		c.kill(x)
	}
	for _, x := range n {
		c.restart(x)
	}
	c.healthy(n...)
	c.stays(c.without(e[2])...)
	for _, w := range c.watchers {
		w.ban("")
	}
	e[2].start()
	c.until("the endpoint is back", c.all)

	c.until("all is well in the end", c.all)
	c.same()
}

// V6: all nodes lose the network of the endpoints at once. With uplink checks they abstain. Without them no endpoint passes, so the checks tell
// nothing. In both cases clients get all endpoints.
func TestNetworkLost(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	for name, uplink := range map[string]bool{"with-uplink-checks": true, "without": false} {
		t.Run(name, func(t *testing.T) {
			testhelp.Parallel(t)
			c := startCluster(t, clusterOptions{sites: threeSites, endpoints: 3, bind: true, uplink: uplink})
			var ways []way
			for _, n := range c.nodes {
				for _, e := range c.endpoints {
					ways = append(ways, both(n.machine, e.machine)...)
				}
				if uplink {
					ways = append(ways, both(n.machine, c.uplink.machine)...)
				}
			}
			if uplink {
				c.hold(c.all...) // they know that they are cut off
			}
			c.set(func(f fault) fault { f.cut = true; return f }, ways...)
			disbelieved := func() bool {
				story := c.leader().rota("explain", www)
				return strings.Contains(story, "PANIC") || uplink && strings.Contains(story, "abstain")
			}
			eventually(t, "the loss of all is seen and not believed", disbelieved)
			if !uplink { // the first endpoint to fail may have left for a moment
				for _, e := range c.endpoints {
					c.seenDown(e, "n1", "n2", "n3")
				}
				c.until("clients get the answer from before the trouble", c.all)
			}
			c.stays(c.all...)
			c.heal()
			eventually(t, "they are believed again", func() bool { return !disbelieved() })
			c.until("all is well in the end", c.all)
			c.same()
		})
	}
}

// vantages returns the state of each vantage from the leader among these nodes.
func (c *cluster) vantages(among ...*node) map[string]string {
	var list struct {
		Items []struct{ Vantage, State string }
	}
	if err := c.leader(among...).get("/api/v1/vantages", &list); err != nil {
		return nil
	}
	out := map[string]string{}
	for _, v := range list.Items {
		out[v.Vantage] = v.State
	}
	return out
}

// verdict returns the leader's verdict on an endpoint, or "" if it does not answer.
func (c *cluster) verdict(e *endpoint) string {
	var list struct {
		Items []struct{ Address, Verdict string }
	}
	if err := c.leader().get("/api/v1/checks", &list); err != nil {
		return ""
	}
	for _, x := range list.Items {
		if x.Address == e.addr {
			return x.Verdict
		}
	}
	return ""
}

// V4, V10: who has a vote, and when half of the votes is not enough. A tie keeps the verdict, but makes the endpoint
// disputed, so clients get the other endpoint.
func TestVotesNeeded(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	for _, x := range []struct {
		name  string
		of    string
		sites []string
		blind []int // nodes that do not reach the endpoint; their votes are not enough
		more  int   // one more such node, which makes a majority
		tied  bool
	}{
		{"two-of-four-nodes", "nodes", []string{"a", "b", "c", "d"}, []int{0, 1}, 2, true},
		{"three-nodes-of-one-site", "sites", []string{"a", "a", "a", "b", "c"}, []int{0, 1, 2}, 3, false},
	} {
		t.Run(x.name, func(t *testing.T) {
			testhelp.Parallel(t)
			c := startCluster(t, clusterOptions{sites: x.sites, of: x.of, endpoints: 2})
			e := c.endpoints[0]
			var names []string
			for _, i := range x.blind {
				c.cut(c.nodes[i].machine, e.machine)
				names = append(names, c.nodes[i].name)
			}
			c.seenDown(e, names...)
			want := c.all
			if x.tied {
				want = c.without(e)
				c.until("clients have left the disputed endpoint", want)
			}
			c.stays(want...)
			eventually(t, "the verdict is still up", func() bool { return c.verdict(e) == "up" })
			c.cut(c.nodes[x.more].machine, e.machine)
			eventually(t, "the verdict is down", func() bool { return c.verdict(e) == "down" })
			c.until("a majority does not reach it", c.without(e))
			c.heal()
			c.until("all is well again", c.all)
		})
	}
}

// An override can be set on any node, counts on all, and survives the loss of the leader.
func TestOverrideEverywhere(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	c := startCluster(t, clusterOptions{sites: []string{"ams", "fra", "nyc"}, endpoints: 2})
	e := c.endpoints[1]
	follower := c.others(c.leader())[0]
	if err := follower.override(e, "drain", "rack move"); err != nil {
		t.Fatal(err)
	}
	c.until("it has left everywhere", c.without(e))
	old := c.leader()
	c.hold(c.without(e)...)
	c.kill(old)
	c.leader(c.others(old)...)
	c.restart(old)
	c.healthy(c.nodes...)
	c.hold()
	if err := old.lift(e); err != nil {
		t.Fatal(err)
	}
	c.until("it is back everywhere", c.all)
}
