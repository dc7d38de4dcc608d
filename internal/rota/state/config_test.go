package state_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/property"
	"github.com/rota-dns/rota/internal/testutil/randomstate"
	"github.com/rota-dns/rota/internal/testutil/statetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// An edit gives the same state as the whole configuration, byte for byte.
func TestEditIsLikeTheWholeConfiguration(t *testing.T) {
	testhelp.Long(t)
	edits := 0
	property.Check(t, func(t *rapid.T) {
		s, now := &state.State{}, statetest.Epoch
		s, _ = s.Apply(state.Event{Index: 1, At: now, Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
		for range rapid.IntRange(1, 30).Draw(t, "events") {
			now = now.Add(rapid.SampledFrom([]time.Duration{0, time.Second, 5 * time.Minute}).Draw(t, "later"))
			e := randomstate.Event(t, s, false)
			switch rapid.IntRange(0, 5).Draw(t, "edit") {
			case 0, 1:
				e = state.Event{Kind: state.EventSpec, Spec: new(drawEdited(t, s))}
			case 2:
				e = state.Event{Kind: state.EventNodes, Nodes: []state.Node{{ID: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "node"), Name: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "node's name")}}}
			}
			e.Index, e.At = s.Index()+1, now
			for i := range e.Overrides {
				e.Overrides[i].Set, e.Overrides[i].Expires = now, now.Add(time.Minute)
			}
			next, refused := s.Apply(stored(t, e))
			if e.Kind == state.EventSpec {
				short, err := eventFor(s, *e.Spec)
				if err != nil && refused == nil {
					t.Fatal(err)
				}
				if short != nil && short.Edit != nil {
					edits++
					short.Index, short.At = e.Index, e.At
					got, err := s.Apply(stored(t, *short))
					if (err == nil) != (refused == nil) {
						t.Fatalf("the edit: %v; the whole configuration: %v", err, refused)
					}
					if a, b := snapshotBytes(t, got), snapshotBytes(t, next); !bytes.Equal(a, b) {
						t.Fatalf("after the edit\n%s\nafter the whole configuration\n%s", a, b)
					}
				}
			}
			s = next
		}
	})
	if edits < 100 {
		t.Errorf("only %d edits were compared", edits)
	}
}

func eventFor(s *state.State, next rota.Spec) (*state.Event, error) {
	list, err := state.ListOf(next.Services)
	if err != nil {
		return nil, err
	}
	next.Services = nil
	return s.Revision().EventFor(next, list)
}

// A state finds the same contradictions in the next configuration as without the one in force.
func TestValidateAfterTheOneInForce(t *testing.T) {
	valid, wrong := 0, 0
	property.Check(t, func(t *rapid.T) {
		s, _ := new(state.State).Apply(state.Event{Index: 1, At: statetest.Epoch, Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: rota.NewestFormat}})
		for i := range uint64(4) {
			s, _ = s.Apply(state.Event{Index: 2 + i, At: statetest.Epoch, Kind: state.EventSpec, Spec: new(drawEdited(t, s))})
			next := drawEdited(t, s)
			next.Services = slices.Clone(next.Services)
			for i := range next.Services {
				switch v := &next.Services[i]; rapid.IntRange(0, 20).Draw(t, "damage") {
				case 0:
					v.TTL = 1 << 31
				case 1:
					next.Services = append(next.Services, *v)
				case 2:
					v.Endpoints = []rota.Endpoint{{Address: netip.MustParseAddr("192.0.2.1"), Checks: []rota.Use{{}}}}
				}
			}
			want := state.ValidateSpec(next)
			list, got := state.ListOf(next.Services)
			if next.Services = nil; got == nil {
				got = s.Catalog().Validate(next, list)
			}
			if (got == nil) != (want == nil) {
				t.Fatalf("after the one in force: %v; alone: %v", got, want)
			}
			if want == nil {
				valid++
			} else {
				wrong++
			}
		}
	})
	if valid < 20 || wrong < 20 {
		t.Errorf("%d valid ones and %d others were compared", valid, wrong)
	}
}

// An edit that changes no target leaves the list of targets as it is, so that nobody compares 100,000 of them.
func TestTargetsStayTheSame(t *testing.T) {
	s := &state.State{}
	apply := func(ttl uint32, port uint16) *state.State {
		var spec rota.Spec
		for i := range 3 {
			check := statetest.Check
			check.Port = port
			spec.Services = append(spec.Services, rota.Service{
				Name: rota.Name(string(rune('a'+i)) + ".example.org."), TTL: ttl, Safety: rota.DefaultSafety(),
				Endpoints: []rota.Endpoint{{Address: netip.MustParseAddr("192.0.2.1"), Checks: []rota.Use{{Check: &check}}}},
			})
		}
		next, err := s.Apply(state.Event{Index: s.Index() + 1, At: statetest.Epoch, Kind: state.EventSpec, Spec: &spec})
		if err != nil {
			t.Fatal(err)
		}
		s = next
		return s
	}
	first := apply(30, 80)
	if !first.TargetSet().Same(apply(60, 80).TargetSet()) {
		t.Error("another TTL changed the targets")
	}
	if next := apply(60, 81); next.TargetSet().Same(first.TargetSet()) || len(next.Targets()) != 1 || next.Targets()[0].Check.Port != 81 {
		t.Errorf("after a new port: %v", next.Targets())
	}
}

