//go:build linux

package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// BenchmarkFailover measures, for several sizes of clusters, how long it takes until the BIND and the nodes answer without an endpoint that
// died (it refuses connections; interval 1 s, fall 2, fast interval 250 ms), and until a write is accepted after the leader died. The time per
// operation includes all recoveries and means nothing.
func BenchmarkFailover(b *testing.B) {
	clusters := [][]string{{"a"}, {"a", "b", "c"}, {"a", "b", "c", "d", "e"}}
	if testing.Short() {
		clusters = clusters[1:2]
	}
	for _, sites := range clusters {
		b.Run(fmt.Sprintf("nodes=%d", len(sites)), func(b *testing.B) {
			c := startCluster(b, clusterOptions{sites: sites, endpoints: 3, bind: true})
			var bind, embedded, lead time.Duration
			for i := range b.N {
				e := c.endpoints[i%len(c.endpoints)]
				left := c.without(e)
				died := time.Now()
				e.kill()
				c.until("the dead endpoint has left", left)
				for _, w := range c.watchers {
					took := w.since(died, left...).Sub(died)
					if w == c.watcherOfBind() {
						bind += took
					} else {
						embedded += took / time.Duration(len(c.nodes))
					}
				}
				e.start()
				c.until("it is back", c.all)
				if len(c.nodes) == 1 {
					continue
				}
				old := c.leader()
				rest := c.others(old)
				died = time.Now()
				c.kill(old)
				eventually(b, "a write is taken", func() bool {
					return rest[0].override(c.endpoints[0], "force-up", "measured") == nil
				})
				lead += time.Since(died)
				c.restart(old)
				c.healthy(c.nodes...)
				if err := c.leader().lift(c.endpoints[0]); err != nil {
					b.Fatal(err)
				}
			}
			n := float64(b.N)
			b.ReportMetric(bind.Seconds()/n, "s-to-BIND")
			b.ReportMetric(embedded.Seconds()/n, "s-to-own-DNS")
			b.ReportMetric(lead.Seconds()/n, "s-to-write-without-leader")
		})
	}
}

// Without changes nothing is written to raft's log.
func TestIdleClusterWritesNothing(t *testing.T) {
	testhelp.Full(t)
	testhelp.Parallel(t)
	c := startCluster(t, clusterOptions{sites: threeSites, endpoints: 3, bind: true})
	time.Sleep(several) // wait for the last events of the start
	before, err := c.leader().status()
	if err != nil {
		t.Fatal(err)
	}
	c.hold(c.all...)
	time.Sleep(20 * time.Second)
	c.hold()
	after, err := c.leader().status()
	if err != nil || after.Last != before.Last || after.Term != before.Term {
		t.Errorf("nothing happened, and the log grew from %d to %d (term %d, was %d): %v", before.Last, after.Last, after.Term, before.Term, err)
		all, err := c.leader().events(before.Applied)
		t.Logf("%+v %v", all, err)
	}
}
