package provider

import "github.com/rota-dns/rota/internal/rota"

// Interruption lets a Write that takes name by name end early, because more urgent changes wait. A backend may ignore it. It is for one Write and
// one goroutine. A nil Interruption never interrupts.
type Interruption struct {
	Due func() bool

	begun    int // changes
	happened bool
}

// Begin reports whether the next group of Batch.BySubject is still to be written. The first one always is, so each Write makes progress.
func (i *Interruption) Begin(group []rota.Change) bool {
	if i == nil {
		return true
	}
	if i.happened = i.happened || i.begun > 0 && i.Due(); i.happened {
		return false
	}
	i.begun += len(group)
	return true
}

// Begun returns the changes of a batch without those that its Interruption has left out.
func (b Batch) Begun() []rota.Change {
	if i := b.Interruption; i != nil && i.happened {
		return b.Changes[:i.begun]
	}
	return b.Changes
}
