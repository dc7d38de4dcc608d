package text

import (
	"net/netip"
	"slices"
)

// Strings returns the text of each element.
func Strings(as []netip.Addr) []string {
	out := make([]string, len(as))
	for i, a := range as {
		out[i] = a.String()
	}
	slices.Sort(out)
	return out
}
