package memory

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

const mib = 1 << 20

func TestWorthReleasing(t *testing.T) {
	for _, c := range []struct {
		name string
		is   heap
		want bool
	}{
		{"after a large reload", heap{allocated: mib, live: 300 * mib, held: 600 * mib}, true},
		{"still busy", heap{allocated: 400 * mib, live: 300 * mib, held: 600 * mib}, false},
		{"a small part is unused", heap{live: 300 * mib, held: 330 * mib}, false},
		{"a small heap", heap{live: 4 * mib, held: 12 * mib}, false},
	} {
		if got := worthReleasing(heap{}, c.is); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

func TestReleaseAtRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large := make([]byte, 256*mib)
		runtime.GC() // finds it in use
		runtime.KeepAlive(large)
		go releaseAtRest(t.Context())
		time.Sleep(releaseEvery + time.Second)
		if held := readHeap().held; held > 2*minUnused {
			t.Errorf("the heap holds %d MiB", held/mib)
		}
	})
}
