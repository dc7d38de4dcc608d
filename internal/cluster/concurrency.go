package cluster

import (
	"sync"
	"sync/atomic"
)

// latest holds the newest value and tells waiting goroutines when it is replaced. Any number of goroutines may load;
// only one at a time may store.
type latest[T any] struct{ cell atomic.Pointer[cell[T]] }

type cell[T any] struct {
	value    T
	replaced chan struct{}
}

func (l *latest[T]) store(v T) {
	if old := l.cell.Swap(&cell[T]{v, make(chan struct{})}); old != nil {
		close(old.replaced)
	}
}

// load returns the newest value and a channel that is closed when it is replaced.
func (l *latest[T]) load() (T, <-chan struct{}) {
	c := l.cell.Load()
	return c.value, c.replaced
}

// wake closes the channel of load, and keeps the value. Any goroutine may call it.
func (l *latest[T]) wake() {
	if old := l.cell.Load(); l.cell.CompareAndSwap(old, &cell[T]{old.value, make(chan struct{})}) {
		close(old.replaced)
	}
}

// runningCalls counts running calls. After close it refuses new ones.
type runningCalls struct {
	mu   sync.Mutex // guards shut; no call may begin once close waits
	shut bool
	in   sync.WaitGroup
}

func (g *runningCalls) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.shut {
		return false
	}
	g.in.Add(1)
	return true
}

func (g *runningCalls) leave() { g.in.Done() }

func (g *runningCalls) close() {
	g.mu.Lock()
	g.shut = true
	g.mu.Unlock()
	g.in.Wait()
}
