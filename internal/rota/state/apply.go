package state

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// ErrStale says that an event's index is not above the state's.
var ErrStale = errors.New("event is not newer than the state")

// ErrDuplicate says that an event with the same id was applied before.
var ErrDuplicate = errors.New("event was applied before")

// Apply returns the state after e, and does not change s. If e cannot be applied, it returns an error and a state that differs only in its
// index, so that all nodes continue alike.
func (s *State) Apply(e Event) (*State, error) { return s.ApplySharing(e, ServiceList{}) }

// Try returns the state after e as the next event, at the state's time. Its error does not name the index.
func (s *State) Try(e Event) (*State, error) {
	e.Index, e.At = s.Index()+1, s.At()
	next, err := s.Apply(e)
	return next, errors.Unwrap(err)
}

// ApplySharing has the same result as Apply. Services of e.Spec that known has, too, take no new memory.
func (s *State) ApplySharing(e Event, known ServiceList) (*State, error) {
	if e.Index <= s.index && s.index != 0 {
		return s, fmt.Errorf("%w: index %d after %d", ErrStale, e.Index, s.index)
	}
	next, err := s.applyOne(e, known)
	if err != nil {
		return next, err
	}
	return next.withFollowing(e), nil
}

// applyOne applies an event without Event.Following.
func (s *State) applyOne(e Event, known ServiceList) (*State, error) {
	next := new(*s)
	t := &transaction{state: next, before: s.Catalog(), lastEvent: s.at, known: known, byPerson: e.Kind.ByPerson() || e.Kind == EventHold}
	t.now = e.At.Round(0).UTC() // other nodes do not have this process's time zone and monotonic clock
	next.index, next.at = e.Index, t.now
	next.members.dropExpired(t.now)
	next.publishing.dropExpired(t.now)
	next.overrides.forgetEnded(t.before.spec.Maintenance, t.now)
	// When the strictest override has expired, the next override counts at once, not only after the next tick.
	for id := range immutable.All(next.overrides.weaker) {
		if !next.overridesLast() && next.overrides.expire(id, t.now) {
			t.mustDecide(id.Service)
		}
	}
	if err := t.apply(e); err != nil {
		refused := *s
		refused.index = e.Index
		return &refused, fmt.Errorf("event %d (%s): %w", e.Index, e.Kind, err)
	}
	if e.Zones != nil || e.Kind == EventRestore {
		t.followPolicies(s.zones, e.Zones)
	}
	t.followPlaceholders()
	t.followFailovers()
	t.followServers()
	next.load.follow(t.before, next.Catalog(), t.respecified)
	if t.now.Before(s.at) {
		// The clock went back: whatever waits for a time that is now far away is decided again, and so are overrides.
		for n := range immutable.All(next.waiting) {
			t.mustDecide(n)
		}
		for id := range immutable.All(next.overrides.strictest) {
			t.mustDecide(id.Service)
		}
	}
	if s.health.freeze == nil || next.health.freeze == nil || t.byPerson {
		t.decideServices()
	}
	if next.spec != s.spec || next.overrides.strictest != s.overrides.strictest || next.health.freeze != s.health.freeze {
		immutable.ChangedKeys(s.overrides.strictest, next.overrides.strictest, func(id rota.EndpointID) { t.respecify(id.Service) })
		for id := range immutable.All(next.overrides.strictest) { // some may have expired
			t.respecify(id.Service)
		}
		t.updateLazyTargets(t.respecified)
	}
	t.advanceTransferred(s)
	if next.lastOrders != s.lastOrders {
		next.forgetOldOrders()
	}
	return next, nil
}

// transaction makes the next state. It has the rules that concern several parts of it, and knows which services must be decided again.
type transaction struct {
	state          *State // nobody else has it yet
	now            time.Time
	lastEvent      time.Time
	before         *Catalog
	known          ServiceList // see State.ApplySharing
	undecided      map[rota.Name]bool
	respecified    map[rota.Name]bool // services with another definition than before
	failingBack    map[rota.Name]bool // services of an EventFailback
	releasing      map[rota.Name]bool // services whose replaced addresses a VerbApply ends
	serialAdvanced bool
	byPerson       bool
	onlyShares     bool // the event is an EventLoad
	restores       bool // the catalog has been replaced by that of a backup, so any service may differ

	given    time.Time                      // as in Event
	outdated []string                       // see State.Outdated
	holding  map[rota.Name][]selection.Held // as in selection.Decision
	onlyHeld bool

	primaries map[rota.Name][]netip.Addr // as in selection.Decision

	verdictPacker   verdictPacker
	selectionPacker selection.Packer
}

