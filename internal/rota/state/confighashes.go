package state

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"github.com/rota-dns/rota/internal/rota"
)

// ConfigHashes identifies a version of the configuration. Meaning is a hash of what decisions depend on, without the node's own name and
// addresses. Files is a hash of the files. Nodes store it on disk.
type ConfigHashes struct {
	Meaning string `json:"meaning"`
	Files   string `json:"files"`
	Marks   string `json:"marks,omitempty"`  // a hash of the marks of services, which are not in Meaning; empty: from a version without them
	Quorum  string `json:"quorum,omitempty"` // the mark of the quorum, which is in no hash; empty: from a version without it
	Zones   string `json:"zones,omitempty"`  // a hash of the static records; empty: from a version without it, or there are none
}

// EditedSince reports whether somebody edited the files since had. Then both hashes differ. If only Meaning differs, a newer version of rota
// reads the same files in another way. All versions read static records alike, so other ones are an edit, also if they come from a variable.
func (m ConfigHashes) EditedSince(had ConfigHashes) bool {
	changed := func(was, now string) bool { return was != "" && now != was }
	return (m.Meaning != had.Meaning || changed(had.Marks, m.Marks) || changed(had.Quorum, m.Quorum)) && m.Files != had.Files || changed(had.Zones, m.Zones)
}

// NeverHadOtherNodes reports whether the cluster has one member and never had another. Then no other configuration file can be newer.
func (m *Members) NeverHadOtherNodes(members int) bool {
	return members == 1 && len(m.nodes) <= 1 && len(m.removed) == 0
}

// ListHash is a hash of the services in a list. It combines a hash of each service, so that the one of the next list costs only what has changed. The zero value is
// that of an empty list.
type ListHash struct {
	Sum   [sha256.Size]byte // without the marks of written keys
	Marks [sha256.Size]byte
	of    ServiceList
}

// Of returns the hash of another list.
func (h ListHash) Of(next ServiceList) (ListHash, error) {
	for was, now := range h.of.Changes(next) {
		for _, v := range []*rota.Service{was, now} {
			if v == nil {
				continue
			}
			if hasMarks(v) {
				toggle(&h.Marks, fmt.Append(nil, v.Name, v.Safety.FailOpenBelowSet, v.Safety.MaxChangeSet))
				dropMarks(v) // of a copy
			}
			text, err := json.Marshal(v)
			if err != nil {
				return ListHash{}, err
			}
			toggle(&h.Sum, text)
		}
	}
	h.of = next
	return h, nil
}

// toggle adds the hash of a text to a sum. The second time removes it.
func toggle(sum *[sha256.Size]byte, text []byte) {
	for i, b := range sha256.Sum256(text) {
		sum[i] ^= b
	}
}
