package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rota-dns/rota/internal/cluster"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/damaged"
	"github.com/rota-dns/rota/internal/node/lifecycle"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/leader"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/files"
)

// localEvery is how often a node looks whether it can commit, and asks a leader while it has a copy.
const localEvery = time.Second

const maxLocalRecords = 100

// localDecider drives leader.Local: it decides for the name server of this node while nothing can be committed. It waits for no disk and no other node;
// localFile and localSync do that.
type localDecider struct {
	log          *slog.Logger
	events       eventLog
	clock        *clock.Clock
	stalledSince func() time.Time
	replica      *state.Node // as in leader.LocalInput
	started      time.Time

	current   atomic.Pointer[localCopy]        // nil: there is none
	records   atomic.Pointer[[]explain.Record] // see Records
	lastStall atomic.Pointer[time.Time]        // see stalledUntil
	resuming  atomic.Bool                      // the decisions of the last process wait for the first state
	changed   lifecycle.Signal                 // fired when current was replaced

	mu           sync.Mutex // guards the fields below
	local        leader.Local
	resumedIn    string // the cluster in which the last process has decided
	stalled      bool
	report       *rota.Report
	confirmation confirmation
}

// localCopy is a result of leader.Local.State.
type localCopy struct {
	state *state.State
	since time.Time
	acts  bool // the vote of this node is enough for a verdict, or an order has changed an answer
}

func newLocalCopy(st *state.State, since time.Time) *localCopy {
	spec := st.SpecWithoutServices()
	need, _ := spec.Quorum.Needed(spec.Quorum.VotesOf(spec.Vantages))
	return &localCopy{st, since, spec.Quorum.Dynamic || need == 1 || len(st.LocalServices()) > 0}
}

func (c *localCopy) decidesAlone() bool { return c != nil && c.state.DecidesAlone() }

// aloneSince returns since when this node decides alone, or zero. A copy does not count while a written quorum keeps it from changing.
func (l *localDecider) aloneSince() time.Time {
	c := l.current.Load()
	if !c.decidesAlone() || !c.acts {
		return time.Time{}
	}
	return c.since
}

