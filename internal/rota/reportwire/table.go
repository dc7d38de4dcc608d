package reportwire

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

// Table is the sorted list of targets that a vantage has to probe, with its fingerprint. Vantage and receiver both have it, so a packed report
// only needs the position of a target. It never changes.
type Table struct {
	ids   []rota.TargetID
	mark  Fingerprint
	of    state.IDVersion // of the ids of a TargetSet; zero: it is not made from one
	plain []rota.Opinion  // for each target the opinion "up" without details; all unpacked reports share them
}

// Fingerprint is a hash of the targets of a table. Nobody can make another table with the same one.
type Fingerprint [16]byte

func (f Fingerprint) String() string { return hex.EncodeToString(f[:]) }

// MarshalText writes it in hexadecimal digits.
func (f Fingerprint) MarshalText() ([]byte, error) { return []byte(f.String()), nil }

// UnmarshalText reads what MarshalText wrote.
func (f *Fingerprint) UnmarshalText(b []byte) error {
	if n, err := hex.Decode(f[:], b[:min(len(b), 2*len(f))]); err != nil || n != len(f) || len(b) != 2*len(f) {
		return fmt.Errorf("fingerprint %q: want %d hexadecimal digits", b, 2*len(f))
	}
	return nil
}

// NewTable returns the table of these targets. Order and duplicates do not matter.
func NewTable(ids []rota.TargetID) *Table {
	if !slices.IsSorted(ids) {
		ids = slices.Sorted(slices.Values(ids))
	}
	return sortedTable(slices.Compact(slices.Clone(ids)))
}

// sortedTable returns the table of targets that are sorted and differ. It keeps the slice.
func sortedTable(ids []rota.TargetID) *Table {
	t := &Table{ids: ids, plain: make([]rota.Opinion, len(ids))}
	for i, id := range ids {
		t.plain[i] = rota.Opinion{Target: id, Status: rota.Up, Class: rota.ClassOK}
	}
	h := sha256.New()
	var buf []byte
	for _, id := range t.ids {
		if buf = append(binary.AppendUvarint(buf, uint64(len(id))), id...); len(buf) > 16<<10 { // large pieces are hashed faster
			h.Write(buf)
			buf = buf[:0]
		}
	}
	h.Write(buf)
	copy(t.mark[:], h.Sum(nil))
	return t
}

// TableOf makes the table of these targets.
func TableOf(ts []rota.Target) *Table {
	ids := make([]rota.TargetID, len(ts))
	for i, t := range ts {
		ids[i] = t.ID
	}
	return NewTable(ids)
}

// Fingerprint returns the table's fingerprint.
func (t *Table) Fingerprint() Fingerprint { return t.mark }

// Targets returns the table's targets, sorted. The slice must not be changed.
func (t *Table) Targets() []rota.TargetID { return t.ids }

// TableOfSet returns the table of the targets. A new one needs a hash of all of them, so the caller keeps the result and passes it as last next time: it is
// returned again if no target was added or removed since. last may be nil.
func TableOfSet(t state.TargetSet, last *Table) *Table {
	if last != nil && last.of == t.IDVersion() && len(last.ids) == t.Len() {
		return last
	}
	out := sortedTable(t.SortedIDs())
	out.of = t.IDVersion()
	return out
}