func (t *transaction) mustDecide(n rota.Name) {
	if t.undecided == nil {
		t.undecided = map[rota.Name]bool{}
	}
	t.undecided[n] = true
}

func (t *transaction) respecify(n rota.Name) {
	if t.respecified == nil {
		t.respecified = map[rota.Name]bool{}
	}
	t.respecified[n] = true
}

func (t *transaction) apply(e Event) error {
	if at, ok := t.state.AppliedAt(e.ID); ok {
		return fmt.Errorf("%w, as event %d", ErrDuplicate, at)
	}
	inEffect := e.Kind.CanWait() && t.state.AppliedAsFollowing(e.ID)
	if e.ID != "" {
		if len(e.ID) > MaxEventID {
			return fmt.Errorf("its id takes %d bytes, want at most %d", len(e.ID), MaxEventID)
		}
		kept := t.state.seen[max(0, len(t.state.seen)-MaxSeen+1):]
		t.state.seen = append(kept[:len(kept):len(kept)], AppliedEvent{e.ID, e.Index})
	}
	if err := e.checkFollowing(); err != nil || inEffect {
		return err
	}
	t.given = e.Given
	switch e.Kind {
	case EventSpec:
		before := *t.state
		if err := t.configure(e); err != nil || t.given.IsZero() { // no person has edited it
			return err
		}
		return t.noteEdit(&before)
	case EventVerdicts:
		t.applyVerdicts(e.Verdicts)
	case EventOverride:
		return t.override(e)
	case EventLift:
		return t.lift(e)
	case EventTick:
		t.applyTick()
	case EventSerial:
		t.passSerial(e.Serial)
	case EventLead:
		return t.applyLead(e.Lead)
	case EventPublished:
		t.state.publishing.dropWrittenLeftovers(e.Published)
	case EventVantages:
		if len(e.Vantages) == 0 {
			return errors.New("names no vantage")
		}
		next := t.state.Catalog().configuration
		next.spec.Vantages = e.Vantages
		return t.useConfiguration(next)
	case EventNodes:
		if err := t.applyNodes(e.Nodes); err != nil {
			return err
		}
		return t.state.members.addKeys(e.Keys)
	case EventJoin:
		return t.state.members.applyJoin(e.Join, t.now)
	case EventRestore:
		return t.restore(e)
	case EventFreeze, EventThaw:
		return t.freezeOrThaw(e)
	case EventInstruct:
		return t.instruct(e)
	case EventRegister:
		return t.register(e)
	case EventDeregister:
		return t.deregister(e)
	case EventUpdate:
		return t.state.updates.apply(t, e.Update)
	case EventAuthority:
		return t.state.members.applyAuthority(e.Authority, t.now)
	case EventDiscover:
		if err := t.discover(e.Discovered); err != nil {
			return err
		}
		t.keepSecretTexts(e.Discovered.Source, e.SecretTexts)
	case EventService:
		return t.changeAdded(e)
	case EventDNSSEC:
		return t.applyKeys(e.Signed)
	case EventTold:
		return t.state.told.tell(e.Told)
	case EventResolve:
		return t.resolve(e.Resolved)
	case EventLoad:
		return t.applyBalances(e.Balances)
	case EventFailback:
		return t.failBack(e)
	case EventShift:
		return t.applyShift(e)
	case EventHold:
		return t.hold(e.Failovers)
	default:
		return errors.New("this version does not know this kind of event: upgrade this node")
	}
	return nil
}

func (t *transaction) applyTick() {
	if t.state.health.freeze != nil {
		return
	}
	if !t.state.IsLocal() {
		for id := range immutable.All(t.state.overrides.strictest) {
			if t.state.overrides.expire(id, t.now) {
				t.mustDecide(id.Service)
			}
		}
		t.advanceShifts()
		t.expireKeptHolds()
		t.expireLeases()
		t.state.updates.expire(t)
	}
	for n, at := range immutable.All(t.state.waiting) {
		if !at.After(t.now) {
			t.mustDecide(n)
		}
	}
}
