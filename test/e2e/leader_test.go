//go:build linux

package e2e

import (
	"errors"
	"flag"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var threeSites = []string{"ams", "fra", "nyc"}

// refused reports whether an error is the API's 503: there is no leader now.
func refused(err error) bool {
	var s *statusError
	return errors.As(err, &s) && s.status == http.StatusServiceUnavailable && strings.Contains(s.body, "leader")
}

// watchersOf returns the watchers of these nodes, and with also that of the BIND, if there is one.
func (c *cluster) watchersOf(with bool, nodes ...*node) []*watcher {
	var out []*watcher
	for _, n := range nodes {
		out = append(out, c.byNode[n])
	}
	if with && c.bind != nil {
		out = append(out, c.watcherOfBind())
	}
	return out
}

// If the leader dies or is cut off, another node leads, and no name server gives a wrong answer.
func TestLeaderLost(t *testing.T) {
	testhelp.Parallel(t)
	c := startCluster(t, clusterOptions{sites: threeSites, endpoints: 3, bind: true, race: true})
	e := c.endpoints

	// L1: kill -9.
	old := c.leader()
	rest := c.others(old)
	c.kill(old)
	begin := time.Now()
	eventually(t, "a write is taken after the leader died", func() bool { return rest[0].override(e[1], "force-up", "first") == nil })
	t.Logf("leader killed: the first write was taken after %v", time.Since(begin).Round(time.Millisecond))
	e[2].kill()
	c.until("the new leader decides and writes", c.without(e[2]))
	c.restart(old)
	c.healthy(c.nodes...)
	e[2].start()
	c.until("all is well after the leader's death", c.all)

	// L2: cut off in both directions. Its answers stay, it accepts no commands, and the others continue.
	old = c.leader()
	rest = c.others(old)
	c.byNode[old].hold(c.all...)
	c.isolate(old.machine)
	now := c.leader(rest...)
	e[0].kill()
	c.until("the others go on without it", c.without(e[0]), c.watchersOf(true, rest...)...)
	if err := old.override(e[1], "drain", "from the dead"); !refused(err) {
		t.Errorf("a leader that is cut off took an override, or did not say that there is no leader: %v", err)
	}
	if s, err := old.status(); err != nil || s.Leading || s.Since.IsZero() {
		t.Errorf("the leader that was cut off still leads, or does not say since when it is behind: %+v, %v", s, err)
	}
	c.byNode[old].hold()
	c.heal()
	c.healthy(c.nodes...)
	c.until("the one that was cut off follows", c.without(e[0]))
	if s, err := now.status(); err != nil || !s.Leading {
		t.Errorf("the return of the old leader cost the new one its lead: %+v, %v", s, err)
	}
	e[0].start()
	c.until("all is well after the cut", c.all)

	c.same()
}

// No accepted write is lost if a node receives nothing, or if nodes are restarted one after the other.
func TestWritesGoOn(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	c := startCluster(t, clusterOptions{sites: threeSites, endpoints: 2, bind: true})
	e := c.endpoints

	// L3: a node can send but receives nothing. This causes no endless elections, and writes continue.
	deaf := c.others(c.leader())[0]
	before, err := c.leader().status()
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range c.others(deaf) {
		c.oneWay(o.machine, deaf.machine)
	}
	w := c.write(e[1])
	for range 3 {
		w.progress("writes are taken while a node is deaf")
		time.Sleep(time.Second) // for elections, if there were any
	}
	after, err := c.leader().status()
	if err != nil || after.Term > before.Term+1 {
		t.Errorf("a deaf node cost terms: %d, was %d (%v)", after.Term, before.Term, err)
	}
	c.heal()
	c.healthy(c.nodes...)
	w.check()

	// A leader that gets SIGTERM first transfers its leadership. All nodes are restarted one after the other during writes (L12).
	w = c.write(e[1])
	for _, n := range c.nodes {
		c.byNode[n].excuse(true)
		if s := n.stop(); !s.Success() {
			t.Errorf("SIGTERM: %v", s)
		}
		w.progress("writes are taken while " + n.name + " is away")
		c.restart(n)
		c.healthy(c.nodes...)
	}
	w.check()
	c.stays(c.all...)
	c.same()
}

// L4: without a majority nothing is committed or written. The last node decides its own answers, and reports the problem.
func TestMajorityLost(t *testing.T) {
	testhelp.Parallel(t)
	c := startCluster(t, clusterOptions{sites: threeSites, endpoints: 3, bind: true})
	e := c.endpoints
	last := c.others(c.leader())[0]
	gone := c.others(last)
	for _, n := range gone {
		c.kill(n)
	}
	serial := c.bind.Serial(zoneName + ".")
	c.hold(c.all...)
	c.byNode[last].hold()
	e[0].kill()
	c.until("the last node decides alone", c.without(e[0]), c.byNode[last])
	c.byNode[last].hold(c.without(e[0])...)
	eventually(t, "an operator is told that there is no leader", func() bool { return refused(last.override(e[1], "drain", "alone")) })
	s, err := last.status()
	if err != nil || s.Healthy || s.Since.IsZero() || s.Leader != "" {
		t.Errorf("the last node does not say that it is alone, and since when: %+v, %v", s, err)
	}
	time.Sleep(several) // the watchers check the answers
	if now := c.bind.Serial(zoneName + "."); now != serial {
		t.Errorf("the BIND was written to without a majority: serial %d, was %d", now, serial)
	}
	c.hold()
	c.byNode[last].hold(c.without(e[0])...)
	for _, n := range gone {
		c.restart(n)
	}
	c.healthy(c.nodes...)
	c.until("what happened meanwhile is decided", c.without(e[0]))
	c.hold()
	e[0].start()
	c.until("all is well again", c.all)
	c.same()
}

// L5: partitions begin and end during writes. All nodes have every accepted write in the same order.
func TestPartitions(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	c := startCluster(t, clusterOptions{sites: threeSites, endpoints: 2, bind: true})
	w := c.write(c.endpoints[1])
	for round := range 10 {
		n := c.nodes[round%3]
		if round%2 == 0 {
			n = c.leader()
		}
		c.isolate(n.machine)
		w.progress("writes are taken while " + n.name + " is cut off")
		c.heal()
		w.progress("writes are taken while " + n.name + " comes back")
	}
	c.healthy(c.nodes...)
	w.check()
	c.same()
	c.until("all is well in the end", c.all)
}

// rrdnsd's second scenario: one node is dead, and the leader cannot reach the DNS. The third node takes over.
func TestLeaderCannotReachDNS(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	c := startCluster(t, clusterOptions{sites: threeSites, endpoints: 2, bind: true})
	old := c.leader()
	rest := c.others(old)
	c.kill(rest[0])
	c.cut(old.machine, c.bindAt)
	c.endpoints[0].kill()
	c.until("the third writes it", c.without(c.endpoints[0]))
	if s, err := rest[1].status(); err != nil || !s.Leading {
		t.Errorf("the DNS is right, but not by the node that reaches it: %+v, %v", s, err)
	}
	c.heal()
	c.restart(rest[0])
	c.healthy(c.nodes...)
	c.endpoints[0].start()
	c.until("all is well again", c.all)
}

// L6: a leader is stopped while one of its writes is delayed. Another node leads and writes. Then the delayed write arrives, and the old
// leader continues. The DNS server refuses both.
func TestStaleWriter(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	c := startCluster(t, clusterOptions{sites: threeSites, endpoints: 3, bind: true, road: true})
	e := c.endpoints
	old := c.leader()
	held := make(chan []byte, 1)
	c.road.Set(func(p peers.Packet) [][]byte {
		if p.Write() {
			select {
			case held <- p.Wire:
				return nil
			default:
			}
		}
		return peers.Pass(p)
	})
	e[0].kill()
	var late []byte
	select {
	case late = <-held:
	case <-time.After(patience):
		t.Fatal("no update was sent")
	}
	c.byNode[old].excuse(true)
	old.signal(t, syscall.SIGSTOP)
	rest := c.others(old)
	c.leader(rest...)
	e[0].start()
	e[1].kill()
	want := c.without(e[1])
	c.until("the new leader writes", want, c.watchersOf(true, rest...)...)
	for _, w := range c.watchersOf(true, rest...) {
		w.hold(want...)
	}
	if rcode := c.road.Send(late); rcode == 0 {
		t.Error("the BIND took the update of the deposed leader")
	}
	old.signal(t, syscall.SIGCONT)
	c.byNode[old].excuse(false)
	c.healthy(c.nodes...)
	c.until("the old leader follows", want)
	c.stays(want...)
	e[1].start()
	c.until("all is well again", c.all)
	c.same()
}

// wan is how long the leader has to stay over a slow way. The rule is ten minutes; the default is what there is time for each time.
var wan = flag.Duration("wan", 40*time.Second, "how long TestSlowAndLossy goes on")

// L14: the leader stays the same while all connections between nodes are slow and lose packets.
func TestSlowAndLossy(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	const delay = 150 * time.Millisecond
	c := startCluster(t, clusterOptions{sites: threeSites, endpoints: 2, bind: true})
	for i, a := range c.nodes {
		for _, b := range c.nodes[i+1:] {
			c.worsen(a.machine, b.machine, delay, 5) // in each direction: a round trip takes 300 ms
		}
	}
	c.leader()
	time.Sleep(several) // messages from before may still cause an election
	w := c.write(c.endpoints[1])
	c.hold(c.all...)
	before, err := c.leader().status()
	if err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(*wan); time.Now().Before(end); {
		w.progress("writes are taken over a slow way")
	}
	after, err := c.leader().status()
	if err != nil {
		t.Fatal(err)
	}
	if after.Term != before.Term || after.Leader != before.Leader {
		t.Fatalf("in %v the leader changed from %s (term %d) to %s (term %d)", *wan, before.Leader, before.Term, after.Leader, after.Term)
	}
	c.hold()
	c.endpoints[0].kill()
	c.until("verdicts are taken over a slow way", c.without(c.endpoints[0]))
	c.heal()
	c.healthy(c.nodes...)
	w.check()
	c.same()
}
