package dnswatch

import (
	"cmp"
	"net"
	"net/netip"
	"slices"

	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/node/evidence"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/witness"
)

// embedded returns the zones of this node's own name server, with the answers that it gives now.
func (f *dnsExpectations) embedded(st *state.State, cfg *config.Config) []witness.Subject {
	if f.watch.o.DNS == nil {
		return nil
	}
	var servers []string
	for _, a := range f.watch.o.DNS.Local() {
		servers = append(servers, a.String())
	}
	zones := cfg.DNS.ZoneNames()
	hosts := map[rota.Name][]witness.Expect{}
	for _, c := range st.Hosts().Claims() {
		zone, ok := rota.LongestZone(c.Set.Name, zones)
		if ok && slices.Contains(c.Publish, rota.Embedded) && !f.watch.o.DNS.StaticPointerStays(c.Set.Name) { // these are answered without changes
			hosts[zone] = append(hosts[zone], witness.Expect{Key: c.Set.Key(), TTL: c.Set.TTL, Data: c.Set.Data})
		}
	}
	services := f.own.update(st, zones)
	expect := func(k rota.Key) witness.Expect { return ownAnswer(st, k) }
	listens := f.watch.o.DNS.Addrs()
	reachable := f.watch.reachable()
	// A delegation always leads to port 53. Another program may forward queries to this port, which cannot be seen from
	// here.
	private := !slices.ContainsFunc(listens, func(a netip.AddrPort) bool { return a.Port() == 53 })
	proof := config.DefaultProof()
	var out []witness.Subject
	for i, zone := range zones {
		s := witness.Subject{
			Publisher: rota.Embedded, Zone: zone, Servers: servers, Nodes: otherNodesOf(st, zone, cfg.Node.Name), Within: proof.Within, Every: proof.Every,
			Expects: hosts[zone], Keys: services[zone], Expect: expect,
			Own:     evidence.ToBeDelegated(cfg, zone) && (reachable || !witness.NeverDelegated(zone)),
			Private: private || witness.NeverDelegated(zone), Hidden: !reachable,
		}
		if len(s.Nodes) > 0 && reachable && !private {
			s.NS = nameServersOf(&cfg.DNS.Zones[i], cfg.DNS.Zones)
		}
		if t := cfg.DNS.Zones[i].Transfer; t != nil {
			if s.Secondaries = t.Notify; len(t.Allow) > 0 {
				s.Others = []string{"a secondary that is only in transfer.allow"}
			}
		}
		if s.Signed = st.Revision().Signed().Zone(zone); s.Signed != nil {
			s.DS = f.watch.dsSource(cfg, zone)
		}
		out = append(out, s)
	}
	return out
}

// otherNodesOf describes the name servers of the other nodes that may answer for a zone.
func otherNodesOf(st *state.State, zone rota.Name, self string) (out []string) {
	shared := st.Revision().Zones()
	first, _ := slices.BinarySearchFunc(shared, zone, func(z state.SharedZone, n rota.Name) int { return cmp.Compare(z.Name, n) })
	var ids []string // none: the state does not have the zone yet, so any node may answer
	for i := first; i < len(shared) && shared[i].Name == zone; i++ {
		ids = append(ids, shared[i].Nodes...)
	}
	for _, x := range st.Members().Nodes() {
		if x.Name != self && (ids == nil || slices.Contains(ids, x.ID)) {
			out = append(out, "the name server of node "+x.Name)
		}
	}
	return out
}

// nameServersOf returns the NS records of a zone as host:port, without its secondaries: the name server watches those. A host is an address if one of the
// zones has it.
func nameServersOf(z *config.Zone, zones []config.Zone) (out []string) {
	for _, name := range z.NS {
		var addresses []netip.Addr
		for n := name; n != "." && addresses == nil; n = n.Parent() {
			if i, ok := slices.BinarySearchFunc(zones, n, func(z config.Zone, n rota.Name) int { return cmp.Compare(z.Name, n) }); ok {
				addresses = zones[i].AddressesOf(name)
			}
		}
		if addresses == nil {
			out = append(out, net.JoinHostPort(name.Short(), "53"))
		}
		for _, a := range addresses {
			if !z.IsSecondary(a) {
				out = append(out, netip.AddrPortFrom(a, 53).String())
			}
		}
	}
	return out
}

