package state

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// decideServices chooses the answer of every service that must be decided.
func (t *transaction) decideServices() {
	var selected []immutable.Entry[rota.Name, selection.Packed]
	var waiting []immutable.Entry[rota.Name, time.Time]
	decided, held := map[decisionKey]decision{}, map[rota.Name]holdChange{}
	atRisk := map[rota.Name][]selection.KeptHold{}
	for _, n := range slices.Sorted(maps.Keys(t.undecided)) { // in the order of the catalog, which is faster
		service := serviceNamed(t.state.Catalog().services, n)
		if service == nil {
			continue
		}
		v := new(service.kind.like)
		v.Name = n
		t.hideOwnFailures(n)
		prev := t.state.Selection(n)
		endpoints, decides := t.endpointsToDecide(v, service, prev)
		if !decides {
			t.state.waiting = immutable.Without(t.state.waiting, n)
			continue
		}
		t.reviewShift(v, endpoints, prev)
		d := t.decideOnce(decided, v, service, prev, endpoints)
		if v.Policy.Failback.TakesPerson() {
			held[n] = holdChange{prev.CountHeld(), d.movesClients}
		}
		if holds := t.holdsAtRisk(n, prev); len(holds) > 0 {
			atRisk[n] = holds
		}
		if d.unchanged {
			continue
		}
		if d.changesRecords {
			t.advanceOf(v)
		}
		if next := d.selection.Next(); next.IsZero() {
			t.state.waiting = immutable.Without(t.state.waiting, n)
		} else {
			waiting = append(waiting, immutable.Entry[rota.Name, time.Time]{Key: service.name, Value: next})
		}
		selected = append(selected, immutable.Entry[rota.Name, selection.Packed]{Key: service.name, Value: d.selection})
	}
	t.state.selections = immutable.WithAll(t.state.selections, selected)
	t.state.waiting = immutable.WithAll(t.state.waiting, waiting)
	for n, holds := range atRisk {
		t.reviewKeptHolds(n, holds)
	}
	for n, change := range held {
		t.noteHolds(n, change)
	}
	t.showOwnFailures()
}

// decision is what an event means for the selection of a service.
type decision struct {
	endpoints                 []selection.EndpointState // from which it was made
	selection                 selection.Packed
	unchanged, changesRecords bool
	movesClients              bool
}

// decisionKey has all that decide reads of a service, except its endpoints and its name.
type decisionKey struct {
	Steering
	was                             *serviceKind
	failback, released, respecified bool
}

// decideOnce is decide. Services that are steered alike share the result, because each costs a selection for every place.
func (t *transaction) decideOnce(decided map[decisionKey]decision, v *rota.Service, service *packedService, prev *selection.Selection, endpoints []selection.EndpointState) decision {
	was := service
	if t.before != t.state.Catalog() {
		was = serviceNamed(t.before.services, v.Name)
	}
	steering, shares := t.state.steeringOf(service)
	hasOwnPast := t.state.KeepsHold(v.Name) || t.state.hadFullShift(v.Name) || len(t.primaries[v.Name]) > 0
	if _, learns := t.holding[v.Name]; !shares || learns || hasOwnPast || v.Policy.Answers > 0 { // with Answers, a hash of the name chooses
		return t.decide(v, service, was, prev, endpoints)
	}
	key := decisionKey{Steering: steering, failback: t.failingBack[v.Name], released: t.releasing[v.Name], respecified: t.respecified[v.Name]}
	if was != nil {
		key.was = was.kind
	}
	d, known := decided[key]
	if !known || !slices.EqualFunc(d.endpoints, endpoints, selection.EndpointState.SelectsLike) {
		if d = t.decide(v, service, was, prev, endpoints); !d.selection.HasName() {
			decided[key] = d
		}
	}
	return d
}

// decide chooses the answer of a service. was is the service before the event, or nil.
func (t *transaction) decide(v *rota.Service, service, was *packedService, prev *selection.Selection, endpoints []selection.EndpointState) decision {
	next := t.input(v, endpoints).Select(prev, t.before.sitesOf(&cmp.Or(was, service).kind.like))
	next.At = t.now
	lasts := was != nil && t.keepsRecords(&was.kind.like, v)
	// Shares move all day, and would hide when and why the addresses last changed.
	if lasts && (next.SameAnswer(prev) || t.onlyShares && next.SameRecords(prev)) {
		next.At, next.Index = prev.At, prev.Index
		if next.Equal(prev) {
			return decision{endpoints: endpoints, unchanged: true}
		}
	}
	moves := !lasts || !next.SameRecords(prev)
	return decision{
		endpoints: endpoints, selection: t.selectionPacker.Pack(next, service.addresses), movesClients: moves,
		changesRecords: moves || v.Records.HasSRV(), // these also have weights and standbys
	}
}

