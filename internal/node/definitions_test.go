package node

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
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

func TestServiceMovesBetweenFileAndAPI(t *testing.T) {
	testhelp.Long(t)
	nodetest.UnderRaftAndLease(t, func(t *testing.T, c *nodetest.Cluster, logs *testhelp.Buffer) {
		const name, path = "www.example.test", " config/services/www.example.test"
		c.SetDialError(syscall.ECONNREFUSED, "192.0.2.3")
		c.Order(1, "POST overrides", api.OverrideRequest{Match: name + "/192.0.2.2", Action: "drain", Reason: "disks"})
		time.Sleep(time.Minute)
		leader := inside(c.Leader())
		begin := leader.State().Index()

		c.Nodes[1].WantRefusal("PUT"+path, nodetest.MovingKeys, "409 Conflict")
		c.Nodes[1].WantRefusal("PUT"+path+"/endpoints/192.0.2.1?take_over=true", "{}", "422")
		for _, step := range []struct {
			do     func()
			hidden bool
		}{
			{func() { c.Order(1, "PUT"+path+"?take_over=true", json.RawMessage(nodetest.MovingKeys)) }, true},
			{func() { c.Edit(nodetest.MovingInFile, "# moved") }, false},
			{func() { c.Edit("# moved", nodetest.MovingInFile) }, true},
			{func() { c.Order(2, "DELETE"+path, nil) }, false},
		} {
			step.do()
			for i := range 30 {
				if got, err := c.Nodes[i%3].Resolve(name); fmt.Sprint(got) != "[192.0.2.1]" {
					t.Fatalf("%s answers %v, %v", c.Nodes[i%3].Name, got, err)
				}
				time.Sleep(100 * time.Millisecond)
			}
			if got := fmt.Sprint(c.Leader().Problems()); strings.Contains(got, "has this service, too") != step.hidden {
				t.Errorf("hidden is %v, and the problems are %s", step.hidden, got)
			}
		}
		for _, r := range leader.mode.Records(begin, 0) {
			if len(r.Transitions) > 0 || r.Event.Published != nil {
				t.Errorf("an answer has changed: %+v", r)
			}
		}
		if strings.Contains(logs.String(), "a service was removed") {
			t.Error("the log calls the service removed")
		}
	})
}
