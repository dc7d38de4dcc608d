package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/dnssec"
)

// SharedZone is a zone with the nodes that answer from it. An edit on one of them counts for all.
type SharedZone struct {
	rota.StaticZone
	Nodes  []string `json:"nodes"`            // as in NodeZones, sorted
	Former []string `json:"former,omitempty"` // hashes before the last edits, by which a new node with an outdated file is recognized
}

const maxFormerHashes = 32

// SharedZones are sorted by name, and never change. A name has several only if nodes never had the same records for it, such as an internal and a public view.
type SharedZones []SharedZone

// NodeZones are all zones in the file of a node.
type NodeZones struct {
	Node   string            `json:"node"`             // its id; empty without a cluster port, so that all replicas under a Lease are one node
	Edited bool              `json:"edited,omitempty"` // the records replace those in force
	Zones  []rota.StaticZone `json:"zones,omitempty"`  // sorted by name
	Known  []rota.Name       `json:"known,omitempty"`  // zones whose records are left out because the state has them, sorted

	Keys map[rota.Name][]dnssec.PublicKey `json:"keys,omitempty"` // those on the disk of the node that have not retired, the newest last

	Serials []ZoneSerial `json:"serials,omitempty"` // see SerialsAhead
}

// Zones returns the zones of all nodes. It is the same slice until an event has zones.
func (r Revision) Zones() SharedZones { return r.zones }

// Of returns the zones of a node. If there are none, it answers from its file.
func (all SharedZones) Of(node string) (out []rota.StaticZone) {
	for _, z := range all {
		if z.has(node) {
			out = append(out, z.StaticZone)
		}
	}
	return out
}

// Zone returns a zone that is the same on all nodes that have it, as each signed or transferred zone is.
func (all SharedZones) Zone(n rota.Name) (rota.StaticZone, bool) {
	if views := all.named(n); len(views) == 1 {
		return views[0].StaticZone, true
	}
	return rota.StaticZone{}, false
}

func (z SharedZone) has(node string) bool { return slices.Contains(z.Nodes, node) }

// Within returns the zones with at most so many bytes of records.
func (all SharedZones) Within(room int) SharedZones {
	all = slices.Clone(all)
	for i := range all {
		all[i].StaticZone = all[i].Within(&room)
	}
	return all
}

// Change returns what an event needs of a file, or nil if it needs nothing.
func (all SharedZones) Change(file NodeZones) *NodeZones {
	if in := all.Of(file.Node); len(file.Serials) == 0 && (len(in) > 0 && !file.Edited || slices.EqualFunc(in, file.Zones, rota.StaticZone.Covers)) {
		return nil
	}
	file.Zones = slices.Clone(file.Zones)
	for i, z := range file.Zones {
		if known := all.named(z.Name).withHash(z.Hash); known != nil && known.Covers(z) {
			file.Zones[i].Records, file.Known = nil, append(file.Known, z.Name)
		}
	}
	return &file
}

func (all SharedZones) named(n rota.Name) SharedZones {
	from, _ := slices.BinarySearchFunc(all, n, func(z SharedZone, n rota.Name) int { return cmp.Compare(z.Name, n) })
	to := from
	for to < len(all) && all[to].Name == n {
		to++
	}
	return all[from:to]
}

func (all SharedZones) find(such func(SharedZone) bool) *SharedZone {
	if i := slices.IndexFunc(all, such); i >= 0 {
		return &all[i]
	}
	return nil
}

func (all SharedZones) withHash(hash string) *SharedZone {
	return all.find(func(z SharedZone) bool { return z.Hash == hash })
}

// replace gives a zone other records.
func (z *SharedZone) replace(next rota.StaticZone) {
	if z.Hash != next.Hash {
		z.Former = slices.Concat(z.Former, []string{z.Hash})
	}
	if !z.Covers(next) {
		z.StaticZone = next
	}
}

