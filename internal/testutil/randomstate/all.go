package randomstate

import (
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/util/text"
)

// WalkAll is Walk or WalkSteered with services of a source, static records, planned maintenance and shares by load.
func WalkAll(t *rapid.T, visit func(*state.State)) {
	steered, s := rapid.Bool().Draw(t, "steered"), new(state.State)
	walk(t, func(next *state.State) { s = next; visit(s) }, func(e *state.Event) {
		if steered {
			Steer(t, e)
		}
		if e.Spec != nil {
			addWindowAndBalance(t, e.Spec, s.At())
			return
		}
		switch rapid.IntRange(0, 15).Draw(t, "another kind") {
		case 12:
			found := Spec(t, false).Services
			for i := range found {
				found[i].Name = "found-" + found[i].Name
			}
			*e = state.Event{Kind: state.EventDiscover, Discovered: &rota.Discovered{Source: "targets", Services: found}}
			*e = s.WithSecretTexts(*e, text.SecretTexts{"/found/marigold": {"marigold"}})
		case 13:
			records := rapid.SampledFrom([]string{"a", "b"}).Draw(t, "static records")
			*e = state.Event{Kind: state.EventSpec, Zones: &state.NodeZones{Edited: true, Zones: []rota.StaticZone{
				{Name: "example.org.", Hash: records, Records: []byte(records), Transferred: records == "a"},
			}}}
		case 14:
			shares := []rota.LoadShare{{Address: rapid.SampledFrom(pool).Draw(t, "busy"), Permille: 500}}
			*e = state.Event{Kind: state.EventLoad, Balances: []rota.Balance{{Service: "s0.example.org.", By: "cpu", Shares: shares}}}
		case 15:
			plan := s.PlannedMaintenance(s.At())
			for _, planned := range plan.Events("a") {
				*e = planned
			}
		}
	})
}

func addWindowAndBalance(t *rapid.T, s *rota.Spec, now time.Time) {
	if len(s.Services) > 0 && s.Services[0].Policy.Pick == "" && rapid.Bool().Draw(t, "balanced") {
		s.Services[0].Policy.Balance = "cpu"
	}
	if !now.IsZero() && rapid.Bool().Draw(t, "planned maintenance") {
		s.Maintenance = []rota.Window{{Match: []string{pool[0].String()}, From: now, For: time.Hour, Action: rota.ActionDrain}}
	}
}
