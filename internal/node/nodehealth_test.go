package node

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/node/nodetest"
)

// Every node reports the trouble of all others: certificate files that the next start would refuse, and a node that
// does not answer.
func TestAnyNodeReportsAllTrouble(t *testing.T) {
	nodetest.OnLoopbackAndInRealTime(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Begin(3, func(int) string { return oneService })
		c.AwaitLeader()
		last := c.Nodes[2]
		say := func(what, text string, yes bool) {
			t.Helper()
			c.Await(what, func() bool {
				for _, m := range c.Nodes[:2] {
					if strings.Contains(strings.Join(inside(m).clusterStatus().Others, "\n"), text) != yes {
						return false
					}
				}
				return true
			})
			v, err := inside(c.Nodes[0]).own.Load().members.Verify(t.Context())
			if err != nil || strings.Contains(strings.Join(v.Problems, "\n"), text) != yes {
				t.Errorf("%s: verify says %q, %v", what, v.Problems, err)
			}
		}
		good, err := os.ReadFile(inside(last).own.Load().net.Files.Cert)
		if err != nil {
			t.Fatal(err)
		}
		for _, x := range []struct {
			cert []byte
			said bool
		}{{[]byte("no certificate"), true}, {good, false}} {
			if err := os.WriteFile(inside(last).own.Load().net.Files.Cert, x.cert, 0o600); err != nil {
				t.Fatal(err)
			}
			say(fmt.Sprintf("the others know that its certificate is bad: %v", x.said), "n2: the newest certificate files cannot be used", x.said)
		}
		last.End()
		say("the others miss it", "n2 does not answer", true)
	})
}
