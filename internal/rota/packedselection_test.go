package rota

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// sameSelection reports whether two states have the same selection of a service, because it was not decided anew in between.
func sameSelection(a, b *State, n Name) bool {
	x, _ := a.selections.Get(n)
	y, _ := b.selections.Get(n)
	return x == y
}

var oddAddresses = []netip.Addr{
	{},
	netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("::ffff:192.0.2.1"),
	netip.MustParseAddr("fe80::1%eth0"), netip.MustParseAddr("fe80::1%eth1"), netip.MustParseAddr("::"),
}

// A packed selection is read as it was, also after others with which it shares memory.
func TestPackedSelections(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		candidates := func(of string) []Candidate {
			var out []Candidate
			for range rapid.IntRange(0, 3).Draw(t, of) {
				out = append(out, Candidate{
					Address: rapid.SampledFrom(oddAddresses).Draw(t, "address"), Health: rapid.SampledFrom([]Status{Up, Down}).Draw(t, "health"), Weight: uint32(rapid.IntRange(1, 2).Draw(t, "weight")),
				})
			}
			return out
		}
		var b selectionPacker
		var all []*Selection
		var packed []packedSelection
		for i := range 10 {
			s := &Selection{
				Service: Name(string(rune('a'+i)) + ".example.org."), At: epoch.Add(time.Duration(rapid.IntRange(0, 1).Draw(t, "at")) * time.Second), Index: 7,
				V4: FamilyPick{Mode: ModeNormal, Candidates: candidates("v4")}, V6: FamilyPick{Candidates: candidates("v6")}, Unpublishable: candidates("unpublishable"),
				LastFallback: rapid.SampledFrom([]Name{"", "b.example."}).Draw(t, "fallback"),
			}
			all, packed = append(all, s), append(packed, b.pack(s, ""))
		}
		for i, s := range all {
			if got := packed[i].unpack(s.Service); !reflect.DeepEqual(got, s) {
				t.Fatalf("got %+v, want %+v", got, s)
			}
		}
	})
	if (packedSelection{}).unpack("a.") != nil {
		t.Error("no selection became one")
	}
}

// Each field of a selection and of its candidates is packed, also one that is added later.
func TestEveryFieldOfSelectionIsPacked(t *testing.T) {
	count := 0
	var fill func(v reflect.Value)
	fill = func(v reflect.Value) {
		count++
		switch x := v.Addr().Interface().(type) {
		case *time.Time:
			*x = epoch.Add(time.Duration(count) * (time.Hour + 1)).UTC()
		case *netip.Addr:
			*x = oddAddresses[1+count%(len(oddAddresses)-1)]
		case *[]Candidate:
			*x = make([]Candidate, 3)
			for i := range *x {
				fill(v.Index(i))
			}
		case *[]PlaceSelection:
			*x = make([]PlaceSelection, 1)
			fill(v.Index(0))
		case *bool:
			*x = true
		case *Name:
			*x = Name(fmt.Sprint("n", count, "."))
		default:
			if v.CanUint() {
				v.SetUint(1<<64 - 1 - uint64(count))
				return
			}
			for i := range v.NumField() { // panics for a new type of field
				if name := v.Type().Field(i).Name; name != "byAddress" && name != "places" && name != "StoredCause" { // they are made from the others
					fill(v.Field(i))
				}
			}
		}
	}
	var s Selection
	fill(reflect.ValueOf(&s).Elem())
	got := new(selectionPacker).pack(&s, "").unpack(s.Service)
	got.Places, got.places = []PlaceSelection{got.ofPlace(DefaultPlace).asPlace()}, nil
	if !reflect.DeepEqual(got, &s) {
		t.Errorf("got %+v, want %+v", got, s)
	}
}

