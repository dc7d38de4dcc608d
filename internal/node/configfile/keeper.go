package configfile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/build"
	"github.com/rota-dns/rota/internal/node/damaged"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/logging"
)

// Node is what a Keeper needs from its node. Read, Append and CatchUp may wait for long, and have goroutines of their
// own. All other methods are called by Keeper.Run alone.
type Node interface {
	// Read reads the file, and builds its configuration.
	Read() Reading
	// Admit puts in force who may use the API and who may report as a healthagent.
	Admit(inUse, next *config.Config) (Access, error)
	// Contradiction is Input.Contradiction.
	Contradiction(st *state.State, inUse, next *config.Config, applies bool) error
	// Facts returns what Next needs to know about the node.
	Facts(*config.Config) Facts
	// Changes returns channels that are closed when the state changes, and when the leader changes.
	Changes() (state, leader <-chan struct{})
	// Append appends an event to the log that the node has now.
	Append(context.Context, state.Event) error
	// CatchUp returns when the state has all events that the cluster had stored before the call.
	CatchUp(context.Context) error

	// Stage prepares the node for the event of next, and Unstage reverses that if the event has failed.
	Stage(inUse, next *config.Config)
	Unstage(inUse *config.Config)
	// Share is told the services in use, so that the next reading can use the same memory.
	Share(state.ServiceList)
	// Show gives the value to the other parts, after each step. built is nil unless the node is to use another
	// configuration.
	Show(now Current, built *build.Built)
}

// Facts describes a node at one moment. The fields are those of Input and Role.
type Facts struct {
	State     *state.State
	Standby   bool
	Alone     bool
	Vantages  []rota.Vantage
	NextOrder func() time.Time
}

// Options configures a Keeper.
type Options struct {
	Node    Node
	Config  *config.Config // with which the node has started
	Stored  *state.State   // as the last process has left it; needed only with a cluster port
	Zones   Zones
	MarksIn *damaged.Files   // the data directory, in which the Marks are stored; nil: the node has no cluster port
	Now     func() time.Time // the clock of events
	Log     *slog.Logger
}

// Keeper owns the configuration file of a node.
type Keeper struct {
	node  Node
	zones Zones
	now   func() time.Time
	log   *slog.Logger

	calls   chan func()   // for Run
	stopped chan struct{} // closed when Run has returned

	// Only Run uses the fields below.
	marks  marksFile
	hasher hasher
	inUse  *version
	edit   *version       // a newer version that waits or is refused; nil: there is none
	logged *config.Config // the configuration in use when an edit was logged last

	current   Current      // the next value to show
	built     *build.Built // for the next Node.Show
	asked     *request     // waits until the running reading has ended
	reading   bool
	appending *version // whose event is on its way, or waits for Node.CatchUp; nil: none
	caughtUp  bool     // see Input
	replies   []func() // to reloads, after the next Node.Show

	term            context.Context // the last term in which this node has led; nil: there was none
	termBegins      bool            // see Role
	termWaits       chan struct{}   // to be closed when the tasks of the term may start; nil: they have
	lacksMarksSince time.Time
}

// version is a File with what the Keeper remembers about it.
type version struct {
	File
	request   *request // that has caused its reading
	built     *build.Built
	partial   error // which of its settings cannot be in force
	outdated  bool
	wasForced bool // a step since its last acceptance had Step.Forced
	step      Step // the last result of Next, without the event
}

// New returns the keeper of the file with which a node has started.
func New(o Options) *Keeper {
	first := File{Config: o.Config, InUse: true}
	if o.Zones.Clustered {
		first.foundAfter = lastEdits(o.Stored, o.Zones.NodeID)
	}
	return &Keeper{
		node:    o.Node,
		zones:   o.Zones,
		now:     o.Now,
		log:     o.Log,
		calls:   make(chan func()),
		stopped: make(chan struct{}),
		marks:   marksFile{log: o.Log, dir: o.MarksIn},
		inUse:   &version{File: first, request: &request{caller: context.Background()}},
		logged:  o.Config,
		current: Current{Config: o.Config},
	}
}