// drawEdited returns a configuration that has parts of the one in force.
func drawEdited(t *rapid.T, s *state.State) rota.Spec {
	old, out := state.ConfiguredSpec(s.Spec()), randomstate.Spec(t, false)
	for i := range out.Services {
		if v := configuredIn(old, out.Services[i].Name); v != nil && rapid.Bool().Draw(t, "as before") {
			out.Services[i] = *v
		}
	}
	if rapid.Bool().Draw(t, "the rest as before") {
		services := out.Services
		out, out.Services = old, services
		return out
	}
	out.Vantages = rapid.SampledFrom([][]rota.Vantage{nil, {{Name: "a"}}, {{Name: "a"}, {Name: "x", Agent: true}}}).Draw(t, "vantages")
	out.Static = rapid.SampledFrom([]string{"", "1"}).Draw(t, "static")
	return out
}

// stored returns an event as the log returns it.
func stored(t *rapid.T, e state.Event) state.Event {
	b, err := json.Marshal(e)
	if err != nil {
		t.Fatal(err)
	}
	var out state.Event
	if err := json.Unmarshal(b, &out); err != nil {
		t.Fatal(err)
	}
	return out
}

// An edit of another configuration than the one in force is refused, also if the services are the same.
func TestEditOfAnotherConfiguration(t *testing.T) {
	mail := rota.Service{Name: "mail.example.org.", TTL: 30, Safety: rota.DefaultSafety()}
	spec := func(ttl uint32) rota.Spec {
		www := mail
		www.Name, www.TTL = "www.example.org.", ttl
		return rota.Spec{Services: []rota.Service{mail, www}}
	}
	lead := func(format int) state.Event {
		return state.Event{Kind: state.EventLead, Lead: &state.Lead{Node: "a", Term: 1, Format: format}}
	}
	s := &state.State{}
	apply := func(e state.Event) error {
		e.Index, e.At = s.Index()+1, statetest.Epoch
		var err error
		s, err = s.Apply(e)
		return err
	}
	for _, between := range [][]state.Event{
		{{Kind: state.EventSpec, Spec: new(spec(60))}},
		{{Kind: state.EventSpec, Spec: new(spec(60))}, {Kind: state.EventSpec, Spec: new(spec(30))}},
		{{Kind: state.EventRestore, Spec: new(spec(60))}},
		{lead(4), {Kind: state.EventSpec, Spec: new(spec(60))}, lead(5)},
	} {
		for _, e := range []state.Event{lead(5), {Kind: state.EventSpec, Spec: new(spec(30))}} {
			if err := apply(e); err != nil {
				t.Fatal(err)
			}
		}
		edit, err := eventFor(s, spec(90))
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range between {
			if err := apply(e); err != nil {
				t.Fatal(err)
			}
		}
		had := s.Service("www.example.org.").TTL
		if err := apply(*edit); !errors.Is(err, state.ErrSpecChanged) || s.Service("www.example.org.").TTL != had {
			t.Errorf("after %d events: TTL %d, %v", len(between), s.Service("www.example.org.").TTL, err)
		}
	}
}

// A configuration without checks has a list of targets, which is empty: vantages wait until there is one.
func TestTargetsOfAConfigurationWithoutChecks(t *testing.T) {
	st, err := new(state.State).Apply(state.Event{Index: 1, At: statetest.Epoch, Kind: state.EventSpec, Spec: &rota.Spec{}})
	if err != nil {
		t.Fatal(err)
	}
	if ts := st.Targets(); ts == nil || len(ts) > 0 {
		t.Errorf("got %v", ts)
	}
	if st, err = state.Restore(st.Snapshot()); err != nil || st.Targets() == nil {
		t.Errorf("after a restart: %v, %v", st.Targets(), err)
	}
}

// configuredIn returns the service with this name in the spec, or nil.
func configuredIn(s rota.Spec, n rota.Name) *rota.Service {
	i, ok := slices.BinarySearchFunc(s.Services, n, func(v rota.Service, n rota.Name) int { return cmp.Compare(v.Name, n) })
	if !ok {
		return nil
	}
	return &s.Services[i]
}
