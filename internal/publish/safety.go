package publish

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/util/humanize"
)

// HeldChange is what a safety limit keeps from being written until a person says so.
type HeldChange = rota.HeldChange

// limit delays removals that would break a safety limit. It never delays additions, so the DNS has all wanted records
// and perhaps some old ones.
//
// There are three limits: min_published for each address family, max_sites, and max_change. For max_change each
// record uses the limit of its own service, and all removals in the zone count, except those of explainRemovals. The
// limits do not apply to endpoints that an operator has taken out by an override, or to names that an operator has
// released by an apply. When a CNAME replaces the addresses of a name, all of them are removed or none.
func (d desire) limit(p ZonePlan, have index, left removals, now time.Time) ZonePlan {
	waits := p.Held
	p.Held = []HeldChange{}
	l := limiter{desire: d, have: have, recentRemovals: left, now: now, budgets: map[rota.MaxChange]*budget{}, names: map[rota.Name]*nameInLimit{}}
	if !slices.ContainsFunc(p.Changes, func(c rota.Change) bool { return len(c.Removed()) > 0 }) {
		p.Held = waits
		return p
	}
	for _, w := range d.wants {
		if countsForLimit(w.Set.Type) && !w.Derived {
			l.total += len(affectedData(w, l.have[w.Set.Key()]))
		}
	}
	var units [][]rota.Change
	for changes := range provider.ByName(p.Changes) {
		units = append(units, changes)
	}
	l.rankSites(units)
	l.explainRemovals(p.Changes)
	slices.SortStableFunc(units, func(a, b []rota.Change) int { return cmp.Compare(l.rank(a), l.rank(b)) })
	p.Changes = []rota.Change{}
	for _, u := range units {
		l.limitName(u, &p)
	}
	byKey := func(a, b rota.Key) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Type, b.Type)) }
	slices.SortFunc(p.Changes, func(a, b rota.Change) int { return byKey(a.Key(), b.Key()) })
	if r := l.reason(p.Held); r != nil {
		p.Reasons = append(p.Reasons, r)
		p.freed = l.nextRelease()
	}
	p.Held = append(p.Held, waits...)
	slices.SortStableFunc(p.Held, func(a, b HeldChange) int { return byKey(a.Change.Key(), b.Change.Key()) })
	return p
}

// affectedData returns the records of an RRset that a want is about.
func affectedData(w selection.Want, s rota.RRset) []string {
	if len(w.Drop) == 0 || s.Variants != nil { // only rota writes variants
		return s.Data
	}
	var out []string
	for _, x := range s.Data {
		if w.Drops(x) {
			out = append(out, x)
		}
	}
	return out
}

// limiter applies the safety limits to one plan.
type limiter struct {
	desire
	have             index
	recentRemovals   removals
	now              time.Time
	total            int // records of rota in the DNS
	removed          int // records that this plan removes
	removedOfDeleted int // those whose service is gone
	budgets          map[rota.MaxChange]*budget
	names            map[rota.Name]*nameInLimit // as far as needed
	explained        map[record]bool            // removals that the default max_change does not count
	replaced         map[record]bool            // those of explained whose place another address has taken
	sites            map[string]int             // rank by site; health may remove endpoints only at sites with a rank below max_sites; -1: some are removed already
}

// rank orders names: first those that an operator has released, because they are removed in any case, then those that
// keep an endpoint that is up.
func (l *limiter) rank(changes []rota.Change) int {
	if l.instructions.released[changes[0].Key().Name] {
		return -1
	}
	for _, c := range changes {
		for _, x := range c.New.Data {
			if m := l.member(record{c.Key(), x}); m != nil && m.Health == rota.Up {
				return 0
			}
		}
	}
	return 1
}

// limitName adds the changes of one name to the plan, as far as the limits allow.
func (l *limiter) limitName(changes []rota.Change, p *ZonePlan) {
	name := changes[0].Key().Name
	released := l.instructions.released[name]
	takeover := slices.ContainsFunc(changes, func(c rota.Change) bool { return c.Key().Type == rota.TypeCNAME && len(c.New.Data) > 0 })
	if takeover && !released {
		if why := l.takeover(changes); why != "" {
			for _, c := range changes {
				p.Held = append(p.Held, HeldChange{Change: c, Why: why, Forceable: true})
			}
			return
		}
	}
	for _, c := range changes {
		keep, why := []string(nil), ""
		switch {
		case !countsForLimit(c.Key().Type):
		case released || takeover:
			l.spend(name, l.countRemoved(c))
		default:
			keep, why = l.recordsToKeep(c)
		}
		if len(keep) > 0 {
			wanted := c
			c.New.Data = slices.Sorted(slices.Values(slices.Concat(newDataThatFits(c, len(keep)), keep)))
			if len(wanted.New.Data) == 0 {
				c.New.TTL = c.Old.TTL
			}
			wanted.Old = c.New
			held := HeldChange{Change: wanted, Why: why, Forceable: true}
			if l.awaitsSuccessors(c.Key(), keep) {
				held.Why = "the new endpoints are not all up yet, and " + why
				p.Unproven = withKeysOf(p.Unproven, held)
			}
			p.Held = append(p.Held, held)
		}
		if !c.Old.Equal(c.New) {
			p.Changes = append(p.Changes, c)
		}
	}
}

