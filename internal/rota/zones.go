package rota

import (
	"slices"
	"strings"
)

// StaticZone is a zone of rota's own name server, without services and registered hosts.
type StaticZone struct {
	Name    Name   `json:"name"`
	Hash    string `json:"hash"`              // of all that follows, also if Records are left out
	Records []byte `json:"records,omitempty"` // as in a DNS message without compression, SOA first

	DNSSEC      *DNSSECPolicy `json:"dnssec,omitempty"`      // as configured; Revision.Signed says whether it is signed
	Transferred bool          `json:"transferred,omitempty"` // it has secondaries
}

// DNSSECPolicy says how a zone is signed.
type DNSSECPolicy struct {
	Algorithm uint8  `json:"algorithm"`            // 13 or 15
	Compact   bool   `json:"compact,omitempty"`    // RFC 9824 instead of a chain of NSEC records
	PublicKey string `json:"public_key,omitempty"` // of the configured key, as in its DNSKEY record; empty: rota makes the keys
}

// HasOneView reports whether all nodes must have the same records, because resolvers and secondaries combine what they get from several.
func (z StaticZone) HasOneView() bool { return z.DNSSEC != nil || z.Transferred }

// Within returns the zone and takes its records from a number of bytes. If they do not fit, they are left out, and each node answers from its own file.
func (z StaticZone) Within(room *int) StaticZone {
	if len(z.Records) > *room {
		z.Records = nil
	}
	*room -= len(z.Records)
	return z
}

// Covers reports whether the other zone has nothing new.
func (z StaticZone) Covers(other StaticZone) bool {
	return z.Name == other.Name && z.Hash == other.Hash && len(z.Records) >= len(other.Records)
}

// IsChallenge reports whether these are the records of an ACME challenge (RFC 8555 §8.4).
func (k Key) IsChallenge() bool { return k.Type == TypeTXT && k.Name.Label() == "_acme-challenge" }

// UpdateRule says which records of a zone a TSIG key may change (RFC 2136). It is in the configuration of each node, not in the state.
type UpdateRule struct {
	Key   Name
	Names []string // a Name; "*." and a Name: all names below it; a label and ".*": all names that begin with this label
	Types []Type
}

// Allows reports whether the rule lets a key change an RRset.
func (r UpdateRule) Allows(key, name Name, t Type) bool {
	return key == r.Key && slices.Contains(r.Types, t) && slices.ContainsFunc(r.Names, func(pattern string) bool {
		if label, ok := strings.CutSuffix(pattern, ".*"); ok {
			return name.Label() == label
		}
		n := Name(pattern)
		return name == n || n.Label() == "*" && name != n.Parent() && name.In(n.Parent())
	})
}
