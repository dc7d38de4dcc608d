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
