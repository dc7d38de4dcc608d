package rota

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// An edit gives the same state as the whole configuration, byte for byte.
func TestEditIsLikeTheWholeConfiguration(t *testing.T) {
	edits := 0
	rapid.Check(t, func(t *rapid.T) {
		s, now := &State{}, epoch
		s, _ = s.Apply(Event{Index: 1, At: now, Kind: EventLead, Lead: &Lead{Node: "a", Term: 1, Format: NewestFormat}})
		for range rapid.IntRange(1, 30).Draw(t, "events") {
			now = now.Add(rapid.SampledFrom([]time.Duration{0, time.Second, 5 * time.Minute}).Draw(t, "later"))
			e := drawEvent(t, s, false)
			switch rapid.IntRange(0, 5).Draw(t, "edit") {
			case 0, 1:
				e = Event{Kind: EventSpec, Spec: new(drawEdited(t, s))}
			case 2:
				e = Event{Kind: EventNodes, Nodes: []Node{{ID: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "node"), Name: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "node's name")}}}
			}
			e.Index, e.At = s.Index()+1, now
			for i := range e.Overrides {
				e.Overrides[i].Set, e.Overrides[i].Expires = now, now.Add(time.Minute)
			}
			next, refused := s.Apply(stored(t, e))
			if e.Kind == EventSpec {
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

func eventFor(s *State, next Spec) (*Event, error) {
	list, err := ListOf(next.Services)
	if err != nil {
		return nil, err
	}
	next.Services = nil
	return s.Revision().EventFor(next, list)
}

// A state finds the same contradictions in the next configuration as without the one in force.
func TestValidateAfterTheOneInForce(t *testing.T) {
	valid, wrong := 0, 0
	rapid.Check(t, func(t *rapid.T) {
		s, _ := new(State).Apply(Event{Index: 1, At: epoch, Kind: EventLead, Lead: &Lead{Node: "a", Term: 1, Format: NewestFormat}})
		for i := range uint64(4) {
			s, _ = s.Apply(Event{Index: 2 + i, At: epoch, Kind: EventSpec, Spec: new(drawEdited(t, s))})
			next := drawEdited(t, s)
			next.Services = slices.Clone(next.Services)
			for i := range next.Services {
				switch v := &next.Services[i]; rapid.IntRange(0, 20).Draw(t, "damage") {
				case 0:
					v.TTL = maxTTL + 1
				case 1:
					next.Services = append(next.Services, *v)
				case 2:
					v.Endpoints = []Endpoint{{Address: netip.MustParseAddr("192.0.2.1"), Checks: []Use{{}}}}
				}
			}
			want := next.Validate()
			list, got := ListOf(next.Services)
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
	s := &State{}
	apply := func(ttl uint32, port uint16) *State {
		var spec Spec
		for i := range 3 {
			check := testCheck
			check.Port = port
			spec.Services = append(spec.Services, Service{
				Name: Name(string(rune('a'+i)) + ".example.org."), TTL: ttl, Safety: DefaultSafety(),
				Endpoints: []Endpoint{{Address: netip.MustParseAddr("192.0.2.1"), Checks: []Use{{Check: &check}}}},
			})
		}
		next, err := s.Apply(Event{Index: s.Index() + 1, At: epoch, Kind: EventSpec, Spec: &spec})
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
func drawEdited(t *rapid.T, s *State) Spec {
	old, out := s.Spec().Configured(), drawSpec(t, false)
	for i := range out.Services {
		if v := old.configured(out.Services[i].Name); v != nil && rapid.Bool().Draw(t, "as before") {
			out.Services[i] = *v
		}
	}
	if rapid.Bool().Draw(t, "the rest as before") {
		services := out.Services
		out, out.Services = old, services
		return out
	}
	out.Vantages = rapid.SampledFrom([][]Vantage{nil, {{Name: "a"}}, {{Name: "a"}, {Name: "x", Agent: true}}}).Draw(t, "vantages")
	out.Static = rapid.SampledFrom([]string{"", "1"}).Draw(t, "static")
	return out
}

// stored returns an event as the log returns it.
func stored(t *rapid.T, e Event) Event {
	b, err := json.Marshal(e)
	if err != nil {
		t.Fatal(err)
	}
	var out Event
	if err := json.Unmarshal(b, &out); err != nil {
		t.Fatal(err)
	}
	return out
}

// An edit of another configuration than the one in force is refused, also if the services are the same.
func TestEditOfAnotherConfiguration(t *testing.T) {
	mail := Service{Name: "mail.example.org.", TTL: 30, Safety: DefaultSafety()}
	spec := func(ttl uint32) Spec {
		www := mail
		www.Name, www.TTL = "www.example.org.", ttl
		return Spec{Services: []Service{mail, www}}
	}
	lead := func(format int) Event { return Event{Kind: EventLead, Lead: &Lead{Node: "a", Term: 1, Format: format}} }
	s := &State{}
	apply := func(e Event) error {
		e.Index, e.At = s.Index()+1, epoch
		var err error
		s, err = s.Apply(e)
		return err
	}
	for _, between := range [][]Event{
		{{Kind: EventSpec, Spec: new(spec(60))}},
		{{Kind: EventSpec, Spec: new(spec(60))}, {Kind: EventSpec, Spec: new(spec(30))}},
		{{Kind: EventRestore, Spec: new(spec(60))}},
		{lead(4), {Kind: EventSpec, Spec: new(spec(60))}, lead(5)},
	} {
		for _, e := range []Event{lead(5), {Kind: EventSpec, Spec: new(spec(30))}} {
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
		if err := apply(*edit); !errors.Is(err, ErrSpecChanged) || s.Service("www.example.org.").TTL != had {
			t.Errorf("after %d events: TTL %d, %v", len(between), s.Service("www.example.org.").TTL, err)
		}
	}
	edit, err := eventFor(s, spec(90))
	if err != nil {
		t.Fatal(err)
	}
	if err := apply(lead(4)); err != nil {
		t.Fatal(err)
	}
	if err := apply(*edit); err == nil {
		t.Error("an edit was applied although older nodes would refuse it")
	}
}

// A configuration without checks has a list of targets, which is empty: vantages wait until there is one.
func TestTargetsOfAConfigurationWithoutChecks(t *testing.T) {
	st, err := new(State).Apply(Event{Index: 1, At: epoch, Kind: EventSpec, Spec: &Spec{}})
	if err != nil {
		t.Fatal(err)
	}
	if ts := st.Targets(); ts == nil || len(ts) > 0 {
		t.Errorf("got %v", ts)
	}
	if st, err = Restore(st.Snapshot()); err != nil || st.Targets() == nil {
		t.Errorf("after a restart: %v, %v", st.Targets(), err)
	}
}
