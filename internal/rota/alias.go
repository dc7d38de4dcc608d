package rota

import (
	"cmp"
	"hash/fnv"
	"net/netip"
	"slices"
)

// The addresses of an alias are probed like those of any host name, and people see them. But rota can give clients only all of them or none, and a CDN
// changes them often. So the selections of places have one candidate for each alias, which keeps its health and its hold when the addresses change.

// HasAliases reports whether clients may get an endpoint of the service as a CNAME.
func (v *Service) HasAliases() bool { return slices.ContainsFunc(v.ByName, isAlias) }

func isAlias(e Endpoint) bool { return e.Alias }

// aliasID returns what stands for the address in the candidate of an alias. It is in 100::/64, where no endpoint can be (RFC 6666).
func aliasID(n Name) netip.Addr {
	h := fnv.New64a()
	h.Write([]byte(n))
	return netip.AddrFrom16([16]byte(h.Sum([]byte{0: 1, 7: 0})))
}

// withAliasesJoined returns the endpoints that can be published, with one for each alias in place of its addresses.
func withAliasesJoined(v *Service, endpoints []endpointState, resolved ResolvedNames) []endpointState {
	out := withoutFunc(slices.Clip(endpoints), func(s endpointState) bool { return s.endpoint.Alias || s.address.Zone() != "" })
	for i := range v.ByName {
		e := &v.ByName[i]
		if !e.Alias {
			continue
		}
		var parts []endpointState
		addresses := resolved.AddressesOf(e.Name)
		for _, s := range endpoints {
			if s.endpoint.Name == e.Name || slices.Contains(addresses, s.address) { // two names of one CDN may have the same
				parts = append(parts, s)
			}
		}
		out = append(out, joinAddresses(new(resolved.withLookup(*e)), parts))
	}
	return out
}

// joinAddresses returns the state of an alias with these addresses. It has an override if all of them have one.
func joinAddresses(e *Endpoint, addresses []endpointState) endpointState {
	out := endpointState{endpoint: e, address: aliasID(e.Name), health: aliasHealth(addresses, nil)}
	if !slices.ContainsFunc(e.Checks, func(u Use) bool { return !u.Observe }) {
		out.health = Up
	}
	overridden := !slices.ContainsFunc(addresses, func(s endpointState) bool { return s.override == nil })
	for _, s := range addresses {
		if overridden && (out.override == nil || s.override.Action.strictness() < out.override.Action.strictness()) {
			out.override, out.servesAsLast = s.override, s.servesAsLast
		}
		if s.health == out.health && !s.since.Before(out.since) {
			out.since, out.unreachable, out.weight, out.trial, out.recovered = s.since, s.unreachable, s.weight, s.trial, s.recovered
		}
		for _, site := range s.unreachableFrom {
			if !slices.Contains(out.unreachableFrom, site) && aliasHealth(addresses, []string{site}) == Down {
				out.unreachableFrom = append(out.unreachableFrom, site)
			}
		}
	}
	if e.Conditions.NameFails {
		out.applyConditions()
	}
	return out
}

// aliasHealth returns the health of an alias for the clients of some sites: that of its best address. Its owner chooses among the addresses, and rota still
// probes for some minutes those that the owner has taken out. IPv6 counts only if no IPv4 address has a verdict, because clients fall back to IPv4.
func aliasHealth(addresses []endpointState, from []string) Status {
	for _, t := range addressTypes {
		var c StatusCounts
		for i := range addresses {
			switch s := &addresses[i]; {
			case s.family != t:
			case s.isUnreachableFrom(from):
				c.Down++
			default:
				c.Add(s.health)
			}
		}
		switch {
		case c.Up > 0:
			return Up
		case c.Draining > 0:
			return Draining
		case c.Down > 0:
			return Down
		}
	}
	return Unknown
}

