package state_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestOrderEndsWithItsServer(t *testing.T) {
	const address, day, year = "13.37.0.1", 24 * time.Hour, 365 * 24 * time.Hour
	id := rota.EndpointID{Service: "web.sky.test.", Address: netip.MustParseAddr(address)}
	leaves, returns, replaces := dereg("a-web-prod"), reg("a-web-prod", address), reg("c-web-prod", address)
	for name, c := range map[string]struct {
		hasEnd   bool
		events   []state.Event // An hour passes before each.
		wantLeft time.Duration
	}{
		"the server stays":         {false, []state.Event{returns}, year - time.Hour},
		"another server leaves":    {false, []state.Event{dereg("b-web-prod")}, year - time.Hour},
		"the server leaves":        {false, []state.Event{leaves}, day},
		"the service is gone":      {false, []state.Event{leaves, dereg("b-web-prod")}, day - time.Hour},
		"the server returns":       {false, []state.Event{leaves, returns}, year - 2*time.Hour},
		"it leaves again":          {false, []state.Event{leaves, returns, leaves}, day},
		"another host replaces it": {false, []state.Event{leaves, replaces}, day - time.Hour},
		"both hosts overlap":       {false, []state.Event{replaces, leaves}, day},
		"the order has a duration": {true, []state.Event{leaves}, year - time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t, hosts())
			f.must(state.Event{Kind: state.EventLead, Lead: &state.Lead{Format: rota.NewestFormat}})
			f.must(returns)
			f.must(reg("b-web-prod", "13.37.0.2"))
			drain := rota.Override{Endpoint: id, Action: rota.ActionDrain, Set: f.now, Expires: f.now.Add(year), EndsWithServer: !c.hasEnd}
			f.must(state.Event{Kind: state.EventOverride, Overrides: []rota.Override{drain}})
			for _, e := range c.events {
				f.now = f.now.Add(time.Hour)
				f.must(e)
			}
			if left := f.Override(id).Expires.Sub(f.now).Round(time.Minute); left != c.wantLeft {
				t.Fatalf("the drain lasts for another %v, want %v", left, c.wantLeft)
			}
			f.now = f.now.Add(c.wantLeft)
			f.must(state.Event{Kind: state.EventTick})
			f.must(returns)
			if o := f.Override(id); o != nil {
				t.Errorf("the drain has not ended: %+v", o)
			}
		})
	}
}
