package dnssec

import (
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/rota"
)

// ParentView is what the servers of the parent said about a zone, and what the servers in its delegation answer. The zero value proves nothing.
type ParentView struct {
	Complete bool   // Servers has all of them; none if the zone is not delegated
	Unknown  string // why it is not complete
	Trial    bool   // nobody was asked, because no other machine gets the zone from rota
	Servers  []ParentServer

	Serving []ZoneServer // without a parent, the secondaries that answer; a silent one stands for those that were not found
	NSTTL   uint32       // of the delegation
}

// ParentServer is the answer of one server of the parent.
type ParentServer struct {
	Name   string
	Silent string // why there is no answer that counts; empty: there is one
	DS     []DS
	TTL    uint32 // of DS
}

// ZoneServer is the answer of one server that resolvers ask for the zone.
type ZoneServer struct {
	Name    string
	Silent  string // as in ParentServer
	Keys    []DNSKEY
	Signers []DNSKEY // of the DNSKEY records
	TTL     uint32   // the larger one of its DNSKEY and NS records
}

// UnknownDelegation returns ParentView.Serving for servers that were not found.
func UnknownDelegation(why string) []ZoneServer {
	return []ZoneServer{{Name: "the delegated servers", Silent: why}}
}

func (p ParentView) asked() bool { return p.Complete || p.Unknown != "" }

func (p ParentView) noParent() bool { return p.Complete && len(p.Servers) == 0 }

// sawAll reports whether there is a parent, and all its servers have answered.
func (p ParentView) sawAll() bool {
	return p.Complete && len(p.Servers) > 0 && !slices.ContainsFunc(p.Servers, func(s ParentServer) bool { return s.Silent != "" })
}

// Names reports whether a server of the parent has a DS record for a key.
func (p ParentView) Names(zone rota.Name, k PublicKey) bool {
	return slices.ContainsFunc(p.Servers, func(s ParentServer) bool { return k.In(zone, s.DS) })
}

func (p ParentView) servedTTL() (out time.Duration) {
	for _, s := range p.Serving {
		out = max(out, CacheTime(s.TTL))
	}
	return out
}

// serving returns the names of the servers that give such an answer, and of those that give none.
func (p ParentView) serving(such func(ZoneServer) bool) (found, silent []string) {
	for _, s := range p.Serving {
		if s.Silent != "" {
			silent = append(silent, s.Name)
		} else if such(s) {
			found = append(found, s.Name)
		}
	}
	return found, silent
}

func (s ZoneServer) signsWith(oneOf []PublicKey) bool {
	return slices.ContainsFunc(oneOf, func(k PublicKey) bool { return slices.Contains(s.Signers, k.Record()) })
}

// withProviders returns a key, followed by those of other providers that need a DS record beside it (RFC 8901). They have its algorithm, because every
// server must sign with each algorithm of the DS records (RFC 4035 §2.2).
func (z *SignedZone) withProviders(key PublicKey, p ParentView) []PublicKey {
	out := []PublicKey{key}
	for _, s := range p.Serving {
		for _, k := range s.Keys {
			if k.Flags == KeyFlags && k.Algorithm == key.Algorithm && !slices.Contains(out, k.PublicKey) && !slices.Contains(z.PublicKeys(), k.PublicKey) {
				out = append(out, k.PublicKey)
			}
		}
	}
	return out
}

// serversLack returns the servers that resolvers would refuse if the parent got the DS record of a key, and those without an answer.
func (z *SignedZone) serversLack(key PublicKey, p ParentView) (differ, silent []string) {
	all := z.withProviders(key, p)
	return p.serving(func(s ZoneServer) bool { return !slices.Contains(s.Keys, key.Record()) || !s.signsWith(all) })
}

// Offer returns the keys whose DS records the parent should have now, rota's first. There are none while a server's answer does not fit them.
func (z *SignedZone) Offer(p ParentView) []PublicKey {
	for _, key := range z.CDS() {
		if differ, _ := z.serversLack(key, p); len(differ) == 0 {
			return z.withProviders(key, p)
		}
	}
	return nil
}

// neverHadDS reports whether rota has seen no DS record of the zone, now or earlier.
func (z *SignedZone) neverHadDS(p ParentView) bool {
	return z.DSTTL == 0 && !slices.ContainsFunc(p.Servers, func(s ParentServer) bool { return len(s.DS) > 0 })
}

// observe notes what stays in caches when the parent no longer shows it.
func (z *SignedZone) observe(p ParentView) {
	for _, s := range p.Servers {
		if len(s.DS) > 0 {
			z.DSTTL = max(z.DSTTL, CacheTime(s.TTL))
		}
	}
	for i, k := range z.Keys {
		if offered := k.Step == KeyActive || k.Step == KeyRetiring; p.Names(z.Name, k.PublicKey) || offered && !p.sawAll() {
			z.Keys[i].NoDS = false
		}
	}
	others, silent := p.serving(func(s ZoneServer) bool { return !s.signsWith(z.Signing()) })
	if len(z.keysAt(KeyActive)) > 0 || p.noParent() {
		return
	}
	if len(others) > 0 {
		z.OthersTTL = max(z.OthersTTL, max(CacheTime(p.NSTTL), p.servedTTL())+max(z.TTL, p.servedTTL()))
	}
	for _, name := range z.Others {
		if len(silent) > 0 {
			others = append(others, name)
		} else if !slices.ContainsFunc(p.Serving, func(s ZoneServer) bool { return s.Name == name }) {
			z.FormerTTL = max(z.FormerTTL, z.OthersTTL)
		}
	}
	slices.Sort(others)
	z.Others = slices.Compact(others)
}
