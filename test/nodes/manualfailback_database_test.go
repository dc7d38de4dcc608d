package nodes

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
)

const mainDatabase, standbyDatabase = "192.0.2.3", "192.0.2.4"

// withStrictDatabases adds two names whose check passes only on the primary. ledger has the settings of
// docs/guides/postgresql.md, and vault does not fail over without a leader.
const withStrictDatabases = nodetest.TwoSites + `  vault.lb.test: {endpoints: [192.0.2.3, {address: 192.0.2.4, priority: 2}],
    check: "tcp://{}:83", publish: dns, policy: {expect_up: 1, failback: strict}}
  ledger.lb.test: {endpoints: [192.0.2.3, {address: 192.0.2.4, priority: 2}],
    check: "tcp://{}:83", publish: dns, policy: {expect_up: 1, failback: strict, without_leader: failover}}
`

// The standby's site is lost while it has the primary. The guide then forces the standby down, because the next leader
// still knows it as the primary.
func TestFailbackAndOverrideKeepClientsFromALostStandby(t *testing.T) {
	nodetest.InModes(t, "two", withStrictDatabases, func(t *testing.T, c *nodetest.Cluster, last *nodetest.Node) {
		first, names := c.Nodes[0], []string{"vault", "ledger"}
		c.SetStatus(rota.Down, mainDatabase)
		time.Sleep(2 * time.Minute)
		for _, name := range names {
			c.WantAnswerOfAll(name, standbyDatabase, 0)
		}

		last.Kill()
		c.SetStatus(rota.Down, standbyDatabase)
		time.Sleep(time.Minute)
		c.SetStatus(rota.Up, mainDatabase)
		time.Sleep(20 * time.Second)
		for _, name := range names {
			failBackHere(first, name)
			lost := api.OverrideRequest{Match: name + ".lb.test/" + standbyDatabase, Action: "force-down", Reason: "a test", Here: true}
			c.Must(first.Request("POST overrides", lost, nil))
			first.WantAnswer(name, mainDatabase, 5*time.Second)
		}

		c.SetStatus(rota.Up, standbyDatabase) // with its old data
		last.Start()
		for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
			for _, name := range names {
				first.WantAnswer(name, mainDatabase, 0)
				wantFirstAddress(last, name, mainDatabase, 15*time.Second)
			}
		}
	})
}