// withAliasesInFamilies makes each alias a candidate of the families that can fail over to it: those with an address of a better rank. So a family that
// the nearest site lacks does not send all its clients to a standby. An alias before all addresses is a candidate of each family that the service has.
func withAliasesInFamilies(ranked []endpointState) []endpointState {
	out := withoutFunc(ranked, func(s endpointState) bool { return s.endpoint.Alias })
	addresses := out
	familiesWith := func(such func(endpointState) bool) []Type {
		return slices.DeleteFunc(slices.Clone(addressTypes[:]), func(t Type) bool {
			return !slices.ContainsFunc(addresses, func(s endpointState) bool { return s.family == t && such(s) })
		})
	}
	for _, alias := range ranked {
		if !alias.endpoint.Alias {
			continue
		}
		families := familiesWith(func(s endpointState) bool { return s.priority < alias.priority })
		if len(addresses) == 0 {
			families = []Type{TypeA}
		} else if len(families) == 0 {
			families = familiesWith(func(endpointState) bool { return true })
		}
		for _, alias.family = range families {
			out = append(out, alias)
		}
	}
	return out
}

func (m Candidate) isAlias() bool { return m.Alias != "" }

// splitAliases separates the aliases in the selection of a place from its addresses. A name has a CNAME or addresses, never both (RFC 1034 §3.6.2), so only
// one of the results has candidates that serve. The aliases do if one is the best that a family has, unless it is not up and an address is.
func (s *Selection) splitAliases() (addresses *Selection, aliases FamilyPick) {
	if !slices.ContainsFunc(s.V4.Candidates, Candidate.isAlias) && !slices.ContainsFunc(s.V6.Candidates, Candidate.isAlias) {
		return s, aliases
	}
	best4, best6 := s.V4.best(), s.V6.best()
	first, second, best := TypeA, TypeAAAA, best4
	if cmp.Or(best6.fitness()-best4.fitness(), oneIf(best6.isAlias())-oneIf(best4.isAlias())) > 0 {
		first, second, best = TypeAAAA, TypeA, best6
	}
	aliases = FamilyPick{Mode: s.Family(first).Mode, Since: s.Family(first).Since, FailedOverTo: s.FailedOverTo()}
	addresses = new(*s)
	addresses.byAddress = nil
	leftIn := func(m Candidate) bool { return !m.isAlias() && m.Cause.Origin() != ByPerson }
	for _, t := range []Type{first, second} {
		p := addresses.Family(t)
		p.Candidates = nil
		onlyAliases := !best.isAlias() && s.Family(t).best().isAlias() &&
			!slices.ContainsFunc(s.answered(t).Candidates, func(m Candidate) bool { return m.Serves() && !m.isAlias() })
		anyLeftIn := slices.ContainsFunc(s.Family(t).Candidates, leftIn)
		for _, m := range s.answered(t).Candidates {
			switch {
			case m.Serves() && (m.isAlias() != best.isAlias() || m.isAlias() && t == second):
				m.Step, m.Cause = StepPriority, CauseOtherType
			case onlyAliases && !m.isAlias() && (leftIn(m) || !anyLeftIn): // the family must not be empty
				m.Step, m.Cause = StepKept, CauseHealthIgnored
			}
			if !m.isAlias() {
				p.Candidates = append(p.Candidates, m)
			} else if p.Mode != ModeWithdrawn && aliases.candidate(m.Address) == nil {
				aliases.Candidates = append(aliases.Candidates, m)
			}
		}
		if best.isAlias() && p.Mode != ModeAbsent && p.Mode != ModeWithdrawn {
			p.Mode, p.Since = aliases.Mode, aliases.Since
		}
	}
	return addresses, aliases
}

// best returns the fittest candidate that serves, and of these one with the best priority. If none serves, the result does not.
func (p *FamilyPick) best() Candidate {
	best := Candidate{Step: StepEligible}
	for _, m := range p.Candidates {
		fitter := m.fitness() - best.fitness()
		if p.Mode == ModeWarmup && best.Serves() { // health does not count yet
			fitter = 0
		}
		if m.Serves() && cmp.Or(fitter, cmp.Compare(best.Priority, m.Priority)) > 0 {
			best = m
		}
	}
	return best
}

// fitness is higher for a candidate that is more likely to serve a client.
func (m Candidate) fitness() int {
	if !m.Serves() {
		return -1
	}
	return slices.Index([]Status{Down, Unknown, Draining, Up}, m.effectiveHealth())
}

// servingAliases returns the aliases that the clients of a place get. In a panic these are only the fittest, since a client gets one and cannot try another.
func (s *Selection) servingAliases() []Candidate {
	_, aliases := s.splitAliases()
	best := aliases.best().fitness()
	return slices.DeleteFunc(aliases.Candidates, func(m Candidate) bool { return !m.Serves() || aliases.Mode.Panic() && m.fitness() < best })
}

