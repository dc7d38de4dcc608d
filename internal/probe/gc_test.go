package probe

import (
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestTuneGC(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	percent := func() uint64 {
		s := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		metrics.Read(s)
		return s[0].Value.Uint64()
	}
	for _, c := range []struct {
		environment string
		want        uint64
	}{{"100", 100}, {"off", 100}, {"", maxGrowth}} {
		stop := TuneGC(func(name string) string {
			if name != "GOGC" {
				t.Errorf("%s was asked for", name)
			}
			return c.environment
		})
		if got := percent(); got != c.want {
			t.Errorf("with GOGC=%q collections begin when the heap has grown by %d %%, want %d", c.environment, got, c.want)
		}
		stop()
		if got := percent(); got != 100 {
			t.Errorf("afterwards: %d %%, want what it was", got)
		}
	}
}

// The heap may grow more while garbage is collected many times a second, and less afterwards.
func TestAdjustGrowth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var count, live atomic.Uint64
		sets := make(chan int, 10)
		end := make(chan struct{})
		go adjustGrowth(end, func() heapStats { return heapStats{count.Load(), live.Load(), 0} }, func(percent int) { sets <- percent }, func() {})
		for _, c := range []struct {
			what    string
			seconds int
			each    uint64 // collections a second
			live    uint64 // MiB
			want    []int
		}{
			{"a start", 2, 20, 10, nil},
			{"rest", 60, 0, 10, []int{100, 50}},
			{"now and then", 60, 3, 10, nil},
			{"very many handshakes", 60, 16, 10, []int{100, 200}},
			{"fewer collections, as the heap grows more", 60, 2, 10, nil},
			{"few handshakes", 60, 1, 10, []int{100, 50}},
			{"very many again", 60, 16, 64, []int{100, 200}},
			{"a heap that is not small any more", 2, 16, 65, []int{50, 15}}, // the first before a second has passed
			{"much garbage for less than five minutes", 295, 16, 65, nil},
			{"and for longer", 60, 16, 65, []int{50}},
			{"a large heap at rest", 100, 0, 65, []int{15, 10}},
			{"still at rest", 60, 0, 65, nil},
			{"a task of every minute", 1, 3, 65, nil},
			{"still at rest", 60, 0, 65, nil},
			{"two collections a second", 20, 2, 65, []int{15}},
			{"at rest again", 100, 0, 65, []int{10}},
			{"a sudden load", 1, 5, 65, []int{15}},
			{"at rest after it", 100, 0, 65, []int{10}},
			{"a heap that became small", 100, 0, 10, []int{50}},
		} {
			live.Store(c.live << 20)
			for range c.seconds {
				count.Add(c.each)
				time.Sleep(time.Second)
				synctest.Wait()
			}
			var got []int
			for len(sets) > 0 {
				got = append(got, <-sets)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%s: %v, want %v", c.what, got, c.want)
			}
		}
		close(end)
	})
}

// A large heap gives memory back when it comes to rest, and after each later task that has left some. It does not do so again and again.
func TestReleaseOfMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var count, held, releases atomic.Uint64
		end := make(chan struct{})
		go adjustGrowth(end, func() heapStats { return heapStats{count.Load(), 100 << 20, held.Load() << 20} }, func(int) {}, func() {
			held.Store(130)
			releases.Add(1)
		})
		for _, c := range []struct {
			what    string
			seconds int
			each    uint64 // collections a second
			held    uint64 // MiB, at the beginning
			want    uint64
		}{
			{"a start", 60, 2, 200, 0},
			{"the rest begins", 30, 0, 200, 1},
			{"a task may have run at that time", 60, 0, 130, 1},
			{"nothing happens", 600, 0, 130, 0},
			{"the collection that Go makes every two minutes", 1, 1, 132, 0},
			{"nothing happens", 120, 0, 132, 0},
			{"a task that does not end the rest", 3, 3, 165, 0},
			{"soon after it", 20, 0, 165, 0},
			{"later", 600, 0, 165, 1},
		} {
			held.Store(c.held)
			for range c.seconds {
				count.Add(c.each)
				time.Sleep(time.Second)
				synctest.Wait()
			}
			if got := releases.Swap(0); got != c.want {
				t.Errorf("%s: %d releases, want %d", c.what, got, c.want)
			}
		}
		close(end)
	})
}
