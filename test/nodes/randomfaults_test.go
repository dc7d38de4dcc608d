package nodes

import (
	"cmp"
	"flag"
	"fmt"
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
		seeds := slices.Clone(keptSeeds[setup.name])
		for i := range uint64(cmp.Or(*nodetest.Seeds, testhelp.Size(1, 10))) {
			seeds = append(seeds, *nodetest.FirstSeed+i)
		}
		slices.Sort(seeds)
		for _, seed := range slices.Compact(seeds) {
			t.Run(fmt.Sprint(setup.name, "/", seed), func(t *testing.T) {
				t.Parallel()
				runFaults(t, planFaults(setup, seed), nodetest.FaultsText, func(violation string) {
					t.Errorf("%s\nagain: go test ./internal/node -run '%s$' -seed %d -count 10", violation, t.Name(), seed)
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
			cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400") // virtual time is faster in one thread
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
