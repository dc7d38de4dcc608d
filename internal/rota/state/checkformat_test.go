package state_test

import (
	"errors"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/rule"
	"github.com/rota-dns/rota/internal/rota/state"
)

func TestNewChecksAndOlderVantages(t *testing.T) {
	for _, c := range []rota.Check{
		{Kind: rota.KindUDP},
		{Kind: rota.KindHTTP, JSON: []rule.JSONRule{{Pointer: "/a", Want: rule.WantOneOf([]string{"1"})}}},
		{Kind: rota.KindTCP, Source: []string{"eth0"}},
		{Kind: rota.KindHTTP, Upgrade: true},
		{Kind: rota.KindTCP, SendHex: "d2"},
		{Kind: rota.KindTCP, ExpectHex: "d2"},
		{Kind: rota.KindTLS, StartTLS: "smtp"},
	} {
		c.Name, c.Port, c.Timing = "new", 1, rota.DefaultTiming()
		h := newRollout(t, 1)
		lead := func(format int) error {
			return h.apply(state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: format}})
		}
		spec := h.state.Spec()
		spec.Services[0].Endpoints[0].Checks = []rota.Use{{Check: &c}}
		edit := state.Event{Kind: state.EventSpec, Spec: &spec}
		if edit.Format() != 7 {
			t.Errorf("%s would be accepted beside an older node", c.Key())
		}
		if err := errors.Join(lead(7), h.apply(edit), lead(6)); err != nil {
			t.Fatal(err)
		}
		older := rota.Check{Kind: c.Kind, Port: c.Port, JSON: c.JSON, Timing: c.Timing}
		if got := h.state.Spec().Services[0].Endpoints[0].Checks[0].Check.Key(); got != older.Key() {
			t.Errorf("after a downgrade the state has %s, and an older node %s", got, older.Key())
		}
		if older.Key() == c.Key() && c.Kind != rota.KindUDP && c.JSON == nil {
			t.Errorf("an older agent would not see that it lacks a part of %s", c.Key())
		}
	}
}
