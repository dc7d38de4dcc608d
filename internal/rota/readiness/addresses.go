package readiness

import (
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// families is a set of IP versions.
type families uint8

const (
	ipv4 families = 1 << iota
	ipv6
)

func familyOf(a netip.Addr) families {
	if a.Is4() {
		return ipv4
	}
	return ipv6
}

func (f families) String() string {
	if f == ipv6 {
		return "IPv6"
	}
	return "IPv4"
}

// familiesByRecord returns the IP versions with which clients can use the record of each endpoint that counts. An alias
// has those of its addresses. rota does not look up a fallback, so a fallback counts for both.
func (s *service) familiesByRecord(counts func(position int) bool) map[selection.RR]families {
	out := map[selection.RR]families{}
	if s.Safety.OnAllDown == rota.OnAllDownFallback {
		out[selection.RR{Target: s.Safety.Fallback}] = ipv4 | ipv6
	}
	for i, e := range s.endpoints {
		switch {
		case !counts(i):
		case e.OnlyMonitored(): // its addresses are not looked up either
			out[recordOf(e.Endpoint)] = ipv4 | ipv6
		default:
			out[recordOf(e.Endpoint)] |= familyOf(e.Address)
		}
	}
	return out
}

// familiesInUse returns for each place the IP versions that its clients can use now.
func (s *service) familiesInUse() (byPlace []families) {
	known := map[selection.RR]families{}
	for _, e := range s.endpoints {
		// An alias stays in the answer while its IPv6 addresses are down, and its clients then use only IPv4.
		isAvoided := e.Alias && e.Address.Is6() && e.health == rota.Down
		if !e.OnlyMonitored() && !isAvoided {
			known[recordOf(e.Endpoint)] |= familyOf(e.Address)
		}
	}
	for answer := range s.now.Answers() {
		var used families
		for _, set := range answer {
			for _, rr := range set.RRs {
				used |= known[dataOf(rr)]
			}
		}
		byPlace = append(byPlace, used)
	}
	return byPlace
}

// familyWithoutSpare returns an IP version that clients use at a machine, and that no other machine has. It returns 0
// if there is none.
func (s *service) familyWithoutSpare(m *machine) families {
	var used, spare families
	for _, e := range s.endpoints {
		switch {
		case !m.has(e.Address):
			spare |= familyOf(e.Address)
		case e.answered:
			used |= familyOf(e.Address)
		}
	}
	if lacking := used &^ spare; lacking&ipv4 == 0 {
		return lacking
	}
	return ipv4
}

// nameWithoutMachine returns why an endpoint that is configured by its host name adds no machine, or "". The state has
// each address only once, so such a service looks as if it had one endpoint fewer.
func (j *Judge) nameWithoutMachine(v *rota.Service) string {
	if len(v.ByName) == 0 {
		return ""
	}
	endpoints := v.Indexed().ByAddress
	for i := range v.ByName {
		named := &v.ByName[i]
		addresses := j.facts.State.Resolved().AddressesFor(named)
		if len(addresses) == 0 && len(v.Endpoints) > 0 {
			return "the host name " + named.Name.Short() + " has no address"
		}
		for _, a := range addresses {
			if e := endpoints.Find(a); e != nil && e.Name != named.Name {
				return "the host name " + named.Name.Short() + " leads to " + a.String() + ", which is already an endpoint"
			}
		}
	}
	return ""
}

// isPublic reports whether an address can be reached from the Internet.
func isPublic(a netip.Addr) bool {
	return a.IsGlobalUnicast() && !a.IsPrivate() && !carrierGradeNAT.Contains(a)
}

// judgeAddresses asks whether clients could use the addresses of the standbys. A passing check shows only that rota can.
func (s *service) judgeAddresses() {
	isAnswered := func(such func(netip.Addr) bool) bool {
		return slices.ContainsFunc(s.endpoints, func(e endpoint) bool { return e.answered && such(e.Address) })
	}
	isPrivate := func(a netip.Addr) bool { return !isPublic(a) }
	// If clients get a private address now, then they can use such addresses, and a proxy is set up to reach them.
	if !isAnswered(isPublic) || isAnswered(isPrivate) {
		return
	}
	isPrivateStandby := func(e *endpoint) bool { return !e.Alias && isPrivate(e.Address) }
	private := s.labelsWhere(isPrivateStandby)
	if len(private) == 0 {
		return
	}
	subject := listed(private)
	if i := slices.IndexFunc(s.published, s.isProxiedAt); i >= 0 {
		hasPublicSpare := slices.ContainsFunc(s.endpoints, func(e endpoint) bool {
			return !isPrivateStandby(&e) && !s.machines[0].has(e.Address)
		})
		evidence := "publisher " + s.published[i].Name + " would refuse the private address " + subject +
			", because its proxy serves the name"
		cure := "give the standby a public address; to probe its private address, set `monitor`"
		s.add(defect(StandbyRefused, subject, evidence, cure).neverIf(!hasPublicSpare))
		return
	}
	if loopback := s.labelsWhere(func(e *endpoint) bool { return !e.Alias && e.Address.IsLoopback() }); len(loopback) > 0 {
		subject = listed(loopback)
		s.add(risk(NoStandby, subject, "the standby "+subject+" is a loopback address, so each client would connect to itself",
			"write the address at which clients reach the standby"))
		return
	}
	s.add(notTried(rota.ConditionStandby, "",
		"a standby has a private address, and rota does not know whether all clients can reach it"))
}

// isProxiedAt reports whether a new address of the service would be behind the proxy of an outlet.
func (s *service) isProxiedAt(o *outlet) bool {
	isProxiedNow := slices.ContainsFunc(rota.AnswerTypes, func(t rota.Type) bool {
		return o.zone.FixedTTLs[rota.Key{Name: s.Name, Type: t}]
	})
	return o.ProxiesNew != nil && o.ProxiesNew(isProxiedNow)
}

// IsProxied reports whether a publisher of a service puts its proxy before the endpoints. A dry run counts too, because
// the proxy does not depend on rota's writes.
func (j *Judge) IsProxied(v *rota.Service) bool {
	s := &service{Judge: j, Service: v}
	return slices.ContainsFunc(v.Publish, func(name string) bool {
		p := s.publisher(name)
		return p != nil && s.isProxiedAt(s.outletOf(p, s.zoneIn(name)))
	})
}
