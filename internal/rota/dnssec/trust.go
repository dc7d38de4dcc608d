package dnssec

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// Trust is what validating resolvers conclude from the DS records at the parent.
type Trust string

// The values of Trust.
const (
	TrustSecure   Trust = "secure"    // each server that answered has the DS of a key that signs, for each delegated server
	TrustNoDS     Trust = "no-ds"     // a server has none, so the signatures are ignored
	TrustWrongDS  Trust = "wrong-ds"  // a server has only those of other keys, so the answers are refused
	TrustNoParent Trust = "no-parent" // the zone is not delegated
	TrustUnknown  Trust = "unknown"
)

// TrustAt returns what follows from the answer of one server of the parent. rota's own keys count only if no delegated server has answered.
func (z *SignedZone) TrustAt(s ParentServer, p ParentView) Trust {
	switch refused, silent := p.Refused(z.Name, s); {
	case len(s.DS) == 0, len(silent) == len(p.Serving):
		return z.ownTrust(s)
	case len(refused) > 0:
		return TrustWrongDS
	}
	return TrustSecure
}

// Refused returns the delegated servers that sign with no key of a server's DS records, and those without an answer.
func (p ParentView) Refused(zone rota.Name, by ParentServer) (refused, silent []string) {
	return p.serving(func(s ZoneServer) bool {
		return !slices.ContainsFunc(s.Signers, func(k DNSKEY) bool { return k.In(zone, by.DS) })
	})
}

// ownTrust returns what follows for rota's answers.
func (z *SignedZone) ownTrust(s ParentServer) Trust {
	switch {
	case s.Silent != "":
		return TrustUnknown
	case len(s.DS) == 0:
		return TrustNoDS
	case slices.ContainsFunc(z.Signing(), func(k PublicKey) bool { return k.In(z.Name, s.DS) }):
		return TrustSecure
	}
	return TrustWrongDS
}

// Trust returns the worst result among the servers that answered, since a resolver may ask any of them.
func (z *SignedZone) Trust(p ParentView) Trust {
	for _, t := range []Trust{TrustWrongDS, TrustNoDS, TrustSecure} {
		if slices.ContainsFunc(p.Servers, func(s ParentServer) bool { return z.TrustAt(s, p) == t }) {
			return t
		}
	}
	if p.noParent() {
		return TrustNoParent
	}
	return TrustUnknown
}

// Advice says what a person must do now. It is empty if rota goes on by itself.
func (z *SignedZone) Advice(p ParentView) string {
	if z.Hold != "" {
		return z.holdAdvice(p)
	}
	advice := z.stepAdvice(p)
	if z.Removing && advice != "" {
		advice += "; or, to keep signing, put dnssec back into the zone's configuration"
	}
	return advice
}

func (z *SignedZone) stepAdvice(p ParentView) string {
	zone, trust, offered := text.ShellWord(z.Name.Short()), z.Trust(p), len(z.Offer(p)) > 0
	record, confirm := fmt.Sprintf("the record from `rota dnssec ds %s`", zone), fmt.Sprintf("run `rota dnssec confirm %s --ttl ", zone)
	change := "remove the DS record at the parent"
	if offered {
		change = "replace the DS record at the parent by " + record
	}
	differ, _ := z.parentLacks(p)
	without, unseen := z.serversLack(z.newest().PublicKey, p)
	switch due := len(z.leaving()) > 0 && z.Wait == 0 && (offered || z.Removing); {
	case trust == TrustNoDS && offered:
		return "give the parent " + record
	case due && z.NeedsAnchors(p) && z.Removing:
		return "remove the zone's trust anchor from all resolvers that have one, then " + confirm + "TTL`, with the TTL of a former DS record or 1s"
	case due && z.NeedsAnchors(p):
		return "give all resolvers " + record + " as trust anchor, then " + confirm + "1s`"
	case trust == TrustWrongDS && !offered && !z.ExpectsOtherKey(p):
		return "let every delegated server answer with the signed zone, or take the others out of the delegation"
	case trust == TrustWrongDS, due && len(differ) > 0, offered && z.ExpectsOtherKey(p):
		return change
	case due && !p.sawAll():
		return change + "; when you have seen that at all its servers, " + confirm + "TTL`"
	case z.awaitsServers() && len(z.Lacking)+len(without) == 0 && len(unseen) > 0:
		return fmt.Sprintf("correct the delegation if a server has moved or is gone; otherwise, when you have seen key %d at %s, %sTTL`, with the TTL of former NS records or 1s",
			z.newest().Tag(), strings.Join(unseen, ", "), confirm)
	}
	return ""
}

// String returns the data as in a zone file.
func (d DS) String() string {
	return fmt.Sprintf("%d %d %d %s", d.Tag, d.Algorithm, d.DigestType, d.Digest)
}

// Expires returns the earliest expiration in the zone as it was last renewed. Secondaries have that version; a node renews its own signatures if it must.
func (z *SignedZone) Expires() time.Time { return SigningDays{z.Day, z.Day}.Expires() }
