//go:build linux

package size

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/rota-dns/rota/internal/util/clock"
)

var followerServices = flag.Int("follower", 20, "how many services BenchmarkFollower measures")

const (
	openPages   = 20
	reloadEvery = 2 * time.Second // as an embedded page does
)

// BenchmarkFollower compares the answers of a follower, which asks the leader for its facts, with those of the leader.
// It also measures whether open pages on the follower delay a failover. The two nodes publish to BIND.
func BenchmarkFollower(b *testing.B) {
	l := newLab(b, setup{services: *followerServices, nodes: 2, bind: true})
	leader, follower := l.members[0], l.members[1]
	leader.firstStart()
	leader.waitForVerdicts()
	leader.atRest()

	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer out.Flush()
	fmt.Fprintln(out, "\n\tleader\tfollower")
	compare := func(when string) {
		status := cost(func(*node) []string { return []string{"status"} })
		fmt.Fprintf(out, "status, %s\t%s\t%s\n", when, status(leader), status(follower))
		fmt.Fprintf(out, "the overview page, %s\t%s\t%s\n", when, page("/")(leader), page("/")(follower))
	}
	compare("at rest")
	fmt.Fprintf(out, "a site refuses connections\t%s\n", leader.siteRefuses())
	closePages := follower.openPages()
	fmt.Fprintf(out, "the same, with %d pages on the follower\t%s\n", openPages, leader.siteRefuses())
	closePages()
	leader.siteAnswers500()
	compare("in an outage")
}

// openPages loads the overview again and again, as browsers do, until the returned function is called.
func (n *node) openPages() (closeAll func()) {
	ctx, cancel := context.WithCancel(n.b.Context())
	var browsers sync.WaitGroup
	for i := range time.Duration(openPages) {
		browsers.Go(func() {
			for wait := reloadEvery * i / openPages; clock.Pause(ctx, wait, nil) == nil; wait = reloadEvery {
				if r, err := n.request("/", "Rota-Update"); err == nil {
					_, _ = io.Copy(io.Discard, r.Body) // only the load on the node matters
					r.Body.Close()
				}
			}
		})
	}
	return func() {
		cancel()
		browsers.Wait()
	}
}
