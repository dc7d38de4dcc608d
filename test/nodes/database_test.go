package nodes

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/statustest"
)

const (
	databaseName = "db.example.test"
	fraServer    = "192.0.2.1"
	stoServer    = "192.0.2.2"
)

// asInTheGuide has the settings of docs/guides/postgresql.md. Port 81 is open only on a primary, and port 82 on a replica
// too. The name server and the mock of BIND both publish the name.
const asInTheGuide = `dns: {listen: "127.0.0.1:53", zones: {example.test: {ns: [ns.example.net], delegated: false}}}
notify: [{type: webhook, url: "https://hooks.example.test", on: all}]
services:
  db.example.test:
    interval: 2s
    endpoints: [{address: 192.0.2.1, site: fra}, {address: 192.0.2.2, site: sto, priority: 2}]
    checks: [{type: tcp, port: 81}, {type: tcp, port: 82, role: observe}]
    policy: {expect_up: 1, failback: strict, without_leader: failover}
    publish: [dns, bind]
`

type databaseRole int

const (
	primary databaseRole = iota
	replica
	stopped
)

// database is a cluster whose name follows two database servers.
type database struct {
	*nodetest.Cluster
	node *nodetest.Node // gets the requests
}

// withDatabase runs a test with so many nodes, in which fra is the primary and sto its replica.
func withDatabase(t *testing.T, nodes int, text string, test func(t *testing.T, db database)) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		withReplica := func(c *nodetest.Cluster) { database{Cluster: c}.set(stoServer, replica, 0) }
		c := nodetest.Start(t, dir, text, nodetest.InMode(nodetest.Raft, nodes), withReplica)
		time.Sleep(time.Minute)
		test(t, database{c, c.Nodes[nodes-1]})
	})
}

// set gives a server a role, and then lets time pass.
func (db database) set(server string, role databaseRole, lasting time.Duration) {
	statusIf := map[bool]rota.Status{true: rota.Up, false: rota.Down}
	db.SetStatus(statusIf[role == primary], server+":81")
	db.SetStatus(statusIf[role != stopped], server+":82")
	time.Sleep(lasting)
}

// inDNS returns the addresses of a name in the mock of BIND.
func (db database) inDNS(name string) string {
	db.T.Helper()
	key := rota.Key{Name: rota.Name(name + "."), Type: rota.TypeA}
	have, err := db.Servers["bind"].Backend.Read(db.T.Context(), nodetest.Zone+".", []rota.Key{key})
	db.Must(err)
	var data []string
	for _, set := range have.Sets {
		data = append(data, set.Data...)
	}
	return strings.Join(data, " ")
}

// wantClientsAt checks the name server of the node, and the other DNS.
func (db database) wantClientsAt(server string) {
	db.T.Helper()
	answer, err := db.node.Resolve(databaseName)
	if written := db.inDNS(databaseName); strings.Join(answer, " ") != server || written != server {
		db.T.Fatalf("the node answers %v (error: %v), and the other DNS has %s; want %s", answer, err, written, server)
	}
}

// problems returns the levels, texts and commands of all problems.
func (db database) problems() (all string) {
	for _, p := range db.node.Problems() {
		all += fmt.Sprintf("%s %s: %s Next: %s\n", p.Level, p.Kind, p.Text, p.Next)
	}
	return all
}

func (db database) failOver() {
	db.set(fraServer, stopped, 20*time.Second)
	db.set(stoServer, primary, 20*time.Second)
	db.wantClientsAt(stoServer)
}

func (db database) failBack(services ...string) (reply api.FailbackReply, err error) {
	err = db.node.Request("POST failback", api.FailbackRequest{Services: services}, &reply)
	return reply, err
}

