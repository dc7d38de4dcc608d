package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/status/problem"
	"github.com/rota-dns/rota/internal/util/text"
)

// Receiver is who is told, as configured.
type Receiver struct {
	Name   string
	Type   string // for people
	Kinds  []string
	Match  []string // patterns of services as for `rota drain`; nil: all problems, also those of no service
	Timing Timing
	Sender Sender
}

// View is what a node knows at one time.
type View struct {
	Now       time.Time // by the clock that decisions use
	Cluster   string
	Node      string
	Receivers []Receiver
	Edited    time.Time // when the receivers were configured; they are tried at once after an edit, which may have mended them

	// Match returns the services that match patterns.
	Match func(patterns []string) map[string]bool

	// ReturnOf is as status.View.ReturnOf. It may be nil.
	ReturnOf func(service string) status.Return

	// Briefing is as status.View.Briefing. It may be nil.
	Briefing func(only map[string]bool, told []*status.Finding) status.Briefing

	ExternalURL string // of rota's page; empty: messages do not link to it

	// IncidentOf is as incident.Journal.IDOf. It may be nil without an ExternalURL.
	IncidentOf func(service string, from, until time.Time) string

	All Topic // all problems, which the leader tells
	Own Topic // that this node has no leader

	// Leader has the Problems and the Memory of All, as far as this node knows them. It is nil while the state of this
	// node may be old.
	Leader *Topic

	Unstored *Unstored // nil: they are not kept
	Line     Line      // nil: this node never takes itself for cut off
}

// Topic is a set of problems that are told together. A message is about one topic, and says nothing about the other.
type Topic struct {
	// Keeper says who tells it and keeps its memories, such as a term of the leader; empty: another node. When it changes, they are read again.
	Keeper string
	// Problems returns the problems, the worst first.
	Problems func() []Notice
	// Muted is true if all its problems are: only their ends are told.
	Muted bool
	// Shared is for View.Own, if many nodes tell the same at once, as replicas do that have lost the API server. Pagers then get the same keys from all
	// nodes of the cluster, and one incident for each level.
	Shared bool
	// LastCommand is as status.Commands.Last. It may be nil.
	LastCommand func(kind problem.Kind, about string) time.Time
	// Memory returns what was stored for a receiver.
	Memory func(receiver string) string
	// Store stores what a receiver knows. It may take long, and is tried again after an error.
	// A memory is also stored before an attempt and without one, so only step tells people whether a message has arrived.
	Store func(ctx context.Context, receiver, memory, step string) error
}

// Notifier tells receivers what is wrong. It looks every few seconds, and sends at most one message to a receiver at the same time. If that fails, the next
// try has a new message with what is wrong then. So there is no queue, and a receiver that was away for long gets one message.
type Notifier struct {
	look      func() View
	log       *slog.Logger
	receivers map[string]*receiver // only for Run
	line      lineWatch            // likewise
	inRun     chan func()          // what Run is to do for other goroutines
	status    atomic.Pointer[[]Status]
}

// receiver is the state of one Receiver.
type receiver struct {
	Status
	edited   time.Time // View.Edited of the last look
	all, own *talk     // nil: another node tells the topic
	busy     bool      // something is being sent or stored
	overtake func()    // aborts that, if it hangs
	retry    retry
	cutOff   *cutOff   // nil: the checks of this node can be trusted
	taken    time.Time // Message.At of the last message that it has taken

	former       Memory    // unstored alerts of earlier terms
	kept         string    // as in Unstored.Memory
	handoverWait time.Time // earliest next try
}

// talk is the state of one Topic for one receiver, under one keeper.
type talk struct {
	keeper string
	begun  time.Time
	memory Memory
	stop   context.CancelFunc // ends what is being sent; nil: nothing was
	ended  bool               // somebody else may have begun to tell the receiver

	stored    Memory    // what the next keeper knows
	ahead     bool      // the receiver may have alerts that stored lacks
	unstored  *record   // nil: all is stored
	storeWait time.Time // earliest next try; zero: the last one did not fail

	patienceStored time.Time // see storePatience
	unsent         *Memory   // from before the last attempts, if none of them got a connection

	owed      *Message // the last message, while some of its recipients are deferred
	owedSince time.Time
	owedWait  time.Time

	renewed   time.Time // last try of a message or renewal
	unrenewed bool      // the last renewal failed
}