// Selections that one event decides alike share memory, and so do verdicts.
func TestAlikeShareMemory(t *testing.T) {
	s, ids := grownState(t, 100)
	a, _ := s.selections.Get("s000000.example.org.")
	b, _ := s.selections.Get("s000001.example.org.")
	if a.like == nil || a.like != b.like {
		t.Error("two selections do not share memory")
	}
	if a.addresses == b.addresses {
		t.Error("two services have the same addresses")
	}
	x, _ := s.health.verdicts.Get(ids[0])
	y, _ := s.health.verdicts.Get(ids[99])
	if x == nil || x != y {
		t.Error("two verdicts do not share memory")
	}
	again, err := Restore(s.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	if c, _ := again.selections.Get("s000000.example.org."); c.like == nil || c.like.index != a.like.index || c.addresses != a.addresses {
		t.Errorf("after a restart: %+v", c)
	}
}

// When many targets fail, groups of them do so at the same time. Their verdicts share memory, also if others stand between them.
func TestVerdictsOfFailureShareMemory(t *testing.T) {
	const groups = 5 * maxAlikeCompared
	var packer verdictPacker
	different := map[*Verdict]bool{}
	for i := range 3 * groups {
		vote := Vote{Vantage: "a", Status: Down, Since: epoch.Add(time.Duration(i%groups) * time.Millisecond)}
		different[packer.pack(&Verdict{Status: Down, Since: epoch.Add(time.Second), Need: 1, Votes: []Vote{vote}})] = true
	}
	if len(different) != groups {
		t.Errorf("%d verdicts are kept, want %d", len(different), groups)
	}
}

// Services got their first answers, and lost endpoints, in groups at many different times. The selections of each group share memory.
func TestSelectionsOfGroupsShareMemory(t *testing.T) {
	const groups = 5 * maxAlikeCompared
	for name, set := range map[string]func(*FamilyPick, time.Time){
		"since": func(p *FamilyPick, at time.Time) { p.Since = at },
		"left":  func(p *FamilyPick, at time.Time) { p.Candidates[0].Left = at },
	} {
		var packer selectionPacker
		different := map[*selectionKind]bool{}
		for i := range 3 * groups {
			s := &Selection{At: epoch, V4: FamilyPick{Mode: ModeNormal, Candidates: make([]Candidate, 1)}}
			set(&s.V4, epoch.Add(time.Duration(i%groups)*time.Millisecond))
			different[packer.pack(s, "").like] = true
		}
		if len(different) != groups {
			t.Errorf("%s: %d selections are kept, want %d", name, len(different), groups)
		}
	}
}

// Who asks for a service with many endpoints again and again gets the same copy, and another one after a change.
func TestRecentCopies(t *testing.T) {
	s, _ := grownState(t, 10)
	v := *s.Service("s000000.example.org.")
	v.Endpoints = nil
	for i := range 200 {
		v.Endpoints = append(v.Endpoints, Endpoint{Address: netip.AddrFrom4([4]byte{10, 9, 0, byte(i)}), Weight: 1})
	}
	apply := func(e Event) {
		e.Index, e.At = s.Index()+1, epoch.Add(time.Hour)
		next, err := s.Apply(e)
		if err != nil {
			t.Fatal(err)
		}
		s = next
	}
	apply(Event{Kind: EventSpec, Spec: &Spec{Services: []Service{v}}})
	if a, b := s.Service(v.Name), s.Service(v.Name); a != b || len(a.Endpoints) != 200 {
		t.Error("the service was copied twice")
	}
	was := s.Selection(v.Name)
	if was != s.Selection(v.Name) || len(was.V4.Candidates) != 200 {
		t.Error("the selection was copied twice")
	}
	drain := Override{Endpoint: EndpointID{v.Name, v.Endpoints[7].Address}, Action: ActionDrain, Set: epoch.Add(time.Hour), Expires: epoch.Add(2 * time.Hour)}
	apply(Event{Kind: EventOverride, Overrides: []Override{drain}})
	if is := s.Selection(v.Name); is == was || len(is.V4.Serving()) != 199 || len(was.V4.Serving()) != 200 {
		t.Error("after a change there is still the old selection")
	}
	v.Endpoints = slices.Clone(v.Endpoints)
	v.Endpoints[0].Address = numberedAddress(1)
	apply(Event{Kind: EventSpec, Spec: &Spec{Services: []Service{v}}})
	restored, err := Restore(s.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []*State{s, restored} {
		if s.Service(v.Name).Endpoints[0].Address != numberedAddress(1) || s.Selection(v.Name).Candidate(numberedAddress(1)) == nil {
			t.Error("after an edit there is still the old address")
		}
		if n := testing.AllocsPerRun(10, func() { _, _ = s.Service(v.Name), s.Selection(v.Name) }); n != 0 {
			t.Errorf("reading takes %v allocations", n)
		}
	}
}
