package configfile

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func stateWithZones(t *testing.T, zones ...rota.StaticZone) *state.State {
	t.Helper()
	st, err := new(state.State).Apply(state.Event{Index: 1, Kind: state.EventLead, Lead: &state.Lead{Node: "x", Term: 1, Format: rota.NewestFormat}})
	if err == nil && zones != nil {
		st, err = st.Apply(state.Event{Index: 2, Kind: state.EventSpec, Zones: &state.NodeZones{Node: "x", Zones: zones}})
	}
	if err != nil {
		t.Fatal(err)
	}
	return st
}

func TestZonesThatAreNotInForceAreReported(t *testing.T) {
	plain, transferred := rota.StaticZone{Name: "a.test.", Hash: "1"}, rota.StaticZone{Name: "a.test.", Hash: "2", Transferred: true}
	for _, tt := range []struct {
		st         *state.State
		node, want string
	}{
		{stateWithZones(t, plain), "x", "differs from the one in force"},
		{stateWithZones(t, plain), "y", "all must have the same"},
		{stateWithZones(t, transferred), "y", ""},
		{new(state.State), "x", ""},
	} {
		got := strings.Join(rota.TroubleTexts(zoneTroubles(tt.st, state.NodeZones{Node: tt.node, Edited: true, Zones: []rota.StaticZone{transferred}})), "")
		if !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}

// Earlier releases gave soa.ttl to the NS records, too.
func TestSOATTLAfterAnUpgrade(t *testing.T) {
	const text = "dns: {zones: {a.test: {ns: n.b, soa: {ttl: 60}%s}, b.test: {ns: n.b}}}\nservices: {}\n"
	cfg := parsed(t, fmt.Sprintf(text, ""))
	d := cfg.DNS
	earlier, present, editedElsewhere := d.Earlier["a.test."], d.Packed[0], rota.StaticZone{Name: "b.test.", Hash: "edited"}
	all := stateWithZones(t, earlier, editedElsewhere).Revision().Zones()

	if zonesForCluster(d, all, false)[0].Hash != earlier.Hash || zonesForCluster(d, all, true)[0].Hash != present.Hash {
		t.Error("want the zone in force for a node that joins, and the new one for an edit")
	}
	if got := upgradedZones(d, all, "x"); len(got) != 2 || got[0].Hash != present.Hash || got[1].Hash != editedElsewhere.Hash {
		t.Errorf("after the last upgrade: %v", got)
	}
	if all[0].Former = []string{present.Hash}; upgradedZones(d, all, "x") != nil {
		t.Error("an edit that has brought back the earlier TTL is undone")
	}

	var h hasher
	had, _ := h.markOf(cfg)
	if now, err := h.markOf(parsed(t, fmt.Sprintf(text, ", ttl: 60"))); err != nil || !now.editedSince(had) {
		t.Errorf("another TTL of the NS records is no edit: %v", err)
	}
}

// The fingerprint of static zones is part of their serial, and nodes compare it. If it changed for the same zones, it
// would count as an edit.
func TestStaticFingerprint(t *testing.T) {
	const all = `dns:
  zones:
    b.test: {ns: [ns.a.test]}
    a.test:
      soa: {mname: m.a.test, retry: 1, expire: 2, ttl: 3}
      ns: [ns.b.test, ns.c.test]
      records: |
        $TTL 60
        b 5 MX 10 Mail
        b 6 MX 9 mail
        mail A 192.0.2.2
        mail A 192.0.2.1
        mail AAAA 2001:DB8::1
        t TXT "a b" c
        s SRV 1 2 3 www
        raw TYPE1 \# 4 c0000203
        caa CAA 0 issue "ca.test"
        sub NS ns.sub
        ns.sub A 192.0.2.9
        *.w CNAME mail
        Bücher PTR www.Bücher.test.
`
	for in, want := range map[string]string{
		`dns: {listen: ":53", zones: {lb.example.org: {ns: [ns1.example.org, ns2.example.org]}}}`:                      "66fd3b22a7f0929d9aed955b933bc0db",
		`dns: {zones: {lb.example.org: {ns: [ns1.example.org], ttl: 0, soa: {rname: a@b.c, minimum: 0, refresh: 0}}}}`: "78f6086014813773faddedb48563335e",
		all: "ae406c8ca074383a7376770cede34392",
	} {
		if got, _ := SpecOf(parsed(t, in+"\nservices: {}\n")); got.Static != want {
			t.Errorf("%s\ngot %s, want %s", in, got.Static, want)
		}
	}
	// As the release d2cfa608 stores them.
	for in, want := range map[string]string{
		all: "7c96b45312aa1fa4773d05305dfa964e",
		`dns: {zones: {a.test: {ns: ns.example.org, soa: {ttl: 60}, records: "w A 192.0.2.1"}, b.test: {soa: {ttl: 60}, records: "@ NS ns.example.org."},
  c.test: {ns: ns.example.org, ttl: 2d, soa: {ttl: 0}}, d.test: {ns: ns.example.org}}}`: "e48db788c4df328de6488271da25c4c8",
	} {
		if got, _ := zonesHashes(parsed(t, in+"\nservices: {}\n").DNS); got != want {
			t.Errorf("%s\nthe hash of the packed zones is %s, want %s", in, got, want)
		}
	}
}
