package probe

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"runtime/debug"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/probe/exporter"
	"github.com/rota-dns/rota/internal/rota"
)

// run is one probe in flight.
type run struct {
	p               *Prober
	plan            *checkPlan
	addr            netip.Addr
	from            origin
	parent          context.Context // ends when the probe is cancelled; the probe's own context also has a deadline
	ping            *pinger
	loop            loopIO // nil: the probe runs on a goroutine
	afterDisconnect bool   // the target has closed the watched connection; if this probe fails, the target is down at once
	page            pageJob
	trace           *Trace
	measures        rota.RuleSet
	state           *probeState   // nil: nothing is kept for the next probe
	answered        time.Time     // when the response was complete, if the probe went on to close the connection; else zero
	waited          time.Duration // for other work on this machine; not counted as time of the probe
	certRequested   bool          // the server asked for a client certificate
	certSent        bool          // a client certificate was sent
	declines        bool          // new connections do not renegotiate
	acks            ackState

	buffer     *responseBuffer // of an HTTP probe
	credential secretPatterns  // password or token of the check, and the encoded Authorization value
	secrets    secretPatterns  // credential and all other texts that must not be shown
}

// probeState is what a probe of a target leaves for the next one. Only the probe in flight uses it, and of probes
// that overlap only the first.
type probeState struct {
	sample any              // of kinds with usesPrevious
	rules  exporter.History // of a node_exporter check
	conn   *keptConn        // a kept connection; nil: none

	watcher      connWatcher // nil: connections cannot be watched
	onDisconnect func()      // called when a watched connection ends

	// Used by the scheduler.
	broughtForwardAt int64 // last probe that came sooner because a watched connection ended; 0: none
	rateLimit        rateLimit
}

// now returns the time. In the event loop that is cheaper than time.Now.
func (r *run) now() time.Time {
	if r.loop != nil {
		return r.loop.now()
	}
	return time.Now()
}

// limitStep returns a context that ends after limit, or with the probe's context ctx if that ends sooner. In the event
// loop both are the same context, so the caller must call end before it uses ctx again.
func (r *run) limitStep(ctx context.Context, limit time.Duration) (_ context.Context, end func()) {
	if r.loop == nil {
		return context.WithTimeout(ctx, limit)
	}
	deadline, _ := ctx.Deadline()
	remaining := func() time.Duration { return deadline.Sub(r.now()) }
	return r.loop.withTimeout(min(limit, remaining())), func() { r.loop.withTimeout(remaining()) }
}

// begin starts a step of the trace; the returned function ends it. Without that call the step is not in the trace.
func (r *run) begin(name string) func(note string) {
	start := r.now()
	return func(note string) { r.trace.addStep(name, start, r.now(), note) }
}

// observe runs a probe on the caller's goroutine and returns its trace.
func (p *Prober) observe(parent context.Context, id rota.TargetID, addr netip.Addr, plan *checkPlan, state *probeState, ping *pinger) *Trace {
	return p.runJob(parent, job{id: id, addr: addr, plan: plan, state: state}, ping, nil, new(run))
}

