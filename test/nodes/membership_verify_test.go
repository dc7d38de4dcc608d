package nodes

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/membership"
	"github.com/rota-dns/rota/internal/node/nodetest"
)

func TestVerifyHealthyCluster(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.BeginThree(c)
		var v api.ClusterVerification
		c.Await("all are well and the same", func() bool {
			var err error
			v, err = c.AwaitFollower().Verify()
			return err == nil && v.OK && !slices.ContainsFunc(v.Members, func(m api.MemberVerification) bool { return !m.Same })
		})
		for _, m := range v.Members {
			if !m.Answers || m.Compared == 0 || m.Version == "" || m.Offset.Abs() > 2*time.Second || time.Until(m.Expires) < 300*24*time.Hour {
				t.Errorf("%+v", m)
			}
		}
	})
}

// Every node reports the trouble of all others: certificate files that the next start would refuse, and a node that
// does not answer.
func TestAnyNodeReportsAllTrouble(t *testing.T) {
	nodetest.OnLoopbackAndInRealTime(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Begin(3, func(int) string { return nodetest.OneService })
		c.AwaitLeader()
		last := c.Nodes[2]
		say := func(what, text string, yes bool) {
			t.Helper()
			c.Await(what, func() bool {
				for _, m := range c.Nodes[:2] {
					if strings.Contains(strings.Join(m.Status().Others, "\n"), text) != yes {
						return false
					}
				}
				return true
			})
			v, err := c.Nodes[0].Verify()
			if err != nil || strings.Contains(strings.Join(v.Problems, "\n"), text) != yes {
				t.Errorf("%s: verify says %q, %v", what, v.Problems, err)
			}
		}
		certificate := membership.CertificateFiles(last.Dir).Cert
		good, err := os.ReadFile(certificate)
		if err != nil {
			t.Fatal(err)
		}
		for _, x := range []struct {
			cert []byte
			said bool
		}{{[]byte("no certificate"), true}, {good, false}} {
			if err := os.WriteFile(certificate, x.cert, 0o600); err != nil {
				t.Fatal(err)
			}
			say(fmt.Sprintf("the others know that its certificate is bad: %v", x.said), "n2: the newest certificate files cannot be used", x.said)
		}
		last.End()
		say("the others miss it", "n2 does not answer", true)
	})
}
