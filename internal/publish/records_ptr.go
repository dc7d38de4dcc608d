package publish

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// foreignPointer is a PTR record that somebody else made for the address of a registered host. rota does not change
// it.
type foreignPointer struct{ stands, want rota.RRset }

// pointer returns the PTR record to write for an address, and whether the present one belongs to somebody else. The
// present one is ours if it has the data that was wanted before; the template may have changed since. With a
// registry, the registry records say who owns it.
func (d desire) pointer(have, want rota.RRset) (next rota.RRset, strange bool) {
	if d.registry.on || len(have.Data) == 0 {
		return want, false
	}
	if was, ok := (desire{wants: d.lastDone}).want(want.Key()); ok && len(was.Drop) == 0 && slices.Equal(was.Set.Data, have.Data) {
		return want, false
	}
	data, others := rota.MergePointers(d.state.SpecWithoutServices().Registers, have.Data, want.Data)
	if len(others) == len(data) {
		return have, true
	}
	want.Data = data
	return want, false
}

func (s foreignPointer) String() string {
	return text.Clean(fmt.Sprintf("%s points to %s, which is not the name of a registered host, so rota does not change it; remove the record if it should point to %s",
		s.stands.Name.Short(), strings.Join(s.stands.Data, " "), strings.Join(s.want.Data, " ")))
}

// notesOn describes the foreign PTR records in one line.
func notesOn(all []foreignPointer) []string {
	switch len(all) {
	case 0:
		return nil
	case 1:
		return []string{all[0].String()}
	}
	return []string{fmt.Sprintf("%s; so do %d more", all[0], len(all)-1)}
}
