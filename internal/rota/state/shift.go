package state

import (
	"errors"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
	"github.com/rota-dns/rota/internal/util/text"
)

// Shift returns the running shift of a service, or else its last one, or nil. It must not be changed.
func (s *State) Shift(n rota.Name) *rota.ClientShift { return immutable.Value(s.shifts, n) }

// Shifts yields the result of Shift for all services that have one, sorted by service.
func (s *State) Shifts() iter.Seq[*rota.ClientShift] {
	return func(yield func(*rota.ClientShift) bool) {
		for _, n := range sortedKeys(s.shifts) {
			if !yield(s.Shift(n)) {
				return
			}
		}
	}
}

// IsShifted reports whether a shift changes the answer of a service now. Unlike Selection it copies nothing.
func (s *State) IsShifted(n rota.Name) bool { return immutable.Value(s.selections, n).IsShifted() }

func (s *State) putShift(x rota.ClientShift) { s.shifts = immutable.With(s.shifts, x.Service, &x) }

// applyShift applies an EventShift.
func (t *transaction) applyShift(e Event) error {
	switch {
	case e.Shift == nil:
		return errors.New("names no shift")
	case !t.state.ServiceList().Has(e.Shift.Service):
		return fmt.Errorf("there is no service %s", e.Shift.Service.Short())
	}
	author, reason := t.orderedBy(e), text.CleanReason("%s", e.Reason)
	if e.Shift.Back {
		t.shiftBack(e.Shift.Service, author)
		return nil
	}
	return t.beginShift(rota.ClientShift{ShiftOrder: *e.Shift, Author: author, Reason: reason})
}

// shiftBack ends the shift of a service, or else the warning about a shift that rota has ended.
func (t *transaction) shiftBack(n rota.Name, author string) {
	switch x := t.state.Shift(n); {
	case x.Runs():
		t.endShift(*x, rota.ShiftEnded, author+" took it back")
	case x.Aborted():
		seen := *x
		seen.Acknowledged = true
		t.state.putShift(seen)
	}
}

func (t *transaction) endShift(x rota.ClientShift, how rota.ShiftState, why string) {
	x.State, x.Why = how, why
	x.Ended, x.NextStep = t.now, time.Time{}
	t.state.putShift(x)
	t.mustDecide(x.Service)
}

// beginShift starts a shift. It replaces a running shift to the same target, and continues from its share.
func (t *transaction) beginShift(x rota.ClientShift) error {
	s, n := t.state, x.Service
	v, current, running := s.Service(n), s.Selection(n), s.Shift(n)
	if err := CheckShift(x.ShiftOrder); err != nil {
		return err
	}
	if err := CheckShiftable(v); err != nil {
		return err
	}
	switch {
	case s.Frozen() != nil:
		return errors.New("rota is frozen, so a failed check could not end the shift: run `rota thaw` first")
	case !s.WarmedUp(n):
		return fmt.Errorf("%s is still waiting for its first verdicts: try again in a moment", n.Short())
	case running.Runs() && !slices.Equal(running.To, x.To):
		return fmt.Errorf("%s already has a shift to %s by %s: end it first with `%s`",
			n.Short(), running.Target(), running.Author, ShiftBackCommand(n))
	}
	in := t.input(v, t.endpointStates(serviceNamed(s.Catalog().services, n), &s.health))
	target := s.shiftTarget(x.To, v, in.Endpoints)
	addsClients := !running.Runs() || x.Percent > running.Share // a booting machine must not prevent a retreat
	if err := target.checkReady(x.To); err != nil && addsClients {
		return err
	}
	in.Shift = &selection.Shift{Target: target.addresses()}
	if running.Runs() {
		x.Begin(t.now, running.Share)
	} else {
		x.Begin(t.now, in.UsualPercent(current))
	}
	if err := checkEffect(&x, in, current); err != nil {
		return err
	}
	s.putShift(x)
	t.mustDecide(n)
	return nil
}

// ShiftBackCommand returns the command that ends the shift of a service.
func ShiftBackCommand(n rota.Name) string {
	return "rota shift " + text.ShellWord(n.Short()) + " --back"
}

// CheckShiftable returns an error if the settings of a service forbid every shift.
func CheckShiftable(v *rota.Service) error {
	if obstacle, advice := obstacleToShift(v); obstacle != "" {
		return fmt.Errorf("%s cannot be shifted, because %s: %s", v.Name.Short(), obstacle, advice)
	}
	return nil
}