// runJob runs a probe and returns its trace. loop is nil if the caller is not the event loop. r is memory for the run.
func (p *Prober) runJob(parent context.Context, j job, ping *pinger, loop loopIO, r *run) *Trace {
	plan := j.plan
	t := traces.Get().(*Trace)
	*r = run{p: p, plan: plan, addr: dialable(j.addr), parent: parent, ping: ping, loop: loop, trace: t, state: j.state, measures: j.measures, secrets: plan.secrets}
	r.page = j.page
	*t = Trace{Target: j.id, Kind: plan.check.Kind, Address: j.addr, Port: plan.check.Port, Started: r.now(), Steps: t.Steps[:0]}
	var f finding
	switch err := neverProbed(r.addr); {
	case parent.Err() != nil:
		f = unknown(rota.ClassCancelled, "cancelled")
	case plan.invalid != nil:
		f = unknown(rota.ClassNone, "the check cannot run: %v", plan.invalid)
	case err != nil:
		f = unknown(rota.ClassPermission, "%v", err)
	case loop != nil:
		f = r.runCheck(loop.withTimeout(j.timeLimit()))
	default:
		ctx, cancel := context.WithTimeout(parent, j.timeLimit())
		f = r.runCheck(ctx)
		cancel()
	}
	f = plan.excuseSilence(f)
	f.sure = f.sure || f.status == rota.Down && r.afterDisconnect
	end := r.answered
	if end.IsZero() {
		end = r.now()
	}
	took := end.Sub(t.Started)
	if f.status == rota.Down && j.wasDelayed(took-r.waited) {
		f = unknown(rota.ClassResource, "this process was delayed: a probe limited to %v took %v", j.timeLimit(), took.Round(100*time.Millisecond))
	}
	t.Observation = rota.Observation{
		Status: f.status, Class: f.class, Cause: f.cause, Reason: f.reason, Sure: f.sure, Weight: f.weight, At: end, Took: took,
	}
	t.onlyThisCheck, t.limitStatus = f.onlyThisCheck, f.limitStatus
	t.httpStatus, t.redirect, t.unexamined = f.httpStatus, f.redirect, f.unexamined
	t.sawHTTPS, t.redirectsToPage, t.pagePath = f.sawHTTPS, f.redirectsToPage, f.pagePath
	if f.noRoute {
		t.noRouteFrom = new(r.from)
	}
	return t
}

// runCheck runs the probe function of the check. If it panics, the result is unknown and the other targets are probed
// as before.
func (r *run) runCheck(ctx context.Context) (f finding) {
	defer func() {
		if p := recover(); p != nil {
			b, ok := p.(caughtPanic)
			if !ok {
				b = caughtPanic{p, debug.Stack()}
			}
			r.p.log.Error("a probe ended by a bug in rota", "target", r.trace.Target, "panic", b.value, "stack", string(b.stack))
			f = unknown(rota.ClassResource, "the probe ended by a bug in rota: %v", b.value)
		}
	}()
	if r.plan.sendsSecrets {
		if bad := r.readSentSecrets(); bad != nil {
			return *bad
		}
	}
	if len(r.plan.check.Source) > 0 {
		f = probeFromSource(ctx, r)
	} else {
		f = probeKind(ctx, r)
	}
	if len(r.secrets) > 0 {
		f.reason, f.unexamined = r.secrets.redactText(f.reason), r.secrets.redactText(f.unexamined)
	}
	return f
}

// maxOverrun is how long after its deadline a failed probe may end and still count. If it ends later, this process was
// stopped or had no processor time, and the failure says nothing about the target.
const maxOverrun = 500 * time.Millisecond

// timeLimit returns the time from the start of the job to its deadline.
func (j job) timeLimit() time.Duration {
	if j.page.inBackground {
		return j.plan.check.Timeout + backgroundWait
	}
	return j.plan.check.Timeout
}

// wasDelayed reports whether the job has ended more than maxOverrun after its deadline.
func (j job) wasDelayed(took time.Duration) bool { return took > j.timeLimit()+maxOverrun }

// dialable returns an IPv4-mapped IPv6 address (RFC 4291 §2.5.5.2) as IPv4.
func dialable(addr netip.Addr) netip.Addr { return addr.Unmap() }

// neverProbed returns why addr must not be probed, or nil.
func neverProbed(addr netip.Addr) error {
	switch {
	case !addr.IsValid():
		return errors.New("the target has no address")
	case addr.IsUnspecified():
		return fmt.Errorf("%v is no endpoint's address", addr)
	case addr.IsMulticast(), addr == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return fmt.Errorf("%v is a multicast or broadcast address; probe one host", addr)
	case slices.Contains(metadataServices, addr.WithZone("")):
		return fmt.Errorf("%v is a cloud's metadata service, which rota never asks", addr)
	}
	return nil
}

// metadataServices are addresses at which clouds give the machine's credentials to every client. They are never probed.
var metadataServices = []netip.Addr{netip.MustParseAddr("169.254.169.254"), netip.MustParseAddr("fd00:ec2::254")}
