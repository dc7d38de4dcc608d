package rota

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"
)

// A packed service is read as it was, whatever it shares with others.
func TestPackedServices(t *testing.T) {
	checks := []*Check{{Kind: KindTCP, Port: 80}, {Kind: KindTCP, Port: 80}, {Kind: KindHTTP, Path: "/a"}, {Name: "other", Kind: KindTCP, Port: 80}}
	shared := 0
	rapid.Check(t, func(t *rapid.T) {
		var b servicePacker
		var same definitions
		var all []Service
		var packed []packedService
		endpoints := func(of string) []Endpoint {
			out := rapid.SampledFrom([][]Endpoint{nil, {}}).Draw(t, of)
			for range rapid.SampledFrom([]int{0, 0, 0, 1, 2}).Draw(t, "endpoints") {
				out = append(out, Endpoint{
					Address: rapid.SampledFrom(oddAddresses).Draw(t, "address"), Monitor: rapid.SampledFrom(oddAddresses).Draw(t, "monitor"), Weight: 1,
					Checks: []Use{{Check: rapid.SampledFrom(checks).Draw(t, "check"), Observe: rapid.Bool().Draw(t, "observe")}},
				})
			}
			return out
		}
		for i := range 10 {
			v := Service{Name: Name(fmt.Sprintf("s%d.example.org.", i)), TTL: uint32(rapid.IntRange(30, 31).Draw(t, "ttl")), Endpoints: endpoints("endpoints"), ByName: endpoints("by name")}
			var was *packedService
			if i > 0 && rapid.Bool().Draw(t, "with another one before") {
				other := packed[i-1]
				other.name = v.Name
				was = &other
			}
			p, err := b.pack(&v, was)
			if err != nil {
				t.Fatal(err)
			}
			for _, other := range packed {
				if other.kind == p.kind {
					shared++
				}
			}
			all, packed = append(all, v), append(packed, p)
		}
		for i := range all {
			got := packed[i].unpack()
			if !same.equal(got, &all[i]) {
				t.Fatalf("got %+v, want %+v", got, all[i])
			}
			for j, ids := range packed[i].asked() {
				var want []TargetID
				for _, u := range all[i].Endpoints[j].Checks {
					if !u.Observe {
						want = append(want, all[i].Endpoints[j].Target(u).ID)
					}
				}
				if fmt.Sprint(ids) != fmt.Sprint(want) {
					t.Fatalf("endpoint %d asks %v, want %v", j, ids, want)
				}
			}
		}
	})
	if shared < 100 {
		t.Errorf("only %d services share memory", shared)
	}
}

// The address of a target stands in its id, whatever its check asks.
func TestAddressInTargetID(t *testing.T) {
	for _, c := range []Check{{Kind: KindTCP, Port: 80}, {Kind: KindHTTP, Path: "5]"}, {Kind: KindHTTP, Path: "/{}", Host: "[a]"}, {Kind: KindICMP}, {Kind: KindDNS, Query: "a.{}."}} {
		for _, a := range oddAddresses[1:] {
			if got := (&usedTarget{id: NewTarget(a, c).ID, check: &keyedCheck{&c, c.Key()}}).target(); got.Address != a || got.ID != NewTarget(a, c).ID {
				t.Errorf("%s: got %v, want %v", got.ID, got.Address, a)
			}
		}
	}
}

// ServiceList.Like yields the same services as a test of each one.
func TestServicesLike(t *testing.T) {
	spec := Spec{}
	for i := range 20 {
		spec.Services = append(spec.Services, Service{Name: Name(fmt.Sprintf("s%02d.example.org.", i)), TTL: uint32(i % 3), Safety: DefaultSafety(), Endpoints: []Endpoint{{Address: pool[i%2]}}})
	}
	s, err := new(State).Apply(Event{Index: 1, At: epoch, Kind: EventSpec, Spec: &spec})
	if err != nil {
		t.Fatal(err)
	}
	var got []Name
	asked := 0
	for v := range s.ServiceList().Like(func(v *Service) bool { asked++; return v.TTL == 1 }) {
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
	s.selections = s.selections.Without("s07.example.org.")
	if name, ok := s.Undecided(); !ok || name != "s07.example.org." {
		t.Errorf("undecided: %q", name)
	}
}
