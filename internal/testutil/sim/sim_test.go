package sim

import (
	"context"
	crand "crypto/rand"
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"maps"
	mathrand "math/rand"
	"math/rand/v2"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/peers"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var (
	seeds = flag.Int("seeds", 0, "number of simulations; 0: as the run says")
	first = flag.Uint64("seed", 1, "seed of the first simulation")
)

func seedCount() int {
	if *seeds > 0 {
		return *seeds
	}
	return testhelp.Size(10, 30)
}

func TestMain(m *testing.M) {
	peers.InMemory()
	os.Exit(m.Run())
}

const (
	zoneName    = rota.Name("example.test.")
	services    = 3
	endpoints   = 3
	maxFaults   = 5 // before a calm
	calm        = 75 * time.Second
	maxStepTime = 10 * time.Second // of a step
)

// brokenRule is a rule that is broken on purpose, to check that the tests detect it.
type brokenRule string

const (
	noBrokenRule         brokenRule = ""
	noFence              brokenRule = "the DNS server does not check what a write depends on"
	noConfirm            brokenRule = "a publisher that lost the fence takes it again without asking whether it leads"
	anyTerm              brokenRule = "a publisher of one term takes the fence because its node leads in another"
	oneVoteQuorum        brokenRule = "one vote is a quorum"
	newIDAfterLostAnswer brokenRule = "an event whose answer was lost is sent with a new id"
	publishesEmpty       brokenRule = "an empty answer may be published"
	acknowledgesAlone    brokenRule = "a leader acknowledges events that no other node has"
	hangingLeaderStays   brokenRule = "a leader whose disk hangs continues to lead"
	losesSynced          brokenRule = "a disk loses synced data in a power loss"
	hidesOutdated        brokenRule = "an outdated node does not report it"
	hidesNoMajority      brokenRule = "a node does not report that nothing can be decided"
)

// After each write the DNS is safe, and in each calm without faults everything is correct again.
func TestSimulations(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	for i := range uint64(seedCount()) {
		seed := *first + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			vs, _ := simulate(t, seed, noBrokenRule)
			for _, v := range vs {
				t.Error(v)
			}
			if t.Failed() {
				t.Logf("run this simulation again: go test ./internal/testutil/sim -run TestSimulations -seed %d -seeds 1 -v", seed)
			}
		})
	}
}

// The other simulations are too many for the race detector.
func TestSimulationsHaveNoDataRace(t *testing.T) {
	testhelp.Race(t)
	testhelp.Long(t)
	for seed := range uint64(testhelp.Size(1, 3)) {
		if vs, _ := simulate(t, 1+seed, noBrokenRule); len(vs) > 0 {
			t.Errorf("seed %d: %v", 1+seed, vs)
		}
	}
}

// These seeds have found errors.
func TestKnownFailures(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	for _, seed := range []uint64{
		507,  // a disk hung during a transfer of the leadership
		5883, // a new leader without a majority did not know the last event
		8057, // a disk hung while a heartbeat of a new leader changed the term, and the node never voted again
		8412, // a leader that a node could not answer transferred its leadership too late
	} {
		if vs, _ := simulate(t, seed, noBrokenRule); len(vs) > 0 {
			t.Errorf("seed %d: %v", seed, vs)
		}
	}
}

// Each broken rule is detected, mostly by the first seed.
func TestBrokenRulesAreDetected(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	for _, f := range []struct {
		flaw brokenRule
		seed uint64
	}{{noFence, 35}, {noConfirm, 24}, {anyTerm, 24}, {oneVoteQuorum, 2}, {newIDAfterLostAnswer, 26}, {publishesEmpty, 21}, {acknowledgesAlone, 38}, {hangingLeaderStays, 41}, {losesSynced, 6}, {hidesOutdated, 1}, {hidesNoMajority, 1}} {
		t.Run(string(f.flaw), func(t *testing.T) {
			for seed := range uint64(60) {
				seed += f.seed
				if vs, _ := simulate(t, seed, f.flaw); len(vs) > 0 {
					t.Logf("seed %d: %s", seed, vs[0])
					return
				}
			}
			t.Error("nobody noticed")
		})
	}
}