// record is a memory to store.
type record struct {
	memory Memory
	step   string // as in Topic.Store
}

// end stops a talk, so that its last message does not arrive after the first one of the next keeper.
func (t *talk) end() {
	if t != nil && t.stop != nil {
		t.ended = true
		t.stop()
	}
}

// task sends or stores something. What it returns is run by Run, which alone touches receivers.
type task func(context.Context) (after func())

// within returns the task with a time limit.
func (do task) within(limit time.Duration) task {
	return func(ctx context.Context) func() {
		limited, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return do(limited)
	}
}

// Status is what became of the messages to a receiver.
type Status struct {
	Name     string
	Type     string
	Sent     uint64    // messages
	Failed   uint64    // tries
	Failures int       // in a row
	Since    time.Time // of the first of these
	Error    string    // of the last try; empty: it did not fail

	cutOffSince time.Time // zero: this node is not cut off
}

// New returns a Notifier. look is called every few seconds while it runs.
func New(look func() View, log *slog.Logger) *Notifier {
	return &Notifier{look: look, log: log, receivers: map[string]*receiver{}, inRun: make(chan func())}
}

// Status returns the status of all receivers, sorted by name. It waits for nothing.
func (n *Notifier) Status() []Status {
	if all := n.status.Load(); all != nil {
		return *all
	}
	return nil
}

func (n *Notifier) publishStatus() {
	var out []Status
	for _, r := range n.receivers {
		s := r.Status
		if r.cutOff != nil && !n.mayReachAReceiver(r.cutOff.since) {
			s.cutOffSince = r.cutOff.since
		}
		out = append(out, s)
	}
	slices.SortFunc(out, func(a, b Status) int { return cmp.Compare(a.Name, b.Name) })
	n.status.Store(&out)
}

// Run tells the receivers until ctx ends.
func (n *Notifier) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	begin := func(r *receiver, t *talk, do task) {
		within, stop := context.WithCancel(ctx)
		if r.busy = true; t != nil {
			t.stop = stop
		}
		begun := time.Now()
		r.overtake = func() {
			if time.Since(begun) > storeTimeout { // a quick task ends sooner by itself
				stop()
			}
		}
		tasks.Go(func() {
			defer stop()
			after := do(within)
			select {
			case n.inRun <- func() { r.busy = false; after() }:
			case <-ctx.Done():
			}
		})
	}
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		n.step(begin)
		n.publishStatus()
		select {
		case <-ctx.Done():
			return nil
		case do := <-n.inRun:
			do()
		case <-tick.C:
		}
	}
}

// step looks once, and begins to send what is due.
func (n *Notifier) step(begin func(*receiver, *talk, task)) {
	v := n.look()
	for name := range n.receivers {
		if !slices.ContainsFunc(v.Receivers, func(r Receiver) bool { return r.Name == name }) {
			delete(n.receivers, name)
		}
	}
	for _, to := range v.Receivers {
		r := n.receivers[to.Name]
		if r == nil {
			r = &receiver{Status: Status{Name: to.Name}}
			if v.Unstored != nil {
				r.kept = v.Unstored.Memory(to.Name)
				r.former = n.decode(to.Name, r.kept)
			}
			n.receivers[to.Name] = r
		}
		r.Type = to.Type
		if !r.edited.Equal(v.Edited) {
			r.edited, r.retry = v.Edited, retry{}
		}
		if r.all != nil && v.All.Keeper == "" { // the next leader tries, so no success would end the failures here
			r.Failures, r.Since, r.Error = 0, time.Time{}, ""
		}
		if r.all != nil && r.all.keeper != v.All.Keeper {
			r.former = r.former.with(r.all.unstoredAlerts())
		}
		r.all, r.own = n.resume(r.all, &v.All, to.Name, v.Now), n.resume(r.own, &v.Own, to.Name, v.Now)
		r.followCutOff(&v, &n.line)
		if do := n.nextOfAll(&v, to, r); do != nil {
			begin(r, r.all, do)
		}
		if do := n.next(&v, &v.Own, to, r, r.own); do != nil {
			begin(r, r.own, do)
		}
		if do := n.handOver(&v, r); do != nil {
			begin(r, nil, do)
		}
	}
}

