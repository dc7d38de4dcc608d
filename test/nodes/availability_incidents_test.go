package nodes

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The journal measures for how long name servers gave a dead address. The history measures what clients lost while the
// node observed it. These constants describe the differences that follow from that.
const (
	agreementTTL = 4 * time.Second

	// After a failover, the history adds half a TTL for the caches. It also stores the start and the end of each failure
	// in whole seconds.
	slackPerFailure = agreementTTL/2 + 2*time.Second

	// An incident goes on while rota is stopped, and after a kill the history lacks the time since its last save.
	unsavedHistory = time.Minute

	// After a start, the history sometimes marks some more seconds as not observed.
	afterStart = 10 * time.Second

	// Both count a failure until the probes see the return, and the history learns of it only with the verdict.
	probingDelay = 10 * time.Second
)

// agreementNames has the endpoints of each name by priority. Each answer has one address, so a dead address affects all
// clients.
var agreementNames = map[string][]string{
	"solo.lb.test":  {"192.0.2.1"},
	"www.lb.test":   {"192.0.2.1", "192.0.2.2"},
	"shop.lb.test":  {"192.0.2.3", "192.0.2.2"},
	"other.lb.test": {"192.0.2.4"},
}

var agreementServers = []string{"192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"}

func agreementText() string {
	text := "dns: {listen: \"127.0.0.1:53\", zones: {lb.test: {ns: [ns.example.net], delegated: false}}}\nservices:\n"
	for name, addresses := range agreementNames {
		var endpoints []string
		for i, a := range addresses {
			endpoints = append(endpoints, fmt.Sprintf("{address: %s, priority: %d}", a, i+1))
		}
		const service = "  %s: {endpoints: [%s], check: \"tcp://{}:80\", publish: dns, ttl: %v}\n"
		text += fmt.Sprintf(service, name, strings.Join(endpoints, ", "), agreementTTL.Seconds())
	}
	return text
}

// agreementRun makes random faults, and remembers what the tolerances depend on.
type agreementRun struct {
	*nodetest.Cluster
	rng *rand.Rand

	dead       map[string]bool
	failures   map[string][]interval // by address; the last failure of a dead server has no end
	unobserved []interval            // which the history may lack
}

type interval struct{ from, to time.Time }

func (i interval) overlap(o interval) time.Duration {
	return max(0, min(i.to.Sub(i.from), i.to.Sub(o.from), o.to.Sub(i.from), o.to.Sub(o.from)))
}

func TestIncidentsAgreeWithAvailability(t *testing.T) {
	testhelp.Long(t)
	t.Parallel()
	for run := range uint64(testhelp.Size(2, 20)) {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				r := &agreementRun{
					Cluster: nodetest.Start(t, dir, agreementText(), nodetest.InMode(nodetest.Alone, 1)),
					rng:     rand.New(rand.NewPCG(testhelp.Seed(), run)),
					dead:    map[string]bool{}, failures: map[string][]interval{},
				}
				for range 16 {
					r.pause(20*time.Second, 4*time.Minute)
					r.step()
				}
				r.pause(5*time.Minute, 8*time.Minute) // no state changes, so only a running outage causes saves
				r.kill()
				r.pause(time.Minute, 2*time.Minute)
				for _, address := range agreementServers {
					if r.dead[address] {
						r.toggle(address)
					}
				}
				time.Sleep(2 * time.Minute)
				for name := range agreementNames {
					r.compare(name)
				}
			})
		})
	}
}

func (r *agreementRun) pause(least, most time.Duration) {
	time.Sleep(least + time.Duration(r.rng.Int64N(int64(most-least))))
}

func (r *agreementRun) step() {
	m := r.Nodes[0]
	server := func() string { return agreementServers[r.rng.IntN(len(agreementServers))] }
	switch r.rng.IntN(8) {
	case 0:
		r.T.Log(time.Now(), "restart")
		r.interrupt(m.End, 0)
	case 1:
		r.kill()
	case 2:
		name := []string{"www.lb.test", "shop.lb.test"}[r.rng.IntN(2)]
		endpoint := name + "/" + agreementNames[name][r.rng.IntN(2)]
		// The node refuses to drain the last working address of a name.
		drain := api.OverrideRequest{Match: endpoint, Action: "drain", For: "4m", Reason: "a test"}
		r.T.Log(time.Now(), "drain", endpoint, m.Request("POST overrides", drain, nil))
	case 3:
		first, second := server(), server()
		r.toggle(first)
		if second != first {
			r.toggle(second)
		}
	default:
		r.toggle(server())
	}
}

func (r *agreementRun) kill() {
	r.T.Log(time.Now(), "kill")
	r.interrupt(r.Nodes[0].Kill, unsavedHistory+probingDelay)
}

// interrupt stops the node for a while. The history may lack the time from lost before the stop.
func (r *agreementRun) interrupt(stop func(), lost time.Duration) {
	from := time.Now().Add(-lost)
	stop()
	r.pause(time.Second, 20*time.Second)
	r.Nodes[0].Start()
	r.unobserved = append(r.unobserved, interval{from, time.Now().Add(afterStart)})
}

func (r *agreementRun) toggle(address string) {
	r.dead[address] = !r.dead[address]
	r.T.Log(time.Now(), address, "is dead:", r.dead[address])
	if r.dead[address] {
		r.SetStatus(rota.Down, address)
		r.failures[address] = append(r.failures[address], interval{from: time.Now()})
		return
	}
	r.SetStatus(rota.Up, address)
	all := r.failures[address]
	all[len(all)-1].to = time.Now().Add(probingDelay)
}

// compare demands that the affected times of a name's incidents add up to the time that the name has lost.
func (r *agreementRun) compare(name string) {
	m := r.Nodes[0]
	var list api.List[incident.Incident]
	r.Must(m.Request("GET incidents?service="+name, nil, &list))
	var affected, unobserved time.Duration
	for _, x := range list.Items {
		affected += x.Shown().Affected
	}
	var failures []interval
	for _, address := range agreementNames[name] {
		failures = slices.Concat(failures, r.failures[address])
	}
	slack := time.Duration(len(failures)) * slackPerFailure
	for _, gap := range r.unobserved {
		var duringFailures time.Duration
		for _, failure := range failures {
			duringFailures += gap.overlap(failure)
		}
		unobserved += min(duringFailures, gap.to.Sub(gap.from))
	}
	lost := lossesOf(m, name)[0]
	figures := fmt.Sprintf("%s has lost %v, and its incidents have %v; the slack is %v, and up to %v are not observed",
		name, lost, affected, slack, unobserved)
	if lost > affected+slack || lost < affected-slack-unobserved {
		r.T.Errorf("%s:\n%s", figures, m.Incidents("?service="+name))
		return
	}
	r.T.Log(figures)
}