// stalledUntil returns when this node was last unable to commit, or zero.
func (l *localDecider) stalledUntil() time.Time {
	if at := l.lastStall.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// Records is api.Options.LocalRecords.
func (l *localDecider) Records() []explain.Record {
	if all := l.records.Load(); all != nil {
		return *all
	}
	return nil
}

// run decides until ctx ends. reported returns a channel that is closed when the report, the state or the leader may have changed.
func (l *localDecider) run(ctx context.Context, report func() *rota.Report, reported func() <-chan struct{}) error {
	for ctx.Err() == nil {
		input := reported()
		r := report()
		r.At = l.clock.Now()
		wait := clock.Aligned(localEvery)
		if wake := l.decide(func() { l.report = r }); !wake.IsZero() {
			wait = min(wait, wake.Sub(l.clock.Now()))
		}
		if l.current.Load() == nil {
			input = l.events.LeaderChanged()
		}
		select {
		case <-ctx.Done():
		case <-input:
		case <-time.After(wait):
		}
	}
	return nil
}

// decide calls change, which may be nil, with mu held. Then it brings the copy up to date. The result is that of leader.Local.Next.
func (l *localDecider) decide(change func()) (wake time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if change != nil {
		change()
	}
	if !lifecycle.CaughtUp(l.events) { // it has old events, and answers no queries
		return time.Time{}
	}
	if l.resuming.Load() && l.resumedIn != l.events.Cluster() {
		l.local = leader.Local{}
	}
	defer l.resuming.Store(false)
	since := l.stalledSince()
	in := leader.LocalInput{Committed: l.events.State(), Report: l.report, Replica: l.replica, Started: l.started, Now: l.clock.Now(), EventTime: l.events.Now()}
	if l.stalled = !since.IsZero(); l.stalled {
		in.StalledSince, l.confirmation = in.Now.Add(-time.Since(since)), confirmation{}
		l.lastStall.Store(new(in.EventTime))
	} else {
		in.Confirmed = l.confirmation.covers(l.local.Differing(), in.Committed)
	}
	wake = l.local.Next(in)
	l.use(l.local.State(), in)
	return wake
}

// hold keeps failovers of this node for the next leader.
func (l *localDecider) hold(failovers []state.Failover) {
	l.decide(func() { l.local.Hold(l.report.Vantage, failovers) })
}

// use replaces the copy by next, which may be nil. The caller holds mu.
func (l *localDecider) use(next *state.State, in leader.LocalInput) {
	was, wasAlone, since := l.current.Load(), !l.aloneSince().IsZero(), in.EventTime
	if was.decidesAlone() {
		since = was.since
	}
	switch {
	case was == nil && next == nil, was != nil && was.state == next:
		return
	case was == nil:
		l.current.Store(newLocalCopy(next, since))
		l.note(in.Committed, next, in)
	case next == nil:
		l.current.Store(nil)
		l.note(was.state, in.Committed, in)
	default:
		l.current.Store(newLocalCopy(next, since))
		l.note(was.state, next, in)
	}
	switch alone := !l.aloneSince().IsZero(); {
	case alone && !wasAlone:
		l.log.Warn("nothing can be committed, so this node decides alone")
	case wasAlone && !alone:
		l.log.Info("this node no longer decides alone")
	}
	l.changed.Fire()
}

// note logs and remembers the changes of answers that no event has. The caller holds mu.
func (l *localDecider) note(before, after *state.State, in leader.LocalInput) {
	if !before.DecidesAlone() && !after.DecidesAlone() {
		return
	}
	r := explain.Record{Event: state.Event{Kind: eventtext.EventLocal, ID: cluster.NewID(), Actor: l.report.Vantage, Index: after.Index(), At: in.EventTime.UTC().Round(0)}}
	for _, t := range explain.Transitions(before, after) {
		if before.DecidedLocally(t.Service) || after.DecidedLocally(t.Service) {
			r.Transitions = append(r.Transitions, t)
		}
	}
	if r.Transitions == nil {
		return
	}
	logAnswersOf(context.Background(), l.log.With("decided_alone", after.DecidesAlone()), r, after, nil)
	if r.Event.Reason = "decided by " + l.report.Vantage + " alone"; !after.DecidesAlone() {
		r.Event.Reason = "the leader decides again"
	}
	kept := l.Records()
	l.records.Store(new(append(slices.Clone(kept[max(0, len(kept)-maxLocalRecords+1):]), r.Shortened())))
}

// decisions returns what this node has decided alone, and whether it still cannot commit.
func (l *localDecider) decisions() (_ leader.LocalDecisions, stalled bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.local.Decisions(), l.stalled
}

// mayDecideAlone reports whether this node has a DNS for what it would decide without a leader.
func (n *Node) mayDecideAlone() bool {
	own := n.own.Load()
	return n.dns != nil || own != nil && own.pairing.applies()
}

// hasLocalDecider reports whether mayDecideAlone can become true without a restart.
func hasLocalDecider(cfg *config.Config) bool {
	return cfg.DNS != nil || cfg.Cluster.Election == config.Raft
}

// aloneFor returns status.ClusterHealth.AloneFor.
func (n *Node) aloneFor() (out []string) {
	if own := n.own.Load(); own == nil || !own.pairing.applies() {
		return nil
	}
	for _, p := range n.current.Load().publishers {
		if p.WritesAlone() {
			out = append(out, p.Name())
		}
	}
	if n.dns != nil {
		out = append(out, rota.Embedded)
	}
	return out
}

// localFileName has what a node has decided alone, until a leader has caught up with that.
const localFileName = "local.json"

// localCopyName has the same content, and takes the place of a damaged localFileName. Otherwise one bad block would send
// clients back to a drained server. The node must not simply keep its last answers instead: it could not fail over
// until a person came.
const localCopyName = "local.json.copy"

// localFileRoom is reserved in the file at all times, because a full disk is one reason to decide alone.
const localFileRoom = 64 << 10

type storedDecisions struct {
	Cluster string `json:"cluster"`
	leader.LocalDecisions
}

// localFile keeps the decisions of a localDecider for the next process.
type localFile struct {
	log     *slog.Logger
	files   *damaged.Files
	decider *localDecider

	unstored atomic.Pointer[[]rota.Verdict] // see setUnstored

	turn   chan struct{}          // has a token during a write
	stored *leader.LocalDecisions // guarded by turn; nil: there is no usable file
	copied *leader.LocalDecisions // the same for the copy
}

// resume gives the decider the decisions of the last process. Call it before the first answer.
func (f *localFile) resume() {
	d, err := damaged.Read[storedDecisions](f.files, localFileName, checkDecisions)
	if errors.Is(err, damaged.ErrLost) {
		d, err = f.readCopy()
	}
	switch {
	case err != nil: // there is no file, or f.files reports it
	case len(d.Verdicts)+len(d.Orders) == 0:
		f.stored = &d.LocalDecisions
	default:
		f.stored = new(d.LocalDecisions)
		d.Orders = slices.Clone(d.Orders)
		f.decider.resuming.Store(true)
		f.decider.decide(func() { f.decider.local, f.decider.resumedIn = leader.ResumeLocal(d.LocalDecisions), d.Cluster })
	}
}

// readCopy puts the copy in the place of a damaged file, and reads it. To rename it needs no space on the disk.
func (f *localFile) readCopy() (d storedDecisions, err error) {
	spare := f.files.Path(localCopyName)
	if f.files.MayWrite(localFileName) == nil && os.Rename(spare, f.files.Path(localFileName)) == nil {
		d, err = damaged.Read[storedDecisions](f.files, localFileName, checkDecisions)
	} else {
		err = lifecycle.ReadJSON(spare, &d)
	}
	if err == nil {
		f.log.Warn("what this node had decided alone was read from its copy", "file", spare, "commands", len(d.Orders))
	}
	return d, err
}

// checkDecisions returns an error if a file has keys or commands that only a newer version knows.
func checkDecisions(text []byte) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	var d storedDecisions
	if err := decoder.Decode(&d); err != nil {
		return fmt.Errorf("a newer version may have written it: %w", err)
	}
	for _, order := range d.Orders {
		if !order.Kind.Known() {
			return fmt.Errorf("a newer version may have written it: unknown command %q", order.Kind)
		}
	}
	return nil
}

