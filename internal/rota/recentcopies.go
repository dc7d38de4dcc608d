package rota

import (
	"net/netip"
	"sync"
)

// manyEndpoints is the size of packedAddresses from which copies are kept, in bytes: about 100 IPv4 addresses.
const manyEndpoints = 512

// recentCopies keeps the last copy that was made of a service with many endpoints, and of a selection. Callers often ask for the same one for each of its endpoints.
type recentCopies struct {
	mu        sync.Mutex // guards the fields below
	service   *Service
	ofService packedService // that service is a copy of

	selection   *Selection
	ofSelection packedSelection // that selection is a copy of
}

// unpackService returns a copy of the service, or nil for nil.
func (r *recentCopies) unpackService(p *packedService) *Service {
	if p == nil || len(p.addresses) < manyEndpoints {
		return p.unpack()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.service == nil || r.ofService != *p {
		r.service, r.ofService = p.unpack(), *p
	}
	return r.service
}

// unpackSelection returns a copy of the selection of a service, or nil.
func (r *recentCopies) unpackSelection(p packedSelection, of Name) *Selection {
	if len(p.addresses) < manyEndpoints {
		return p.unpack(of)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.selection == nil || r.ofSelection != p || r.selection.Service != of {
		r.selection, r.ofSelection = p.unpack(of), p
		r.selection.byAddress = map[netip.Addr]*Candidate{}
		for _, list := range r.selection.candidates() {
			for i := range *list {
				r.selection.byAddress[(*list)[i].Address] = &(*list)[i]
			}
		}
	}
	return r.selection
}

// Copies has the memory for one copy of a service and one of a selection. It is for a caller that reads very many, one after the other, and would otherwise make
// a kilobyte of garbage for each. The zero value is ready.
type Copies struct {
	service    Service
	endpoints  []Endpoint
	selection  Selection
	candidates []Candidate
}

// Service is State.Service, but the result is valid only until the next call.
func (c *Copies) Service(s *State, n Name) *Service {
	p := serviceNamed(s.compiled().services, n)
	if p == nil {
		return nil
	}
	endpoints := p.kind.like.Endpoints
	if len(endpoints) > 0 {
		c.endpoints = append(c.endpoints[:0], endpoints...)
		endpoints = c.endpoints
	}
	c.service = p.unpackWith(endpoints)
	return &c.service
}

// Selection is State.Selection, but the result is valid only until the next call.
func (c *Copies) Selection(s *State, n Name) *Selection {
	p, ok := s.selections.get(n)
	if !ok {
		return nil
	}
	c.candidates = p.unpackTo(&c.selection, n, c.candidates)
	return &c.selection
}

// spareCopies are for functions that read one service.
var spareCopies = sync.Pool{New: func() any { return new(Copies) }}