// errStopped is the reply to a reload that has come too late.
var errStopped = errors.New("the node is stopping")

// Run keeps the file until ctx ends. It is called once.
func (k *Keeper) Run(ctx context.Context) error {
	defer close(k.stopped)
	if err := k.begin(); err != nil {
		return err
	}
	for ctx.Err() == nil {
		stateChanged, leaderChanged := k.node.Changes() // before the step, so that no change is missed
		var wake <-chan time.Time
		if at := k.step(ctx); !at.IsZero() {
			wake = time.After(time.Until(at))
		}
		select {
		case <-ctx.Done():
		case call := <-k.calls:
			call()
		case <-leaderChanged:
			k.endPauses()
		case <-stateChanged:
		case <-wake:
		}
	}
	return nil
}

// begin compares the file of the start with what the last process has stored.
func (k *Keeper) begin() error {
	k.marks.load()
	f := &k.inUse.File
	f.Noticed = k.eventTime()
	if err := k.mark(f); err != nil {
		return err
	}
	had := k.marks.marks
	f.readAnew = had.known() && f.Mark.Files == had.Files && f.Mark.Meaning != had.Meaning
	return nil
}

func (k *Keeper) eventTime() time.Time { return k.now().UTC().Round(0) }

func (k *Keeper) mark(f *File) error {
	if !k.zones.Clustered {
		return nil
	}
	return k.hasher.markFile(f, k.marks.marks)
}

// call runs do in the goroutine of Run, and reports whether it did.
func (k *Keeper) call(ctx context.Context, do func()) bool {
	done := make(chan struct{})
	select {
	case k.calls <- func() { do(); close(done) }:
		<-done
		return true
	case <-k.stopped:
	case <-ctx.Done():
	}
	return false
}

// Between runs change while the keeper calls no method of its Node. A replica opens and closes its log in this way, so
// that its publishers always belong to the configuration in use.
func (k *Keeper) Between(change func()) {
	if !k.call(context.Background(), change) {
		change()
	}
}

// BeginTerm tells the keeper that the node leads until term ends. It returns when Current describes the file for this
// term, and reports whether the term still lasts. If the state needs the file first, BeginTerm also waits until the
// file was applied or refused. It never waits for a reading.
func (k *Keeper) BeginTerm(term context.Context) bool {
	judged := make(chan struct{})
	k.call(term, func() {
		k.term = term
		k.termWaits = judged
		k.termBegins = true
		k.endPauses()
	})
	select {
	case <-judged:
		return true
	case <-term.Done():
		return false
	}
}

// endPauses lets waiting events be tried at once, because another leader may store them.
func (k *Keeper) endPauses() {
	k.inUse.notBefore = time.Time{}
	if k.edit != nil {
		k.edit.notBefore = time.Time{}
	}
}

// Judge says what a reload would do with a configuration: whether it would apply the services, or why it would refuse
// them. It changes nothing.
func (k *Keeper) Judge(ctx context.Context, cfg *config.Config) (applies bool, err error) {
	judge := func() {
		f := File{Config: cfg}
		draftHasher := k.hasher // the keeper's own must not hold the services of a draft in memory
		if k.zones.Clustered {
			err = draftHasher.markFile(&f, k.marks.marks)
		}
		if err != nil {
			return
		}
		in := k.input(f)
		applies = in.applies(in.Marks.showEdit(&f))
		err = in.contradiction(applies)
	}
	if !k.call(ctx, judge) {
		return false, errors.Join(errStopped, ctx.Err())
	}
	return applies, err
}