// The same seed gives the same plan.
func TestSeedDecidesPlan(t *testing.T) {
	for seed := range uint64(20) {
		a, b := plan(seed), plan(seed)
		if d := cmp.Diff(fmt.Sprint(a), fmt.Sprint(b)); d != "" {
			t.Fatal(d)
		}
	}
}

// The same seed gives the same history. One exception remains: if two events are ready at the same time, raft handles
// them in a random order. This affects about one seed in a hundred.
func TestSeedDecidesSimulation(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	if raceDetector {
		t.Skip("under the race detector a seed does not always give the same result")
	}
	for i := range uint64(max(seedCount()/10, 1)) {
		seed := *first + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			told := map[string]bool{}
			for range 4 {
				_, history := simulate(t, seed, noBrokenRule)
				if told[history] {
					return
				}
				told[history] = true
				t.Logf("%d lines of history", strings.Count(history, "\n"))
			}
			t.Errorf("%d different histories", len(told))
		})
	}
}

// step is a fault or another event.
type step struct {
	kind string
	node int   // affected member
	side []int // one side of a partition
	link [2]int
	wait time.Duration // before the next step
	x    float64
	n    int
}

func (s step) String() string {
	return fmt.Sprintf("%s node=%d side=%v link=%v x=%.2f n=%d, then %v", s.kind, s.node, s.side, s.link, s.x, s.n, s.wait)
}

type scenario struct {
	nodes  int
	rounds [][]step // a calm follows each round
}

func (s scenario) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d nodes\n", s.nodes)
	for i, r := range s.rounds {
		for _, x := range r {
			fmt.Fprintf(&b, "%d: %v\n", i, x)
		}
	}
	return b.String()
}

// plan returns the steps for a seed.
func plan(seed uint64) scenario {
	r := rand.New(rand.NewPCG(seed, 2))
	s := scenario{nodes: 3}
	if r.IntN(4) == 0 {
		s.nodes = 5
	}
	kinds := []string{
		"split", "split", "oneway", "slow-network", "crash", "restart", "isolate", "hold", "hold", "lose", "dark", "endpoint", "endpoint", "endpoint", "lie", "silent", "word", "word",
		"stall", "transfer", "uncommitted", "bounce", "leads-again", "pause", "pause", "dns-answers-lost", "dns-unreachable", "freeze", "release", "release",
		"hang", "hang", "full", "majority-hangs", "power", "power-loss-after-event", "clock", "nameless", "move", "rename", "copy", "new-disk",
	}
	for range 1 + r.IntN(2) {
		var round []step
		for range 2 + r.IntN(maxFaults) {
			x := step{kind: kinds[r.IntN(len(kinds))], node: r.IntN(s.nodes), wait: time.Duration(500+r.IntN(9000)) * time.Millisecond, x: r.Float64(), n: r.IntN(1000)}
			x.link = [2]int{x.node, (x.node + 1 + r.IntN(s.nodes-1)) % s.nodes}
			x.side = r.Perm(s.nodes)[:1+r.IntN(s.nodes-1)]
			round = append(round, x)
		}
		s.rounds = append(s.rounds, round)
	}
	return s
}

// simulation is a running simulation.
type simulation struct {
	t    *testing.T
	flaw brokenRule
	seed uint64
	net  *Network
	dns  *dnsServer
	dir  string
	log  *slog.Logger
	id   string // of the cluster
	born time.Time

	mu          sync.Mutex      // guards the fields below
	history     strings.Builder // what has happened, and when
	bad         []string
	nodes       []*member
	copies      []*member // members with a copied disk
	truth       map[rota.TargetID]rota.Status
	changedAt   map[rota.TargetID]time.Time // when the truth about a target has changed
	acked       map[string]uint64           // index of acknowledged events, by id
	words       int
	changing    bool // a node was moved or replaced, and the cluster may not know it yet
	moved       bool // a node had another address than the cluster knew, before this calm
	held        bool // an operator has frozen the cluster or released the zone
	lostAnswers int  // number of next forwarded events whose answers are lost
}

