package digesttest

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// runEvents applies random events, and records the selection after each event. It does not use the package leader.
func runEvents(q *sequence) {
	q.drawSpec()
	q.configure()
	for _, name := range hostNames {
		q.resolve(name)
	}
	if !q.oneIn(4) {
		q.recoverAll()
	}
	// Newer formats have more rules, so their sequences are longer.
	for range 10 + q.format*q.format/2 {
		q.wait(0, 1, 1, 2, 5, 5, 11, 22, 30, 61, 400)
		if q.oneIn(80) {
			q.wait(-20, -600)
		}
		q.applyRandomEvent()
		q.recordSelection(q.state)
		if q.oneIn(8) {
			q.recordDetails()
			q.earlier = q.state
		}
	}
}

func (q *sequence) applyRandomEvent() {
	switch n := q.below(40); {
	case q.state.Service(service) == nil:
		q.configure()
	case q.state.Frozen() != nil && n < 12:
		q.apply(state.Event{Kind: state.EventThaw})
	case n < 20:
		q.apply(state.Event{Kind: state.EventVerdicts, Verdicts: q.drawVerdicts()})
	case n < 22:
		q.recoverAll()
	case n < 27:
		q.apply(q.drawOrder())
	case n < 29:
		if deadline := q.state.Deadline(); deadline.After(q.now) {
			q.now = deadline
		}
		q.apply(state.Event{Kind: state.EventTick})
	case n < 33:
		q.applyEdit()
	case n < 37:
		q.applyFeatureEvent()
	default:
		q.applyRareEvent()
	}
}

// applyEdit edits the service. The next edit undoes some of the edits, so that removed endpoints return.
func (q *sequence) applyEdit() {
	before := q.spec
	q.edit(pick(q, q.changeEndpoints, q.changeEndpoints, q.changeEndpoints, q.changeSetting))
	if q.oneIn(25) {
		q.edit(func(_ *rota.Spec, v *rota.Service) { v.Disabled = true })
	}
	q.configure()
	if q.oneIn(2) || q.spec.Services[0].Disabled {
		q.spec = before
	}
}

// applyFeatureEvent applies an event that concerns a feature of the service.
func (q *sequence) applyFeatureEvent() {
	v := q.state.Service(service)
	switch {
	case len(v.Endpoints) == 0 || len(v.ByName) > 0 && q.oneIn(2):
		q.resolve(pick(q, hostNames...))
	case v.IsBalanced() && q.oneIn(2):
		shares := []rota.LoadShare{{Address: pick(q, v.Endpoints...).Address, Permille: pick(q, 200, 500, 600)}}
		q.apply(state.Event{Kind: state.EventLoad, Balances: []rota.Balance{{Service: service, By: "cpu", Shares: shares}}})
	case v.Policy.Failback.TakesPerson():
		q.decideAlone()
	default:
		to := pick(q, v.Endpoints...)
		q.apply(state.Event{Kind: state.EventShift, Actor: "bob", Reason: "canary", Shift: &rota.ShiftOrder{
			Service: service, To: []string{pick(q, to.Key(), "site:"+to.Site)}, Percent: pick(q, 5, 50, 100, 100),
			Over: pick(q, 0, 0, 10*time.Minute), For: pick(q, 0, time.Hour), Back: q.oneIn(8),
		}})
	}
}

func (q *sequence) applyRareEvent() {
	switch q.below(8) {
	case 0:
		q.apply(state.Event{Kind: state.EventFreeze, Actor: "bob", Reason: "test"})
	case 1, 2:
		empty := q.spec
		empty.Services = nil
		q.apply(state.Event{Kind: state.EventSpec, Spec: &empty})
	case 3:
		q.edit(pick(q, q.changeFailback, q.changePlaces, q.changeHostNames))
		q.configure()
	case 4:
		if e, err := state.RestoreEvent(q.earlier, true); err == nil {
			q.apply(e)
		}
	case 5:
		q.lead(q.format)
		q.recordSelection(q.state)
		q.configure()
	case 6:
		restarted, err := state.Restore(q.state.Snapshot())
		q.record("restart", err == nil)
		if err == nil {
			q.state = restarted
		}
	case 7:
		release := state.Instruction{Verb: state.VerbApply, Names: []rota.Name{service}}
		q.apply(state.Event{Kind: state.EventInstruct, Actor: "bob", Reason: "test", Instruction: &release})
	}
}

