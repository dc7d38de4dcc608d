package incident

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"slices"
	"sync"
	"time"
)

// Limits of a journal. Those that ended first are forgotten first.
const (
	MaxBytes   = 512 << 10 // of JSON
	maxEntries = 200
	maxOpen    = maxEntries / 2 // so that one bad day leaves room for the days before
)

// Journal has the incidents that a node knows. The zero value is empty. Its methods are safe for concurrent use.
type Journal struct {
	mu      sync.Mutex
	entries []*entry // oldest first
	edition string

	since      time.Time            // from when this node has observed without a break, in its present role
	leads      bool                 // that role
	knowsSince time.Time            // like since, but to begin to lead is no break
	started    time.Time            // of the first call of Observe or Follow
	waiting    map[string]time.Time // when the present faults without a verdict were first seen
}

// Edition returns a text that changes with the content.
func (j *Journal) Edition() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.edition
}

func (e *entry) json() []byte {
	if e.encoded == nil {
		e.encoded, _ = json.Marshal(e) // it has only plain values
	}
	return e.encoded
}

func digest(parts ...[]byte) string {
	h := fnv.New64a()
	for _, b := range parts {
		h.Write(b)
	}
	return fmt.Sprintf("%016x", h.Sum64())
}

// dropOldParts makes room by forgetting details before whole incidents. The newest entries, which come first, keep
// up to a quarter of the room in any case, so that a full journal still has the details of last night.
func (j *Journal) dropOldParts() {
	size := 0
	for _, e := range j.entries {
		size += len(e.json())
	}
	newer := size
	for _, e := range slices.Backward(j.entries) {
		before := len(e.json())
		newer -= before
		if size <= MaxBytes || newer+before <= MaxBytes/4 {
			return
		}
		if e.Parts != nil {
			e.Parts, e.encoded = nil, nil
			size -= before - len(e.json())
		}
	}
}

// trim applies the limits after a change. The caller holds mu.
func (j *Journal) trim(now time.Time) {
	end := func(e *entry) time.Time { return cmp.Or(e.last().Ended, now) }
	slices.SortStableFunc(j.entries, func(a, b *entry) int { return end(b).Compare(end(a)) })
	j.dropOldParts()
	size := 0
	for i, e := range j.entries {
		if size += len(e.json()); i == maxEntries || size > MaxBytes || now.Sub(end(e)) > keptFor {
			j.entries = slices.Delete(j.entries, i, len(j.entries))
			break
		}
	}
	slices.SortFunc(j.entries, func(a, b *entry) int { return cmp.Or(a.began().Compare(b.began()), cmp.Compare(a.ID, b.ID)) })
	var all [][]byte
	for _, e := range j.entries {
		all = append(all, e.json())
	}
	if j.edition = ""; all != nil {
		j.edition = digest(all...)
	}
}
