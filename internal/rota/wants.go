package rota

import (
	"iter"
	"net/netip"
	"slices"
)

// Want is what a publisher has to do with one RRset: make it equal to Set (without data: delete it), or if Drop is set, only remove these
// records.
type Want struct {
	Service Name // or the name of the RRset, if it has no service
	Zone    Name // as configured; empty: the publisher finds it
	Set     RRset
	Drop    []string

	// Unproven means that no endpoint in Set was ever up. The publisher writes such a set only if the name has no address and no CNAME.
	Unproven bool
}

// Wants yields what a publisher has to do, sorted by service. It must not change other RRsets: those of services during warm-up, and of
// families that never had an endpoint.
func (s *State) Wants(publisher string) iter.Seq[Want] {
	return func(yield func(Want) bool) {
		more := s.claimed(publisher)
		for v := range (ServiceList{s.compiled().services}).Scan(func(v *Service) bool { return slices.Contains(v.Publish, publisher) }) {
			for len(more) > 0 && more[0].Service < v.Name {
				if !yield(more[0]) {
					return
				}
				more = more[1:]
			}
			for _, w := range s.wants(v) {
				if !yield(w) {
					return
				}
			}
		}
		for _, w := range more {
			if !yield(w) {
				return
			}
		}
	}
}

// WantsOf returns what each publisher of a service has to do, or nil if there is nothing to do yet.
func (s *State) WantsOf(v *Service) []Want { return s.wants(v) }

func (s *State) wants(v *Service) []Want {
	copies := spareCopies.Get().(*Copies)
	defer spareCopies.Put(copies)
	sel := copies.Selection(s, v.Name)
	if sel == nil {
		return nil
	}
	var out []Want
	want := func(t Type, data, drop []string) {
		out = append(out, Want{Service: v.Name, Zone: v.Zone, Set: RRset{v.Name, t, v.TTL, data}, Drop: drop})
	}
	for _, t := range []Type{TypeA, TypeAAAA} {
		p := sel.Family(t)
		switch p.Mode {
		case ModeAbsent, ModeWarmup:
		case ModeKeep, ModeAll:
			want(t, texts(v.limitedPick(p).Published()), nil)
			out[len(out)-1].Unproven = p.neverUp()
		case ModeWithdrawn:
			var drop []string
			for _, m := range p.Candidates {
				drop = append(drop, m.Address.String())
			}
			slices.Sort(drop)
			if len(drop) > 0 {
				want(t, nil, drop)
			}
		default:
			if p.Mode == ModeNone && v.Safety.OnAllDown == OnAllDownFallback && p.neverUp() {
				continue // a check that nobody has ever passed removes no records
			}
			want(t, texts(v.limitedPick(p).Published()), nil)
		}
	}
	if sel.Fallback() {
		want(TypeCNAME, []string{sel.LastFallback.String()}, nil)
		return out
	}
	var drop []string
	for _, alias := range []Name{v.Safety.Fallback, sel.LastFallback} {
		if alias != "" && !slices.Contains(drop, alias.String()) {
			drop = append(drop, alias.String())
		}
	}
	if len(out) > 0 && len(drop) > 0 {
		slices.Sort(drop)
		want(TypeCNAME, nil, drop)
	}
	return out
}

func texts(as []netip.Addr) []string {
	out := make([]string, len(as))
	for i, a := range as {
		out[i] = a.String()
	}
	slices.Sort(out)
	return out
}