func TestSecondPrimaryWaitsForAPerson(t *testing.T) {
	force := api.OverrideRequest{Match: databaseName + "/" + stoServer, Action: "force-up", Reason: "promoted"}
	drain := api.OverrideRequest{Match: databaseName + "/" + fraServer, Action: "drain", Reason: "lost"}
	for name, way := range map[string]struct {
		request string
		body    any
	}{
		"failover": {"POST failover", api.FailoverRequest{Match: databaseName, Reason: "promoted"}},
		"force":    {"POST overrides", force},
		"drain":    {"POST overrides", drain},
	} {
		t.Run(name, func(t *testing.T) {
			withDatabase(t, 1, asInTheGuide, func(t *testing.T, db database) {
				db.set(stoServer, primary, 2*time.Minute)
				db.set(fraServer, stopped, time.Minute)
				db.wantClientsAt(fraServer)
				statustest.Mentions(t, db.problems(), "outage down", "holds back the second primary "+stoServer, "may have old data",
					"Repair the failed primary", "`rota failover db.example.test --reason", "!dead:", "!draining", "!promotion")
				statustest.Mentions(t, db.node.Page("/services/"+databaseName), "holds back the second primary", "Failover: not ready")

				_, err := db.failBack(databaseName)
				db.Must(err)
				db.set(stoServer, stopped, 20*time.Second) // Neither a failback nor a restart makes the data newer.
				db.set(stoServer, primary, 20*time.Second)
				db.wantClientsAt(fraServer)

				var reply api.OverrideReply
				db.Must(db.node.Request(way.request, way.body, &reply))
				statustest.Mentions(t, fmt.Sprint(reply.Consequences), "second_primary")
				db.set(fraServer, primary, 20*time.Second)
				db.wantClientsAt(stoServer)
			})
		})
	}
}

func TestNodeWithoutALeaderHoldsBackASecondPrimary(t *testing.T) {
	withDatabase(t, 2, asInTheGuide, func(t *testing.T, db database) {
		db.set(stoServer, primary, 2*time.Minute)
		db.Nodes[0].Kill()
		db.set(fraServer, stopped, time.Minute)
		db.wantClientsAt(fraServer)
		db.set(stoServer, stopped, 20*time.Second)
		db.set(stoServer, primary, 20*time.Second)
		db.wantClientsAt(fraServer)
		statustest.Mentions(t, db.problems(), "holds back the second primary", "`rota failover db.example.test --here --reason")

		db.Must(db.node.Request("POST failover", api.FailoverRequest{Match: databaseName, Reason: "promoted", Here: true}, nil))
		time.Sleep(20 * time.Second)
		db.wantClientsAt(stoServer)
	})
}

// The verdict on the promoted replica stays "down" while the votes are tied, so its old time is no time as a primary.
func TestDisputedPromotionIsNoSecondPrimary(t *testing.T) {
	withDatabase(t, 2, asInTheGuide, func(t *testing.T, db database) {
		db.SetStatus(rota.Down, db.Nodes[0].Name+" "+stoServer)
		time.Sleep(2 * time.Minute)
		db.set(fraServer, stopped, 20*time.Second)
		db.set(stoServer, primary, time.Minute)
		db.wantClientsAt(stoServer)
	})
}

func TestDrainInFavorOfASecondPrimaryNeedsForce(t *testing.T) {
	withDatabase(t, 1, asInTheGuide, func(t *testing.T, db database) {
		db.set(stoServer, primary, 2*time.Minute)
		statustest.Mentions(t, db.problems(), "do not drain the server that has the clients")
		const request = `{"match": "%s", "action": "drain", "reason": "update", "dry_run": true}`
		db.node.WantRefusal("POST overrides", fmt.Sprintf(request, fraServer), stoServer+", which is running as a second primary")
		var reply api.OverrideReply
		db.Must(db.node.Request("POST overrides", api.OverrideRequest{Match: stoServer, Action: "drain", DryRun: true}, &reply))
		forced := api.OverrideRequest{Match: fraServer, Action: "drain", DryRun: true, Force: true}
		db.Must(db.node.Request("POST overrides", forced, &reply))
		statustest.Mentions(t, fmt.Sprint(reply.Consequences), stoServer+", which has been running as a second primary")
	})
}

