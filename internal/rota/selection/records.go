package selection

import (
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Records are the RRsets of a service's name, in the order A, AAAA, CNAME. A type that rota has nothing to say about is missing.
type Records []RecordSet

// RecordSet is one RRset of a service, with what a name server or a publisher has to know about it.
type RecordSet struct {
	rota.Key
	TTL   uint32 // seconds
	RRs   []RR   // in the order of the configuration
	Empty Empty  // why there are no RRs
	Basis Basis

	// Former is data that rota may have published before, sorted. If there is any, another DNS loses only this: its other records of the type are
	// somebody else's.
	Former []string

	// Replaced has all endpoints while the fallback answers. The apex of a zone can have no CNAME (RFC 1034 §3.6.2), so it has these instead.
	Replaced []RR
}

// RR is one record: an address, or the target of a CNAME.
type RR struct {
	Address netip.Addr
	Target  rota.Name
	Weight  uint64 // Candidate.Counts
	Last    bool   // it comes after the others, because its checks fail and only a panic keeps it
	Shift   uint8  // with SideTarget: the percentage of the answers that this side gets, 1 to 99
	Site    uint16 // only with PickSticky: a number that the addresses of one site share; 0: none

	overLimit bool // it only takes turns in rota's own name server
}

// String returns the data of the record as RRset has it.
func (r RR) String() string {
	if r.Target != "" {
		return r.Target.String()
	}
	return r.Address.String()
}

// Empty says why an RRset has no records, and so whether a DNS may lose those that it has.
type Empty uint8

// The reasons for an RRset without records.
const (
	EmptyNever      Empty = iota // the RRset has to have a record
	EmptyReplaced                // other records of the name answer instead; it may be emptied only if the name has some of those
	EmptyConfigured              // the operator chose it: on_all_down is none, or the name has no endpoint any more
)

// Basis says what is known about the endpoints of an RRset. A proven endpoint is up, or was up before. rota's own name server has no older records,
// so it answers with the RRset in each case.
type Basis uint8

// What an RRset is based on.
const (
	BasisProven  Basis = iota // other name servers get the RRset
	BasisWarmup               // too few have a verdict, so it has the best priority; other name servers keep their records
	BasisNeverUp              // none was ever up; other name servers keep their records, and only a name without any gets these
)

// Of returns the RRset of a type. If there is none, the result has no records.
func (r Records) Of(t rota.Type) RecordSet {
	for i := range r {
		if r[i].Type == t {
			return r[i]
		}
	}
	return RecordSet{}
}

// Alias returns the fallback or the first alias that answers now, or "".
func (r Records) Alias() rota.Name {
	if set := r.Of(rota.TypeCNAME); len(set.RRs) > 0 {
		return set.RRs[0].Target
	}
	return ""
}

// Addresses returns the IPv4 addresses and then the IPv6 addresses, each sorted.
func (r Records) Addresses() []netip.Addr {
	var out []netip.Addr
	for _, t := range rota.AddressTypes {
		for _, rr := range r.Of(t).RRs {
			out = append(out, rr.Address)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}

// Data returns the data of all records, as RRset has it.
func (s RecordSet) Data() []string {
	out := make([]string, len(s.RRs))
	for i, rr := range s.RRs {
		out[i] = rr.String()
	}
	slices.Sort(out)
	return out
}

// RecordsOf returns the records of one place. With limited, at most MaxAnswer records of a set are within the limit; only publishers need that choice,
// which takes time.
func (s *Selection) RecordsOf(v *rota.Service, limited bool) Records {
	if len(s.servingAliases()) > 0 {
		return s.aliasRecords(v)
	}
	n := s.Service
	sel, _ := s.splitAliases()
	var out Records
	for _, t := range rota.AddressTypes {
		pick := sel.Answered(t)
		if len(s.Family(t).Candidates) == 0 || len(pick.Candidates) == 0 && pick.Mode == ModeWithdrawn {
			continue
		}
		basis := s.Basis(v, s.Answered(t))
		if limited && pick.ServesReplaced() {
			pick = pick.withoutReplaced(n, v.Policy)
		} else if limited {
			pick = LimitedPick(n, pick)
		}
		set := sel.addressSet(rota.Key{Name: n, Type: t}, v, pick)
		if set.Basis = basis; v.Policy.Pick == rota.PickSticky {
			numberSites(v, set.RRs)
		}
		out = append(out, set)
	}
	alias := RecordSet{Key: rota.Key{Name: n, Type: rota.TypeCNAME}, TTL: v.TTL}
	if sel.Fallback() {
		alias.RRs, alias.Basis = []RR{{Target: sel.LastFallback}}, s.Basis(v, &FamilyPick{Mode: ModeFallback})
		return append(out, alias)
	}
	targets := []rota.Name{v.Safety.Fallback, sel.LastFallback}
	for i := range v.ByName {
		if v.ByName[i].Alias {
			targets = append(targets, v.ByName[i].Name)
		}
	}
	for _, target := range targets {
		if target != "" && !slices.Contains(alias.Former, target.String()) {
			alias.Former = append(alias.Former, target.String())
		}
	}
	if len(alias.Former) > 0 {
		slices.Sort(alias.Former)
		alias.Empty = sel.whyEmpty(v)
		out = append(out, alias)
	}
	return out
}

// addressSet returns the RRset of one address family of the service v.
func (s *Selection) addressSet(k rota.Key, v *rota.Service, p *FamilyPick) RecordSet {
	set := RecordSet{Key: k, TTL: v.TTL}
	// Who writes fail_open_below or on_all_down: all wants the clients spread over more endpoints than pass.
	livingFirst := p.Mode == ModeKeep && v.Safety.ExceptsLostSites()
	for _, m := range p.Candidates {
		switch {
		case p.Mode == ModeWithdrawn:
			set.Former = append(set.Former, m.Address.String())
		case p.bars(&m, v.Policy):
		case p.Mode == ModeFallback:
			set.Replaced = append(set.Replaced, RR{Address: m.Address, Weight: Candidate{Weight: m.Weight}.Counts()})
		case m.Serves():
			if set.RRs == nil {
				set.RRs = make([]RR, 0, len(p.Candidates))
			}
			set.RRs = append(set.RRs, RR{
				Address: m.Address, Weight: m.Counts(), Shift: m.dividingShift(),
				Last: livingFirst && m.EffectiveHealth() == rota.Down, overLimit: m.Step == StepLimit,
			})
		}
	}
	slices.Sort(set.Former)
	withheld := p.FailedOverTo != 0 || v.Policy.Failback.IsStrict() || p.has(CauseAwaitsFailback)
	if p.Mode == ModeWithdrawn || p.Mode == ModeFallback || p.Mode == ModeNone || len(set.RRs) == 0 && withheld {
		set.Empty = s.whyEmpty(v)
	}
	return set
}

// whyEmpty returns the reason for those RRsets of the service v that have no records.
func (s *Selection) whyEmpty(v *rota.Service) Empty {
	unconfigured := func(p *FamilyPick) bool { return p.Mode == ModeAbsent || p.Mode == ModeWithdrawn }
	chosen := v.Safety.OnAllDown == rota.OnAllDownNone && (s.V4.Mode == ModeNone || s.V6.Mode == ModeNone)
	if chosen || unconfigured(&s.V4) && unconfigured(&s.V6) {
		return EmptyConfigured
	}
	return EmptyReplaced
}

// Basis returns what is known about the endpoints that decide the RRset of the family p in the selection of the service v.
func (s *Selection) Basis(v *rota.Service, p *FamilyPick) Basis {
	deciding, onlyServing := [][]Candidate{p.Candidates}, true
	switch {
	case p.Mode == ModeWarmup:
		return BasisWarmup
	case p.ServesReplaced():
		return BasisNeverUp
	case v.Policy.Failback.IsStrict() && p.FailedOverTo != 0: // the records that another DNS would keep are barred
		return BasisProven
	case !p.Mode.Panic():
		return BasisProven
	case p.Mode == ModeFallback:
		deciding, onlyServing = [][]Candidate{s.V4.Candidates, s.V6.Candidates}, false
	case p.Mode == ModeNone:
		onlyServing = false
	}
	anyNew := false
	for _, all := range deciding {
		for i := range all {
			switch m := &all[i]; {
			case onlyServing && !m.Serves():
			case m.proven():
				return BasisProven
			case m.New:
				anyNew = true
			}
		}
	}
	if anyNew {
		return BasisNeverUp
	}
	return BasisProven
}

// proven reports whether the endpoint is or was up, or a person forces it up.
func (m *Candidate) proven() bool {
	return m.Health == rota.Up || m.Health != rota.Unknown && !m.New || m.Cause == CauseForcedUp
}

// PreferredRRs returns the records from which an answer with only one record chooses: those with Last only if there are no others.
func PreferredRRs(rrs []RR) []RR {
	if others := slices.DeleteFunc(slices.Clone(rrs), func(rr RR) bool { return rr.Last }); len(others) > 0 {
		return others
	}
	return rrs
}

// Want is what a publisher has to do with one RRset: make it equal to Set (without data: delete it), or if Drop is set, only remove these
// records.
type Want struct {
	Service rota.Name // or the name of the RRset, if it has no service
	Zone    rota.Name // as configured; empty: the publisher finds it
	Set     rota.RRset
	Drop    []string
	Empty   Empty // whether the RRset may lose all records

	// Unproven means that no endpoint of the RRset was ever up. The publisher writes such a set only if the name has no address and no CNAME.
	Unproven bool

	// Derived means that the RRset is one of the DerivedRecords of the service. Its name is in the zone of the service.
	Derived bool
}

// Drops reports whether Drop means a record. A DNS that is behind may have other hints in an HTTPS record, and other endpoints in SRV records.
func (w Want) Drops(data string) bool {
	switch w.Set.Type {
	case rota.TypeHTTPS:
		data = withoutHints(data)
	case rota.TypeSRV:
		target := TargetOfSRV(data)
		return isSRVTarget(w.Service, target) || slices.ContainsFunc(w.Drop, func(d string) bool { return TargetOfSRV(d) == target })
	}
	return slices.Contains(w.Drop, data)
}

// WithinLimit returns the records that other name servers get. Without weights they cannot follow a shift below 100 %.
func (s RecordSet) WithinLimit(p rota.Policy) []RR {
	s = s.OfSide(SideRest)
	out := immutable.WithoutFunc(s.RRs, func(rr RR) bool { return rr.overLimit })
	for _, rr := range s.RRs { // in a panic the limit may have chosen aliases, which do not answer
		if rr.overLimit && s.Type != rota.TypeCNAME && len(out) < p.MaxInAnswer() {
			out = append(out, rr)
		}
	}
	return out
}

// DerivedWants returns the DerivedRecords for those of the records that other name servers get.
func DerivedWants(v *rota.Service, records Records, sel *Selection) []Want {
	serves := func(b Basis) bool {
		return slices.ContainsFunc(records, func(s RecordSet) bool { return s.Basis == b && len(s.RRs) > 0 })
	}
	proven := serves(BasisProven)
	if !proven && !serves(BasisNeverUp) && serves(BasisWarmup) {
		return nil
	}
	var all, limited Records // SRV has all addresses, and the hints have those of the name
	for _, set := range records {
		if set.Basis == BasisWarmup || set.Basis == BasisNeverUp && proven {
			continue
		}
		part := set
		if part.RRs = set.WithinLimit(v.Policy); set.Type == rota.TypeCNAME {
			set = part
		}
		all, limited = append(all, set), append(limited, part)
	}
	var out []Want
	for _, set := range DerivedRecords(v, all, sel) {
		if set.Type == rota.TypeHTTPS && len(set.Data) > 0 {
			set.Data = []string{v.Records.HTTPS.Data(limited.Addresses())}
		}
		out = append(out, Want{Service: v.Name, Zone: v.Zone, Set: set, Unproven: !proven && serves(BasisNeverUp), Derived: true})
	}
	return out
}
