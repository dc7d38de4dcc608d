package dnssec

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// SignedZone has the public keys of a zone, and how far a change of them is. Only the nodes have the private keys.
type SignedZone struct {
	Name    rota.Name `json:"name"`
	Version uint64    `json:"version"` // index of the event that changed it last
	At      time.Time `json:"at"`      // of that event; only for people

	Policy   rota.DNSSECPolicy `json:"policy"`             // the last one that was configured
	Removing bool              `json:"removing,omitempty"` // the configuration has no dnssec any more
	Roll     bool              `json:"roll,omitempty"`     // a person asked for a new key, which the leader has not made yet
	GiveUp   bool              `json:"give_up,omitempty"`  // a person gave up the keys that no node has, and the leader has not looked for them yet
	Hold     KeyHold           `json:"hold,omitempty"`

	Keys []ZoneKey `json:"keys,omitempty"` // the last one replaces the others
	Day  Day       `json:"day"`            // of the last renewal

	// The leader counts durations down by its monotonic clock, so no wrong clock ends a wait early.
	Wait      time.Duration `json:"wait_ns,omitempty"`       // until caches allow the next step; 0: no such wait has begun
	TTL       time.Duration `json:"ttl_ns,omitempty"`        // the largest in the zone
	FormerTTL time.Duration `json:"former_ttl_ns,omitempty"` // what is left of a larger one, or of OthersTTL
	DSTTL     time.Duration `json:"ds_ttl_ns,omitempty"`     // the largest that was seen at the parent

	Lacking []string `json:"lacking,omitempty"` // names of the nodes and secondaries that the next step waits for

	// Until the first key is active:
	Others    []string      `json:"others,omitempty"`        // delegated servers that answer without rota's signatures
	OthersTTL time.Duration `json:"others_ttl_ns,omitempty"` // how long caches have their answers after they have left the delegation
}

// SignedZones are sorted by name, and never change.
type SignedZones []SignedZone

// MaxKeys limits the size of answers, since each key signs them.
const MaxKeys = 3

// ErrKeysChanged says that an EventDNSSEC was made from another version of a zone.
var ErrKeysChanged = errors.New("its keys have just changed: try again")

// Zone returns a zone, or nil. It must not be changed.
func (all SignedZones) Zone(n rota.Name) *SignedZone {
	if i, found := slices.BinarySearchFunc(all, n, func(z SignedZone, n rota.Name) int { return cmp.Compare(z.Name, n) }); found {
		return &all[i]
	}
	return nil
}

// Signing returns the keys of the DNSKEY records. Each of them signs everything. Without any, the zone is unsigned. z may be nil.
func (z *SignedZone) Signing() []PublicKey { return z.keysAt(KeyPublished, KeyActive, KeyRetiring) }

// CDS returns the keys of the CDS and CDNSKEY records: those for which the parent should have a DS record. z may be nil.
func (z *SignedZone) CDS() []PublicKey {
	if z != nil && z.Removing { // no request to delete the DS (RFC 8078 §4), because a wrong file is a likely mistake
		return nil
	}
	return z.keysAt(KeyActive)
}

// PublicKeys returns all keys, also one that does not sign yet. z may be nil.
func (z *SignedZone) PublicKeys() []PublicKey {
	return z.keysAt(KeyNew, KeyPublished, KeyActive, KeyRetiring)
}

func (z *SignedZone) keysAt(steps ...KeyStep) (out []PublicKey) {
	if z == nil {
		return nil
	}
	for _, k := range z.Keys {
		if slices.Contains(steps, k.Step) {
			out = append(out, k.PublicKey)
		}
	}
	return out
}

// OnNode returns the zone as a node signs it that has only some private keys: without the others, if no DS record may name them. Otherwise it returns z and
// the keys without which the node must not answer. z may be nil.
func (z *SignedZone) OnNode(has func(PublicKey) bool) (_ *SignedZone, missing []PublicKey) {
	lacks := slices.DeleteFunc(z.Signing(), has)
	if len(lacks) == 0 || len(lacks) == len(z.Signing()) {
		return z, lacks
	}
	out := *z
	out.Keys = nil
	for _, k := range z.Keys {
		if !slices.Contains(lacks, k.PublicKey) {
			out.Keys = append(out.Keys, k)
		} else if k.needed() {
			missing = append(missing, k.PublicKey)
		}
	}
	if missing != nil {
		return z, missing
	}
	return &out, nil
}

// SignsLike reports whether two versions of a zone give the same DNSSEC records. Both may be nil.
func (z *SignedZone) SignsLike(o *SignedZone) bool {
	return slices.Equal(z.Signing(), o.Signing()) && slices.Equal(z.CDS(), o.CDS()) &&
		(len(z.Signing()) == 0 || z.Day == o.Day && z.Policy.Compact == o.Policy.Compact)
}

// FollowersOfCDS returns the signed zones above one whose CDS records change, since their DS records follow these.
func (all SignedZones) FollowersOfCDS(was, z *SignedZone) (out []rota.Name) {
	for n := z.Name; n != "." && !slices.Equal(was.CDS(), z.CDS()); {
		if n = n.Parent(); all.Zone(n) != nil {
			out = append(out, n)
		}
	}
	return out
}

// Removed reports whether all steps are done that make the zone unsigned.
func (z SignedZone) Removed() bool { return z.Removing && len(z.Signing()) == 0 && !z.HoldsTransfers() }
