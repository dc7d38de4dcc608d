package state

import (
	"cmp"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// localCopy marks a state as the private copy of one node: see Local. It is zero in a committed state.
type localCopy struct {
	committed   *State
	unprobed    immutable.Map[rota.Name, bool]             // has each service with a kept answer; true: see AwaitsFirstProbe
	onlyReturns bool                                       // see WithEarlyReturns
	services    immutable.Map[rota.Name, struct{}]         // whose selection is not the committed one
	ordered     immutable.Map[rota.Name, int]              // Selection.CountHeld after the last EventHold or EventFailback that only the copy has
	grown       immutable.Map[rota.Name, bool]             // holds that have grown since then; true: by a new failover
	chosen      immutable.Map[rota.Name, selection.Packed] // selections as they were before showOwnFailures
	endedShifts immutable.Map[rota.Name, struct{}]         // services for which the copy has applied a Failover.EndedShift
}

// IsLocal reports whether the state is the private copy of a node. It has the index and the serials of
// the committed state, and must not be stored, published or transferred.
func (s *State) IsLocal() bool { return s.local.committed != nil }

// DecidesAlone reports whether the state is a local copy with the node's own verdicts and orders.
func (s *State) DecidesAlone() bool { return s.IsLocal() && !s.local.onlyReturns }

// Committed returns the state of which s is a local copy, or else s.
func (s *State) Committed() *State {
	if s.IsLocal() {
		return s.local.committed
	}
	return s
}

// DecidedLocally reports whether this node, not the leader, has chosen the answer of a service.
func (s *State) DecidedLocally(n rota.Name) bool {
	_, ok := immutable.Get(s.local.services, n)
	return ok
}

// LocalServices returns the services that are DecidedLocally, sorted.
func (s *State) LocalServices() (out []rota.Name) {
	for n := range immutable.All(s.local.services) {
		out = append(out, n)
	}
	slices.Sort(out)
	return out
}

// LocalCopy copies a committed state. The verdicts that judge finds for the copy count first, then the node's earlier
// ones, then the committed ones. old is the copy that it replaces, or nil. onlyNode, unless it is nil, votes in place of all nodes.
func (s *State) LocalCopy(at time.Time, onlyNode *Node, earlier []rota.Verdict, judge func(*State) []rota.Verdict, old *State) *State {
	t := s.beginCopy(at)
	local := t.state
	if onlyNode != nil {
		local.spec = new(*s.Catalog())
		local.spec.spec = (&Members{nodes: []Node{*onlyNode}}).withNodesVoting(local.spec.spec)
	}
	t.applyVerdicts(earlier)
	t.applyVerdicts(judge(local))
	if s.health.freeze != nil {
		clear(t.undecided)
	}
	return t.finishCopy(old)
}

func (s *State) beginCopy(at time.Time) *transaction {
	local := new(*s)
	local.local.committed, local.at = s, at.Round(0).UTC()
	return &transaction{state: local, before: s.Catalog(), now: local.at}
}

// finishCopy selects the answers of a new copy. old is the copy that it replaces, or nil.
func (t *transaction) finishCopy(old *State) *State {
	if old != nil {
		t.continueSelections(old)
	}
	t.decideServices()
	t.state.serials = t.state.Committed().serials
	return t.state
}

// continueSelections takes over the local selections of an older copy: they have min_hold, and the last good answer for a
// panic. Where the node has found nothing up, the committed selection is the better one. They get the committed holds of manual failback, because
// the caller applies its own events again.
func (t *transaction) continueSelections(old *State) {
	s, isUp := t.state, func(m selection.Candidate) bool { return m.Health == rota.Up }
	t.holding, t.onlyHeld = map[rota.Name][]selection.Held{}, true
	for n := range immutable.All(old.local.services) {
		v, was := s.Service(n), old.Selection(n)
		if v == nil || s.Catalog().sitesOf(v) != old.Catalog().sitesOf(old.Service(n)) ||
			!slices.ContainsFunc(was.V4.Candidates, isUp) && !slices.ContainsFunc(was.V6.Candidates, isUp) {
			continue
		}
		if v.Policy.Failback.TakesPerson() {
			t.holding[n] = s.held(n)
		}
		chosen := cmp.Or(immutable.Value(old.local.chosen, n), immutable.Value(old.selections, n))
		s.selections = immutable.With(s.selections, n, chosen)
		s.local.services = immutable.With(s.local.services, n, struct{}{})
		if s.waiting = immutable.Without(s.waiting, n); !was.Next.IsZero() {
			s.waiting = immutable.With(s.waiting, n, was.Next)
		}
		if s.health.freeze != nil && old.DecidesAlone() { // it keeps what this node answered
			for _, id := range slices.Concat(s.Catalog().RequiredOf(n)...) {
				if verdict, ok := immutable.Get(old.health.verdictsInForce(), id); ok {
					s.health.frozenVerdicts = immutable.With(s.health.frozenVerdicts, id, verdict)
				}
			}
		}
		s.keepShiftEnded(n, old)
		t.mustDecide(n)
	}
}

// ApplyLocally returns a local copy with an event applied.
func (s *State) ApplyLocally(e Event) (*State, error) {
	e.Index = s.index + 1
	next, err := s.Apply(e)
	if err != nil {
		return s, err
	}
	next.index, next.serials, next.seen = s.index, s.serials, s.seen
	return next, nil
}

// decidesLocally reports whether a local copy decides a service now, and returns the endpoints to choose from.
func (t *transaction) decidesLocally(v *rota.Service, p *packedService, prev *selection.Selection) ([]selection.EndpointState, bool) {
	s, automatic := t.state, v.Policy.FailsOverLocally()
	endpoints := t.endpointStates(p, s.healthFor(v))
	losesIPv6 := prev.CanLeaveOutIPv6(v, endpoints)
	failsOver := automatic && (losesIPv6 || prev.CanFailOver(endpoints) || s.shiftFailsLocally(v, endpoints, prev))
	if !t.byPerson && !s.DecidedLocally(v.Name) && !failsOver {
		return nil, false
	}
	if !automatic && s.DecidesAlone() {
		t.admitOwnStandbys(p, endpoints, prev)
	}
	s.local.services = immutable.With(s.local.services, v.Name, struct{}{})
	return endpoints, true
}

// healthFor returns the verdicts that count for a service. In a local copy these may be the committed ones.
func (s *State) healthFor(v *rota.Service) *Health {
	if v.Policy.FailsOverLocally() {
		return &s.health
	}
	return &s.Committed().health
}

// showOwnFailures marks in the selections of a local copy which endpoints outside the answer this node finds down. Where the committed verdicts
// decide, people would otherwise be told that these are up again.
func (t *transaction) showOwnFailures() {
	s := t.state
	if !s.IsLocal() {
		return
	}
	for n := range t.undecided {
		p, sel := serviceNamed(s.Catalog().services, n), s.Selection(n)
		if sel == nil {
			continue
		}
		if shown := sel.WithFailures(t.endpointStates(p, &s.health)); shown != nil {
			s.local.chosen = immutable.With(s.local.chosen, n, immutable.Value(s.selections, n))
			s.selections = immutable.With(s.selections, n, t.selectionPacker.Pack(shown, p.addresses))
		}
	}
}

// hideOwnFailures undoes showOwnFailures before a service is decided.
func (t *transaction) hideOwnFailures(n rota.Name) {
	s := t.state
	if chosen, ok := immutable.Get(s.local.chosen, n); ok {
		s.selections, s.local.chosen = immutable.With(s.selections, n, chosen), immutable.Without(s.local.chosen, n)
	}
}

// OwnFailovers returns the failovers and the ends of shifts that a local copy has decided, and that are neither committed nor
// in an EventHold that it has applied.
func (s *State) OwnFailovers() (out []Failover) {
	out = s.ownShiftEnds()
	for p := range servicesLike(s.Catalog().services, func(v *rota.Service) bool { return v.Policy.Failback.TakesPerson() }) {
		if !s.DecidedLocally(p.name) {
			continue
		}
		known, ok := immutable.Get(s.local.ordered, p.name)
		if !ok {
			known = s.Committed().Selection(p.name).CountHeld()
		}
		if s.Selection(p.name).CountHeld() <= known {
			continue
		}
		f, _ := s.FailoverOf(p.name)
		if isNew, noted := immutable.Get(s.local.grown, p.name); isNew || !noted || s.isOver(f) {
			f.Began = s.at
		}
		f.Held = s.held(p.name)
		out = append(out, f)
	}
	return out
}

// FailedBackAloneBefore reports whether a local copy has ended a committed hold by a failback that was given before a time.
func (s *State) FailedBackAloneBefore(n rota.Name, t time.Time) bool {
	committed, waits := s.Committed().FailoverOf(n)
	own, _ := s.FailoverOf(n)
	given := immutable.Value(s.lastOrders, Subject{Kind: subjectFailback, Service: n})
	return waits && s.isOver(committed) && s.isOver(own) && given.Before(t)
}

// RenewedFailovers returns the holds of services as failovers that begin at a time, so that no earlier failback ends them.
func (s *State) RenewedFailovers(services []rota.Name, at time.Time) (out []Failover) {
	for _, n := range services {
		out = append(out, Failover{Service: n, Began: at.Round(0).UTC(), Held: s.held(n)})
	}
	return out
}

// AwaitsRecovery reports whether the leader keeps dead addresses of a locally decided service for a moment longer: see
// family.awaitRecovery. It does so if it found nothing up while it was cut off.
func (s *State) AwaitsRecovery() bool {
	for n := range immutable.All(s.Committed().waiting) {
		if !s.DecidedLocally(n) {
			continue
		}
		for _, t := range rota.AddressTypes {
			if s.Committed().Selection(n).Family(t).Mode == selection.ModeKeep && s.Selection(n).Family(t).Mode == selection.ModeNormal {
				return true
			}
		}
	}
	return false
}

// AwaitsThaw reports whether the end of the copy would change an answer during a freeze.
func (s *State) AwaitsThaw() bool {
	return s.Frozen() != nil && slices.ContainsFunc(s.LocalServices(), func(n rota.Name) bool {
		return !slices.Equal(s.Records(n).Addresses(), s.Committed().Records(n).Addresses())
	})
}

// TimeToProbeAgain returns how long a vantage may need to notice a change in the services that this node has failed over.
func (s *State) TimeToProbeAgain() (longest time.Duration) {
	for n := range immutable.All(s.local.services) {
		v := s.Service(n)
		if !v.Policy.FailsOverLocally() {
			continue
		}
		for _, e := range v.Endpoints {
			for _, u := range e.Checks {
				if t := u.Check.Timing; !u.Observe {
					longest = max(longest, max(t.Interval, t.SlowInterval)+time.Duration(max(t.Fall, t.Rise))*(t.FastInterval+t.Timeout))
				}
			}
		}
	}
	return longest
}

// KeepFor says which opinions keep an answer, beside withheld votes.
type KeepFor struct {
	Down       func(service rota.Name) bool // a vote for down that the selection does not know
	FirstProbe bool                         // none yet, on an endpoint to which an order or the node's own failover moves clients: its committed verdict may be old
}

// WithKeptAnswers returns a local copy in which services keep their earlier answers while a vote is withheld on an endpoint that would get new clients.
// What arrives after a trouble may be older than the node's last failed probe: an order, a verdict that is committed late, the end of min_hold.
// The result is only for answering: apply events to s. It is nil if no answer is kept.
func (s *State) WithKeptAnswers(earlier *State, r *rota.Report, also KeepFor) (out *State) {
	for _, n := range ChangedSelections(earlier, s) {
		v, old, before := s.Service(n), earlier.Service(n), earlier.Selection(n)
		if v == nil || before == nil || s.Selection(n) == nil {
			continue
		}
		unprobed := also.FirstProbe && s.failsOverToUnprobed(v, before, r)
		if !unprobed && !s.movesToFailed(v, before, r, also) || !reflect.DeepEqual(v, old) || s.Catalog().sitesOf(v) != earlier.Catalog().sitesOf(old) {
			continue
		}
		if out == nil {
			out = new(*s)
		}
		out.local.unprobed = immutable.With(out.local.unprobed, n, unprobed)
		out.selections = immutable.With(out.selections, n, immutable.Value(earlier.selections, n))
		out.local.services = immutable.With(out.local.services, n, struct{}{})
	}
	return out
}

// KeepsEarlierAnswer reports whether WithKeptAnswers has put an earlier selection in place of the service's present
// selection. The earlier selection lacks any hold that has begun since.
func (s *State) KeepsEarlierAnswer(n rota.Name) bool {
	_, isKept := immutable.Get(s.local.unprobed, n)
	return isKept
}

// AwaitsFirstProbe reports whether a failover of the service waits for the node's first result on the standby.
func (s *State) AwaitsFirstProbe(n rota.Name) bool { return immutable.Value(s.local.unprobed, n) }

// failsOverToUnprobed reports whether only the node's own verdicts move clients, and it has no opinion yet on any endpoint of the new answer. One that works
// needs only one probe, which a node without a leader sends at once.
func (s *State) failsOverToUnprobed(v *rota.Service, before *selection.Selection, r *rota.Report) bool {
	after, committed := s.Selection(v.Name), s.Committed().Selection(v.Name)
	if committed == nil {
		return false
	}
	needsNoWait := func(id rota.TargetID) bool { // it has an opinion, or may never get one
		o := r.Opinion(id)
		return o == nil || !o.IsPending() || o.Class.Inconclusive()
	}
	serves := func(sel *selection.Selection, i int) bool {
		m := sel.Candidate(v.Endpoints[i].Address)
		return m != nil && m.Serves()
	}
	var leaves, joins bool
	for i, targets := range s.Catalog().RequiredOf(v.Name) {
		switch m := after.Candidate(v.Endpoints[i].Address); {
		case m == nil, !serves(before, i) && !m.Serves():
		case m.Cause.Origin() == selection.ByPerson, m.Cause == selection.CauseForcedUp:
			return false
		case !m.Serves():
			leaves = leaves || m.Health == rota.Down || serves(committed, i)
		case serves(before, i), serves(committed, i), len(targets) == 0, slices.ContainsFunc(targets, needsNoWait):
			return false
		default:
			joins = true
		}
	}
	return leaves && joins
}

// movesToFailed reports whether clients would get an endpoint whose last probe has failed, or may have, and have no reason to leave those that served before.
func (s *State) movesToFailed(v *rota.Service, before *selection.Selection, r *rota.Report, also KeepFor) bool {
	after := s.Selection(v.Name)
	isWithheld := func(id rota.TargetID) bool { return r.Opinion(id).IsWithheld() }
	isDown := func(id rota.TargetID) bool { return r.Opinion(id) != nil && r.Opinion(id).Status == rota.Down }
	isPending := func(id rota.TargetID) bool { return r.Opinion(id).IsPending() }
	var v4, v6 answerChange
	var drainedLeaves, unhealthyLeaves, unprobedReturns bool
	for i, targets := range s.Catalog().RequiredOf(v.Name) {
		was, is := before.Candidate(v.Endpoints[i].Address), after.Candidate(v.Endpoints[i].Address)
		if was == nil || is == nil {
			continue
		}
		withheld, down := slices.ContainsFunc(targets, isWithheld), slices.ContainsFunc(targets, isDown)
		family, failed := &v4, withheld || down
		if rota.AddressType(v.Endpoints[i].Address) == rota.TypeAAAA {
			family = &v6
		}
		family.served = family.served || was.Serves()
		family.worked, family.works = family.worked || was.Serves() && !failed, family.works || is.Serves() && !failed
		switch leaves, joins := was.Serves() && !is.Serves(), !was.Serves() && is.Serves(); {
		case leaves && failed, joins && is.Cause == selection.CauseForcedUp:
			return false
		case leaves && (is.Cause.Origin() == selection.ByPerson || is.Cause == selection.CauseAnnounced):
			drainedLeaves = true
		case joins && (withheld || down && also.Down(v.Name) && is.Health != rota.Down):
			family.failedJoins = true
		case leaves && is.Health != rota.Up:
			unhealthyLeaves = true
		case joins && also.FirstProbe && v.Policy.FailsOverLocally() && (was.Cause.Origin() == selection.ByPerson || was.Cause == selection.CauseAwaitsFailback):
			unprobedReturns = unprobedReturns || slices.ContainsFunc(targets, isPending)
		}
	}
	helps := func(c answerChange) bool { return c.served && !c.worked && c.works }
	harms := func(c answerChange) bool { return c.failedJoins && (!drainedLeaves || !c.works) }
	return (harms(v4) || harms(v6) || unprobedReturns && !drainedLeaves && !unhealthyLeaves) && !helps(v4) && !helps(v6)
}

// answerChange compares two answers of one address family.
type answerChange struct {
	served        bool // the earlier answer had an address
	worked, works bool // an address has not failed its last probe, in the earlier answer and in the new one
	failedJoins   bool
}

// WithEarlyReturns returns a local copy of a committed state with only the committed verdicts, or nil if none is needed. It continues those selections of
// the copy old to which an endpoint has returned earlier than at the leader. Otherwise the leader's min_hold or slow start would move the clients away again.
func (s *State) WithEarlyReturns(old *State, at time.Time) *State {
	for early := old.onlyAheadOf(s); early.local.services.Len() > 0; {
		t := s.beginCopy(at)
		t.state.local.onlyReturns = true
		next, continued := t.finishCopy(early), early.local.services.Len()
		if early = next.onlyAheadOf(s); early.local.services.Len() >= continued { // the committed verdicts and overrides have ended none
			return next
		}
	}
	return nil
}

// onlyAheadOf returns a local copy from which finishCopy continues only the selections with Selection.IsAheadOf, and no verdict or hold of the node.
func (s *State) onlyAheadOf(committed *State) *State {
	out := *s
	out.local.onlyReturns = true
	var packer selection.Packer
	for n := range immutable.All(s.local.services) {
		own, leaders := s.Selection(n), committed.Selection(n)
		if !own.IsAheadOf(leaders) {
			out.local.services = immutable.Without(out.local.services, n)
			continue
		}
		chosen := packer.Pack(own.WithRemovalsOf(leaders), serviceNamed(s.Catalog().services, n).addresses)
		out.local.chosen = immutable.With(out.local.chosen, n, chosen)
	}
	return &out
}

// LocalDeadline returns when time alone may change a service that is DecidedLocally, or zero.
func (s *State) LocalDeadline() (first time.Time) {
	for n, at := range immutable.All(s.waiting) {
		if s.Frozen() == nil && s.DecidedLocally(n) && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}

// SelectForDNS returns a local copy in which services have the answers for another DNS. That DNS may have other records than the committed ones, so
// these services follow the health of the copy even if no committed address has failed. Those that wait for a person keep their selection.
//
// working has for each service the endpoints that are in that DNS and count as up. No hold keeps them out. last is the result of the call before, or nil:
// it has the holds of the others. Use the result only for its selections and records.
func (s *State) SelectForDNS(at time.Time, working map[rota.Name][]netip.Addr, last *State) *State {
	t := &transaction{state: new(*s), before: s.Catalog(), now: at.Round(0).UTC()}
	for n, addresses := range working {
		v, p := s.Service(n), serviceNamed(s.Catalog().services, n)
		if v == nil || !v.Policy.FailsOverLocally() {
			continue
		}
		prev := s.Selection(n)
		if last != nil && last.SameServices(s) && !v.Policy.Failback.TakesPerson() { // an order of failback changes only s
			prev = last.Selection(n)
		}
		endpoints := t.endpointStates(p, &s.health)
		for i := range endpoints {
			if e := &endpoints[i]; slices.Contains(addresses, e.Address) {
				e.Disputed = false
				if e.Health, e.Unreachable = rota.Up, false; e.Override == nil {
					e.Override = &rota.Override{Action: rota.ActionForceUp}
				}
			}
		}
		next := t.input(v, endpoints).Select(prev, s.Catalog().sitesOf(v))
		t.state.selections = immutable.With(t.state.selections, n, t.selectionPacker.Pack(next, p.addresses))
	}
	return t.state
}
