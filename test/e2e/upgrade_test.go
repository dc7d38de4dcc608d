//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The commits of two releases. The nodes of lastRelease work together with this version. Those of earlyRelease, which
// has format 6, do not, but their data opens.
const (
	earlyRelease = "1118d54d"
	lastRelease  = "14602532"
)

// A cluster of the last release is upgraded node by node, while endpoints die, return and are drained. No answer is
// wrong, and all nodes have the same state afterwards.
func TestUpgrade(t *testing.T) {
	testhelp.Parallel(t)
	old := buildReleased(t, lastRelease)
	c := newCluster(t, clusterOptions{sites: threeSites, endpoints: 4, bind: true})
	for _, n := range c.nodes {
		n.command = old
	}
	c.bootstrap()
	for _, n := range c.nodes[1:] {
		c.join(n)
	}
	c.settle()
	c.watch()
	before := c.leader().configurationEvents(t)
	e := c.endpoints
	for i, n := range slices.Backward(c.nodes) {
		by := c.nodes[(i+1)%len(c.nodes)] // alternately of both versions
		e[i].kill()
		if err := by.override(e[3], "drain", n.name+" is upgraded"); err != nil {
			t.Fatal(err)
		}
		c.until("one is dead and one drained", c.without(e[i], e[3]))
		c.hold(c.without(e[i], e[3])...)
		c.byNode[n].excuse(true)
		n.stop()
		n.command = ""
		c.restart(n)
		c.healthy(c.nodes...)
		c.hold()
		e[i].start()
		if err := c.nodes[i].lift(e[3]); err != nil {
			t.Fatal(err)
		}
		c.until("all are back", c.all)
		eventually(t, "verify finds no problem", func() bool { return c.verification() == nil })
	}
	c.verify()
	if edits := c.leader().configurationEvents(t) - before; edits > 0 {
		t.Errorf("no file was edited, but %d events have changed the configuration", edits)
	}
}

// verify waits until all nodes have the same state, and `rota cluster verify` finds no problem.
func (c *cluster) verify() {
	c.t.Helper()
	c.same()
	if err := c.verification(); err != nil {
		c.t.Error(err)
	}
}

// verification returns the problems of `rota cluster verify`, which compares only nodes that know the same format.
func (c *cluster) verification() error {
	var v struct{ Problems []string }
	if err := c.leader().get("/api/v1/cluster/verify", &v); err != nil || len(v.Problems) > 0 {
		return fmt.Errorf("verify says: %v %v", v.Problems, err)
	}
	return nil
}

func (n *node) awaitTrouble(text string) {
	n.t.Helper()
	eventually(n.t, fmt.Sprintf("the status of %s has %q", n.name, text), func() bool {
		n.alive()
		s, _ := n.status()
		return strings.Contains(fmt.Sprint(s.Trouble), text)
	})
}

// Two nodes of an early release are upgraded together while the third is dead. Nodes that still run that release are
// refused, and agree with the others after their upgrade, although the log has events of other rules.
func TestUpgradeOfAnEarlyRelease(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	old := buildReleased(t, earlyRelease)
	c := newCluster(t, clusterOptions{sites: []string{"a", "a", "a", "a"}, endpoints: 3})
	for _, n := range c.nodes {
		n.command = old
	}
	first, second, late, joiner := c.nodes[0], c.nodes[1], c.nodes[2], c.nodes[3]
	c.nodes = c.nodes[:3]
	c.bootstrap()
	c.join(second)
	c.join(late)
	c.settle()
	e := c.endpoints
	answersWithout := func(n *node, gone ...*endpoint) {
		t.Helper()
		eventually(t, n.name+" has the answer", func() bool {
			got, _ := askFrom(c.client, n.dns, www+".", dns.TypeA)
			return slices.Equal(got, c.without(gone...))
		})
	}
	if err := first.override(e[0], "drain", "before the upgrade"); err != nil {
		t.Fatal(err)
	}
	answersWithout(late, e[0])
	for _, n := range c.nodes {
		n.kill()
	}
	first.command, second.command = "", ""
	first.start()
	second.start()
	e[1].kill()
	answersWithout(first, e[0], e[1])

	const refusal = " runs a version of rota that is too old for this cluster: upgrade that node to the release " +
		lastRelease + " first"
	late.launch()
	c.leader(first, second).awaitTrouble(late.name + refusal)
	answersWithout(late, e[0], e[1])
	if out, err := first.try("cluster", "transfer", late.name); err == nil {
		t.Fatalf("a transfer to the older node: %s", out)
	}
	if err := late.lift(e[0]); err == nil || !strings.Contains(err.Error(), refusal) {
		t.Fatalf("an order at the older node: %v", err)
	}
	joiner.rota("cluster", "join", c.token(first), "-c", joiner.config)
	joiner.launch()
	joiner.awaitTrouble(joiner.name + refusal)

	for _, n := range []*node{late, joiner} {
		n.stop()
		n.command = ""
		n.start()
		answersWithout(n, e[0], e[1])
	}
	c.nodes = append(c.nodes, joiner)
	c.healthy(c.nodes...)
	c.verify()
}

// The last release has the previous format, so it refuses the upgraded data directory. The way back is a backup from
// before the upgrade.
func TestGoingBackWithABackup(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	old := buildReleased(t, lastRelease)
	n := newNode(t, `
node: {data_dir: "DATA"}
api: {listen: ""}
dns: {listen: "DNS", zones: {lb.test: {ns: [ns1.example.org], delegated: false}}}
services: {www.lb.test: {endpoints: [192.0.2.1, 192.0.2.2]}}
`)
	isDrained := answers(n.dns, "www.lb.test.", dns.TypeA, "192.0.2.2")
	backup := filepath.Join(t.TempDir(), "backup")
	n.command = old
	n.start()
	eventually(t, "it answers", answers(n.dns, "www.lb.test.", dns.TypeA, "192.0.2.1", "192.0.2.2"))
	n.rota("drain", "192.0.2.1", "--reason", "before the upgrade")
	n.rota("cluster", "snapshot", "save", backup)
	n.stop()

	n.command = ""
	n.start()
	eventually(t, "the drain has outlasted the upgrade", isDrained)
	n.rota("ready", "192.0.2.1")
	n.stop()

	n.command = old
	n.launch()
	eventually(t, "it does not start", func() bool { return strings.Contains(n.log.String(), "was written by a newer version") })
	n.kill()
	if err := os.Rename(n.data, n.data+".upgraded"); err != nil {
		t.Fatal(err)
	}
	n.start()
	n.rota("cluster", "snapshot", "restore", "--yes", "--foreign", backup)
	eventually(t, "the drain is back", isDrained)
}

func (n *node) configurationEvents(t *testing.T) (count int) {
	t.Helper()
	events, err := n.events(0)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range events {
		if e.Event.Kind == "spec" {
			count++
		}
	}
	return count
}