// obstacleToShift says which setting of a service forbids a shift, and what to do. Both are empty if none does.
func obstacleToShift(v *rota.Service) (obstacle, advice string) {
	switch {
	case v.Policy.Failback.TakesPerson():
		return fmt.Sprintf("the service has `failback: %s`", v.Policy.Failback),
			"a shift uses two sites at once, and returns clients without a person; use `rota failover`"
	case v.Policy.ExpectUp > 0:
		return "the service has `expect_up`", "its checks choose the primary, so switch over in the application"
	case v.Disabled:
		return "the service is disabled", "enable it, so that a failed check can end the shift"
	case v.RemovalDelay > 0:
		return "the service is the status of a Kubernetes Service", "shift its DNS name instead"
	}
	return "", ""
}

// checkEffect refuses a shift that would move no client. It changes the percentage of in.Shift.
func checkEffect(x *rota.ClientShift, in selection.Input, current *selection.Selection) error {
	movesAt := func(percent int) bool {
		in.Shift.Percent = uint8(percent)
		return in.Select(current, in.Sites).IsShifted()
	}
	switch name := x.Service.Short(); {
	case movesAt(min(x.Share, x.Percent)):
		return nil
	case !movesAt(100):
		return fmt.Errorf("the shift would move nobody, because %s already has all clients that may use it now: "+
			"`rota explain %s` shows why", x.Target(), text.ShellWord(name))
	case in.Service.HasAliases() && !current.Usual().HasPanicMode():
		return &rota.Refusal{Cause: name + " cannot have an alias and addresses at the same time", Remedy: rota.ShiftAtOnce}
	default:
		return &rota.Refusal{Cause: name + " is in a panic or a slow start, which takes precedence", Remedy: rota.WaitOrShiftAll}
	}
}

// shiftInForce returns what the selection of a service needs to know of its shift, or nil if none runs.
func (s *State) shiftInForce(v *rota.Service, endpoints []selection.EndpointState) *selection.Shift {
	x := s.Shift(v.Name)
	if !x.Runs() {
		return nil
	}
	return &selection.Shift{Percent: uint8(x.Share), Target: s.shiftTarget(x.To, v, endpoints).addresses()}
}

// reviewShift ends the shift of a service if it must not go on. It runs before each selection, so the event that brings
// a failure also returns the clients.
func (t *transaction) reviewShift(v *rota.Service, endpoints []selection.EndpointState, prev *selection.Selection) {
	if !t.state.Shift(v.Name).Runs() {
		return
	}
	x := *t.state.Shift(v.Name)
	target := t.state.shiftTarget(x.To, v, endpoints)
	obstacle, _ := obstacleToShift(v)
	switch failed, why := target.failureSince(prev); {
	case obstacle != "":
		t.endShift(x, rota.ShiftCanceled, obstacle)
	case len(target.endpoints) == 0:
		t.endShift(x, rota.ShiftCanceled, "the target was removed from the service")
	case len(target.endpoints) == len(endpoints):
		t.endShift(x, rota.ShiftEnded, "the service has no other endpoints any more")
	case why != "":
		x.Failed = failed
		t.endShift(x, rota.ShiftFailed, why)
	case !slices.ContainsFunc(target.endpoints, mayTakeClients):
		t.endShift(x, rota.ShiftCanceled, "all endpoints of the target were drained or out of service")
	}
}

// advanceShifts takes the steps that are due, and ends the shifts whose time is over.
func (t *transaction) advanceShifts() {
	isDue := func(at time.Time) bool { return !at.IsZero() && !at.After(t.now) }
	for n, x := range immutable.All(t.state.shifts) {
		switch {
		case !x.Runs():
		case isDue(x.Expires()):
			t.endShift(*x, rota.ShiftEnded, "its time was over")
		case isDue(x.NextStep):
			next := *x
			next.Advance(t.now)
			t.state.putShift(next)
			t.mustDecide(n)
		}
	}
}

// shiftDeadlines yields the times at which advanceShifts has something to do.
func (s *State) shiftDeadlines(yield func(time.Time) bool) {
	for _, x := range immutable.All(s.shifts) {
		for _, at := range [...]time.Time{x.NextStep, x.Expires()} {
			if x.Runs() && !at.IsZero() && !yield(at) {
				return
			}
		}
	}
}

// shiftFailsLocally reports whether a node that decides alone has a reason to end a shift. As for a failover, it must
// find another endpoint up, or the fault may be its own.
func (s *State) shiftFailsLocally(v *rota.Service, endpoints []selection.EndpointState, prev *selection.Selection) bool {
	x := s.Shift(v.Name)
	if !x.Runs() {
		return false
	}
	target := s.shiftTarget(x.To, v, endpoints)
	_, why := target.failureSince(prev)
	inTarget := target.addresses()
	isOtherUp := func(e selection.EndpointState) bool { return e.Health == rota.Up && !inTarget[e.Address] }
	return why != "" && slices.ContainsFunc(endpoints, isOtherUp)
}