// keepsRecords reports whether clients get the same records from the same selection as before the event.
func (t *transaction) keepsRecords(was, v *rota.Service) bool {
	derived := t.respecified[v.Name] && (was.Records != nil || v.Records != nil)
	return was.TTL == v.TTL && !derived && t.before.sitesOf(was) == t.state.Catalog().sitesOf(v)
}

// input returns what the answer of a service is selected from now.
func (t *transaction) input(v *rota.Service, endpoints []selection.EndpointState) selection.Input {
	s := t.state
	d := selection.Decision{
		Now: t.now, Index: s.index, Format: s.Format(), Local: s.DecidesAlone(),
		Failback: t.failingBack[v.Name], Released: t.releasing[v.Name], Edited: t.respecified[v.Name],
		KeptHolds: immutable.Value(s.keptHolds, v.Name), FullShift: s.fullShift(v, endpoints),
		Primaries: t.primaries[v.Name],
	}
	if held, ok := t.holding[v.Name]; ok {
		d.Held, d.OnlyHeld = held, t.onlyHeld
	}
	if s.health.freeze != nil {
		d.Now, d.Frozen = s.health.freeze.At, true
	}
	return selection.Input{
		Decision: d, Service: v, Endpoints: endpoints, Sites: s.Catalog().sitesOf(v), Resolved: s.resolved,
		Shift: s.shiftInForce(v, endpoints),
	}
}

// endpointsToDecide returns the endpoints to choose from, and false if the service keeps its selection.
func (t *transaction) endpointsToDecide(v *rota.Service, p *packedService, prev *selection.Selection) ([]selection.EndpointState, bool) {
	if t.state.IsLocal() {
		return t.decidesLocally(v, p, prev)
	}
	return t.endpointStates(p, &t.state.health), true
}

// endpointStates returns what is known of the endpoints of a service.
func (t *transaction) endpointStates(p *packedService, health *Health) []selection.EndpointState {
	v := &p.kind.like
	out := make([]selection.EndpointState, len(v.Endpoints))
	balance := immutable.Value(t.state.load.balances, p.name)
	for i, a := range p.endpoints() {
		out[i] = selection.EndpointState{Endpoint: &v.Endpoints[i], Address: a, Family: rota.AddressType(a), Priority: v.Endpoints[i].Priority}
		if x, _ := balance.Share(a); x.Percent() < 100 {
			out[i].LoadShare = x.Percent()
		}
		if t.state.overrides.strictest.Len() == 0 && !p.kind.hasStates() {
			continue
		}
		id := rota.EndpointID{Service: p.name, Address: a}
		o := withState(immutable.Value(t.state.overrides.strictest, id), id, v.Endpoints[i].State)
		if t.state.IsActive(o, t.state.at) {
			out[i].Override = o
			out[i].ServesAsLast = o.Action == rota.ActionDrain
		}
	}
	if v.Disabled { // the last known health stays
		return out
	}
	trial, _ := immutable.Get(health.trials, p.name)
	var asked []askedTarget
	var ids []rota.TargetID
	for i := range out {
		asked, ids = asked[:0], p.kind.deciding(ids[:0], i, out[i].Address, health.StatusInForce)
		for _, id := range ids {
			asked = append(asked, askedIn(health.verdictsInForce(), id))
		}
		t.state.excuseStarting(p, out[i].Address, asked)
		setHealth(&out[i], t.state.Catalog(), asked, trial)
		if passes := out[i].Health == rota.Up || out[i].Health == rota.Draining; passes && v.Policy.HasOnePrimary() {
			out[i].UpSince = lastChange(asked)
			out[i].RunsSince = health.observedUpSince(v.Endpoints[i], out[i].Address)
		}
		out[i].ApplyConditions()
	}
	if v.HasFlattened() {
		selection.FollowIPv4(out)
	}
	return out
}

// releaseReplaced ends the replaced addresses of services that a person has released, because their publishers write the new ones now.
func (t *transaction) releaseReplaced(services []rota.Name) {
	t.releasing = map[rota.Name]bool{}
	for _, n := range services {
		if sel := t.state.Selection(n); sel != nil && (sel.V4.ServesReplaced() || sel.V6.ServesReplaced()) {
			t.releasing[n] = true
			t.mustDecide(n)
		}
	}
}

// decideDue decides the services again whose answer may depend on the time.
func (t *transaction) decideDue() {
	for n, at := range immutable.All(t.state.waiting) {
		if !at.After(t.now) {
			t.mustDecide(n)
		}
	}
	for id := range immutable.All(t.state.overrides.strictest) {
		t.mustDecide(id.Service)
	}
}

// decideAll decides all services again.
func (t *transaction) decideAll() {
	for p := range immutable.Items(t.state.Catalog().services) {
		t.mustDecide(p.name)
	}
}
