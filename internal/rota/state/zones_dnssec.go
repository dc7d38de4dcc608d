package state

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
	"github.com/rota-dns/rota/internal/util/immutable"
)

// Signed returns the zones that are signed, or soon will be.
func (r Revision) Signed() dnssec.SignedZones { return r.signed }

// applyKeys applies an EventDNSSEC.
func (t *transaction) applyKeys(changed dnssec.SignedZones) error {
	next := slices.Clone(t.state.signed)
	for _, z := range changed {
		was := next.Zone(z.Name)
		if was == nil || was.Version != z.Version {
			return fmt.Errorf("zone %s: %w", z.Name.Short(), dnssec.ErrKeysChanged)
		}
		if !was.SignsLike(&z) || was.HoldsTransfers() != z.HoldsTransfers() {
			t.advanceSerial(z.Name)
		}
		for _, n := range t.state.signed.FollowersOfCDS(was, &z) {
			t.advanceSerial(n)
		}
		z.Version, z.At = t.state.index, t.now
		*was = z
	}
	t.state.signed = slices.DeleteFunc(next, dnssec.SignedZone.Removed)
	return nil
}

// followPolicies notes what the zones ask for after an edit or a restore. No key of a zone that is still served goes by that: the parent may have its DS.
// file may be nil.
func (t *transaction) followPolicies(before SharedZones, file *NodeZones) {
	var next dnssec.SignedZones
	for _, view := range t.state.zones {
		was, policy := t.state.signed.Zone(view.Name), view.DNSSEC
		arrives := len(before.named(view.Name)) == 0
		wasSigned := was != nil || arrives && file != nil && len(file.Keys[view.Name]) > 0
		if !wasSigned && policy == nil || next.Zone(view.Name) != nil {
			continue
		}
		z := *cmp.Or(was, &dnssec.SignedZone{Name: view.Name, Day: dnssec.DayOf(t.now)})
		if arrives {
			z.Hold = dnssec.HoldTransfers
		} else if was == nil {
			z.Hold = dnssec.HoldKey
		}
		z.Policy, z.Removing = *cmp.Or(policy, &z.Policy), policy == nil
		z.Policy.Compact = z.Policy.Compact && !view.Transferred
		if file != nil && len(z.Keys) == 0 && view.has(file.Node) && before.named(z.Name).Of(file.Node) == nil {
			z = withKeysOf(z, file)
		}
		if was == nil || z.Policy != was.Policy || z.Removing != was.Removing || len(z.Keys) != len(was.Keys) {
			z.Version, z.At, z.Wait = t.state.index, t.now, 0
		}
		for _, n := range t.state.signed.FollowersOfCDS(was, &z) {
			t.advanceSerial(n)
		}
		if !z.Removed() {
			next = append(next, z)
		}
	}
	t.state.signed = next
}

// withKeysOf returns a zone with the keys that a node has for it. The zone moves in or comes back, and its parent may have a DS: no answer may be unsigned.
func withKeysOf(z dnssec.SignedZone, file *NodeZones) dnssec.SignedZone {
	keys := file.Keys[z.Name]
	if key, ok := dnssec.ConfiguredKey(z.Policy); ok && !slices.Contains(keys, key) {
		keys = append(slices.Clip(keys), key)
	}
	return z.WithFormerKeys(keys)
}

// SignedByFile returns the state for the name server of a node. While that answers from its file, as after a join, it signs with the keys that it has.
// The result is only for answers: other nodes do not have it.
func (s *State) SignedByFile(file NodeZones, now time.Time) *State {
	if s.zones.find(func(z SharedZone) bool { return z.has(file.Node) }) != nil {
		return s
	}
	var own dnssec.SignedZones
	for _, z := range file.Zones {
		if z.DNSSEC != nil && s.signed.Zone(z.Name) == nil {
			own = append(own, withKeysOf(dnssec.SignedZone{Name: z.Name, Policy: *z.DNSSEC, Day: dnssec.DayOf(now)}, &file))
		}
	}
	if own == nil {
		return s
	}
	out := *s
	out.signed = append(own, s.signed...)
	slices.SortFunc(out.signed, func(a, b dnssec.SignedZone) int { return cmp.Compare(a.Name, b.Name) })
	return &out
}

// LargestTTLs returns for each signed zone how long its answers can stay in caches. It reads all services and records.
func (s *State) LargestTTLs() map[rota.Name]time.Duration {
	out := map[rota.Name]time.Duration{}
	note := func(zone rota.Name, ttl uint32) { out[zone] = max(out[zone], dnssec.CacheTime(ttl)) }
	for p := range immutable.Items(s.Catalog().services) {
		note(p.kind.like.Zone, p.kind.like.TTL)
	}
	for _, c := range s.hosts.claims {
		note(c.Zone, c.Set.TTL)
	}
	for _, r := range s.updates.Records {
		note(r.Zone, r.TTL)
	}
	const header = 11 // the end of the name, type, class, TTL and length (RFC 1035 §4.1.3)
	for _, z := range s.zones {
		for b, i := z.Records, 0; i+header <= len(b); {
			if b[i] != 0 {
				i += 1 + int(b[i])
				continue
			}
			note(z.Name, binary.BigEndian.Uint32(b[i+5:]))
			i += header + int(binary.BigEndian.Uint16(b[i+9:]))
		}
	}
	return out
}
