package rest

import (
	"maps"
	"slices"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// RoutedSource is the part of a provider's list that a Record was read from. Only a driver whose Commit deletes Batch.Replaced has these.
type RoutedSource interface {
	// RoutingRecord returns false if rota must not delete it.
	RoutingRecord() (provider.RoutingRecord, bool)
}

// routedRRset returns the records of a key, and false if rota cannot replace them.
func routedRRset(k rota.Key, entries []Record) (provider.RoutedRRset, bool) {
	var records []provider.RoutingRecord
	seen := map[RoutedSource]bool{}
	for _, e := range entries {
		if e.Key != k || seen[e.Source] {
			continue
		}
		if e.Source == nil {
			return provider.RoutedRRset{}, false
		}
		r, ok := e.Source.RoutingRecord()
		if !ok {
			return provider.RoutedRRset{}, false
		}
		records, seen[e.Source] = append(records, r), true
	}
	return provider.NewRoutedRRset(k, records), true
}

// findRouted sets have.Routed.
func findRouted(have *provider.Reading, keys []rota.Key, entries []Record) {
	locked := map[rota.Name][]Record{}
	for _, e := range entries {
		if r := have.Blocked[e.Key.Name]; r != nil && r.Code == provider.CodeOther {
			locked[e.Key.Name] = append(locked[e.Key.Name], e)
		}
	}
	for name, records := range locked {
		if sets := routedAt(name, keys, records); sets != nil {
			have.Routed = append(have.Routed, sets...)
			r := have.Blocked[name]
			r.Advice = "`rota import " + r.Zone.Short() + "` shows such records, saves them, and replaces them in one step"
		}
	}
}

// routedAt returns the RRsets that block a name, or nil if rota cannot replace all of them.
func routedAt(name rota.Name, keys []rota.Key, records []Record) (out []provider.RoutedRRset) {
	blocking := map[rota.Type]bool{}
	for _, e := range records {
		if e.blocksName(keys) {
			blocking[e.Key.Type] = true
		}
	}
	for _, t := range slices.Sorted(maps.Keys(blocking)) {
		set, ok := routedRRset(rota.Key{Name: name, Type: t}, records)
		if !ok {
			return nil
		}
		out = append(out, set)
	}
	return out
}

// withoutReplaced returns the records that a batch does not replace, or ErrChanged if the others are not as it says.
func withoutReplaced(b provider.Batch, entries []Record) ([]Record, error) {
	replaced := map[rota.Key]bool{}
	for _, old := range b.Replaced() {
		if now, _ := routedRRset(old.Key, entries); now.ID != old.ID {
			return nil, provider.ErrChanged
		}
		replaced[old.Key] = true
	}
	if len(replaced) == 0 {
		return entries, nil
	}
	return slices.DeleteFunc(slices.Clone(entries), func(e Record) bool { return replaced[e.Key] }), nil
}

// withReplacedAsOld returns the changes of a batch with all data that they delete, for the limits of a transaction.
func withReplacedAsOld(b provider.Batch) []rota.Change {
	if len(b.Replaces) == 0 {
		return b.Changes
	}
	out := slices.Clone(b.Changes)
	for i, c := range out {
		for _, set := range b.Replaces[c.Key()] {
			for _, r := range set.Records {
				out[i].Old.Data = slices.Concat(out[i].Old.Data, r.Data)
			}
		}
	}
	return out
}