// newDataThatFits returns the new records of a change. Some are left out if the RRset would get more than
// rota.MaxAnswer records together with the delayed ones, because the server would refuse the whole update.
func newDataThatFits(c rota.Change, held int) []string {
	over := max(0, len(c.New.Data)+held-rota.MaxAnswer)
	added := c.Added()
	waiting := added[:min(over, len(added))]
	return slices.DeleteFunc(slices.Clone(c.New.Data), func(x string) bool { return slices.Contains(waiting, x) })
}

// takeover returns why a CNAME may not replace the addresses now, or an empty text.
func (l *limiter) takeover(changes []rota.Change) string {
	s := l.safety(changes[0].Key().Name)
	n, dead := 0, false
	for _, c := range changes {
		if c.Key().Type == rota.TypeCNAME {
			continue
		}
		n += l.countRemoved(c)
		for _, x := range c.Removed() {
			if dead = dead || isDown(l.member(record{c.Key(), x})); !l.siteAllows(record{c.Key(), x}, s) {
				return l.whySites(s)
			}
		}
	}
	if n > 0 && !l.fits(l.budget(s.MaxChange), n, dead) {
		return l.whyBudget(s.MaxChange)
	}
	return ""
}

// recordsToKeep returns the records of a change that must stay for now, and why. Endpoints that are down are removed
// first.
func (l *limiter) recordsToKeep(c rota.Change) (keep []string, why string) {
	s := l.safety(c.Key().Name)
	leaving := c.Removed()
	slices.SortStableFunc(leaving, func(a, b string) int {
		return cmp.Compare(l.lossRank(record{c.Key(), a}), l.lossRank(record{c.Key(), b}))
	})
	spare := len(leaving) // endpoints that may leave without falling below min_published
	if stay := len(c.New.Data); stay > 0 {
		spare = stay - l.leastAddresses(c.Key())
		for _, x := range leaving {
			if r := (record{c.Key(), x}); l.member(r) != nil && !l.byPerson(r) {
				spare++
			}
		}
	}
	var whys []string
	held := func(x, because string) {
		keep = append(keep, x)
		if !slices.Contains(whys, because) {
			whys = append(whys, because)
		}
	}
	b := l.budget(s.MaxChange)
	for _, x := range leaving {
		r := record{c.Key(), x}
		configured := l.member(r) != nil
		switch {
		case l.byPerson(r):
		case configured && spare <= 0:
			held(x, fmt.Sprintf("min_published is %d, and only %d would be left; rota apply --force releases it", s.MinPublished, len(c.New.Data)))
		case !l.siteAllows(r, s):
			held(x, l.whySites(s))
		case !l.explained[r] && !l.fits(b, 1, isDown(l.member(r))):
			held(x, l.whyBudget(s.MaxChange))
		default:
			if !l.explained[r] {
				l.spend(r.key.Name, 1)
			}
			if configured {
				spare--
			}
		}
	}
	return keep, strings.Join(whys, "; ")
}

// leastAddresses returns how many addresses of a family must stay. This is min_published, but not more than the
// answers that the policy gives, and not more than the endpoints that the smallest tier has without those that an
// operator has taken out.
func (l *limiter) leastAddresses(k rota.Key) int {
	v := l.state.Service(k.Name)
	if v == nil {
		return 0
	}
	least := min(v.Safety.MinPublished, v.Policy.MaxInAnswer())
	type tier struct{ all, weighty int }
	type rank struct {
		site     string
		priority uint16
	}
	tiers := map[rank]tier{}
	for _, e := range v.Endpoints {
		a := e.Address
		if e.Alias || a.Zone() != "" || a.Is4() != (k.Type == rota.TypeA) || l.takenOut(v.Name, a) {
			continue
		}
		r := rank{priority: e.Priority}
		if v.Policy.Place != "" {
			r.site = e.Site
		}
		t := tiers[r]
		t.all++
		if e.Weight > 0 {
			t.weighty++
		}
		tiers[r] = t
	}
	for _, t := range tiers {
		if t.weighty > 0 {
			t.all = t.weighty
		}
		least = min(least, t.all)
	}
	if len(tiers) == 0 {
		return 0
	}
	return least
}

// reason returns one reason for all delayed changes.
func (l *limiter) reason(held []HeldChange) *provider.Reason {
	if len(held) == 0 {
		return nil
	}
	records := 0
	var names []rota.Name
	for _, h := range held {
		records += len(h.Change.Removed())
		if n := h.Change.Key().Name; len(names) == 0 || names[len(names)-1] != n {
			names = append(names, n)
		}
	}
	r := &provider.Reason{Code: provider.CodeHeld, Advice: "see rota plan for what is held"}
	count, verb := humanize.Count(records, "record"), "are"
	if records == 1 {
		verb = "is"
	}
	if len(names) == 1 {
		r.Name = names[0]
		r.Text = fmt.Sprintf("%s %s held: %s", count, verb, held[0].Why)
	} else {
		r.Text = fmt.Sprintf("%s of %d names %s held, the first %s: %s", count, len(names), verb, names[0].Short(), held[0].Why)
	}
	return r
}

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
