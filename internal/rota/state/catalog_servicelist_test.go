package state_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/testutil/statetest"
	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// A list that is edited again and again has the services of a map that is edited in the same way, however it is read. It has several blocks.
func TestServiceListEdits(t *testing.T) {
	testhelp.Long(t)
	r := rand.New(rand.NewPCG(1, 2))
	name := func() rota.Name { return rota.Name(fmt.Sprintf("s%d.example.org.", r.IntN(4*256))) }
	check := &rota.Check{Kind: rota.KindTCP, Port: 80, Timing: rota.DefaultTiming()}
	var list state.ServiceList
	var hash state.ListHash
	model := map[rota.Name]rota.Service{}
	for round := range 40 {
		before, edit, set := maps.Clone(model), list.Edit(), map[rota.Name]bool{}
		for range 1 + r.IntN([]int{3, 900}[(round+1)%2]) {
			n := name()
			switch {
			case set[n]:
				edit.Remove(n) // has no effect
			case r.IntN(3) == 0:
				edit.Remove(n)
				delete(model, n)
			default:
				v := rota.Service{Name: n, TTL: r.Uint32N(2), Safety: rota.DefaultSafety()}
				for i := range r.IntN(3) {
					address := []netip.Addr{netip.AddrFrom4([4]byte{192, 0, byte(i), byte(r.IntN(2))}), netip.MustParseAddr(fmt.Sprintf("fe80::%d%%eth0", i))}[r.IntN(2)]
					v.Endpoints = append(v.Endpoints, rota.Endpoint{Address: address, Checks: []rota.Use{{Check: check}}})
				}
				if err := edit.Set(&v); err != nil {
					t.Fatal(err)
				}
				model[n], set[n] = v, true
			}
		}
		was := list
		list = edit.List()

		var want, short []rota.Service
		for i, n := range slices.Sorted(maps.Keys(model)) {
			if want = append(want, model[n]); model[n].TTL == 0 {
				short = append(short, model[n])
			}
			if at, ok := list.Position(n); at != i || !ok {
				t.Fatalf("round %d: %s is at %d (%v), want %d", round, n, at, ok, i)
			}
		}
		if n := name(); list.Has(n) != (model[n].Name == n) {
			t.Fatalf("round %d: has %s: %v", round, n, list.Has(n))
		}
		var scanned []rota.Service
		for v := range list.Like(func(v *rota.Service) bool { return v.TTL == 0 }) {
			scanned = append(scanned, *v)
		}
		if !reflect.DeepEqual(list.Services(), want) || !reflect.DeepEqual(scanned, short) {
			t.Fatalf("round %d: the list has other services", round)
		}
		position := 0
		for v := range list.Scan() {
			got := *v
			if len(got.Endpoints) == 0 {
				got.Endpoints = nil // the reused slice is empty instead of nil
			}
			if !reflect.DeepEqual(got, want[position]) {
				t.Fatalf("round %d: Scan yields %+v, want %+v", round, got, want[position])
			}
			position++
		}
		if position != len(want) {
			t.Fatalf("round %d: Scan yields %d of %d services", round, position, len(want))
		}

		for old, now := range was.Changes(list) {
			if reflect.DeepEqual(old, now) {
				t.Fatalf("round %d: %v has not changed", round, now)
			}
			if now == nil {
				delete(before, old.Name)
			} else {
				before[now.Name] = *now
			}
		}
		if !reflect.DeepEqual(before, model) {
			t.Fatalf("round %d: a change is missing", round)
		}

		anew, err := state.ListOf(want)
		if err != nil {
			t.Fatal(err)
		}
		if !anew.Sharing(list).Same(list) || !reflect.DeepEqual(anew.Sharing(was).Services(), want) {
			t.Fatalf("round %d: sharing changes the services, or does not share", round)
		}
		next, err1 := hash.Of(list)
		whole, err2 := state.ListHash{}.Of(anew)
		if unchanged := reflect.DeepEqual(was.Services(), want); next.Sum != whole.Sum || (next.Sum == hash.Sum) != unchanged || err1 != nil || err2 != nil {
			t.Fatalf("round %d: hash %x after %x, want %x (%v, %v)", round, next.Sum, hash.Sum, whole.Sum, err1, err2)
		}
		hash = next
	}
}

// ServiceList.Like yields the same services as a test of each one.
func TestServicesLike(t *testing.T) {
	spec := rota.Spec{}
	for i := range 20 {
		spec.Services = append(spec.Services, rota.Service{Name: rota.Name(fmt.Sprintf("s%02d.example.org.", i)), TTL: uint32(i % 3), Safety: rota.DefaultSafety(), Endpoints: []rota.Endpoint{{Address: pool[i%2]}}})
	}
	s, err := new(state.State).Apply(state.Event{Index: 1, At: statetest.Epoch, Kind: state.EventSpec, Spec: &spec})
	if err != nil {
		t.Fatal(err)
	}
	var got []rota.Name
	asked := 0
	for v := range s.ServiceList().Like(func(v *rota.Service) bool { asked++; return v.TTL == 1 }) {
		if v.TTL != 1 || !v.Endpoints[0].Address.IsValid() {
			t.Errorf("got %+v", v)
		}
		got = append(got, v.Name)
	}
	if len(got) != 7 || asked != 3 {
		t.Errorf("got %v after %d questions", got, asked)
	}
	if name, ok := s.Undecided(); ok {
		t.Errorf("%s is undecided", name)
	}
	s = s.WithoutSelection("s07.example.org.")
	if name, ok := s.Undecided(); !ok || name != "s07.example.org." {
		t.Errorf("undecided: %q", name)
	}
}
