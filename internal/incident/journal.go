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
	MaxBytes = 4 << 20 // of JSON
	maxOpen  = 100     // so that one bad day leaves room for the days before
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
	releases   []release            // oldest first
	previous   pastLook
}

// Edition returns a text that changes with the content.
func (j *Journal) Edition() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.edition
}

func (e *entry) changed() { e.encoded, e.digest = nil, "" }

// json leaves out rows that would fill most of the journal. They stay in memory until the incident is over, because its
// faults are recognized by them.
func (e *entry) json() []byte {
	if e.encoded == nil {
		e.encoded, _ = json.Marshal(e) // it has only plain values
		if e.isTooLarge = len(e.encoded) > MaxBytes/4*3; e.isTooLarge {
			bare := *e
			bare.Rows = nil
			e.encoded, _ = json.Marshal(&bare)
		}
	}
	return e.encoded
}

func (e *entry) edition() string {
	if e.digest == "" {
		e.digest = digest(e.json())
	}
	return e.digest
}

func digest(parts ...[]byte) string {
	h := fnv.New64a()
	for _, b := range parts {
		h.Write(b)
	}
	return fmt.Sprintf("%016x", h.Sum64())
}

func (j *Journal) size() (bytes int) {
	for _, e := range j.entries {
		bytes += len(e.json())
	}
	return bytes
}

func (e *entry) noteDropped(ended time.Time) {
	if stamp(ended).After(e.Dropped) {
		e.Dropped = stamp(ended)
		e.changed()
	}
}

// dropOldRows makes room by forgetting rows before whole incidents. The newest entries, which come first, keep up to a
// quarter of the room in any case, so that a full journal still has the rows of last night.
func (j *Journal) dropOldRows() {
	for _, e := range j.entries {
		if e.isTooLarge && !e.isOpen() {
			e.dropRows()
		}
	}
	size := j.size()
	newer := size
	for _, e := range slices.Backward(j.entries) {
		before := len(e.json())
		newer -= before
		if size <= MaxBytes || newer+before <= MaxBytes/4 {
			return
		}
		e.dropRows()
		size -= before - len(e.json())
	}
}

func (e *entry) dropRows() {
	if e.Rows != nil {
		e.Rows = nil
		e.changed()
	}
}

// trim applies the limits after a change. The caller holds mu.
func (j *Journal) trim(now time.Time) {
	end := func(e *entry) time.Time { return cmp.Or(e.last().Ended, now) }
	slices.SortStableFunc(j.entries, func(a, b *entry) int { return end(b).Compare(end(a)) })
	j.dropOldRows()
	if len(j.entries) >= maxOpen && j.entries[maxOpen-1].isOpen() { // no further incident is recorded now
		nextHour := now.Truncate(time.Hour).Add(time.Hour) // so that the entry does not change with every look
		j.entries[0].noteDropped(nextHour)
	}
	for last := len(j.entries) - 1; last >= 0; last-- {
		oldest := j.entries[last]
		expired := now.Sub(end(oldest)) > keptFor
		if !expired && j.size() <= MaxBytes {
			break
		}
		j.entries = slices.Delete(j.entries, last, last+1)
		if !expired && last > 0 {
			j.entries[last-1].noteDropped(later(oldest.Dropped, end(oldest)))
		}
	}
	slices.SortFunc(j.entries, func(a, b *entry) int { return cmp.Or(a.began().Compare(b.began()), cmp.Compare(a.ID, b.ID)) })
	var all [][]byte
	for _, e := range j.entries {
		all = append(all, []byte(e.edition()))
	}
	if j.edition = ""; all != nil {
		j.edition = digest(all...)
	}
}
