package selection

import (
	"fmt"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/testutil/property"
)

var oddAddresses = []netip.Addr{
	{},
	netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("::ffff:192.0.2.1"),
	netip.MustParseAddr("fe80::1%eth0"), netip.MustParseAddr("fe80::1%eth1"), netip.MustParseAddr("::"),
}

// A packed selection is read as it was, also after others with which it shares memory.
func TestPackedSelections(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		candidates := func(of string) []Candidate {
			var out []Candidate
			for range rapid.IntRange(0, 3).Draw(t, of) {
				out = append(out, Candidate{
					Address: rapid.SampledFrom(oddAddresses).Draw(t, "address"), Health: rapid.SampledFrom([]rota.Status{rota.Up, rota.Down}).Draw(t, "health"), Weight: uint32(rapid.IntRange(1, 2).Draw(t, "weight")),
				})
			}
			return out
		}
		var b Packer
		var all []*Selection
		var packed []Packed
		for i := range 10 {
			s := &Selection{
				Service: rota.Name(string(rune('a'+i)) + ".example.org."), At: epoch.Add(time.Duration(rapid.IntRange(0, 1).Draw(t, "at")) * time.Second), Index: 7,
				V4: FamilyPick{Mode: ModeNormal, Candidates: candidates("v4")}, V6: FamilyPick{Candidates: candidates("v6")}, Unpublishable: candidates("unpublishable"),
				LastFallback: rapid.SampledFrom([]rota.Name{"", "b.example."}).Draw(t, "fallback"),
			}
			all, packed = append(all, s), append(packed, b.Pack(s, ""))
		}
		for i, s := range all {
			if got := packed[i].unpack(s.Service); !reflect.DeepEqual(got, s) {
				t.Fatalf("got %+v, want %+v", got, s)
			}
		}
	})
	if (Packed{}).unpack("a.") != nil {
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
		case *rota.Name:
			*x = rota.Name(fmt.Sprint("n", count, "."))
		default:
			if v.CanUint() {
				v.SetUint(1<<64 - 1 - uint64(count))
				return
			}
			for i := range v.NumField() { // panics for a new type of field
				if v.Field(i).CanSet() { // the stored fields are made from the others
					fill(v.Field(i))
				}
			}
		}
	}
	var s Selection
	fill(reflect.ValueOf(&s).Elem())
	s.usual = &Selection{Service: s.Service, V4: s.V6}
	got := new(Packer).Pack(&s, "").unpack(s.Service)
	got.Places, got.places = []PlaceSelection{got.OfPlace(rota.DefaultPlace).asPlace()}, nil
	if !reflect.DeepEqual(got, &s) {
		t.Errorf("got %+v, want %+v", got, s)
	}
}

// Services got their first answers, and lost endpoints, in groups at many different times. The selections of each group share memory.
func TestSelectionsOfGroupsShareMemory(t *testing.T) {
	const groups = 40 // several times as many as immutable.Alike compares one by one
	for name, set := range map[string]func(*FamilyPick, time.Time){
		"since": func(p *FamilyPick, at time.Time) { p.Since = at },
		"left":  func(p *FamilyPick, at time.Time) { p.Candidates[0].Left = at },
	} {
		var packer Packer
		different := map[*selectionKind]bool{}
		for i := range 3 * groups {
			s := &Selection{At: epoch, V4: FamilyPick{Mode: ModeNormal, Candidates: make([]Candidate, 1)}}
			set(&s.V4, epoch.Add(time.Duration(i%groups)*time.Millisecond))
			different[packer.Pack(s, "").like] = true
		}
		if len(different) != groups {
			t.Errorf("%s: %d selections are kept, want %d", name, len(different), groups)
		}
	}
}
