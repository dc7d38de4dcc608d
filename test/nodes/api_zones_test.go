package nodes

import (
	"testing"

	"github.com/rota-dns/rota/internal/node/nodetest"
)

func TestZonesOfAClusterWithoutItsOwnNameServer(t *testing.T) {
	const text = "services: {www.example.test: {endpoints: [192.0.2.1], publish: bind}}\n"
	nodetest.InModes(t, "two", text, func(_ *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		c.Must(last.Request("GET zones", nil, nil))
	})
}
