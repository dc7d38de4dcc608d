package node

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/testutil/sim"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var (
	faultSeeds     = flag.Int("seeds", 0, "how many seeds TestRandomFaults tries in each mode; 0: as the run says")
	firstFaultSeed = flag.Uint64("seed", 1, "the first of them")
)

// failedSeeds have found errors. DESIGN.md says which of these the judge still excuses.
var failedSeeds = map[quickMode][]uint64{
	modeAlone: {5, 26}, // a leader without a disk opens alerts that nobody resolves
	modeRaft:  {13},    // all disks are full, and receivers are told late
	modeLease: {4},     // the holder's disk hangs, and a standby fails over late
}

// Whole nodes keep the promises of faultJudge during random faults, and after them.
func TestRandomFaults(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	t.Parallel()
	for _, mode := range []quickMode{modeAlone, modeRaft, modeLease} {
		seeds := slices.Clone(failedSeeds[mode])
		for i := range uint64(cmp.Or(*faultSeeds, testhelp.Size(3, 20))) {
			seeds = append(seeds, *firstFaultSeed+i)
		}
		slices.Sort(seeds)
		for _, seed := range slices.Compact(seeds) {
			t.Run(fmt.Sprint(mode, "/", seed), func(t *testing.T) {
				t.Parallel()
				if violation, history := runFaults(t, planFaults(mode, seed), faultsText); violation != "" {
					t.Errorf("%s\n%sagain: go test ./internal/node -run '%s$' -seed %d -log", violation, history, t.Name(), seed)
				}
			})
		}
	}
}

// The judge notices nodes that are configured against a promise.
func TestRandomFaultsFindBrokenRules(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	t.Parallel()
	for _, x := range []struct {
		name      string
		mode      quickMode
		old, text string // of the configuration
		want      string
	}{
		{"no decisions alone", modeAlone, "without_leader: failover", "without_leader: keep", "is dead"},
		{"no decisions alone", modeRaft, "without_leader: failover", "without_leader: keep", "is dead"},
		{"no decisions alone", modeLease, "without_leader: failover", "without_leader: keep", "is dead"},
		{"failback without a person", modeAlone, "failback: manual", "failback: auto", "nobody has ordered a failback"},
		{"empty names", modeAlone, "services:", "safety: {on_all_down: none}\nservices:", "no address"},
		{"no write to another DNS", modeAlone, "publish: bind", "publish: trial", "the other DNS"},
		{"no message about a stall", modeLease, "on: [all]", "on: [service_down]", "receivers"},
	} {
		t.Run(fmt.Sprint(x.name, "/", x.mode), func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(20) {
				if violation, _ := runFaults(t, planFaults(x.mode, 1+seed), strings.ReplaceAll(faultsText, x.old, x.text)); strings.Contains(violation, x.want) {
					t.Logf("seed %d: %s", 1+seed, violation)
					return
				}
			}
			t.Error("nobody noticed")
		})
	}
}

// faultsText has the default timing of checks. Endpoints of www, pool and db fail, those of orders are drained, and that of edited is replaced.
const faultsText = `dns: {listen: "127.0.0.1:53", zones: {lb.test: {ns: [ns.example.net], delegated: false}}}
notify: [{type: webhook, url: "https://hooks.example.test", on: [all]}]
services:
  www.lb.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: dns, policy: {without_leader: failover}}
  www.example.test: {endpoints: [192.0.2.1, {address: 192.0.2.2, priority: 2}], check: "tcp://{}:80", publish: bind}
  pool.lb.test: {endpoints: [192.0.2.11, 192.0.2.12, 192.0.2.13], check: "tcp://{}:80", publish: dns, policy: {without_leader: failover}}
  db.lb.test: {endpoints: [192.0.2.21, {address: 192.0.2.22, priority: 2}], check: "tcp://{}:80", publish: dns, policy: {failback: manual}}
  orders.lb.test: {endpoints: [192.0.2.31, 192.0.2.32, 192.0.2.33, 192.0.2.34], check: "tcp://{}:80", publish: dns}
  edited.lb.test: {endpoints: [192.0.2.40], publish: dns}
`

const poolHost, mainDB, standbyDB = "192.0.2.11", "192.0.2.21", "192.0.2.22"

// faultRun is a cluster that goes through a faultPlan.
type faultRun struct {
	*quickCluster
	judge    *faultJudge
	history  strings.Builder
	requests sync.WaitGroup // that steps do not wait for

	// Of the present round.
	drains          int
	edited, stalled bool
}

