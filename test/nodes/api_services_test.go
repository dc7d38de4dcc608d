package nodes

import (
	"encoding/json"
	"testing"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

func TestNoNodeDeniesAConfirmedService(t *testing.T) {
	testhelp.Long(t)
	nodetest.UnderRaftAndLease(t, func(t *testing.T, c *nodetest.Cluster, _ *testhelp.Buffer) {
		const path = " config/services/new.example.test"
		for i := range c.Nodes {
			next := c.Nodes[(i+1)%3]
			c.Order(i, "PUT"+path, json.RawMessage(nodetest.MovingKeys))
			c.Must(next.Request("GET"+path, nil, nil))
			c.Order(i, "DELETE"+path+"/endpoints/192.0.2.3", nil)
			next.WantRefusal("GET"+path+"/endpoints/192.0.2.3", "", "404 Not Found")
			c.Order(i, "DELETE"+path, nil)
			var list struct{ Items []any }
			if c.Must(next.Request("GET config/services", nil, &list)); len(list.Items) > 0 {
				t.Errorf("%s still lists %v", next.Name, list)
			}
		}

		// The leader is cut off, and another one confirms a service.
		c.Order(0, "PUT config/services/old.example.test", json.RawMessage(nodetest.MovingKeys))
		c.Nodes[0].LoseUplink()
		c.Await("the others take a service", func() bool { return c.Nodes[1].Request("PUT"+path, json.RawMessage(nodetest.MovingKeys), nil) == nil })
		c.Nodes[0].WantRefusal("GET"+path, "", "503 Service Unavailable")
		c.Must(c.Nodes[0].Request("GET config/services/old.example.test", nil, nil))
	})
}
