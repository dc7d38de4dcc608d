package probe

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

type finishedProbe struct {
	e     *entry
	trace *Trace
}

// Parameters of the schedule.
const (
	jitter = 0.025 // of the time between two slots of an address, before or after the slot: that time varies by 5 %
	// If the scheduler wakes this much too late, it was not running: the process was stopped or the machine suspended.
	pauseThreshold = time.Second
	// Overdue probes are spread over at least this time after a pause, or over their interval if that is shorter.
	pauseSpread = 10 * time.Second
	// While probes are in flight the scheduler wakes at least this often, to detect a pause.
	heartbeat = time.Second
	// After so many starts the scheduler handles events. Answers that have arrived then free memory for the next
	// probes.
	startBurst = 16
	// Minimum time between two reports. A microsecond for each target is added, so that reports take little of the
	// processor's time, and 25 if a report has only opinions on targets without one: after a start each report would
	// have some, and everybody who gets it would have the work of a whole report.
	reportGap      = 5 * time.Millisecond
	targetGap      = time.Microsecond
	firstTargetGap = 25 * time.Microsecond
	// Minimum time before a report in which only the times of probes or their loads differ.
	timesGap = 10 * time.Second
)

// scheduler runs on the goroutine of Run. Only that goroutine uses entries, except the fields that the prober's mu
// guards.
type scheduler struct {
	p                 *Prober
	ping              *pinger
	engine            engine
	watcher           connWatcher // the engine, if it can watch connections; else nil
	base              time.Time
	list              *targetList              // the same as the prober's
	removedInFlight   map[rota.TargetID]*entry // no longer wanted, but their last probe has not ended
	plans             map[planKey]*checkPlan
	compiled          map[string]*compiledCheck // by rota.Check.Key
	reasons           reasonInterner
	measured          measuredTargets
	queue             queue // of the targets without a probe in flight, by their places in list
	inFlight          int
	finished          []finishedProbe // probes that ran on goroutines
	wg                sync.WaitGroup  // of these goroutines
	seq               uint64
	reportOutdated    bool      // opinions have changed since the last report
	firstOutdated     bool      // the same, but only those on targets whose status was never known
	timesOutdated     bool      // the time that probes of a target take, or its load, has changed since the last report
	reportedAt        time.Time // time of the last report
	voteLog           voteLog
	damped            dampedFlapping
	doubts            doubts
	joint             jointVotes
	shared            sharedFailures
	limited           limitedAddresses
	pagePaths         map[rota.TargetID]string       // only of the few targets whose page is not the check's own path
	firstSilences     map[rota.TargetID]coarseOffset // only of the targets whose quick page is silent now
	background        backgroundRequests
	pacer             pacer
	routes4, routes6  familyRoutes
	changedOpinions   []*rota.Opinion // with a new status, not yet logged
	warnedNoKeepalive bool
	editedAt          int64 // when targets were last applied
	editsDue          int64 // when they are applied next; never: no edit waits
	resumedAt         int64 // end of the last pause; failures of probes that began earlier do not count
}

func newScheduler(p *Prober, ping *pinger) *scheduler {
	return &scheduler{
		p: p, ping: ping, base: time.Now(),
		removedInFlight: map[rota.TargetID]*entry{}, plans: map[planKey]*checkPlan{}, compiled: map[string]*compiledCheck{}, reasons: reasonInterner{},
		list: &targetList{}, measured: measuredTargets{}, editsDue: never, resumedAt: -1, seq: p.report.Load().Seq,
		doubts: doubts{of: map[rota.TargetID]*doubt{}, contactChanged: true},
		joint:  jointVotes{of: map[rota.TargetID]*jointVote{}},
		shared: sharedFailures{starting: map[portKey]*closedPort{}},

		pagePaths:     map[rota.TargetID]string{},
		firstSilences: map[rota.TargetID]coarseOffset{},
		background:    backgroundRequests{of: map[rota.TargetID]backgroundState{}},
	}
}

func (s *scheduler) now() int64 { return int64(time.Since(s.base)) }

func (s *scheduler) run(ctx context.Context) {
	stored := s.p.readAllowances(s.base)
	s.p.mu.Lock()
	s.p.allowances = stored
	s.p.mu.Unlock()
	s.engine = s.newEngine()
	s.watcher, _ = s.engine.(connWatcher)
	defer s.cleanUp()
	defer s.wg.Wait()
	defer s.engine.close()
	defer s.p.acceptPosts(func(f func(*scheduler)) { s.engine.post(func() { f(s) }) })()
	defer context.AfterFunc(ctx, func() { s.engine.post(func() {}) })()
	for s.applyTargets(); ctx.Err() == nil; {
		until := s.step(ctx)
		s.engine.wait(until)
		woke := s.detectPause(until)
		ended := s.engine.handleEvents()
		worked := s.detectPause(woke) // before the results are used
		s.handleFinished(ended)
		s.handleFinished(s.finished)
		clear(s.finished)
		s.finished = s.finished[:0]
		s.detectPause(worked)
	}
}

