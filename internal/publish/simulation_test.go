package publish

import (
	"maps"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A planner compares only some services, and a publisher all.
func TestPlannerAgreesWithWholePlans(t *testing.T) {
	testhelp.NoRace(t)
	property.Check(t, func(t *rapid.T) {
		p := Planner{Publisher: randomstate.Publisher, ZoneOf: func(rota.Name) rota.Name { return "example.org." }}
		p.Load(nil, nil)
		randomstate.WalkSteered(t, func(st *state.State) {
			plans, _ := p.Plan(st, func(rota.Name) []netip.Addr { return nil }, st.At())
			for zone, wants := range p.byZone(slices.Collect(st.Wants(p.Publisher))) {
				d := desire{state: st, wants: wants, place: st.Catalog().SiteMap().OfPublisher(p.Publisher)}
				if d.instructions = instructionsOf(st.Publishing().Instructions(p.Publisher, zone), st.At()); d.instructions.release != nil {
					continue
				}
				var got ZonePlan
				if i := slices.IndexFunc(plans, func(z ZonePlan) bool { return z.Zone == zone }); i >= 0 {
					got = plans[i]
				}
				want := d.limit(d.plan(zone, provider.Reading{Sets: slices.Collect(maps.Values(p.records))}), p.records, p.recent[zone], st.At())
				if !got.same(want) {
					t.Fatalf("writes %v and holds %v, want %v and %v", got.Changes, got.Held, want.Changes, want.Held)
				}
			}
			if rapid.IntRange(0, 3).Draw(t, "the write fails") < 3 {
				p.Written(plans, st.At())
			}
		})
	})
}
