package node

import (
	"fmt"
	"slices"
	"testing"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
)

// Of an event that changes the answers of very many services, only some are followed. The witness knows the expected answers of the others, too.
func TestChangesOfManyAnswers(t *testing.T) {
	nodetest.OnLoopback(t, func(t *testing.T, c *nodetest.Cluster) {
		const services = 1100 // more than package dnswatch follows
		c.Begin(1, func(int) string {
			text := "services:\n"
			for i := range services {
				text += fmt.Sprintf("  s%04d.example.test: {endpoints: [192.0.2.1]}\n", i)
			}
			return text
		})
		n := inside(c.Nodes[0])
		for _, name := range []rota.Name{"s0000.example.test.", "s1099.example.test."} {
			c.Await(string(name)+" has the expected answer", func() bool {
				all, err := n.dnsWatch.Ask(t.Context(), name, "")
				return err == nil && len(all) == 1 && len(all[0].Want) == 1 && slices.Equal(all[0].Want[0].Data, []string{"192.0.2.1"})
			})
		}
	})
}