// newEngine returns the event loop, or a plainEngine if there is none or in tests.
func (s *scheduler) newEngine() engine {
	if s.p.probe == nil && s.p.network == nil {
		l, err := newEventLoop(s.p, s.ping, s.base)
		if err == nil {
			return l
		}
		if !errors.Is(err, errors.ErrUnsupported) {
			s.p.log.Warn("no event loop: each probe has a goroutine", "err", err)
		}
	}
	return newPlainEngine(s.base)
}

// step applies edits and starts probes that are due, and publishes the report if necessary. It returns when it must be called again at the
// latest.
func (s *scheduler) step(ctx context.Context) int64 {
	now := s.now()
	if now >= s.editsDue {
		s.applyTargets()
		now = s.now()
	}
	s.followContact(ctx, now)
	if now >= s.portsDue() {
		s.reviewPorts(now)
		now = s.now()
	}
	if now >= s.joint.due() {
		s.endOverdueJointVotes(now)
	}
	s.startDue(ctx, now)
	s.startBackgroundRequests(ctx)
	until := now + int64(time.Hour)
	if s.inFlight > 0 {
		until = now + int64(heartbeat)
	}
	if s.inFlight < s.p.concurrency {
		until = min(until, max(s.queue.first(), now))
	}
	if gap := s.nextReportGap(); gap != 0 {
		if since := time.Since(s.reportedAt); since >= gap {
			s.publishReport()
		} else {
			until = min(until, now+int64(gap-since))
		}
	}
	return min(until, s.editsDue, s.portsDue(), s.joint.due())
}

// nextReportGap returns the time between the last report and the next; 0: nothing has changed.
func (s *scheduler) nextReportGap() time.Duration {
	switch targets := time.Duration(s.list.len()); {
	case s.reportOutdated:
		return reportGap + targets*targetGap
	case s.firstOutdated:
		return reportGap + targets*firstTargetGap
	case s.timesOutdated:
		return timesGap
	}
	return 0
}

// startDue starts probes that are due, startBurst at most.
func (s *scheduler) startDue(ctx context.Context, now int64) {
	if s.queue.first() > now || s.inFlight >= s.p.concurrency {
		return
	}
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	for n := 0; n < startBurst && s.inFlight < s.p.concurrency; n++ {
		e, due := s.popDue(now)
		if e == nil {
			return
		}
		s.p.stats.started(e.plan.check.Kind, time.Duration(now-due))
		s.p.lateness.waited(&e.plan.check.Timing, time.Duration(now-due), now)
		s.start(ctx, e)
	}
}

// popDue takes the next target that is due out of the queue. It returns nil if there is none. The caller holds the
// prober's mu.
func (s *scheduler) popDue(now int64) (e *entry, due int64) {
	i, due, ok := s.queue.pop(now)
	if !ok {
		return nil, 0
	}
	return s.list.needEntry(i), due
}

// schedule sets the time of the next probe of e. It marks that probe as early; handleResult corrects this.
func (s *scheduler) schedule(e *entry, at int64) {
	e.early = true
	s.queue.set(int(e.place), at)
}

// start begins the probe of e. The caller holds the prober's mu.
func (s *scheduler) start(ctx context.Context, e *entry) {
	e.inFlight = true
	if state := e.state; state != nil {
		if state.watcher = s.watcher; e.plan.check.Watch && state.onDisconnect == nil {
			state.onDisconnect = func() { s.engine.post(func() { s.confirmDisconnect(e) }) }
		}
	}
	s.launch(ctx, e, job{
		id: e.id(), addr: s.list.addresses.at(int(e.place)), plan: e.plan, state: e.state,
		measures: s.measured[e.id()].rules, page: s.pageJobFor(e),
	})
	if s.probesAtOnce(e) > 1 {
		s.planOverlap(ctx, e)
	}
}

// launch runs a job in the engine or on a goroutine, and sets e.cancel.
func (s *scheduler) launch(ctx context.Context, e *entry, j job) {
	s.inFlight++
	if s.engine.start(e, j) {
		return
	}
	ctx, e.cancel = context.WithCancel(ctx)
	s.wg.Go(func() {
		var t *Trace
		if s.p.probe != nil {
			t = s.p.probe(ctx, j, s.ping)
		} else {
			t = s.p.runJob(ctx, j, s.ping, nil, new(run))
		}
		s.engine.post(func() { s.finished = append(s.finished, finishedProbe{e, t}) })
	})
}

// removeEntry forgets an entry that has no probe in flight.
func (s *scheduler) removeEntry(e *entry) {
	s.clearState(e)
	delete(s.removedInFlight, e.id())
}

// clearState removes what probes of e have left for the next one, and closes the kept connection. No probe may be in
// flight.
func (s *scheduler) clearState(e *entry) {
	if state := e.state; state != nil {
		if state.conn != nil {
			state.conn.closeIfIdle()
		}
		*state = probeState{}
	}
}

