package rota

import (
	"crypto/sha256"
	"encoding/json"
)

// ConfigHashes identifies a version of the configuration. Meaning is a hash of what decisions depend on, without the node's own name and
// addresses. Files is a hash of the files. Nodes store it on disk.
type ConfigHashes struct {
	Meaning string `json:"meaning"`
	Files   string `json:"files"`
}

// EditedSince reports whether somebody edited the files since had. Then both hashes differ. If only Meaning differs, a newer version of rota
// reads the same files in another way.
func (m ConfigHashes) EditedSince(had ConfigHashes) bool {
	return m.Meaning != had.Meaning && m.Files != had.Files
}

// NeverHadOtherNodes reports whether the cluster has one member and never had another. Then no other configuration file can be newer.
func (s *State) NeverHadOtherNodes(members int) bool {
	return members == 1 && len(s.nodes) <= 1 && len(s.removed) == 0
}

// ListHash is a hash of the services in a list. It combines a hash of each service, so that the one of the next list costs only what has changed. The zero value is
// that of an empty list.
type ListHash struct {
	Sum [sha256.Size]byte
	of  ServiceList
}

// Of returns the hash of another list.
func (h ListHash) Of(next ServiceList) (ListHash, error) {
	for was, now := range h.of.Changes(next) {
		for _, v := range []*Service{was, now} {
			if v == nil {
				continue
			}
			text, err := json.Marshal(v)
			if err != nil {
				return ListHash{}, err
			}
			for i, b := range sha256.Sum256(text) {
				h.Sum[i] ^= b // the second time removes it
			}
		}
	}
	h.of = next
	return h, nil
}
