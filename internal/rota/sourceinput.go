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

// SourceInputs returns the versions in force, sorted by source and file. The slice must not be changed.
func (s *State) SourceInputs() []SourceInput { return s.inputs }

// InputInForce returns the version in force of the same block or file, or the zero value.
func (s *State) InputInForce(of SourceInput) SourceInput {
	if i, ok := slices.BinarySearchFunc(s.inputs, of, compareInputs); ok {
		return s.inputs[i]
	}
	return SourceInput{}
}

// HasNewerInput reports whether another version came into force after a node's own was edited. A file that was never in force is compared with its block:
// it may be one that the block has got a new name to forget.
func (s *State) HasNewerInput(own SourceInput) bool {
	in := s.InputInForce(own)
	if block := s.InputInForce(SourceInput{Source: own.Source}); in.Index == 0 && block.Hash != "" {
		in.Index = block.Index
	}
	return in.Hash != own.Hash && in.Index > own.Index
}

// noteInputs stores the versions that an event puts in force. That a block was removed is remembered, so that no older configuration brings it back.
func (t *transaction) noteInputs(d *Discovered) {
	if t.Format() < 7 {
		return
	}
	var next []SourceInput
	stay := t.inputs
	if block := (SourceInput{Source: d.Source}); d.Ended && t.InputInForce(block).Hash != "" {
		block.Index = t.index
		next, stay = append(next, block), slices.DeleteFunc(slices.Clone(stay), func(x SourceInput) bool { return x.Source == d.Source })
	}
	for _, x := range d.Inputs {
		x.Source, x.Index = d.Source, t.index
		if in := t.InputInForce(x); in.Index != 0 && in.Hash == x.Hash { // only the path is another
			x.Index = in.Index
		}
		next = append(next, x)
	}
	if len(next) > 0 {
		next = append(next, stay...)
		slices.SortStableFunc(next, compareInputs)
		t.inputs = slices.CompactFunc(next, func(a, b SourceInput) bool { return compareInputs(a, b) == 0 })
	}
}
