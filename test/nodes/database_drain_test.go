package nodes

import (
	"fmt"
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

func TestPromotedReplicaWaitsForTheEndOfItsDrain(t *testing.T) {
	withDatabase(t, 1, asInTheGuide, func(t *testing.T, db database) {
		failOver := func() string {
			return fmt.Sprint(db.node.Request("POST failover", api.FailoverRequest{Match: databaseName, Reason: "promoted"}, nil))
		}
		db.drain(stoServer)
		db.set(fraServer, stopped, time.Minute)
		statustest.Mentions(t, db.problems(), "outage down", "!"+endStandbyDrain)
		statustest.Mentions(t, failOver(), "no standby is up", "!rota ready")

		db.set(stoServer, primary, time.Minute)
		db.wantClientsAt(fraServer)
		statustest.Mentions(t, db.problems(), "outage down", "a drain keeps the standby "+stoServer, "may have old data",
			"only if the drained standby has the current data, run "+endStandbyDrain, "Next: rota explain", "!do not stop")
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