func (k *Keeper) input(f File) Input {
	facts := k.node.Facts(f.Config)
	leads := k.term != nil && k.term.Err() == nil
	if !facts.State.Revision().LacksMarks() {
		k.lacksMarksSince = time.Time{}
	} else if k.lacksMarksSince.IsZero() {
		k.lacksMarksSince = time.Now()
	}
	in := Input{
		File:            f,
		Marks:           k.marks.marks,
		State:           facts.State,
		Role:            Role{Standby: facts.Standby, Alone: facts.Alone, Leads: leads},
		Now:             time.Now(),
		Zones:           k.zones,
		CaughtUp:        k.caughtUp,
		Vantages:        facts.Vantages,
		NextOrder:       facts.NextOrder,
		LacksMarksSince: k.lacksMarksSince,
		Contradiction: func(applies bool) error {
			return k.node.Contradiction(facts.State, k.inUse.Config, f.Config, applies)
		},
	}
	if f.InUse {
		in.Role.TermBegins = leads && k.termBegins
		in.Newer = k.newer()
	}
	return in
}

// newer returns Input.Newer for the version in use.
func (k *Keeper) newer() Newer {
	flaw := k.current.Flaw
	switch {
	case k.edit != nil && k.edit.refusal == nil:
		return NewerWaits
	case k.reading:
		return NewerUnread
	case flaw.Err != nil && flaw.Kind != Partial:
		return NewerRefused
	}
	return NoneNewer
}

// step does what is due, shows the result, and returns when to look again.
func (k *Keeper) step(ctx context.Context) (wake time.Time) {
	if k.edit != nil {
		wake = k.advance(ctx, k.edit)
	}
	if at := k.advance(ctx, k.inUse); wake.IsZero() || (!at.IsZero() && at.Before(wake)) {
		wake = at
	}
	k.show()
	k.startTerm()
	return wake
}

// advance carries out the next step of a version. Only one event is on its way at a time, so that the versions of the
// file reach the log in the order in which they were read.
func (k *Keeper) advance(ctx context.Context, v *version) (wake time.Time) {
	if k.appending != nil && (v.step.Due || !v.InUse) { // the result of the append causes the next step
		return time.Time{}
	}
	began := time.Now()
	in := k.input(v.File)
	if k.appending != nil { // only compare
		in.File.notBefore = began.Add(retryAfter)
	}
	s := Next(in)
	s.File.notBefore = v.notBefore
	judgedAnew := s.File.refusal != nil && (v.refusal == nil || s.File.refusedAt != v.refusedAt)
	v.File = s.File
	v.wasForced = v.wasForced || s.Forced
	k.marks.set(s.Marks)
	switch {
	case judgedAnew:
		v.pause(began)
		k.report(v, Flaw{Contradicts, s.Reason})
	case s.Event != nil:
		k.startAppend(ctx, v, s, in.State)
	case s.CatchUp:
		k.startCatchUp(ctx, v)
	case s.Accept:
		if s.Differs && s.Overtaken {
			v.outdated = true
			k.log.Warn("the configuration file was changed while the node was stopped, but is not applied, because "+
				"another edit has come into force since then", "trouble", differsText)
		} else if s.Differs && !v.InUse {
			k.log.Warn("the configuration file was read again, but not applied, because it was not edited", "trouble", differsText)
		}
		k.accept(v, in.State)
	case errors.Is(s.Reason, errOrderFirst):
		k.report(v, Flaw{NotStored, notStored(s.Reason)})
	}
	s.File = File{}
	s.Event = nil
	v.step = s
	return s.Wake
}

// retryAfter is the shortest pause before a version is judged again, or its event is appended again.
const retryAfter = 2 * time.Second

// pause delays the next attempt. With very many services, attempts take at most a twentieth of the time.
func (v *version) pause(workBegan time.Time) {
	v.notBefore = time.Now().Add(max(retryAfter, 20*time.Since(workBegan)))
}

// accept makes a version the one in use.
func (k *Keeper) accept(v *version, st *state.State) {
	isReload := !v.InUse
	if isReload {
		LogWarnings(k.log, v.Config)
		v.Config = withAccessOf(v.Config, k.inUse.Config) // a later reading may have changed the access again
	}
	k.pack(v, st)
	if v.wasForced && !v.outdated {
		k.current.Forces++
	}
	v.forced = false
	v.wasForced = false
	v.accepted = true
	v.InUse = true
	k.inUse = v
	k.marks.saveAgain()
	if !isReload {
		k.logged = v.Config
		return
	}
	k.built = v.built
	k.built.Config = v.Config
	v.built = nil
	if k.edit == v {
		k.edit = nil
		k.current.Flaw = Flaw{Partial, v.partial}
	}
	k.finish(v.request, Flaw{Partial, v.partial})
}