// resume returns the talk under the present keeper of a topic.
func (n *Notifier) resume(t *talk, topic *Topic, receiver string, now time.Time) *talk {
	if t != nil && t.keeper == topic.Keeper {
		return t
	}
	t.end()
	if topic.Keeper == "" {
		return nil
	}
	m := n.decode(receiver, topic.Memory(receiver))
	return &talk{keeper: topic.Keeper, begun: now, memory: m.Resume(now), stored: m}
}

// look updates the memory of a talk, and returns the problems of its topic.
func (t *talk) look(v *View, topic *Topic, to Receiver, r *receiver) []Notice {
	if r.cutOff != nil {
		t.memory = t.memory.blindSince(r.cutOff.since, v.Now)
		return nil
	}
	if !t.memory.anyOpen() { // an alert must be ended with the keys that it was sent with
		t.memory.Shared = topic.Shared
	}
	var found []Notice
	if !topic.Muted || t.memory.anyOpen() {
		found = to.notices(v, topic)
		if t.memory.Shared {
			shareIDs(found)
		}
	}
	if t == r.all && r.own != nil && v.Now.Sub(t.begun) < settling {
		r.own.memory.muteToldAlone(found)
	}
	if topic.Muted {
		t.memory = t.memory.withoutEpisodes()
	}
	t.memory = t.memory.Look(v.Now, found, to.Timing)
	if topic.LastCommand != nil {
		t.memory = t.memory.NoteCommands(topic.LastCommand)
	}
	return found
}

// next looks at a topic, and returns what is to be done for a receiver now, or nil.
func (n *Notifier) next(v *View, topic *Topic, to Receiver, r *receiver, t *talk) task {
	if t == nil {
		return nil
	}
	found := t.look(v, topic, to, r)
	// A contact should be confirmed by the time of the message. But a receiver can fail for days, and each of its attempts
	// looks at the line anyway.
	if t.memory.anyUntold() && r.Failures == 0 {
		n.line.follow(v)
	}
	overtakes := r.retry.yieldsTo(t.memory.whatIsDue(v.Now, to.Timing))
	if r.busy {
		if overtakes {
			r.overtake()
		}
		return nil
	}
	now := time.Now()
	t.storePatience(now)
	if t.unstored != nil && !now.Before(t.storeWait) {
		return n.store(v, topic, r, t, nil)
	}
	if now.Before(r.retry.notBefore) && !overtakes {
		return nil
	}
	if news := t.memory.Next(v.Now, found, to.Timing); news != nil {
		return n.tell(v, topic, to, r, t, news, found)
	}
	if t.owed != nil && !now.Before(t.owedWait) && !t.memory.anyUntold() {
		return n.send(v, to, r, t, *t.owed, due{reason: reasonRetry}, func(error) {})
	}
	if s, ok := to.Sender.(renewer); ok && now.Sub(t.renewed) >= s.renewEvery() {
		m := t.memory.renewal(v.Now, found)
		m.Cluster, m.Node, m.own, m.shared, t.renewed = v.Cluster, v.Node, topic == &v.Own, t.memory.Shared, now
		if len(m.Open) > 0 && r.cutOff == nil {
			m.brief(v, &to)
		}
		m.addPages(v)
		return n.renew(to, r, t, m)
	}
	return nil
}

