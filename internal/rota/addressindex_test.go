package rota

import (
	"net/netip"
	"testing"
)

func numberedAddress(i int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})
}

// A search for each address of a list reads each element a few times, however long the list is.
func TestAddressIndexTakesLinearTime(t *testing.T) {
	for _, n := range []int{0, 3, 5000} {
		reads := 0
		x := addressIndex[netip.Addr]{address: func(a *netip.Addr) netip.Addr { reads++; return *a }}
		for i := range n {
			x.list = append(x.list, numberedAddress(i))
		}
		for i := n - 1; i >= 0; i-- {
			if got := x.position(numberedAddress(i)); got != i {
				t.Fatalf("address %d of %d is found at %d", i, n, got)
			}
		}
		if got := x.find(numberedAddress(n)); got != nil {
			t.Errorf("%v is found, and not in the list", got)
		}
		if reads > 2*searchesWithoutMap*n {
			t.Errorf("%d elements were read %d times", n, reads)
		}
	}
}

// An edit of a large service, and its explanation, allocate about the same for each endpoint as those of a small one.
func TestLargeServiceCostsLinearly(t *testing.T) {
	allocations := func(n int) float64 {
		v := Service{Name: "www.example.org.", TTL: 30, Publish: []string{"bind"}, Safety: DefaultSafety()}
		for i := range n {
			v.Endpoints = append(v.Endpoints, Endpoint{Address: numberedAddress(i + 1), Weight: 1, Checks: []Use{{Check: &testCheck}}})
		}
		s, err := new(State).Apply(Event{Index: 1, At: epoch, Kind: EventSpec, Spec: &Spec{Services: []Service{v}}})
		if err != nil {
			t.Fatal(err)
		}
		v.Endpoints = v.Endpoints[1:]
		return testing.AllocsPerRun(1, func() {
			next, err := s.Apply(Event{Index: 2, At: epoch, Kind: EventSpec, Spec: &Spec{Services: []Service{v}}})
			if x, _ := next.Explain(v.Name, TypeA); err != nil || len(x.Endpoints) != n-1 || len(Transitions(s, next)) != 1 {
				t.Fatalf("%d of %d endpoints are left: %v", len(x.Endpoints), n, err)
			}
		}) / float64(n)
	}
	if few, many := allocations(100), allocations(1000); many > 2*few {
		t.Errorf("%.0f allocations for each of 1,000 endpoints, %.0f for each of 100", many, few)
	}
}
