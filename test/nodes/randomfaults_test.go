package nodes

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var (
	faultSearch   = flag.Duration("search", 0, "how long TestRandomFaults tries seeds, in place of -seeds")
	onlyFileRound = flag.Bool("only-files", false, "TestRandomFaults runs only the round with mistakes in files and keys")
)

// keptSeeds fail if a rule is broken. They do so in their openings, which a new kind of fault does not change.
// They run only with --full.
var keptSeeds = map[string][]uint64{
	"one": {
		4, // a refused file ends a source, or keeps the API from deleting a service
		5, // a drain ends a hold
		6, // the leader does not learn a hold that was made alone
	},
	"lease": {
		3, // a holder that lacks the publisher reports no outage
		4, // a refused file replaces a source
		9, // a holder whose link flaps takes the Lease again and again
	},
	"two": {
		0,  // a leader that lacks the publisher stays
		1,  // a leader whose key is refused stays
		3,  // a leader that gets no votes is not stalled
		34, // a leader with a local copy takes the committed answer for what another DNS has
		8,  // an older file replaces a source
	},
	"three": {
		0, // the leader's min_hold moves clients that a node has brought back
		2, // votes from a time without contact move clients
		4, // a follower without a disk keeps a dead address
		7, // a late failback ends the next failover
		8, // a late edit or drain undoes a later one
	},
}

// Whole nodes keep the promises of faultJudge during random faults, and after them.
func TestRandomFaults(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	t.Parallel()
	if *faultSearch > 0 {
		searchForFaults(t)
		return
	}
	for _, setup := range faultSetups {
		seeds := testhelp.Size(nil, slices.Clone(keptSeeds[setup.name]))
		for i := range uint64(cmp.Or(*nodetest.Seeds, testhelp.Size(1, 10))) {
			seeds = append(seeds, *nodetest.FirstSeed+i)
		}
		slices.Sort(seeds)
		for _, seed := range slices.Compact(seeds) {
			t.Run(fmt.Sprint(setup.name, "/", seed), func(t *testing.T) {
				t.Parallel()
				runFaults(t, planFaults(setup, seed), nodetest.FaultsText, func(violation string) {
					t.Errorf("%s\nagain: go test ./test/nodes -run '%s$' -seed %d -count 10", violation, t.Name(), seed)
				})
			})
		}
	}
}

// runFaults reports the first violation before it stops the nodes, since that may fail, too.
func runFaults(t *testing.T, plan faultPlan, text string, report func(violation string)) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		r := newFaultRun(t, dir, plan, text)
		defer func() {
			if t.Failed() {
				r.violated("a node has failed")
			}
			if r.violation != "" {
				report(r.violation)
			} else if *nodetest.LogNodes {
				t.Log(r.history.take())
			}
		}()
		if *onlyFileRound {
			plan.rounds = nil
		}
		for _, round := range plan.rounds {
			r.suffer(round)
			r.calmDown()
		}
		if plan.fileRound != nil {
			r.beginFileRound()
			r.suffer(plan.fileRound)
			r.calmDown()
		}
		r.endOutages()
	})
}

// searchForFaults gives each seed its own process, so it also goes on after a panic or a deadlock.
func searchForFaults(t *testing.T) {
	var running errgroup.Group
	var failed atomic.Int64
	running.SetLimit(runtime.GOMAXPROCS(0))
	seed, runs := *nodetest.FirstSeed, map[string]int{}
	for begun := time.Now(); time.Since(begun) < *faultSearch; seed++ {
		for _, setup := range faultSetups {
			if setup.nodes > 3 && seed%7 != 0 { // it takes as long as all others together
				continue
			}
			runs[setup.name]++
			name := fmt.Sprint(setup.name, "/", seed)
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestRandomFaults$/"+name+"$", "-test.v", "-test.timeout=10m", fmt.Sprint("-seed=", seed))
			cmd.Args = append(cmd.Args, fmt.Sprint("-only-files=", *onlyFileRound))
			cmd.Env = append(os.Environ(), "GOMAXPROCS=1") // virtual time is faster in one thread
			running.Go(func() error {
				if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "PASS: TestRandomFaults/"+name) {
					failed.Add(1)
					t.Errorf("seed %s: %v\n%s", name, err, out)
				}
				return nil
			})
		}
	}
	_ = running.Wait()
	t.Logf("seeds %d to %d; runs: %v; failed: %d", *nodetest.FirstSeed, seed-1, runs, failed.Load())
}

