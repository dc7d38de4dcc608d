package probe

import (
	"context"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// overlap has the probes that start while another probe of their target still waits: see rota.Check.ProbesAtOnce. The target returns to the queue when
// the last of them has ended.
type overlap struct {
	running []*entry    // one for each probe in flight: the target's own entry, or one that only has cancel and target
	next    *time.Timer // starts another probe; nil: none is planned
	ended   bool
}

// planOverlap starts another probe of e after the overlap interval, if one is still in flight then. The caller holds the prober's mu.
func (s *scheduler) planOverlap(ctx context.Context, e *entry) {
	if e.overlap == nil {
		e.overlap = &overlap{running: []*entry{e}}
	}
	o, paced := e.overlap, e.plan.check.Timing
	paced.FastInterval = s.pacer.fastInterval(paced)
	o.next = time.AfterFunc(paced.OverlapInterval(), func() {
		s.engine.post(func() {
			if !o.ended { // else e may belong to another target by now
				s.startOverlapping(ctx, e)
			}
		})
	})
}

// startOverlapping starts one more probe of e, if its result is still needed.
func (s *scheduler) startOverlapping(ctx context.Context, e *entry) {
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	if s.canOverlap(ctx, e) && len(e.overlap.running) < s.probesAtOnce(e) {
		s.launchOverlapping(ctx, e)
		s.planOverlap(ctx, e)
	}
}

// canOverlap reports whether a probe may start beside the one in flight. Half of Options.Concurrency stays free for the other targets.
func (s *scheduler) canOverlap(ctx context.Context, e *entry) bool {
	kind := e.plan.check.Kind
	return ctx.Err() == nil && !e.removed && !e.restarted && kind != rota.KindExec && !kindsByName[kind].usesPrevious && s.inFlight < s.p.concurrency/2
}

// launchOverlapping starts that probe. The caller holds the prober's mu.
func (s *scheduler) launchOverlapping(ctx context.Context, e *entry) {
	if e.overlap == nil {
		e.overlap = &overlap{running: []*entry{e}}
	}
	more := &entry{target: e}
	e.overlap.running = append(e.overlap.running, more)
	s.p.stats.started(e.plan.check.Kind, 0)
	s.launch(ctx, more, job{id: e.id(), addr: s.list.addresses.at(int(e.place)), plan: e.plan}) // the first probe has the probeState
}

func (s *scheduler) probesAtOnce(e *entry) int {
	if !e.fast || !e.timedOut || kindsByName[e.plan.check.Kind].usesPrevious {
		return 1
	}
	return e.plan.check.ProbesAtOnce(e.streak(timeBase{s.base, time.Now()}))
}

// endProbe notes that the probe of an entry has ended. It returns the entry of the target, which stays in flight while another of its probes does.
func endProbe(of *entry) *entry {
	if of.cancel != nil {
		of.cancel()
		of.cancel = nil
	}
	e := of
	if of.target != nil {
		e = of.target
	}
	if o := e.overlap; o != nil {
		if o.running = slices.DeleteFunc(o.running, func(x *entry) bool { return x == of }); len(o.running) > 0 {
			return e
		}
		if o.next != nil {
			o.next.Stop()
		}
		o.ended, e.overlap = true, nil
	}
	e.inFlight = false
	return e
}

// cancelProbes cancels all probes of e.
func (e *entry) cancelProbes() {
	running := []*entry{e}
	if e.overlap != nil {
		running = e.overlap.running
	}
	for _, x := range running {
		if x.cancel != nil {
			x.cancel()
		}
	}
}
