package state

import (
	"errors"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// Frozen returns the current freeze, or nil. It must not be changed.
func (s *State) Frozen() *rota.Freeze { return s.health.freeze }

// ErrFrozen says that hosts can neither register nor deregister during a freeze.
var ErrFrozen = errors.New("all automatic changes are stopped")

// freezeOrThaw applies an EventFreeze or an EventThaw.
func (t *transaction) freezeOrThaw(e Event) error {
	subject, freezes := Subject{Kind: subjectFreeze}, e.Kind == EventFreeze
	switch {
	case t.hasLater(subject) && freezes != (t.state.Frozen() != nil):
		return ErrOutdated
	case freezes:
		t.applyFreeze(t.orderedBy(e), e.Reason)
	default:
		t.applyThaw()
	}
	t.noteOrder(subject, t.given)
	return nil
}

// verdictsInForce returns the verdicts that decisions use: during a freeze those of its beginning.
func (h *Health) verdictsInForce() immutable.Map[rota.TargetID, *rota.Verdict] {
	if h.freeze != nil {
		return h.frozenVerdicts
	}
	return h.verdicts
}

// overridesLast reports whether overrides count after they have expired: during a freeze, and in a local copy, where the
// node cannot know whether somebody has renewed them.
func (s *State) overridesLast() bool { return s.health.freeze != nil || s.IsLocal() }

// IsActive reports whether an override counts at now: until it expires, or until the end of a freeze or of a local copy.
func (s *State) IsActive(o *rota.Override, now time.Time) bool {
	return o.Counts(s.overridesLast(), now)
}

// applyFreeze begins a freeze, unless there is one.
func (t *transaction) applyFreeze(actor, reason string) {
	health := &t.state.health
	if health.freeze != nil {
		return
	}
	for id, o := range immutable.All(t.state.overrides.strictest) {
		if !t.state.OverrideRules().decidesAnswer(o) {
			t.state.overrides.expire(id, t.now)
		}
	}
	health.freeze, health.frozenVerdicts = &rota.Freeze{At: t.now, Actor: text.CleanReason("%s", actor), Reason: text.CleanReason("%s", reason)}, health.verdicts
}

// decidesAnswer reports whether an override is the reason for the place of its endpoint in the selection. Only such overrides stay after they
// expire during a freeze.
func (r OverrideRules) decidesAnswer(o *rota.Override) bool {
	sel := immutable.Value(r.selections, o.Endpoint.Service).Read(o.Endpoint.Service)
	if sel == nil {
		return false
	}
	m := sel.Family(rota.AddressType(o.Endpoint.Address)).Candidate(o.Endpoint.Address)
	return m != nil && m.Cause == selection.CauseOf(o)
}

// applyThaw ends a freeze: everything is decided again, with the verdicts and the time of now.
func (t *transaction) applyThaw() {
	health := &t.state.health
	if health.freeze == nil {
		return
	}
	health.freeze, health.frozenVerdicts, t.state.hosts.leasesSince = nil, immutable.Map[rota.TargetID, *rota.Verdict]{}, t.now
	t.applyTick()
	t.decideAll()
	for n := range immutable.All(health.trials) {
		v := t.state.Service(n)
		if keys := health.Trials(n); len(keys) > 0 { // some endpoint may have passed the check during the freeze
			health.setTrials(n, slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return health.proven(v, key) }))
		}
	}
}

// ByPerson reports whether such events are changes of answers by a person, which count during a freeze, too.
func (k EventKind) ByPerson() bool {
	switch k {
	case EventSpec, EventOverride, EventLift, EventRestore, EventFailback, EventShift:
		return true
	}
	return false
}