// The judge notices nodes that are configured against a promise.
func TestRandomFaultsFindBrokenRules(t *testing.T) {
	testhelp.NoRace(t)
	testhelp.Long(t)
	t.Parallel()
	for _, x := range []struct {
		name, setup string
		seed        uint64 // the first one; the next ones have the same opening
		old, text   string // of the configuration
		want        string
	}{
		{"no decisions alone", "one", 1, "without_leader: failover", "without_leader: keep", "is dead"},
		{"no decisions alone", "three", 1, "without_leader: failover", "without_leader: keep", "is dead"},
		{"no decisions alone", "lease", 1, "without_leader: failover", "without_leader: keep", "is dead"},
		{"no writes alone", "two", 1, "publish: bind", "publish: bind, policy: {without_leader: keep}", "other DNS is [192.0.2.1]: 192.0.2.1 is dead"},
		{"a database moves without a leader", "two", 22, "{failback: manual}", "{failback: manual, without_leader: failover}", "clients are moved"},
		{"failback without a person", "one", 5, "failback: manual", "failback: auto", "nobody has ordered a failback"},
		{"no return", "one", 1, "services:", "safety: {min_hold: 10m}\nservices:", "clients do not return"},
		{"empty names", "one", 59, "services:", "safety: {on_all_down: none}\nservices:", "no address"},
		{"no write to another DNS", "one", 1, "publish: bind", "publish: trial", "the other DNS"},
		{"no message about a stall", "lease", 1, "on: [all]", "on: [service_down]", "receivers"},
	} {
		t.Run(x.name+"/"+x.setup, func(t *testing.T) {
			t.Parallel()
			found := ""
			for seed := x.seed; !strings.Contains(found, x.want); seed += 10 {
				if seed > 200 {
					t.Fatal("nobody noticed")
				}
				plan := planFaults(faultSetupNamed(x.setup), seed)
				plan.fileRound = nil
				runFaults(t, plan, strings.ReplaceAll(nodetest.FaultsText, x.old, x.text), func(violation string) {
					found, _, _ = strings.Cut(violation, "\n")
					t.Logf("seed %d: %s", seed, found)
				})
			}
		})
	}
}

// faultService is a service of nodetest.FaultsText.
type faultService struct {
	name        string
	endpoints   []string
	priorities  bool // each endpoint has its own, the best one first
	manual      bool // its failback
	strict      bool // with manual: no failure ends the hold
	needsLeader bool // for a failover
}

var (
	faultServices = []faultService{
		{name: "www", endpoints: []string{nodetest.MainSite, nodetest.StandbySite}, priorities: true},
		{name: "pool", endpoints: []string{nodetest.PoolHost, "192.0.2.12", "192.0.2.13"}},
		{name: "db", endpoints: []string{nodetest.MainDB, nodetest.StandbyDB, nodetest.ThirdDB}, priorities: true, manual: true, needsLeader: true},
		{name: "ledger", endpoints: []string{nodetest.MainDB, nodetest.StandbyDB, nodetest.ThirdDB}, priorities: true, manual: true},
		{name: "vault", endpoints: []string{nodetest.MainDB, nodetest.StandbyDB, nodetest.ThirdDB}, priorities: true, manual: true, strict: true, needsLeader: true},
		{name: "orders", endpoints: []string{"192.0.2.31", "192.0.2.32", "192.0.2.33"}},
		{name: "edited"},
	}
	// faultSites has the endpoints that the first nodes reach without their uplinks.
	faultSites       = [][]string{{nodetest.MainSite, nodetest.MainDB, nodetest.PoolHost}, {nodetest.StandbySite, nodetest.StandbyDB, "192.0.2.12", "192.0.2.13"}, {nodetest.ThirdDB}}
	checkedEndpoints = slices.Concat(faultSites...)
	drainedEndpoints = []string{"192.0.2.31", "192.0.2.32", nodetest.StandbyDB}
)

// faultSetup is a kind of installation.
type faultSetup struct {
	name  string
	mode  nodetest.Mode
	nodes int
	bind  string // the keys of the publisher for the other DNS
}

var faultSetups = []faultSetup{
	{"one", nodetest.Alone, 1, nodetest.DefaultBIND},
	{"two", nodetest.Raft, 2, nodetest.DefaultBIND},
	{"keep", nodetest.Raft, 2, nodetest.BINDOnlyByLeader}, // unlike a pair's default, it permits no needless move
	{"three", nodetest.Raft, 3, nodetest.DefaultBIND},
	{"five", nodetest.Raft, 5, nodetest.DefaultBIND},
	{"lease", nodetest.Lease, 2, nodetest.DefaultBIND},
}

