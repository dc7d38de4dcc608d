package nameserver

import (
	"context"
	"reflect"
	"slices"
	"sync"

	"github.com/miekg/dns"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Limits of the differences of all zones together.
const (
	maxDifferences    = 4096
	maxDifferenceSize = 12 << 20 // octets without compression; the daily renewal of 100,000 names has about 7 MiB
)

// difference leads from one version of a zone to a later one.
type difference struct {
	zone     rota.Name
	from, to uint32
	records  []dns.RR // the old SOA record, the deleted records, the new SOA record, the added records (RFC 1995 §4)
	size     int
}

// since returns the records of an IXFR, or nil if the client needs the whole zone.
func (z zoneVersion) since(serial uint32, differences []difference) []dns.RR {
	out := []dns.RR{z.soa}
	if !isNewer(z.soa.Serial, serial) {
		return out
	}
	for _, d := range differences {
		if d.from == serial && d.zone == z.view.name {
			out, serial = append(out, d.records...), d.to
		}
	}
	if serial != z.soa.Serial {
		return nil
	}
	return append(out, z.soa)
}

// catchUp returns the present committed source, and the differences up to it.
func (t *Transfers) catchUp(ctx context.Context) (*source, []difference) {
	t.comparing.Lock()
	defer t.comparing.Unlock()
	before, now, rules := t.last, t.server.source.Load(), t.currentRules()
	if len(rules) == 0 {
		t.last, t.differences = nil, nil
		return now, nil
	}
	now = now.committed()
	if t.last = now; before == nil || before.index == now.index {
		return now, t.differences
	}
	changed := sync.OnceValue(func() map[*view][]rota.Name { return changedByZone(before, now) })
	for zone := range rules {
		if before.state.ZoneSerial(zone) == now.state.ZoneSerial(zone) {
			continue
		}
		was, _ := before.version(zone)
		is, _ := now.version(zone)
		if d, ok := was.compare(ctx, is, changed); ok {
			t.differences = append(t.differences, d)
		} else {
			t.differences = slices.DeleteFunc(slices.Clone(t.differences), func(d difference) bool { return d.zone == zone })
		}
	}
	t.differences = newestDifferences(t.differences)
	return now, t.differences
}

// newestDifferences keeps the limits.
func newestDifferences(all []difference) []difference {
	size := 0
	for i, d := range slices.Backward(all) {
		if size += d.size; size > maxDifferenceSize || len(all)-i > maxDifferences {
			return slices.Clone(all[i+1:]) // frees the records of the others
		}
	}
	return all
}

// changedByZone returns the names whose records may differ between two sources with the same static records.
func changedByZone(before, now *source) map[*view][]rota.Name {
	_, changed, selected := before.index.update(before.state, now.state)
	out := map[*view][]rota.Name{}
	for _, n := range slices.Concat(changed, selected, now.index.nsecAffected(before.index, changed)) {
		v := now.index.view(n)
		out[v] = append(out[v], n)
	}
	return out
}

// compare returns the difference to a later version, or false if secondaries need the whole zone. Both versions may be zero.
func (z zoneVersion) compare(ctx context.Context, next zoneVersion, changed func() map[*view][]rota.Name) (difference, bool) {
	if z.soa == nil || next.soa == nil || !isNewer(next.soa.Serial, z.soa.Serial) || !slices.Equal(z.keys(), next.keys()) || z.dependsOnNode() || next.dependsOnNode() {
		return difference{}, false
	}
	d := difference{zone: z.view.name, from: z.soa.Serial, to: next.soa.Serial}
	var added []dns.RR
	for _, n := range z.namesToCompare(next, changed) {
		was, is, renewed := z.sets(n), next.sets(n), z.isRenewed(next, n)
		old, now := changedRecords(n, was, is, renewed, (*zoneSigner).signFormer), changedRecords(n, is, was, renewed, (*zoneSigner).sign)
		old, now = recordsWithout(old, now), recordsWithout(now, old)
		d.records, added = append(d.records, old...), append(added, now...)
		if d.size += sizeOf(old) + sizeOf(now); d.size > maxDifferenceSize || ctx.Err() != nil {
			return difference{}, false
		}
	}
	d.records = append(d.records, added...)
	return d, true
}

// dependsOnNode reports whether only some nodes of the zone have a zone below it, as while that is added to one file after the other. Only they delegate it,
// so a difference of one node does not fit the copy from another.
func (z zoneVersion) dependsOnNode() bool {
	all := z.source.state.Revision().Zones()
	own := all[slices.IndexFunc(all, func(o state.SharedZone) bool { return o.Name == z.view.name })]
	return slices.ContainsFunc(all, func(below state.SharedZone) bool {
		return below.Name.In(own.Name) && slices.ContainsFunc(own.Nodes, func(node string) bool {
			return slices.Contains(below.Nodes, node) != slices.Contains(below.Nodes, own.Nodes[0])
		})
	})
}

// namesToCompare returns the apex, and then the other names that may differ. After an edit of static records these are all, as for the index.
func (z zoneVersion) namesToCompare(next zoneVersion, changed func() map[*view][]rota.Name) (names []rota.Name) {
	switch {
	case z.view != next.view:
		names = append(z.source.zoneNames(z.view), next.source.zoneNames(next.view)...)
	case z.signed != nil && z.signed.days != next.signed.days:
		names = slices.DeleteFunc(next.source.zoneNames(next.view), func(n rota.Name) bool { return !z.isRenewed(next, n) })
		fallthrough
	default:
		names = append(names, changed()[next.view]...)
	}
	slices.Sort(names)
	return slices.Insert(slices.DeleteFunc(slices.Compact(names), func(n rota.Name) bool { return n == z.view.name }), 0, z.view.name)
}

// sets returns the RRsets of any name, also of one that is a service in a zone below.
func (z zoneVersion) sets(n rota.Name) []zoneSet {
	if z.view.nodes[n] == nil && z.source.index.view(n) != z.view {
		return nil
	}
	return z.source.zoneSets(z.view, n)
}

func (z zoneVersion) keys() []dnssec.PublicKey {
	if z.signed == nil {
		return nil
	}
	return z.signed.of.Signing()
}

// isRenewed reports whether the signatures of a name have other times in the next version, which has the same keys.
func (z zoneVersion) isRenewed(next zoneVersion, n rota.Name) bool {
	if z.signed == nil {
		return false
	}
	was, _ := z.signed.days.Validity(n)
	is, _ := next.signed.days.Validity(n)
	return was != is
}

// changedRecords returns the records and signatures of the sets that are not among others, or with renewed of all. Only these need to be signed.
func changedRecords(n rota.Name, sets, others []zoneSet, renewed bool, sign func(*zoneSigner, rota.Name, []dns.RR) []dns.RR) (out []dns.RR) {
	for _, set := range sets {
		same := func(o zoneSet) bool {
			return (o.signer == nil) == (set.signer == nil) && reflect.DeepEqual(o.rrs, set.rrs)
		}
		if !renewed && slices.ContainsFunc(others, same) {
			continue
		}
		if out = append(out, set.rrs...); set.signer != nil {
			out = append(out, sign(set.signer, n, set.rrs)...)
		}
	}
	return out
}

// signFormer is sign for an RRset that no answer has any more, so its signatures are not kept.
func (z *zoneSigner) signFormer(owner rota.Name, rrs []dns.RR) []dns.RR {
	c := z.canonical(owner, rrs)
	if kept := z.kept.get(c); kept != nil {
		return z.rrsigs(c, kept)
	}
	return z.rrsigs(c, z.compute(c))
}

// recordsWithout compares packed records, because the library has several types for the same one.
func recordsWithout(all, others []dns.RR) []dns.RR {
	packed := func(rr dns.RR) string {
		b, _ := (&dns.Msg{Answer: []dns.RR{rr}}).Pack() // the transfer reports an error
		return string(b)
	}
	known := map[string]bool{}
	for _, rr := range others {
		known[packed(rr)] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(rr dns.RR) bool { return known[packed(rr)] })
}