// applyZones gives a node the zones of its file.
func (t *transaction) applyZones(file *NodeZones) error {
	if file == nil {
		return nil
	}
	before := t.state.zones
	next, err := t.state.zonesAfter(file)
	if err != nil {
		return err
	}
	t.state.zones = next
	t.advanceStatic(before.Of(file.Node), next.Of(file.Node))
	t.advanceAbove(file.Serials)
	return nil
}

// ErrSeveralViews says that a file would give a second view to a zone that can have only one.
var ErrSeveralViews = errors.New("another node has other records or settings for it, but with dnssec or transfer all must have the same: " +
	"copy the zone from that node's file and reload, before you edit it; or remove the zone from one of the files")

// CheckZones returns why an event with the zones of a file would be refused. file may be nil.
func (s *State) CheckZones(file *NodeZones) (err error) {
	if file != nil {
		_, err = s.zonesAfter(file)
	}
	return err
}

func (s *State) zonesAfter(file *NodeZones) (SharedZones, error) {
	next, added := slices.Clone(s.zones), SharedZones{}
	chosen := map[*SharedZone]bool{}
	for _, z := range file.Zones {
		views := next.named(z.Name)
		same := views.withHash(z.Hash)
		if _, known := slices.BinarySearch(file.Known, z.Name); known {
			if same == nil {
				return nil, fmt.Errorf("%w: zone %s has other records", ErrSpecChanged, z.Name.Short())
			}
			z = same.StaticZone
		}
		own := cmp.Or(views.find(func(v SharedZone) bool { return v.has(file.Node) }), same,
			views.find(func(v SharedZone) bool { return slices.Contains(v.Former, z.Hash) }))
		if own == nil {
			added = append(added, SharedZone{StaticZone: z, Nodes: []string{file.Node}})
			continue
		}
		if chosen[own] = true; file.Edited {
			own.replace(z)
		}
	}
	for i := range next {
		z := &next[i]
		z.Nodes = slices.DeleteFunc(slices.Clone(z.Nodes), func(id string) bool {
			return id == file.Node || id == "" || file.Node == "" || // a node without a cluster port has no others beside it
				slices.ContainsFunc(s.members.removed, func(r Removed) bool { return r.ID == id })
		})
		if chosen[z] {
			z.Nodes = append(z.Nodes, file.Node)
		}
	}
	next = append(next, added...).merged()
	for _, z := range file.Zones {
		if views := next.named(z.Name); len(views) > 1 && slices.ContainsFunc(views, SharedZone.HasOneView) {
			return nil, fmt.Errorf("zone %s: %w", z.Name.Short(), ErrSeveralViews)
		}
	}
	return next, nil
}

// restoreZones gives the zones the records that they have in a backup. That of another cluster has other nodes, so it counts only for zones with one view.
func (t *transaction) restoreZones(backup SharedZones) {
	next := slices.Clone(t.state.zones)
	for i := range next {
		z := &next[i]
		views, only := backup.named(z.Name), len(next.named(z.Name)) == 1
		was := views.find(func(v SharedZone) bool {
			return slices.ContainsFunc(z.Nodes, v.has) || len(views) == 1 && only
		})
		if was != nil && was.Hash != z.Hash && len(was.Records) > 0 && (only || !was.HasOneView()) {
			z.replace(was.StaticZone)
			t.advanceSerial(z.Name)
		}
	}
	t.state.zones = next.merged()
}

// merged sorts a new list, makes one of equal zones, and drops those without nodes.
func (all SharedZones) merged() (out SharedZones) {
	slices.SortStableFunc(all, func(a, b SharedZone) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Hash, b.Hash)) })
	for _, z := range all {
		if last := len(out) - 1; last >= 0 && out[last].Name == z.Name && out[last].Hash == z.Hash {
			z.replace(out[last].StaticZone)
			z.Nodes, z.Former = slices.Concat(out[last].Nodes, z.Nodes), slices.Concat(out[last].Former, z.Former)
			out = out[:last]
		}
		if len(z.Nodes) > 0 {
			z.Nodes, z.Former = slices.Sorted(slices.Values(z.Nodes)), z.Former[max(0, len(z.Former)-maxFormerHashes):]
			out = append(out, z)
		}
	}
	return out
}
