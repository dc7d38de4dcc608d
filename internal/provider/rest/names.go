package rest

import (
	"slices"
	"strings"
	"unicode"

	"golang.org/x/net/idna"

	"github.com/rota-dns/rota/internal/rota"
)

// ParseName reads a name that an API has sent. Some send international names in Unicode; the DNS has them in Punycode
// (RFC 5890). No character is mapped to a similar one, so another name never becomes that of a service.
//
// No service can have a name that is an error here. So drivers leave out such a zone or record, and read the others.
func ParseName(text string) (rota.Name, error) {
	if strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII }) {
		if ascii, err := idna.Punycode.ToASCII(text); err == nil {
			text = ascii
		}
	}
	return rota.ParseName(text)
}

// SplitZones is for accounts with zones that the publisher's clients do not see, such as private ones. If such a zone
// lies inside one that they see, it is hidden, or it would get names as the longer one. Both lists are sorted.
func SplitZones[Z any](all map[rota.Name]Z, seen func(rota.Name) bool) (shown, hidden []rota.Name) {
	for zone := range all {
		above := zone
		for above != "." && !seen(above) {
			above = above.Parent()
		}
		if above != zone && seen(above) {
			hidden = append(hidden, zone)
		} else {
			shown = append(shown, zone)
		}
	}
	slices.Sort(shown)
	slices.Sort(hidden)
	return shown, hidden
}
