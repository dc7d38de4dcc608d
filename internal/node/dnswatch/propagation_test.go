package dnswatch

import (
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/witness"
)

// A service that can lose all its records is reported if resolvers keep for long that its name does not exist.
func TestNegativeTTLWarning(t *testing.T) {
	services := []rota.Service{
		{Name: "a.example.org.", TTL: 30, Publish: []string{"bind"}, Safety: rota.Safety{OnAllDown: rota.OnAllDownNone}},
		{Name: "b.example.org.", TTL: 30, Publish: []string{"bind"}, Safety: rota.Safety{OnAllDown: rota.OnAllDownKeep}},
		{Name: "c.example.org.", TTL: 30, Publish: []string{"other"}, Safety: rota.Safety{OnAllDown: rota.OnAllDownNone}},
		{Name: "d.example.org.", TTL: 7200, Publish: []string{"bind"}, Safety: rota.Safety{OnAllDown: rota.OnAllDownNone}},
	}
	z := witness.ZoneStatus{ProofZone: witness.ProofZone{Publisher: "bind"}, Name: "example.org.", Denial: 3600}
	var emptied []*rota.Service
	for i := range services {
		if mayBeEmptied(&services[i]) {
			emptied = append(emptied, &services[i])
		}
	}
	want := "a.example.org: with on_all_down: none the name has no records during an outage, and resolvers cache this for 1h (the minimum in the zone's SOA record). After an outage " +
		"clients may get no address for this time: lower the minimum to 60, or choose on_all_down: keep"
	if got := negativeTTLWarning(emptied, z); len(got) != 1 || got[0] != want {
		t.Errorf("%q", got)
	}
	for _, short := range []uint32{0, 60} {
		z.Denial = short
		if got := negativeTTLWarning(emptied, z); got != nil {
			t.Errorf("%d seconds: %q", short, got)
		}
	}
}
