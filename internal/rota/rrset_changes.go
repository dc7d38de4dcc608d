package rota

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Change is a change of one RRset. If Old or New has no data, the RRset is created or deleted.
type Change struct {
	Old RRset  `json:"old"`
	New RRset  `json:"new"`
	Why string `json:"why,omitempty"`

	DerivedFrom Name `json:"derived_from,omitempty"` // the service, if the change only follows its addresses: see DerivedRecords
}

// Key returns the changed RRset's name and type.
func (c Change) Key() Key { return c.New.Key() }

// Added lists the data that the change brings, sorted.
func (c Change) Added() []string { return without(c.New.Data, c.Old.Data) }

// Removed lists the data that the change takes away, sorted.
func (c Change) Removed() []string { return without(c.Old.Data, c.New.Data) }

// VariantChanges lists the variants that the change brings with +, and those that it takes away with -.
func (c Change) VariantChanges() []string {
	var out []string
	add := func(sign string, these, others []Variant) {
		for _, v := range these {
			if !slices.ContainsFunc(others, v.Equal) {
				out = append(out, sign+v.String())
			}
		}
	}
	add("-", c.Old.Variants, c.New.Variants)
	add("+", c.New.Variants, c.Old.Variants)
	return out
}

func without(a, b []string) []string {
	var out []string
	for _, x := range a {
		if !slices.Contains(b, x) {
			out = append(out, x)
		}
	}
	return out
}

// String returns the change in one line: the key, then each record with - or +, or the new TTL.
func (c Change) String() string {
	var b strings.Builder
	b.WriteString(c.Key().String())
	for _, d := range c.Removed() {
		b.WriteString(" -" + d)
	}
	for _, d := range c.Added() {
		b.WriteString(" +" + d)
	}
	for _, v := range c.VariantChanges() {
		b.WriteString(" " + v)
	}
	if len(c.Old.Data) > 0 && len(c.New.Data) > 0 && c.Old.TTL != c.New.TTL {
		fmt.Fprintf(&b, " ttl %d→%d", c.Old.TTL, c.New.TTL)
	}
	return b.String()
}

// Diff returns the changes from have to want, sorted by name and type. It only concerns the RRsets in want; one without data there is to be
// deleted. Each list has a key at most once.
func Diff(have, want []RRset) []Change {
	byKey := make(map[Key]RRset, len(have))
	for _, s := range have {
		byKey[s.Key()] = s.Normalized()
	}
	var changes []Change
	for _, w := range want {
		w = w.Normalized()
		h, ok := byKey[w.Key()]
		if !ok {
			h = RRset{Name: w.Name, Type: w.Type}
		}
		if !h.Equal(w) {
			changes = append(changes, Change{Old: h, New: w})
		}
	}
	slices.SortStableFunc(changes, func(a, b Change) int {
		return cmp.Or(cmp.Compare(a.Key().Name, b.Key().Name), cmp.Compare(a.Key().Type, b.Key().Type))
	})
	return changes
}

// WhyWrittenAlone is Change.Why of a removal that a leader has found in the DNS, and records for the limits.
const WhyWrittenAlone = "a node wrote this while there was no leader"

// HeldChange is a change that a safety limit prevents, until a person says that it may be made.
type HeldChange struct {
	Why    string    `json:"why"`
	Change Change    `json:"change"`
	Since  time.Time `json:"since,omitzero"` // since when something of the RRset is held; zero: not known

	Forceable bool `json:"forceable" doc:"Whether rota apply --force lets it be written."`
}

// ForeignChange is a change that somebody else has made to an RRset of rota, and that rota has undone.
type ForeignChange struct {
	Key         Key
	Data        []string // that the RRset had after the last such change; empty: it was deleted
	TTL         uint32   // likewise
	OnlyTTL     bool     // the data was still that of rota
	BroughtBack []string // the addresses in Data that rota had taken out, because they have failed or are drained

	// Since is the last time at which rota read its own records, so the change is not older. Dead has the addresses in
	// Data that were down. With Dead, Since is not before the first of them failed.
	Since time.Time
	Dead  []string

	Times int       // how often the RRset was changed, with at most about a day between two changes
	First time.Time // when rota undid the first change that is still shown
	Last  time.Time // when rota undid the last change
}

// IsRepeated reports whether the other writer seems to be a program, which would also undo the next failover.
func (c ForeignChange) IsRepeated() bool { return c.Times > 1 }
