package probe

import (
	"context"
	"errors"
	"iter"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rota-dns/rota/internal/rota"
)

// eventLoop is the engine on Linux. It uses one epoll descriptor and non-blocking sockets on the scheduler's goroutine.
// Each probe in flight is a coroutine, which is resumed when its socket is ready, its deadline has passed or it is
// cancelled. Deadlines are numbers in a slice, so no probe needs a timer. Only the scheduler's goroutine and its
// coroutines use the loop, except post.
type eventLoop struct {
	// Immutable.
	p       *Prober
	ping    *pinger
	base    time.Time
	epoll   int
	sleeper *sleeper       // may be nil
	wakeFD  int            // eventfd that ends a wait
	wg      sync.WaitGroup // goroutines of offload

	mu        sync.Mutex // guards what follows
	newPosted []func()
	asleep    bool
	closed    bool

	now          int64     // time of the last look at the clock, since base
	yieldedAt    int64     // when other goroutines could last run on this processor
	wallClock    time.Time // a recent time, with wall clock and monotonic clock
	events       [256]unix.EpollEvent
	eventCount   int // valid entries of events
	posted       []func()
	watches      []watch // by the number that epoll returns
	freeWatches  []int32 // unused indexes of watches
	tasks        []*task // by task.number
	deadlines    []int64 // when each task is resumed at the latest, by task.number
	nextDeadline int64   // the earliest of deadlines
	idleTasks    []*task
	spareConns   []*loopConn // for reuse
	ready        []*task     // resumed next, in this round if resumeReady has not begun yet
	resuming     []*task     // being resumed now
	inFlight     int
	peaks        [2]int          // most probes in flight in this peakWindow and in the last one
	peakEnd      int64           // end of this peakWindow
	finished     []finishedProbe // probes that ended in this round
	echoBatches  []*echoBatch    // with requests to send
}

// watch is one descriptor in the epoll set. A watch is used again for other descriptors; its generation tells late
// events of the last one from those of the present one.
type watch struct {
	handler    eventHandler
	generation int32
}

type eventHandler interface{ handleEvent(mask uint32) }

const (
	minIdle    = 64               // idle coroutines that are always kept
	peakWindow = 10 * time.Second // more idle coroutines are kept if they were in use within this time
	// How old wallClock may get. After the system's clock was set, traces may show the old time for that long.
	maxWallClockAge = time.Second
)

// newEventLoop returns a loop that counts time from base.
func newEventLoop(p *Prober, ping *pinger, base time.Time) (engine, error) {
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	wakeFD, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		_ = unix.Close(epoll)
		return nil, os.NewSyscallError("eventfd", err)
	}
	l := &eventLoop{p: p, ping: ping, base: base, epoll: epoll, wakeFD: wakeFD, wallClock: time.Now(), nextDeadline: never}
	l.sleeper, _ = newSleeper(epoll) // without it, the loop only needs more processor time
	if _, err := l.watch(wakeFD, wakeup{}, unix.EPOLLIN); err != nil {
		l.closeDescriptors()
		return nil, os.NewSyscallError("epoll_ctl", err)
	}
	ping.newSender = l.newEchoBatch
	return l, nil
}

// wakeup handles the event of wakeFD. It only has to end the wait, and with edge triggering the eventfd need not be
// read.
type wakeup struct{}

func (wakeup) handleEvent(uint32) {}

func (l *eventLoop) closeDescriptors() {
	if l.sleeper != nil {
		l.sleeper.close()
	}
	_ = unix.Close(l.epoll)
	_ = unix.Close(l.wakeFD)
}

func (l *eventLoop) start(e *entry, j job) bool {
	if !j.canRunInLoop() {
		return false
	}
	var t *task
	if n := len(l.idleTasks); n > 0 {
		t, l.idleTasks = l.idleTasks[n-1], l.idleTasks[:n-1]
	} else {
		t = l.newTask()
	}
	l.inFlight++
	if l.now >= l.peakEnd {
		l.peakEnd = l.now + int64(peakWindow)
		l.peaks = [2]int{0, l.peaks[0]}
	}
	l.peaks[0] = max(l.peaks[0], l.inFlight)
	t.e, t.job = e, j
	t.cancelled.Store(false)
	e.cancel = t.cancel
	t.wake()
	return true
}

func (l *eventLoop) close() {
	for _, t := range l.tasks {
		t.cancelProbe()
	}
	for l.inFlight > 0 {
		l.wait(never)
		l.handleEvents()
	}
	l.wg.Wait()
	for _, t := range l.idleTasks {
		t.stop()
	}
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.closeDescriptors()
}

