package state

import (
	"cmp"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

func compareInputs(a, b rota.SourceInput) int {
	return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.File, b.File))
}

// SourceInputs are the versions in force, sorted by source and file.
type SourceInputs []rota.SourceInput

// SourceInputs returns the versions in force. They must not be changed.
func (s *State) SourceInputs() SourceInputs { return s.inputs }

// InForce returns the version in force of the same block or file, or the zero value.
func (all SourceInputs) InForce(of rota.SourceInput) rota.SourceInput {
	if i, ok := slices.BinarySearchFunc(all, of, compareInputs); ok {
		return all[i]
	}
	return rota.SourceInput{}
}

// HasNewer reports whether another version came into force after a node's own was edited. A file that was never in force is compared with its block:
// it may be one that the block has got a new name to forget.
func (all SourceInputs) HasNewer(own rota.SourceInput) bool {
	in := all.InForce(own)
	if block := all.InForce(rota.SourceInput{Source: own.Source}); in.Index == 0 && block.Hash != "" {
		in.Index = block.Index
	}
	return in.Hash != own.Hash && in.Index > own.Index
}

// note stores the versions that an event puts in force. That a block was removed is remembered, so that no older configuration brings it back.
func (all *SourceInputs) note(d *rota.Discovered, index uint64) {
	var next []rota.SourceInput
	stay := *all
	if block := (rota.SourceInput{Source: d.Source}); d.Ended && all.InForce(block).Hash != "" {
		block.Index = index
		next, stay = append(next, block), slices.DeleteFunc(slices.Clone(stay), func(x rota.SourceInput) bool { return x.Source == d.Source })
	}
	for _, x := range d.Inputs {
		x.Source, x.Index = d.Source, index
		if in := all.InForce(x); in.Index != 0 && in.Hash == x.Hash { // only the path is another
			x.Index = in.Index
		}
		next = append(next, x)
	}
	if len(next) > 0 {
		next = append(next, stay...)
		slices.SortStableFunc(next, compareInputs)
		*all = slices.CompactFunc(next, func(a, b rota.SourceInput) bool { return compareInputs(a, b) == 0 })
	}
}
