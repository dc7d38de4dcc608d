package publish

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// The routing records of a provider block their name until an import names their ids. Then the name is planned as if it lacked them, and the write that
// creates rota's records deletes them.

// Replacement says what an import would do with routing records.
type Replacement struct {
	Old   provider.RoutedRRset
	New   []rota.RRset // empty if it stays
	Stays string       // why
}

// replacements returns what an import of all routing records would do now, sorted.
func (d desire) replacements(zone rota.Name, have provider.Reading, left removals, now time.Time) (out []Replacement) {
	if len(have.Routed) == 0 {
		return nil
	}
	stays := map[rota.Name]string{}
	p := d.decideReplacing(zone, have, stays, left, now)
	for _, old := range have.Routed {
		out = append(out, Replacement{old, p.successors(old.Key), stays[old.Name]})
	}
	slices.SortFunc(out, func(a, b Replacement) int {
		return cmp.Or(cmp.Compare(a.Old.Name, b.Old.Name), cmp.Compare(a.Old.Type, b.Old.Type))
	})
	return out
}

// decideReplacing returns a plan that replaces the routing records of all names but those in stays. It adds those for which rota is not ready. That may
// stop further names, such as those of a service's SRV records, so it plans again.
func (d desire) decideReplacing(zone rota.Name, have provider.Reading, stays map[rota.Name]string, left removals, now time.Time) ZonePlan {
	for {
		going, _ := partition(have.Routed, func(old provider.RoutedRRset) bool { return stays[old.Name] != "" })
		p, before := d.decideUnblocked(zone, withoutRouted(have, going), left, now), len(stays)
		p.replaces = map[rota.Key][]provider.RoutedRRset{}
		for _, old := range going {
			next := p.successors(old.Key)
			if why := d.whyStays(p, have, old, next); why != "" {
				stays[old.Name] = why
			} else {
				p.replaces[next[0].Key()] = append(p.replaces[next[0].Key()], old)
			}
		}
		if len(stays) == before {
			return p
		}
	}
}

// withoutRouted returns the zone as it would be without the routing records of some names.
func withoutRouted(have provider.Reading, going []provider.RoutedRRset) provider.Reading {
	if len(going) == 0 {
		return have
	}
	gone := map[rota.Key]bool{}
	have.Blocked = maps.Clone(have.Blocked)
	for _, old := range going {
		gone[old.Key] = true
		delete(have.Blocked, old.Name)
	}
	have.Sets, _ = partition(have.Sets, func(s rota.RRset) bool { return gone[s.Key()] })
	return have
}

// successors returns the new RRsets that answer the queries which an old one has answered.
func (p ZonePlan) successors(old rota.Key) (out []rota.RRset) {
	for _, c := range p.Changes {
		if k := c.Key(); k.Name == old.Name && len(c.New.Data) > 0 && (k.Type == old.Type || k.Type == rota.TypeCNAME || old.Type == rota.TypeCNAME) {
			out = append(out, c.New)
		}
	}
	return out
}

// whyStays returns why clients could lose by a replacement, or "". An empty name takes any answer, but these records probably work.
func (d desire) whyStays(p ZonePlan, have provider.Reading, old provider.RoutedRRset, next []rota.RRset) string {
	if i := slices.IndexFunc(p.Reasons, func(r *provider.Reason) bool { return r.Name == old.Name }); i >= 0 {
		return p.Reasons[i].Text
	}
	if len(next) == 0 {
		return fmt.Sprintf("rota has nothing to write in place of the %s records: give the service such endpoints, or delete these records", old.Type)
	}
	if old.Needed != nil && !slices.ContainsFunc(next, func(s rota.RRset) bool { return s.Type == old.Type }) {
		return old.Needed.Text + "; " + old.Needed.Advice
	}
	for _, set := range next {
		if r := have.NoAlias[set.Name]; r != nil && set.Type == rota.TypeCNAME {
			return r.Text
		}
		w, _ := d.want(set.Key())
		if sel := d.selection(w.Service); w.Unproven || sel != nil && (sel.Panic() != nil || sel.WarmingUp()) {
			return "too few endpoints are known to be up: see `rota explain " + w.Service.Short() + "`"
		}
	}
	return ""
}