// sameAliases reports whether the same aliases answer for two selections of a place, or else the same addresses. Health decides that, too.
func (s *Selection) sameAliases(o *Selection) bool {
	a, _ := s.splitAliases()
	b, _ := o.splitAliases()
	return a == s && b == o || a.sameRecords(b) && slices.EqualFunc(s.servingAliases(), o.servingAliases(), func(x, y Candidate) bool { return x.Alias == y.Alias })
}

// heaviest returns the first candidate with the highest weight.
func heaviest(of []Candidate) Candidate {
	return slices.MaxFunc(of, func(a, b Candidate) int { return cmp.Compare(a.Counts(), b.Counts()) })
}

// withAliasAddresses returns the selection of a place for people: each alias is replaced by its addresses, which all has with their own health.
func (s *Selection) withAliasAddresses(all *Selection) *Selection {
	out, aliases := s.splitAliases()
	if out == s {
		return s
	}
	for _, t := range addressTypes {
		var added []Candidate
		replaced := func(a netip.Addr) bool { return out.Family(t).ServesReplaced() && out.Family(t).candidate(a) != nil } // it was configured before
		for _, own := range all.Family(t).Candidates {
			if alias := aliases.candidate(aliasID(own.Alias)); alias != nil && own.Cause != CauseRemoved && !replaced(own.Address) {
				added = append(added, alias.atAddress(own))
			}
		}
		switch p := out.Family(t); {
		case len(added) > 0 && (p.Mode == ModeAbsent || p.Mode == ModeWithdrawn):
			*p = aliases
			p.Candidates = added
		case len(added)+len(p.Candidates) == 0:
			*p = FamilyPick{}
		default: // replaced addresses must be the last ones
			p.Candidates = append(added, p.Candidates...)
		}
	}
	return out
}

// atAddress returns the candidate of an alias for one of its addresses.
func (m Candidate) atAddress(own Candidate) Candidate {
	switch {
	case m.Cause == CauseDown && own.Health != Down:
		m.Cause = CauseAliasDown
	case m.Health != Down && own.Health == Down && m.Cause.Origin() != ByPerson && m.Cause != CauseForcedUp:
		m.Step, m.Cause = StepEligible, CauseDown
	}
	m.Address, m.Health, m.New = own.Address, own.Health, own.New
	return m
}

// aliasRecords returns the records of a place while aliases answer.
func (s *Selection) aliasRecords(v *Service, format int) Records {
	addresses, aliases := s.splitAliases()
	serving := s.servingAliases()
	cname := RecordSet{Key: Key{s.Service, TypeCNAME}, TTL: v.TTL, Basis: s.basis(v, &aliases, format)}
	for _, m := range serving {
		cname.RRs = append(cname.RRs, RR{Target: m.Alias, Weight: m.Counts(), overLimit: m.Alias != heaviest(serving).Alias})
	}
	var out Records
	for _, t := range addressTypes {
		set := RecordSet{Key: Key{s.Service, t}, TTL: v.TTL, Empty: EmptyReplaced, Basis: cname.Basis}
		if p := addresses.Family(t); p.Mode != ModeWithdrawn {
			set.Replaced = s.addressSet(set.Key, v, &FamilyPick{Mode: ModeFallback, Candidates: p.Candidates}).Replaced
		}
		out = append(out, set)
	}
	return append(out, cname)
}

// followAliases moves the overrides of each alias of a service to the addresses that it has now.
func (s *overrideSet) followAliases(before, now *Service) {
	for _, alias := range now.ByName {
		idsIn := func(v *Service) (ids []EndpointID) {
			for _, e := range v.Endpoints {
				if e.Alias && e.Name == alias.Name {
					ids = append(ids, EndpointID{v.Name, e.Address})
				}
			}
			return ids
		}
		old, next := idsIn(before), idsIn(now)
		if len(old) == 0 || len(next) == 0 || slices.ContainsFunc(old, func(id EndpointID) bool { return s.of(id) == nil }) {
			continue
		}
		overrides := s.of(old[0])
		for _, id := range old {
			s.set(id, nil)
		}
		for _, id := range next {
			var moved []*Override
			for _, o := range overrides {
				moved = append(moved, new(*o))
				moved[len(moved)-1].Endpoint = id
			}
			s.set(id, moved)
		}
	}
}
