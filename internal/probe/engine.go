package probe

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// engine runs probes and wakes the scheduler. Only the scheduler's goroutine calls it, except post. Times are
// nanoseconds since the scheduler began.
type engine interface {
	// post lets handleEvents call f soon. Any goroutine may call it, and it never waits. After close it does nothing.
	post(f func())
	// start begins the probe of e and sets e.cancel until it has ended. It returns false if the probe needs a goroutine
	// of its own.
	start(e *entry, j job) bool
	// wait returns at the first event, or at the given time.
	wait(until int64)
	// handleEvents handles all events and returns the probes that have ended. The slice is valid until the next call.
	handleEvents() []finishedProbe
	// close cancels all probes that were started here and waits for them.
	close()
}

// loopIO is what a probe in the event loop uses in place of blocking calls. It may wait only through loopIO, its
// context, or a connection that loopIO dialled. Only the probe itself calls the methods, except wake.
type loopIO interface {
	// withTimeout returns the probe's context with a deadline.
	withTimeout(limit time.Duration) context.Context
	// now returns a time with wall clock and monotonic clock. The wall clock may have been read up to a second before
	// the probe began, so a change since then does not show. Goroutines started by offload and offloadConn may call it
	// too.
	now() time.Time
	// dial connects to an address without a zone. holdAck: see the function of that name.
	dial(to netip.AddrPort, holdAck bool) (net.Conn, error)
	// attach gives this probe a connection that loopIO dialled for an earlier one; detach releases it.
	attach(c net.Conn)
	detach(c net.Conn)
	// wait returns at the given time, at the probe's deadline, when the probe is cancelled, or after wake. The caller
	// then checks again what it waits for.
	wait(until time.Time)
	// echoResults returns an empty channel with room for rota.MaxCount results. Nothing may be sent to it after the
	// probe has ended.
	echoResults() chan echoResult
	// wake ends wait. Only the scheduler's goroutine calls it.
	wake()
	// offload runs f on a goroutine and returns when it has ended. It is for long computations and for calls that
	// block.
	offload(f func())
	// offloadConn does the same for an f that uses a connection that loopIO dialled. The connection keeps the probe's
	// deadline. If offloadConn returns an error, it has not called f.
	offloadConn(c net.Conn, f func()) error
}

// connWatcher watches connections that stay open after a probe.
type connWatcher interface {
	// watchConn calls k.handlePeerClose when the target closes the connection.
	watchConn(k *keptConn) error
}

// caughtPanic carries a panic from one goroutine to another, with its stack.
type caughtPanic struct {
	value any
	stack []byte
}

// maxInlineBytes is how many bytes a probe may search in the event loop; for more it uses a goroutine.
const maxInlineBytes = 8 << 10

// offloadLarge runs f, which searches n bytes: on a goroutine if they are many.
func (r *run) offloadLarge(n int, f func()) {
	if r.loop != nil && n > maxInlineBytes {
		r.loop.offload(f)
		return
	}
	f()
}

// job is one probe to run. It copies the fields of the entry that the scheduler may change meanwhile.
type job struct {
	id    rota.TargetID
	addr  netip.Addr
	plan  *checkPlan
	state *probeState

	measures rota.RuleSet
	page     pageJob
}

// canRunInLoop reports whether the probe can run in the event loop. Looking up an interface or reading a file would
// block it.
func (j job) canRunInLoop() bool {
	c := &j.plan.check
	return kindsByName[c.Kind].canRunInLoop && (c.Count <= 1 || c.Kind == rota.KindICMP) && j.addr.Zone() == "" && len(c.Source) == 0 &&
		c.Auth.Secret == "" && c.ClientCert == "" && c.CA == "" && !j.plan.sendsSecrets
}

// plainEngine is the engine without an event loop: each probe has its own goroutine.
type plainEngine struct {
	base   time.Time
	timer  *time.Timer
	posted chan struct{} // has room for one

	mu     sync.Mutex // guards what follows
	posts  []func()
	closed bool
}

func newPlainEngine(base time.Time) *plainEngine {
	return &plainEngine{base: base, timer: time.NewTimer(0), posted: make(chan struct{}, 1)}
}

func (e *plainEngine) post(f func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return
	}
	e.posts = append(e.posts, f)
	select {
	case e.posted <- struct{}{}:
	default: // the scheduler is woken already
	}
}

func (e *plainEngine) start(*entry, job) bool { return false }

func (e *plainEngine) wait(until int64) {
	e.timer.Reset(time.Duration(until) - time.Since(e.base))
	select {
	case <-e.posted:
	case <-e.timer.C:
	}
}

func (e *plainEngine) handleEvents() []finishedProbe {
	e.mu.Lock()
	posted := e.posts
	e.posts = nil
	e.mu.Unlock()
	for _, f := range posted {
		f()
	}
	return nil
}

func (e *plainEngine) close() {
	e.timer.Stop()
	e.mu.Lock()
	e.closed = true
	e.mu.Unlock()
}