func TestStrictFailbackHappensAtOnceOrIsRefused(t *testing.T) {
	withDatabase(t, 3, asInTheGuide, func(t *testing.T, db database) {
		const request = `{"services": ["db.example.test"]}`
		db.failOver()
		db.node.WantRefusal("POST failback", request, fraServer+" does not pass its checks")
		db.set(fraServer, primary, 2*time.Minute)
		db.node.WantRefusal("POST failback", request, stoServer+" also passes the checks as a primary")

		began := time.Now()
		db.node.WantRefusal("POST failback", `{"services": ["db.example.test"], "dry_run": true}`, "stays at the standby")
		if waited := time.Since(began); waited > time.Second {
			t.Errorf("the dry run has waited for %v", waited)
		}
		db.set(stoServer, stopped, time.Minute)
		db.wantClientsAt(stoServer) // The refusals have left the hold in place.
		statustest.Mentions(t, db.problems(), "outage down", "only if the former main server has the current data", "!draining")

		db.set(stoServer, primary, 0)
		db.set(fraServer, replica, time.Minute)
		db.set(stoServer, stopped, 0)
		db.set(fraServer, primary, 0)
		_, err := db.failBack(databaseName) // No probe has seen the switchover yet.
		db.Must(err)
		time.Sleep(2 * time.Second)
		db.wantClientsAt(fraServer)
	})
}

func TestSwitchoverIsRecordedAsPlannedFailback(t *testing.T) {
	withDatabase(t, 1, asInTheGuide, func(t *testing.T, db database) {
		db.failOver()
		db.set(fraServer, replica, 16*time.Minute) // The incident of the failover takes no further faults.
		db.set(stoServer, stopped, 0)
		db.set(fraServer, primary, 0)
		_, err := db.failBack(databaseName)
		db.Must(err)
		db.set(stoServer, replica, time.Minute)

		var list api.List[incident.Incident]
		db.Must(db.node.Request("GET incidents?service="+databaseName, nil, &list))
		var titles []string
		for _, x := range list.Items {
			titles = append(titles, x.Title)
		}
		statustest.Mentions(t, strings.Join(titles, "\n"), "Planned failback of "+databaseName, "!"+stoServer)
	})
}

func TestRefusedFailbackSparesOtherNames(t *testing.T) {
	const website = `  www.example.test: {endpoints: [192.0.2.3, {address: 192.0.2.4, priority: 2}], check: "tcp://{}:80",
    policy: {failback: strict}, publish: bind}
`
	withDatabase(t, 1, asInTheGuide+website, func(t *testing.T, db database) {
		db.failOver()
		db.Order(0, "POST failover", api.FailoverRequest{Match: "www.example.test", Reason: "a test"})
		db.node.WantRefusal("POST failback", `{"services": ["www.example.test"]}`, "rota failover www.example.test --back")
		db.Order(0, "DELETE failover?match=www.example.test", nil)

		reply, err := db.failBack("*")
		db.Must(err)
		results := map[string]string{}
		for _, s := range reply.Services {
			results[s.Service] = s.Result
		}
		if results["www.example.test"] != "now" || results[databaseName] != status.FailbackRefused {
			t.Errorf("the results are %v", results)
		}
		db.set(fraServer, primary, time.Minute)
		db.wantClientsAt(stoServer)
		if got := db.inDNS("www.example.test"); got != "192.0.2.3" {
			t.Errorf("the website has %s", got)
		}
	})
}

func TestLostStateKeepsAFailover(t *testing.T) {
	const withoutRoles = `services:
  db.example.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:81", publish: bind,
    policy: {failback: %s}}
`
	for name, c := range map[string]struct {
		failback       string
		hasFailedOver  bool
		knowsAFailback bool
		want           string
	}{
		"strict":         {"strict", true, false, stoServer},
		"manual":         {"manual", true, false, stoServer},
		"automatic":      {"automatic", true, false, fraServer},
		"no failover":    {"strict", false, false, fraServer},
		"known failback": {"strict", true, true, fraServer},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.InModes(t, "alone", fmt.Sprintf(withoutRoles, c.failback), func(t *testing.T, cluster *nodetest.Cluster, m *nodetest.Node) {
				db := database{cluster, m}
				if c.hasFailedOver {
					db.set(fraServer, stopped, time.Minute)
				}
				m.Kill()
				db.Must(os.RemoveAll(m.Dir))
				db.set(fraServer, primary, 0)
				m.Start()
				time.Sleep(30 * time.Second)
				if c.knowsAFailback {
					_, err := db.failBack(databaseName)
					db.Must(err)
				}
				time.Sleep(5 * time.Minute)
				statustest.Mentions(t, db.problems(), "!failing") // The zone was taken over.
				if got := db.inDNS(databaseName); got != c.want {
					t.Fatalf("after the takeover, the DNS has %s, want %s", got, c.want)
				}
				_, err := db.failBack(databaseName)
				db.Must(err)
				time.Sleep(10 * time.Second)
				if got := db.inDNS(databaseName); got != fraServer {
					t.Errorf("after the failback, the DNS has %s", got)
				}
			})
		})
	}
}

