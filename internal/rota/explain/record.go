package explain

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota/state"
)

// Record is an event and its effects.
type Record struct {
	Event       state.Event  `json:"event"`
	Transitions []Transition `json:"transitions,omitempty"` // answers that it changed
	Refused     string       `json:"refused,omitempty"`     // why it could not be applied, if so
	Omitted     Omitted      `json:"omitted,omitzero"`      // of a very large event

	Following int `json:"following,omitempty" doc:"How many later orders from the same node came with this one. The transitions are those of all. Each also gets its own event."`
}

// Omitted says how many elements are missing at the end of the lists of a record.
type Omitted struct {
	Services    int `json:"services,omitempty"` // of the configuration or its edit
	Verdicts    int `json:"verdicts,omitempty"`
	Transitions int `json:"transitions,omitempty"`
}

// keptElements is how many elements a shortened list has.
const keptElements = 100

// HasLongLists reports whether there are more verdicts or transitions than Shortened leaves.
func (r *Record) HasLongLists() bool {
	return max(len(r.Event.Verdicts), len(r.Transitions)) > keptElements
}

// Compact stores the long lists of a record in less memory, and drops the texts of requests. It changes their lists, which nobody else may use yet.
func (r *Record) Compact(s *state.State) {
	if b := r.Event.Backup; b != nil { // only admins may read all of it
		r.Event.Backup, r.Event.Spec, r.Event.Overrides, r.Event.Frozen = nil, new(b.Spec), slices.Concat(b.Overrides, b.Weaker), b.Frozen
	}
	r.Following, r.Event.Following = len(r.Event.Following), nil
	r.Event.SecretTexts = nil
	r.Event.Added = state.WithoutTexts(r.Event.Added)
	if !r.HasLongLists() {
		return
	}
	for i := range r.Event.Verdicts {
		r.Event.Verdicts[i].Target = s.Catalog().InternTarget(r.Event.Verdicts[i].Target)
	}
	for i := range r.Transitions {
		r.Transitions[i].Service = s.Catalog().InternName(r.Transitions[i].Service)
	}
}

// WithFewServices returns the record with only the first services of a configuration or its edit.
func (r Record) WithFewServices() Record {
	r.Omitted.Services += shorten(&r.Event.Added)
	if r.Event.Spec != nil {
		r.Event.Spec = new(*r.Event.Spec)
		r.Omitted.Services += shorten(&r.Event.Spec.Services)
	}
	if r.Event.Edit != nil {
		r.Event.Edit = new(*r.Event.Edit)
		r.Omitted.Services += shorten(&r.Event.Edit.Services) + shorten(&r.Event.Edit.Gone)
	}
	return r
}

// Shortened returns the record with only the first services, verdicts and transitions.
func (r Record) Shortened() Record {
	r.Omitted.Verdicts += shorten(&r.Event.Verdicts)
	r.Omitted.Transitions += shorten(&r.Transitions)
	return r.WithFewServices()
}

// shorten replaces a long list by a copy of its beginning, and returns how many elements that leaves out.
func shorten[T any](list *[]T) int {
	more := max(len(*list)-keptElements, 0)
	if more > 0 {
		*list = slices.Clone((*list)[:keptElements])
	}
	return more
}

// DropStaticRecords leaves only the names and hashes of zones, and returns how many bytes that saves.
func (r *Record) DropStaticRecords() (bytes int) {
	for _, z := range r.Event.SharedZones {
		bytes += len(z.Records)
	}
	r.Event.SharedZones = r.Event.SharedZones.Within(0)
	if r.Event.Zones != nil {
		file := *r.Event.Zones
		file.Zones = slices.Clone(file.Zones)
		for i, z := range file.Zones {
			file.Zones[i].Records, bytes = nil, bytes+len(z.Records)
		}
		r.Event.Zones = &file
	}
	return bytes
}