func (l *eventLoop) watchConn(k *keptConn) error {
	if lc, ok := k.tcp.(*loopConn); ok {
		return lc.keepOpen(k)
	}
	c, ok := k.tcp.(syscall.Conn)
	if !ok {
		return errors.ErrUnsupported
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	w := &netConnWatch{conn: k, watchID: -1}
	k.hasNoData = func() (yes bool) {
		err := raw.Control(func(fd uintptr) { yes = nothingToRead(int(fd)) })
		return err == nil && yes
	}
	k.unwatch = func() {
		l.post(func() {
			if w.watchID >= 0 {
				l.unwatch(w.watchID)
				w.watchID = -1
			}
		})
	}
	l.post(func() {
		var failed error
		err := raw.Control(func(fd uintptr) { // Control keeps the descriptor open during the call
			w.watchID, failed = l.watch(int(fd), w, unix.EPOLLIN|unix.EPOLLRDHUP)
		})
		if err != nil || failed != nil {
			k.peerClosed.Store(true)
		}
	})
	return nil
}

// post may be called by any goroutine.
func (l *eventLoop) post(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return
	}
	l.newPosted = append(l.newPosted, f)
	if l.asleep {
		l.asleep = false
		signalEventFD(l.wakeFD)
	}
}

func (l *eventLoop) elapsed() int64 { return int64(time.Since(l.base)) }

// wait waits for events until the given time, or not at all if there is work to do. It waits for whole milliseconds, so
// probes that are due at nearly the same time start together.
func (l *eventLoop) wait(until int64) {
	until = min(until, l.nextDeadline)
	var timeout int64 // in milliseconds
	if l.now = l.elapsed(); len(l.ready) == 0 && len(l.echoBatches) == 0 && until > l.now {
		timeout = (min(until-l.now, int64(time.Hour)) + 1e6 - 1) / 1e6
	}
	if timeout > 0 {
		l.mu.Lock()
		l.asleep = len(l.newPosted) == 0
		if !l.asleep {
			timeout = 0
		}
		l.mu.Unlock()
	}
	if timeout == 0 && l.now-l.yieldedAt >= int64(time.Millisecond) {
		l.yieldedAt = l.now
		runtime.Gosched() // lets other goroutines run if there is only one processor
	}
	if timeout > 0 {
		l.eventCount = l.sleep(int(timeout))
		l.yieldedAt = l.elapsed()
		l.mu.Lock()
		l.asleep = false
		l.mu.Unlock()
	} else {
		l.eventCount = epollWait(l.epoll, l.events[:])
	}
	if l.now = l.elapsed(); time.Since(l.wallClock) >= maxWallClockAge {
		l.wallClock = time.Now()
	}
}

// sleep waits for events for at most this time, and returns their number.
func (l *eventLoop) sleep(milliseconds int) int {
	if l.sleeper == nil {
		return epollSleep(l.epoll, l.events[:], milliseconds)
	}
	if n := epollWait(l.epoll, l.events[:]); n > 0 {
		return n
	}
	if !l.sleeper.sleep(time.Duration(milliseconds) * time.Millisecond) {
		return epollSleep(l.epoll, l.events[:], milliseconds)
	}
	return epollWait(l.epoll, l.events[:])
}

func (l *eventLoop) handleEvents() []finishedProbe {
	clear(l.finished)
	l.finished = l.finished[:0]
	l.runPosted()
	for l.eventCount > 0 {
		for _, ev := range l.events[:l.eventCount] {
			if w := &l.watches[ev.Fd]; w.handler != nil && w.generation == ev.Pad {
				w.handler.handleEvent(ev.Events)
			}
		}
		more := l.eventCount == len(l.events) && l.now >= l.nextDeadline // at a deadline read all events: what arrived in time counts
		if l.eventCount = 0; more {
			l.eventCount = epollWait(l.epoll, l.events[:])
		}
	}
	if l.now >= l.nextDeadline {
		l.wakeExpired()
	}
	if len(l.ready) > 0 {
		l.resumeReady()
	}
	for _, b := range l.echoBatches {
		b.send()
	}
	clear(l.echoBatches)
	l.echoBatches = l.echoBatches[:0]
	return l.finished
}

func (l *eventLoop) runPosted() {
	l.mu.Lock()
	l.posted, l.newPosted = l.newPosted, l.posted[:0]
	l.mu.Unlock()
	for _, f := range l.posted {
		f()
	}
	clear(l.posted)
}

// newConn returns a loopConn to be filled in, a used one if possible.
func (l *eventLoop) newConn() *loopConn {
	n := len(l.spareConns)
	if n == 0 {
		return new(loopConn)
	}
	lc := l.spareConns[n-1]
	l.spareConns = l.spareConns[:n-1]
	return lc
}

// resumeReady resumes the tasks that are ready. Those that become ready meanwhile are resumed in the next round.
func (l *eventLoop) resumeReady() {
	l.ready, l.resuming = l.resuming[:0], l.ready
	for _, t := range l.resuming {
		t.ready = false
		if t.e != nil {
			l.resume(t)
		}
	}
	clear(l.resuming)
}