// record adds a line to the history. It is the same for the same seed.
func (w *simulation) record(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fmt.Fprintf(&w.history, "%v ", time.Since(w.born))
	fmt.Fprintf(&w.history, format+"\n", args...)
}

func (w *simulation) violated(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.bad) < 10 {
		w.bad = append(w.bad, fmt.Sprintf(format, args...))
	}
}

func (w *simulation) violations() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.bad)
}

// testVantage is a simulated vantage.
type testVantage struct {
	mu      sync.Mutex // guards the fields below
	report  *rota.Report
	changed chan struct{}
	lies    bool
}

func (e *testVantage) Report() *rota.Report {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.report
}

func (e *testVantage) Changed() <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.changed
}

// update sets the reported statuses to the truth, or to the opposite.
func (e *testVantage) update(truth map[rota.TargetID]rota.Status) {
	e.mu.Lock()
	defer e.mu.Unlock()
	r := &rota.Report{}
	for _, id := range slices.Sorted(maps.Keys(truth)) {
		o := &rota.Opinion{Target: id, Status: truth[id]}
		switch {
		case o.Status == rota.Up && e.lies:
			o.Status = rota.Down
		case e.lies:
			o.Status, o.Weight = rota.Up, 5
		case o.Status == rota.Up:
			o.Weight = requestedWeight(id)
		}
		r.Opinions = append(r.Opinions, o)
	}
	e.report = r
	close(e.changed)
	e.changed = make(chan struct{})
}

// requestedWeight returns the weight that an endpoint reports: one of each service reports half.
func requestedWeight(id rota.TargetID) uint8 {
	if strings.HasSuffix(string(id), "1:443") {
		return 50
	}
	return 0
}

func address(i int) string { return fmt.Sprintf("n%d", i) }

func spec(nodes int, f brokenRule) *rota.Spec {
	s := &rota.Spec{}
	for i := range nodes {
		s.Vantages = append(s.Vantages, rota.Vantage{Name: address(i), Site: address(i)})
	}
	if f == oneVoteQuorum {
		s.Quorum.Need = "any"
	}
	check := rota.Check{Name: "tcp", Kind: rota.KindTCP, Port: 443, Timing: rota.DefaultTiming()}
	for i := range services {
		v := rota.Service{
			Name: rota.Name(fmt.Sprintf("s%d.%s", i, zoneName)), TTL: 30, Publish: []string{"world"}, Zone: zoneName, Safety: rota.DefaultSafety(),
		}
		// A third of the records may be removed at once. The rest follows before the calm ends.
		v.Safety.MaxChange = rota.MaxChange{Share: 0.34, Per: 5 * time.Second, MinRecords: 1}
		v.Policy.SlowStart = time.Duration(i) * 10 * time.Second
		if f == publishesEmpty {
			v.Safety.OnAllDown = rota.OnAllDownNone
		}
		for j := range endpoints {
			v.Endpoints = append(v.Endpoints, rota.Endpoint{
				Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(10*i + j)}), Weight: 1, Checks: []rota.Use{{Check: &check}},
			})
		}
		s.Services = append(s.Services, v)
	}
	return s
}

// simulate runs a simulation and returns the violations and the history. All random numbers come from the seed: those
// of the plan, of the network, of crypto/rand, and of math/rand, which raft uses. Together with a single running
// goroutine and different delays for all messages, the result is mostly the same for the same seed.
func simulate(t *testing.T, seed uint64, f brokenRule) (bad []string, history string) {
	t.Helper()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	t.Setenv("GODEBUG", "randseednop=0")
	defer func(r io.Reader) { crand.Reader = r }(crand.Reader)
	crand.Reader = &seededReader{seed: seed}
	reseed(seed)
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		w := &simulation{
			t: t, flaw: f, seed: seed, net: NewNetwork(seed), dir: dir, truth: map[rota.TargetID]rota.Status{}, changedAt: map[rota.TargetID]time.Time{}, acked: map[string]uint64{},
			log: slog.New(slog.DiscardHandler), born: time.Now(),
		}
		if testhelp.Verbose() && f == noBrokenRule {
			w.log = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelInfo}))
		}
		var last atomic.Int64
		w.net.Now = func(x uint64) { // not more often, because it takes a third of the time
			if now := time.Now().UnixNano(); now-last.Load() >= int64(100*time.Millisecond) {
				last.Store(now)
				reseed(x)
			}
		}
		w.dns = newServer(w)
		w.run(plan(seed))
		bad, history = w.violations(), w.history.String()
	})
	return bad, history
}

