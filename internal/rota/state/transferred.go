package state

import (
	"reflect"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
)

// unresolvedTTL is short because a host name is usually resolved at once.
const unresolvedTTL = 1

// FixedRecords returns the RRsets of a service for secondaries: what a publisher gets for the default place. Where that would keep older records, they are those of
// rota's own name server, because a transfer cannot leave a name as it is. None is empty. apex says that the name can have no CNAME record.
//
// A zone cannot hold SERVFAIL, so an unresolved service is an alias of itself. Resolvers answer SERVFAIL then, and do not cache that it has no addresses.
func (s *State) FixedRecords(n rota.Name, apex bool) (out selection.Records) {
	v, sel := s.decidedService(n)
	if v == nil {
		return nil
	}
	sel = sel.OfPlace(rota.DefaultPlace)
	for _, set := range sel.RecordsOf(v, s.Format(), len(sel.Replaced()) == 0) {
		if apex && (len(set.Replaced) > 0 || set.Type == rota.TypeCNAME) {
			set.RRs = set.Replaced
		}
		if rrs := set.WithinLimit(v.Policy); len(rrs) > 0 {
			out = append(out, selection.RecordSet{Key: set.Key, TTL: set.TTL, RRs: rrs[:min(len(rrs), v.Policy.MaxInAnswer())]})
		}
	}
	if out == nil && v.Unresolved() && !apex {
		return selection.Records{{Key: rota.Key{Name: n, Type: rota.TypeCNAME}, TTL: unresolvedTTL, RRs: []selection.RR{{Target: n}}}}
	}
	return out
}

// advanceTransferred raises the serials that only secondaries need: the other rules compare selections, and older nodes must come to the same result there.
func (t *transaction) advanceTransferred(before *State) {
	next := t.state
	if !slices.ContainsFunc(next.zones, func(z SharedZone) bool { return z.Transferred }) {
		return
	}
	// All zones above a name count, because a node may lack the longest one.
	advance := func(n rota.Name, differs func(apex bool) bool) {
		for zone := n; ; zone = zone.Parent() {
			if z, _ := next.zones.Zone(zone); z.Transferred && next.ZoneSerial(zone) == before.ZoneSerial(zone) && differs(zone == n) {
				t.advanceSerial(zone)
			}
			if len(zone) <= len(".") {
				return
			}
		}
	}
	for n := range ChangedServices(before, next) {
		advance(n, func(apex bool) bool {
			was, is := before.Catalog().Publishes(n, rota.Embedded), next.Catalog().Publishes(n, rota.Embedded)
			return was != is || is && !slices.EqualFunc(before.fixedRRsets(n, apex), next.fixedRRsets(n, apex), rota.RRset.Equal)
		})
	}
	for _, z := range next.zones { // the zone above has its NS records and their glue
		if was := before.zones.named(z.Name).withHash(z.Hash); was == nil || !slices.Equal(was.Nodes, z.Nodes) {
			advance(z.Name, func(apex bool) bool { return !apex })
		}
	}
	if before.spec == next.spec {
		return
	}
	sameTemplates := reflect.DeepEqual(before.hosts.templates, next.hosts.templates) // they have the publishers, and decide which static PTR records stay
	for _, pair := range [][2]*State{{before, next}, {next, before}} {
		for _, c := range pair[0].hosts.claims {
			if other := pair[1].hosts.Claim(c.Set.Key()); slices.Contains(c.Publish, rota.Embedded) {
				advance(c.Set.Name, func(bool) bool {
					return !sameTemplates || other == nil || !other.Set.Equal(c.Set) || !slices.Contains(other.Publish, rota.Embedded)
				})
			}
		}
	}
}

// fixedRRsets returns all of a service that a transfer depends on.
func (s *State) fixedRRsets(n rota.Name, apex bool) []rota.RRset {
	out := selection.DerivedRecords(s.Service(n), s.RecordsFor(n, rota.DefaultPlace), s.SelectionFor(n, rota.DefaultPlace))
	for _, set := range s.FixedRecords(n, apex) {
		out = append(out, rota.RRset{Name: n, Type: set.Type, TTL: set.TTL, Data: set.Data()})
	}
	return out
}
