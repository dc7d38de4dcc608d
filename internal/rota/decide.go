package rota

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// decideServices chooses the answer of every service that must be decided.
func (t *transaction) decideServices() {
	var selected []pentry[Name, packedSelection]
	var waiting []pentry[Name, time.Time]
	for _, n := range slices.Sorted(maps.Keys(t.undecided)) { // in the order of the catalog, which is faster
		service := serviceNamed(t.state.Catalog().services, n)
		if service == nil {
			continue
		}
		v := new(service.kind.like)
		v.Name = n
		prev := t.state.Selection(n)
		was := service
		if t.before != t.state.Catalog() {
			was = serviceNamed(t.before.services, n)
		}
		endpoints, decides := t.endpointsToDecide(v, service, prev)
		if !decides {
			t.state.waiting = t.state.waiting.without(n)
			continue
		}
		var next *Selection
		if d := t.decision(n); needsPlaces(v, prev) {
			before := t.before.sitesOf(&cmp.Or(was, service).kind.like)
			next = unite(v, endpoints, prev, d, newPlaceChooser(t.state, v, endpoints, d).chooseAll(prev, before))
		} else {
			next = choose(v, endpoints, prev, d)
		}
		next.At = t.now
		lasts := was != nil && t.keepsRecords(&was.kind.like, v)
		// Shares move all day, and would hide when and why the addresses last changed.
		if lasts && (next.sameAnswer(prev) || t.onlyShares && next.sameRecords(prev)) {
			next.At, next.Index = prev.At, prev.Index
			if next.equal(prev) {
				continue
			}
		}
		if !lasts || !next.sameRecords(prev) || v.Records.hasSRV() { // these also have weights and standbys
			t.advanceOf(v)
		}
		if next.Next.IsZero() {
			t.state.waiting = t.state.waiting.without(n)
		} else {
			waiting = append(waiting, pentry[Name, time.Time]{service.name, next.Next})
		}
		selected = append(selected, pentry[Name, packedSelection]{service.name, t.selectionPacker.pack(next, service.addresses)})
	}
	t.state.selections, t.state.waiting = t.state.selections.withAll(selected), t.state.waiting.withAll(waiting)
}

// keepsRecords reports whether clients get the same records from the same selection as before the event.
func (t *transaction) keepsRecords(was, v *Service) bool {
	derived := t.respecified[v.Name] && (was.Records != nil || v.Records != nil)
	return was.TTL == v.TTL && !derived && t.before.sitesOf(was) == t.state.Catalog().sitesOf(v)
}

func (t *transaction) decision(n Name) decision {
	d := decision{now: t.now, index: t.state.index, format: t.state.Format(), local: t.state.IsLocal(), failback: t.failingBack[n], released: t.releasing[n]}
	if t.state.health.freeze != nil {
		d.now, d.frozen = t.state.health.freeze.At, true
	}
	return d
}

// endpointsToDecide returns the endpoints to choose from, and false if the service keeps its selection.
func (t *transaction) endpointsToDecide(v *Service, p *packedService, prev *Selection) ([]endpointState, bool) {
	if t.state.IsLocal() {
		return t.decidesLocally(v, p, prev)
	}
	return t.endpointStates(p, &t.state.health), true
}

// endpointStates returns what is known of the endpoints of a service.
func (t *transaction) endpointStates(p *packedService, health *Health) []endpointState {
	v := &p.kind.like
	out := make([]endpointState, len(v.Endpoints))
	balance := t.state.load.balances.value(p.name)
	for i, a := range p.endpoints() {
		out[i] = endpointState{endpoint: &v.Endpoints[i], address: a, family: addressType(a), priority: v.Endpoints[i].Priority}
		if x, _ := balance.share(a); x.percent() < 100 {
			out[i].loadShare = x.percent()
		}
		if t.state.overrides.strictest.len() == 0 {
			continue
		}
		if o := t.state.Override(EndpointID{p.name, a}); t.state.IsActive(o, t.state.at) {
			out[i].override = o
			out[i].servesAsLast = o.Action == ActionDrain && t.state.Format() > 1
		}
	}
	if v.Disabled { // the last known health stays
		return out
	}
	trial, _ := health.trials.get(p.name)
	var asked []askedTarget
	for i := range out {
		asked = asked[:0]
		for c := range p.kind.required(i) {
			asked = append(asked, askedIn(health.verdictsInForce(), p.kind.target(i, out[i].address, c)))
		}
		out[i].setHealth(t.state.Catalog(), asked, trial)
		out[i].applyConditions()
	}
	return out
}
