package cluster

import (
	"cmp"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Record is an event and its effect.
type Record = explain.Record

// Records returns the newest events after an index with their effects, oldest first; at most limit of them if limit is
// above 0. Options.History and maxHistory limit how many are kept, also over a restart. The caller must not change
// them.
func (n *Node) Records(after uint64, limit int) []Record { return n.fsm.history.after(after, limit) }

// note is the part of a record that is not in the log.
type note struct {
	Index       uint64               `json:"index"`
	Transitions []explain.Transition `json:"transitions,omitempty"`
	Refused     string               `json:"refused,omitempty"`

	// Of a large record. Reading its event from the log would take seconds.
	Shortened *state.Event    `json:"shortened,omitempty"`
	Omitted   explain.Omitted `json:"omitted,omitzero"`
	Following int             `json:"following,omitempty"`

	// Of a write that max_change may still count, if the log may not reach back to it.
	Write *state.Event `json:"write,omitempty"`
}

// Limits of the history, in bytes of JSON. Records with long lists stay whole for largeRecordTime, so that everybody can read them. Then large ones are shortened,
// and the oldest of the others if they are above maxLongLists together. So they take no place of a publisher's writes, from which a new leader knows how many
// records it may still remove.
const (
	maxHistory      = 16 << 20 // all records without the large ones
	maxLongLists    = 6 << 20
	largeRecord     = 8 << 20
	largeRecordTime = 10 * time.Second
)

// history contains the newest records, oldest first.
type history struct {
	limit int

	mu      sync.RWMutex // guards the fields below
	records []Record
	sizes   []int  // of each record, in bytes; 0: it is large
	bytes   int    // their sum
	gap     uint64 // up to this index, the log may not have the events of the history
}

// add adds a record. size is that of its event, in bytes of JSON.
func (h *history) add(r Record, size int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if n := len(h.records); n > 0 && r.Event.Index <= h.records[n-1].Event.Index {
		return
	}
	if x := r.Event.Told; x != nil { // its memory is large, and nobody needs an old one; otherwise it would take the place of other events
		r.Event.Told, size = &state.Told{Receiver: x.Receiver}, len(r.Event.Reason)+256
	}
	if isCheckpoint(&r.Event) { // its state is no change that anybody has made
		r.Event = state.Event{Index: r.Event.Index, At: r.Event.At, Kind: r.Event.Kind, Actor: r.Event.Actor, Serial: r.Event.Serial}
		size = jsonSize(&r.Event)
	}
	size -= r.DropStaticRecords() * 4 / 3 // JSON has them in base64
	for _, t := range r.Transitions {
		size += 64
		for _, s := range [][]string{t.Before, t.After, t.Why} {
			for _, x := range s {
				size += len(x) + 16
			}
		}
	}
	if size > largeRecord {
		size = 0
		r = r.WithFewServices() // the state has them
	}
	if index := r.Event.Index; size == 0 || r.HasLongLists() { // the function must not keep r in memory
		time.AfterFunc(largeRecordTime, func() { h.shorten(index) })
	}
	h.records, h.sizes, h.bytes = append(h.records, r), append(h.sizes, size), h.bytes+size
	if onlyMovesShares(&r) {
		h.dropOldLoads(r.Event.At)
	}
	h.dropOldest()
}

// maxLoadRecords limits the records that only move shares. Shares may move all day, and would take the place of all other events.
const maxLoadRecords = 5

// dropOldLoads keeps maxLoadRecords, and those that readers may not have seen yet. The caller holds mu.
func (h *history) dropOldLoads(now time.Time) {
	count := 0
	for i := len(h.records) - 1; i >= 0; i-- {
		r := &h.records[i]
		if !onlyMovesShares(r) {
			continue
		}
		if count++; count > maxLoadRecords && now.Sub(r.Event.At) >= largeRecordTime {
			h.gap = max(h.gap, r.Event.Index)
			h.remove(i)
		}
	}
}

// onlyMovesShares reports whether a record is a state.EventLoad that changed no addresses, or a write of nothing but weights.
func onlyMovesShares(r *Record) bool {
	if p := r.Event.Published; p != nil {
		return len(p.Changes) > 0 && !slices.ContainsFunc(p.Changes, func(c rota.Change) bool { return !onlyChangesWeights(c) })
	}
	return r.Event.Kind == state.EventLoad && len(r.Transitions) == 0
}

func onlyChangesWeights(c rota.Change) bool {
	if c.Key().Type == rota.TypeSRV {
		return slices.Equal(withoutWeights(c.Old.Data), withoutWeights(c.New.Data))
	}
	return len(c.New.Variants) > 0 && slices.EqualFunc(c.Old.Variants, c.New.Variants, func(a, b rota.Variant) bool {
		return a.Area == b.Area && slices.Equal(a.Data, b.Data)
	})
}

// withoutWeights returns the other fields of SRV records, sorted.
func withoutWeights(records []string) (out []string) {
	for _, data := range records {
		priority, rest, _ := strings.Cut(data, " ")
		_, rest, _ = strings.Cut(rest, " ")
		out = append(out, priority+" "+rest)
	}
	slices.Sort(out)
	return out
}

// isRecentRemoval reports whether a record is a write that max_change may count.
func isRecentRemoval(r *Record, now time.Time) bool {
	return r.Event.Published != nil && r.Refused == "" && now.Sub(r.Event.At) <= rota.MaxChangePer &&
		slices.ContainsFunc(r.Event.Published.Changes, func(c rota.Change) bool { return c.DerivedFrom == "" && len(c.Removed()) > 0 })
}

// restoreWrites adds the writes in the notes that are older than since, from where the log is read.
func (h *history) restoreWrites(notes []note, since uint64) {
	for _, x := range notes {
		if x.Write != nil && x.Index < since {
			h.add(Record{Event: *x.Write, Transitions: x.Transitions}, jsonSize(x.Write))
			h.noteGap(x.Index)
		}
	}
}

// noteGap stores that a start may not find the events up to an index in the log.
func (h *history) noteGap(index uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.gap = max(h.gap, index)
}

// remove removes the record at a position. The caller holds mu.
func (h *history) remove(i int) {
	h.bytes -= h.sizes[i]
	h.records, h.sizes = slices.Delete(h.records, i, i+1), slices.Delete(h.sizes, i, i+1)
}

// dropOldest drops records until the limits are kept. The caller holds mu.
func (h *history) dropOldest() {
	drop := 0
	for len(h.records)-drop > 1 && (len(h.records)-drop > h.limit || h.bytes > maxHistory) {
		h.bytes -= h.sizes[drop]
		h.records[drop] = Record{} // free its memory: the array stays until it grows
		drop++
	}
	h.records, h.sizes = h.records[drop:], h.sizes[drop:]
}

// shorten shortens the record with this index if it is large, and older ones until maxLongLists is kept. A record that is still large then is dropped.
func (h *history) shorten(index uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	last, found := h.position(index)
	if !found {
		return
	}
	long := 0
	for i := last; i >= 0; i-- {
		if h.records[i].HasLongLists() {
			long += h.sizes[i]
		}
		if large := i == last && h.sizes[i] == 0; !large && (long <= maxLongLists || !h.records[i].HasLongLists()) {
			continue
		}
		r := h.records[i].Shortened()
		if size := jsonSize(&r); size <= largeRecord {
			h.records[i], h.sizes[i], h.bytes = r, size, h.bytes+size-h.sizes[i]
		} else {
			h.remove(i)
		}
	}
	h.dropOldest()
}

// jsonSize returns the size of the value that a pointer points to, as JSON.
func jsonSize(pointer any) int {
	counted := &checksumWriter{w: io.Discard}
	_ = json.NewEncoder(counted).Encode(pointer) // it was decoded from JSON
	return int(counted.n)
}

// position returns the position of the record with this index, or of the first one after it.
func (h *history) position(index uint64) (int, bool) {
	return slices.BinarySearchFunc(h.records, index, func(r Record, x uint64) int { return cmp.Compare(r.Event.Index, x) })
}

func (h *history) after(index uint64, limit int) []Record {
	h.mu.RLock()
	defer h.mu.RUnlock()
	i, found := h.position(index)
	if found {
		i++
	}
	rs := h.records[i:]
	if limit > 0 && len(rs) > limit {
		rs = rs[len(rs)-limit:]
	}
	return slices.Clone(rs)
}

func (h *history) len() int {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return len(h.records)
}

// notes returns the notes of records up to an index.
func (h *history) notes(upTo uint64) []note {
	h.mu.RLock()
	defer h.mu.RUnlock()
	var out []note
	for i, r := range h.records {
		if h.sizes[i] == 0 {
			r = r.Shortened()
		}
		x := note{Index: r.Event.Index, Transitions: r.Transitions, Refused: r.Refused, Omitted: r.Omitted, Following: r.Following}
		if x.Omitted != (explain.Omitted{}) || isCheckpoint(&r.Event) {
			x.Shortened = &r.Event
		}
		if x.Index <= h.gap && isRecentRemoval(&r, h.records[len(h.records)-1].Event.At) {
			x.Write = &r.Event
		}
		if x.Index <= upTo && (len(x.Transitions) > 0 || x.Refused != "" || x.Shortened != nil || x.Write != nil) {
			out = append(out, x)
		}
	}
	return out
}
