package publish

import (
	"context"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// instructions has what operators have asked for in one zone, as far as it is still valid.
type instructions struct {
	index    uint64               // of the newest one
	released map[rota.Name]bool   // names whose delayed changes may be written
	refresh  map[rota.Name]uint64 // names to refresh in two steps, with the index of the newest instruction
	imports  []state.Instructed
	release  *state.Instructed // not nil: the zone is released
}

// instructionsOf reads the instructions, which are sorted by index.
func instructionsOf(all []state.Instructed, now time.Time) instructions {
	o := instructions{released: map[rota.Name]bool{}, refresh: map[rota.Name]uint64{}}
	for i, x := range all {
		if x.Verb != state.VerbRelease && !now.Before(x.Until) {
			continue
		}
		o.index = x.Index
		switch x.Verb {
		case state.VerbApply, state.VerbRemove:
			for _, n := range x.Names {
				o.released[n] = true
			}
		case state.VerbRefresh:
			for _, n := range x.Names {
				o.refresh[n] = x.Index
			}
		case state.VerbImport:
			o.imports = append(o.imports, x)
			o.release = nil
		case state.VerbRelease:
			o.release, o.imports = &all[i], nil
		}
	}
	return o
}

// importsRecord reports whether an operator has imported the records of a name. They must have no owner in the
// registry, or the owner that the operator has named.
func (o instructions) importsRecord(name rota.Name, c ownershipRecord) bool {
	return slices.ContainsFunc(o.imports, func(x state.Instructed) bool {
		return (len(x.Names) == 0 || slices.Contains(x.Names, name)) && (!c.foreign || c.labels.hasOwner(x.From))
	})
}

// replaces reports whether an operator has seen the routing records with this id, and imported them.
func (o instructions) replaces(id string) bool {
	return slices.ContainsFunc(o.imports, func(x state.Instructed) bool { return slices.Contains(x.Replace, id) })
}

// withoutImportsUpTo leaves out the imports up to the index done. Each import takes over a zone once. Otherwise two
// installations that both got one would take the zone from each other again and again.
func (o instructions) withoutImportsUpTo(done uint64) instructions {
	o.imports = slices.DeleteFunc(slices.Clone(o.imports), func(x state.Instructed) bool { return x.Index <= done })
	return o
}

// importOwners returns the owners from which this installation may take over the zone.
func (o instructions) importOwners() []string {
	var out []string
	for _, x := range o.imports {
		if x.From != "" {
			out = append(out, x.From)
		}
	}
	return out
}

// newestInstruction returns the index of the newest instruction that is valid, or 0.
func newestInstruction(st *state.State) uint64 {
	if all := st.Publishing().Instructed(); len(all) > 0 {
		return all[len(all)-1].Index
	}
	return 0
}

// When an operator asks for a refresh of a name, rota writes the name in two attempts. The first attempt only adds
// records. The second attempt removes the old records, after the new records have appeared in the DNS.

// addRefreshedRecords writes the additions of all pending refreshes. If it has added records, it returns
// provider.ErrChanged, so that the next attempt plans the removals.
func (z *zone) addRefreshedRecords(
	ctx context.Context, d desire, changes []rota.Change, start time.Time,
) (whole *provider.Reason, names []*provider.Reason, err error) {
	newest := d.newestRefresh()
	if newest <= z.refreshed {
		return nil, nil, nil
	}
	additions := d.refreshAdditions(changes, z.refreshed)
	whole, names, err = z.writeAndReadBack(ctx, d, additions, start)
	if whole != nil || err != nil || len(names) > 0 {
		return whole, names, err
	}
	z.refreshed = newest
	if len(additions) > 0 {
		return nil, nil, provider.ErrChanged
	}
	return nil, nil, nil
}

// newestRefresh returns the index of the newest refresh instruction, or 0 if there is none.
func (d desire) newestRefresh() (newest uint64) {
	for _, index := range d.instructions.refresh {
		newest = max(newest, index)
	}
	return newest
}

// refreshAdditions returns the changes of the names with a pending refresh, without their removals. A refresh is
// pending if its index is greater than lastRefresh.
func (d desire) refreshAdditions(changes []rota.Change, lastRefresh uint64) (additions []rota.Change) {
	for ofService := range d.registry.bySubject(changes) {
		service := d.registry.unitOf(ofService[0]).service
		isPending := d.instructions.refresh[service] > lastRefresh
		if !isPending || slices.ContainsFunc(ofService, needsSingleWrite) {
			continue
		}
		for _, c := range ofService {
			if isDerived(c) {
				continue // Derived records are written together with the removals.
			}
			if !d.registry.isOwnershipRecord(c.Key()) { // An ownership record can have only one value.
				c.New.Data = sortedUnion(c.Old.Data, c.New.Data)
			}
			if len(c.New.Data) > 0 && !c.New.Equal(c.Old) {
				additions = append(additions, c)
			}
		}
	}
	return additions
}

// needsSingleWrite reports whether the old and the new records of a change cannot exist side by side.
func needsSingleWrite(c rota.Change) bool {
	return c.Key().Type == rota.TypeCNAME || c.Old.Variants != nil || c.New.Variants != nil
}

func sortedUnion(a, b []string) []string {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}
