package reboot

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
)

const never = time.Hour

// shutdownScene is a node with one name and a TTL of 30 s. Its times count from the beginning of the shutdown.
type shutdownScene struct {
	substituteReturns time.Duration
	applicationStops  time.Duration
	verdictFollows    time.Duration // after the stop
	isStandby         bool          // no resolver has the address
	cannotProbe       bool          // the node refuses the goal passing

	began, drained time.Time
	events         int
}

func (c *shutdownScene) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	const endpoint = `{"service": "www.example.org.", "address": "192.0.2.10"}`
	now, query := time.Since(c.began), r.URL.Query()
	isDown := now >= c.applicationStops+c.verdictFollows
	var order api.OverrideRequest
	_ = json.NewDecoder(r.Body).Decode(&order)
	switch {
	case c.cannotProbe && query.Get("goal") == "passing":
		w.WriteHeader(http.StatusUnprocessableEntity)
	case order.Reboot && now < c.substituteReturns && isDown:
		fmt.Fprintf(w, `{"left_out": [{"endpoint": %s, "cause": "no_other_endpoint"}]}`, endpoint)
	case order.Reboot && now < c.substituteReturns:
		fmt.Fprintf(w, `{"left_out": [{"endpoint": %s, "cause": "no_other_endpoint", "awaits": "192.0.2.11"}]}`, endpoint)
	case order.Reboot:
		if !order.DryRun {
			c.drained = time.Now()
			c.events++
		}
		fmt.Fprintf(w, `{"set": [%s], "services": [{"ttl": 30}]}`, drainOfIPv4)
	case query.Get("goal") == "drained" && (c.isStandby || time.Since(c.drained) >= 30*time.Second):
		fmt.Fprint(w, `{"done": true, "text": "DRAINED"}`)
	case query.Get("goal") == "drained":
		fmt.Fprint(w, `{"text": "caches may have it"}`)
	case query.Get("goal") == "passing":
		fmt.Fprintf(w, `{"done": %t, "text": "connection refused"}`, now < c.applicationStops)
	case isDown:
		fmt.Fprint(w, `{"items": [{"service": "www.example.org", "endpoint": "192.0.2.10", "verdict": "down", "probed": true, "last_status": "down"}]}`)
	default:
		fmt.Fprint(w, `{"items": [{"service": "www.example.org", "endpoint": "192.0.2.10", "verdict": "up", "probed": true, "last_status": "up"}]}`)
	}
}

func TestLeave(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		scene     shutdownScene
		takes     time.Duration
		events    int
		isDrained bool
		says      string // in the log or the error
		fails     bool
	}{
		"ordinary": {
			scene: shutdownScene{applicationStops: never},
			takes: 32 * s, events: 1, isDrained: true,
		},
		"the substitute returns": {
			scene: shutdownScene{substituteReturns: 20 * s, applicationStops: never},
			takes: 52 * s, events: 1, isDrained: true, says: "waiting for 192.0.2.11 to return from its reboot",
		},
		"the substitute returns late": {
			scene: shutdownScene{substituteReturns: 80 * s, applicationStops: never},
			takes: leaveWithin, events: 1, says: "clients may still use", fails: true,
		},
		"the substitute stays away": {
			scene: shutdownScene{substituteReturns: never, applicationStops: never},
			takes: leaveWithin, says: "leaving out www.example.org/192.0.2.10, because no other endpoint has returned",
		},
		"the application stops during the wait for the substitute": {
			scene: shutdownScene{substituteReturns: never, verdictFollows: 10 * s},
			takes: 10 * s, says: "while clients still used it", fails: true,
		},
		"the application stops at once, and the node cannot probe now": {
			scene: shutdownScene{verdictFollows: 10 * s, cannotProbe: true},
			takes: 32 * s, events: 1, says: "while clients still used it", fails: true,
		},
		"the application stops between two regular probes": {
			scene: shutdownScene{applicationStops: 25 * s, verdictFollows: 10 * s},
			takes: 32 * s, events: 1, says: "(connection refused) while clients still used it", fails: true,
		},
		"the application of an unused standby stops": {
			scene: shutdownScene{isStandby: true},
			takes: lastClients, events: 1, isDrained: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c.scene.began = time.Now()
				server, log := serverWithNode(t, c.scene.ServeHTTP)
				err := server.Leave(t.Context())
				took, said := time.Since(c.scene.began), fmt.Sprint(log, err)
				if took != c.takes || c.scene.events != c.events || (err != nil) != c.fails {
					t.Errorf("took %v with %d events, want %v with %d, and an error: %v\n%s", took, c.scene.events, c.takes, c.events, c.fails, said)
				}
				if strings.Contains(said, "DRAINED") != c.isDrained || !strings.Contains(said, c.says) {
					t.Errorf("want %q, and DRAINED: %v\n%s", c.says, c.isDrained, said)
				}
			})
		})
	}
}
