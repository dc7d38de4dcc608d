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
			t.state.waiting = t.state.waiting.Without(n)
			continue
		}
		next := t.input(v, endpoints).Select(prev, t.before.sitesOf(&cmp.Or(was, service).kind.like))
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
			t.state.waiting = t.state.waiting.Without(n)
		} else {
			waiting = append(waiting, pentry[Name, time.Time]{service.name, next.Next})
		}
		selected = append(selected, pentry[Name, packedSelection]{service.name, t.selectionPacker.pack(next, service.addresses)})
	}
	t.state.selections, t.state.waiting = t.state.selections.WithAll(selected), t.state.waiting.WithAll(waiting)
}

// keepsRecords reports whether clients get the same records from the same selection as before the event.
func (t *transaction) keepsRecords(was, v *Service) bool {
	derived := t.respecified[v.Name] && (was.Records != nil || v.Records != nil)
	return was.TTL == v.TTL && !derived && t.before.sitesOf(was) == t.state.Catalog().sitesOf(v)
}

// input returns what the answer of a service is selected from now.
func (t *transaction) input(v *Service, endpoints []endpointState) Input {
	s := t.state
	d := decision{
		now: t.now, index: s.index, format: s.Format(), local: s.IsLocal(),
		failback: t.failingBack[v.Name], released: t.releasing[v.Name],
	}
	if s.health.freeze != nil {
		d.now, d.frozen = s.health.freeze.At, true
	}
	return Input{decision: d, Service: v, Endpoints: endpoints, Sites: s.Catalog().sitesOf(v), Resolved: s.resolved}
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
	balance := t.state.load.balances.Value(p.name)
	for i, a := range p.endpoints() {
		out[i] = endpointState{endpoint: &v.Endpoints[i], address: a, family: addressType(a), priority: v.Endpoints[i].Priority}
		if x, _ := balance.share(a); x.percent() < 100 {
			out[i].loadShare = x.percent()
		}
		if t.state.overrides.strictest.Len() == 0 {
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
	trial, _ := health.trials.Get(p.name)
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
