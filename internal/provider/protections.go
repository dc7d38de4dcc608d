package provider

import "github.com/rota-dns/rota/internal/rota"

// Protections are the settings of a zone that make the DNS refuse changes, whatever the credentials allow. They only
// serve to warn before an outage. rota still tries every write, because they may have been lifted since they were read.
type Protections struct {
	NoChange   map[rota.Key]*Reason // RRsets that cannot be created, changed or deleted; do not change the map
	NoDeletion *Reason              // why no RRset that clients use can be deleted; nil: the zone has no such rule
	NotTried   *Reason              // why the provider has not shown all protections; the zone may have further ones
}
