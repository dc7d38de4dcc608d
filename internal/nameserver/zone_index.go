package nameserver

import (
	"log/slog"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// zoneIndex has all data that lookup needs besides the State: the zones, the records of registered hosts, and the names that exist because of services and hosts below
// them. It never changes: after an event, a new one shares most of its memory.
type zoneIndex struct {
	zones   *Zones
	views   map[rota.Name]*view
	clients clientFinder
	doubts  *Doubts // only lookup obeys them, so transfers have all records

	above  immutable.Map[rota.Name, int]          // names above those of services, of registered hosts and derived ones, in the same zone, with how many are below
	claims immutable.Map[rota.Name, *node]        // records of registered hosts and of updates
	hidden immutable.Map[rota.Name, *state.Claim] // PTR records of hosts that are not used because the zone has a static one

	updated updatedNames

	derived   immutable.Map[rota.Name, *derivedName]
	derivedBy immutable.Map[rota.Name, []rota.Name] // the keys of derived, by service

	signed immutable.Map[rota.Name, *signedZone] // by the name of the zone

	stored *storedNames // of an Interim, instead of a State and the maps above
}

// view is one zone with what the server adds to it.
type view struct {
	*zone
	minSerial uint32 // the SOA serial is at least this; 0 for a zone of the State
	counts    *zoneCounts
	prepared  *preparedZone
}

// newZoneIndex indexes zones without any service.
func newZoneIndex(zones *Zones) *zoneIndex {
	c := &zoneIndex{zones: zones, views: make(map[rota.Name]*view, len(zones.zones))}
	for n, z := range zones.zones {
		c.views[n] = &view{zone: z, minSerial: z.soa.Serial}
	}
	return c
}

// hasOwnSerials reports whether a serial may be another than that of the State.
func (c *zoneIndex) hasOwnSerials() bool {
	for _, v := range c.views {
		if v.minSerial != 0 {
			return true
		}
	}
	return false
}

// serves reports whether this name server publishes a service.
func serves(s *rota.Service) bool { return s != nil && slices.Contains(s.Publish, rota.Embedded) }

// addAll adds the services and hosts of a State. The index must be new.
func (c *zoneIndex) addAll(st *state.State) {
	c.clients = c.clients.withSitesOf(st)
	above := map[rota.Name]int{}
	add := func(n rota.Name) {
		for v := c.view(n); v != nil && n != v.name; {
			n = n.Parent()
			above[n]++
		}
	}
	for s := range st.ServiceList().All() {
		if serves(s) {
			add(s.Name)
		}
	}
	for set := range byName(st.Hosts().Claims()) {
		if c.claim(st, set) {
			add(set[0].Set.Name)
		}
	}
	for n, count := range above {
		immutable.Put(&c.above, copied(n), count)
	}
	for s := range st.ServiceList().Like(func(s *rota.Service) bool { return s.Records != nil }) {
		c.derive(st, s.Name, s)
	}
	c.addUpdates(st)
}

// changeName adds a name, or removes it. It returns the names that now exist and did not before, or the reverse, and the one above them: its answers for names below
// may be others.
func (c *zoneIndex) changeName(n rota.Name, by int) []rota.Name {
	v := c.view(n)
	if v == nil {
		return nil
	}
	affected := []rota.Name{n}
	differs := v.nodes[n] == nil && immutable.Value(c.above, n) == 0
	for n != v.name {
		n = n.Parent()
		if differs {
			affected = append(affected, n)
		}
		before := immutable.Value(c.above, n)
		if before+by == 0 {
			c.above = immutable.Without(c.above, n)
		} else {
			c.above = immutable.With(c.above, copied(n), before+by)
		}
		differs = differs && v.nodes[n] == nil && (before == 0 || before+by == 0)
	}
	return affected
}

// copied returns a name with its own memory. Otherwise a part of a service's name would keep the memory of an old State in use.
func copied(n rota.Name) rota.Name { return rota.Name(strings.Clone(string(n))) }

// update returns the index for the next State, and the names whose answers may have changed. Those in selected are services that only have other records:
// no prepared answer of another name has any of these.
func (c *zoneIndex) update(prev, next *state.State) (index *zoneIndex, changed, selected []rota.Name) {
	index = c.withoutUpdates()
	changed, selected = index.followServicesAndHosts(prev, next)
	sameNames := len(changed) == 0 || c.updated.nodes != nil && prev.SameServices(next) && index.above == c.updated.above && index.claims == c.updated.claims
	if sameNames && sameList(prev.Updates().Records, next.Updates().Records) {
		index.above, index.claims, index.updated = c.above, c.claims, c.updated
	} else {
		index.addUpdates(next)
		changed = slices.Concat(changed, index.updatedOtherThan(c), c.updatedOtherThan(index))
	}
	touched := map[rota.Name]bool{} // by wildcard
	for n, wildcard := range index.updated.like {
		if _, known := touched[wildcard]; !known {
			touched[wildcard] = slices.Contains(changed, wildcard) || slices.Contains(selected, wildcard)
		}
		if touched[wildcard] {
			changed = append(changed, n)
		}
	}
	return index, changed, selected
}

// followServicesAndHosts changes a copy of an index without updates. Its results are those of update.
func (c *zoneIndex) followServicesAndHosts(prev, next *state.State) (changed, selected []rota.Name) {
	c.clients = c.clients.withSitesOf(next)
	defined := prev.Catalog() != next.Catalog()
	for n := range state.ChangedServices(prev, next) {
		if defined || immutable.Value(c.derivedBy, n) != nil {
			changed = append(changed, c.derive(next, n, next.Service(n))...)
		}
		switch was, is := prev.Catalog().Publishes(n, rota.Embedded), next.Catalog().Publishes(n, rota.Embedded); {
		case was && is && defined && steered(prev.Service(n)) != steered(next.Service(n)):
			changed = append(changed, n)
		case was && is:
			selected = append(selected, n)
		case is:
			changed = append(changed, c.changeName(n, 1)...)
		case was:
			changed = append(changed, c.changeName(n, -1)...)
		}
	}
	claims := changedClaims(prev.Hosts().Claims(), next.Hosts().Claims())
	if !sameList(prev.SpecWithoutServices().Registers, next.SpecWithoutServices().Registers) { // they decide which static PTR records stay
		for i := range next.Hosts().Claims() {
			if set := &next.Hosts().Claims()[i].Set; set.Type == rota.TypePTR {
				claims[set.Name] = true
			}
		}
	}
	for n := range claims {
		was := immutable.Value(c.claims, n) != nil
		c.claims, c.hidden = immutable.Without(c.claims, n), immutable.Without(c.hidden, n)
		is := false
		if of := claimsOf(next.Hosts().Claims(), n); len(of) > 0 {
			is = c.claim(next, of)
		}
		switch {
		case is && !was:
			changed = append(changed, c.changeName(n, 1)...)
		case was && !is:
			changed = append(changed, c.changeName(n, -1)...)
		default:
			changed = append(changed, n)
		}
	}
	return changed, selected
}

// sameList reports whether both slices have the same memory.
func sameList[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// view returns the longest zone that has the name n, or nil.
func (c *zoneIndex) view(n rota.Name) *view {
	if z := c.zones.find(n); z != nil {
		return c.views[z.name]
	}
	return nil
}

// warn logs services that cannot be answered as configured, and static PTR records that are used instead of those of hosts. names are new or changed ones; what was
// so before is not repeated.
func (c *zoneIndex) warn(log *slog.Logger, st *state.State, before *source, names []rota.Name) {
	c.updated.warn(log, before)
	for _, n := range names {
		if x := immutable.Value(c.hidden, n); x != nil && (before == nil || immutable.Value(before.index.hidden, n) == nil) {
			log.Warn("a static PTR record is used instead of the one of a registered host, because it does not point to a host; remove it from the records of the zone if the host should have it", "pointer", n.Short(), "host", strings.Join(x.Hosts, " "))
		}
		v := c.view(n)
		if v == nil {
			continue
		}
		cut, up, d := v.delegation(n), v.moved(n), v.nodes[n]
		if cut == "" && up == "" && d == nil { // nearly all names; reading their services takes longer
			continue
		}
		s, old := st.Service(n), before != nil && before.index.zones == c.zones
		switch {
		case !serves(s) || old && serves(before.state.Service(n)):
		case cut != "":
			log.Warn("service lies at or below a delegation and is not answered", "service", n.Short(), "delegation", cut.Short())
		case up != "":
			log.Warn("service lies below a DNAME record and is not answered", "service", n.Short(), "dname", up.Short())
		}
		if d == nil {
			continue
		}
		for _, set := range d.sets {
			if t := set.rrs[0].Header().Rrtype; c.replacesStatic(st, n, t) && (!old || !before.index.replacesStatic(before.state, n, t)) {
				log.Warn("static records are not used, because a service has the same name", "service", n.Short(), "type", dns.Type(t).String())
			}
		}
	}
}

// replacesStatic reports whether a service answers instead of static records with this name and type.
func (c *zoneIndex) replacesStatic(st *state.State, n rota.Name, t uint16) bool {
	s, d := st.Service(n), immutable.Value(c.derived, n)
	return serves(s) && replacedByService(s, t) || d != nil && (t == d.rtype() || t == dns.TypeCNAME)
}

// replacedByService reports whether static records of type t are not used if they have the name of this service.
func replacedByService(s *rota.Service, t uint16) bool {
	return t == dns.TypeA || t == dns.TypeAAAA || t == dns.TypeCNAME || t == dns.TypeHTTPS && hasHTTPS(s)
}

// exists reports whether the zone has the name or a name below it. service is the one with this name, or nil.
func (c *zoneIndex) exists(v *view, n rota.Name, service *rota.Service) bool {
	return serves(service) || v.nodes[n] != nil || immutable.Value(c.above, n) > 0 ||
		immutable.Value(c.claims, n) != nil || immutable.Value(c.derived, n) != nil
}

// moved returns the highest name above n that has a DNAME record, or no name. The root's does not count: its target is below the root, so it would never end.
func (v *view) moved(n rota.Name) rota.Name {
	var top rota.Name
	for v.moves && n != v.name {
		n = n.Parent()
		if d := v.nodes[n]; d != nil && n != "." && d.set(dns.TypeDNAME) != nil {
			top = n
		}
	}
	return top
}

// delegation returns the highest delegation at or above n, or no name.
func (v *view) delegation(n rota.Name) rota.Name {
	var top rota.Name
	for ; n != v.name; n = n.Parent() {
		if d := v.nodes[n]; d != nil && d.delegated {
			top = n
		}
	}
	return top
}

// reader returns a search without a question, to read what names have.
func (c *zoneIndex) reader(data nameData) *search {
	return &search{zoneIndex: c, data: data, draw: func(uint64) uint64 { return 0 }}
}

// occludes reports whether a name is below a delegation or a DNAME record, so that its records are not those of the zone (RFC 5936 §3.5).
func (v *view) occludes(n rota.Name) bool {
	return n != v.name && v.delegation(n.Parent()) != "" || v.moved(n) != ""
}

// isOwner reports whether a name exists for itself, and not only for names below it. A service does so also while it has no records.
func (l *search) isOwner(v *view, n rota.Name) bool {
	return n == v.name || l.service(n) != nil || l.data.derivedAt(n) != nil || v.nodes[n].types() != nil || l.data.claimsAt(n).types() != nil
}

// sortedOwners returns for some zones the names for which isOwner is true.
func (c *zoneIndex) sortedOwners(data nameData, views []*view) map[*view][]sortedName {
	if len(views) == 0 {
		return nil
	}
	out := map[*view][]sortedName{}
	for _, v := range views {
		for n, d := range v.nodes {
			if len(d.sets) > 0 || n == v.name {
				out[v] = append(out[v], sortedNameOf(n))
			}
		}
	}
	for _, n := range data.owners() {
		if v := c.view(n); out[v] != nil {
			out[v] = append(out[v], sortedNameOf(n))
		}
	}
	for v, names := range out {
		out[v] = sortNames(names)
	}
	return out
}

// types returns the types of the records that a name has for any client, sorted, without NSEC and RRSIG. The zone must not occlude it.
func (l *search) types(v *view, n rota.Name) []uint16 {
	if v.delegation(n) == n {
		if l.delegationSigners(v, n) != nil {
			return []uint16{dns.TypeNS, dns.TypeDS}
		}
		return []uint16{dns.TypeNS}
	}
	s := l.service(n)
	if s == nil && l.alias(v, n) != nil {
		return []uint16{dns.TypeCNAME}
	}
	types := append(v.nodes[n].types(), l.data.claimsAt(n).types()...)
	if d := l.data.derivedAt(n); d != nil {
		types = append(types, d.rtype())
	}
	types = slices.DeleteFunc(types, func(t uint16) bool { return t == dns.TypeCNAME || s != nil && replacedByService(s, t) })
	if s != nil {
		own := serviceTypes(v, s, l.data.answersOf(s))
		if slices.Contains(own, dns.TypeCNAME) {
			return own
		}
		types = append(types, own...)
	}
	if n == v.name {
		types = append(types, dns.TypeSOA)
		for _, t := range keyTypes {
			if l.rrset(v, n, t, "") != nil {
				types = append(types, t)
			}
		}
	}
	slices.Sort(types)
	return slices.Compact(types)
}

// serviceTypes returns the types that a service has with these answers. Resolvers deny all others from their cache (RFC 8198), for clients in all places. And they
// accept no denial that lists CNAME. So an alias that only some clients get counts as addresses, as do addresses that are not known yet.
func serviceTypes(v *view, s *rota.Service, answers []selection.Records) (types []uint16) {
	apex, aliases := s.Name == v.name, 0
	for _, records := range answers {
		if !apex && records.Alias() != "" {
			aliases++
		}
	}
	if aliases == len(answers) {
		return []uint16{dns.TypeCNAME}
	}
	for _, t := range addressTypes {
		if aliases > 0 || s.Unresolved() || slices.ContainsFunc(answers, func(r selection.Records) bool { return len(addressesOf(r.Of(t), apex)) > 0 }) {
			types = append(types, uint16(t))
		}
	}
	if hasHTTPS(s) {
		types = append(types, dns.TypeHTTPS)
	}
	return types
}

// delegationSigners returns the DS records of a delegation, or nil. If this server signs both zones, they follow the keys of the child.
func (c *zoneIndex) delegationSigners(v *view, cut rota.Name) *rrset {
	if child := immutable.Value(c.signed, cut); child != nil && immutable.Value(c.signed, v.name) != nil {
		return c.keySet(v, child, dns.TypeDS)
	}
	return v.nodes[cut].set(dns.TypeDS)
}
