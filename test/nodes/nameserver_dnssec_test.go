package nodes

import (
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/node/nodetest"
)

// Only the file of the other node says whom to ask for the DS record.
func TestLeaderWithoutTheZoneMakesItsKey(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Begin(2, func(i int) string {
			return strings.Replace(nodetest.WithDNSSEC("false"), "zones: {", "zones: {"+strings.Repeat("other.test: {ns: ns.example.net, delegated: false, dnssec: true}, ", i), 1)
		})
		c.Await("a key signs", func() bool { return c.Nodes[1].State().Revision().Signed().Zone("other.test.").Signing() != nil })
	})
}