// tell returns the task that stores and sends some news.
func (n *Notifier) tell(v *View, topic *Topic, to Receiver, r *receiver, t *talk, news *News, found []Notice) task {
	news.noteReturns(v.ReturnOf)
	news.othersClear = t == r.own && len(news.Open) == 0 && n.leaderHasNothingToTell(v, to, r)
	m := compose(v.Now.UTC().Round(0), news, found, topic == &v.Own)
	m.Cluster, m.Node, m.shared = v.Cluster, v.Node, t.memory.Shared
	if r.cutOff == nil { // otherwise this node does not know what clients get
		m.brief(v, &to)
	}
	m.addPages(v)
	m.addRunbooks(to.services(v))
	t.renewed = time.Now()
	r.retry.begin(news.due, t.renewed)
	t.unsent = cmp.Or(t.unsent, new(t.memory))
	before, changed := t.memory.Before(news)
	t.memory, t.owed = before, nil // the new message has all that is open, but not the ends that an older one owes
	n.line.follow(v)
	mayBeCutOff := r.cutOff == nil && n.line.silence.lasts() && !n.line.refutesCutOff(v, news.since())
	send := n.send(v, to, r, t, m, news.due, func(err error) {
		_, isUnreachable := errors.AsType[*UnreachableError](err)
		switch {
		case !isUnreachable:
			t.unsent = nil
			r.cutOff.noteAnswer(v.Now.Add(time.Since(t.renewed)))
		case mayBeCutOff:
			r.beginCutOff(t, news)
		}
		if err == nil {
			t.memory, r.taken = t.memory.After(v.Now, news), m.At
		}
	})
	if mayBeCutOff && r.Failures == 0 {
		send = send.within(passingFor) // a connection that waits for the line would deliver the doubtful news after all
	}
	if changed {
		if t.unstored = (&record{before, "about to send “" + m.Title + "”"}); t.storeWait.IsZero() {
			return n.store(v, topic, r, t, send)
		}
	}
	return send
}

// leaderHasNothingToTell reports whether the last end of a node's own problems is also an all-clear. Receivers resolve
// every problem on an all-clear, so the leader must have none open, and none may be waiting for its message.
func (n *Notifier) leaderHasNothingToTell(v *View, to Receiver, r *receiver) bool {
	if v.Leader == nil {
		return false
	}
	hasUnstored := r.former.anyOpen() || r.all != nil && r.all.memory.anyOpen()
	if hasUnstored || n.decode(to.Name, v.Leader.Memory(to.Name)).anyOpen() {
		return false
	}
	return !slices.ContainsFunc(to.notices(v, v.Leader), func(p Notice) bool { return !p.Muted })
}

// services returns the services that the receiver is limited to, or nil if it has no limit.
func (to *Receiver) services(v *View) map[string]bool {
	if to.Match == nil {
		return nil
	}
	return v.Match(to.Match)
}

// notices returns the problems of a topic. Those that the receiver does not want to know are muted.
func (to *Receiver) notices(v *View, topic *Topic) []Notice {
	services := to.services(v)
	hearsFailoverOf := func(service string) bool {
		return slices.Contains(to.Kinds, problem.OnFailover) && (services == nil || services[service])
	}
	out := slices.Clone(topic.Problems())
	for i := range out {
		p := &out[i]
		matches := services == nil || slices.ContainsFunc(p.Named(), func(s string) bool { return services[s] })
		wanted := p.IsAmong(to.Kinds)
		if lost := p.AsLostProtection(hearsFailoverOf); !wanted && lost != nil && slices.Contains(to.Kinds, string(problem.KindUnready)) {
			p.Finding, wanted = lost, true
		}
		p.Muted = p.Muted || topic.Muted || p.Kind != problem.KindWarmup && !wanted || !matches || p.isAboutReceiver(to.Name)
	}
	return out
}

// send sends a message. done gets its error, or nil if some recipient has taken it.
func (n *Notifier) send(v *View, to Receiver, r *receiver, t *talk, m Message, news due, done func(error)) task {
	begun := time.Now()
	return func(ctx context.Context) func() {
		within, cancel := context.WithTimeout(ctx, sendTimeout)
		defer cancel()
		within, reached := watchConnection(within)
		warning, err := to.Sender.Send(within, m)
		return func() {
			n.line.noteReceiver(v, begun, reached.Load())
			if t.ended && err != nil {
				return
			}
			now := time.Now()
			r.count(err, now)
			var pause time.Duration
			rest, partly := errors.AsType[*deferred](err)
			if partly {
				m.only = rest.recipients
			}
			switch {
			case err == nil:
				if warning != "" {
					n.log.Warn("a receiver was notified, but not completely", "receiver", to.Name, "err", warning)
				}
				n.log.Info("notified", "receiver", to.Name, "message", m.Title, "why", string(news.reason))
				t.owed, r.retry = nil, retry{}
				done(nil)
				t.unstored = &record{t.memory, "delivered “" + m.Title + "”"}
				return
			case m.only != nil: // the others do not wait for these. Nothing is stored, so that the next keeper tells everybody again
				if t.owed == nil {
					t.owedSince = now
				}
				pause = pauseAfter(err, now.Sub(t.owedSince))
				t.owed, t.owedWait, r.retry = &m, now.Add(pause), retry{}
				done(nil)
			default:
				done(err)
				pause = r.retry.fail(err, now)
			}
			n.log.Warn("a receiver could not be notified", "receiver", to.Name, "again_in", pause.Round(time.Second), "err", err)
		}
	}
}

