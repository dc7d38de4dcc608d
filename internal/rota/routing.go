package rota

// Routing returns where the clients of each place of a service go with the health of now, or nil if the service has
// no selection.
func (s *State) Routing(n Name) *Routing {
	sel := s.Selection(n)
	if sel == nil {
		return nil
	}
	t := &transaction{state: s, now: s.at}
	return t.input(s.Service(n), t.endpointStates(serviceNamed(s.Catalog().services, n), &s.health)).Routing(sel)
}

// Routes returns a route for each place, or nil if the service has no PlaceNearest.
func (s *State) Routes(n Name) []Route {
	if v := s.Service(n); v == nil || !isPlaced(v) || s.Selection(n).countPlaces() == 0 {
		return nil
	}
	return s.Routing(n).Routes()
}

// SpillFor returns how many percent of the client networks of a place get other records than those of RecordsFor, and these. They have the same types.
func (s *State) SpillFor(n Name, p Place) (percent int, to Records) {
	x, sel := s.SpillInForce(n, p)
	if sel == nil {
		return 0, nil
	}
	return x.Percent, sel.records(s.Service(n), s.Format(), false)
}

// SpillInForce returns the spill of a place and what its clients get, or nil.
func (s *State) SpillInForce(n Name, p Place) (Spill, *Selection) {
	b, sites := s.Balance(n), s.Catalog().SiteMap()
	if b == nil || p >= sites.Places() || b.spill(sites.Name(p)).Percent == 0 || s.Selection(n) == nil {
		return Spill{}, nil
	}
	return s.Routing(n).Spilling(p).inForce(b)
}

// SelectionFor returns the answer of a service for the clients of one place, or nil if there is no such service. With PlaceNearest or aliases it has only
// the endpoints that they may use, and Candidate.Priority is a rank from 1.
func (s *State) SelectionFor(n Name, p Place) *Selection {
	all := s.Selection(n)
	if all.countPlaces() == 0 {
		return all
	}
	return all.ofPlace(p).withAliasAddresses(all)
}
