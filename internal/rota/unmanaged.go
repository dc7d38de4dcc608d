package rota

import (
	"fmt"
	"maps"
	"slices"
)

// Unmanaged returns the records that services had in other DNS when they were removed from the configuration, sorted by name, type and
// publisher. They stay there until a person removes them. The slice must not be changed.
func (s *State) Unmanaged() []Leftover { return s.unmanaged }

// rememberRemoved remembers the records of services that are in before and do not exist now, so that people can find and remove them.
func (t *transaction) rememberRemoved(before *State) {
	if t.Format() < 4 { // older nodes do not remember them, and all nodes must have the same state
		return
	}
	var left []Leftover
	for _, n := range slices.Sorted(maps.Keys(t.respecified)) {
		v, source := before.Service(n), before.SourceOf(n)
		if v == nil || t.Service(n) != nil || source != "" && v.Name.In(Name(source+".")) { // that is the status of a Kubernetes Service, not a record
			continue
		}
		for _, w := range before.WantsOf(v) {
			// If no endpoint was ever up, publishers may have kept the records of somebody else.
			if len(w.Set.Data) > 0 && !w.Unproven {
				left = append(left, t.leave(v.Publish, Leftover{Zone: v.Zone, Key: w.Set.Key(), TTL: v.TTL, Data: w.Set.Data})...)
			}
		}
	}
	if len(left) > 0 {
		t.unmanaged = joinLeftovers(t.unmanaged, left)
		t.dropManaged() // a host may have the name again
	}
}

// dropManaged forgets the records of removed services whose name a service or a host has now.
func (t *transaction) dropManaged() {
	managed := func(l Leftover) bool { return t.HasService(l.Key.Name) || t.Claim(l.Key) != nil }
	if slices.ContainsFunc(t.unmanaged, managed) {
		t.unmanaged = slices.DeleteFunc(slices.Clone(t.unmanaged), managed)
	}
}

// endUnmanaged forgets the records of removed services that an instruction names. With VerbRemove, publishers remove them.
func (t *transaction) endUnmanaged(x Instruction) error {
	meant := make(map[Name]bool, len(x.Names))
	for _, n := range x.Names {
		if t.Service(n) != nil {
			return fmt.Errorf("%s is still a service: remove it from the configuration first", n.Short())
		}
		meant[n] = false
	}
	var kept, gone []Leftover
	for _, l := range t.unmanaged {
		if _, ok := meant[l.Key.Name]; !ok || x.Publisher != "" && x.Publisher != l.Publisher {
			kept = append(kept, l)
			continue
		}
		meant[l.Key.Name] = true
		l.Since = t.now
		gone = append(gone, l)
	}
	for _, n := range x.Names {
		if !meant[n] {
			return fmt.Errorf("%s is not a removed service with records in another DNS; `rota get removed-services` lists them", n.Short())
		}
	}
	t.unmanaged = kept
	if x.Verb == VerbRemove {
		t.addLeftovers(gone)
	}
	return nil
}
