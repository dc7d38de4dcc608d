package nodes

import (
	"fmt"
	"net"
	"testing"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
)

// An endpoint that fails is in the history, and still is after a restart.
func TestHistoryOfFailedEndpoint(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		target := c.Listen("127.0.0.1:0")
		c.Begin(1, func(int) string {
			return fmt.Sprintf("defaults: {interval: 1s, timeout: 500ms, fall: 1, rise: 1}\n"+
				"services: {www.example.test: {endpoints: [127.0.0.1], check: \"tcp://{}:%d\"}}\n", target.Addr().(*net.TCPAddr).Port)
		})
		m := c.Nodes[0]
		read := func() (v api.HistoryView) {
			c.Must(m.Request("GET history?name=www.example.test&for=1h&steps=1", nil, &v))
			return v
		}
		past := func(state string) func() bool { // the service, its endpoint and the vote all had this state
			return func() bool {
				all := read().Strips
				return len(all) == 3 && all[0].States[0] == state && all[1].States[0] == state && all[2].Vantage == "n0" && all[2].States[0] == state
			}
		}
		c.Await("it is up", func() bool { return m.State().Verdict(m.State().Targets()[0].ID).Status == rota.Up })
		_ = target.Close()
		c.Await("the failure is recorded", past("down"))
		m.End()
		m.Start()
		c.Await("the file was read", past("down"))
		if d := read().Days; len(d) != history.KeptDays {
			t.Errorf("%d days", len(d))
		}
	})
}