// resume lets a task run until it waits again or its probe has ended.
func (l *eventLoop) resume(t *task) {
	l.deadlines[t.number] = never
	t.next()
	if t.trace == nil {
		return
	}
	l.finished = append(l.finished, finishedProbe{e: t.e, trace: t.trace})
	t.e.cancel = nil
	t.e, t.job, t.trace = nil, job{}, nil
	for _, lc := range t.conns {
		if lc.fd < 0 && lc.kept == nil && len(l.spareConns) < minIdle { // nothing uses it any more
			l.spareConns = append(l.spareConns, lc)
		}
	}
	clear(t.conns)
	t.conns = t.conns[:0]
	l.inFlight--
	if len(l.idleTasks) < minIdle || len(l.tasks) <= max(l.peaks[0], l.peaks[1]) {
		l.idleTasks = append(l.idleTasks, t)
		return
	}
	t.stop()
	n := len(l.tasks) - 1
	last := l.tasks[n] // the last task gets the number that is now free
	last.number = t.number
	l.tasks[t.number], l.deadlines[t.number] = last, l.deadlines[n]
	l.tasks[n] = nil
	l.tasks, l.deadlines = l.tasks[:n], l.deadlines[:n]
}

// wakeExpired resumes the tasks whose deadline has passed.
func (l *eventLoop) wakeExpired() {
	l.nextDeadline = never
	for i, at := range l.deadlines {
		if at <= l.now {
			l.tasks[i].wake()
		} else if at < l.nextDeadline {
			l.nextDeadline = at
		}
	}
}

// watch adds a descriptor to the epoll set, edge triggered, and returns its number.
func (l *eventLoop) watch(fd int, who eventHandler, events uint32) (int32, error) {
	var i int32
	if n := len(l.freeWatches); n > 0 {
		i, l.freeWatches = l.freeWatches[n-1], l.freeWatches[:n-1]
	} else {
		i = int32(len(l.watches))
		l.watches = append(l.watches, watch{})
	}
	w := &l.watches[i]
	w.handler = who
	ev := unix.EpollEvent{Events: events | unix.EPOLLET, Fd: i, Pad: w.generation}
	if errno := epollAdd(l.epoll, fd, &ev); errno != 0 {
		l.unwatch(i)
		return -1, errno
	}
	return i, nil
}

// unwatch frees a number. Closing the descriptor takes it out of the epoll set.
func (l *eventLoop) unwatch(i int32) {
	w := &l.watches[i]
	w.handler = nil
	w.generation++
	l.freeWatches = append(l.freeWatches, i)
}

// sleeper lets the event loop sleep in Go's network poller, as a goroutine does that waits for a socket.
//
// If the loop blocked in epoll_wait itself, the runtime's monitor thread would watch that system call for 10 ms, and
// wake about 60 times to do so. A timer of Go would wake that thread too, so the time is kept in a timerfd.
//
// Go's poller does not watch the loop's epoll descriptor directly, because every event of a busy loop would then wake a
// second thread. It watches a gate, which is another epoll descriptor and passes on one event for each sleep.
type sleeper struct {
	loop     int // the epoll descriptor of the loop
	timer    int // a timerfd
	gate     int // has the two descriptors above
	gateFile *os.File
	gateConn syscall.RawConn
	hasEvent func(uintptr) bool // takeEvents, bound once so that a sleep allocates nothing
}

func newSleeper(loop int) (_ *sleeper, err error) {
	s := &sleeper{loop: loop}
	s.hasEvent = s.takeEvents
	s.timer, err = unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	defer func() {
		if err != nil {
			s.close()
		}
	}()
	if err := s.openGate(); err != nil {
		return nil, err
	}
	if errno := epollAdd(s.gate, s.timer, &unix.EpollEvent{Events: unix.EPOLLIN}); errno != 0 {
		return nil, os.NewSyscallError("epoll_ctl", errno)
	}
	if errno := epollAdd(s.gate, s.loop, &unix.EpollEvent{Events: unix.EPOLLONESHOT}); errno != 0 {
		return nil, os.NewSyscallError("epoll_ctl", errno)
	}
	return s, nil
}

// openGate creates the gate, and hands it to Go's poller.
func (s *sleeper) openGate() (err error) {
	s.gate, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return os.NewSyscallError("epoll_create1", err)
	}
	err = unix.SetNonblock(s.gate, true) // otherwise NewFile does not use the poller
	s.gateFile = os.NewFile(uintptr(s.gate), "epoll")
	if err != nil {
		return os.NewSyscallError("fcntl", err)
	}
	s.gateConn, err = s.gateFile.SyscallConn()
	refusedByPoller := s.gateFile.SetReadDeadline(time.Time{})
	return errors.Join(err, refusedByPoller)
}

// sleep returns when the loop has an event, or after d, which must be positive. If it reports false, it has not waited.
func (s *sleeper) sleep(d time.Duration) bool {
	if setTimerFD(s.timer, d) != 0 { // this also clears the end of the last sleep
		return false
	}
	if epollModify(s.gate, s.loop, &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLONESHOT}) != 0 {
		return false
	}
	return s.gateConn.Read(s.hasEvent) == nil
}

// takeEvents reports whether the loop or the timer has an event. Taking the loop's event closes the gate.
func (s *sleeper) takeEvents(uintptr) bool {
	var events [2]unix.EpollEvent
	return epollWait(s.gate, events[:]) > 0
}

func (s *sleeper) close() {
	_ = s.gateFile.Close() // a nil file only returns an error
	_ = unix.Close(s.timer)
}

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