// setUnstored adds verdicts that the holder of a Lease has only in its own log, which the next process does not read.
func (f *localFile) setUnstored(verdicts []rota.Verdict) {
	if was := f.unstored.Swap(&verdicts); was == nil || !reflect.DeepEqual(*was, verdicts) {
		f.decider.changed.Fire()
	}
}

// run stores each change until ctx ends. A stop does not wait for a disk that hangs.
func (f *localFile) run(ctx context.Context) error {
	return lifecycle.RunDetached(ctx, func() {
		for last, failed := false, false; !last; {
			changed := f.decider.changed.Wait()
			last = ctx.Err() != nil
			f.turn <- struct{}{}
			err := f.write()
			if err != nil && !failed {
				f.log.Warn("what this node decides alone cannot be stored, so a restart would lose it", "err", err)
			}
			wait := time.Hour
			if failed = err != nil; failed {
				wait = storeAgainAfter
			}
			_ = clock.Pause(ctx, wait, changed) // the end of ctx leads to the last write
		}
	})
}

// store writes the present decisions for somebody who waits.
func (f *localFile) store() error {
	timeout, done := time.After(applyTimeout), make(chan error, 1)
	for turn := f.turn; ; turn = nil {
		select {
		case turn <- struct{}{}:
			go func() { done <- f.write() }()
		case err := <-done:
			return err
		case <-timeout:
			return errors.New("the disk does not answer")
		}
	}
}

// write ends the turn that its caller has taken.
func (f *localFile) write() error {
	defer func() { <-f.turn }()
	d, _ := f.decider.decisions()
	if more := f.unstored.Load(); more != nil {
		d.Verdicts = slices.Concat(*more, d.Verdicts)
	}
	if err := f.files.MayWrite(localFileName); err != nil {
		return err
	}
	if err := f.writeIfChanged(localFileName, d, &f.stored); err != nil {
		return err
	}
	if f.writeIfChanged(localCopyName, d, &f.copied) != nil {
		f.copied = nil
		_ = os.Remove(f.files.Path(localCopyName)) // an old copy could bring back a command that has been taken back
	}
	return nil
}

// writeIfChanged writes one of the two files, unless has says that it contains the decisions.
func (f *localFile) writeIfChanged(name string, d leader.LocalDecisions, has **leader.LocalDecisions) error {
	if *has != nil && reflect.DeepEqual(d, **has) {
		return nil
	}
	text, err := json.Marshal(storedDecisions{f.decider.events.Cluster(), d})
	if err != nil {
		return err
	}
	if err = files.WritePadded(f.files.Path(name), text, localFileRoom); err == nil {
		*has = &d
	}
	return err
}
