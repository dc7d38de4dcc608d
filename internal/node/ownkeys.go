package node

import (
	"cmp"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// ownKeys are the RRsets of services that this node's own name server answers. For the next state it looks only at the services that have changed.
type ownKeys struct {
	state  *rota.State // nil: none yet
	zones  []rota.Name
	byZone map[rota.Name][]rota.Key // sorted by name and type; the lists are never changed, only replaced
}

// update returns the RRsets of each zone in a state.
func (o *ownKeys) update(st *rota.State, zones []rota.Name) map[rota.Name][]rota.Key {
	was := o.state
	o.state = st
	if was == nil || !slices.Equal(o.zones, zones) {
		o.zones, o.byZone = zones, map[rota.Name][]rota.Key{}
		for v := range st.ScanServices() {
			if zone, ok := rota.LongestZone(v.Name, zones); ok {
				o.byZone[zone] = append(o.byZone[zone], answeredKeys(st, v)...)
			}
		}
		return o.byZone
	}
	changed := map[rota.Name][]rota.Name{} // by zone
	for name := range rota.ChangedServices(was, st) {
		if zone, ok := rota.LongestZone(name, zones); ok {
			changed[zone] = append(changed[zone], name)
		}
	}
	var copies rota.Copies
	for zone, names := range changed {
		slices.Sort(names)
		o.byZone[zone] = replaceKeys(o.byZone[zone], names, func(n rota.Name) []rota.Key { return answeredKeys(st, copies.Service(st, n)) })
	}
	return o.byZone
}

// answeredKeys returns the RRsets with which this node's own name server answers for the endpoints of a service.
func answeredKeys(st *rota.State, v *rota.Service) []rota.Key {
	if v == nil || !slices.Contains(v.Publish, rota.Embedded) {
		return nil
	}
	records := st.Records(v.Name)
	if records.Alias() != "" {
		return nil // it replaces the addresses
	}
	var out []rota.Key
	for _, set := range records {
		if set.Type != rota.TypeCNAME && set.Basis != rota.BasisWarmup {
			out = append(out, set.Key)
		}
	}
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
