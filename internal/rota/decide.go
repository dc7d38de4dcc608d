package rota

import (
	"slices"
	"sync"
	"time"
)

// decisionMemory is what deciding a service needs only for a moment. It is used again, because most events have a single verdict, and would otherwise spend much of
// their time on allocations.
type decisionMemory struct {
	last      Copies
	service   Service
	endpoints []endpointState
	asked     serviceVerdicts
	chooser   chooser
}

var spareDecisionMemory = sync.Pool{New: func() any { return new(decisionMemory) }}

// decideServices chooses the answer of every service that must be decided.
func (t *transaction) decideServices() {
	memory := spareDecisionMemory.Get().(*decisionMemory)
	defer spareDecisionMemory.Put(memory)
	var selected []pentry[Name, packedSelection]
	var waiting []pentry[Name, time.Time]
	for n := range t.undecided {
		service := serviceNamed(t.compiled().services, n)
		if service == nil {
			continue
		}
		v := &memory.service
		*v = service.kind.like
		v.Name = n
		prev := memory.last.Selection(&t.State, n)
		d := decision{now: t.now, index: t.index, format: t.Format(), failback: t.failingBack[n], released: t.releasing[n]}
		if t.freeze != nil {
			d.now, d.frozen = t.freeze.At, true
		}
		next := memory.chooser.choose(v, t.endpointStates(service, memory), prev, d)
		next.At = t.now
		was := service
		if t.before != t.compiled() {
			was = serviceNamed(t.before.services, n)
		}
		lasts := was != nil && was.kind.like.TTL == v.TTL
		if lasts && next.sameAnswer(prev) {
			next.At, next.Index = prev.At, prev.Index
			if next.equal(prev) {
				continue
			}
		}
		if !lasts || !next.sameRecords(prev) {
			t.advanceOf(v)
		}
		if next.Next.IsZero() {
			t.waiting = t.waiting.without(n)
		} else {
			waiting = append(waiting, pentry[Name, time.Time]{service.name, next.Next})
		}
		selected = append(selected, pentry[Name, packedSelection]{service.name, t.selectionPacker.pack(next, service.addresses)})
	}
	t.selections, t.waiting = t.selections.withAll(selected), t.waiting.withAll(waiting)
}

// endpointStates returns what is known of the endpoints of a service. The result is valid until the next use of memory.
func (t *transaction) endpointStates(p *packedService, memory *decisionMemory) []endpointState {
	v := &p.kind.like
	out := slices.Grow(memory.endpoints[:0], len(v.Endpoints))[:len(v.Endpoints)]
	memory.endpoints = out
	for i, a := range p.endpoints() {
		out[i] = endpointState{endpoint: &v.Endpoints[i], address: a}
		if t.overrides.len() == 0 {
			continue
		}
		if o := t.Override(EndpointID{p.name, a}); t.IsActive(o, t.at) {
			out[i].override = o
			out[i].servesAsLast = o.Action == ActionDrain && t.Format() > 1
		}
	}
	if v.Disabled { // the last known health stays
		return out
	}
	memory.asked.read(p, t.verdictsInForce())
	trial, _ := t.trials.get(p.name)
	for i := range out {
		t.health(&out[i], memory.asked.of(i), trial)
		out[i].applyConditions()
	}
	return out
}

// serviceVerdicts are the verdicts on the targets of the required checks of a service.
type serviceVerdicts struct {
	all     []askedTarget
	starts  []int  // in all, of each endpoint; the last is the length of all
	ids     []byte // of all targets, one after the other, so that they need only one allocation
	idEnds  []int
	entries []pentry[TargetID, *Verdict] // for the search
}

// read replaces the targets by those of a service.
func (a *serviceVerdicts) read(p *packedService, verdicts pmap[TargetID, *Verdict]) {
	a.entries, a.starts, a.ids, a.idEnds = a.entries[:0], append(a.starts[:0], 0), a.ids[:0], a.idEnds[:0]
	for i, address := range p.endpoints() {
		for c := range p.kind.required(i) {
			a.ids = appendTargetID(a.ids, p.kind.probed(i, address), c.key)
			a.idEnds = append(a.idEnds, len(a.ids))
		}
		a.starts = append(a.starts, len(a.idEnds))
	}
	ids, start := TargetID(a.ids), 0
	for _, end := range a.idEnds {
		a.entries, start = append(a.entries, pentry[TargetID, *Verdict]{key: ids[start:end]}), end
	}
	a.all = appendAsked(a.all[:0], verdicts, a.entries)
}

// of returns those of the endpoint at position i.
func (a *serviceVerdicts) of(i int) []askedTarget { return a.all[a.starts[i]:a.starts[i+1]] }
