package configfile

import (
	"errors"
	"reflect"
	"time"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Standing says where a file stands against the state. The package comment explains the values.
type Standing int

// The standings of a file.
const (
	Waiting Standing = iota
	InForce
	Refused
	Older
)

// Newer says whether the node knows of a newer version of the file than the version in use.
type Newer int

// The values of Newer.
const (
	NoneNewer    Newer = iota
	NewerUnread        // a reading has begun, and may hang
	NewerWaits         // its event is not stored yet
	NewerRefused       // it has errors, needs a restart, or contradicts the state
)

// File is one valid version of the configuration file.
type File struct {
	Config  *config.Config
	Mark    Mark      // zero on a node without a cluster port
	Noticed time.Time // when the node noticed this version, by the clock of events
	InUse   bool      // the node runs with Config: it has started with this version, or has accepted it
	Applied bool      // the node has put this version in force in its present log; a restore may have followed

	earlierMeaning string    // see Marks.hasEarlierMeaning
	forced         bool      // a person has ordered that this version counts as an edit
	foundAfter     string    // lastEdits when the node stopped; empty: the version was not found at a start
	accepted       bool      // see Step.Accept
	wasStandby     bool      // see mayBeOutdated
	behindOrder    bool      // see waitForOrder
	readAnew       bool      // see newReadingEvent
	sendWhole      bool      // the state has refused an event with only the differences
	refusal        error     // why the state with the index refusedAt does not take the file
	refusedAt      uint64    // see refusal
	unsendable     *revision // the log takes no event of the file while this revision lasts; nil: it may
	notBefore      time.Time // the end of the pause after a refusal or an event
	comparison     comparison
	marksTried     revision // for which the file had no marks to add
}

// revision identifies the configuration in force together with the format of events.
type revision struct {
	index  uint64
	format int
}

func revisionOf(st *state.State) revision { return revision{st.Revision().Index(), st.Format()} }

// Role says what the node is at present.
type Role struct {
	Standby    bool // the node has no log, because another replica holds the Lease
	Alone      bool // its log never had other members
	Leads      bool
	TermBegins bool // it has just begun to lead, and has not applied its file in this term
}

// Input is everything that Next needs to know.
type Input struct {
	File     File
	Marks    Marks
	State    *state.State
	Role     Role
	Now      time.Time
	Zones    Zones
	Vantages []rota.Vantage // who would vote with this file
	Newer    Newer
	CaughtUp bool // State has all events that the cluster stored before this node started

	// NextOrder returns when the first command was given that this node still has to send to a leader, or zero.
	NextOrder func() time.Time
	// LacksMarksSince is when the node first saw that the state lacks the marks of written keys.
	LacksMarksSince time.Time
	// Contradiction returns why a reload must refuse the file, apart from its zones. applies says whether the services
	// of the file would be put in force. It is called only for a file that is not in use, because a start cannot fall
	// back on another file.
	Contradiction func(applies bool) error
}

// Step is what a node does next with a version of its file.
type Step struct {
	File     File // for the next call
	Marks    Marks
	Standing Standing
	Reason   error // why the file is refused, or what it waits for; may be nil
	Unproven bool  // the state has the same, but the node may have missed an edit of what the state does not store
	Differs  bool  // the state of a cluster has other services or settings than the file

	// Due says that the services of the file are to be put in force, and are not yet.
	Due bool
	// Given is when the edit that is due was noticed. It is zero if the file is due without an edit.
	Given time.Time
	// Event is the event to append, or nil. If Due is set, its success puts the file in force.
	Event *state.Event
	// CatchUp says that the event has to wait for Input.CaughtUp.
	CatchUp bool
	// Forced says that the file counts as an edit because a person has ordered that.
	Forced bool
	// Overtaken says that the file was changed while the node was stopped, but that another edit came first.
	Overtaken bool
	// Accept says that nothing is left to append for this version, so the node uses it from now on.
	Accept bool
	// Wake is when Next has to be called again even if nothing changes; zero: never.
	Wake time.Time
}

// The reasons for which a file waits.
var (
	errStillReading = errors.New("a reload still waits for the file system")
	errOrderFirst   = errors.New("an earlier command on this node still waits for a leader, and must be stored first")
)

// lookAtOrdersEvery is how often an edit checks whether the earlier commands were sent.
const lookAtOrdersEvery = 500 * time.Millisecond

// Next compares a version of the file with the state, by the tables of the package comment. It has no clock, lock or
// disk. If nothing has changed, its time does not depend on the number of services.
func Next(in Input) Step {
	s := Step{File: in.File, Marks: in.Marks}
	f := &s.File
	if in.Role.Standby {
		f.Applied = false // the next term has another log
		f.wasStandby = true
	}
	s.Forced = f.forced || in.Marks.waitsWith(f) && in.Marks.Waiting.Forced
	edited := s.Forced || in.Marks.showEdit(f)
	if edited && in.isOvertaken() && s.wouldUndo(in) {
		s.Overtaken = true
		edited = false
	}
	applies := in.applies(edited)
	if f.InUse && !applies {
		f.refusal = nil
	}
	if s.staysRefused(in) {
		return s
	}
	if applies {
		s.apply(in, edited)
		return s
	}
	// A standby would apply the file in its next term.
	if !f.InUse && s.refuse(in, in.contradiction(in.Role.Standby)) {
		return s
	}
	s.Accept = !f.accepted
	if in.Newer != NewerWaits { // otherwise the marks have the time of the waiting edit
		s.Marks = Marks{Mark: f.Mark}
	}
	if in.Role.Standby {
		return s
	}
	s.compare(in)
	if s.Differs {
		s.Marks.Variables = "" // Otherwise a new token would put all of an older file in force.
	}
	if f.InUse {
		s.Event = s.upkeepEvent(in)
	}
	return s
}

// isOvertaken reports whether the node has found the edit at its start, and another edit has come into force since the
// node stopped. Nothing tells when the file was written, so the other edit may be the later one.
func (in Input) isOvertaken() bool {
	if in.Role.Alone || in.Newer == NewerWaits {
		return false
	}
	after := in.Marks.whileWaiting(&in.File).Waiting.After
	return after != "" && after != lastEdits(in.State, in.Zones.NodeID)
}

// wouldUndo reports whether the file differs from what is in force in more than the zones of this node. A node that got
// the same edit as the others while it was stopped has to apply it, because each node adds a new zone for itself.
func (s *Step) wouldUndo(in Input) bool {
	f := &s.File
	f.comparison = f.comparison.update(in.State, f.Config)
	return !f.comparison.same || !reflect.DeepEqual(in.Vantages, f.comparison.with.Vantages)
}

// applies reports whether the node has to put the services and zones of the file in force.
func (in Input) applies(edited bool) bool {
	f, role := &in.File, in.Role
	switch {
	case role.Standby:
		return false
	case edited:
		return true
	case !role.Alone:
		return role.TermBegins && !IsConfigured(in.State)
	case f.Applied:
		return false
	case !f.InUse:
		return true
	}
	return role.Leads && !in.mayBeOutdated()
}

// mayBeOutdated reports whether a replica that gets the Lease may have missed an edit. For example, the last holder has
// applied a second version of the file, while this replica cannot read its copy and still runs with the first version.
// Applying the first version would undo the edit.
func (in Input) mayBeOutdated() bool {
	hasSpec := len(in.State.SpecWithoutServices().Vantages) > 0
	return in.Newer != NoneNewer && in.File.wasStandby && hasSpec
}

// contradiction returns why the state does not take the file. It tries the event only after an earlier refusal,
// because that takes as long as applying the event.
func (in Input) contradiction(applies bool) error {
	f := &in.File
	err := in.Zones.check(in.State, f.Config, applies)
	if !f.InUse {
		err = errors.Join(err, in.Contradiction(applies))
	}
	if err == nil && applies && f.refusal != nil {
		_, err = StateWith(in.State, f.Config)
	}
	return err
}

// staysRefused repeats an earlier refusal, unless the state has changed and the pause is over.
func (s *Step) staysRefused(in Input) bool {
	f := &s.File
	if f.refusal == nil {
		return false
	}
	stillUnsendable := f.unsendable != nil && *f.unsendable == revisionOf(in.State)
	if in.State.Index() != f.refusedAt && !stillUnsendable {
		if !in.Now.Before(f.notBefore) {
			return false
		}
		s.Wake = f.notBefore
	}
	s.Standing = Refused
	s.Reason = f.refusal
	return true
}

// refuse notes the result of judging the file, and reports whether it is a refusal.
func (s *Step) refuse(in Input, why error) bool {
	s.File.refusal = why
	s.File.unsendable = nil
	if why == nil {
		return false
	}
	s.File.refusedAt = in.State.Index()
	s.Standing = Refused
	s.Reason = why
	s.Due = false
	return true
}

// apply makes the event with the services and zones of the file, unless the file has to wait or is refused.
func (s *Step) apply(in Input, edited bool) {
	f := &s.File
	s.Due = true
	marks := in.Marks
	competes := edited && !in.Role.Alone // another node may make a later edit
	switch {
	case competes:
		marks = marks.whileWaiting(f)
		s.Given = marks.Waiting.Since
	case edited || !f.InUse:
		s.Given = f.Noticed
	}
	switch {
	case edited && in.Newer == NewerWaits: // the newer version has this edit, too
		return
	case in.Now.Before(f.notBefore):
		s.Wake = f.notBefore
		return
	case f.behindOrder && in.hasOrderBefore(s.Given):
		s.waitForOrder(in)
		return
	}
	f.behindOrder = false
	replacesZones := edited || in.Role.Alone
	if s.refuse(in, in.contradiction(replacesZones)) {
		return
	}
	e, err := in.specEvent(replacesZones)
	switch {
	case err != nil:
		s.refuse(in, err)
	case e == nil:
		f.Applied = true
		s.Due = false
		s.Accept = true
		s.Standing = InForce
		s.Marks = Marks{Mark: f.Mark}
	case competes && marks.Waiting.After != "" && !in.CaughtUp: // isOvertaken may not have seen the other edit yet
		s.Marks = marks
		s.CatchUp = true
	case in.hasOrderBefore(s.Given):
		s.Marks = marks
		s.waitForOrder(in)
	default:
		if competes {
			e.Given = s.Given
			e.Reason += " of node " + f.Config.Node.Name // the actor may be a person
		}
		s.Event = e
		s.Marks = marks
	}
}

// waitForOrder holds the event back. Until the command was sent, the event is not made again.
func (s *Step) waitForOrder(in Input) {
	s.File.behindOrder = true
	s.Reason = errOrderFirst
	s.Wake = in.Now.Add(lookAtOrdersEvery)
}

// hasOrderBefore reports whether a command has to reach the leader before an edit. For example, a person orders a
// failover on a node without a leader, and then writes a new main server into the file. If the edit came first, the
// failover would refer to a server that no longer exists, and clients would go to the new server before it is ready.
func (in Input) hasOrderBefore(given time.Time) bool {
	first := in.NextOrder()
	return !first.IsZero() && first.Before(given)
}

// specEvent returns the event that puts the file in force, or nil if the state has the same already.
func (in Input) specEvent(replacesZones bool) (*state.Event, error) {
	rest, services := SpecOf(in.File.Config)
	rest.Vantages = in.Vantages
	zones := in.Zones.of(in.State, in.File.Config, replacesZones)
	if in.File.sendWhole {
		return &state.Event{Kind: state.EventSpec, Reason: reasonOfEdit, Spec: state.SpecWith(rest, services), Zones: &zones}, nil
	}
	e, err := in.State.Revision().EventFor(rest, services)
	if err != nil {
		return nil, err
	}
	change := zonesChange(in.State, zones)
	if e == nil && change == nil {
		return nil, nil
	}
	if e == nil {
		e = &state.Event{Kind: state.EventSpec}
	}
	e.Reason = reasonOfEdit
	e.Zones = change
	return e, nil
}

// reasonOfEdit is the reason in the event of an edited file.
const reasonOfEdit = "configuration"

// compare finds the standing of a file that the node does not have to apply.
func (s *Step) compare(in Input) {
	f := &s.File
	mayBeOutdated := in.Role.Alone && !f.Applied && in.mayBeOutdated()
	same := false
	if in.Zones.Clustered || mayBeOutdated {
		f.comparison = f.comparison.update(in.State, f.Config)
		same = f.comparison.same
	}
	s.Differs = in.Zones.Clustered && !same && IsConfigured(in.State)
	switch {
	case in.Role.Alone && f.Applied:
		s.Standing = InForce
	case in.Role.Alone && !in.Role.Leads:
		s.Standing = Waiting
	case same:
		s.Standing = InForce
		s.Unproven = mayBeOutdated
	case mayBeOutdated && in.Newer == NewerUnread:
		s.Standing = Waiting
		s.Reason = errStillReading
	default:
		s.Standing = Older
	}
}

// comparison is the last comparison of a file with the configuration in force.
type comparison struct {
	done     bool
	with     rota.Spec // in force, without services
	services state.ServiceList
	marks    int // state.Revision.MarksFormat
	same     bool
}

// isOf reports whether the comparison was made with the configuration that is in force in this state.
func (c comparison) isOf(st *state.State) bool {
	if !c.done || c.marks != st.Revision().MarksFormat() {
		return false
	}
	return c.services.Same(st.Catalog().ConfiguredServices()) && reflect.DeepEqual(c.with, st.SpecWithoutServices())
}

// update compares again if another configuration is in force.
func (c comparison) update(st *state.State, cfg *config.Config) comparison {
	if c.isOf(st) {
		return c
	}
	next := comparison{
		done:     true,
		with:     st.SpecWithoutServices(),
		services: st.Catalog().ConfiguredServices(),
		marks:    st.Revision().MarksFormat(),
	}
	rest, services := SpecOf(cfg)
	rest.Vantages = next.with.Vantages
	next.same, _ = st.Revision().HasInForce(rest, services) // a file that cannot be compared is not in force
	return next
}

// IsConfigured reports whether a file with services, or a file that lets the API add services, is in force.
func IsConfigured(st *state.State) bool {
	return st.Catalog().ConfiguredServices().Len() > 0 || st.SpecWithoutServices().Offer != ""
}

// StateWith returns the state in which a configuration would be in force.
func StateWith(st *state.State, cfg *config.Config) (*state.State, error) {
	e, err := st.Revision().EventFor(SpecOf(cfg))
	if e == nil {
		return st, err
	}
	e.Index = st.Index() + 1
	e.At = st.At()
	next, err := st.Apply(*e)
	return next, errors.Unwrap(err) // without the index, which no event has
}