// runFaults returns the first violation, or "", and what has led to it.
func runFaults(t *testing.T, plan faultPlan, text string) (violation, history string) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := newQuickCluster(t, dir, text, nil, inMode(plan.mode, plan.nodes), func(c *quickCluster) { c.net = sim.NewNetwork(plan.seed) })
		time.Sleep(15 * time.Second) // for the first verdicts
		r := &faultRun{quickCluster: c, judge: newFaultJudge(c)}
		for _, round := range plan.rounds {
			begun := time.Now()
			r.suffer(round)
			r.judge.rounds = append(r.judge.rounds, [2]time.Time{begun, time.Now()})
			r.calmDown()
		}
		r.endOutages()
		violation, history = r.judge.violation, r.history.String()
	})
	return violation, history
}

func (r *faultRun) note(format string, args ...any) {
	if r.judge.violation == "" {
		fmt.Fprintf(&r.history, "%s %s\n", time.Now().UTC().Format(time.TimeOnly), fmt.Sprintf(format, args...))
	}
}

// suffer runs the steps of a round. Their faults add up.
func (r *faultRun) suffer(round []faultStep) {
	for _, s := range round {
		if r.judge.violation != "" {
			return
		}
		m := r.nodes[s.node]
		if s.atLeader {
			m = cmp.Or(r.leader(), m)
		}
		r.note("%s (node %s of %d, leads: %v, n: %d)", s.kind.name, m.name, len(r.nodes), m == r.leader(), s.n)
		s.kind.do(r, m, s.n)
		if s.kind.disturbs {
			r.judge.disturbed = time.Now()
		}
		if s.endpoint != "" {
			r.toggle(s.endpoint, s.n)
		}
		r.judge.watch(s.wait)
	}
	r.judge.watch(maxOutage + lateProbes + 5*time.Second)
	if r.stalled {
		r.judge.awaitStallReported()
	}
}

// toggle lets a dead endpoint work, and one that works refuse connections or be silent.
func (r *faultRun) toggle(endpoint string, n int) {
	var err error
	if !r.judge.endpoints[endpoint].dead {
		err = []error{syscall.ECONNREFUSED, syscall.ETIMEDOUT}[n/10%2]
	}
	r.note("%s: %v", endpoint, err)
	r.setDialError(err, endpoint)
	r.judge.endpoints[endpoint] = endpointTruth{dead: err != nil, since: time.Now()}
}

// calmDown ends the faults of rota's machines, and takes the orders back when all nodes agree. Dead endpoints stay dead.
func (r *faultRun) calmDown() {
	r.note("the faults end")
	r.net.RepairAll()
	r.servers["bind"].clearFaults()
	for _, m := range r.nodes {
		r.setDialError(nil, m.name+" "+mainSite)
		m.room.Store(0)
		m.setAPIServer(kubetest.Connected)
		m.process.kubernetes.Intercept(nil)
		r.start(m)
	}
	r.requests.Wait()
	if r.judge.frozen {
		r.judge.watch(maxOutage)
		for _, m := range r.nodes {
			r.judge.wantAccepted(m.request("DELETE freeze", nil, nil))
		}
	}
	r.judge.awaitAgreement()
	if len(r.judge.answer(r.nodes[0], "orders")) < len(r.judge.configured["orders"]) {
		r.orderInCalm("DELETE overrides?match=orders.lb.test&everyone=true", nil)
	}
	clear(r.judge.drains)
	r.drains, r.edited, r.stalled = 0, false, false
}

// endOutages lets all endpoints work, and orders the failback. Then nothing is wrong.
func (r *faultRun) endOutages() {
	for _, e := range slices.Sorted(maps.Keys(r.judge.endpoints)) {
		if r.judge.endpoints[e].dead {
			r.toggle(e, 0)
		}
	}
	r.judge.awaitAgreement()
	if r.judge.held {
		r.note("failback")
		r.judge.held = false
		r.orderInCalm("POST failback", api.FailbackRequest{Services: []string{"db.lb.test"}})
		delete(r.judge.endpoints, mainDB)
		r.judge.watch(time.Second)
	}
	r.judge.awaitAllClear()
}

// orderInCalm sends an order to the last node, which seldom leads, and gives it the time to reach all.
func (r *faultRun) orderInCalm(operation string, body any) {
	r.judge.wantAccepted(r.nodes[len(r.nodes)-1].request(operation, body, nil))
	time.Sleep(5 * time.Second)
}

func (r *faultRun) start(m *quickNode) {
	if m.running.Load() == nil {
		m.start()
		r.judge.started[m] = time.Now()
	}
}