func TestStoppedReplicaIsADeadStandby(t *testing.T) {
	withDatabase(t, 1, asInTheGuide, func(t *testing.T, db database) {
		db.set(stoServer, stopped, 20*time.Second) // a restart
		db.set(stoServer, replica, 10*time.Minute)
		db.SetOverride(0, rota.ActionMaintenance, databaseName, 15*time.Minute, stoServer)
		db.set(stoServer, stopped, 10*time.Minute)
		db.node.WantNagios("^1 of 1 service OK")
		db.set(stoServer, replica, 10*time.Minute)
		if told := db.TakeTold(); len(told) > 0 {
			t.Fatalf("a restart and a maintenance have caused the messages %q", told)
		}

		stoppedAt := time.Now()
		db.set(stoServer, stopped, 5*time.Minute)
		db.node.WantNagios("WARNING for db")
		statustest.Mentions(t, fmt.Sprint(db.TakeTold()), databaseName+" is degraded")
		if p := db.node.Problems(); len(p) != 1 || p[0].Since.Before(stoppedAt) {
			t.Errorf("want one problem that begins with the stop at %v, got %+v", stoppedAt, p)
		}
		var detail status.ServiceDetail
		db.Must(db.node.Request("GET services/"+databaseName, nil, &detail))
		statustest.Mentions(t, fmt.Sprint(detail.Service.Status, " ", detail.Failover), "degraded", "not_ready", stoServer)

		db.set(stoServer, replica, 5*time.Minute)
		db.node.WantNagios("^1 of 1 service OK")
	})
}

func TestAlarmNamesTheReplicaThatAwaitsItsPromotion(t *testing.T) {
	withDatabase(t, 1, asInTheGuide, func(t *testing.T, db database) {
		db.set(fraServer, stopped, time.Minute)
		statustest.Mentions(t, db.problems(), "The replica "+stoServer+" is running, and waits for its promotion")
		db.set(stoServer, stopped, time.Minute)
		statustest.Mentions(t, db.problems(), "outage down", "!promotion")
	})
}

func TestMoveIsToldBesideTwoPrimaries(t *testing.T) {
	withDatabase(t, 1, asInTheGuide, func(t *testing.T, db database) {
		db.set(stoServer, primary, 45*time.Second)
		statustest.Mentions(t, fmt.Sprint(db.TakeTold()), "too many endpoints up")
		db.set(fraServer, replica, 8*time.Second)
		db.set(fraServer, primary, 2*time.Minute)
		db.wantClientsAt(stoServer)
		messages := db.Messages()
		if len(messages) != 1 {
			t.Fatalf("want one message about the move, got %q", db.Told())
		}
		statustest.Mentions(t, messages[0].Text, "leaves out "+fraServer)

		db.TakeTold()
		time.Sleep(20 * time.Minute)
		if told := db.Told(); len(told) > 0 {
			t.Errorf("nothing has moved again, but the messages are %q", told)
		}
	})
}

func TestTwoPrimariesAffectNoClient(t *testing.T) {
	withDatabase(t, 1, asInTheGuide, func(t *testing.T, db database) {
		db.set(stoServer, primary, 10*time.Minute)
		db.node.WantNagios("CRITICAL for db")
		db.set(stoServer, replica, 5*time.Minute)
		statustest.Mentions(t, db.node.Incidents(""), "too many endpoints up", "!Clients were affected")
	})
}
