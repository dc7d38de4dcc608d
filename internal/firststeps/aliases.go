package firststeps

import (
	"slices"
	"strings"

	"github.com/rota-dns/rota/internal/rota"
)

// Aliases has, for each service, the sorted names whose CNAME records lead to it.
type Aliases map[rota.Name][]rota.Name

// FindAliases follows the CNAME records of one or more zones. It leaves out wildcards, because they do not tell which
// names clients use, and names that are services themselves.
func FindAliases(records []rota.RRset, isService func(rota.Name) bool) Aliases {
	targets := map[rota.Name]rota.Name{}
	for _, set := range records {
		if set.Type == rota.TypeCNAME && len(set.Data) > 0 && !isService(set.Name) {
			targets[set.Name], _ = rota.ParseName(set.Data[0]) // a malformed target leads nowhere
		}
	}
	out := Aliases{}
	for alias, end := range targets {
		for hops := 1; targets[end] != "" && hops < MaxAliases; hops++ {
			end = targets[end]
		}
		if end != "" && isService(end) && !strings.HasPrefix(alias.String(), "*.") {
			out[end] = append(out[end], alias)
		}
	}
	for _, names := range out {
		slices.Sort(names)
	}
	return out
}
