package nodes

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

// advice returns what the status, the page and the new notifications say about a name.
func (db database) advice(name string) string {
	var detail status.ServiceDetail
	db.Must(db.node.Request("GET services/"+name, nil, &detail))
	all := fmt.Sprint(detail.Failover, db.problems(), db.node.Page("/services/"+name))
	for _, m := range db.Messages() {
		all += m.Text
	}
	return all
}

func TestStoppedDatabaseMustBeAReplicaBeforeItStarts(t *testing.T) {
	withDatabase(t, 1, asInTheGuide, func(t *testing.T, db database) {
		db.set(stoServer, stopped, 5*time.Minute)
		statustest.Mentions(t, db.advice(databaseName), "the server is a replica before it starts", "!tart the server")
		db.set(fraServer, stopped, 5*time.Minute)
		statustest.Mentions(t, db.advice(databaseName), "make the others replicas before they start",
			"Any other server must be a replica before it starts", "!tart the server", "!Repair an endpoint")
	})
}

func TestStoppedWebServerMayJustStart(t *testing.T) {
	const website = `services:
  www.example.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:82", publish: bind}
`
	withDatabase(t, 1, website, func(t *testing.T, db database) {
		db.set(stoServer, stopped, 5*time.Minute)
		statustest.Mentions(t, db.advice("www.example.test"), "tart the server,", "!replica")
		db.set(fraServer, stopped, 5*time.Minute)
		statustest.Mentions(t, db.advice("www.example.test"), "tart the servers,", "Repair an endpoint", "!replica")
	})
}

func TestStatusShowsTheLatestReasonWithoutAnEvent(t *testing.T) {
	withDatabase(t, 3, asInTheGuide, func(t *testing.T, db database) {
		db.set(stoServer, stopped, 5*time.Minute)
		db.SetDialError(syscall.ETIMEDOUT, stoServer+":81", stoServer+":82")
		time.Sleep(time.Minute)
		for _, m := range db.Nodes {
			var endpoints api.List[status.EndpointView]
			db.Must(m.Request("GET endpoints?match="+stoServer, nil, &endpoints))
			var detail status.ServiceDetail
			db.Must(m.Request("GET services/"+databaseName, nil, &detail))
			for _, text := range []string{
				endpoints.Items[0].Why, fmt.Sprint(detail.Service.Failing), fmt.Sprint(detail.Service.Observed),
				database{db.Cluster, m}.problems(), m.Page("/hosts/" + stoServer),
			} {
				statustest.Mentions(t, text, "time", "!refused")
			}
		}

		db.TakeTold()
		var before, after status.Explained
		db.Must(db.node.Request("GET explain?name="+databaseName, nil, &before))
		for range 30 {
			for _, err := range []error{syscall.ECONNREFUSED, syscall.EHOSTUNREACH} {
				db.SetDialError(err, stoServer+":81", stoServer+":82")
				time.Sleep(2 * time.Second)
			}
		}
		db.Must(db.node.Request("GET explain?name="+databaseName, nil, &after))
		if told := db.Told(); len(told) > 0 || after.State != before.State {
			t.Errorf("changing reasons have caused %d events, and the messages %q", after.State-before.State, told)
		}
	})
}
