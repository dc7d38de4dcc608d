package rota

import (
	"slices"
	"strings"
)

// FailoverAuthor is the author of the drains of a failover by hand. So any operator can end them, and no `rota ready` of a deploy script does.
const FailoverAuthor = "rota failover"

// isFailover reports whether there is an override and a failover has set it. Before format 7 none has a Match, so all nodes treat it as any drain.
func (o *Override) isFailover() bool { return o != nil && o.Author == FailoverAuthor && o.Match != "" }

// followFailovers lets the failovers of changed services count for their new endpoints. Otherwise a deploy at the main site would bring all clients back.
func followFailovers(t *transaction) {
	if len(t.respecified) == 0 {
		return
	}
	drains := map[Name][]*Override{}
	for id := range t.state.overrides.strictest.All() {
		if !t.respecified[id.Service] {
			continue
		}
		for _, o := range t.state.overrides.of(id) {
			if o.isFailover() && t.state.IsActive(o, t.now) {
				drains[id.Service] = append(drains[id.Service], o)
			}
		}
	}
	for n, all := range drains {
		if before, now := t.before.service(n), t.state.Service(n); before != nil && now != nil {
			slices.SortFunc(all, func(a, b *Override) int { return compareEndpoints(a.Endpoint, b.Endpoint) }) // all nodes must choose the same
			t.state.overrides.extendFailovers(all, before, now)
			t.mustDecide(n)
		}
	}
}

// extendFailovers copies drains to the new endpoints that they cover. A drain of a removed endpoint moves instead, so that their number stays the same.
func (s *overrideSet) extendFailovers(drains []*Override, before, now *Service) {
	was, is := before.indexed().endpoints, now.indexed().endpoints
	isDrained := func(e Endpoint) bool {
		return slices.ContainsFunc(s.of(EndpointID{now.Name, e.Address}), (*Override).isFailover)
	}
	standby := slices.DeleteFunc(slices.Clone(before.Endpoints), isDrained)
	for i, e := range standby {
		if j := is.position(e.Address); j >= 0 { // the same edit may make the standby the main site
			standby[i] = now.Endpoints[j]
		}
	}
	failovers := slices.CompactFunc(slices.Clone(drains), func(a, b *Override) bool { return a.Match == b.Match })
	copied := map[string]bool{}
	for _, e := range now.Endpoints {
		if was.position(e.Address) >= 0 || isDrained(e) {
			continue
		}
		if i := slices.IndexFunc(failovers, func(o *Override) bool { return o.covers(e, standby) }); i >= 0 {
			o := *failovers[i]
			o.Endpoint.Address, copied[o.Match] = e.Address, true
			s.set(o.Endpoint, append(s.of(o.Endpoint), &o))
		}
	}
	for _, o := range drains {
		if copied[o.Match] && is.position(o.Endpoint.Address) < 0 {
			s.set(o.Endpoint, slices.DeleteFunc(s.of(o.Endpoint), (*Override).isFailover))
		}
	}
}

// covers reports whether a new endpoint is among those that the failover has left. standby are the endpoints that no failover drains: if one of them
// is like the new one, a person has let clients return there.
func (o *Override) covers(e Endpoint, standby []Endpoint) bool {
	if site, ok := strings.CutPrefix(o.Match, "site:"); ok {
		return e.Site == site && !slices.ContainsFunc(standby, func(s Endpoint) bool { return s.Site == site })
	}
	return len(standby) > 0 && !slices.ContainsFunc(standby, func(s Endpoint) bool { return s.Priority <= e.Priority })
}
