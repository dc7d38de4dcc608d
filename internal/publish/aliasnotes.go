package publish

import (
	"fmt"
	"maps"
	"slices"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
)

// refusedAliases returns the names at which the DNS would refuse a CNAME, with the reasons.
func (d desire) refusedAliases(have provider.Reading) map[rota.Name]*provider.Reason {
	if d.caps.Takes(rota.TypeCNAME) {
		return have.NoAlias
	}
	// This DNS takes no CNAME at all, so it would refuse every wanted CNAME.
	out := map[rota.Name]*provider.Reason{}
	for _, w := range d.wants {
		if w.Set.Type == rota.TypeCNAME {
			out[w.Service] = typeNotTaken(w)
		}
	}
	return out
}

// notesOnAliases warns about the names whose fallback or alias could not be written in an outage.
func (d desire) notesOnAliases(zone rota.Name, refusals map[rota.Name]*provider.Reason) []string {
	if len(refusals) == 0 {
		return nil
	}
	names := slices.Sorted(maps.Keys(refusals))
	text := "a fallback or an alias cannot be written when it is needed: " + refusals[names[0]].Error()
	if len(names) > 1 {
		text += fmt.Sprintf("; the same at %d more names", len(names)-1)
	}
	// The apex of a zone cannot have a CNAME. With the setting `zone`, rota knows that, and writes addresses instead.
	apex := d.state.Service(zone)
	apexNeedsZoneSetting := apex != nil && apex.HasAliases() && apex.Zone == ""
	if refusals[zone] != nil && apexNeedsZoneSetting {
		text += fmt.Sprintf("; write `zone: %s` in service %[1]s, and it gets the addresses of its aliases", zone.Short())
	}
	return []string{text}
}
