package nodes

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/provider"
)

// A follower has no reading of the DNS, and a new process has no memory. Both learn the old TTL from the events.
func TestEveryNodeKnowsTheOldTTL(t *testing.T) {
	text := strings.Replace(nodetest.ReadinessText, "{endpoints", "{ttl: 1h, endpoints", 1)
	nodetest.WithReadiness(t, nodetest.Raft, 3, text, func(c *nodetest.Cluster) {
		c.Edit("ttl: 1h", "ttl: 5s")
		time.Sleep(time.Minute)
		c.Nodes[2].End()
		c.Nodes[2].Start()
		time.Sleep(time.Minute)
		nodetest.AllJudge(c, "ready")
		for _, m := range c.Nodes {
			if !nodetest.ListsOldTTL(m, "www.example.test") {
				c.T.Errorf("%s does not list the old TTL", m.Name)
			}
		}
	})
}

// A reload replaces the publishers. Here it comes while the DNS has lowered the TTL, but has not answered yet.
func TestOldTTLSurvivesAReloadDuringTheWrite(t *testing.T) {
	text := strings.Replace(nodetest.ReadinessText, "{endpoints", "{ttl: 1h, endpoints", 1)
	nodetest.WithReadiness(t, nodetest.Alone, 1, text, func(c *nodetest.Cluster) {
		bind := c.Servers["bind"]
		lowered := make(chan struct{}, 1)
		synctest.Wait()
		bind.OnWrite = func(ctx context.Context, _ *nodetest.Node, b provider.Batch) (int, error) {
			n, err := bind.Backend.Write(ctx, b)
			if err != nil || len(b.Changes) == 0 {
				return n, err
			}
			bind.Set(func() { bind.Unread[""] = context.Canceled }) // the mock would also answer a publisher that has stopped
			lowered <- struct{}{}
			<-ctx.Done()
			return n, &provider.Reason{Code: provider.CodeServfail, Transient: true, InDoubt: true, Text: "no answer"}
		}
		c.Edit("ttl: 1h", "ttl: 5s")
		<-lowered
		c.Must(c.Nodes[0].Reload())
		synctest.Wait()
		bind.ClearFaults()
		time.Sleep(time.Minute)
		if !nodetest.ListsOldTTL(c.Nodes[0], "www.example.test") {
			c.T.Error("readiness does not list the old TTL")
		}
	})
}