// pack lets the services of a version use the memory that the state has for the same services, so that a reload costs
// only what it changes. It also drops the warnings: they are in the log, and there may be one for each service.
func (k *Keeper) pack(v *version, st *state.State) {
	packed := *v.Config
	packed.Services = packed.Services.Sharing(st.Catalog().ConfiguredServices())
	packed.Warnings = nil
	v.Config = &packed
	k.node.Share(packed.Services)
	if k.zones.Clustered {
		_, _ = k.hasher.markOf(v.Config) // it lets go of the unpacked services, which it has hashed without an error
	}
}

// report says why a version is not in force.
func (k *Keeper) report(v *version, flaw Flaw) {
	if v == k.inUse {
		if flaw.Err.Error() != v.request.logged {
			k.log.Warn(unstoredText, "err", flaw.Err)
		}
		v.request.logged = flaw.Err.Error()
		return
	}
	if v == k.edit {
		k.current.Flaw = flaw
	}
	k.finish(v.request, flaw)
}

// finish logs the result of a reload, and passes it to those who wait. A result is logged only once, although the
// version may be tried many times.
func (k *Keeper) finish(r *request, flaw Flaw) {
	inUse := k.inUse.Config
	logEdit(r.caller, k.log, r.why, k.logged.ChangedKeys(inUse, logging.MaxKeys)) // the access changes after an error, too
	k.logged = inUse
	result := fmt.Sprint(flaw.Err)
	switch {
	case flaw.Err == nil:
		k.log.Info("configuration in force", "because", r.why, "services", inUse.Services.Len())
	case result == r.logged:
	case flaw.Kind == Partial:
		logProblems(k.log, "the configuration is in force, except for a part of it", flaw.Err, "because", r.why)
	default:
		logProblems(k.log, "reload refused; the configuration in force stays", flaw.Err, "because", r.why)
	}
	r.logged = result
	for _, reply := range r.replies {
		k.replies = append(k.replies, func() { reply(flaw.Err) })
	}
	r.replies = nil
}

// show gives the other parts the new value. Then it sends the replies, so that a caller sees the result of its reload.
func (k *Keeper) show() {
	v, now := k.inUse, &k.current
	now.Config = v.Config
	now.Reading = k.reading
	now.Mark = v.Mark
	now.Outdated = v.outdated
	now.Standing = v.step.Standing
	now.Unproven = v.step.Unproven
	now.differs = v.step.Differs
	now.unstored = nil
	if !v.step.Due {
		now.unstored = v.step.Reason
	}
	now.EditWaitsSince = k.editWaitsSince()
	k.node.Show(*now, k.built)
	k.built = nil
	for _, reply := range k.replies {
		reply()
	}
	k.replies = nil
}

// editWaitsSince returns Current.EditWaitsSince. Of several edits, the one whose event is on its way is the earliest.
func (k *Keeper) editWaitsSince() time.Time {
	for _, v := range []*version{k.appending, k.edit, k.inUse} {
		if v != nil && v.step.Due {
			return v.step.Given
		}
	}
	return time.Time{}
}

// startTerm ends the wait of BeginTerm.
func (k *Keeper) startTerm() {
	if k.termWaits == nil {
		return
	}
	if facts := k.node.Facts(k.inUse.Config); k.inUse.step.Due && TermNeedsFile(facts.State, facts.Alone) {
		return
	}
	close(k.termWaits)
	k.termWaits = nil
	k.termBegins = false
}

// TermNeedsFile reports whether the tasks of a new leader wait until its file was applied or refused. A leader with
// other nodes does not wait for its own edit: it leads with the configuration in force, as any other node would.
func TermNeedsFile(st *state.State, alone bool) bool { return alone || !IsConfigured(st) }
