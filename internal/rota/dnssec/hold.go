package dnssec

import (
	"fmt"
	"slices"

	"github.com/rota-dns/rota/internal/util/text"
)

// KeyHold says what rota does not do for a zone until it knows that resolvers expect no other key. A state without keys does not show that: it may be on
// a new disk.
type KeyHold string

// The values of KeyHold. Empty: nothing is held.
const (
	HoldKey       KeyHold = "key"       // it makes no key; secondaries have got the unsigned zone before, and must go on to fail over
	HoldTransfers KeyHold = "transfers" // it also transfers nothing, since secondaries may have the only valid copy
)

// HoldsTransfers reports whether secondaries must keep what they have. z may be nil.
func (z *SignedZone) HoldsTransfers() bool { return z != nil && z.Hold == HoldTransfers }

// Started returns the zone after a person has said that it goes on without the keys that no node has, whatever resolvers expect.
func (z SignedZone) Started() SignedZone {
	if z.GiveUp = len(z.Keys) > 0; z.Hold != "" {
		z.Hold, z.Wait = "", 0
	}
	return z
}

// ExpectsOtherKey reports whether resolvers may refuse what rota answers. If no DS record was ever seen, the key with which a server signs the zone may be
// a trust anchor, or have a DS record in caches.
func (z *SignedZone) ExpectsOtherKey(p ParentView) bool {
	if z.Hold != "" && z.neverHadDS(p) {
		other := func(k DNSKEY) bool { return k.Flags == KeyFlags && !slices.Contains(z.Signing(), k.PublicKey) }
		return slices.ContainsFunc(p.Serving, func(s ZoneServer) bool { return slices.ContainsFunc(s.Signers, other) })
	}
	return slices.ContainsFunc(p.Servers, func(s ParentServer) bool { return z.ownTrust(s) == TrustWrongDS })
}

// release ends the hold when the DS records fit the keys, or no cache has any.
func (z *SignedZone) release(f KeyFacts, waited bool) {
	for _, k := range f.Found {
		if !slices.Contains(z.PublicKeys(), k) && len(z.Signing()) < MaxKeys {
			z.Keys = slices.Insert(z.Keys, 0, ZoneKey{PublicKey: k, Step: KeyPublished})
		}
	}
	p := f.Parent
	some := func(t Trust) bool {
		return slices.ContainsFunc(p.Servers, func(s ParentServer) bool { return z.ownTrust(s) == t })
	}
	switch {
	case z.ExpectsOtherKey(p):
		z.Wait = 0
	case waited, p.Trial, p.noParent(), some(TrustSecure), some(TrustNoDS) && z.DSTTL == 0:
		z.Hold, z.Wait = "", 0
	case z.Wait == 0 && p.sawAll():
		z.Wait = z.DSTTL + max(z.cached(), p.servedTTL()) + keyMargin
	}
}

// holdAdvice is Advice during a hold.
func (z *SignedZone) holdAdvice(p ParentView) string {
	start := fmt.Sprintf("`rota dnssec start %s`", text.ShellWord(z.Name.Short()))
	switch other := z.ExpectsOtherKey(p); {
	case other && z.neverHadDS(p):
		return "write the file of the other servers' key at dnssec.key; or, when no resolver has its trust anchor or DS record any more, run " + start
	case other:
		return "write the file of the DS record's key at dnssec.key; without that key, remove the DS record at the parent"
	case z.Wait == 0 && !p.sawAll() && !p.noParent() && !p.Trial:
		return "let rota reach the parent's servers; or, if neither they nor caches have a DS record of a key that rota lacks, run " + start
	}
	return ""
}