// cleanUp runs after all probes have ended. It closes kept connections and leaves the targets for the next Run.
func (s *scheduler) cleanUp() {
	s.p.mu.Lock()
	s.p.stats.clearInFlight()
	s.p.lateness = recentLateness{}
	if len(s.p.edits) == 0 || !s.p.edits[0].all {
		targets := s.list.targets()
		for i := range targets {
			targets[i].Measures = s.measured[targets[i].ID].rules
		}
		s.p.edits = slices.Insert(s.p.edits, 0, pendingEdit{state.TargetEdit{Set: targets}, true})
	}
	s.p.mu.Unlock()
	for _, e := range slices.AppendSeq(slices.Clone(s.list.entries), maps.Values(s.removedInFlight)) {
		if state := e.state; state != nil && state.conn != nil {
			state.conn.close()
		}
	}
}

// bringForwardPaced brings the next probe of e forward, so that it starts within the fast interval that the pacer
// allows.
func (s *scheduler) bringForwardPaced(e *entry, now int64) {
	if at := s.within(e, s.pacer.fastInterval(e.plan.check.Timing), now); at < s.queue.due[e.place] {
		s.schedule(e, at)
	}
}

// handleFinished handles the results of probes and schedules the next ones.
func (s *scheduler) handleFinished(fs []finishedProbe) {
	if len(fs) == 0 {
		return
	}
	now := s.now()
	s.p.mu.Lock()
	for _, f := range fs {
		s.handleResult(f, now)
	}
	s.summarizeForgotten()
	s.p.allowances.sweep(time.Duration(now))
	s.p.mu.Unlock()
	s.logChanges()
}

// summarizeForgotten removes the entries that were only there for their traces. The caller holds the prober's mu.
func (s *scheduler) summarizeForgotten() {
	forgotten := s.p.history.forgotten
	for _, e := range forgotten {
		if i := int(e.place); !e.removed && s.list.entry(i) == e {
			s.list.summarize(i)
		}
	}
	clear(forgotten)
	s.p.history.forgotten = forgotten[:0]
}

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
	s.launch(ctx, more, job{ // the first probe has the probeState
		id: e.id(), addr: s.list.addresses.at(int(e.place)), plan: e.plan, page: s.pageJobFor(e),
	})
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

// queue is a priority queue of targets by due time. A target is a number below the size of the queue: its place in the
// targetList. The queue is a heap in which each node has four children, which are adjacent in memory.
type queue struct {
	due    []int64  // of each target; never: it is not in the queue
	heap   []uint32 // targets
	places []uint32 // of each target in heap, if it is there
}

const never = math.MaxInt64

// changePlaces changes the numbers of the targets. Removed ones must not be in the queue, and new ones are not.
func (q *queue) changePlaces(c placeChange) {
	if c.isEmpty() {
		return
	}
	q.due, q.places = changePlaces(q.due, c, never), changePlaces(q.places, c, 0)
	for i, target := range q.heap {
		q.heap[i] = c.after(target)
	}
	if cap(q.heap) != cap(q.places) {
		q.heap = append(make([]uint32, 0, cap(q.places)), q.heap...)
	}
}

// remove takes a target out of the queue, if it is there.
func (q *queue) remove(target int) {
	if q.due[target] != never {
		q.set(target, math.MinInt64)
		q.pop(math.MinInt64)
	}
}

// set changes the due time of a target. If the target is not in the queue, it is added.
func (q *queue) set(target int, due int64) {
	was := q.due[target]
	q.due[target] = due
	if was == never {
		q.heap = append(q.heap, uint32(target))
		q.moveUp(len(q.heap)-1, uint32(target))
		return
	}
	if at := int(q.places[target]); due < was {
		q.moveUp(at, uint32(target))
	} else {
		q.moveDown(at, uint32(target))
	}
}

// first returns the earliest due time, or never.
func (q *queue) first() int64 {
	if len(q.heap) == 0 {
		return never
	}
	return q.due[q.heap[0]]
}

// pop removes the next target that is due and returns it with its due time. It returns false if none is due.
func (q *queue) pop(now int64) (target int, due int64, ok bool) {
	if len(q.heap) == 0 || q.first() > now {
		return 0, 0, false
	}
	target, due = int(q.heap[0]), q.first()
	q.due[target] = never
	n := len(q.heap) - 1
	last := q.heap[n]
	if q.heap = q.heap[:n]; n > 0 {
		q.moveDown(0, last)
	}
	return target, due, true
}

// moveUp puts a target at i, or above it if it is due before the targets there.
func (q *queue) moveUp(i int, target uint32) {
	due := q.due[target]
	for i > 0 {
		up := (i - 1) / 4
		if q.due[q.heap[up]] <= due {
			break
		}
		q.put(i, q.heap[up])
		i = up
	}
	q.put(i, target)
}

// moveDown puts a target at i, or below it if targets there are due before it.
func (q *queue) moveDown(i int, target uint32) {
	for {
		least, from, due := i, 4*i+1, q.due[target]
		for j := from; j < min(from+4, len(q.heap)); j++ {
			if d := q.due[q.heap[j]]; d < due {
				least, due = j, d
			}
		}
		if least == i {
			break
		}
		q.put(i, q.heap[least])
		i = least
	}
	q.put(i, target)
}

func (q *queue) put(i int, target uint32) { q.heap[i], q.places[target] = target, uint32(i) }