// keepShiftEnded lets a new local copy remember that the node has ended a shift in its old copy.
func (s *State) keepShiftEnded(n rota.Name, old *State) {
	committed, own := s.Shift(n), old.Shift(n)
	if s.DecidesAlone() && committed.Runs() && own.Aborted() && own.Began.Equal(committed.Began) {
		s.shifts = immutable.With(s.shifts, n, own)
	}
}

// keepPresentShifts replaces the shifts of a backup by what the cluster knows now, so that an ended shift stays ended.
func (t *transaction) keepPresentShifts(present *State) {
	for n, x := range immutable.All(present.shifts) {
		if t.state.ServiceList().Has(n) {
			t.state.shifts = immutable.With(t.state.shifts, n, x)
			t.mustDecide(n)
		}
	}
}

// fullShift returns what a panic needs to know of the running or last shift of a service, or nil.
func (s *State) fullShift(v *rota.Service, endpoints []selection.EndpointState) *selection.FullShift {
	if !s.hadFullShift(v.Name) {
		return nil
	}
	x := s.Shift(v.Name)
	return &selection.FullShift{Target: s.shiftTarget(x.To, v, endpoints).addresses(), Ended: x.Ended}
}

func (s *State) hadFullShift(n rota.Name) bool {
	x := s.Shift(n)
	return x != nil && x.Share == 100
}

// shiftEndsSince returns the shifts that rota has ended early, and that still run in an earlier state. The leader may never
// see the failure, and would send the clients to the target again.
func (s *State) shiftEndsSince(earlier *State) (out []Failover) {
	for x := range s.Shifts() {
		if x.Aborted() && earlier.Shift(x.Service).Runs() {
			out = append(out, Failover{Service: x.Service, Began: x.Ended, EndedShift: x})
		}
	}
	return out
}

// ownShiftEnds returns the ends of shifts that a local copy has neither from the committed state nor from an EventHold.
func (s *State) ownShiftEnds() []Failover {
	return slices.DeleteFunc(s.shiftEndsSince(s.Committed()), func(f Failover) bool {
		_, isQueued := immutable.Get(s.local.endedShifts, f.Service)
		return isQueued
	})
}

// learnShiftEnd ends the shift that a node has ended alone. A shift that a person has ordered after that end continues.
func (t *transaction) learnShiftEnd(n rota.Name, ended *rota.ClientShift) {
	s := t.state
	if !ended.Aborted() {
		return
	}
	if s.IsLocal() {
		s.local.endedShifts = immutable.With(s.local.endedShifts, n, struct{}{})
	}
	running := s.Shift(n)
	if !running.Runs() || !slices.Equal(running.To, ended.To) {
		return
	}
	isSameOrder := running.Began.Equal(ended.Began) // also if the clock of the node is behind
	if isSameOrder || running.Began.Before(ended.Ended) {
		x := *running
		x.Failed = ended.Failed
		t.endShift(x, ended.State, text.Clean(ended.Why))
	}
}

// CheckShift returns an error if an order is wrong in any state.
func CheckShift(o rota.ShiftOrder) error {
	for _, to := range o.To {
		if to == "site:" || CheckPattern(targetPattern(to)) != nil {
			return fmt.Errorf("target %q: want ADDRESS, HOST, site:NAME or label:KEY=VALUE", to)
		}
	}
	return o.Validate()
}

// targetPattern turns an element of ShiftOrder.To into a pattern of Matcher. A name means a host, never a service.
func targetPattern(to string) string {
	if strings.HasPrefix(to, "site:") || strings.HasPrefix(to, "label:") {
		return to
	}
	return "*/" + to
}

// InShiftTarget returns a function that reports whether an endpoint of the service v is in the target of a shift.
func (m Matcher) InShiftTarget(to []string, v *rota.Service) func(*rota.Endpoint) bool {
	type test = func(*rota.Service, *rota.Endpoint) bool
	var tests []test
	for _, part := range to {
		if accepts, err := m.matcher(targetPattern(part)); err == nil { // CheckShift has refused the others
			tests = append(tests, accepts)
		}
	}
	return func(e *rota.Endpoint) bool {
		return slices.ContainsFunc(tests, func(accepts test) bool { return accepts(v, e) })
	}
}

// shiftTarget is the target of a shift at one moment. It is found again for each selection, so that it follows a site
// whose machines are replaced.
type shiftTarget struct {
	state     *State
	service   *rota.Service
	endpoints []selection.EndpointState // unlike elsewhere, their Endpoint has its address
}

func (s *State) shiftTarget(to []string, v *rota.Service, all []selection.EndpointState) shiftTarget {
	target := shiftTarget{state: s, service: v}
	inTarget := s.Matcher().InShiftTarget(to, v)
	for _, e := range all {
		e.Endpoint = new(*e.Endpoint)
		e.Endpoint.Address = e.Address
		if inTarget(e.Endpoint) {
			target.endpoints = append(target.endpoints, e)
		}
	}
	return target
}

