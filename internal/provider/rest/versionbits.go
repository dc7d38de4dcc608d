package rest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// Some APIs apply a request completely or not at all, but a request cannot contain a condition. However, they refuse a request that would put a
// CNAME beside another record (RFC 1034 §3.6.2). Version bits use this for a compare-and-swap. Each of the names g00._rota.ZONE, g01._rota.ZONE, …
// has either a CNAME or a TXT record, which is one bit. Together the bits are a version of the zone. Each request flips some random bits and writes
// all others again as they were read. If another request was applied since, it has flipped bits that this one has not. So this one would put a
// CNAME beside a TXT record, or a TXT record beside a CNAME, and the server refuses it.
//
// This needs no clock, and the number of records stays the same. A late request is applied only if all bits that were flipped since are among
// those that it flips itself. The probability is one in ten million after one other request, and about the same after many.

// The version bits of one zone.
const (
	versionBits = 32
	flippedBits = 8 // by each request
)

// VersionBitName returns the name of the version bit i, which is below that of its fence.
func VersionBitName(fence rota.Name, i int) rota.Name {
	return rota.Name(fmt.Sprintf("g%02d.", i)) + fence
}

// versionBitChanges returns the changes of the version bits for one request. For a bit that is not flipped, Old and
// New are the same. A bit without a record counts as a CNAME.
func versionBitChanges(fence rota.Name, held []Record) []rota.Change {
	isTXT := map[rota.Name]bool{}
	there := map[rota.Key]bool{}
	for _, e := range held {
		there[e.Key] = true
		if e.Key.Type == rota.TypeTXT {
			isTXT[e.Key.Name] = true
		}
	}
	turn := rand.Perm(versionBits)[:flippedBits]
	var out []rota.Change
	for i := range versionBits {
		n := VersionBitName(fence, i)
		open := rota.RRset{Name: n, Type: rota.TypeCNAME, TTL: provider.FenceTTL, Data: []string{fence.String()}}
		closed := rota.RRset{Name: n, Type: rota.TypeTXT, TTL: provider.FenceTTL, Data: []string{`"-"`}}
		now, then := open, closed
		if isTXT[n] {
			now, then = closed, open
		}
		if !slices.Contains(turn, i) {
			out = append(out, rota.Change{Old: now, New: now})
			continue
		}
		if there[now.Key()] {
			out = append(out, rota.Change{Old: now, New: rota.RRset{Name: n, Type: now.Type}})
		}
		out = append(out, rota.Change{Old: rota.RRset{Name: n, Type: then.Type}, New: then})
	}
	return out
}

// WithVersionBits returns the changes of a batch with its fence and the version bits, removals first.
func WithVersionBits(b provider.Batch, held []Record) []rota.Change {
	bits := versionBitChanges(b.Fence.Key().Name, held)
	if b.EndsTrial() {
		bits = slices.DeleteFunc(bits, func(c rota.Change) bool { return len(c.Old.Data) == 0 })
		for i := range bits {
			bits[i].New.Data = nil
		}
	}
	all := slices.Concat([]rota.Change{b.Fence}, bits, b.Changes)
	var goes, comes []rota.Change
	for _, c := range all {
		if len(c.New.Data) == 0 {
			goes = append(goes, c)
		} else {
			comes = append(comes, c)
		}
	}
	return append(goes, comes...)
}

// CodeCNAMEConflict means that the request would have put a CNAME beside other records, so the zone has changed since
// it was read.
const CodeCNAMEConflict provider.Code = "exclusive"

// AsErrChanged converts a Reason with CodeCNAMEConflict into ErrChanged.
func AsErrChanged(err error) error {
	if r, ok := errors.AsType[*provider.Reason](err); ok && r.Code == CodeCNAMEConflict {
		return fmt.Errorf("%w: %s", provider.ErrChanged, r.Text)
	}
	return err
}
