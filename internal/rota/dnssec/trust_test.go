package dnssec

import (
	"slices"
	"strings"
	"testing"
	"time"
)

//rota:norace the package has no goroutines

func TestTrustAndAdvice(t *testing.T) {
	const name = "example.org."
	a, b := PublicKey{13, "b2xk"}, PublicKey{13, "bmV3"}
	hasA, hasB, none, silent := ParentServer{DS: []DS{a.DS(name)}}, ParentServer{DS: []DS{b.DS(name)}}, ParentServer{}, ParentServer{Silent: "no reply"}
	early, settled, rolling := []ZoneKey{{a, KeyPublished, false}}, []ZoneKey{{a, KeyActive, false}}, []ZoneKey{{a, KeyRetiring, false}, {b, KeyActive, false}}
	for i, c := range []struct {
		zone   SignedZone
		parent []ParentServer
		trust  Trust
		advice string
	}{
		{SignedZone{Keys: early}, []ParentServer{none}, TrustNoDS, ""},
		{SignedZone{Keys: early}, []ParentServer{hasB}, TrustWrongDS, "remove"},
		{SignedZone{Keys: settled}, []ParentServer{hasA, none}, TrustNoDS, "give the parent"},
		{SignedZone{Keys: settled}, []ParentServer{hasA, silent}, TrustSecure, ""},
		{SignedZone{Keys: settled}, []ParentServer{hasA, hasB}, TrustWrongDS, "replace"},
		{SignedZone{Keys: settled}, nil, TrustNoParent, ""},
		{SignedZone{Keys: rolling}, []ParentServer{hasA, hasB}, TrustSecure, "replace"},
		{SignedZone{Keys: rolling}, []ParentServer{hasB}, TrustSecure, ""},
		{SignedZone{Keys: rolling}, []ParentServer{silent}, TrustUnknown, "rota dnssec confirm"},
		{SignedZone{Keys: rolling}, nil, TrustNoParent, "trust anchor"},
		{SignedZone{Keys: rolling, Wait: time.Hour}, []ParentServer{silent}, TrustUnknown, ""},
		{SignedZone{Keys: settled, Removing: true}, []ParentServer{hasA, none}, TrustNoDS, "remove"},
		{SignedZone{Keys: settled, Removing: true}, nil, TrustNoParent, "put dnssec back"},
	} {
		c.zone.Name = name
		p := ParentView{Complete: true, Servers: c.parent}
		if trust, advice := c.zone.Trust(p), c.zone.Advice(p); trust != c.trust || !strings.Contains(advice, c.advice) || c.advice == "" && advice != "" {
			t.Errorf("%d: %s, %q; want %s, %q", i, trust, advice, c.trust, c.advice)
		}
	}
}

func TestDelegatedServersDecide(t *testing.T) {
	own, other, rsa := PublicKey{13, "b3du"}, PublicKey{13, "b2xk"}, PublicKey{8, "cnNh"}
	server := func(signer, also PublicKey) ZoneServer {
		return ZoneServer{Keys: []DNSKEY{signer.Record(), also.Record()}, Signers: []DNSKEY{signer.Record()}}
	}
	z := SignedZone{Name: keyedName, Keys: []ZoneKey{{own, KeyActive, false}}}
	for name, c := range map[string]struct {
		ds      PublicKey
		serving []ZoneServer
		trust   Trust
		offer   []PublicKey
	}{
		"before a move":     {other, []ZoneServer{server(other, other)}, TrustSecure, nil},
		"one is unsigned":   {own, []ZoneServer{server(own, own), {}}, TrustWrongDS, nil},
		"a second provider": {other, []ZoneServer{server(other, own)}, TrustSecure, []PublicKey{own, other}},
		"another algorithm": {rsa, []ZoneServer{server(rsa, own)}, TrustSecure, nil},
	} {
		p := ParentView{Complete: true, Servers: []ParentServer{{DS: []DS{c.ds.DS(keyedName)}}}, Serving: c.serving}
		if z.Trust(p) != c.trust || !slices.Equal(z.Offer(p), c.offer) || c.offer == nil && strings.Contains(z.Advice(p), "dnssec ds") {
			t.Errorf("%s: %s, %v, %q", name, z.Trust(p), z.Offer(p), z.Advice(p))
		}
	}
}
