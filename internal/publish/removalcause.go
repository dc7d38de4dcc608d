package publish

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// member returns the endpoint of a record with the decision about it, or nil if no endpoint has this address.
func (d desire) member(r record) *selection.Candidate { return memberOf(d.selection(r.key.Name), r) }

// nameInLimit is what the limits look up for each record of a name. The state makes a new copy of it at each call.
type nameInLimit struct {
	selection *selection.Selection
	safety    rota.Safety       // the defaults for a registered host without a service
	sites     map[string]string // by address
	served    bool              // an endpoint that is up is in the answer
	byAlias   bool              // that endpoint is an alias, or the name has flattened ones, whose addresses come and go
}

func (l *limiter) name(n rota.Name) *nameInLimit {
	if x := l.names[n]; x != nil {
		return x
	}
	x := &nameInLimit{selection: l.selection(n), safety: l.state.Publishing().SafetyAfter(n), sites: map[string]string{}}
	if v := l.state.Service(n); v != nil {
		x.safety = v.Safety
		for _, e := range v.Endpoints {
			if !x.served && x.selection != nil {
				m := x.selection.Candidate(e.Address)
				x.served = m != nil && m.Serves() && m.Health == rota.Up
				x.byAlias = x.served && (e.Alias || v.HasFlattened())
			}
			if e.Site != "" {
				x.sites[e.Address.String()] = e.Site
			}
		}
	}
	l.names[n] = x
	return x
}

func (l *limiter) member(r record) *selection.Candidate {
	return memberOf(l.name(r.key.Name).selection, r)
}

func (l *limiter) safety(n rota.Name) rota.Safety { return l.name(n).safety }

func memberOf(sel *selection.Selection, r record) *selection.Candidate {
	a, err := netip.ParseAddr(r.data)
	if sel == nil || err != nil || a.Is4() != (r.key.Type == rota.TypeA) {
		return nil
	}
	if m := sel.Candidate(a); m != nil && m.Cause != selection.CauseReplaced {
		return m
	}
	return nil
}

// byPerson reports whether an operator has taken out the endpoint by an override or a shift, or whether rota.MaxAnswer leaves no
// place for it.
func (l *limiter) byPerson(r record) bool {
	m := l.member(r)
	return byPerson(m) || l.byShift(r) || m != nil && m.Step == selection.StepKept && l.crowdedOut(r)
}

// crowdedOut reports whether a record is left out only because an RRset has at most rota.MaxAnswer records.
func (l *limiter) crowdedOut(r record) bool {
	i := slices.IndexFunc(l.wants, func(w selection.Want) bool { return w.Set.Key() == r.key })
	return i >= 0 && len(l.wants[i].Set.Data) >= rota.MaxAnswer && !slices.Contains(l.wants[i].Set.Data, r.data)
}

func byPerson(m *selection.Candidate) bool { return m != nil && m.Cause.Origin() == selection.ByPerson }

// byHealth reports whether the endpoint was taken out because of its health.
func byHealth(m *selection.Candidate) bool {
	return m != nil && !m.Serves() && m.Cause.Origin() == selection.ByHealth
}

// site returns the site of the endpoint of a record.
func (l *limiter) site(r record) string { return l.name(r.key.Name).sites[r.data] }

// rankSites ranks the sites for max_sites. Sites where health has already removed records come first, then those with
// the most removals in this plan.
func (l *limiter) rankSites(units [][]rota.Change) {
	l.sites = map[string]int{}
	if !slices.ContainsFunc(units, func(changes []rota.Change) bool { return l.safety(changes[0].Key().Name).MaxSites > 0 }) {
		return
	}
	for _, w := range l.wants {
		sel := l.selection(w.Service)
		if sel == nil || w.Derived || w.Set.Type != rota.TypeA && w.Set.Type != rota.TypeAAAA {
			continue // a registered host, or not an address
		}
		for i := range sel.Family(w.Set.Type).Candidates {
			m := &sel.Family(w.Set.Type).Candidates[i]
			if r := (record{w.Set.Key(), m.Address.String()}); byHealth(m) && m.Alias == "" && !l.have.holds(r) {
				l.sites[l.site(r)] = -1
			}
		}
	}
	next := map[string]int{}
	for _, changes := range units {
		for _, c := range changes {
			for _, x := range c.Removed() {
				if r := (record{c.Key(), x}); byHealth(l.member(r)) {
					next[l.site(r)]++
				}
			}
		}
	}
	rank := len(l.sites)
	order := make([]string, 0, len(next))
	for s := range next {
		if _, out := l.sites[s]; !out {
			order = append(order, s)
		}
	}
	slices.SortFunc(order, func(a, b string) int { return cmp.Or(cmp.Compare(next[b], next[a]), cmp.Compare(a, b)) })
	for _, s := range order {
		l.sites[s] = rank
		rank++
	}
}

// siteAllows reports whether max_sites allows the removal of a record.
func (l *limiter) siteAllows(r record, s rota.Safety) bool {
	return s.MaxSites <= 0 || !byHealth(l.member(r)) || l.sites[l.site(r)] < s.MaxSites
}

// lossRank orders records for removal: down first, up last.
func (l *limiter) lossRank(r record) int {
	switch m := l.member(r); {
	case m == nil:
		return 1
	case m.Health == rota.Down:
		return 0
	case m.Health == rota.Draining:
		return 1
	}
	return 2
}

// takenOut reports whether an operator has taken out the endpoint.
func (l *limiter) takenOut(name rota.Name, a netip.Addr) bool {
	o := l.state.Override(rota.EndpointID{Service: name, Address: a})
	return l.state.IsActive(o, l.state.At()) && o.Action != rota.ActionForceUp
}

func (l *limiter) whySites(s rota.Safety) string {
	var out []string
	for site, rank := range l.sites {
		if rank < s.MaxSites {
			out = append(out, cmp.Or(site, "(no site)"))
		}
	}
	slices.Sort(out)
	return fmt.Sprintf("max_sites is %d, and endpoints at %s are removed because of their health; to remove more: rota apply --force",
		s.MaxSites, strings.Join(out, ", "))
}