// store stores a memory for the next keeper. If that succeeds, it goes on with then, which may be nil.
func (n *Notifier) store(v *View, topic *Topic, r *receiver, t *talk, then task) task {
	what, store, name := *t.unstored, topic.Store, r.Name
	memory := string(encode(what.memory))
	return func(ctx context.Context) func() {
		within, cancel := context.WithTimeout(ctx, storeTimeout)
		defer cancel()
		if err := store(within, name, memory, what.step); err != nil {
			return func() {
				// Most likely this node is about to lose its term. The next leader would not know of an end, and keep silent if the problem returns.
				if t.storeWait.IsZero() {
					t.memory.noEnds = v.Now.Add(settling)
				}
				t.storeWait, t.ahead = time.Now().Add(minRetry), true
				n.log.Debug("the record of sent notifications could not be stored", "receiver", name, "err", err)
			}
		}
		after := func() {}
		if then != nil {
			after = then(ctx)
		}
		return func() {
			t.stored, t.ahead, t.unstored, t.storeWait = what.memory, false, nil, time.Time{}
			after()
		}
	}
}

// count counts a try.
func (r *receiver) count(err error, now time.Time) {
	if err == nil {
		r.Sent++
		r.Failures, r.Since, r.Error = 0, time.Time{}, ""
		return
	}
	if r.Failures == 0 {
		r.Since = now
	}
	r.Failed++
	r.Failures++
	r.Error = err.Error()
}

// Troubles says which receivers cannot be told. A single failure is none.
func (n *Notifier) Troubles() []rota.Trouble {
	var out []rota.Trouble
	for _, r := range n.Status() {
		if r.Failures > 1 {
			out = append(out, rota.Trouble{
				Kind: rota.TroubleReceiver, Subject: r.Name,
				Cause: fmt.Sprintf("receiver %q of notifications has not been notified since %s: %s", r.Name, r.Since.UTC().Format("15:04 UTC"), r.Error),
			})
		}
	}
	return out
}

// isAboutReceiver reports whether the problem is that a receiver cannot be told. When it can, that is over, so it is told nothing about it.
func (p *Notice) isAboutReceiver(name string) bool {
	return p.TroubleKind == rota.TroubleReceiver && p.TroubleSubject == name
}

// TestResult is what came of a test message.
type TestResult struct {
	Name    string
	Type    string
	Took    time.Duration
	Error   string // empty: the receiver has it
	Warning string
}

// Test sends a test message to one receiver, or to all if name is empty. It does not change what they were told.
func (n *Notifier) Test(ctx context.Context, name, by string) []TestResult {
	v := n.look()
	var receivers []Receiver
	for _, r := range v.Receivers {
		if name == "" || r.Name == name {
			receivers = append(receivers, r)
		}
	}
	out := make([]TestResult, len(receivers))
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	m := testMessage(v.Now.UTC().Round(0), text.CleanReason("%s", by))
	m.Cluster, m.Node = v.Cluster, v.Node
	m.addPages(&v)
	var all sync.WaitGroup
	for i, r := range receivers {
		all.Go(func() {
			begun := time.Now()
			warning, err := r.Sender.Send(ctx, m)
			out[i] = TestResult{Name: r.Name, Type: r.Type, Took: time.Since(begun), Warning: warning}
			if _, partly := errors.AsType[*deferred](err); partly {
				out[i].Warning = err.Error()
			} else if err != nil {
				out[i].Error = err.Error()
			}
		})
	}
	all.Wait()
	return out
}
