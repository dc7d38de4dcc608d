package nodes

import (
	"flag"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/incident"
	"github.com/rota-dns/rota/internal/node"
	"github.com/rota-dns/rota/internal/node/nodetest"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

var (
	faultDay   = flag.Duration("day", 0, "the length of a day in TestWeekOfFaults; 0: without its quiet hours")
	faultWeeks = flag.Int("weeks", 1, "how many weeks it runs")
)

// Memory, goroutines and disk level off in nodes that are never restarted. It measures the process, so no other test may run beside it.
func TestWeekOfFaults(t *testing.T) {
	testhelp.Full(t)
	testhelp.NoRace(t)
	for _, setup := range []string{"one", "three", "lease"} {
		t.Run(setup, func(t *testing.T) {
			dir, plan := t.TempDir(), faultPlan{faultSetup: faultSetupNamed(setup), seed: *nodetest.FirstSeed}
			synctest.Test(t, func(t *testing.T) {
				growRuntime()
				r, random := newFaultRun(t, dir, plan, nodetest.FaultsText), rand.New(rand.NewPCG(plan.seed, 0))
				for _, m := range r.Nodes {
					prepareAllRoutes(m)
				}
				var heap, goroutines, disk []int
				for range 7 * *faultWeeks {
					r.passDay(slices.DeleteFunc(plan.drawSteps(random, 20), faultStep.endsProcess))
					heap = append(heap, (liveHeap()-raftBuffers()-memoryOfIncidents(r.Nodes))>>10)
					goroutines = append(goroutines, runtime.NumGoroutine())
					disk = append(disk, sizeOfFiles(t, dir)>>10)
				}
				wantLevel(t, "KiB of memory", heap, 256*plan.nodes)
				wantLevel(t, "goroutines", goroutines, 2*plan.nodes)
				wantLevel(t, "KiB on disk", disk, 128*plan.nodes)
			})
		})
	}
}

// growRuntime lets the runtime's goroutine records and the bubble's list of timers reach their final sizes. The runtime
// reuses that memory but never frees it, so a new peak during the orders of a random day would look like a leak of over
// 100 KiB. Leaked goroutines still show in their number, and leaked timers in their own memory.
func growRuntime() {
	var sleepers sync.WaitGroup
	for range 1 << 14 {
		sleepers.Go(func() { time.Sleep(time.Second) })
	}
	sleepers.Wait()
}

// prepareAllRoutes sends each operation a request that it refuses. The API prepares an operation at its first request,
// and that memory would otherwise look like a leak on the day of a rare command.
func prepareAllRoutes(m *nodetest.Node) {
	withoutBraces := strings.NewReplacer("{", "", "}", "")
	for _, r := range routesOf(m) {
		path := withoutBraces.Replace(r.path) + "?unknown_parameter=1"
		if _, err := m.Send(r.method, path, r.contentType(), nil); err == nil {
			m.Cluster.T.Fatalf("%s has accepted %s %s", m.Name, r.method, path)
		}
	}
}

func (s faultStep) endsProcess() bool {
	return strings.Contains(s.kind, "crash") || strings.Contains(s.kind, "restart")
}

// ordersPerDay is so large that the event log is shortened every second day.
const ordersPerDay = 4100

func (r *faultRun) passDay(faults []faultStep) {
	end := time.Now().Add(*faultDay)
	var drain api.OverrideReply
	r.Must(r.Leader().Request("POST overrides", api.OverrideRequest{Match: "192.0.2.33", Action: "drain", Reason: "a job renews it"}, &drain))
	leader := r.Leader().Process().Program.(*node.Node)
	var jobs errgroup.Group
	jobs.SetLimit(50) // raft stores them together; through the API, the test would take eight times as long
	for range ordersPerDay {
		jobs.Go(func() error {
			_, err := leader.Order(r.T.Context(), state.Event{Kind: state.EventOverride, Overrides: slices.Clone(drain.Set)})
			return err
		})
	}
	r.Must(jobs.Wait())
	time.Sleep(time.Second)
	r.Order(0, "DELETE overrides?match=192.0.2.33", nil)
	time.Sleep(maxContact)
	r.watch(time.Second)
	r.suffer(faults)
	r.calmDown()
	if r.endOutages(); r.violation != "" {
		r.T.Fatal(r.violation)
	}
	time.Sleep(max(time.Until(end), 2*time.Minute)) // idle connections end
	// What the test itself has collected must not count.
	r.Kubernetes.Compact()
	r.history.take()
	r.TakeTold()
}

// wantLevel compares the last two sevenths of the days with the first three. Single days vary with idle connections and the length of the log.
func wantLevel(t *testing.T, what string, days []int, tolerance int) {
	t.Helper()
	t.Logf("%s: %v", what, days)
	if more := slices.Min(days[len(days)*5/7:]) - slices.Max(days[:len(days)*3/7]); more > tolerance {
		t.Errorf("%d more %s at the end of the week", more, what)
	}
}

func liveHeap() int {
	runtime.GC()
	runtime.GC() // frees what the first one has taken from sync.Pools
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return int(s.HeapAlloc)
}

// raftBuffers returns the memory of raft's open connections. Their number varies with the elections of a day, and two
// connections would already exceed the tolerance. A leak of connections still shows in the number of goroutines.
func raftBuffers() int {
	const perConnection = 2 * 256 << 10 // one buffer at each end
	var stacks strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&stacks, 2) // a Builder returns no error
	return perConnection * strings.Count(stacks.String(), "raft.(*NetworkTransport).handleConn(")
}

// memoryOfIncidents estimates the memory of the incidents, which grow for months before they reach their limit;
// sizeOfFiles checks that limit. A node keeps each incident twice: as values, and as JSON.
func memoryOfIncidents(nodes []*nodetest.Node) (size int) {
	for _, m := range nodes {
		if file, err := os.Stat(filepath.Join(m.Dir, fileOfIncidents)); err == nil {
			size += 2 * int(file.Size())
		}
	}
	return size
}

// fileLimits has the files that grow for more than a week before they reach their limits.
var fileLimits = map[string]int64{
	"answers":       1<<20 + 64<<10, // nameserver.Journal begins a new file 1 MiB above twice the size of the zones
	fileOfIncidents: incident.MaxBytes,
}

// weeksForAllFiles is long enough for the fileLimits: the answers of one node reach theirs after 16 weeks.
const weeksForAllFiles = 24

// sizeOfFiles checks the fileLimits, and returns the size of all files that have the time to level off.
func sizeOfFiles(t *testing.T, dir string) (size int) {
	t.Helper()
	synctest.Wait()
	_ = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		switch limit, limited := fileLimits[filepath.Base(path)]; {
		case err != nil:
		case limited && info.Size() > limit:
			t.Errorf("%s has %d bytes, more than its limit of %d", path, info.Size(), limit)
		case !limited, *faultWeeks >= weeksForAllFiles:
			size += int(info.Size())
		}
		return nil
	})
	return size
}
