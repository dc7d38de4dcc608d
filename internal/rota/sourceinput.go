package rota

import (
	"cmp"
	"slices"
)

// SourceInput is a version of something that each node has on its own disk, and of which the leader makes the services of a source: the discover block, or
// a file with targets. As with configuration files, the one that was edited last counts. The event log says which that is, since clocks and the times of
// files of different machines prove little.
type SourceInput struct {
	Source string `json:"source"`
	File   string `json:"file,omitempty"` // see FileSource.NameOf; empty: the block
	Path   string `json:"path,omitempty"` // of the file, as in FileLabel
	Hash   string `json:"hash,omitempty"` // empty: there is no such block

	// In the state: the event that put this version in force. On a node: its newest event when it found the edit; 0: it knows of no edit.
	Index uint64 `json:"index,omitempty"`
}

func compareInputs(a, b SourceInput) int {
	return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.File, b.File))
}

// SourceInputs are the versions in force, sorted by source and file.
type SourceInputs []SourceInput

// SourceInputs returns the versions in force. They must not be changed.
func (s *State) SourceInputs() SourceInputs { return s.inputs }

// InForce returns the version in force of the same block or file, or the zero value.
func (all SourceInputs) InForce(of SourceInput) SourceInput {
	if i, ok := slices.BinarySearchFunc(all, of, compareInputs); ok {
		return all[i]
	}
	return SourceInput{}
}

// HasNewer reports whether another version came into force after a node's own was edited. A file that was never in force is compared with its block:
// it may be one that the block has got a new name to forget.
func (all SourceInputs) HasNewer(own SourceInput) bool {
	in := all.InForce(own)
	if block := all.InForce(SourceInput{Source: own.Source}); in.Index == 0 && block.Hash != "" {
		in.Index = block.Index
	}
	return in.Hash != own.Hash && in.Index > own.Index
}

// note stores the versions that an event puts in force. That a block was removed is remembered, so that no older configuration brings it back.
func (all *SourceInputs) note(d *Discovered, index uint64) {
	var next []SourceInput
	stay := *all
	if block := (SourceInput{Source: d.Source}); d.Ended && all.InForce(block).Hash != "" {
		block.Index = index
		next, stay = append(next, block), slices.DeleteFunc(slices.Clone(stay), func(x SourceInput) bool { return x.Source == d.Source })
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
		*all = slices.CompactFunc(next, func(a, b SourceInput) bool { return compareInputs(a, b) == 0 })
	}
}
