// Package memory gives unused memory back to the system. By itself, Go keeps what a start or a large reload has needed, up to twice the size of
// the data in use. GOGC and GOMEMLIMIT work as in every Go program.
package memory

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	releaseEvery = 30 * time.Second
	minUnused    = 16 << 20 // bytes; less is not worth a collection
)

// ReleaseAtRest gives unused memory back whenever the program has made little garbage for a while, until ctx ends.
func ReleaseAtRest(ctx context.Context) {
	tick := time.NewTicker(releaseEvery)
	defer tick.Stop()
	for was := readHeap(); ; was = readHeap() {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if worthReleasing(was, readHeap()) {
			debug.FreeOSMemory()
		}
	}
}

// heap has sizes in bytes.
type heap struct {
	allocated uint64 // since the start
	live      uint64 // at the last collection
	held      uint64 // live data, garbage, and free pages that were not released
}

func readHeap() heap {
	s := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
	}
	metrics.Read(s)
	return heap{s[0].Value.Uint64(), s[1].Value.Uint64(), s[2].Value.Uint64() + s[3].Value.Uint64()}
}

// worthReleasing reports whether much memory is unused, and more than the program would soon take again.
func worthReleasing(was, is heap) bool {
	return is.held > is.live+max(minUnused, is.live/8, is.allocated-was.allocated)
}