func faultSetupNamed(name string) faultSetup {
	return faultSetups[slices.IndexFunc(faultSetups, func(s faultSetup) bool { return s.name == name })]
}

// faultPlan is what a seed decides. It does not decide raft's timeouts, the times of probes, or the order of goroutines.
type faultPlan struct {
	faultSetup
	seed         uint64
	checksUplink bool
	rounds       [][]faultStep // all faults end after each
	fileRound    []faultStep   // the last round, in which people also make mistakes with files and keys
}

type faultStep struct {
	kind     string
	node     int    // counted from the one that led when the round began
	atLeader bool   // in place of node, if one leads
	n        int    // for the choices of the kind
	endpoint string // fails or recovers with the step; empty: none
	seconds  int    // before the next step
}

// faultOpenings are sequences that random steps seldom add up to. The last digit of a seed chooses the one that its first round begins with.
var faultOpenings = [10][]faultStep{
	0: { // a node forgets that an endpoint flaps, so its min_hold ends before the leader's
		{kind: "cut off", node: 1, endpoint: nodetest.MainSite, seconds: 20},
		{kind: "wait", endpoint: nodetest.MainSite, seconds: 30},
		{kind: "wait", endpoint: nodetest.MainSite, seconds: 20},
		{kind: "wait", endpoint: nodetest.MainSite, seconds: 55},
		{kind: "crash and start", node: 1, endpoint: nodetest.MainSite, seconds: 20},
		{kind: "wait", endpoint: nodetest.MainSite, seconds: 20},
	},
	1: {{kind: "nothing can be committed", endpoint: nodetest.MainSite, seconds: 30}},
	2: slices.Repeat([]faultStep{{kind: "all lose their uplinks", seconds: 27}, {kind: "all faults end", seconds: 20}}, 4),
	3: {{kind: "no connections in", seconds: 45}, {kind: "wait", endpoint: nodetest.MainDB, seconds: 30}},
	4: {{kind: "full disk", node: 1, endpoint: nodetest.MainDB, seconds: 30}},
	5: {{kind: "wait", endpoint: nodetest.MainDB, seconds: 20}, {kind: "wait", endpoint: nodetest.MainDB, seconds: 45}, {kind: "drain or ready of the standby", seconds: 5}},
	6: {{kind: "nothing can be committed", endpoint: nodetest.MainDB, seconds: 30}, {kind: "wait", endpoint: nodetest.MainDB, seconds: 15}},
	7: { // a failback arrives after the next failover
		{kind: "wait", endpoint: nodetest.MainDB, seconds: 20},
		{kind: "wait", endpoint: nodetest.MainDB, seconds: 30},
		{kind: "cut off", node: 1, seconds: 10},
		{kind: "failback --here", node: 1, seconds: 1},
		{kind: "failback", seconds: 10},
		{kind: "wait", endpoint: nodetest.MainDB, seconds: 20},
		{kind: "wait", endpoint: nodetest.MainDB, seconds: 15},
	},
	8: { // an edit and a drain arrive after later ones
		{kind: "cut off", node: 1, seconds: 10},
		{kind: "edit", node: 1, seconds: 1},
		{kind: "drain or ready --here", node: 1, seconds: 8},
		{kind: "edit", seconds: 1},
		{kind: "drain", seconds: 2},
		{kind: "drain or ready", seconds: 2},
	},
	9: {{kind: "lines flap", seconds: 10}, {kind: "wait", endpoint: nodetest.MainSite, seconds: 30}},
}

// untilHandoverIsDue is a wait, in seconds, after which the judge knows which file each node uses, and has stopped
// excusing a leader that cannot write.
const untilHandoverIsDue = 165

