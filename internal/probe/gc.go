package probe

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// How much the heap may grow before garbage is collected, in percent.
const (
	defaultGrowth = 50
	maxGrowth     = 200 // if smallHeap or less is in use
	largeGrowth   = 15  // if more is in use
	restGrowth    = 10  // the same, while the program makes little garbage
)

const smallHeap = 64 << 20 // bytes

// TuneGC lets the heap grow by 50 % between garbage collections, not by 100 % as Go does by default, and a large one by 10 to 15 %. A vantage with very many targets
// has a large heap with little garbage, so this saves memory. If collections take much time, as with very many TLS handshakes, the heap may grow more.
// If GOGC is set, nothing is changed. Calling stop is optional.
func TuneGC(getenv func(string) string) (stop func()) {
	if getenv("GOGC") != "" {
		return func() {}
	}
	was := debug.SetGCPercent(maxGrowth) // a start makes much garbage
	end, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		adjustGrowth(end, readHeapStats, func(percent int) { debug.SetGCPercent(percent) }, func() {
			runtime.GC() // a sync.Pool is empty after two collections
			debug.FreeOSMemory()
		})
	}()
	return func() {
		close(end)
		<-ended
		debug.SetGCPercent(was)
	}
}

// heapStats has the number of automatic collections so far, the bytes in use after the last, and the bytes that Go holds of the system's memory.
type heapStats struct{ collections, live, held uint64 }

func readHeapStats() heapStats {
	s := []metrics.Sample{
		{Name: "/gc/cycles/automatic:gc-cycles"}, {Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(s)
	return heapStats{s[0].Value.Uint64(), s[1].Value.Uint64(), s[2].Value.Uint64() - s[3].Value.Uint64()}
}

// adjustGrowth changes the growth, and calls release to give unused memory back to the system, until end is closed.
func adjustGrowth(end <-chan struct{}, readStats func() heapStats, set func(percent int), release func()) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	// While the heap may grow much, its size is read more often: a start can add a hundred megabytes within a second.
	often := time.NewTicker(50 * time.Millisecond)
	defer often.Stop()
	g, was := growth{percent: maxGrowth}, readStats()
	var releases releaseSchedule
	for {
		var soon <-chan time.Time
		if g.percent > defaultGrowth {
			soon = often.C
		}
		next := g.percent
		select {
		case <-soon:
			if readStats().live > smallHeap {
				next = defaultGrowth
			}
		case <-tick.C:
			is := readStats()
			collections := is.collections - was.collections
			next, was = g.next(collections, is.live), is
			if releases.due(next == restGrowth, collections, is.held) {
				release()
				releases.held = readStats().held
			}
		case <-end:
			return
		}
		if next != g.percent {
			g.percent, g.busy, g.calm, g.seconds = next, 0, 0, 0
			set(next)
		}
	}
}

// releaseSchedule says when a large heap gives unused memory back to the system. By itself, Go keeps some of it for minutes after a start or a large task.
type releaseSchedule struct {
	atRest bool
	again  bool   // the last release was at the beginning of the rest, when a task may still have used much memory
	quiet  int    // seconds since the last collection or release
	held   uint64 // bytes, after the last release
}

// due reports whether to release after a second with so many collections, and so many bytes held.
func (r *releaseSchedule) due(atRest bool, collections, held uint64) bool {
	const quietSeconds, growthPercent = 30, 5
	if r.quiet++; collections > 0 {
		r.quiet = 0
	}
	begins := atRest && !r.atRest
	r.atRest = atRest
	grown := held > r.held+r.held*growthPercent/100
	due := begins || atRest && r.quiet >= quietSeconds && (r.again || grown)
	if due {
		r.again, r.quiet = begins, 0
	}
	return due
}

// growth is how much the heap may grow, and what has happened since that changed.
type growth struct {
	percent    int
	large      bool // more than smallHeap is in use
	seconds    int
	busy, calm int        // seconds in a row
	recent     [30]uint64 // collections in each of the last seconds, the newest first
}

// next returns the growth after a second with so many collections, and so many bytes in use.
func (g *growth) next(collections, live uint64) int {
	g.seconds++
	copy(g.recent[1:], g.recent[:])
	g.recent[0] = collections
	was := g.large
	switch g.large = live > smallHeap; {
	case g.large && was:
		return g.nextOfLarge(live)
	case g.large:
		return largeGrowth
	case was:
		return defaultGrowth
	}
	const long, many = 3, 4 // seconds, and collections in each; twice the growth halves them
	switch g.count(collections >= many, collections < many/2); {
	case g.busy >= long:
		return min(2*g.percent, maxGrowth)
	case g.calm >= long:
		return max(g.percent/2, defaultGrowth)
	}
	return g.percent
}

// nextOfLarge lets a large heap grow more only after five minutes with much garbage. A start or a failure of all targets is over before, also on a
// busy machine, and needs the most memory.
func (g *growth) nextOfLarge(live uint64) int {
	const (
		busySeconds = 300
		busyBytes   = 128 << 20 // that collections examine in a second; this takes a fifth of a processor
		restBegins  = 10        // recent collections, at most; with less growth there are more
		restEnds    = 24
		burst       = 4 // collections in one second, which end the rest at once
	)
	var sum uint64
	for _, n := range g.recent {
		sum += n
	}
	examined := sum * live / uint64(len(g.recent))
	switch g.count(examined > busyBytes, examined < busyBytes/4); {
	case g.percent == restGrowth && (g.recent[0] >= burst || sum > restEnds), g.percent == defaultGrowth && g.calm > 0:
		return largeGrowth
	case g.percent == largeGrowth && sum <= restBegins && g.seconds >= len(g.recent):
		return restGrowth
	case g.percent == largeGrowth && g.busy >= busySeconds:
		return defaultGrowth
	}
	return g.percent
}

func (g *growth) count(busy, calm bool) {
	if g.busy++; !busy {
		g.busy = 0
	}
	if g.calm++; !calm {
		g.calm = 0
	}
}