// decideAlone lets a node without a leader apply verdicts to its copy of the state, and then report its failovers.
func (q *sequence) decideAlone() {
	local := q.state.LocalCopy(q.now, nil, nil, func(*state.State) []rota.Verdict { return nil }, nil)
	for range 3 {
		q.wait(1, 30)
		local, _ = local.ApplyLocally(state.Event{Kind: state.EventVerdicts, At: q.now, Verdicts: q.drawVerdicts()})
		q.recordSelection(local)
	}
	if failovers := local.OwnFailovers(); len(failovers) > 0 {
		q.apply(state.Event{Kind: state.EventHold, Actor: "n0", Failovers: failovers})
	}
	if q.oneIn(2) {
		q.recoverAll()
	}
	if early := q.state.WithEarlyReturns(local, q.now); early != nil {
		q.recordSelection(early)
	}
}

func (q *sequence) resolve(name rota.Name) {
	first := 200 + q.below(12)
	addresses := []netip.Addr{address(first, false), address(first+1, false), address(first, true)}
	q.apply(state.Event{Kind: state.EventResolve, Resolved: []rota.ResolvedName{
		{Name: name, Addresses: pick(q, addresses, addresses[:2], addresses[1:]), Failing: q.oneIn(10)},
	}})
}

func (q *sequence) recoverAll() {
	e := state.Event{Kind: state.EventVerdicts}
	for _, id := range q.state.TargetIDs() {
		e.Verdicts = append(e.Verdicts, rota.Verdict{Target: id, Status: rota.Up, Since: q.now})
	}
	q.apply(e)
}

// drawEndpoints returns endpoints of the service that fail or change together.
func (q *sequence) drawEndpoints() []rota.Endpoint {
	v := q.state.Service(service)
	inGroup := q.drawGroup(v)
	return slices.DeleteFunc(slices.Clone(v.Endpoints), func(e rota.Endpoint) bool { return !inGroup(e) })
}

func (q *sequence) drawVerdicts() (verdicts []rota.Verdict) {
	v := rota.Verdict{Status: pick(q, rota.Up, rota.Down), Since: q.now, Weight: pick[uint8](q, 0, 0, 0, 0, 5, 100)}
	if q.oneIn(8) {
		v.Status = pick(q, rota.Draining, rota.Draining, rota.Unknown)
	}
	v.Unreachable = v.Status == rota.Down && q.oneIn(2)
	v.Closed = v.Unreachable && !q.oneIn(3)
	v.Disputed = q.oneIn(5)
	v.Withdrawn = q.oneIn(4)
	if len(q.spec.Sites) > 0 && v.Status == rota.Up && q.oneIn(4) {
		v.UnreachableFrom = []string{"ams"}
	}
	for _, e := range q.drawEndpoints() {
		for target := range e.Targets() {
			if target.Check.Path != otherCheck.Path || q.oneIn(2) {
				v.Target = target.ID
				verdicts = append(verdicts, v)
			}
		}
	}
	return verdicts
}

// drawOrder returns an override, a lift or a failback.
func (q *sequence) drawOrder() state.Event {
	if q.oneIn(4) {
		return state.Event{Kind: state.EventFailback, Failback: []rota.Name{service}}
	}
	o := rota.Override{
		Action: pick(q, rota.ActionDrain, pick(q, rota.ActionMaintenance, rota.ActionForceUp, rota.ActionForceDown)),
		Author: "alice", Reason: "test", Set: q.now, Expires: q.now.Add(5 * time.Minute),
	}
	if q.oneIn(5) {
		o.SetKind(rota.OverrideForFailover)
		o.Match = "site:ams"
	}
	set, lift := state.Event{Kind: state.EventOverride}, state.Event{Kind: state.EventLift}
	for _, e := range q.drawEndpoints() {
		o.Endpoint = rota.EndpointID{Service: service, Address: e.Address}
		set.Overrides = append(set.Overrides, o)
		lift.Lift = append(lift.Lift, o.Endpoint)
	}
	return pick(q, set, set, lift)
}
