package dynu

import (
	"slices"
	"strings"
	"testing"

	"github.com/rota-dns/rota/internal/provider/providertest"
	"github.com/rota-dns/rota/internal/publish/publishtest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// The apex takes one address, but after the failure of the main server the answer has both standbys.
func TestApexFailsOverToOneOfTwoStandbys(t *testing.T) {
	f := newFakeDynu(t)
	v := publishtest.Service("example.test", "192.0.2.1", "192.0.2.2", "192.0.2.3")
	v.Endpoints[0].Priority, v.Endpoints[1].Priority, v.Endpoints[2].Priority = 1, 2, 2
	w := publishtest.NewSource(t, v).Up("192.0.2.1", "192.0.2.2", "192.0.2.3")
	providertest.Run(t, providertest.FastOptions(w, f.Backend(t)), 1)
	apexBecomes := func(address string) {
		testhelp.Until(t, "the apex has "+address, func() bool {
			return slices.ContainsFunc(providertest.LinesOf(f.Records(""), "example.test."), func(line string) bool {
				return strings.HasSuffix(line, " A "+address)
			})
		})
	}
	apexBecomes("192.0.2.1")
	w.Down("192.0.2.1")
	apexBecomes("192.0.2.2")
}

func TestSwitchedOffStandbyIsKnownBeforeTheFailover(t *testing.T) {
	for off, isForeseen := range map[string]bool{"192.0.2.2": true, "192.0.2.9": false} {
		f := newFakeDynu(t)
		f.Put(providertest.Record{Name: "www.example.test.", TTL: 60, Type: "A", Data: "192.0.2.1"})
		f.Put(providertest.Record{Name: "www.example.test.", TTL: 60, Type: "A", Data: off, Off: true})
		v := publishtest.Service("www.example.test", "192.0.2.1", "192.0.2.2")
		v.Endpoints[0].Priority, v.Endpoints[1].Priority = 1, 2
		w := publishtest.NewSource(t, v).Up("192.0.2.1", "192.0.2.2")
		plan, err := providertest.Run(t, providertest.FastOptions(w, f.Backend(t)), 1).Plan(t.Context())
		if err != nil || (plan.Zones[0].Foreseen[v.Name] != nil) != isForeseen {
			t.Errorf("with %s switched off: %+v, %v", off, plan, err)
		}
	}
}
