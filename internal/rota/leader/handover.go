package leader

import (
	"slices"

	"github.com/rota-dns/rota/internal/rota"
)

// Reach says to which DNS a node can write, as far as it knows. It names what works, so that a node without a
// publisher does not look like a node without a fault.
type Reach struct {
	Publishers []string               `json:"reaches"`           // that the node has, and that do not fail in every zone
	Except     map[string][]rota.Name `json:"except,omitempty"`  // by publisher: the zones in which it fails
	DryRun     []string               `json:"dry_run,omitempty"` // publishers that only read on this node
}

// Loss is a reason for a leader to look for a successor: it lacks a publisher, gets no answer for a zone, or is refused there.
type Loss struct {
	Publisher string
	Zone      rota.Name // empty: all zones
}

// ReachesMore reports whether another node should lead instead of this one: it can write everything that this node
// can, and at least one thing that this node has lost. So the lead never goes back while the facts stay the same.
//
// For example, ams leads and its key for BIND is refused. fra takes over if its key works, but not if fra lacks
// the publisher for Cloudflare, to which ams still writes.
func ReachesMore(there, here Reach, lost []Loss) bool {
	takesOver := func(publisher string) bool {
		stopsWriting := slices.Contains(there.DryRun, publisher) && !slices.Contains(here.DryRun, publisher)
		return slices.Contains(there.Publishers, publisher) && !stopsWriting
	}
	for _, publisher := range here.Publishers {
		if !takesOver(publisher) {
			return false
		}
		for _, zone := range there.Except[publisher] {
			if !slices.Contains(here.Except[publisher], zone) {
				return false
			}
		}
	}
	return slices.ContainsFunc(lost, func(l Loss) bool {
		lostEveryZone := !slices.Contains(here.Publishers, l.Publisher)
		failsThereToo := slices.Contains(there.Except[l.Publisher], l.Zone)
		return takesOver(l.Publisher) && (lostEveryZone || !failsThereToo)
	})
}
