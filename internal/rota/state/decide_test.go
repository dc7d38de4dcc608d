package state_test

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/selection"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
)

// Two copies of a service get the same events. One may share its decisions with the original; the other has a label, so it is decided alone.
func TestSharedDecisionsAreThoseOfTheServiceAlone(t *testing.T) {
	const original, copied, alone rota.Name = "s0.example.org.", "t0.example.org.", "u0.example.org."
	shared := 0
	property.Check(t, func(t *rapid.T) {
		now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
		s, _ := new(state.State).Apply(state.Event{Index: 1, At: now, Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
		for range 30 {
			now = now.Add(rapid.SampledFrom([]time.Duration{time.Second, 20 * time.Second, 5 * time.Minute}).Draw(t, "later"))
			e := randomstate.Event(t, s, false)
			randomstate.Steer(t, &e)
			switch {
			case e.Spec != nil:
				if i := slices.IndexFunc(e.Spec.Services, func(v rota.Service) bool { return v.Name == original }); i >= 0 {
					a, b := e.Spec.Services[i], e.Spec.Services[i]
					a.Name, b.Name, b.Labels = copied, alone, map[string]string{"decided": "alone"}
					e.Spec.Services = append(e.Spec.Services, a, b)
				}
			case e.Kind == state.EventOverride:
				o := e.Overrides[0]
				o.Set, o.Expires, e.Overrides = now, now.Add(time.Minute), nil
				for _, n := range rapid.SampledFrom([][]rota.Name{{original}, {copied, alone}, {original, copied, alone}}).Draw(t, "overridden") {
					o.Endpoint.Service = n
					e.Overrides = append(e.Overrides, o)
				}
			case e.Kind == state.EventFailback:
				e.Failback = []rota.Name{copied, alone}
			case e.Kind != state.EventVerdicts && e.Kind != state.EventResolve && e.Kind != state.EventFreeze && e.Kind != state.EventThaw:
				e = state.Event{Kind: state.EventTick}
			}
			e.Index, e.At = s.Index()+1, now
			s, _ = s.Apply(e)                                             // a refused event leaves the state as it is
			if v := s.Service(copied); v == nil || v.Policy.Answers > 0 { // its name chooses the answers, and later selections remember them
				if v != nil {
					return
				}
				continue
			}
			stored := func(n rota.Name) string {
				text, _ := json.Marshal(s.Selection(n).ToStore())
				return strings.ReplaceAll(string(text), n.Short(), "")
			}
			if got, want := stored(copied), stored(alone); got != want {
				t.Fatalf("after %s:\n got %s\nwant %s", e.Kind, got, want)
			}
			a, _ := s.Steering(original)
			if b, ok := s.Steering(copied); ok && a == b {
				shared++
			}
		}
	})
	if shared == 0 {
		t.Error("no decision was shared")
	}
}

// Replaced addresses are candidates too, so a selection can have many of them, and then its name, although the service has few endpoints.
func TestLargeSelectionsAreNotShared(t *testing.T) {
	s, _ := new(state.State).Apply(state.Event{Index: 1, Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
	apply := func(e state.Event) {
		var err error
		e.Index, e.At = s.Index()+1, time.Date(2026, 1, 1, 0, int(s.Index()), 0, 0, time.UTC)
		if s, err = s.Apply(e); err != nil {
			t.Fatal(err)
		}
	}
	configure := func(network byte) {
		a := rota.Service{Name: "a.example.org.", TTL: 30, Publish: []string{rota.Embedded}, Safety: rota.DefaultSafety(), Policy: rota.Policy{Place: rota.PlaceNearest}}
		checks := []rota.Use{{Check: &rota.Check{Kind: rota.KindTCP, Port: 80, Timing: rota.DefaultTiming()}}}
		for host := range byte(selection.ManyEndpoints / 2) {
			a.Endpoints = append(a.Endpoints, rota.Endpoint{Address: netip.AddrFrom4([4]byte{10, 0, network, host}), Weight: 1, Site: "ams", Checks: checks})
		}
		b := a
		b.Name = "b.example.org."
		apply(state.Event{Kind: state.EventSpec, Spec: &rota.Spec{Services: []rota.Service{a, b}, Sites: []rota.Site{{Name: "ams", Areas: []rota.Area{rota.AreaDefault}}}}})
	}
	configure(1)
	up := state.Event{Kind: state.EventVerdicts}
	for _, id := range s.TargetIDs() {
		up.Verdicts = append(up.Verdicts, rota.Verdict{Target: id, Status: rota.Up})
	}
	apply(up)
	configure(2)
	if sel := s.Selection("b.example.org."); sel.Service != "b.example.org." || len(sel.Candidates()) < selection.ManyEndpoints {
		t.Errorf("the selection is that of %s, with %d candidates", sel.Service, len(sel.Candidates()))
	}
}