func (x shiftTarget) addresses() map[netip.Addr]bool {
	out := make(map[netip.Addr]bool, len(x.endpoints))
	for _, e := range x.endpoints {
		out[e.Address] = true
	}
	return out
}

// mayTakeClients is also true without a verdict, because an edit of a check or a restart must not end a shift.
func mayTakeClients(e selection.EndpointState) bool {
	if e.Override != nil {
		return !e.Override.TakesOut()
	}
	return e.Health == rota.Up || e.Health == rota.Unknown
}

// checkReady returns an error if a shift to the target must not begin.
func (x shiftTarget) checkReady(to []string) error {
	name := x.service.Name.Short()
	explain := "`rota explain " + text.ShellWord(name) + "`"
	for _, part := range to {
		if len(x.state.shiftTarget([]string{part}, x.service, x.endpoints).endpoints) == 0 {
			return fmt.Errorf("%q names no endpoint of %s: %s lists the endpoints", part, name, explain)
		}
	}
	// In Kubernetes it is normal that a node without a pod fails its check.
	shouldPass := func(e selection.EndpointState) bool { return e.Health == rota.Up || !rota.HasConditions(*e.Endpoint) }
	if _, why := x.failure(shouldPass); why != "" {
		return fmt.Errorf("the target is not healthy, because %s: repair or drain that endpoint first", why)
	}
	isReady := func(e selection.EndpointState) bool {
		return mayTakeClients(e) && (e.Health == rota.Up || e.Override != nil)
	}
	if !slices.ContainsFunc(x.endpoints, isReady) {
		return fmt.Errorf("all endpoints of the target are drained or not up: %s shows why", explain)
	}
	for _, t := range rota.AddressTypes {
		inService := slices.ContainsFunc(x.service.Endpoints, func(e rota.Endpoint) bool { return rota.AddressType(e.Address) == t })
		inTarget := slices.ContainsFunc(x.endpoints, func(e selection.EndpointState) bool { return e.Family == t || e.Endpoint.Alias })
		if x.service.Policy.Families == rota.FamiliesTogether && inService && !inTarget {
			cause := fmt.Sprintf("%s has `families: together`, but the target has no %s address", name, rota.FamilyName(t))
			return &rota.Refusal{Cause: cause, Remedy: rota.AddOtherFamily}
		}
	}
	return nil
}

// failureSince is failure for the endpoints that have had clients in the last selection, or could get some now. So a
// new machine that is still booting ends no shift. prev may be nil.
func (x shiftTarget) failureSince(prev *selection.Selection) (netip.Addr, string) {
	return x.failure(func(e selection.EndpointState) bool {
		if e.Health == rota.Up || prev == nil {
			return true
		}
		m := prev.Candidate(e.Address)
		return m != nil && m.Serves()
	})
}

// failure returns the first endpoint that counts and fails, with a clause that says so. The clause is empty if there is
// none. As everywhere, an override counts more than the checks, and an alias works while one IPv4 address of it does.
func (x shiftTarget) failure(counts func(selection.EndpointState) bool) (netip.Addr, string) {
	workingAliases := map[rota.Name]bool{}
	for _, e := range x.endpoints {
		if e.Endpoint.WrittenAsAlias() && e.Family == rota.TypeA && e.Health == rota.Up && x.howFails(e) == "" {
			workingAliases[e.Endpoint.Name] = true
		}
	}
	for _, e := range x.endpoints {
		if e.Override != nil || workingAliases[e.Endpoint.Name] || !counts(e) {
			continue
		}
		if how := x.howFails(e); how != "" {
			return e.Address, text.Clean(e.Endpoint.Key() + " " + how)
		}
	}
	return netip.Addr{}, ""
}

// howFails describes the first failed check of an endpoint, or returns "". Checks that cannot take an endpoint out
// count here, too: those that only observe, those on trial, and those with tied votes.
func (x shiftTarget) howFails(e selection.EndpointState) string {
	if health, reason := e.Endpoint.Conditions.Overrule(rota.Up); health == rota.Down {
		return "failed (" + reason + ")"
	}
	health := x.state.healthFor(x.service)
	for _, u := range e.Endpoint.BestChecks(health.StatusInForce) {
		verdict := health.VerdictInForce(e.Endpoint.Target(u).ID)
		if verdict.Status != rota.Down && !verdict.Disputed {
			continue
		}
		how := "failed the check " + u.Check.Name
		for _, vote := range verdict.Votes {
			if vote.Status == rota.Down && vote.Reason != "" {
				return how + " (" + vote.Reason + ")"
			}
		}
		return how
	}
	return ""
}
