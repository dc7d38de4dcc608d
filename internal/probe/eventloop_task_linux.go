package probe

import (
	"context"
	"iter"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// task is a coroutine of the event loop, with the probe that it runs.
type task struct {
	l      *eventLoop
	number int
	next   func() (struct{}, bool)
	stop   func()
	cancel func() // cancelProbe, stored to avoid allocations
	yield  func(struct{}) bool

	e             *entry // nil: no probe
	job           job
	run           run
	wall          time.Time   // wallClock at the start of the probe; goroutines may read it while the loop changes its own
	conns         []*loopConn // dialled by this probe
	echoes        chan echoResult
	trace         *Trace // set when the probe has ended
	ready         bool
	deadline      int64       // of the probe, since the loop's base
	probeContext  loopContext // with the probe's deadline
	parentContext loopContext // without a deadline
	cancelled     atomic.Bool // set by cancelProbe; goroutines may read it through the contexts
}

func (l *eventLoop) newTask() *task {
	t := &task{l: l, number: len(l.tasks)}
	t.probeContext.t, t.parentContext.t = t, t
	t.cancel = t.cancelProbe
	t.next, t.stop = iter.Pull(t.runProbes)
	l.tasks = append(l.tasks, t)
	l.deadlines = append(l.deadlines, never)
	return t
}

// runProbes runs one probe after another until the loop is closed.
func (t *task) runProbes(yield func(struct{}) bool) {
	t.yield = yield
	for {
		t.deadline, t.wall = never, t.l.wallClock
		t.trace = t.l.p.runJob(&t.parentContext, t.job, t.l.ping, t, &t.run)
		t.probeContext.finish()
		t.parentContext.finish()
		if !yield(struct{}{}) {
			return
		}
	}
}

// cancelProbe cancels the probe, if there is one.
func (t *task) cancelProbe() {
	if t.e != nil && !t.cancelled.Swap(true) {
		t.probeContext.finish()
		t.parentContext.finish()
		t.wake()
	}
}

func (t *task) wake() {
	if !t.ready {
		t.ready = true
		t.l.ready = append(t.l.ready, t)
	}
}

func (t *task) now() time.Time { return t.wall.Add(time.Since(t.wall)) } // cheaper than time.Now, which reads two clocks

func (t *task) withTimeout(limit time.Duration) context.Context {
	t.probeContext.deadline = t.now().Add(limit)
	t.deadline = int64(t.probeContext.deadline.Sub(t.l.base))
	return &t.probeContext
}

func (t *task) echoResults() chan echoResult {
	if t.echoes == nil {
		t.echoes = make(chan echoResult, rota.MaxCount)
	}
	for len(t.echoes) > 0 {
		<-t.echoes
	}
	return t.echoes
}

func (t *task) wait(until time.Time) { t.park(int64(until.Sub(t.l.base))) }

// park suspends the task until it is woken, but not longer than until the given time or the probe's deadline.
func (t *task) park(until int64) {
	if t.cancelled.Load() {
		return
	}
	t.wakeAt(min(until, t.deadline))
	t.yield(struct{}{})
}

// wakeAt sets when the loop resumes the task at the latest.
func (t *task) wakeAt(at int64) {
	t.l.deadlines[t.number] = at
	t.l.nextDeadline = min(t.l.nextDeadline, at)
}

// yieldToOthers lets the other tasks run once.
func (t *task) yieldToOthers() {
	t.wake()
	t.yield(struct{}{})
}

func (t *task) offload(f func()) { t.runOnGoroutine(f, func() {}) }

// runOnGoroutine runs f on a goroutine and returns when f has ended. It calls look at the start, and each time when the
// task is woken while f still runs.
func (t *task) runOnGoroutine(f, look func()) {
	over := false
	var caught any
	t.l.wg.Go(func() {
		defer t.l.post(func() {
			over = true
			t.wake()
		})
		defer func() {
			if p := recover(); p != nil {
				caught = caughtPanic{p, debug.Stack()}
			}
		}()
		f()
	})
	for look(); !over; look() {
		t.yield(struct{}{})
	}
	if caught != nil {
		panic(caught)
	}
}

// loopContext is the context of a probe in the event loop. The loop itself resumes probes at their deadline, so there
// is no timer unless somebody calls Done.
type loopContext struct {
	t        *task
	deadline time.Time // zero: none

	mu    sync.Mutex // guards what follows
	done  chan struct{}
	timer *time.Timer
}

func (s *loopContext) Deadline() (time.Time, bool) { return s.deadline, !s.deadline.IsZero() }

func (s *loopContext) Err() error {
	switch {
	case s.t.cancelled.Load():
		return context.Canceled
	case !s.deadline.IsZero() && !time.Now().Before(s.deadline):
		return context.DeadlineExceeded
	}
	return nil
}

func (s *loopContext) Value(any) any { return nil }

// Done is needed only by code that runs on other goroutines.
func (s *loopContext) Done() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.done == nil {
		s.done = make(chan struct{})
		switch {
		case s.Err() != nil:
			close(s.done)
		case !s.deadline.IsZero():
			done := s.done
			s.timer = time.AfterFunc(time.Until(s.deadline), func() {
				s.mu.Lock()
				defer s.mu.Unlock()
				if s.done == done {
					s.close()
				}
			})
		}
	}
	return s.done
}

// finish closes and removes the channel, if there is one.
func (s *loopContext) finish() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.done != nil {
		s.close()
		s.done, s.timer = nil, nil
	}
}

// close closes the channel if it is open. The caller holds mu.
func (s *loopContext) close() {
	select {
	case <-s.done:
	default:
		close(s.done)
	}
	if s.timer != nil {
		s.timer.Stop()
	}
}
