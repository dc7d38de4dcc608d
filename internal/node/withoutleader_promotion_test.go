package node

import (
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
)

// withDatabases adds two names whose check passes only on the primary. Only a person moves the second name.
const withDatabases = nodetest.TwoServers + `  sql.example.test: {endpoints: [192.0.2.3, 192.0.2.4], check: "tcp://{}:80", publish: bind, policy: {expect_up: 1}}
  ledger.example.test: {endpoints: [192.0.2.3, {address: 192.0.2.4, priority: 2}], check: "tcp://{}:80", publish: bind,
    policy: {expect_up: 1, failback: strict}}
`

const oldPrimary, promotedReplica = "192.0.2.3", "192.0.2.4"

// staysAt checks that the DNS has a server for a name after the time of a failover, and then keeps it.
func staysAt(p *nodetest.Pair, service, server string, lasting time.Duration) {
	p.T.Helper()
	time.Sleep(nodetest.PairFailover)
	for end := time.Now().Add(lasting); !time.Now().After(end); time.Sleep(200 * time.Millisecond) {
		if got := p.ServersOf(service); got != server {
			p.T.Fatalf("the DNS has %s=%s, want %s", service, got, server)
		}
	}
}

// beginWithOnePrimary makes the second database a replica. At the start both pass their checks, and the first verdict wins.
func beginWithOnePrimary(p *nodetest.Pair) {
	p.SetStatus(rota.Down, promotedReplica)
	staysAt(p, "sql", "3", 0)
	p.Must(p.A.Request("POST failback", api.FailbackRequest{Services: []string{"ledger.example.test"}}, nil))
	staysAt(p, "ledger", "3", 0)
}

// loseMainSite takes the power from the first node and from the primary, while the other database is a replica.
func loseMainSite(p *nodetest.Pair) {
	beginWithOnePrimary(p)
	p.A.Kill()
	p.SetStatus(rota.Down, oldPrimary)
	staysAt(p, "sql", "3", 0)
}

func TestFailoverHereToAPromotedReplica(t *testing.T) {
	inPair(t, nodetest.BINDWithoutLeader, withDatabases, func(p *nodetest.Pair) {
		order := api.FailoverRequest{Match: "ledger.example.test", Reason: "a test", Here: true}
		loseMainSite(p)
		if err := p.B.Request("POST failover", order, nil); err == nil {
			p.T.Fatal("a replica is accepted before its promotion")
		}
		p.SetStatus(rota.Up, promotedReplica)
		staysAt(p, "ledger", "3", 0)
		p.Must(p.B.Request("POST failover", order, nil))
		staysAt(p, "ledger", "4", 0)
		p.SetStatus(rota.Up, oldPrimary)
		p.A.Start()
		staysAt(p, "ledger", "4", 2*time.Minute)
	})
}

func TestOldPrimaryDoesNotTakeTheNameBack(t *testing.T) {
	inPair(t, nodetest.BINDWithoutLeader, withDatabases, func(p *nodetest.Pair) {
		loseMainSite(p)
		p.SetStatus(rota.Up, promotedReplica)
		staysAt(p, "sql", "4", 0)
		p.SetStatus(rota.Up, oldPrimary)
		p.A.Start()
		staysAt(p, "sql", "4", 2*time.Minute)
		p.SetStatus(rota.Down, promotedReplica) // a switchover needs no failback
		staysAt(p, "sql", "3", 0)
	})
}

// The node b cannot reach the primary for a while, and finds only the stale database up.
func TestCutOffNodeDoesNotPromoteAKnownSurplusPrimary(t *testing.T) {
	inPair(t, nodetest.BINDWithoutLeader, withDatabases, func(p *nodetest.Pair) {
		beginWithOnePrimary(p)
		p.SetStatus(rota.Up, promotedReplica)
		staysAt(p, "sql", "3", 0)
		p.Net.Partition([]string{p.A.Host, oldPrimary}, []string{p.B.Host, promotedReplica})
		time.Sleep(time.Minute)
		p.Net.RepairAll()
		time.Sleep(time.Minute)
		staysAt(p, "sql", "3", time.Minute)
	})
}
