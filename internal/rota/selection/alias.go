package selection

import (
	"cmp"
	"hash/fnv"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// The addresses of an alias are probed like those of any host name, and people see them. But rota can give clients only all of them or none, and a CDN
// changes them often. So the selections of places have one candidate for each alias, which keeps its health and its history when the addresses change.

// aliasID returns what stands for the address in the candidate of an alias. It is in 100::/64, where no endpoint can be (RFC 6666).
func aliasID(n rota.Name) netip.Addr {
	h := fnv.New64a()
	h.Write([]byte(n))
	return netip.AddrFrom16([16]byte(h.Sum([]byte{0: 1, 7: 0})))
}

// withAliasesJoined returns the endpoints that can be published, with one for each alias in place of its addresses.
func withAliasesJoined(v *rota.Service, endpoints []EndpointState, resolved rota.ResolvedNames) []EndpointState {
	out := immutable.WithoutFunc(slices.Clip(endpoints), func(s EndpointState) bool { return s.Endpoint.Alias || s.Address.Zone() != "" })
	for i := range v.ByName {
		e := &v.ByName[i]
		if !e.Alias {
			continue
		}
		var parts []EndpointState
		addresses := resolved.AddressesFor(e)
		for _, s := range endpoints {
			if s.Endpoint.Name == e.Name || slices.Contains(addresses, s.Address) { // two names of one CDN may have the same
				parts = append(parts, s)
			}
		}
		out = append(out, joinAddresses(new(resolved.WithLookup(*e)), parts))
	}
	return out
}

// joinAddresses returns the state of an alias with these addresses. It has an override if all of them have one.
func joinAddresses(e *rota.Endpoint, addresses []EndpointState) EndpointState {
	out := EndpointState{Endpoint: e, Address: aliasID(e.Name), Health: aliasHealth(addresses, nil)}
	if !slices.ContainsFunc(e.Checks, func(u rota.Use) bool { return !u.Observe }) {
		out.Health = rota.Up
	}
	overridden := !slices.ContainsFunc(addresses, func(s EndpointState) bool { return s.Override == nil })
	for _, s := range addresses {
		if overridden && (out.Override == nil || s.Override.Action.Strictness() < out.Override.Action.Strictness()) {
			out.Override, out.ServesAsLast = s.Override, s.ServesAsLast
		}
		if s.Health == out.Health && !s.Since.Before(out.Since) {
			out.Since, out.Unreachable, out.Weight, out.Trial, out.Recovered = s.Since, s.Unreachable, s.Weight, s.Trial, s.Recovered
			out.Closed = s.Closed
		}
		for _, site := range s.UnreachableFrom {
			if !slices.Contains(out.UnreachableFrom, site) && aliasHealth(addresses, []string{site}) == rota.Down {
				out.UnreachableFrom = append(out.UnreachableFrom, site)
			}
		}
	}
	out.Disputed = isAliasDisputed(addresses, out.Health)
	if e.Conditions.NameFails {
		out.ApplyConditions()
	}
	return out
}

// aliasHealth returns the health of an alias for the clients of some sites: that of its best address. Its owner chooses among the addresses, and rota still
// probes for some minutes those that the owner has taken out, unless all others fail. IPv6 counts only if no IPv4 address has a verdict, because clients fall back to IPv4.
func aliasHealth(addresses []EndpointState, from []string) rota.Status {
	for _, t := range rota.AddressTypes {
		best := rota.Unknown
		for i := range addresses {
			switch s := &addresses[i]; {
			case s.Family != t:
			case s.isUnreachableFrom(from):
				best = rota.Better(best, rota.Down)
			default:
				best = rota.Better(best, s.Health)
			}
		}
		if best != rota.Unknown {
			return best
		}
	}
	return rota.Unknown
}

// withAliasesInFamilies makes each alias a candidate of the families that can fail over to it: those with an address of a better rank. So a family that
// the nearest site lacks does not send all its clients to a standby. An alias before all addresses is a candidate of each family that the service has.
func withAliasesInFamilies(ranked []EndpointState) []EndpointState {
	out := immutable.WithoutFunc(ranked, func(s EndpointState) bool { return s.Endpoint.Alias })
	addresses := out
	familiesWith := func(such func(EndpointState) bool) []rota.Type {
		return slices.DeleteFunc(slices.Clone(rota.AddressTypes[:]), func(t rota.Type) bool {
			return !slices.ContainsFunc(addresses, func(s EndpointState) bool { return s.Family == t && such(s) })
		})
	}
	for _, alias := range ranked {
		if !alias.Endpoint.Alias {
			continue
		}
		families := familiesWith(func(s EndpointState) bool { return s.Priority < alias.Priority })
		if len(addresses) == 0 {
			families = []rota.Type{rota.TypeA}
		} else if len(families) == 0 {
			families = familiesWith(func(EndpointState) bool { return true })
		}
		for _, alias.Family = range families {
			out = append(out, alias)
		}
	}
	return out
}

// IsAlias reports whether clients get a CNAME instead of the address.
func (m Candidate) IsAlias() bool { return m.Alias != "" }

// splitAliases separates the aliases in the selection of a place from its addresses. A name has a CNAME or addresses, never both (RFC 1034 §3.6.2), so only
// one of the results has candidates that serve. The aliases do if one is the best that a family has, unless it is not up and an address is.
func (s *Selection) splitAliases() (addresses *Selection, aliases FamilyPick) {
	if !slices.ContainsFunc(s.V4.Candidates, Candidate.IsAlias) && !slices.ContainsFunc(s.V6.Candidates, Candidate.IsAlias) {
		return s, aliases
	}
	best4, best6 := s.V4.best(), s.V6.best()
	first, second, best := rota.TypeA, rota.TypeAAAA, best4
	if cmp.Or(best6.fitness()-best4.fitness(), rota.OneIf(best6.IsAlias())-rota.OneIf(best4.IsAlias())) > 0 {
		first, second, best = rota.TypeAAAA, rota.TypeA, best6
	}
	aliases = FamilyPick{Mode: s.Family(first).Mode, Since: s.Family(first).Since, FailedOverTo: s.FailedOverTo()}
	addresses = new(*s)
	addresses.byAddress = nil
	leftIn := func(m Candidate) bool { return !m.IsAlias() && m.Cause.Origin() != ByPerson }
	for _, t := range []rota.Type{first, second} {
		p := addresses.Family(t)
		p.Candidates = nil
		onlyAliases := !best.IsAlias() && s.Family(t).best().IsAlias() &&
			!slices.ContainsFunc(s.Answered(t).Candidates, func(m Candidate) bool { return m.Serves() && !m.IsAlias() })
		anyLeftIn := slices.ContainsFunc(s.Family(t).Candidates, leftIn)
		for _, m := range s.Answered(t).Candidates {
			switch {
			case m.Serves() && (m.IsAlias() != best.IsAlias() || m.IsAlias() && t == second):
				m.Step, m.Cause = StepPriority, CauseOtherType
			case onlyAliases && !m.IsAlias() && (leftIn(m) || !anyLeftIn): // the family must not be empty
				m.Step, m.Cause = StepKept, CauseHealthIgnored
			}
			if !m.IsAlias() {
				p.Candidates = append(p.Candidates, m)
			} else if p.Mode != ModeWithdrawn && aliases.Candidate(m.Address) == nil {
				aliases.Candidates = append(aliases.Candidates, m)
			}
		}
		if best.IsAlias() && p.Mode != ModeAbsent && p.Mode != ModeWithdrawn {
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
	return slices.Index([]rota.Status{rota.Down, rota.Unknown, rota.Draining, rota.Up}, m.EffectiveHealth())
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
	return a == s && b == o || a.SameRecords(b) && slices.EqualFunc(s.servingAliases(), o.servingAliases(), func(x, y Candidate) bool { return x.Alias == y.Alias })
}

// heaviest returns the first candidate with the highest weight. Of the sides of a shift it prefers SideRest.
func heaviest(of []Candidate) Candidate {
	return slices.MaxFunc(of, func(a, b Candidate) int {
		return cmp.Or(cmp.Compare(b.Shift, a.Shift), cmp.Compare(a.Counts(), b.Counts()))
	})
}

// WithAliasAddresses returns the selection of a place for people: each alias is replaced by its addresses, which all has with their own health.
func (s *Selection) WithAliasAddresses(all *Selection) *Selection {
	out, aliases := s.splitAliases()
	if out == s {
		return s
	}
	for _, t := range rota.AddressTypes {
		var added []Candidate
		replaced := func(a netip.Addr) bool { return out.Family(t).ServesReplaced() && out.Family(t).Candidate(a) != nil } // it was configured before
		for _, own := range all.Family(t).Candidates {
			if alias := aliases.Candidate(aliasID(own.Alias)); alias != nil && own.Cause != CauseRemoved && !replaced(own.Address) {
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
	case m.Cause == CauseDown && own.Health != rota.Down:
		m.Cause = CauseAliasDown
	case m.Health != rota.Down && own.Health == rota.Down && m.Cause.Origin() != ByPerson && m.Cause != CauseForcedUp:
		m.Step, m.Cause = StepEligible, CauseDown
	}
	m.Address, m.Health, m.New = own.Address, own.Health, own.New
	return m
}

// aliasRecords returns the records of a place while aliases answer.
func (s *Selection) aliasRecords(v *rota.Service) Records {
	addresses, aliases := s.splitAliases()
	serving := s.servingAliases()
	cname := RecordSet{Key: rota.Key{Name: s.Service, Type: rota.TypeCNAME}, TTL: v.TTL, Basis: s.Basis(v, &aliases)}
	for _, m := range serving {
		if m.Cause == CauseReplaced {
			// Basis looks for replaced endpoints at the end of a family. Here the aliases of the other family may follow.
			cname.Basis = BasisNeverUp
		}
		cname.RRs = append(cname.RRs, RR{Target: m.Alias, Weight: m.Counts(), Shift: m.dividingShift(), overLimit: m.Alias != heaviest(serving).Alias})
	}
	var out Records
	for _, t := range rota.AddressTypes {
		set := RecordSet{Key: rota.Key{Name: s.Service, Type: t}, TTL: v.TTL, Empty: EmptyReplaced, Basis: cname.Basis}
		if p := addresses.Family(t); p.Mode != ModeWithdrawn {
			set.Replaced = s.addressSet(set.Key, v, &FamilyPick{Mode: ModeFallback, Candidates: p.Candidates}).Replaced
		}
		out = append(out, set)
	}
	return append(out, cname)
}