// fileOpenings are the same for faultPlan.fileRound.
var fileOpenings = [10][]faultStep{
	0: { // the leader lacks the publisher that a follower's file names
		{kind: "rename the publisher", node: 1, seconds: 10},
		{kind: "wait", endpoint: nodetest.MainSite, seconds: untilHandoverIsDue},
	},
	1: { // only a follower has the new key
		{kind: "replace the key", node: 1, seconds: 100},
		{kind: "wait", endpoint: nodetest.MainSite, seconds: 60},
	},
	2: {{kind: "replace the key only in the DNS", endpoint: nodetest.MainSite, seconds: 70}},
	3: { // the next leader has not read the file in force
		{kind: "reading hangs", node: 1, seconds: 1},
		{kind: "change the discover block", seconds: 10},
		{kind: "rename the publisher", seconds: 10},
		{kind: "crash", seconds: 30},
		{kind: "crash and start", endpoint: nodetest.MainSite, seconds: untilHandoverIsDue},
	},
	4: { // a node starts with a file that the state refuses
		{kind: "contradict the API", seconds: 10},
		{kind: "all crash and start", seconds: 30},
		{kind: "transfer", atLeader: true, seconds: 30},
	},
	5: { // only one node restarts for an edit
		{kind: "edit that needs a restart", seconds: 10},
		{kind: "restart", seconds: 30},
		{kind: "crash", seconds: 30},
		{kind: "crash and start", endpoint: nodetest.MainSite, seconds: untilHandoverIsDue},
	},
	6: { // the leader has a broken file, and a follower has the next edit
		{kind: "syntax error", seconds: 10},
		{kind: "add a publisher", node: 1, endpoint: nodetest.MainSite, seconds: untilHandoverIsDue},
	},
	7: { // a follower has the newer publisher, and the older key
		{kind: "add a publisher", node: 1, seconds: 1},
		{kind: "replace the key", endpoint: nodetest.MainSite, seconds: 70},
	},
	8: { // a node with an older file gets the lead
		{kind: "change the discover block", node: 1, seconds: 10},
		{kind: "edit", seconds: 10},
		{kind: "transfer", seconds: 30},
	},
	9: { // a file is edited while its node is stopped
		{kind: "crash", node: 1, seconds: 5},
		{kind: "rename the publisher", node: 1, seconds: 5},
		{kind: "crash and start", node: 1, endpoint: nodetest.MainSite, seconds: untilHandoverIsDue},
	},
}

// planFaults draws three rounds. For the seeds below 10, the first and the last one have only their openings.
func planFaults(setup faultSetup, seed uint64) faultPlan {
	r := rand.New(rand.NewPCG(seed, uint64(setup.nodes)))
	p := faultPlan{faultSetup: setup, seed: seed, checksUplink: r.IntN(3) == 0}
	if p.mode == nodetest.Lease && r.IntN(3) == 0 {
		p.nodes++
	}
	opening, n := slices.Clone(faultOpenings[seed%10]), r.IntN(1000)
	for i := range opening {
		opening[i].n = n
	}
	p.rounds = [][]faultStep{append(opening, p.drawSteps(r, int(seed/10%6))...), p.drawSteps(r, 4+r.IntN(9))}
	p.fileRound = p.drawFileRound()
	return p
}

// drawFileRound has a random source of its own, so that a new kind of edit leaves the earlier rounds of a seed as they are.
func (p faultPlan) drawFileRound() []faultStep {
	r := rand.New(rand.NewPCG(^p.seed, uint64(p.nodes)))
	opening := slices.DeleteFunc(slices.Clone(fileOpenings[p.seed%10]), func(s faultStep) bool {
		only := faultKindNamed(s.kind).only
		return only != "" && only != p.mode
	})
	for i := range opening {
		opening[i].n = r.IntN(1000)
	}
	if p.seed < 10 {
		return opening
	}
	steps, kinds := p.drawSteps(r, 3+r.IntN(8)), fileKinds()
	last := len(steps) - 1
	for i := range steps[:last] {
		if r.IntN(3) > 0 {
			steps[i].kind = kinds[r.IntN(len(kinds))].name
		}
	}
	steps[last] = faultStep{kind: "wait", endpoint: nodetest.MainSite, seconds: untilHandoverIsDue}
	if r.IntN(2) == 0 {
		return steps
	}
	return append(opening, steps...)
}

// drawSteps draws as many orders as faults. Half of the rounds end before the nodes have had the time to react to the last step.
func (p faultPlan) drawSteps(r *rand.Rand, count int) (steps []faultStep) {
	faults := slices.DeleteFunc(slices.Concat(machineFaults(), lineFaults()), func(k faultKind) bool { return k.only != "" && k.only != p.mode })
	endpoints := [14]string{nodetest.MainSite, nodetest.MainSite, nodetest.PoolHost, nodetest.PoolHost, nodetest.MainDB, nodetest.MainDB, nodetest.MainDB, nodetest.StandbySite, nodetest.StandbyDB}
	for range count {
		kinds := [][]faultKind{faults, orderKinds()}[r.IntN(2)]
		steps = append(steps, faultStep{
			kind: kinds[r.IntN(len(kinds))].name, node: r.IntN(p.nodes), atLeader: r.IntN(4) == 0, n: r.IntN(1000),
			endpoint: endpoints[r.IntN(len(endpoints))], seconds: 1 << r.IntN(6),
		})
	}
	return append(steps, faultStep{kind: "wait", seconds: 35 * r.IntN(2)})
}