// reseed sets the seed of raft's random numbers.
func reseed(x uint64) {
	mathrand.Seed(int64(x)) //lint:ignore SA1019 raft draws its timeouts from the global source
}

// seededReader returns random numbers that depend on the seed, the time, and the number of earlier calls at that time.
type seededReader struct {
	seed uint64

	mu sync.Mutex // guards the fields below
	at time.Time
	r  *rand.Rand
}

func (d *seededReader) Read(b []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now := time.Now(); d.r == nil || !now.Equal(d.at) {
		d.at, d.r = now, rand.New(rand.NewPCG(d.seed, uint64(now.UnixNano())))
	}
	for i := 0; i < len(b); i += 8 {
		var x [8]byte
		binary.LittleEndian.PutUint64(x[:], d.r.Uint64())
		copy(b[i:], x[:])
	}
	return len(b), nil
}

func (w *simulation) run(s scenario) {
	defer func() {
		w.net.RepairAll()
		var wg sync.WaitGroup
		for _, m := range w.all() {
			wg.Go(func() { m.close(inOrder) })
		}
		wg.Wait()
		w.dns.pending.Wait()
		time.Sleep(w.net.Timeout) // raft's Shutdown does not wait for the call of a leadership transfer
	}()
	for i := range s.nodes {
		w.nodes = append(w.nodes, w.newMember(i, address(i)))
	}
	if !w.startNodes(s.nodes) {
		return
	}
	ctx, stop := context.WithCancel(w.t.Context())
	defer stop()
	go w.watch(ctx)
	for i, round := range s.rounds {
		var doing sync.WaitGroup
		for _, x := range round {
			w.log.Info("NIGHT", "step", x.String())
			w.record("step %v", x)
			doing.Go(func() { w.runStep(x) })
			time.Sleep(x.wait)
		}
		time.Sleep(maxStepTime)
		doing.Wait()
		w.log.Info("NIGHT", "calm", i)
		w.record("calm %d", i)
		w.settle()
		if len(w.violations()) > 0 {
			return
		}
	}
}

func (w *simulation) startNodes(nodes int) bool {
	w.nodes[0].open(true)
	a := w.nodes[0].running()
	w.id = a.Status().Cluster
	for !a.Status().Leading {
		time.Sleep(100 * time.Millisecond)
	}
	if _, err := a.Append(w.t.Context(), state.Event{Kind: state.EventSpec, Spec: spec(nodes, w.flaw)}); err != nil {
		w.violated("the configuration was refused: %v", err)
		return false
	}
	for _, t := range a.State().Targets() {
		w.truth[t.ID] = rota.Up
	}
	for _, m := range w.nodes[1:] {
		m.open(false)
		ctx, cancel := context.WithTimeout(w.t.Context(), 20*time.Second)
		err := a.Membership.AddVoter(ctx, cluster.Member{ID: m.running().Status().NodeID, Name: m.machineState().name, Address: m.machineState().address})
		cancel()
		if err != nil {
			w.violated("%s was not taken in: %v", m.machineState().address, err)
			return false
		}
	}
	w.checkServer()
	w.settle()
	return len(w.violations()) == 0
}

func (w *simulation) checkServer() {
	w.mu.Lock()
	truth := maps.Clone(w.truth)
	w.mu.Unlock()
	for _, m := range w.nodes {
		m.eyes.update(truth)
	}
}

type termKey struct{}

func withTerm(ctx context.Context, term uint64) context.Context {
	return context.WithValue(ctx, termKey{}, term)
}