// ownAnswer returns the records with which this node's own name server answers any client for a service.
func ownAnswer(st *state.State, k rota.Key) witness.Expect {
	v, all := st.Service(k.Name), []selection.Records{st.Records(k.Name)}
	if v != nil && v.Policy.SpillAbove > 0 {
		for p := range st.Catalog().SiteMap().Places() {
			for _, to := range st.SpillsFor(k.Name, p) {
				all = append(all, to.Records)
			}
		}
	}
	set := all[0].Of(k.Type)
	e := witness.Expect{Key: k, TTL: set.TTL, Data: []string{}, Drop: set.Former, Known: possibleAnswers(v)}
	var aliases, addresses bool
	for _, records := range all {
		e.Data = append(e.Data, records.Of(k.Type).Data()...)
		aliases, addresses = aliases || records.Alias() != "", addresses || len(records.Addresses()) > 0
	}
	slices.Sort(e.Data)
	e.Data, e.Some, e.OrOther = slices.Compact(e.Data), len(e.Data) > 0, aliases && addresses
	return e
}

// steeredChanges returns the changes of RRsets for a transition of a service with place or aliases. A transition has the aliases among the addresses.
func steeredChanges(st *state.State, v *rota.Service, x witness.Change) []witness.Change {
	var out []witness.Change
	for _, k := range answeredKeys(st, v) {
		if k.Type != x.Old.Type && k.Type != rota.TypeCNAME {
			continue
		}
		c := x
		c.Expect, c.Old.Type, c.Old.Data = ownAnswer(st, k), k.Type, nil
		for _, data := range x.Old.Data {
			if _, err := netip.ParseAddr(data); err == nil && k.Type != rota.TypeCNAME {
				c.Old.Data = append(c.Old.Data, data)
			} else if err != nil && k.Type == rota.TypeCNAME {
				c.Old.Data = append(c.Old.Data, data+".")
			}
		}
		if !slices.Equal(c.Old.Data, c.Expect.Data) {
			out = append(out, c)
		}
	}
	return out
}

// answersWithFallback reports whether clients get the fallback. It is not checked, because the apex of a zone has addresses instead.
func answersWithFallback(v *rota.Service, records selection.Records) bool {
	return records.Alias() != "" && !v.HasAliases()
}

// ownKeys are the RRsets of services that this node's own name server answers. For the next state it looks only at the services that have changed.
type ownKeys struct {
	state  *state.State // nil: none yet
	zones  []rota.Name
	byZone map[rota.Name][]rota.Key // sorted by name and type; the lists are never changed, only replaced
}

// update returns the RRsets of each zone in a state.
func (o *ownKeys) update(st *state.State, zones []rota.Name) map[rota.Name][]rota.Key {
	was := o.state
	o.state = st
	if was == nil || !slices.Equal(o.zones, zones) {
		o.zones, o.byZone = zones, map[rota.Name][]rota.Key{}
		for v := range st.ServiceList().All() {
			if zone, ok := rota.LongestZone(v.Name, zones); ok {
				o.byZone[zone] = append(o.byZone[zone], answeredKeys(st, v)...)
			}
		}
		return o.byZone
	}
	changed := map[rota.Name][]rota.Name{} // by zone
	for name := range state.ChangedServices(was, st) {
		if zone, ok := rota.LongestZone(name, zones); ok {
			changed[zone] = append(changed[zone], name)
		}
	}
	for zone, names := range changed {
		slices.Sort(names)
		o.byZone[zone] = replaceKeys(o.byZone[zone], names, func(n rota.Name) []rota.Key { return answeredKeys(st, st.Service(n)) })
	}
	return o.byZone
}

// answeredKeys returns the RRsets with which this node's own name server answers for the endpoints of a service.
func answeredKeys(st *state.State, v *rota.Service) []rota.Key {
	if v == nil || !slices.Contains(v.Publish, rota.Embedded) {
		return nil
	}
	records := st.Records(v.Name)
	if answersWithFallback(v, records) {
		return nil
	}
	var out []rota.Key
	for _, set := range records {
		if (set.Type != rota.TypeCNAME || v.HasAliases()) && set.Basis != selection.BasisWarmup {
			out = append(out, set.Key)
		}
	}
	slices.SortFunc(out, func(a, b rota.Key) int { return cmp.Compare(a.Type, b.Type) })
	return out
}

// replaceKeys returns a list in which some names have other keys. If nothing differs, it is the same list. keys and names are sorted.
func replaceKeys(keys []rota.Key, names []rota.Name, of func(rota.Name) []rota.Key) []rota.Key {
	var out []rota.Key
	rest, differs := keys, false
	for _, name := range names {
		first, _ := slices.BinarySearchFunc(rest, name, func(k rota.Key, n rota.Name) int { return cmp.Compare(k.Name, n) })
		end := first
		for end < len(rest) && rest[end].Name == name {
			end++
		}
		next := of(name)
		if slices.Equal(rest[first:end], next) {
			continue
		}
		if !differs {
			out, differs = make([]rota.Key, 0, len(keys)+len(names)), true
		}
		out = append(append(out, rest[:first]...), next...)
		rest = rest[end:]
	}
	if !differs {
		return keys
	}
	return append(out, rest...)
}
