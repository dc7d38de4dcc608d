package nodes

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/status/statustest"
)

const endStandbyDrain = "`rota ready " + databaseName + "/" + stoServer + " --everyone`"

func (db database) drain(server string) {
	db.T.Helper()
	order := api.OverrideRequest{Match: databaseName + "/" + server, Action: "drain", Reason: "patch", Force: true}
	db.Must(db.node.Request("POST overrides", order, nil))
}

// stopOfStandby returns the statement on whether sto is safe to stop, with its remark.
func (db database) stopOfStandby() string {
	db.T.Helper()
	var drains api.List[api.HostDrain]
	db.Must(db.node.Request("GET drains?match="+stoServer, nil, &drains))
	if len(drains.Items) != 1 {
		db.T.Fatalf("the drains of %s are %+v", stoServer, drains.Items)
	}
	return drains.Items[0].Statement(stoServer, time.UTC) + "; " + drains.Items[0].Remark()
}

func TestPromotionOverridesAForgottenDrain(t *testing.T) {
	withDatabase(t, 1, asInTheGuide, func(t *testing.T, db database) {
		db.drain(stoServer)
		db.failOver()
		statustest.Mentions(t, db.problems(), "!outage", stoServer+", which is drained but works")

		db.set(fraServer, primary, time.Minute)
		db.wantClientsAt(stoServer)
		db.set(stoServer, stopped, time.Minute)
		db.wantClientsAt(stoServer)
	})
}

func TestPromotionOverridesADrainWithoutALeader(t *testing.T) {
	withDatabase(t, 2, asInTheGuide, func(t *testing.T, db database) {
		db.drain(stoServer)
		time.Sleep(time.Minute)
		db.Nodes[0].Kill()
		db.set(fraServer, stopped, time.Minute)
		db.set(stoServer, primary, time.Minute)
		db.wantClientsAt(stoServer)

		db.Nodes[0].Start()
		db.set(fraServer, primary, 2*time.Minute)
		db.wantClientsAt(stoServer)
	})
}

func TestDrainedStandbyThatWasNotPromotedStaysOut(t *testing.T) {
	type change struct {
		server string
		role   databaseRole
	}
	withoutObserving := strings.Replace(asInTheGuide, ", {type: tcp, port: 82, role: observe}", "", 1)
	withTwoObserving := strings.Replace(asInTheGuide, "checks: [", "checks: [{type: tcp, port: 22, role: observe}, ", 1)
	recoversBackup := []change{{stoServer, stopped}, {fraServer, stopped}, {stoServer, replica}, {stoServer, primary}}
	for name, c := range map[string]struct {
		text    string
		changes []change
	}{
		"it recovers a backup":              {asInTheGuide, recoversBackup},
		"only its machine has kept running": {withTwoObserving, recoversBackup},
		"it was a primary before the loss":  {asInTheGuide, []change{{stoServer, primary}, {fraServer, stopped}}},
		"no check shows that it has run":    {withoutObserving, []change{{fraServer, stopped}, {stoServer, primary}}},
	} {
		t.Run(name, func(t *testing.T) {
			withDatabase(t, 1, c.text, func(t *testing.T, db database) {
				db.drain(stoServer)
				for _, change := range c.changes {
					db.set(change.server, change.role, 20*time.Second)
				}
				db.wantClientsAt(fraServer)
			})
		})
	}
}

func TestDrainedStandbyIsNotSafeToStopDuringAnOutage(t *testing.T) {
	onlyOwnNameServer := strings.Replace(asInTheGuide, "publish: [dns, bind]", "publish: dns", 1)
	withDatabase(t, 1, onlyOwnNameServer, func(t *testing.T, db database) {
		db.drain(stoServer)
		db.Await("the drain to be complete", func() bool { return strings.Contains(db.stopOfStandby(), "is safe to stop") })

		db.set(fraServer, stopped, time.Minute)
		for _, role := range []databaseRole{replica, stopped, primary} {
			db.set(stoServer, role, time.Minute)
			statustest.Mentions(t, db.stopOfStandby(), "!safe to stop", "no other endpoint is up")
		}

		db.set(fraServer, primary, time.Minute)
		db.Await("the standby to be idle", func() bool { return strings.Contains(db.stopOfStandby(), "is safe to stop") })
	})
}

func TestOverriddenReplicasAreNotReady(t *testing.T) {
	const thirdServer = "192.0.2.3"
	const finding = "can keep clients from a promoted replica"
	withThird := strings.Replace(asInTheGuide, "priority: 2}]", "priority: 2}, {address: "+thirdServer+", priority: 3}]", 1)
	for failback, isReported := range map[string]bool{"strict": true, "manual": false} {
		t.Run(failback, func(t *testing.T) {
			text := strings.Replace(withThird, "failback: strict", "failback: "+failback, 1)
			withDatabase(t, 1, text, func(t *testing.T, db database) {
				page := func() string { return db.node.Page("/services/" + databaseName) }
				db.set(thirdServer, replica, time.Minute)
				db.drain(stoServer)
				time.Sleep(time.Minute)
				statustest.Mentions(t, page(), "!"+finding)

				db.set(thirdServer, stopped, time.Minute)
				if isReported {
					statustest.Mentions(t, page(), "Failover: not ready", finding)
				} else {
					statustest.Mentions(t, page(), "!"+finding)
				}

				db.Must(db.node.Request("DELETE overrides?everyone=true&match="+databaseName+"/"+stoServer, nil, nil))
				time.Sleep(time.Minute)
				statustest.Mentions(t, page(), "!"+finding)
			})
		})
	}
}

func TestRestartedStandbyWaitsForTheEndOfItsDrain(t *testing.T) {
	withDatabase(t, 1, asInTheGuide, func(t *testing.T, db database) {
		failOver := func() string {
			return fmt.Sprint(db.node.Request("POST failover", api.FailoverRequest{Match: databaseName, Reason: "promoted"}, nil))
		}
		db.drain(stoServer)
		db.set(fraServer, stopped, time.Minute)
		statustest.Mentions(t, db.problems(), "outage down", "!"+endStandbyDrain)
		statustest.Mentions(t, failOver(), "no standby is up", "!rota ready")

		db.set(stoServer, stopped, time.Minute)
		db.set(stoServer, primary, time.Minute)
		db.wantClientsAt(fraServer)
		statustest.Mentions(t, db.problems(), "outage down", "a drain keeps the standby "+stoServer, "may have old data",
			"only if the drained standby has the current data, and clients have written nothing to the failed server",
			"run "+endStandbyDrain, "Next: rota explain", "!do not stop")
		statustest.Mentions(t, failOver(), "up but drained", endStandbyDrain, "!--force")
		db.wantClientsAt(fraServer)

		db.Must(db.node.Request("DELETE overrides?everyone=true&match="+databaseName+"/"+stoServer, nil, nil))
		time.Sleep(20 * time.Second)
		db.wantClientsAt(stoServer)
	})
}

func TestDrainedPrimaryReturnsWithoutItsReplica(t *testing.T) {
	withDatabase(t, 1, asInTheGuide, func(t *testing.T, db database) {
		db.drain(fraServer)
		db.set(fraServer, stopped, time.Minute)
		db.set(fraServer, primary, time.Minute)
		db.wantClientsAt(fraServer)
		statustest.Mentions(t, db.problems(), "!outage", "!drained standby")
	})
}
