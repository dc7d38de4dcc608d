package publish

import (
	"slices"
	"time"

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
